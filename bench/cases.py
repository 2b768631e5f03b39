"""The table of benchmark cases: what each one starts, which load it applies, and which results it reports."""
import contextlib
import dataclasses
import functools
import statistics
from collections.abc import Callable
from typing import Any

import actor_loads
import launcher
import loads
import threads
from launcher import Broker
from pauses import pulse

import replicas  # type: ignore[import]  # launcher.py puts it on the import path.

# One measurement. Rates are per second, times in microseconds, and memory in bytes.
Sample = dict[str, float]
Launch = Callable[[str, str], contextlib.AbstractContextManager[Broker]]

NAME = "posthorn-bench"
QUEUE = NAME + "-0"  # the first queue of `posthorn bench --name NAME`


@dataclasses.dataclass(frozen=True)
class Run:
    """The inputs of one measurement. Cases that need no broker have none."""
    started: Broker | None
    options: list[str]
    seconds: float
    actors: str | None  # the program `bench_actors`
    posthornd: str = ""

    @property
    def broker(self) -> Broker:
        assert self.started is not None
        return self.started

    def load(self, *options: object) -> Any:
        return launcher.run_load(self.broker.program, self.broker.node.port, *options)


def traffic(run: Run) -> Sample:
    """Runs `posthorn bench` for a fixed time. The CPU time includes connecting and declaring."""
    broker, options = run.broker, run.options
    if broker.cluster:
        replicas.declare(broker.cluster, QUEUE, broker.node, {} if broker.queue_type == "classic" else None)
        options = [*options, "--name", NAME, "--keep"]
    if broker.queue_type != "classic":
        options = [*options, "--queue-type", broker.queue_type]
    meter = threads.Meter(broker.pids)
    report = run.load("--seconds", run.seconds, *options)
    used = meter.per_message(report["total"]["published"])
    # A stage that the load does not use counts no messages. Of the others, the slowest is the throughput.
    stages = [stage for stage in ("confirmed", "consumed") if report["total"][stage]]
    sample = {"rate": min(report["per_second"][stage] for stage in stages)} | used
    for name, stage, field in (("confirm", "confirmed", "confirm_us"), ("delivery", "consumed", "latency_us")):
        if stage in stages:
            sample |= {f"{name} {part}": report[field][part] for part in ("p50", "p99")}
    return sample


def cpu_of(workload: Callable[[Broker], loads.Rounds], run: Run) -> Sample:
    """Measures CPU time without the cost of declaring and subscribing, which would dominate a short run on many queues."""
    if not run.broker.pids:
        return {}
    # Each second stands for 50,000 messages, and for 2,500 on a peer.
    share = run.seconds / (4 if run.broker.node.process else 80)
    with contextlib.contextmanager(workload)(dataclasses.replace(run.broker, share=share)) as measure:
        return {"cpu": measure()}


def spread(queues: int, run: Run) -> Sample:
    return cpu_of(lambda broker: loads.spread(broker, queues), run)


def paced(run: Run) -> Sample:
    """Subtracts a short run from a long one, which leaves out the CPU time of connecting and declaring."""
    if not run.broker.pids:
        return {}
    costs = []
    for seconds in (0.5, 0.5 + 2 * run.seconds):
        before = run.broker.cpu_at_rest()
        count = run.load("--seconds", seconds, *run.options)["total"]["consumed"]
        costs.append((run.broker.cpu_at_rest() - before, count))
    return {"cpu": (costs[1][0] - costs[0][0]) / (costs[1][1] - costs[0][1])}


def failover(run: Run) -> Sample:
    leader, follower, _ = run.broker.cluster
    replicas.declare(run.broker.cluster, QUEUE, leader)
    return {"pause": max(pulse(follower, QUEUE).pauses_of(leader.kill).values()) * 1e6}


def memory(run: Run) -> Sample:
    if not run.broker.pids:
        return {}
    used = run.load("--producers", 0, "--consumers", 0, "--broker-pid", run.broker.pids[0], *run.options)["idle"]["memory_bytes"]
    return {"empty": used["before"]["resident"], "connection": used["per_connection"]["resident"], "queue": used["per_queue"]["resident"]}


def disk(run: Run) -> Sample:
    return {"sync p50": statistics.median(loads.bare_syncs(max(10, int(250 * run.seconds))))}


def disk_stream(run: Run) -> Sample:
    return {"rate": loads.synced_bytes_per_second(run.seconds) / 1024}


def actors_command(run: Run) -> list[str]:
    return [str(run.actors), "--seconds", str(max(1, round(run.seconds))), *run.options]


def turns(run: Run) -> Sample:
    return actor_loads.standalone(actors_command(run)) if run.actors else {}


def replicated_turns(run: Run) -> Sample:
    return actor_loads.replicated(actors_command(run), run.posthornd) if run.actors else {}


@dataclasses.dataclass(frozen=True)
class Case:
    about: str
    options: str = ""  # of `posthorn bench` or `bench_actors`
    measure: Callable[[Run], Sample] = traffic
    launch: Launch | None = launcher.standalone
    needs_fresh_broker: bool = False  # A peer is not restarted, so it is measured only once, before any load.
    skips_peer: bool = False  # It would take minutes there.
    skips_old: bool = False  # It needs a setting that older builds lack.
    is_long: bool = False  # It runs in the first round only, with a longer time limit.

    @property
    def runs_on_peer(self) -> bool:
        return self.launch is launcher.standalone and not self.skips_peer

    @property
    def runs_actors(self) -> bool:
        return self.measure in (turns, replicated_turns)


CASES = {
    "memory": Case("resident memory: empty, per connection, per queue", "--idle-connections 900 --idle-queues 2000", memory,
                   needs_fresh_broker=True),
    "disk": Case("a write and sync without a broker", measure=disk, launch=None),
    "disk-stream": Case("KiB per second that the disk appends and syncs, without a broker", measure=disk_stream, launch=None),
    "1k": Case("1 KiB, confirm window 1,000", "--size 1024 --confirm 1000"),
    "1k-wide": Case("1 KiB, confirm window 10,000", "--size 1024 --confirm 10000"),
    "100b-wide": Case("100 bytes, confirm window 10,000", "--size 100 --confirm 10000"),
    "no-consumer": Case("1 KiB, confirm window 10,000, no consumer", "--size 1024 --confirm 10000 --consumers 0"),
    "100b-stored": Case("100 bytes, confirm window 10,000, no consumer", "--size 100 --confirm 10000 --consumers 0"),
    "transient": Case("1 KiB, transient, auto-ack, no confirms", "--size 1024 --confirm 0 --transient --auto-ack"),
    "one-at-a-time": Case("1 KiB, confirm window 1, no consumer", "--size 1024 --confirm 1 --consumers 0"),
    "latency": Case("1 KiB at 2,000/s, an ack for each", "--size 1024 --rate 2000 --ack-every 1"),
    "100-queues": Case("100 queues and consumers, 10 publishers", "--size 100 --queues 100 --producers 10 --consumers 100"),
    "slow-publishers": Case("200 publishers, queues and consumers, 4,000/s in total",
                            "--size 100 --queues 200 --producers 200 --consumers 200 --rate 4000"),
    "200-clients": Case("CPU time per message, 200 publishers, queues and consumers at 2,000/s",
                        "--size 100 --queues 200 --producers 200 --consumers 200 --rate 2000", paced),
    "cpu-1-queue": Case("CPU time per message, one queue", measure=functools.partial(spread, 1)),
    "cpu-1000-queues": Case("CPU time per message, 1,000 queues", measure=functools.partial(spread, 1000), skips_peer=True),
    "cpu-10000-queues": Case("CPU time per message, 10,000 queues", measure=functools.partial(spread, 10_000), skips_peer=True),
    "cpu-topic": Case("CPU time per delivery, a topic into 1,000 queues", measure=functools.partial(cpu_of, loads.topic_fan_out),
                      skips_peer=True),
    "replicated": Case("a quorum queue on three nodes, 1 KiB", "--size 1024 --confirm 1000", launch=launcher.replicated),
    "replicated-classic": Case("a classic queue on three nodes, 1 KiB", "--size 1024 --confirm 1000",
                               launch=functools.partial(launcher.replicated, queue_type="classic"), skips_old=True, skips_peer=True),
    "replicated-links": Case("the same with link threads, as on four or more cores", "--size 1024 --confirm 1000",
                             launch=functools.partial(launcher.replicated, options=("--threads-links", "2")), skips_old=True),
    "replicated-latency": Case("a quorum queue on three nodes at 1,000/s", "--size 1024 --rate 1000 --ack-every 1",
                               launch=launcher.replicated),
    "replicated-one": Case("a quorum queue on three nodes, one publish at a time", "--size 1024 --confirm 1 --consumers 0",
                           launch=launcher.replicated),
    "failover": Case("the pause after kill -9 of a quorum queue's leader", measure=failover, launch=launcher.replicated),
    "link": Case("a classic queue on another node, 1 KiB", "--size 1024 --confirm 1000", launch=launcher.linked),
    "link-wide": Case("a classic queue on another node, window and prefetch 10,000", "--size 1024 --confirm 10000 --prefetch 10000",
                      launch=launcher.linked),
    "link-no-consumer": Case("a classic queue on another node, no consumer", "--size 1024 --confirm 10000 --consumers 0",
                             launch=launcher.linked),
    "link-latency": Case("a classic queue on another node at 1,000/s", "--size 1024 --rate 1000 --ack-every 1", launch=launcher.linked),
    "turns": Case("durable actors that receive messages from outside", "--case turns", turns, None),
    "turns-passed": Case("durable actors that send to each other", "--case passed", turns, None),
    "turns-replicated": Case("durable actors on three nodes that receive messages from outside", "--case turns", replicated_turns, None),
    "ask": Case("one ask at a time", "--case asks", turns, None),
    "ask-replicated": Case("one ask at a time on three nodes", "--case asks", replicated_turns, None),
    "created": Case("a million actors, each created by its first message", "--case created", turns, None, is_long=True),
}


def options_of(name: str) -> list[str]:
    return CASES[name].options.split()
