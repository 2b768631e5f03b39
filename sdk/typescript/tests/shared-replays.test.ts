// Many parallel steps, or many compensations, share a replay. Each compensation still sees its own variables.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { type Kind, reject, type WorkflowContext, workflow } from 'posthorn';
import { type TestOptions, testNode } from 'posthorn/testing';

const count = 60;
const upTo = (length: number) => Array.from({ length }, (_, n) => n);
const numbers = upTo(count);

async function started(t: TestContext, kind: Kind, workers = 1, options?: TestOptions) {
  const node = await testNode([kind], { log: () => {}, checkReplay: false, ...options });
  t.after(() => node.close());
  if (workers === 2) await node.startWorker();
  return node;
}

/** Runs the code, and then its compensations. Returns how often the code has begun. */
async function compensated(t: TestContext, code: (w: WorkflowContext) => Promise<void>, workers = 1): Promise<number> {
  let replays = 0;
  const saga = workflow('saga', async w => {
    replays++;
    await code(w);
    throw reject('on purpose');
  });
  const node = await started(t, saga, workers);
  await assert.rejects((await node.start(saga, '1')).result(), /on purpose/);
  return replays;
}

for (const workers of [1, 2]) {
  for (const stages of [1, 2]) {
    test(`${workers} workers take over a fan-out of ${stages} stages with few replays`, async t => {
      let [replays, done] = [0, 0];
      const part = async (n: number): Promise<number> => {
        await node.sleep('1s');
        done++;
        return n;
      };
      const batch = workflow('batch', async w => {
        replays++;
        const chain = async (n: number) => {
          for (let stage = 1; stage < stages; stage++) await w.step('early', () => part(n));
          return w.step('last', () => part(n));
        };
        return Promise.all(numbers.map(chain));
      });
      const node = await started(t, batch, workers, { concurrency: { steps: 4 } });
      const run = await node.start(batch, '1');
      while (done < (stages - 0.8) * count) await node.advance('1s');
      await node.killWorker();
      assert.deepEqual(await run.result(), numbers);
      assert.ok(replays <= 6 * workers, `${replays} replays`);
    });
  }

  test(`undos share a replay in ${workers} workers`, async t => {
    const replays = await compensated(t, reserveAll, workers);
    assert.deepEqual(
      released.splice(0),
      numbers.toReversed().map(n => `1 order ${n} ${n}`),
    );
    assert.ok(replays <= 2 + workers, `${replays} replays`);
  });
}

const released: string[] = [];

async function reserveAll(w: WorkflowContext): Promise<void> {
  const order = { id: 'order', reserved: [] as number[] };
  for (const n of numbers) {
    const label = () => [w.id, order.id, n].join(' ');
    order.reserved.push(
      await w.step('reserve', () => n, { undo: ({ result }) => released.push(`${label()} ${result}`) }),
    );
  }
}

test('the undos of a cancelled fan-out go on after a lost worker and a crash', async t => {
  let replays = 0;
  const undone = new Map<number, unknown>();
  const part = async (n: number, signal: AbortSignal): Promise<number> => {
    if (n % 10 === 3) throw reject('nothing done');
    await node.sleep(n % 2 ? '1h' : '1s', signal);
    return n;
  };
  const undo = async (n: number, result: unknown): Promise<void> => {
    await node.sleep('1s');
    undone.set(n, result);
  };
  const flow = workflow('cancelled', async w => {
    replays++;
    const start = (n: number) => w.step('part', ({ signal }) => part(n, signal), { undo: one => undo(n, one.result) });
    await Promise.allSettled(numbers.map(start));
  });
  const node = await started(t, flow);
  const run = await node.start(flow, '1');
  await node.advance('10s');
  await run.cancel();
  await node.advance('10s');
  await node.killWorker();
  await node.advance('20s');
  await node.crash();
  await assert.rejects(run.result(), /cancelled/);
  const expected = numbers.toReversed().filter(n => n % 10 !== 3);
  assert.deepEqual(
    [...undone],
    expected.map(n => [n, n % 2 ? undefined : n]),
  );
  assert.ok(replays <= 4, `${replays} replays`);
});

class Hidden {
  #count = 0;
  readonly add = () => void this.#count++;
  readonly read = () => this.#count;
}

/** Each makes a function that changes a value, and one that reads it. */
const counters: Record<string, () => [() => unknown, () => number]> = {
  'a variable': () => {
    let n = 0;
    return [() => n++, () => n];
  },
  'a field': () => {
    const state = { inner: { n: 0 } };
    return [() => state.inner.n++, () => state.inner.n];
  },
  'an array': () => {
    const all: number[] = [];
    return [() => all.push(0), () => all.filter(n => n === 0).length];
  },
  'a map': () => {
    const all = new Map([['n', 0]]);
    return [() => all.set('n', all.get('n')! + 1), () => all.get('n')!];
  },
  'a private field': () => {
    const hidden = new Hidden();
    return [hidden.add, hidden.read];
  },
  'the value of a getter': () => {
    let n = 0;
    const view = {
      get n() {
        return n;
      },
    };
    return [() => n++, () => view.n];
  },
  'the argument of a bound function': () => {
    const state = { n: 0 };
    return [() => state.n++, Reflect.get.bind(undefined, state, 'n') as () => number];
  },
};
const seen: number[] = [];

for (const [what, make] of Object.entries(counters)) {
  test(`a compensation does not see later changes of ${what}`, async t => {
    await compensated(t, async w => {
      const [change, read] = make();
      for (const n of upTo(12)) {
        change();
        await w.step('part', () => n, { undo: () => seen.push(read()) });
      }
    });
    assert.deepEqual(seen.splice(0), upTo(13).slice(1).reverse());
  });
}

test('undos share a replay if they get a changing value as an argument', async t => {
  const replays = await compensated(t, async w => {
    const state = { n: 0 };
    for (; state.n < count; state.n++) await w.step('part', [state], () => {}, { undo: ({ n }) => seen.push(n) });
  });
  assert.deepEqual(seen.splice(0), numbers.toReversed());
  assert.ok(replays <= 3, `${replays} replays`);
});

test('a compensation does not see the changes of another', async t => {
  await compensated(t, async w => {
    let undone = 0;
    for (const n of upTo(12)) await w.step('part', () => n, { undo: () => seen.push(++undone) });
  });
  assert.deepEqual(seen.splice(0), Array(12).fill(1));
});
