// Generated values travel through a test node. Each must come back equal, or be refused.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import fc from 'fast-check';
import { activity, actor, map, signal, update, workflow } from 'posthorn';
import { type TestNode, testNode } from 'posthorn/testing';
import { StateFormat } from '#internal/actors/state-format.js';

class Posting {
  cents = 1;
}
class Refund extends Posting {}
class Hidden {
  readonly #cents = 995;
  get cents() {
    return this.#cents;
  }
}

const key = fc.oneof(fc.string(), fc.constantFrom('__proto__', 'constructor', 'toJSON', 'length', '0', 'type'));
const scalar = fc.oneof(
  fc.string({ unit: 'binary' }),
  fc.double(),
  fc.maxSafeInteger(),
  fc.boolean(),
  fc.constant(null),
);
const bytes = fc.uint8Array({ maxLength: 2 });
const typed = fc.oneof(fc.date(), fc.bigInt(), bytes, bytes.map(Buffer.from));
const unusual = fc.oneof(
  fc.float64Array({ maxLength: 2 }),
  fc.constantFrom<unknown>(-0, Number.NaN, '\ud83d', { '\udc00': 1 }, Symbol('s'), () => 1, /a/, Object(1)),
  fc.constantFrom<unknown>(new Posting(), new Refund(), new Hidden(), new Error('no'), new URL('a:b'), new Set([1])),
);

const values: fc.Arbitrary<unknown> = fc.letrec(tie => ({
  value: fc.oneof(
    { maxDepth: 3 },
    { weight: 6, arbitrary: scalar },
    { weight: 6, arbitrary: typed },
    { weight: 3, arbitrary: unusual },
    { weight: 6, arbitrary: fc.array(tie('value'), { maxLength: 3 }) },
    { weight: 6, arbitrary: fc.dictionary(key, tie('value'), { maxKeys: 3 }) },
    fc.constant(undefined),
    fc.sparseArray(tie('value'), { maxLength: 3 }),
    tie('value').map(inner => new Map([[1, inner]])),
    tie('value').map(inner => ({ toJSON: () => inner })),
    tie('value').map(inner => Object.create({ inner })),
    fc.constantFrom<unknown>({ [Symbol('s')]: 1 }, Object.assign([1], { total: 1 })),
  ),
})).value;

/** Removes the differences that do not count: `undefined` fields, holes, the sign of zero, and a missing prototype. */
function normal(value: unknown): unknown {
  if (value === 0) return 0;
  if (Array.isArray(value)) return Object.assign([], value, Array.from(value, normal));
  if (typeof value !== 'object' || value === null) return value;
  if (![null, Object.prototype].includes(Object.getPrototypeOf(value))) return value;
  const fields = Reflect.ownKeys(value).map(name => [name, normal(Reflect.get(value, name))]);
  return Object.fromEntries(fields.filter(([, field]) => field !== undefined));
}

/** The code takes its value from here, and leaves what it got, so that only one route encodes it. */
const probe: { given: unknown; got: unknown } = { given: undefined, got: undefined };
const see = (value: unknown) => {
  probe.got = value;
};
const box = actor('box', {
  state: { value: 'the default' as unknown },
  maps: { values: map<unknown>() },
  attempts: 1,
  on: {
    store: turn => void Object.assign(turn.state, { value: probe.given }),
    load: turn => see(turn.state.value),
    put: turn => turn.maps.values.set('k', probe.given),
    change: async turn => {
      turn.maps.values.set('k', {});
      Object.assign((await turn.maps.values.get('k'))!, { value: probe.given });
    },
    changed: async turn => see(((await turn.maps.values.get('k')) as { value: unknown }).value),
    get: async turn => see(await turn.maps.values.get('k')),
    forward: turn => turn.send(turn.self, 'take', { value: probe.given }),
    take: (_, m: { value: unknown }) => see(m.value),
    give: () => probe.given,
  },
});
const offer = signal<{ value: unknown }>('offer');
const ask = update<object, unknown>('ask');
const echo = activity('echo', async (_, m: { value: unknown }) => m);
const flows = {
  activity: workflow('activity', async w => see((await w.activity(echo, { value: probe.given })).value)),
  run: workflow('run', async w => see(w.run('make', () => probe.given))),
  progress: workflow('progress', async w => w.report({ value: probe.given })),
  input: workflow('input', async (_, m: { value: unknown }) => see(m.value)),
  signal: workflow('signal', async w => see((await w.signal(offer)).value)),
  step: workflow('step', async w => see(await w.step('make', () => probe.given, { attempts: 1 }))),
  result: workflow('result', async () => probe.given),
  reply: workflow('reply', async w => (await w.update(ask)).reply(probe.given)),
};
// A refusal stops a run, and its caller then waits in virtual time.
const soon = { timeout: '1s' } as const;
const routes: Record<string, (node: TestNode, id: string) => Promise<unknown>> = {
  state: (node, id) =>
    node
      .call(box, id)
      .store()
      .then(() => node.call(box, id).load()),
  map: (node, id) =>
    node
      .call(box, id)
      .put()
      .then(() => node.call(box, id).get()),
  'change in a map': async (node, id) => {
    await node.call(box, id).change();
    await node.call(box, id).changed();
  },
  activity: (node, id) => node.call(flows.activity, id).start({}, soon),
  'value of w.run': (node, id) => node.call(flows.run, id).start({}, soon),
  progress: async (node, id) => {
    await node.call(flows.progress, id).start({}, soon);
    see(((await node.run(flows.progress, id).progress()) as { value: unknown }).value);
  },
  'input of a start': async (node, id) => (await node.start(flows.input, id, { value: probe.given })).result(soon),
  'message of a client': (node, id) => node.call(box, id).take({ value: probe.given }),
  'message of a turn': (node, id) =>
    node
      .call(box, id)
      .forward()
      .then(() => node.advance(10)),
  'result of a turn': (node, id) => node.call(box, id).give().then(see),
  'input of a run': (node, id) => node.call(flows.input, id).start({ value: probe.given }, soon),
  signal: async (node, id) =>
    (await node.signalWithStart(flows.signal, id, {}, offer, { value: probe.given })).result(soon),
  'result of a step': (node, id) => node.call(flows.step, id).start({}, soon),
  'result of a run': (node, id) => node.call(flows.result, id).start({}, soon).then(see),
  'reply to an update': (node, id) => node.updateWithStart(flows.reply, id, {}, ask, {}, soon).then(see),
};

/** Throws if a value changes in silence, or if one that the manual allows is refused. */
async function checkValues(t: TestContext, names = Object.keys(routes)) {
  const node = await testNode([box, echo, ...Object.values(flows)], { patience: '30s', log() {} });
  t.after(() => node.close());
  let count = 0;
  const property = fc.asyncProperty(fc.constantFrom(...names), values, async (route, value) => {
    Object.assign(probe, { given: value, got: Symbol('nothing has arrived') });
    const travel = async () => routes[route]!(node, String(++count));
    const isRefused = await travel().then(
      () => false,
      () => true,
    );
    assert.ok(isRefused || isDeepStrictEqual(normal(probe.got), normal(value)), 'the value has changed in silence');
    assert.ok(!isRefused || value === undefined || !isAllowed(value), 'an allowed value was refused');
  });
  await fc.assert(property, {
    seed: Number(process.env.POSTHORN_TEST_SEED ?? 1),
    numRuns: 600,
    includeErrorInReport: true,
  });
}

function isAllowed(value: unknown): boolean {
  if (typeof value === 'string') return value.isWellFormed();
  if (typeof value === 'number' || value instanceof Date) return Number.isFinite(Number(value));
  if (typeof value === 'function' || typeof value === 'symbol') return false;
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return true;
  if (Array.isArray(value)) return !('total' in value) && value.every(isAllowed);
  if (![null, Object.prototype].includes(Object.getPrototypeOf(value))) return false;
  return Reflect.ownKeys(value).every(name => isAllowed(name) && isAllowed(Reflect.get(value, name)));
}

test('a value comes back equal or is refused', t => checkValues(t));

test('the property finds a state that forgets its cleared fields', async t => {
  const { stringify } = StateFormat.prototype;
  t.mock.method(
    StateFormat.prototype,
    'stringify',
    function (this: StateFormat, ...args: Parameters<typeof stringify>) {
      return stringify.apply(this, args).replace(/,?"posthorn.cleared":\[.*?\]/, '');
    },
  );
  await assert.rejects(checkValues(t, ['state']), /changed in silence/);
});

test('the property finds a state that loses its types', async t => {
  const { stringify } = StateFormat.prototype;
  t.mock.method(StateFormat.prototype, 'stringify', function (this: StateFormat, state: object, cleared: string[]) {
    return stringify.call(this, state, cleared).trimEnd();
  });
  await assert.rejects(checkValues(t, ['state']), /changed in silence/);
});
