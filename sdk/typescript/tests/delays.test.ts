// The shared scenarios cover what the node does with delays and detached children.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { actor, signal, update, type WorkflowContext, workflow } from 'posthorn';
import { Client } from '#internal/client/client.js';
import { ScriptedNode, ScriptedWorker } from './scripted-node.js';

const [go, change] = [signal('go'), update('change')];
const box = actor('box', { on: { add() {} } });
const child = workflow('child', async () => {});
const delay = '2s';

async function firstResult(code: (w: WorkflowContext) => unknown) {
  const worker = new ScriptedWorker(workflow('flow', async w => void code(w)));
  return (await worker.task({ do: 'run', history: [{ e: 'begun', at: 1, body: {} }] }))[0]!;
}

test('each send and start of a client takes a delay', async () => {
  const node = new ScriptedNode();
  const client = new Client(node);
  await client.ready();
  const all = () => [
    client.send(box, 'a', { delay }).add(),
    client.send(box, 'a').add({}, { delay }),
    client.send('box/a', 'add', {}, { delay }),
    client.run(child, 'a').signal(go, {}, { delay }),
    client.start(child, 'a', {}, { delay }),
    client.signalWithStart(child, 'a', {}, go, {}, { delay }),
  ];
  const open = [client.send(box, 'a', { delay: 0 }).add()];
  assert.deepEqual(
    node.take().map(call => 'delay' in call),
    [false],
  );
  const ended = Promise.allSettled([...open, ...all()]);
  assert.deepEqual(
    node.take().map(call => call.delay ?? call.body.delay),
    Array(6).fill(2000),
  );
  await client.close();
  await ended;
});

test('a delay is an error where it cannot apply', async () => {
  const client = new Client(new ScriptedNode());
  const options = { delay } as never;
  for (const call of [
    () => client.call(box, 'a').add({}, options),
    () => client.publish('amq.topic', 'key', {}, options),
    () => client.updateWithStart(child, 'a', {}, change, {}, options),
    () => client.run(child, 'a').update(change, {}, options),
  ])
    assert.throws(call, /'delay'/);
  assert.throws(() => client.send(box, 'a', { delay: '3651d' }).add(), /longer than 10 years/);
  const inWorkflow: ((w: WorkflowContext) => unknown)[] = [
    w => w.call(box, 'a').add({}, options),
    w => w.child(child, 'a', {}, options),
    w => w.publish('amq.topic', 'key', {}, options),
    w => Reflect.apply(w.send(box, 'a').add, undefined, [{}, options]),
    w => Reflect.apply(w.onFailure, w, [box, 'a', options]).add(),
  ];
  for (const code of inWorkflow) assert.match((await firstResult(code)).reason, /no option 'delay'/);
});

test('a turn sends with a delay', async () => {
  const worker = new ScriptedWorker(
    actor('sender', {
      on: {
        send(turn) {
          turn.send(box, 'a', { delay }).add();
          turn.send('child/a', go, {}, { delay });
        },
      },
    }),
  );
  const turn = async () => (await worker.task({ do: 'turns', messages: [{ type: 'send', body: {} }] }))[0]!;
  assert.deepEqual(
    (await turn()).effects.map((effect: { delay: number }) => effect.delay),
    [2000, 2000],
  );
});

test('a run that ends at once records its delayed send and detached children', async () => {
  const uses: ((w: WorkflowContext) => unknown)[] = [
    w => w.send(box, 'a', { delay }).add(),
    w => w.child(child, 'a', {}, { detached: true }),
    w => w.child(child, {}, { detached: true }),
  ];
  const { verdict, entries } = await firstResult(w => uses.map(use => use(w)));
  assert.equal(verdict, 'done');
  assert.deepEqual(
    entries.map((entry: { delay?: number; detached?: true }) => entry.delay ?? entry.detached),
    [2000, true, true],
  );
});
