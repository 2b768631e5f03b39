#!/usr/bin/env python3
"""Measures AMQP 0-9-1 transactions within one journal or Raft group, for two builds.

    bench/run.py commits --old PATH --new PATH [--only REGEX] [--share FRACTION]

The paths are programs `posthornd`. A transaction publishes persistent messages of 1 KiB, acknowledges them, or does both ("move").
In "consumed", a consumer acknowledges the publishes at once. The client is on a standalone node, or on the leader or a follower
of three nodes. Its frames are built beforehand. The builds alternate, and each figure is the median of the rounds.
The costs are those of one transaction, on all nodes together. They depend less on other load than the rates do.
The exit code is 1 if a case is more than `--worse-max` percent slower in the new build.
"""
import argparse
import collections
import concurrent.futures
import contextlib
import itertools
import pathlib
import re
import statistics
import sys
import time
from collections.abc import Iterator
from typing import Any, NamedTuple

import launcher
import amqp_raw
import disk
import harness
import replicas

PLACES, KINDS = ("standalone", "leader", "follower"), ("publish", "consumed", "ack", "move")
SHAPES = ((1, 1, 500), (10, 1, 300), (1000, 1, 15), (1, 32, 100), (10, 32, 40))
BODY, SOURCE, TARGET = bytes(1024), "bench-in", "bench-out"


class Case(NamedTuple):
    kind: str
    size: int  # messages in a transaction
    channels: int
    commits: int  # of each channel

    def __str__(self) -> str:
        return f"{self.kind} {self.size}, {self.channels} at once"


class Result(NamedTuple):
    rate: float
    writes: float  # commits of the store or Raft group
    wakeups: float
    cpu: float  # microseconds


def costs_so_far(broker: launcher.Broker) -> tuple[float, float, float]:
    writes = sum(disk.metric(node, "posthorn_store_commits_total") for node in broker.cluster or [broker.node])
    threads = "".join(path.read_text() for pid in broker.pids for path in pathlib.Path(f"/proc/{pid}/task").glob("*/status"))
    return writes, sum(map(int, re.findall(r"^voluntary_ctxt_switches:\s*(\d+)", threads, re.MULTILINE))), broker.cpu()


def method(channel: int, name: str, **arguments: object) -> bytes:
    return bytes(amqp_raw.frame(amqp_raw.FRAME_METHOD, channel, amqp_raw.method_payload(name, **arguments)))


def publishes(channel: int, queue: str, count: int) -> bytes:
    return bytes(amqp_raw.publish_frames("", queue, BODY, {"delivery_mode": 2}, channel)) * count


def transaction(case: Case, channel: int, number: int) -> bytes:
    ack = method(channel, "basic.ack", delivery_tag=(number + 1) * case.size, multiple=True) if case.kind in ("ack", "move") else b""
    return ack + publishes(channel, TARGET, 0 if case.kind == "ack" else case.size) + method(channel, "tx.commit")


def hold_messages(node: Any, channels: list[Any], count: int) -> None:
    """Leaves each channel with `count` stored messages to acknowledge."""
    with node.connect() as connection:
        filler = connection.channel()
        filler.call("confirm.select")
        connection.send_raw(publishes(filler.id, SOURCE, count * len(channels)))
        filler.confirm(count * len(channels))
    for channel in channels:
        channel.call("basic.qos", prefetch_count=count)
        channel.consume(SOURCE)
        channel.deliveries(count, 60)


def acknowledge(channel: Any, case: Case) -> None:
    for _ in range(case.commits * case.channels):
        channel.send("basic.ack", delivery_tag=channel.deliveries(case.size)[-1].delivery_tag, multiple=True)


def measure(broker: launcher.Broker, case: Case) -> Result:
    """All channels commit together, and then wait for all replies."""
    node, count = broker.node, case.channels * case.commits
    with node.connect() as connection, node.connect() as other, concurrent.futures.ThreadPoolExecutor(1) as pool:
        channels, reader, consumer = [connection.channel(number + 1) for number in range(case.channels)], other.channel(), None
        if case.kind in ("ack", "move"):
            hold_messages(node, channels, case.size * case.commits)
        for channel in channels:
            channel.call("tx.select")
        steps = [b"".join(transaction(case, channel.id, number) for channel in channels) for number in range(case.commits)]
        if case.kind == "consumed":
            reader.consume(TARGET)
            consumer = pool.submit(acknowledge, reader, case)
        before, began = costs_so_far(broker), time.monotonic()
        for step in steps:
            connection.send_raw(step)
            for channel in channels:
                channel.wait("tx.commit-ok")
        seconds = time.monotonic() - began
        if consumer:
            consumer.result()
        costs = [(now - earlier) / count for now, earlier in zip(costs_so_far(broker), before)]
        stored = case.size * count if case.kind in ("publish", "move") else 0
        harness.equal(reader.call("queue.purge", queue=TARGET).message_count, stored, f"messages after {case}")
    return Result(count / seconds, *costs)


@contextlib.contextmanager
def started(posthornd: str, place: str) -> Iterator[launcher.Broker]:
    if place == "standalone":
        with launcher.standalone(posthornd, "") as broker:
            with broker.node.connect() as connection:
                channel = connection.channel()
                for queue in (SOURCE, TARGET):
                    channel.queue(queue, durable=True)
            yield broker
        return
    with launcher.replicated(posthornd, "", ["--cluster-groups-per-node", "1", "--cluster-spread", "false"]) as broker:
        for queue in (SOURCE, TARGET):
            replicas.declare(broker.cluster, queue, broker.node)
        broker.node = broker.cluster[0 if place == "leader" else 1]
        yield broker


def compare(chosen: argparse.Namespace, place: str, cases: list[Case]) -> bool:
    """Prints a row for each case. Returns false if one is too slow."""
    results: dict[tuple[Case, int], list[Result]] = collections.defaultdict(list)
    for number in range(chosen.rounds):
        with started(chosen.old, place) as old_broker, started(chosen.new, place) as new_broker:
            for case, side in itertools.product(cases, (1, 0) if number % 2 else (0, 1)):
                results[case, side].append(measure((old_broker, new_broker)[side], case))
    is_met = True
    for case in cases:
        old, new = (Result(*map(statistics.median, zip(*results[case, side]))) for side in (0, 1))
        is_slower = new.rate < old.rate * (1 - chosen.worse_max / 100)
        is_met = is_met and not is_slower
        print(f"| {place}: {case} | {old.rate:,.0f}/s | {new.rate:,.0f}/s | {new.rate / old.rate:.2f}{' MISSED' if is_slower else ''} "
              f"| {old.writes:.2f} → {new.writes:.2f} | {old.wakeups:.1f} → {new.wakeups:.1f} | {old.cpu:,.0f} → {new.cpu:,.0f} |", flush=True)
    return is_met


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--old", required=True, metavar="PATH")
    add("--new", required=True, metavar="PATH")
    add("--only", default="", metavar="REGEX", help="cases with this in their names, such as 'leader: move'")
    add("--share", type=float, default=1, metavar="FRACTION", help="scales the number of transactions (default: 1)")
    add("--rounds", type=int, default=3, help="runs of each case and build (default: 3)")
    add("--worse-max", type=float, default=5, metavar="PERCENT", help="the allowance for noise (default: 5)")
    chosen = parser.parse_args()
    every = [Case(kind, size, channels, max(1, round(commits * chosen.share))) for kind in KINDS for size, channels, commits in SHAPES]
    cases = {place: [case for case in every if re.search(chosen.only, f"{place}: {case}")] for place in PLACES}
    if chosen.rounds < 1 or not any(cases.values()):
        parser.error("--rounds must be 1 or more, and --only must match a case")
    print("| transactions | old | new | new / old | writes | thread wake-ups | CPU, µs |\n|" + " --- |" * 7, flush=True)
    results = [compare(chosen, place, some) for place, some in cases.items() if some]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
