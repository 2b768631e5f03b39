import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { test } from 'node:test';
import { activity, actor, checkRuns, type Hook, reject, signal, workflow } from 'posthorn';
import { problemsOf, virtualNode } from './virtual-node.js';

const go = signal('go');
const counter = actor('counter', {
  state: { count: 0 },
  attempts: 2,
  on: { add: (turn, by: number) => (turn.state.count += by), refuse: () => Promise.reject(reject('no')) },
  queries: { read: state => state.count },
});
const only =
  (type: string, hook: Hook): Hook =>
  (info, next) =>
    info.type === type ? hook(info, next) : next();

test('hooks see each type of work, the first one outermost', async t => {
  const seen: string[] = [];
  const double = activity('double', (_, n: number) => 2 * n);
  const flow = workflow('flow', async (w, n: number) => {
    await w.step('first', () => 1, { undo() {} });
    throw reject(`got ${await w.activity(double, n)}`);
  });
  const marks = new WeakSet();
  const outer: Hook = (info, next) => marks.add(info) && next();
  const inner: Hook = async (info, next) => {
    const outcome = await next().then(JSON.stringify, error => error.name);
    const actor = info.type === 'activity' ? '-' : info.actor;
    if (marks.has(info) && !info.isReplay) seen.push(`${info.type} ${actor} ${info.name} ${info.message} ${outcome}`);
  };
  const node = await virtualNode(t, [counter, double, flow], { hooks: [outer, inner] });
  await node.call(counter, 'a').add(2);
  await node.query(counter, 'a').read();
  await node.publish('amq.topic', 'key', 5);
  await node.start(flow, '1', 4);
  await node.advance('1s');
  assert.deepEqual(seen.sort(), [
    'activity - double 4 8',
    'call amq.topic key 5 undefined',
    'call counter/a add 2 2',
    'call counter/a read [object Object] 2',
    seen.find(line => line.startsWith('call flow/1 start 4 {"started":true')),
    'query counter/a read undefined 2',
    'step flow/1 first undefined 1',
    'step flow/1 first undefined undefined',
    'turn counter/a add 2 2',
    'workflow flow/1 start 4 Rejection',
  ]);
});

test('a hook cannot swallow a failure, change a result, or repeat the work', async t => {
  const hook: Hook = async (_, next) => {
    await next().catch(() => {});
    assert.throws(next, /only once/);
    return 'other';
  };
  const node = await virtualNode(t, [counter], { hooks: [hook] });
  assert.equal(await node.call(counter, 'a').add(1), 1);
  await assert.rejects(node.call(counter, 'a').refuse(), { code: 'rejected', message: 'no' });
  assert.deepEqual(node.lines, []);
});

test('a hook that skips the work fails it, and one that throws first gives it that error', async t => {
  const skipping = await virtualNode(t, [counter], { hooks: [only('turn', () => {})] });
  await assert.rejects(skipping.call(counter, 'a').add(1), /hook 1 has returned without calling `next`/);
  const guard = () => Promise.reject(reject('who are you', { code: 'anonymous' }));
  const flow = workflow('flow', async () => 1);
  const guarded = await virtualNode(t, [counter, flow], { hooks: [only('turn', guard), only('workflow', guard)] });
  await assert.rejects(guarded.call(counter, 'a').add(1), { detail: { code: 'anonymous' } });
  await assert.rejects(guarded.call(flow, 'a').start(), { detail: { code: 'anonymous' } });
  await assert.rejects(virtualNode(t, [counter], { hooks: [1 as never] }), /an array of functions/);
});

test('a hook that throws after the work is logged, and the effect is not repeated', async t => {
  let charges = 0;
  const flow = workflow('flow', w => w.step('charge', () => ++charges));
  const node = await virtualNode(t, [flow], { hooks: [(_, next) => next().then(() => JSON.parse('{'))] });
  assert.equal(await node.call(flow, '1').start(), 1);
  assert.match(node.lines.join('\n'), /flow\/1: a hook of 'charge' failed after `next`: SyntaxError/);
});

test("a workflow's hook may await I/O after `next`, but not before it", async t => {
  const flow = workflow('flow', w => w.sleep('1s').then(() => 'done'));
  const io = () => new Promise(setImmediate);
  const after = await virtualNode(t, [flow], { hooks: [only('workflow', (_, next) => next().then(io))] });
  assert.equal(await after.call(flow, '1').start(), 'done');
  const before = await virtualNode(t, [flow], { hooks: [only('workflow', (_, next) => io().then(next))] });
  await before.start(flow, '1');
  assert.match(await problemsOf(before), /a hook awaits something before `next`/);
});

test('a run with hooks still stops at a step that it does not await', async t => {
  const flow = workflow('flow', async w => {
    void w.step('late', () => {}).then(() => {});
  });
  const node = await virtualNode(t, [flow], { hooks: [async (_, next) => void (await next())] });
  await node.start(flow, '1');
  assert.match(await problemsOf(node), /ends before function 'late' has ended/);
});

test('a hook sets the trace context of a call', async t => {
  const traceparent = `00-${'1'.repeat(32)}-${'2'.repeat(16)}-01`;
  const traced = actor('traced', { on: { read: turn => turn.envelope.traceparent } });
  const hook = only('call', (info, next) => Object.assign(info, { traceparent }) && next());
  const node = await virtualNode(t, [traced], { hooks: [hook] });
  assert.match((await node.call(traced, 'a').read())!, /^00-1{32}-/);
});

test('each handler has its own context, which is derived from that of the start', async t => {
  const current = new AsyncLocalStorage<string>();
  const swap = (next: string) => [current.getStore(), current.enterWith(next)][0];
  const tenant = actor('tenant', { on: { swap: () => swap('turn') }, queries: { peek: () => swap('query') } });
  const act = activity('act', () => swap('activity'));
  const flow = workflow('flow', async w => {
    const seen = [swap(w.id), await w.step('a', () => swap('step')), await w.step('b', () => swap('step'))];
    return [...seen, await w.activity(act), await w.activity(act), current.getStore()];
  });
  const node = await current.run('start', () => virtualNode(t, [tenant, act, flow], { checkReplay: false }));
  const calls = ['a', 'a', 'b'].flatMap(id => [node.call(tenant, id).swap(), node.query(tenant, id).peek()]);
  assert.deepEqual(await Promise.all(calls), Array(6).fill('start'));
  const runs = await Promise.all(['1', '2'].map(id => node.call(flow, id).start()));
  assert.deepEqual(
    runs,
    ['1', '2'].map(id => [...Array(5).fill('start'), id]),
  );
});

test("a hook's context reaches signal handlers, predicates, clean-up code and the deploy check", async t => {
  const current = new AsyncLocalStorage<string>();
  const seen = new Set<string>();
  const note = (place: string) => seen.add(`${place} ${current.getStore()}`).size < 0;
  const flow = workflow('flow', async w => {
    w.onSignal(go, () => note('handler'));
    w.onCancel(() => note('clean-up'));
    await w.condition(() => note('predicate'));
  });
  const hooks = [only('workflow', (info, next) => current.run(info.actor, next))];
  const node = await virtualNode(t, [flow], { hooks });
  const run = await node.signalWithStart(flow, '1', {}, go);
  assert.equal((await checkRuns([flow], node, { hooks })).passedCount, 1);
  await run.cancel();
  assert.deepEqual([...seen].sort(), ['clean-up flow/1', 'handler flow/1', 'predicate flow/1']);
});

for (const options of [{}, { checkReplay: false }, { cache: { runs: 0 } }]) {
  test(`\`w.log\` writes each line once with ${JSON.stringify(options)}`, async t => {
    const flow = workflow('flow', async w => {
      w.log('begun');
      await w.step('a', () => w.log('in a step'));
      w.onSignal(go, () => w.log('signal'));
      await w.sleep('1h');
      w.log('ends');
    });
    const node = await virtualNode(t, [flow], options);
    const run = await node.signalWithStart(flow, '1', {}, go);
    await node.killWorker();
    await run.signal(go);
    await node.deploy([flow]);
    await checkRuns([flow], node);
    await node.advance('2h');
    assert.deepEqual(
      node.lines,
      ['begun', 'in a step', 'signal', 'signal', 'ends'].map(text => `flow/1: ${text}`),
    );
  });
}

test('a hook that changes `info.message` does not change the input', async t => {
  type Card = { card: { number: string } };
  const seen: string[] = [];
  const redact: Hook = (info, next) => {
    (info.message as Card).card.number = '***';
    if (info.type !== 'call') seen.push((info.message as Card).card.number);
    return next();
  };
  const echo = actor('echo', { state: {}, on: { say: (_, message: Card) => message } });
  const charge = activity('charge', (_, message: Card) => message);
  const flow = workflow('flow', async (w, message: Card) => w.activity(charge, await w.call(echo, '1').say(message)));
  const node = await virtualNode(t, [echo, charge, flow], { hooks: [redact] });
  assert.deepEqual(await node.call(flow, '1').start({ card: { number: '4242' } }), { card: { number: '4242' } });
  assert.deepEqual([...new Set(seen)], ['***']);
});
