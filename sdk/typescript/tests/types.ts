// The compiler runs these tests: each line must compile, and each expected error must occur.

import {
  type Activity,
  type Actor,
  type Answer,
  activity,
  actor,
  type Client,
  type Deferred,
  map,
  reject,
  remote,
  signal,
  type Turn,
  update,
  type WorkflowContext,
  workflow,
} from 'posthorn';
import { z } from 'zod';

type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
declare function typeOf<A>(value: A): { is<B>(...mismatch: Same<A, B> extends true ? [] : [never]): void };
declare const client: Client;

// @ts-expect-error: the check itself can fail.
typeOf(JSON.parse('1')).is<number>();

export const stock = actor('stock', {
  state: { count: 0, waiting: [] as Deferred<number>[] },
  maps: { orders: map<{ at: Date }>() },
  schemas: { take: z.object({ count: z.number().default(1) }), above: z.object({ min: z.number() }) },
  on: {
    add: (turn, m: { count: number }) => (turn.state.count += m.count),
    take(turn, m) {
      typeOf(m).is<{ count: number }>();
      if (m.count > turn.state.count) throw reject('sold out');
      // @ts-expect-error: the state has no such field.
      turn.state.cuont = 1;
    },
    async order(turn, m: { id: string }) {
      // @ts-expect-error: there is no such map.
      turn.maps.others.clear();
      // @ts-expect-error: the value has another type.
      turn.maps.orders.set(m.id, 1);
      return await turn.maps.orders.get(m.id);
    },
    next(turn) {
      if (turn.state.count < 0) return turn.stash();
      const caller = turn.defer<number>();
      turn.state.waiting.push(caller);
      // @ts-expect-error: the caller waits for a number.
      turn.reply(caller, 'one');
      return caller;
    },
    reset: turn => empty(turn),
  },
  queries: {
    left: state => state.count,
    above: (state, m) => state.count > m.min,
    orders: (_state, _m, view) => view.maps.orders.page(),
  },
  indexes: { level: state => (state.count > 0 ? 'some' : null) },
  subscriptions: [{ exchange: 'amq.topic', pattern: 'delivered.{id}', message: 'add' }],
});

function empty(turn: Turn<{ count: number }>): void {
  turn.state.count = 0;
}

const lamp = client.call(stock, 'lamp');
typeOf(await lamp.add({ count: 1 }, { key: 'k', timeout: '5s' })).is<number>();
typeOf(lamp.take()).is<Promise<void>>();
typeOf(await lamp.order({ id: '1' })).is<{ at: Date } | undefined>();
typeOf(await lamp.next()).is<number>();
typeOf(await client.query(stock, 'lamp').above({ min: 1 })).is<boolean>();
typeOf((await client.query(stock, 'lamp').orders())[0]![1]).is<{ at: Date }>();
typeOf(client.send(stock, 'lamp').add({ count: 1 })).is<Promise<void>>();
client.find(stock, { index: 'level', value: 'some' });
// @ts-expect-error: the message is missing.
lamp.add();
// @ts-expect-error: the field has another type.
lamp.take({ count: '1' });
// @ts-expect-error: there is no such handler.
lamp.remove();
// @ts-expect-error: there is no such unit.
lamp.add({ count: 1 }, { timeout: '5 weeks' });
// @ts-expect-error: a message is not a query.
client.query(stock, 'lamp').add({ count: 1 });
// @ts-expect-error: there is no such index.
client.find(stock, { index: 'colour', value: 'red' });
// @ts-expect-error: there is no such handler.
actor('a', { on: { add(_turn) {} }, subscriptions: [{ topic: 't', message: 'sub' }] });
// @ts-expect-error: there is no such option.
actor('a', { on: {}, atempts: 3 });

// Actors refer to themselves and to each other. Only a result that depends on the cycle needs an annotation.
export const ping = actor('ping', {
  state: { hits: 0, ask: '' },
  on: {
    hit(turn, m: { left: number }) {
      turn.send(pong, turn.id).hit({ rest: m.left - 1 });
      turn.remind(ping, 'again', { after: '1s' }).hit(m);
      turn.state.ask = turn.ask(pong, turn.id, { within: '1s', onReply: 'counted' }).hits();
      // @ts-expect-error: there is no such handler in `replies`.
      turn.ask(pong, turn.id, { within: '1s', onReply: 'other' });
      // @ts-expect-error: the message has other fields.
      turn.timer(ping, 'again', { every: '1s' }).hit({ rest: 1 });
      return ++turn.state.hits;
    },
    async peek(turn): Promise<number> {
      return await client.query(pong, turn.id).hits();
    },
  },
  replies: {
    counted(turn, answer: Answer<number>) {
      if (answer.ok) turn.state.hits = answer.value;
    },
  },
});
export const pong = actor('pong', {
  state: { hits: 0 },
  on: {
    hit(turn, m: { rest: number }) {
      turn.send(ping, turn.id).hit({ left: m.rest });
      turn.send(order, '7').start({ sku: 'lamp' });
      turn.send('order/7', approve, { by: 'anna' });
    },
  },
  queries: { hits: state => state.hits },
});
typeOf(await client.call(ping, '1').hit({ left: 3 })).is<number>();
// @ts-expect-error: a kind without queries has no further methods.
client.call(ping, '1').other();

const account = remote<Actor<{ Deposit(m: { amount: number }): { balance: number } }>>('account');
typeOf(await client.call(account, 'anna').Deposit({ amount: 1 })).is<{ balance: number }>();

const approve = signal<{ by: string }>('approve');
const rate = signal('rate', z.object({ stars: z.number().default(3) }));
const wake = signal('wake');

export const order = workflow('order', async (w: WorkflowContext<{ stage: string }>, wish: { sku: string }) => {
  await w.call(stock, wish.sku).take({ count: 1 }, { undo: s => s.add({ count: 1 }) });
  const paid = await w.step('charge', async ({ key }) => ({ id: key, at: new Date() }), {
    undo: ({ result }) => typeOf(result).is<{ id: string; at: Date } | undefined>(),
  });
  typeOf(await w.signal(approve, { within: '24h' })).is<{ by: string } | undefined>();
  typeOf(await w.signal(rate)).is<{ stars: number }>();
  typeOf(w.run('setting', () => process.pid)).is<number>();
  const first = await w.any({ approval: w.signal(approve), late: w.sleep('1h') });
  if (first.key === 'approval') typeOf(first.value).is<{ by: string }>();
  typeOf((await w.any([w.sleep(1), w.signal(wake)])).key).is<number>();
  // @ts-expect-error: only steps can be withdrawn.
  w.any([Promise.resolve()]);
  // @ts-expect-error: a recorded value cannot be awaited.
  w.run('late', async () => 1);
  // @ts-expect-error: the progress has another type.
  w.report(1);
  return { receipt: paid.id };
});

export const countdown = workflow(
  'countdown',
  { input: z.object({ from: z.number().default(3) }) },
  async (w, { from }): Promise<number> => {
    if (from > 100) return w.continueAsNew({ from: 100 });
    return from === 0 ? 0 : await w.child(countdown, `${w.id}.1`, { from: from - 1 });
  },
);

const run = await client.start(order, '7', { sku: 'lamp' });
typeOf(await run.result()).is<{ receipt: string }>();
typeOf(await client.run(order, '7').progress()).is<{ stage: string } | undefined>();
typeOf(await client.call(countdown, '1').start()).is<number>();
client.start(
  workflow('plain', { retention: '1d' }, async w => w.id),
  '1',
);
run.signal(rate);
run.signal(wake);
// @ts-expect-error: the signal needs its field.
run.signal(approve, {});
// @ts-expect-error: the input is missing.
client.start(order, '7');
// @ts-expect-error: an actor is not a workflow.
client.start(stock, '7');

const extend = update<{ days: number }, Date>('extend');
const resize = update('resize', z.object({ seats: z.number().default(1) })).returns<number>();

export const lease = workflow('lease', async (w, tenant: string) => {
  const request = await w.update(extend);
  typeOf(request.input).is<{ days: number }>();
  request.reply(w.time());
  // @ts-expect-error: the reply has another type.
  request.reply(tenant);
  // @ts-expect-error: no request may come in time.
  (await w.update(extend, { within: '1h' })).refuse('no');
  w.onUpdate(resize, async ({ seats }) => seats);
  // @ts-expect-error: the handler returns another type.
  w.onUpdate(resize, () => 'many');
  typeOf(await w.call('lease/2', resize)).is<number>();
  typeOf(await w.child(order, { sku: 'lamp' }, { within: '1h' })).is<{ receipt: string }>();
  // @ts-expect-error: the input is missing.
  w.child(order, '7');
  // @ts-expect-error: a unique id is never reused.
  w.child(order, { sku: 'lamp' }, { reuse: 'new' });
});
// @ts-expect-error: a string in this place is an id.
workflow('landlord', async w => w.child(lease, 'anna'));

typeOf(await run.update(extend, { days: 1 })).is<Date>();
typeOf(await client.updateWithStart(lease, '1', 'anna', resize)).is<number>();
typeOf((await client.signalWithStart(lease, '1', 'anna', wake)).started).is<boolean>();
// @ts-expect-error: the update needs its field.
run.update(extend, {});
// @ts-expect-error: an update is not a signal.
run.signal(resize);
// @ts-expect-error: a signal is not an update.
client.updateWithStart(lease, '1', 'anna', wake);

const weigh = activity('weigh', async (_, m: { sku: string }) => ({ grams: 1n, label: Buffer.from(m.sku) }));
const pack = activity('pack', (_, m) => m.count, { input: z.object({ count: z.number().default(1) }) });
workflow('parcel', async w => {
  typeOf(await w.activity(weigh, { sku: 'lamp' }, { attempts: 2 })).is<{ grams: bigint; label: Buffer<ArrayBuffer> }>();
  typeOf(await w.activity(pack)).is<number>();
  typeOf(await w.activity(remote<Activity<number, string>>('label'), 7)).is<string>();
  w.onFailure(pack.name, 'call');
  // @ts-expect-error: the input needs its field.
  w.activity(weigh, {});
  // @ts-expect-error: a workflow is not an activity.
  w.activity(order, { sku: 'lamp' });
});

const sale = actor('sale', {
  state: { customer: '', at: 0, cents: 0 },
  on: { pay: (turn, m: { cents: number }) => (turn.state.cents += m.cents) },
  indexes: { customer: state => state.customer },
  lists: {
    ofCustomer: s => ({ value: s.customer, sort: s.at, row: { cents: s.cents, at: new Date(s.at) } }),
    paid: s => (s.cents > 0 ? { sort: new Date(s.at) } : undefined),
    large: s => s.cents > 100 && { sort: s.cents, row: s.customer },
  },
});
typeOf((await client.list(sale, { list: 'ofCustomer', value: 'anna' })).rows[0]!.row).is<{
  cents: number;
  at: string;
}>();
typeOf((await client.list(sale, { list: 'paid', from: new Date() })).rows[0]!.row).is<null>();
typeOf((await client.list(remote<typeof sale>('sale'), { list: 'large' })).rows[0]!.row).is<string>();
typeOf((await client.list(remote<Actor>('sale'), { list: 'any' })).rows[0]!.row).is<unknown>();
typeOf((await client.list(sale, { list: 'customer', value: 'anna' })).rows).is<{ id: string }[]>();
typeOf((await client.list(stock)).rows).is<{ id: string }[]>();
typeOf((await client.count(sale, { list: 'paid', before: 5 })).omitted).is<number>();
typeOf((await client.count(stock)).count).is<number>();
typeOf((await client.count(order)).exact).is<boolean>();
sale satisfies Actor<{ pay(m: { cents: number }): number }>;
stock satisfies Actor;
// @ts-expect-error: there is no such list.
client.list(sale, { list: 'unpaid' });
// @ts-expect-error: this kind has no lists.
client.list(stock, { list: 'paid' });
// @ts-expect-error: there is no such list.
client.count(sale, { list: 'unpaid' });
// @ts-expect-error: an index has no sort key.
client.list(sale, { list: 'customer', value: 'anna', descending: true });
// @ts-expect-error: `find` reads only indexes.
client.find(sale, { index: 'paid', value: '' });
// @ts-expect-error: a sort key is a number or a date.
actor('wrong', { state: { name: '' }, on: {}, lists: { byName: s => ({ sort: s.name }) } });
// @ts-expect-error: the state has no such field.
actor('wrong', { state: { at: 0 }, on: {}, lists: { byTime: s => ({ sort: s.time }) } });
