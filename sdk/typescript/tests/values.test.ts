// Generated values travel through a test node. Each must come back equal, be refused, or without `strict` get a warning.

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { isDeepStrictEqual } from 'node:util';
import fc from 'fast-check';
import { actor, map, signal, update, workflow } from 'posthorn';
import { type TestNode, testNode } from 'posthorn/testing';
import { StateFormat } from '#internal/actors/state-format.js';
import { Worker } from '#internal/worker/worker.js';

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
const unusual = fc.oneof(
  fc.date(),
  fc.bigInt(),
  fc.uint8Array({ maxLength: 2 }),
  fc.float64Array({ maxLength: 2 }),
  fc.constantFrom<unknown>(-0, Number.NaN, '\ud83d', { '\udc00': 1 }, Symbol('s'), () => 1, /a/, Object(1)),
  fc.constantFrom<unknown>(new Posting(), new Refund(), new Hidden(), new Error('no'), new URL('a:b'), new Set([1])),
);

function valuesOf(strict: boolean): fc.Arbitrary<unknown> {
  return fc.letrec(tie => ({
    value: fc.oneof(
      { maxDepth: 3 },
      { weight: 6, arbitrary: scalar },
      { weight: 3, arbitrary: unusual },
      { weight: 3, arbitrary: fc.array(tie('value'), { maxLength: 3 }) },
      { weight: 3, arbitrary: fc.dictionary(key, tie('value'), { maxKeys: 3 }) },
      fc.constant(undefined),
      fc.sparseArray(tie('value'), { maxLength: 3 }),
      tie('value').map(inner => new Map([[1, inner]])),
      tie('value').map(inner => ({ toJSON: () => inner })),
      tie('value').map(inner => Object.create({ inner })),
      // Only a strict service looks for these.
      ...(strict ? [fc.constantFrom<unknown>({ [Symbol('s')]: 1 }, Object.assign([1], { total: 1 }))] : []),
    ),
  })).value;
}

/** Removes the differences that do not count: `undefined` fields, the sign of zero, and a missing prototype. */
function normal(value: unknown): unknown {
  if (value === 0) return 0;
  if (Array.isArray(value)) return Object.assign([], value, value.map(normal));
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
    get: async turn => see(await turn.maps.values.get('k')),
    forward: turn => turn.send(turn.self, 'take', { value: probe.given }),
    take: (_, m: { value: unknown }) => see(m.value),
    give: () => probe.given,
  },
});
const offer = signal<{ value: unknown }>('offer');
const ask = update<object, unknown>('ask');
const flows = {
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

/** Throws if a value changes in silence, or if one that JSON keeps is refused or warned of. */
async function checkValues(t: TestContext, strict: boolean, names = Object.keys(routes), seesWarnings = true) {
  const node = await testNode([box, ...Object.values(flows)], { strict, patience: '30s', log() {} });
  t.after(() => node.close());
  const warn = t.mock.method(Worker.prototype, 'warn', () => {});
  let count = 0;
  const property = fc.asyncProperty(fc.constantFrom(...names), valuesOf(strict), async (route, value) => {
    // A result of `Promise.all` over void functions is accepted, and comes back with nulls.
    fc.pre(!(Array.isArray(value) && 0 in value && value.every(element => element === undefined)));
    Object.assign(probe, { given: value, got: Symbol('nothing has arrived') });
    warn.mock.resetCalls();
    const travel = async () => routes[route]!(node, String(++count));
    const isRefused = await travel().then(
      () => false,
      () => true,
    );
    const isReported = isRefused || (seesWarnings && !strict && warn.mock.callCount() > 0);
    assert.ok(isReported || isDeepStrictEqual(normal(probe.got), normal(value)), 'the value has changed in silence');
    assert.ok(!isReported || !survivesJson(value), 'plain data was reported');
  });
  await fc.assert(property, {
    seed: Number(process.env.POSTHORN_TEST_SEED ?? 1),
    numRuns: 600,
    includeErrorInReport: true,
  });
}

function survivesJson(value: unknown): boolean {
  try {
    const json = JSON.stringify(value);
    return !json.includes('\\ud') && isDeepStrictEqual(normal(JSON.parse(json)), normal(value));
  } catch {
    return false;
  }
}

test('in a strict service, a value comes back equal or is refused', t => checkValues(t, true));

test('in any other service, a value comes back equal, is refused or gets a warning', t => checkValues(t, false));

test('the property finds a state that forgets its cleared fields', async t => {
  const { stringify } = StateFormat.prototype;
  t.mock.method(
    StateFormat.prototype,
    'stringify',
    function (this: StateFormat, ...args: Parameters<typeof stringify>) {
      return stringify.apply(this, args).replace(/,?"posthorn.cleared":\[.*?\]/, '');
    },
  );
  await assert.rejects(checkValues(t, true, ['state']), /changed in silence/);
});

test('the property finds a worker that drops its warnings', async t => {
  await assert.rejects(checkValues(t, false, ['map'], false), /changed in silence/);
});
