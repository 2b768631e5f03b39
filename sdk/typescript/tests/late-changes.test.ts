import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout as delay } from 'node:timers/promises';
import { actor } from 'posthorn';
import { Pending } from '#internal/pending.js';
import { lineOf, ScriptedWorker } from './scripted-node.js';

for (const options of [{ checkReplay: true }, { strict: true }]) {
  test(`a change to the state after its turn gets a warning with ${Object.keys(options)}`, async () => {
    const price = new Pending<number>();
    const shared = { rate: 1 };
    const add = async (list: number[]) => list.push(await price.promise);
    const cart = actor('cart', {
      state: { total: 0, prices: [] as number[], rates: {} },
      on: {
        shares: turn => void Object.assign(turn.state, { rates: shared }),
        nested: ({ state }) => void add(state.prices), // nested
        compound: turn => void (async () => (turn.state.total += await price.promise))(), // compound
      },
    });
    const node = new ScriptedWorker(cart, options);
    await node.task({ do: 'turns', messages: ['shares', 'nested', 'compound'].map(type => ({ type })) });
    shared.rate++;
    price.resolve(5);
    for (const end = Date.now() + 10_000; node.log.length < 2 && Date.now() < end; ) await delay(5);
    assert.equal(node.log.length, 2);
    for (const mark of ['nested', 'compound']) assert.match(node.log.join(), lineOf('late-changes.test.ts', mark));
  });
}
