// tests/run.py --short runs one real case of each kind.

import { test } from 'node:test';

/** tests/runner/browser.py counts a test with this reason as deferred. */
const defer = (name: string) => test(name, { skip: 'long form' });

/** Defines a test that only the long form runs. */
export const longTest = (process.env.POSTHORN_TEST_FORM === 'short' ? defer : test) as typeof test;
