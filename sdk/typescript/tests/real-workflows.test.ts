import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, before, describe, test } from 'node:test';
import { actor, connect, type Run, reject, remote, signal, type Workflow, workflow } from 'posthorn';
import { Pending } from '#internal/pending.js';
import { RealNode, until } from './real-node.js';
import { approve, charged, order, stock } from './shop.js';

/** The number of steps or signals in the large runs. */
const size = Number(process.env.POSTHORN_TEST_STEPS ?? 150);
const numbers = Array.from({ length: size }, (_, n) => n);
const go = signal<{ n?: number }>('go');
const reaches = (run: Run, state: string) => until(async () => (await run.describe()).state === state);
const waitsForSignal = (run: Run) => until(async () => (await run.describe()).waits_for[0]?.kind === 'signal');

describe('workflows on a real node', { timeout: 120_000 }, () => {
  const node = new RealNode();
  before(() => node.start());
  after(() => node.remove());

  test('the saga of the manual completes, and is cancelled without a worker', async t => {
    const app = await node.serve(t, [stock, order], { checkReplay: true });
    await app.call(stock, 'lamp').add({ count: 5 });
    const run = await app.start(order, '7', { sku: 'lamp', cents: 995 });
    await run.signal(approve, { by: 'anna' });
    assert.deepEqual([await run.result(), await run.progress()], [{ receipt: 'receipt 1', by: 'anna' }, undefined]);
    await assert.rejects(app.call(order, 'none').start({ sku: 'desk', cents: 1 }), {
      code: 'rejected',
      message: /sold out/,
    });
    await assert.rejects(app.run(order, 'absent').result(), { code: 'not_found' });

    await using client = await connect({ url: node.url });
    const second = await client.start(order, '8', { sku: 'lamp', cents: 5 });
    await waitsForSignal(second);
    await app.close();
    await second.cancel('a duplicate');
    await reaches(second, 'compensating');
    await node.serve(t, [stock, order]);
    await assert.rejects(second.result(), /a duplicate/);
    assert.deepEqual(
      [[...charged.values()], await client.query(stock, 'lamp').left(), await client.query(stock, 'desk').left()],
      [[995], 4, 0],
    );
  });

  test('a cancellation aborts a step, and its undo follows unless the step rejects', async t => {
    const events: string[] = [];
    const flow = workflow('aborted', w =>
      w.step(
        'slow',
        async ({ signal }) => {
          events.push('started');
          await once(signal, 'abort');
          if (w.id === 'succeeds') return 'late';
          throw w.id === 'rejects' ? reject('nothing done') : signal.reason;
        },
        { undo: ({ result }) => events.push(`undo ${result}`) },
      ),
    );
    const app = await node.serve(t, [flow]);
    for (const [id, undo] of Object.entries({ succeeds: ['undo late'], throws: ['undo undefined'], rejects: [] })) {
      const run = await app.start(flow, id);
      await until(() => events.pop());
      await run.cancel();
      await assert.rejects(run.result(), { code: 'rejected' });
      assert.deepEqual(events.splice(0), undo);
    }
  });

  test('a call that succeeds after its timeout is undone', async t => {
    const gate = new Pending();
    const seat = actor('seat', {
      state: { moves: [] as number[] },
      on: { move: (turn, m: { by: number }) => gate.promise.then(() => turn.state.moves.push(m.by)) },
      queries: { moves: state => state.moves },
    });
    const flow = workflow('booking', w =>
      w.call(seat, 'a').move({ by: 1 }, { within: 10, undo: s => s.move({ by: -1 }), reconciles: true }),
    );
    const app = await node.serve(t, [flow, seat]);
    const run = await app.start(flow, '1');
    await reaches(run, 'compensating');
    gate.resolve();
    await assert.rejects(run.result(), /no reply/);
    assert.deepEqual(await app.query(seat, 'a').moves(), [1, -1]);
  });

  test('a failed run is retried at its step, and a failed compensation is skipped', async t => {
    const keys: string[] = [];
    const flow = workflow('retried', async w => {
      await w.step('flaky', ({ key }) => assert.ok(keys.push(key) > 2, 'outage'), { attempts: 2, retryMin: 1 });
      w.onFailure('broken', () => assert.fail(), { attempts: 1 });
      throw reject('the end');
    });
    const run = await (await node.serve(t, [flow])).start(flow, '1');
    await assert.rejects(run.result(), /outage/);
    await run.retry();
    await reaches(run, 'compensation_failed');
    await run.skip();
    await reaches(run, 'failed');
    assert.deepEqual(keys, Array(3).fill(keys[0]));
  });

  test('a step that uses w stops its run, and is still undone', async t => {
    let undone = 0;
    const flow = workflow('misused', w => w.step('outer', () => w.sleep(1), { undo: () => undone++ }));
    const run = await (await node.serve(t, [flow])).start(flow, '1');
    await reaches(run, 'stopped');
    await run.cancel();
    await reaches(run, 'cancelled');
    assert.equal(undone, 1);
  });

  test('a run stays with its release, stops under other steps, and is adopted by matching code', async t => {
    const code = (step: string, result: string) =>
      workflow('changed', async w => {
        await w.step(step, () => {});
        await w.signal(go);
        return result;
      });
    const flow = code('a', 'first');
    const first = await node.serve(t, [flow]);
    await using client = await connect({ url: node.url });
    const [stays, moves, ends] = [
      await client.start(flow, '1'),
      await client.start(flow, '2'),
      await client.start(flow, '3'),
    ];
    await Promise.all([stays, moves, ends].map(waitsForSignal));
    await node.serve(t, [code('b', 'second')], { release: '2' });
    await stays.signal(go);
    assert.equal(await stays.result(), 'first');
    await first.close();
    for (const run of [moves, ends]) await run.signal(go).then(() => reaches(run, 'stopped'));
    assert.match((await moves.describe()).problem!, /function 'a' as step 1, where the code has function 'b'/);
    await ends.terminate();
    await node.serve(t, [code('a', 'third')], { release: '3' });
    assert.deepEqual([await moves.result(), (await ends.describe()).state], ['third', 'terminated']);
  });

  test('a step is repeated with its key after SIGKILL, and ends before the exit after SIGTERM', async t => {
    const source = `
      import { once } from 'node:events';
      import { serve, workflow } from 'posthorn';
      const work = ({ key }) => process.send(key) && once(process, 'message');
      await serve('killed', [workflow('killed', w => w.step('work', work, { attempts: 1 }))]);`;
    const first = await node.spawn(t, source);
    await using client = await connect({ url: node.url });
    const [[key], run] = await Promise.all([
      once(first, 'message'),
      client.start(remote<Workflow<object, string[]>>('killed'), '1'),
    ]);
    const second = await node.spawn(t, source);
    first.kill('SIGKILL');
    assert.equal((await once(second, 'message'))[0], key);
    second.kill('SIGTERM');
    await until(async () => /"draining"(:true|[,}])/.test(await (await node.http('/api/workers')).text()));
    second.send('finished');
    assert.deepEqual(await once(second, 'exit'), [0, null]);
    await node.spawn(t, source);
    assert.equal((await run.result())[0], 'finished');
  });

  test('many parallel steps move to another worker with few replays', async t => {
    let [started, replays] = [0, 0];
    const flow = workflow('parallel', w => {
      replays++;
      return Promise.all(numbers.map(n => w.step('part', () => (++started > size ? n : new Promise(() => {})))));
    });
    const first = await node.serve(t, [flow], { concurrency: { steps: size } });
    await first.start(flow, '1');
    await until(() => started === size);
    await first.close();
    assert.deepEqual(await (await node.serve(t, [flow])).run(flow, '1').result(), numbers);
    assert.ok(replays < 10, `${replays} replays`);
  });

  test('early signals keep their order, and a long history is replayed in pages', async t => {
    const flow = workflow('long', async w => {
      await w.signal(approve);
      const got = [];
      for (const _ of numbers) got.push((await w.signal(go)).n);
      w.report(got.length);
      await w.signal(approve);
      return got;
    });
    const first = await node.serve(t, [flow]);
    const run = await first.start(flow, '1');
    await Promise.all([...numbers.map(n => run.signal(go, { n })), run.signal(approve, { by: 'anna' })]);
    await until(async () => (await run.progress()) === size);
    await first.close();
    const again = (await node.serve(t, [flow])).run(flow, '1');
    await again.signal(approve, { by: 'anna' });
    assert.deepEqual(await again.result(), numbers);
  });

  test('every kind of entry replays from the store, in a worker without a cache', async t => {
    const child = workflow('doubled', async (_, m: { n: number }) => m.n * 2);
    const flow = workflow('uncached', async (w, m: { n: number }): Promise<number> => {
      w.run('nothing', () => {});
      w.publish('amq.topic', w.uuid(), w.version('change', 1));
      w.onFailure(child, 'never').start(m);
      w.send(w.self, go, m);
      await w.any([w.sleep('1h'), w.signal(go), w.step('loses', ({ signal }) => once(signal, 'abort'))]);
      await Promise.all([w.sleep(0), w.signal(go, { within: 0 }), w.step('null', () => null)]);
      const n = await w.child(child, `${m.n}`, m);
      return n < 4 ? w.continueAsNew({ n }) : n;
    });
    const app = await node.serve(t, [flow, child], { cache: { runs: 0 }, checkReplay: true });
    assert.equal(await app.call(flow, '1').start({ n: 1 }), 4);
  });
});
