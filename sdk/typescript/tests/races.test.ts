import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reject, signal, update, type WorkflowContext, workflow } from 'posthorn';
import { RecordedRun } from './recorded-run.js';
import { lineOf, type Plain } from './scripted-node.js';
import { problemsOf, virtualNode } from './virtual-node.js';

type Code = (w: WorkflowContext) => Promise<unknown>;
/** The steps that end, in this order. */
type Case = [code: Code, ...ends: number[]];

const [vote, other] = [signal<number>('vote'), signal<number>('other')];
const ask = update<number, number>('ask');
const nothing = () => {};

async function play([code, ...ends]: Case): Promise<[RecordedRun, Plain]> {
  const run = new RecordedRun();
  let result = await run.deploy(workflow('flow', code));
  for (const step of ends) result = await run.end(step, { step });
  return [run, result];
}

async function nextVote(w: WorkflowContext): Promise<number> {
  return (await w.signal(vote)) + 1;
}

function refuse(): never {
  throw reject('no');
}

/** Step 2 wins the race, and step 1 takes a message during step 3. */
const lateMessage = (race: Code, end: Code = async () => 'late'): Case => [
  w => race(w).then(() => w.sleep(1).then(() => end(w))),
  2,
  1,
  3,
];

const direct: Record<string, Code> = {
  race: w => Promise.race([w.signal(vote), w.sleep(1)]), // race
  any: w => Promise.any([w.signal(vote), w.sleep(1)]), // any
  iterator: w => Promise.race(new Set<unknown>([w.signal(vote), w.sleep(1)]).values()), // iterator
  update: w => Promise.race([w.update(ask), w.sleep(1)]), // update
};

const wrapped: Record<string, Code> = {
  function: w => Promise.race([nextVote(w), w.sleep(1)]), // function
  nested: w => Promise.any([(async () => ({ vote: await nextVote(w) }))(), w.sleep(1)]), // nested
  callback: w => Promise.race([w.signal(vote).then(() => 'voted'), w.sleep(1)]), // callback
  rejection: w => Promise.race([w.signal(vote).then(refuse), w.sleep(1)]), // rejection
  inner: w => Promise.race([Promise.race([w.signal(vote)]), w.sleep(1)]), // inner
  request: w => Promise.race([w.update(ask).then(request => ({ request })), w.sleep(1)]), // request
};

const continues: Code = w => w.continueAsNew();
const lost = /has lost a race and has taken (signal 'vote'|update 'ask')/;

for (const [mark, end] of [...Object.keys(direct).map(mark => [mark] as const), ['update', continues] as const]) {
  test(`a loser (${mark}) with a message stops a run that ${end ? 'continues' : 'completes'}`, async () => {
    const one = lateMessage(direct[mark]!, end);
    const kind = workflow('flow', one[0]);
    const [run, stopped] = await play(one);
    for (const { reason } of [stopped, await run.deploy(kind)]) {
      assert.match(reason, lost);
      assert.match(reason, lineOf('races.test.ts', mark));
    }
    run.makePast();
    assert.match((await run.deploy(kind)).verdict, /done|continued/);
  });
}

const waitsAgain: Code = async w => w.signal(vote);
const registers: Code = async w => {
  w.onSignal(vote, nothing);
  await w.sleep(1);
};
const listed: [mark: string, when: string, ...Case][] = [
  ...Object.entries(wrapped).flatMap(([mark, race]): typeof listed => [
    [mark, 'the run completes', ...lateMessage(race)],
    [mark, 'the run continues', ...lateMessage(race, continues)],
  ]),
  ['race', 'the code waits again', ...lateMessage(direct.race!, waitsAgain)],
  ['race', 'the code registers a handler', ...lateMessage(direct.race!, registers)],
  ['function', 'the code waits again', ...lateMessage(wrapped.function!, waitsAgain)],
  ['callback', 'a later wait is open', w => wrapped.callback!(w).then(() => waitsAgain(w)), 2, 1],
];

for (const [mark, when, ...one] of listed) {
  test(`a loser (${mark}) with a message is listed when ${when}`, async () => {
    const [run, { verdict }] = await play(one);
    assert.deepEqual([verdict === 'stopped', run.warnings.length], [false, 1]);
    assert.match(run.warnings[0]!, lost);
    assert.match(run.warnings[0]!, lineOf('races.test.ts', mark));
  });
}

const kept =
  (start: Code, then: (w: WorkflowContext, first: Promise<unknown>) => Promise<unknown>): Code =>
  async w => {
    const first = start(w);
    await Promise.race([first, w.sleep(1)]);
    await w.sleep(1);
    await then(w, first);
    return w.continueAsNew();
  };

const starts: Record<string, Code> = { signal: w => w.signal(vote), update: w => w.update(ask), function: nextVote };
const correct: Record<string, Case> = {
  'passes its loser to `w.any`': [kept(starts.signal!, (w, first) => w.any([first as never, w.sleep(1)])), 2, 1, 3],
  'lets its loser set a variable': [
    async w => {
      let last = 0;
      const voted = w.signal(vote).then(value => {
        last = value;
      });
      await Promise.race([voted, w.sleep(1)]);
      await w.step('store', () => last);
    },
    2,
    1,
    3,
  ],
  'lets its loser answer': lateMessage(w => Promise.race([w.update(ask).then(one => [one.reply(1)]), w.sleep(1)])),
  'awaits its loser together with a second wait': [
    async w => {
      const first = w.signal(vote);
      await Promise.race([first, w.sleep(1)]);
      await Promise.all([first, w.signal(vote)]);
    },
    2,
    1,
    3,
  ],
  'waits for the signal in another function, while the race is undecided': [
    w => Promise.all([Promise.race([w.signal(vote), w.sleep(2)]), w.sleep(1).then(() => w.signal(vote))]),
    3,
    1,
    4,
  ],
};
for (const [name, start] of Object.entries(starts)) {
  const [awaits, races] = [
    kept(start, (_, first) => first),
    kept(start, (w, first) => Promise.race([first, w.sleep(1)])),
  ];
  correct[`awaits a losing ${name} after its message`] = [awaits, 2, 1, 3];
  correct[`awaits a losing ${name} before its message`] = [awaits, 2, 3, 1];
  correct[`races a losing ${name} again after its message`] = [races, 2, 1, 3];
  correct[`races a losing ${name} again before its message`] = [races, 2, 3, 1];
}

for (const [name, one] of Object.entries(correct)) {
  test(`code that ${name} gets no warning`, async () => {
    const [run, { verdict, reason, unread }] = await play(one);
    assert.deepEqual([reason, unread, run.worker.log], [undefined, undefined, []]);
    assert.match(verdict, /done|continued/);
  });
}

const losers: Record<string, Code> = {
  'a later signal': async w => {
    await Promise.race([w.signal(vote), w.signal(other)]);
    await w.sleep('1m');
  },
  'a signal that it had before the race': async w => {
    const steps = [w.signal(other), w.signal(vote)];
    await w.sleep('1m');
    await Promise.any(steps);
  },
};

for (const [name, lose] of Object.entries(losers)) {
  test(`a loser gives ${name} to the new history`, async t => {
    const kind = workflow('flow', async (w, isNew: boolean) => {
      if (isNew) return [await w.signal(vote), (await w.signal(vote, { within: 1 })) ?? null];
      await lose(w);
      return w.continueAsNew(true);
    });
    const node = await virtualNode(t, [kind]);
    const run = await node.start(kind, '1', false);
    await run.signal(other, 0);
    for (const number of [1, 2]) await run.signal(vote, number);
    assert.deepEqual([await run.result({ timeout: '5m' }), await problemsOf(node)], [[1, 2], '']);
  });
}

test('a loser that times out has taken no signal', async () => {
  const [code] = lateMessage(w => Promise.race([w.signal(vote, { within: 2 }), w.sleep(1)]));
  const [run] = await play([code, 2]);
  await run.end(undefined, { step: 1, end: 'timed_out' });
  assert.deepEqual([(await run.end()).verdict, run.worker.log], ['done', []]);
});

test('the node lists a run that has completed without the signal of a loser', async t => {
  const kind = workflow('flow', async w => {
    await Promise.race([nextVote(w), w.signal(other)]);
    await w.sleep('1m');
  });
  const node = await virtualNode(t, [kind]);
  const run = await node.start(kind, '1');
  await run.signal(other, 0);
  await run.signal(vote, 1);
  await run.result({ timeout: '5m' });
  assert.match(await problemsOf(node), /has lost a race and has taken signal 'vote'/);
});

test('a race in a workflow has the same winner and the same errors as elsewhere', async () => {
  const { race, any } = Promise;
  const after = async (ticks: number, value: string) => {
    for (let count = 0; count < ticks; count++) await null;
    return value;
  };
  const code = async () => {
    const order: unknown[] = [];
    // biome-ignore lint/suspicious/noThenProperty: a step is such an object.
    const thenable = { then: (resolve: (value: string) => void) => resolve('thenable') };
    const all = [
      ...[0, 1, 2].map(ticks => Promise.race([thenable, after(ticks, 'function')])),
      Promise.any([after(0, '').then(refuse), after(3, 'any')]),
      Promise.race(1 as never).catch(error => error.name),
      ...[0, 1, 2, 3, 4, 5].map(ticks => after(ticks, `${ticks}`)),
    ];
    await Promise.all(all.map(one => one.then(value => order.push(value))));
    return order;
  };
  assert.deepEqual((await play([code]))[1].body, await code());
  assert.deepEqual([Promise.race, Promise.any], [race, any]);
});
