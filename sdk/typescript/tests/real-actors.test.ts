import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, before, describe, test } from 'node:test';
import { actor, connect, type Deferred, map, reject, remote } from 'posthorn';
import { RealNode, until } from './real-node.js';

const counter = (name: string) =>
  actor(name, {
    state: { count: 0 },
    on: {
      add(turn, m: { by: number }) {
        if (m.by < 0) throw reject('negative');
        turn.state.count += m.by;
        return turn.state.count;
      },
    },
    queries: { count: state => state.count },
    subscriptions: [{ exchange: 'amq.topic', pattern: `${name}.{id}`, message: 'add' }],
  });
const range = (length: number) => Array.from({ length }, (_, n) => n);

describe('actors on a real node', { timeout: 120_000 }, () => {
  const node = new RealNode();
  before(() => node.start());
  after(() => node.remove());

  test('errors have their codes, and a key returns the first reply', async t => {
    const kind = counter('coded');
    const app = await node.serve(t, [kind]);
    const { add } = app.call(kind, 'a');
    assert.deepEqual([await add({ by: 1 }, { key: 'k' }), await add({ by: 1 }, { key: 'k' })], [1, 1]);
    await assert.rejects(add({ by: 2 }, { key: 'k' }), { code: 'conflict' });
    await assert.rejects(add({ by: -1 }), { code: 'rejected', message: 'negative' });
    await assert.rejects(app.call(remote<typeof kind>('absent'), 'a').add({ by: 1 }), { code: 'not_found' });
    await assert.rejects(add({ by: 1 }, { key: 'k'.repeat(1000) }), { code: 'invalid' });
    await assert.rejects(connect({ url: node.url, password: 'wrong' }), { code: 'refused' });
    await assert.rejects(node.serve(t, [counter('other'), kind]), { code: 'refused' });
  });

  test('calls and publishes wait while there is no worker', async t => {
    const kind = counter('patient');
    await (await node.serve(t, [kind])).close();
    await using client = await connect({ url: node.url });
    await client.publish('amq.topic', 'patient.a', { by: 1 });
    await assert.rejects(client.call(kind, 'a').add({ by: 2 }, { timeout: 20 }), { code: 'timeout' });
    const call = client.call(kind, 'a').add({ by: 4 });
    await node.serve(t, [kind]);
    assert.equal(await call, 7);
  });

  test('a stashed call goes through a reminder, a timer and asks to its later reply', async t => {
    const target = counter('target');
    const relay = actor('relay', {
      state: { isOpen: false, callers: [] as Deferred<unknown[]>[], answers: [] as unknown[] },
      on: {
        wait(turn) {
          if (!turn.state.isOpen) return turn.stash();
          turn.state.callers.push(turn.defer());
          turn.remind(relay, 'yearly', { cron: '0 0 1 1 *' }).open();
          turn.remind(relay, 'now', { at: new Date(turn.now) }).reminded();
          return turn.state.callers[0];
        },
        open(turn) {
          turn.state.isOpen = true;
          turn.unstash();
        },
        reminded(turn) {
          turn.cancelReminder('yearly');
          turn.timer(relay, 'tick', { every: 1 }).ticked();
        },
        ticked(turn) {
          turn.cancelTimer('tick');
          for (const by of [3, -1]) turn.ask(target, 'a', { within: '1m', onReply: 'got' }).add({ by });
          turn.ask(target, 'b', { within: '1m', onReply: 'got' }).count();
          turn.ask(relay, 'closed', { within: 1, onReply: 'got' }).wait();
        },
      },
      replies: {
        got(turn, answer) {
          if (turn.state.answers.push(answer.ok ? answer.value : answer.timedOut || answer.reason) < 4) return;
          turn.reply(turn.state.callers[0]!, turn.state.answers.sort());
          turn.forget();
        },
      },
    });
    const app = await node.serve(t, [relay, target]);
    const [answers] = await Promise.all([app.call(relay, 'a').wait(), app.call(relay, 'a').open()]);
    assert.deepEqual(answers, [0, 3, 'negative', true]);
  });

  test('a turn that times out is aborted, and its next attempt has the same key', async t => {
    const keys: string[] = [];
    let aborted: Promise<unknown> | undefined;
    const slow = actor('slow', {
      timeout: 300,
      on: {
        async go(turn) {
          keys.push(await turn.key());
          aborted ??= once(turn.signal, 'abort');
          await aborted;
        },
      },
    });
    await (await node.serve(t, [slow])).call(slow, 'a').go();
    assert.deepEqual([keys.length > 1, new Set(keys).size], [true, 1]);
  });

  test('a map serves 1,000 reads at once, and all its pages', async t => {
    const table = actor('table', {
      maps: { rows: map<number>() },
      on: {
        fill(turn) {
          for (const n of range(1000)) turn.maps.rows.set(`${n}`, n);
        },
        all: turn => Promise.all(range(1000).map(n => turn.maps.rows.get(`${n}`))),
      },
      queries: {
        async sum(_state, _m, view) {
          let sum = 0;
          for await (const [, n] of view.maps.rows) sum += n;
          return sum;
        },
      },
    });
    const one = (await node.serve(t, [table])).call(table, 'a');
    assert.deepEqual(await Promise.all([one.fill(), one.all()]), [undefined, range(1000)]);
    assert.equal(await one.sum(), 499_500);
  });

  test('a deploy migrates and builds an index, and after a rollback a migrated actor waits', async t => {
    const first = counter('deployed');
    const second = actor('deployed', {
      state: { cents: 0 },
      version: 1,
      migrations: { 1: old => ({ cents: old.count * 100 }) },
      on: { add: (turn, m: { by: number }) => (turn.state.cents += m.by * 100) },
      indexes: { cents: state => `${state.cents}` },
    });
    const app = await node.serve(t, [first]);
    for (const id of 'abc') await app.call(first, id).add({ by: 1 });
    await node.serve(t, [second], { release: '2' });
    assert.equal(await app.call(second, 'a').add({ by: 1 }), 200);
    await until(async () => `${await app.find(second, { index: 'cents', value: '100' })}` === 'b,c');
    assert.deepEqual(await app.find(second, { after: 'a', count: 1 }), ['b']);

    assert.ok((await node.http('/api/services/deployed/use', { release: '1' })).ok);
    const waiting = app.call(first, 'a').add({ by: 1 });
    assert.equal(await app.call(first, 'new').add({ by: 1 }), 1);
    await node.http('/api/services/deployed/use', { release: '2' });
    assert.equal(await waiting, 300);
  });

  test('each call and send counts once across kills of the node', async t => {
    const kind = counter('exact');
    const app = await node.serve(t, [kind]);
    const replies: number[] = [];
    let isOver = false;
    const callers = range(32).map(async () => {
      while (!isOver)
        replies.push(
          (await Promise.all([app.call(kind, 'called').add({ by: 1 }), app.send(kind, 'sent').add({ by: 1 })]))[0],
        );
    });
    for (const _ of range(2)) {
      const goal = replies.length + 100;
      await until(() => replies.length > goal);
      await node.kill();
      await node.start();
    }
    isOver = true;
    await Promise.all(callers);
    assert.deepEqual(
      replies.sort((a, b) => a - b),
      range(replies.length + 1).slice(1),
    );
    assert.equal(await app.call(kind, 'sent').add({ by: 0 }), replies.length);
  });

  test('TLS verifies the node', async t => {
    const [key, certificate] = [join(node.folder, 'key.pem'), join(node.folder, 'node.pem')];
    const request =
      'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=node -addext subjectAltName=IP:127.0.0.1';
    execFileSync('openssl', [...request.split(' '), '-keyout', key, '-out', certificate], { stdio: 'ignore' });
    await node.kill();
    await node.start('--tls-key', key, '--tls-certificate', certificate);
    const [kind, url, log] = [counter('secure'), node.url.replace('ws', 'wss'), [] as string[]];
    const tls: { ca?: Buffer } = {};
    const serving = node.serve(t, [kind], { url, tls, log: text => log.push(text) });
    await until(() => log.some(text => text.includes('self-signed')));
    tls.ca = readFileSync(certificate);
    assert.equal(await (await serving).call(kind, 'a').add({ by: 1 }), 1);
  });
});
