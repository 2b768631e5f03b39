// The worker of controls.test.ts. It needs the npm package, built in sdk/typescript.

import { once } from 'node:events';
import { reject, serve, signal, update, workflow } from '../../../sdk/typescript/dist/index.js';

const note = signal('note');
const seats = update('seats');

const subscription = workflow('subscription', async (w, { customer }) => {
  w.setAttributes({ customer });
  await w.step('charge', () => 'paid', { attempts: 7, timeout: '90s', limitKey: customer });
  w.onCancel(async () => {
    await w.sleep('1h');
  });
  w.onUpdate(seats, ({ count }) => {
    if (count < 1) throw reject('a subscription needs a seat');
    return { cents: count * 500 };
  });
  await w.any({ end: w.sleepUntil('2090-06-15T12:00:00Z'), note: w.signal(note) });
});

const upload = workflow('upload', async w => {
  await w.step('copy', async step => {
    await step.heartbeat({ rows: 1200 });
    await once(step.signal, 'abort');
  });
});

await serve('billing', [subscription, upload]);
