// The worker of services.test.ts. Its argument is its release. It needs the npm package, built in sdk/typescript.

import { actor, serve, signal, workflow } from '../../../sdk/typescript/dist/index.js';

function findPrice(item) {
  throw new Error(`no price for ${item}`);
}

const on = { add: (_, { item }) => findPrice(item) };
const cart = actor('cart', { state: {}, on, retryMax: '1s', attempts: 10_000 });
const coupon = actor('coupon', { state: {}, on, attempts: 1 });

const approve = signal('approve');
const order = workflow('order', async (w, { fails }) => {
  await w.step('charge', () => fails === 'step' && findPrice('shipping'), { attempts: 1000 });
  if (fails === 'run') findPrice('wrapping');
  await w.signal(approve);
});

const release = process.argv[2];
await serve('shop', [cart, coupon, order], { release, name: `worker-${release}` });
