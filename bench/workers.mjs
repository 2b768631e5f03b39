// The worker and the callers of workers.py, calls.py and three_nodes.py. The callers check every reply, and print their results as JSON.
//
// usage: node workers.mjs serve CACHED_RUNS
//        node workers.mjs CASE SECONDS_OR_RUNS NODE_PID[,NODE_PID...] WORKER_PID
//
// With BENCH_HTTP_PORT, the callers use HTTP. With BENCH_LANGUAGE=cpp too, they call the kinds of counter_node.cpp.
// BENCH_SHARDS sets the shards of the worker's service.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { createConnection } from 'node:net';
import { actor, connect, serve, signal, workflow } from 'posthorn';

const [role, amount, ...pids] = process.argv.slice(2);
const warmUpSeconds = 3;
const httpPort = Number(process.env.BENCH_HTTP_PORT ?? 0);
const inProcess = process.env.BENCH_LANGUAGE === 'cpp';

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

function sumOver(pidList, read) {
  return pidList.split(',').reduce((sum, pid) => sum + read(pid), 0);
}

/** Returns the microseconds of CPU time of the nodes, the worker and this process. */
function cpuTimes() {
  const cpuTime = pid => {
    const fields = readFileSync(`/proc/${pid}/stat`, 'latin1').split(') ')[1].split(' ');
    return 10_000 * (Number(fields[11]) + Number(fields[12]));
  };
  return [...pids, String(process.pid)].map(pidList => sumOver(pidList, cpuTime));
}

/** Returns the bytes that a node has written to files, on average. Sockets do not count, because the node uses `send`. */
function writtenBytes() {
  return sumOver(pids[0], pid => Number(/wchar: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))[1])) / pids[0].split(',').length;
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
  const [before, writtenBefore, began] = [cpuTimes(), writtenBytes(), performance.now()];
  const times = await load(callers, call, during(amount));
  const per_s = (1000 * times.length) / (performance.now() - began);
  const [server_cpu_us, app_cpu_us, driver_cpu_us] = cpuTimes().map((after, at) => (after - before[at]) / times.length);
  const [p50_ms, p99_ms] = [percentile(times, 0.5), percentile(times, 0.99)];
  const written_bytes = (writtenBytes() - writtenBefore) / times.length;
  return { per_s, p50_ms, p99_ms, server_cpu_us, app_cpu_us, driver_cpu_us, written_bytes };
}

/** Sends one request at a time. It is minimal, because the callers share the CPU with the node. */
class HttpConnection {
  static idle = [];
  static #headers = `Host: 127.0.0.1:${httpPort}\r\nAuthorization: Basic ${btoa('guest:guest')}\r\nContent-Type: application/json`;
  #socket = createConnection({ host: '127.0.0.1', port: httpPort, noDelay: true, onread: { buffer: Buffer.alloc(4096), callback: this.#read.bind(this) } });
  #received = '';
  #resolve;

  static post(path, body) {
    let connection = HttpConnection.idle.pop();
    if (!connection?.#socket.writable) connection = new HttpConnection();
    connection.#socket.write(`POST /actors/${path} HTTP/1.1\r\n${HttpConnection.#headers}\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
    return new Promise(resolve => (connection.#resolve = resolve));
  }

  close() {
    this.#socket.end();
  }

  #read(size, buffer) {
    this.#received += buffer.toString('latin1', 0, size);
    const [head, body] = this.#received.split('\r\n\r\n');
    if (body === undefined) return;
    assert.ok(head.startsWith('HTTP/1.1 200'), this.#received);
    if (body.length < Number(/^content-length: (\d+)/im.exec(head)[1])) return;
    this.#received = '';
    HttpConnection.idle.push(this);
    this.#resolve(JSON.parse(body));
  }
}

function add(kind, id) {
  if (inProcess) return HttpConnection.post(`native/${id}/Ask`, '{}');
  if (httpPort) return HttpConnection.post(`${kind.name}/${id}/add`, '{"n":1}');
  return kind === native ? app.call(kind, id).Ask() : app.call(kind, id).add({ n: 1 });
}

function counting(kind, keys) {
  let next = 0;
  const seen = Array.from({ length: keys }, () => ({ calls: 0, sum: 0 }));
  // Calls on different connections may pass each other, so the replies are checked by their sum.
  process.on('beforeExit', () => {
    for (const { calls, sum } of seen) assert.equal(sum, (calls * (calls + 1)) / 2);
  });
  return async () => {
    const key = next++ % keys;
    const expected = ++seen[key].calls;
    const count = Number((await add(kind, String(key))).count);
    seen[key].sum += count;
    if (!httpPort) assert.equal(count, expected);
  };
}

function creating() {
  let next = 0;
  return async () => assert.equal((await add(counter, String(next++))).count, 1);
}

function running() {
  let next = 0;
  if (inProcess) return async () => assert.equal((await HttpConnection.post(`native_three/${next++}/Job`, '{"steps":1}')).steps, 4);
  if (httpPort) return async () => assert.equal((await HttpConnection.post(`three/${next++}/start`, '{"n":1}')).n, 4);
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
  fresh: () => measure(64, creating()),
  hot: () => measure(64, counting(counter, 1)),
  single: () => measure(1, counting(counter, 1000), 1000),
  large: () => measure(64, counting(large, 100), 100),
  workflow: () => measure(64, running()),
  sync: async () => ({ run_p50_ms: percentile(await load(1, running(), started => started < 7), 0.5) }),
  cpp_calls: () => measure(64, counting(native, 1000), 1000),
  cpp_ring: ring,
  overhead,
  memory,
};

const kinds = [counter, large, probe, three, waiting];
const shards = process.env.BENCH_SHARDS ? { shards: Number(process.env.BENCH_SHARDS) } : {};
const app = await (role === 'serve' ? serve('bench', kinds, { cache: { runs: Number(amount) }, ...shards }) : connect());
if (role !== 'serve') {
  console.log(JSON.stringify(await cases[role]()));
  for (const connection of HttpConnection.idle) connection.close();
  await app.close();
}
