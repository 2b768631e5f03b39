// Plays the table of tests/scenarios/README.md through a worker.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { type IdReuse, PosthornError, type ResetPlan, remote } from 'posthorn';
import { testNode } from 'posthorn/testing';
import {
  apply,
  box,
  boxKind,
  flow,
  flowKinds,
  idOf,
  line,
  type Op,
  Stage,
  shout,
  type Verbs,
  withDetail,
} from './scenario-kinds.js';

type Steps = { do: Op; is?: unknown }[];
type StartPlan = { reuse?: IdReuse; key?: string; delay?: number; signal?: string; update?: string };

const file = new URL('../../../tests/scenarios/scenarios.json', import.meta.url);
const table: { name: string; steps: Steps }[] = JSON.parse(readFileSync(file, 'utf8'));
const kindsOf = (stage: Stage, release: string) => [
  boxKind(stage, release === 'fixed'),
  ...flowKinds(stage, release === 'fixed'),
];

function refusal(error: unknown) {
  if (error instanceof PosthornError && error.code === 'conflict') return { error: 'conflict' };
  if (error instanceof PosthornError && ['rejected', 'not_found'].includes(error.code))
    return { error: withDetail(error) };
  throw error;
}

async function actionsOf(stage: Stage): Promise<Verbs> {
  const { node } = stage;
  const published = await node.listen('amq.topic');
  const run = (name: string) => node.run(flow, idOf(name));
  const ask = (to: string, script: Op[], key?: string, timeout?: number) =>
    node
      .call(remote<typeof box>(to.split('/')[0]!), idOf(to))
      .start({ script }, { key, timeout })
      .catch(refusal);
  const update = (to: string, text: string, key?: string) => run(to).update(shout, { text }, { key }).catch(refusal);
  const start = async (id: string, script: Op[], { signal, update: text, ...options }: StartPlan) => {
    if (text) return node.updateWithStart(flow, id, { script }, shout, { text }, options);
    if (signal) return (await node.signalWithStart(flow, id, { script }, line, { text: signal }, options)).started;
    return (await node.start(flow, id, { script }, options)).started;
  };
  let plan: ResetPlan;
  const makePlan = async (name: string, step: number) => {
    plan = await run(name).planReset(step);
    return [
      ...[plan.repeated, plan.dropped_compensations].map(steps => steps.map(one => one.number)),
      plan.redelivered,
    ];
  };
  let open: unknown;
  return {
    ask,
    send: (to: string, script, delay) => node.send(to, 'start', { script }, { delay }),
    signal: (to, text) => run(to).signal(line, { text }),
    open: (to, script) => {
      open = ask(to, script, undefined, 3_600_000);
      return node.advance(0);
    },
    update,
    openUpdate: (to, text) => {
      open = update(to, text);
      return node.advance(0);
    },
    start: (name, script, options) => start(idOf(name), script, options).catch(refusal),
    plan: (name, step) => makePlan(name, step).catch(refusal),
    reset: name => run(name).reset(plan).catch(refusal),
    await: () => open,
    advance: time => node.advance(time),
    crash: () => node.crash(),
    restart: () => node.restart(),
    failAt: point => node.failAt(point),
    deploy: release => node.deploy(kindsOf(stage, release), { release }),
    cancel: name => run(name).cancel(),
    retry: name => run(name).retry(),
    skip: name => run(name).skip(),
    terminate: name => run(name).terminate(),
    state: async name => (await node.state<{ text: string }>(box, idOf(name)))?.text ?? '',
    query: name => node.query(box, idOf(name)).read(),
    find: async (value: string) => (await node.find(box, { index: 'text', value })).map(id => `box/${id}`),
    run: async name => (await run(name).describe()).state,
    unknown: async name => (await run(name).describe()).unknown_outcomes.length,
    published: async () => (await published()).map(message => message.routingKey),
    dead: async () => (await node.deadLetters(box)).length,
    crashes: () => node.faultPointsReached,
    problems: async () => (await node.problems()).map(problem => problem.kind),
    killWorker: downFor => node.killWorker({ downFor }),
    stopWorker: () => node.stopWorker(),
    startWorker: () => node.startWorker(),
    outside: () => stage.outside.join(' '),
    hooks: () => stage.hooked,
    keys: () => stage.keys.size,
  };
}

async function play(steps: Steps): Promise<void> {
  const stage = new Stage();
  const log: string[] = [];
  const seed = Number(process.env.SCENARIO_SEED ?? 1);
  stage.node = await testNode(kindsOf(stage, 'first'), {
    seed,
    release: 'first',
    hooks: [stage.hook],
    waitMax: '1h',
    log: text => log.push(text),
  });
  try {
    const actions = await actionsOf(stage);
    for (const step of steps) {
      const seen = (await apply(actions, step.do)) ?? null;
      const [error, part] = [seen, step.is].map(value => (value as { error?: string } | null)?.error);
      if (part && error?.includes(part)) continue;
      assert.deepEqual(
        seen,
        step.is ?? null,
        [`${JSON.stringify(step)} gave ${JSON.stringify(seen)}`, ...log].join('\n'),
      );
    }
  } finally {
    await stage.node.close();
  }
}

for (const { name, steps } of table) test(name, () => play(steps));

test('a scenario with a wrong expectation fails', async () => {
  await assert.rejects(play([{ do: ['state', 'box/a'], is: 'x' }]), /gave ""/);
  await assert.rejects(play([{ do: ['ask', 'box/a', [['reject', 'no']]], is: { error: 'yes' } }]), /gave/);
});
