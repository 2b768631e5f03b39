#!/usr/bin/env python3
"""Measures memory and response times while more actors have work than fit into memory.

    bench/backlog.py --node build/bench/actors/backlog_node [--only CASE ...] [--count N]
    bench/backlog.py --node build/bench/actors/backlog_node --only busy --posthornd PATH --other PATH

    timers     1,000,000 runs sleep until one instant. The node is killed while they end
    messages   1,000,000 actors get a message while no worker runs. The node is killed then, and again while they drain
    failover   200,000 actors on three nodes get a message while no worker runs. Their leader is killed, and they drain
    many       10,000,000 actors with ascending ids are created. Then 64 callers call random ones
    size       the memory of each of 20,000 awake actors, for a kind in the node and a kind in a worker
    busy       64 callers call 1,000 actors in a worker, on two builds of posthornd

Each case has a new store, and prints one line. bench/README.md explains the results.
The exit code is 1 if a case fails, is not exact or exceeds the memory limit. A missed target is only printed.
"""
import argparse
import collections
import contextlib
import dataclasses
import hashlib
import itertools
import json
import math
import os
import random
import re
import signal
import statistics
import subprocess
import sys
import threading
import time
import traceback
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

import backlog_load
import launcher

import cluster_harness  # type: ignore[import]  # launcher.py puts these on the import path.
import cpp_worker  # type: ignore[import]
import harness  # type: ignore[import]

COUNTS = {"timers": 1_000_000, "messages": 1_000_000, "failover": 200_000, "many": 10_000_000, "size": 20_000, "busy": 1000}
TARGETS_MAX = {"restart_s": 2, "second_restart_s": 2, "failover_s": 2, "fill_p99_ms": 100, "drain_p99_ms": 100, "late_s": 0,
               "node_bytes": 6000, "worker_bytes": 6000, "slowdown": 1}
MB, WATERMARK_SHARE = 1_000_000, 0.6
RUNAWAY_SIZE = 4000 * MB  # A node above this size is killed, to protect the machine.
STALL_SECONDS, SERVING_SECONDS_MAX, REPORT_SECONDS = 60, 120, 10
SETTLE_SECONDS = 6  # The store writes its tables up to 5 s after a commit.
KILL_SHARE, TRIAL_SHARE, MANY_PART = 0.1, 0.02, 100_000
Metrics = dict[str, float]


def log(text: str) -> None:
    print(time.strftime("  %H:%M:%S"), text, file=sys.stderr, flush=True)


@dataclasses.dataclass
class Report:
    """The results of one case. A case that fails keeps those that it has measured."""
    values: dict[str, float | str] = dataclasses.field(default_factory=dict)
    violations: list[str] = dataclasses.field(default_factory=list)

    def add(self, **values: float | str) -> None:
        self.values |= values
        log(line_of(values))

    def require(self, condition: bool, violation: str) -> None:
        if not condition:
            self.violations.append(violation)
            log(violation)

    def line(self) -> str:
        missed = [f"{name} > {TARGETS_MAX[name]}" for name, value in self.values.items()
                  if name in TARGETS_MAX and float(value) > TARGETS_MAX[name]]
        return " | ".join([line_of(self.values), *(f"MISSED: {each}" for each in missed), *(f"FAILED: {each}" for each in self.violations)])


def line_of(values: dict[str, float | str]) -> str:
    return " ".join(f"{name}={value}" if isinstance(value, str) else f"{name}={value:.0f}" if abs(value) >= 100 else f"{name}={value:.3g}"
                    for name, value in values.items())


def ascending_id(number: int) -> bytes:
    return b"%032x" % number


def random_id(number: int) -> bytes:
    return hashlib.sha256(b"%d" % number).hexdigest()[:backlog_load.ID_SIZE].encode()


def expected_ids(options: argparse.Namespace, count: int, first: int = 0) -> Iterator[bytes]:
    return map(ascending_id if options.ids == "ascending" else random_id, range(first, first + count))


def sent_ids(options: argparse.Namespace, count: int) -> Iterator[bytes]:
    ids = expected_ids(options, count)
    if options.spoil:
        next(ids)
        yield from [next(ids)] * 2
    yield from ids


def with_progress(ids: Iterable[bytes], count: int) -> Iterator[bytes]:
    reported = time.monotonic()
    for number, each in enumerate(ids):
        if number % 1000 == 0 and time.monotonic() > reported + REPORT_SECONDS:
            reported = time.monotonic()
            log(f"sent {number} of {count}")
        yield each


def scrape(nodes: Sequence[Any]) -> Metrics:
    """Returns the sums of the nodes' series of actors and workflows, by name and sorted labels. A missing series reads as 0."""
    sums: Metrics = collections.defaultdict(float)
    for node in nodes:
        status, text = node.http_get("/metrics", 60)
        harness.equal(status, 200, "the status of /metrics")
        for name, labels, value in re.findall(r"^posthorn_((?:actor|durable|workflow)\w+)(\S*) (\S+)$", text, re.MULTILINE):
            sums[" ".join([name, *sorted(re.findall(r'\w+="[^"]*"', labels))])] += float(value)
    return sums


def waiting(metrics: Metrics, kind: str) -> int:
    return int(metrics[f'actor_messages_waiting kind="{kind}"'])


def turns(metrics: Metrics, kind: str) -> int:
    return int(metrics[f'actor_turn_duration_seconds_count kind="{kind}"'])


def runs(metrics: Metrics, event: str) -> int:
    return int(metrics[f'workflow_runs_total event="{event}" kind="nap"'])


def watch(nodes: Sequence[Any], kind: str, condition: Callable[[Metrics], bool], interval: float = 0.25) -> bool:
    """Waits for the condition. Returns False if the kind has made no progress for STALL_SECONDS."""
    state, changed, reported = "", time.monotonic(), time.monotonic()
    while not condition(metrics := scrape(nodes)):
        now = time.monotonic()
        before, state = state, f"{kind}: {turns(metrics, kind)} turns since the node's start, {waiting(metrics, kind)} messages wait"
        if state != before:
            changed = now
        elif now > changed + STALL_SECONDS:
            return False
        if now > reported + REPORT_SECONDS:
            reported = now
            log(f"{state}, {metrics['durable_actors_awake']:.0f} actors are awake, {max(each.rss_anon() for each in nodes) / MB:.0f} MB")
        time.sleep(interval)
    return True


def limited(options: argparse.Namespace) -> list[str]:
    """Returns the settings that a node gets by default in a container with the memory limit."""
    return [*launcher.QUIET, "--memory-high-watermark", str(round(WATERMARK_SHARE * options.limit * MB))]


@contextlib.contextmanager
def scenario(program: str) -> Iterator[Any]:
    with launcher.scenario(program) as context:
        try:
            yield context
        except Exception:
            for node in context.nodes:
                log(f"the end of a node's log:\n{node.log_tail()}")
            raise


@contextlib.contextmanager
def memory_sampled(nodes: Sequence[Any], options: argparse.Namespace, report: Report) -> Iterator[None]:
    """Reads the anonymous memory of each node every 10 ms, also across its restarts."""
    peaks, is_over = [0] * len(nodes), threading.Event()

    def sample() -> None:
        while not is_over.wait(0.01):
            for index, node in enumerate(nodes):
                with contextlib.suppress(OSError, AssertionError):  # A killed process has no memory.
                    peaks[index] = max(peaks[index], size := node.rss_anon())
                    if size > max(RUNAWAY_SIZE, options.limit * MB):
                        node.send_kill()

    thread = threading.Thread(target=sample)
    thread.start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()
        report.add(peak_mb="/".join(f"{each / MB:.0f}" for each in peaks))
        report.require(max(peaks) <= options.limit * MB, f"the memory exceeded {options.limit} MB")


@dataclasses.dataclass
class Timeline:
    """Periods by the monotonic clock, which all processes share."""
    phases: dict[str, tuple[float, float]] = dataclasses.field(default_factory=dict)
    outages: list[tuple[float, float]] = dataclasses.field(default_factory=list)

    @contextlib.contextmanager
    def phase(self, name: str, report: Report) -> Iterator[None]:
        began = time.monotonic()
        yield
        self.phases[name] = began, time.monotonic()
        report.add(**{f"{name}_s": time.monotonic() - began})


@contextlib.contextmanager
def probed(node: Any, report: Report) -> Iterator[Timeline]:
    """Calls another kind from a process of its own. A call without a reply counts as endless, except in an outage."""
    timeline = Timeline()
    with subprocess.Popen([sys.executable, backlog_load.__file__, str(node.http_port)], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as probe:
        try:
            yield timeline
            calls = json.loads(probe.communicate()[0])
        finally:
            probe.kill()
    served = [(due, 1000 * (end - due) if is_answered else math.inf) for due, end, is_answered in calls
              if not any(due <= last and end >= first for first, last in timeline.outages)]
    for name, (first, last) in timeline.phases.items():
        if times := sorted(took for due, took in served if first <= due <= last):
            report.add(**{f"{name}_p99_ms": times[len(times) * 99 // 100]})
    report.add(probes=len(served), probes_failed=sum(took == math.inf for _, took in served),
               probe_max_ms=max((took for _, took in served if took != math.inf), default=0))


def await_probe(node: Any) -> None:
    harness.poll("a call to another kind is answered", lambda: backlog_load.call(node.http_port, "probe/first/Add"), SERVING_SECONDS_MAX, 0.01)


def kill_and_restart(node: Any, timeline: Timeline) -> float:
    """Returns the seconds from the start of the new process until it has answered a call."""
    killed = time.monotonic()
    node.kill()
    node.spawn()
    await_probe(node)
    timeline.outages.append((killed, time.monotonic()))
    return float(time.monotonic() - node.started_at)


def start_worker(context: Any, nodes: Sequence[Any], options: argparse.Namespace) -> Any:
    return cpp_worker.cpp_worker(context, nodes, "serve", program=options.node).serving()


def await_share(node: Any, kind: str, count: int, done: Callable[[Metrics], int], report: Report) -> None:
    """Waits until a part of the backlog is handled, and reports the rest."""
    is_reached = watch([node], kind, lambda metrics: done(metrics) >= KILL_SHARE * count, min(0.25, count / 1e6))
    harness.require(is_reached, f"{kind} has stopped making progress")
    began = time.monotonic()
    report.add(left_at_kill=count - done(scrape([node])), busy_scrape_ms=1000 * (time.monotonic() - began))


def read_tallies(node: Any, service: str) -> tuple[int, int]:
    """Returns the number of committed turns, and the sum of the weights of their actors."""
    tallies = [harness.poll("a tally answers", lambda: backlog_load.call(node.http_port, f"{service}_tally/{digit:x}/Read"),
                            SERVING_SECONDS_MAX, 0.1) for digit in range(16)]
    return sum(int(each["count"]) for each in tallies), sum(int(each["sum"]) for each in tallies)


def drain(nodes: Sequence[Any], kind: str, service: str, count: int) -> None:
    """Returns when the tallies are complete, or have stalled. `check_exact` decides about the outcome."""
    watch(nodes, kind, lambda metrics: waiting(metrics, kind) + waiting(metrics, f"{service}_tally") == 0
          and read_tallies(nodes[0], service)[0] >= count)


def check_exact(nodes: Sequence[Any], kind: str, service: str, ids: Iterable[bytes], report: Report) -> None:
    """A loss or a repetition changes the count. If both occur equally often, they change the sum."""
    time.sleep(1)  # A repetition may come after the last expected turn.
    weights = [int(each[-8:], 16) for each in ids]
    found, expected = read_tallies(nodes[0], service), (len(weights), sum(weights))
    left = waiting(scrape(nodes), kind)
    report.add(handled=found[0], exact="yes" if found == expected else "no", waiting_end=left)
    report.require(found == expected, f"the count and the sum are {found} instead of {expected}")
    report.require(left == 0, f"{left} messages wait at the end")


def fill_mailboxes(nodes: Sequence[Any], options: argparse.Namespace, count: int, timeline: Timeline, report: Report) -> None:
    with timeline.phase("fill", report):
        backlog_load.send(nodes[0].port, "remote", "Work", {}, with_progress(sent_ids(options, count), count))
    check_waiting(nodes, count, "waiting_peak", report)
    began = time.monotonic()
    scrape(nodes[:1])
    report.add(scrape_ms=1000 * (time.monotonic() - began))


def check_waiting(nodes: Sequence[Any], count: int, name: str, report: Report) -> None:
    """The node counts in the background after a start, so this waits for the metric."""
    watch(nodes, "remote", lambda metrics: waiting(metrics, "remote") == count)
    found = waiting(scrape(nodes), "remote")
    report.add(**{name: found})
    report.require(found == count, f"{name} is {found} instead of {count}")


def start_runs(node: Any, until: float, ids: Iterable[bytes], started_expected: int) -> None:
    backlog_load.send(node.port, "nap", "Nap", {"until": math.ceil(1000 * until)}, ids)
    has_started = watch([node], "nap", lambda metrics: runs(metrics, "started") >= started_expected
                        and (waiting(metrics, "nap") == 0 or time.time() > until), 0.05)
    harness.require(has_started, "the runs have stopped starting")


def timers(options: argparse.Namespace, count: int, report: Report) -> None:
    report.add(ids=options.ids)
    with scenario(options.node) as context:
        node = context.node(options=limited(options))
        with memory_sampled([node], options, report), probed(node, report) as timeline:
            # The time that these further runs need to start predicts that of the others. They never wake.
            trial, began = math.ceil(TRIAL_SHARE * count), time.monotonic()
            start_runs(node, time.time() + 365 * 86400, expected_ids(options, trial, first=count), trial)
            allowed = options.start_seconds or 2 + options.margin * (time.monotonic() - began) * count / trial
            instant = time.time() + allowed
            log(f"the runs sleep until {time.strftime('%H:%M:%S', time.localtime(instant))}, which is in {allowed:.0f} s")
            with timeline.phase("fill", report):
                start_runs(node, instant, with_progress(sent_ids(options, count), count), trial + count - options.spoil)
            report.add(late_s=max(0, time.time() - instant), idle_s=max(0, instant - time.time()))
            time.sleep(max(0, instant - time.time()))
            with timeline.phase("drain", report):
                await_share(node, "nap", count, lambda metrics: runs(metrics, "completed"), report)
                report.add(restart_s=kill_and_restart(node, timeline))
                drain([node], "nap", "local", count)
            check_exact([node], "nap", "local", expected_ids(options, count), report)


def messages(options: argparse.Namespace, count: int, report: Report) -> None:
    report.add(ids=options.ids)
    with scenario(options.node) as context:
        node = context.node(options=limited(options))
        start_worker(context, [node], options).terminate()  # The node now knows the service.
        with memory_sampled([node], options, report), probed(node, report) as timeline:
            fill_mailboxes([node], options, count, timeline, report)
            report.add(restart_s=kill_and_restart(node, timeline))
            check_waiting([node], count, "waiting_restarted", report)
            report.add(recount_s=time.monotonic() - node.started_at)
            with timeline.phase("drain", report):
                start_worker(context, [node], options)
                await_share(node, "remote", count, lambda metrics: turns(metrics, "remote"), report)
                report.add(second_restart_s=kill_and_restart(node, timeline))
                drain([node], "remote", "remote", count)
            check_exact([node], "remote", "remote", expected_ids(options, count), report)


def lead_all_shards(leader: Any) -> None:
    def whole_shards() -> Any:
        shards = leader.api("GET", "actors/shards")
        is_whole = all(each["leader"] and sum(one["votes"] for one in each["replicas"]) == 3 for each in shards)
        return is_whole and shards

    harness.poll("each shard has three replicas", whole_shards, 60, 0.1)
    for actor in ("probe/first", "remote/first"):
        leader.api("POST", "cluster/transfer", {"vhost": "/", "queue": actor, "to": leader.name}, 204)


def is_stored_in_remote_shard(node: Any) -> bool:
    """Sends a message that no check counts to the shard of the backlog. Returns False if it is rejected."""
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")
        channel.publish("", "remote_tally/unread", "{}", type="Done", content_type="application/json", delivery_mode=2)
        return bool(channel.wait("basic.ack", "basic.nack", timeout=SERVING_SECONDS_MAX).name == "basic.ack")


def failover(options: argparse.Namespace, count: int, report: Report) -> None:
    report.add(ids=options.ids)
    with scenario(options.node) as context:
        leader, *survivors = nodes = list(cluster_harness.cluster(context, 3, [*limited(options), "--cluster-spread", "false"]))
        start_worker(context, nodes, options).terminate()
        lead_all_shards(leader)
        await_probe(survivors[0])
        with memory_sampled(nodes, options, report), probed(survivors[0], report) as timeline:
            fill_mailboxes(nodes, options, count, timeline, report)
            leaders = {each["leader"] for each in leader.api("GET", "actors/shards")}
            harness.equal(leaders, {leader.name}, "the leaders of the shards before the kill")
            killed = time.monotonic()
            leader.kill()
            harness.poll("the shard of the backlog stores a message", lambda: is_stored_in_remote_shard(survivors[0]), SERVING_SECONDS_MAX)
            await_probe(survivors[0])
            timeline.outages.append((killed, time.monotonic()))
            report.add(failover_s=time.monotonic() - killed)
            check_waiting(survivors, count, "waiting_after", report)
            report.add(recount_s=time.monotonic() - killed)
            with timeline.phase("drain", report):
                start_worker(context, survivors, options)
                drain(survivors, "remote", "remote", count)
            check_exact(survivors, "remote", "remote", expected_ids(options, count), report)


def for_seconds(seconds: float, ids: Iterable[bytes]) -> Iterator[bytes]:
    end = time.monotonic() + seconds
    return itertools.takewhile(lambda _: time.monotonic() < end, ids)


def many(options: argparse.Namespace, count: int, report: Report) -> None:
    report.add(ids="ascending")
    calls: collections.Counter[int] = collections.Counter()

    def random_actors() -> Iterator[bytes]:
        end = time.monotonic() + options.seconds
        while time.monotonic() < end:
            calls[number := random.randrange(count)] += 1
            yield ascending_id(number)

    with scenario(options.node) as context:
        node = context.node(options=limited(options))
        with memory_sampled([node], options, report):
            began, ids = time.monotonic(), with_progress(map(ascending_id, range(count)), count)
            for sent in range(0, count, MANY_PART):
                backlog_load.send(node.port, "local", "Add", {}, itertools.islice(ids, MANY_PART))
                turns_min = sent if sent + MANY_PART < count else count  # The sender stays at most two parts ahead.
                harness.require(watch([node], "local", lambda metrics: turns(metrics, "local") >= turns_min), "the turns have stopped")
            created = turns(scrape([node]), "local")
            report.add(fill_s=time.monotonic() - began, created=created)
            report.require(created == count, f"{created} turns have run instead of {count}")
            began = time.monotonic()
            replies, total = backlog_load.add_to_each(node.port, "local", random_actors())
            report.add(random_calls_per_s=replies / (time.monotonic() - began))
            # An actor has counted its first message, so its replies are 2, 3, and so on.
            expected = sum(each * (each + 3) // 2 for each in calls.values())
            report.add(exact="yes" if total == expected else "no", disk_mb=os.stat(f"{node.data_dir}/data.mdb").st_blocks * 512 / MB)
            report.require(total == expected, f"the sum of the replies is {total} instead of {expected}")


def size(options: argparse.Namespace, count: int, report: Report) -> None:
    for name, kind in (("node", "local"), ("worker", "remote")):
        with scenario(options.node) as context:
            node = context.node(options=[*launcher.QUIET, "--memory-high-watermark", "64 GB"])
            if kind == "remote":
                start_worker(context, [node], options)
            sizes, warm_count = [], 2 * backlog_load.CALLERS
            bounds = [0, warm_count, warm_count + count // 2, warm_count + count]
            for first, last in itertools.pairwise(bounds):
                backlog_load.add_to_each(node.port, kind, map(random_id, range(first, last)))
                time.sleep(options.settle)
                sizes.append(node.rss_anon())
            awake = scrape([node])["durable_actors_awake"]
            report.add(**{f"{name}_bytes": (sizes[2] - sizes[0]) / count, f"{name}_marginal_bytes": (sizes[2] - sizes[1]) / (count - count // 2)})
            report.require(awake >= bounds[-1], f"only {awake:.0f} of {bounds[-1]} actors are awake")


def measure_busy(program: str, options: argparse.Namespace, count: int) -> tuple[float, float]:
    """Returns calls per second, and the node's microseconds of CPU time per call."""
    ids = itertools.cycle(map(random_id, range(count)))
    with scenario(program) as context:
        node = context.node(options=launcher.QUIET)
        start_worker(context, [node], options)
        backlog_load.add_to_each(node.port, "remote", for_seconds(options.seconds / 4, ids))
        began, cpu_before = time.monotonic(), launcher.cpu_seconds(node.process.pid)
        replies, _ = backlog_load.add_to_each(node.port, "remote", for_seconds(options.seconds, ids))
        return replies / (time.monotonic() - began), 1e6 * (launcher.cpu_seconds(node.process.pid) - cpu_before) / replies


def busy(options: argparse.Namespace, count: int, report: Report) -> None:
    rounds = []
    for _ in range(options.rounds):
        rounds.append([value for program in (options.posthornd, options.other) for value in measure_busy(program, options, count)])
        log("{:.0f} calls/s and {:.1f} us, against {:.0f} calls/s and {:.1f} us".format(*rounds[-1]))
    rate, cpu, other_rate, other_cpu = (float(statistics.median(values)) for values in zip(*rounds))
    report.add(calls_per_s=rate, other_calls_per_s=other_rate, slowdown=other_rate / rate, cpu_us=cpu, other_cpu_us=other_cpu)


CASES = {each.__name__: each for each in (timers, messages, failover, many, size, busy)}


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--node", required=True, metavar="PATH", help="the program bench/actors/backlog_node, which is the node and the worker")
    add("--only", nargs="+", choices=CASES, metavar="CASE", help="default: all, but `busy` only with --other")
    add("--count", type=int, metavar="N", help="the number of actors or runs (default: as listed above)")
    add("--limit", type=int, default=256, metavar="MB", help="the memory limit of each node, except in `size` and `busy` (default: 256)")
    add("--ids", choices=("random", "ascending"), default="random", help="the order of the ids of a backlog (default: random)")
    add("--spoil", action="store_true", help="send a backlog's first message to its second actor, so that the check of exactness must fail")
    add("--margin", type=float, default=2, metavar="FACTOR", help="`timers` allows this multiple of the predicted time for its starts (default: 2)")
    add("--start-seconds", type=float, metavar="SECONDS", help="`timers` allows this time instead")
    add("--settle", type=float, default=SETTLE_SECONDS, metavar="SECONDS", help=f"`size` waits before each reading (default: {SETTLE_SECONDS})")
    add("--seconds", type=float, default=5, help="the length of the calls in `many` and `busy` (default: 5)")
    add("--rounds", type=int, default=3, help="the runs of each build in `busy` (default: 3)")
    add("--posthornd", metavar="PATH", help="the build that `busy` measures")
    add("--other", metavar="PATH", help="the build of posthornd that `busy` compares it with")
    options = parser.parse_args()
    options.only = options.only or [name for name in CASES if name != "busy" or options.other]
    if "busy" in options.only and not (options.posthornd and options.other):
        parser.error("`busy` needs --posthornd and --other")
    if options.count is not None and options.count < 2:
        parser.error("--count must be at least 2")
    return options


def main() -> int:
    options = parse_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # The nodes must stop with this program.
    has_failed = False
    for name in options.only:
        count = options.count or COUNTS[name]
        report = Report({"n": count})
        log(f"{name}: {count}")
        try:
            CASES[name](options, count, report)
        except Exception as error:  # No failure of one case may cost the results of the others.
            traceback.print_exc()
            report.violations.append(repr(error))
        print(f"{name:9}{report.line()}", flush=True)
        has_failed = has_failed or bool(report.violations)
    return 1 if has_failed else 0


if __name__ == "__main__":
    sys.exit(main())
