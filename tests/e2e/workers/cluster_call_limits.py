"""A limit of five calls at once, on three nodes and three workers, through kills: docs/services/call-limits.md."""
import pathlib
import time

from cluster_harness import cluster
from cluster_shards import SPREAD_SOON, steadily
from harness import poll, require
from replicas import WITHIN, wait_whole
from typescript_sdk import built_sdk, worker

AT_ONCE, LEASE, RUNS = 5, 2.0, 24
# Each run calls for ever. The calls of run 0 take longer than a lease, and run 1 is a tenant of its own.
SOURCE = """
import { appendFileSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { serve, workflow } from 'posthorn';
const log = (change, run) => appendFileSync(process.argv[2], `${Number(process.hrtime.bigint()) / 1e9} ${process.pid} ${change} ${run}\\n`);
const job = workflow('job', async (w, { run }) => {
  for (;;) {
    await w.step('charge', async ({ signal }) => {
      log(1, run);
      await setTimeout(run === 0 ? 3000 : 150, null, { signal }).finally(() => log(-1, run));
    }, { limitKey: run === 1 ? 'small' : 'large' });
  }
});
const app = await serve('shop', [job], { release: '1', shards: 3 });
await Promise.all(Array.from({ length: Number(process.argv[3]) }, (_, run) => app.start(job, `${run}`, { run })));
"""


class provider:
    """The outside system. Its log has the time, the worker, the change (1, -1, or 0 if the worker died) and the run."""

    def __init__(self, t):
        self.path = pathlib.Path(t.directory) / "provider.log"
        self.path.touch()

    def note_death(self, process):
        with open(self.path, "a", encoding="utf-8") as log:
            log.write(f"{time.monotonic()} {process.pid} 0 0\n")

    def events(self):
        return sorted(tuple(map(float, line.split())) for line in self.path.read_text(encoding="utf-8").split("\n")[:-1])

    def started_since(self, begin):
        return [run for at, _, change, run in self.events() if at >= begin and change == 1]

    def await_all_runs(self):
        begin = time.monotonic()
        poll("every run gets a permit", lambda: len(set(self.started_since(begin))) == RUNS, 3 * WITHIN, 0.1)

    def seconds_above(self, count, begin):
        """Adds up all the time since `begin` in which more calls were running."""
        running, total, last = {}, 0.0, begin
        for at, process, change, _ in self.events():
            if at > last:
                total += at - last if sum(running.values()) > count else 0
                last = at
            running[process] = running.get(process, 0) + change if change else 0
        return total


def test_five_calls_at_once_through_kills(t):
    """The rounds kill the limit's leader, a worker, and a random node in turn. `--rounds 60` is the long form."""
    built_sdk()
    group, outside = cluster(t, 3, SPREAD_SOON), provider(t)
    group[0].api("PUT", "call-limits/charge", {"at_once": AT_ONCE, "lease": int(1000 * LEASE)}, 201)

    def start_worker(runs=0):
        return worker(t, t.random.sample(list(group), 3), SOURCE, outside.path, runs)

    def kill_leader():
        poll("the limit has a leader", lambda: [each for each in group if "posthorn_call_limit_running{" in str(each.http_get("/metrics", WITHIN))],
             WITHIN)[0].restart()

    def kill_worker():
        victim = workers.pop(0)
        victim.kill()
        outside.note_death(victim.process)
        workers.append(start_worker())

    workers, begin = [start_worker(), start_worker(), start_worker(RUNS)], 0.0
    poll("five calls run", lambda: outside.seconds_above(AT_ONCE - 1, 0) > 0, WITHIN)
    for at in range(t.rounds(1)):
        wait_whole(group)
        (kill_leader, kill_worker, t.random.choice(group).restart)[at % 3]()
        outside.await_all_runs()
        excess, begin = outside.seconds_above(AT_ONCE, begin), time.monotonic()
        require(excess <= LEASE, f"the limit was exceeded for {excess:.3f} s in round {at}")
    calls, status = outside.started_since(0), steadily(lambda: group[1].api("GET", "call-limits/charge"))
    t.note(f"{len(calls)} calls, {calls.count(1)} of the small tenant; {status['expired']} leases expired; "
           f"exceeded for {outside.seconds_above(AT_ONCE, 0):.3f} s in total")

    group[2].api("DELETE", "call-limits/charge", status=204)
    poll("the check fails without the limit", lambda: outside.seconds_above(AT_ONCE, begin) > LEASE, WITHIN, 0.1)
