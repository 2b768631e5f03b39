#!/usr/bin/env node
// The command of this package. It runs `dev` and `check` itself, and passes all other commands to the native `posthorn`.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';
import { findBinary } from '../binaries.js';
import { onEndingSignal } from './child.js';
import { dev } from './dev.js';
import { devOptions, devUsage, UsageError } from './dev-options.js';

async function runNative(words: string[]): Promise<number> {
  const child = spawn(findBinary('posthorn'), words, { stdio: 'inherit' });
  onEndingSignal(signal => child.kill(signal));
  await once(child, 'exit');
  return child.signalCode ? 128 + constants.signals[child.signalCode] : (child.exitCode ?? 1);
}

async function run(words: string[]): Promise<number> {
  if (words[0] === 'check') return (await import('./check.js')).check(words.slice(1));
  if (words[0] === 'dev') {
    const options = devOptions(words.slice(1));
    if (options) return dev(options);
    console.log(devUsage);
    return 0;
  }
  const code = await runNative(words);
  if (words[0] === '--help' || words[0] === '-h')
    console.log(
      '\nFrom the npm package:\n  dev                      Run a node and a worker, and reload on changes' +
        '\n  check                    List the runs and states that a deploy would break',
    );
  return code;
}

try {
  process.exitCode = await run(process.argv.slice(2));
} catch (error) {
  console.error(`posthorn: ${(error as Error).message}`);
  process.exitCode = error instanceof UsageError ? 2 : 1;
}
