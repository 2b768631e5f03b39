// The worker and the callers of workers.py. The callers check every reply, and print their results as JSON.
//
// usage: node workers.mjs serve CACHED_RUNS
//        node workers.mjs CASE SECONDS_OR_RUNS NODE_PID WORKER_PID
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { actor, connect, serve, signal, workflow } from 'posthorn';

const [role, amount, ...pids] = process.argv.slice(2);
const warmUpSeconds = 3;

const on = {
  add(turn, { n }) {
    turn.state.count += n;
    return { count: turn.state.count };
  },
};
const counter = actor('counter', { state: { count: 0 }, on });
const rows = Array.from({ length: 1000 }, (_, id) => ({ id, text: 'x'.repeat(79) }));
const large = actor('large', { state: { count: 0, rows }, on });
// counter_node.cpp has the handler of this kind.
const native = actor('native', { state: {}, on: { Ask() {}, Tick() {} } });
const probe = actor('probe', { state: {}, on: {}, queries: { cache: () => app.cache } });
const three = workflow('three', async (w, { n }) => {
  for (let step = 0; step < 3; step++) n = await w.step('step', async () => n + 1);
  return { n };
});
const go = signal('go');
const waiting = workflow('waiting', async (w, { n }) => {
  w.report(n);
  await w.signal(go);
  return n;
});

/** Returns the microseconds of CPU time of the node, the worker and this process. */
function cpuTimes() {
  return [...pids, process.pid].map(pid => {
    const fields = readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ')[1].split(' ');
    return 10_000 * (Number(fields[11]) + Number(fields[12]));
  });
}

function peakMegabytes(pid) {
  return /VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'latin1'))[1] / 1024;
}

function percentile(times, part) {
  return Float64Array.from(times).sort()[Math.floor(part * (times.length - 1))];
}

/** Each caller makes one call at a time. Returns the latencies in milliseconds, in the order of their ends. */
async function load(callers, call, goesOn) {
  const times = [];
  let started = 0;
  const caller = async () => {
    while (goesOn(started)) {
      const began = performance.now();
      await call(started++);
      times.push(performance.now() - began);
    }
  };
  await Promise.all(Array.from({ length: callers }, caller));
  return times;
}

function during(seconds) {
  const end = performance.now() + 1000 * seconds;
  return () => performance.now() < end;
}

async function measure(callers, call, keys = 0) {
  await load(64, call, started => started < keys);
  await load(callers, call, during(warmUpSeconds));
  const [before, began] = [cpuTimes(), performance.now()];
  const times = await load(callers, call, during(amount));
  const per_s = (1000 * times.length) / (performance.now() - began);
  const [server_cpu_us, app_cpu_us, driver_cpu_us] = cpuTimes().map((after, at) => (after - before[at]) / times.length);
  const [p50_ms, p99_ms] = [percentile(times, 0.5), percentile(times, 0.99)];
  return { per_s, p50_ms, p99_ms, server_cpu_us, app_cpu_us, driver_cpu_us };
}

function counting(kind, keys) {
  let next = 0;
  return async () => {
    const number = next++;
    const one = app.call(kind, String(number % keys));
    const { count } = await (kind === native ? one.Ask() : one.add({ n: 1 }));
    assert.equal(Number(count), Math.floor(number / keys) + 1);
  };
}

function running() {
  let next = 0;
  return async () => assert.equal((await app.call(three, String(next++)).start({ n: 1 })).n, 4);
}

/** One caller alternates between the two counters in blocks, so that both meet the same disk. */
async function overhead() {
  const sides = [native, counter].map(kind => ({ call: counting(kind, 1000), times: [] }));
  for (const { call } of sides) await load(64, call, during(warmUpSeconds / 2));
  for (const goesOn = during(amount); goesOn(); ) {
    for (const { call, times } of sides) times.push(...(await load(1, call, during(0.1))));
  }
  const [in_process_ms, in_worker_ms] = sides.map(({ times }) => percentile(times, 0.5));
  return { in_process_ms, in_worker_ms, overhead_ms: in_worker_ms - in_process_ms };
}

/** 10,000 messages go round 1,000 actors for ever. Reading the counters adds one turn to each. */
async function ring() {
  const ids = Array.from({ length: 1000 }, (_, id) => String(id));
  await Promise.all(ids.flatMap(id => Array.from({ length: 10 }, () => app.send(native, id).Tick())));
  const sampleAfter = async seconds => {
    await new Promise(resolve => setTimeout(resolve, 1000 * seconds));
    const answers = await Promise.all(ids.map(id => app.call(native, id).Ask()));
    return { turns: answers.reduce((sum, { count }) => sum + Number(count), 0), at: performance.now(), cpu: cpuTimes() };
  };
  const [before, after] = [await sampleAfter(warmUpSeconds), await sampleAfter(amount)];
  const turns = after.turns - before.turns;
  const [server_cpu_us, app_cpu_us] = after.cpu.map((time, at) => (time - before.cpu[at]) / turns);
  return { per_s: (1000 * turns) / (after.at - before.at), server_cpu_us, app_cpu_us };
}

async function memory() {
  const results = {};
  let opened = 0;
  const open = async () => {
    const n = opened++;
    const run = await app.start(waiting, String(n), { n });
    while ((await run.progress()) !== n) await new Promise(resolve => setTimeout(resolve, 10));
  };
  for (const runs of [0, amount / 4, amount / 2, amount]) {
    await load(500, open, () => opened < runs);
    results[`app_peak_mb_at_${runs}`] = peakMegabytes(pids[1]);
  }
  const { runs } = await app.query(probe, 'worker').cache();
  // The first run has left the cache, so it is replayed.
  await app.run(waiting, '0').signal(go, {});
  assert.equal(await app.run(waiting, '0').result(), 0);
  return { ...results, cached_runs: runs, server_peak_mb: peakMegabytes(pids[0]) };
}

const cases = {
  counter: () => measure(64, counting(counter, 1000), 1000),
  hot: () => measure(64, counting(counter, 1)),
  single: () => measure(1, counting(counter, 1000), 1000),
  large: () => measure(64, counting(large, 100), 100),
  workflow: () => measure(64, running()),
  cpp_calls: () => measure(64, counting(native, 1000), 1000),
  cpp_ring: ring,
  overhead,
  memory,
};

const kinds = [counter, large, probe, three, waiting];
const app = await (role === 'serve' ? serve('bench', kinds, { cache: { runs: Number(amount) } }) : connect());
if (role !== 'serve') {
  console.log(JSON.stringify(await cases[role]()));
  await app.close();
}
