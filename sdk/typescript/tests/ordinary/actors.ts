// Handlers of actors.

import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { type Answer, actor, type Deferred, map, reject, type Turn, workflow } from 'posthorn';
import { z } from 'zod';
import { effects, outage, request, scenario } from './scenario.js';

const cart = actor('cart', {
  maps: { lines: map<{ count: number }>() },
  on: {
    async put({ maps: { lines } }, { sku }: { sku: string }) {
      const line = await lines.get(sku);
      if (line) line.count++;
      else lines.set(sku, { count: 1 });
    },
    async removeOneOfEach(turn) {
      for await (const [sku, line] of turn.maps.lines) if (--line.count === 0) turn.maps.lines.delete(sku);
    },
  },
  queries: { lines: async (_state, _m, view) => Object.fromEntries(await view.maps.lines.page()) },
});

scenario('a map is read, changed and scanned', [cart], async node => {
  for (const sku of ['mug', 'mug', 'mug', 'pen']) await node.call(cart, '1').put({ sku });
  await node.restart();
  await node.call(cart, '1').removeOneOfEach();
  assert.deepEqual(await node.query(cart, '1').lines(), { mug: { count: 2 } });
});

const league = actor('league', {
  state: { best: { name: '', points: 0 } },
  maps: { players: map<{ name: string; points: number }>() },
  on: {
    async score(turn, m: { names: string[] }) {
      const players = await Promise.all(
        m.names.map(async name => (await turn.maps.players.get(name)) ?? { name, points: 0 }),
      );
      players.forEach((player, place) => {
        player.points += players.length - place;
        turn.maps.players.set(player.name, player);
        if (player.points > turn.state.best.points) turn.state.best = player;
      });
      return turn.state.best;
    },
  },
});

scenario('parallel reads of a map, with the best entry in the state', [league], async node => {
  await node.call(league, '1').score({ names: ['ann', 'bob', 'cy'] });
  await node.restart();
  assert.deepEqual(await node.call(league, '1').score({ names: ['bob', 'ann'] }), { name: 'bob', points: 4 });
});

const audit = async (text: string) => {
  await Promise.resolve();
  if (text.endsWith('2')) throw outage();
  effects.push(text);
};

const views = actor('views', {
  state: { count: 0 },
  on: {
    async hit(turn) {
      audit(`hit ${++turn.state.count}`).catch(() => {});
      return turn.state.count;
    },
    async reset(turn) {
      turn.state.count = 0;
      void audit('reset').catch(() => {});
    },
  },
});

scenario('handlers log in the background, at best effort', [views], async node => {
  await node.call(views, '1').hit();
  await node.restart();
  assert.equal(await node.call(views, '1').hit(), 2);
  await node.call(views, '1').reset();
  assert.deepEqual([await node.state(views, '1'), effects], [{ count: 0 }, ['hit 1', 'reset']]);
});

const session = actor('session', {
  state: { token: '', seen: null as Date | null },
  on: {
    touch(turn): string {
      turn.state.token ||= randomUUID();
      turn.state.seen = new Date(turn.now);
      turn.remind(session, 'idle', { after: '30m' }).expire();
      return turn.state.token;
    },
    expire: turn => turn.forget(),
  },
  queries: { year: ({ seen }) => seen?.getUTCFullYear() ?? null },
});

scenario('a reminder ends a session', [session], async node => {
  const token = await node.call(session, '1').touch();
  await node.restart();
  assert.equal(await node.call(session, '1').touch(), token);
  assert.equal(await node.query(session, '1').year(), 2030);
  await node.advance('31m');
  assert.equal(await node.query(session, '1').year(), null);
});

const limiter = actor('limiter', {
  state: { times: [] as number[] },
  on: {
    allow({ state, now }) {
      state.times = state.times.filter(time => time > now - 60_000);
      return state.times.length < 2 && state.times.push(now) > 0;
    },
  },
});

scenario('a rate limiter destructures its turn', [limiter], async node => {
  const allow = () => node.call(limiter, '1').allow();
  assert.deepEqual(await Promise.all([allow(), allow()]), [true, true]);
  await node.restart();
  assert.equal(await allow(), false);
  await node.advance('1m');
  assert.equal(await allow(), true);
});

const lock = actor('lock', {
  state: { isHeld: false, waiting: [] as Deferred<string>[] },
  on: {
    acquire(turn) {
      const caller = turn.defer<string>();
      if (turn.state.isHeld) turn.state.waiting.push(caller);
      else turn.reply(caller, 'at once');
      turn.state.isHeld = true;
      return caller;
    },
    release(turn) {
      const next = turn.state.waiting.shift();
      if (next) turn.reply(next, 'after a wait');
      else turn.state.isHeld = false;
    },
  },
});

const exclusive = workflow('exclusive', async w => {
  const how = await w.call(lock, 'db').acquire();
  const release = () => w.send(lock, 'db').release();
  w.onCancel(release);
  try {
    await w.sleep('1m');
    return how;
  } finally {
    release();
  }
});

scenario('a lock replies later', [lock, exclusive], async node => {
  const runs = [await node.start(exclusive, '1'), await node.start(exclusive, '2')];
  await node.restart();
  assert.deepEqual(await Promise.all(runs.map(run => run.result())), ['at once', 'after a wait']);
});

type Wallet = { cents: bigint; entries: { cents: bigint; at: Date }[] };

function book(turn: Turn<Wallet>, cents: bigint): bigint {
  if (turn.state.cents + cents < 0n) throw reject('not enough money');
  const entries = [...turn.state.entries, { cents, at: new Date() }];
  turn.state = { ...turn.state, cents: turn.state.cents + cents, entries };
  return turn.state.cents;
}

const wallet = actor('wallet', {
  state: { cents: 0n, entries: [] } as Wallet,
  schemas: { change: z.object({ cents: z.coerce.bigint() }) },
  on: { change: (turn, m) => book(turn, m.cents) },
});

scenario('a helper replaces a state that has bigints and dates', [wallet], async node => {
  await node.call(wallet, '1').change({ cents: 10n ** 20n });
  await node.restart();
  await assert.rejects(node.call(wallet, '1').change({ cents: -(10n ** 21n) }), /not enough/);
  assert.equal(await node.call(wallet, '1').change({ cents: -1n }), 10n ** 20n - 1n);
  assert.ok((await node.state<Wallet>(wallet, '1'))?.entries.every(entry => entry.at instanceof Date));
});

const rates = actor('rates', {
  state: { known: {} as Record<string, string> },
  on: {
    async lookUp(turn, m: { codes: string[] }) {
      const { known } = turn.state;
      const key = await turn.key();
      await Promise.all(m.codes.map(async code => (known[code] ??= await request(`${code} ${key.length}`))));
      return m.codes.map(code => known[code]);
    },
  },
});

scenario('a cache fetches what it lacks', [rates], async node => {
  await node.call(rates, '1').lookUp({ codes: ['eur', 'yen'] });
  await node.restart();
  assert.deepEqual(await node.call(rates, '1').lookUp({ codes: ['yen', 'usd'] }), ['yen 32', 'usd 32']);
  assert.equal(effects.length, 3);
});

const meter = actor('meter', {
  state: { batch: [] as number[] },
  on: {
    record(turn, m: { value: number }): void {
      if (turn.state.batch.push(m.value) === 1) turn.remind(meter, 'flush', { after: '10s' }).flush();
    },
    flush({ state, publish, now }) {
      publish('amq.topic', 'batch', { values: state.batch, at: new Date(now) });
      state.batch.length = 0;
    },
  },
  queries: { pending: state => state.batch.length },
  subscriptions: [{ exchange: 'amq.topic', pattern: 'reading.{id}', message: 'record' }],
});

scenario('a subscription fills a batch, which is published and then emptied', [meter], async node => {
  const batches = await node.listen('amq.topic', 'batch');
  for (const value of [4, 2]) await node.publish('amq.topic', 'reading.1', { value });
  await node.restart();
  await node.advance('11s');
  assert.deepEqual(
    (await batches()).map(({ body }) => (body as { values: number[] }).values),
    [[4, 2]],
  );
});

const survey = actor('survey', {
  state: { asked: {} as Record<string, string>, counts: {} as Record<string, number> },
  on: {
    begin(turn, m: { ids: string[] }) {
      for (const id of m.ids) turn.state.asked[turn.ask(meter, id, { within: '5s', onReply: 'got' }).pending()] = id;
    },
  },
  replies: {
    got({ state }, answer: Answer<number>) {
      if (answer.ok) state.counts[state.asked[answer.id]!] = answer.value;
      delete state.asked[answer.id];
    },
  },
});

scenario('an actor asks several others, and gathers their replies', [survey, meter], async node => {
  await node.call(meter, 'a').record({ value: 1 });
  await node.call(survey, '1').begin({ ids: ['a', 'b'] });
  await node.restart();
  assert.deepEqual(await node.state(survey, '1'), { asked: {}, counts: { a: 1, b: 0 } });
});
