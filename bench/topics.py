#!/usr/bin/env python3
"""Measures Kafka topics with librdkafka, and prints the tables of docs/reference/performance.md.

    ninja -C build bench/kafka_load
    bench/run.py topics --posthornd build/node/posthornd --load build/bench/kafka_load

alone     produce and fetch on one node, alternating with the disk's own sequential synced writes
cluster   produce and fetch with three replicas
growth    a start, and a follower's catch-up, with the retained data and with ten times as much
commits   a producer that commits a transaction every 100 ms, alternating with an idempotent one, on one node and on three
"""
import argparse
import contextlib
import itertools
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any, NamedTuple

import launcher
import harness
import kafka_gateway
import kafka_stage

KIB, MIB = 1 << 10, 1 << 20
BATCH_SIZE, PARTITIONS = 256 * KIB, 3
SMALL_RECORD, LARGE_RECORD = KIB, 16 * KIB
SYNC_SIZES = (BATCH_SIZE, 64 * BATCH_SIZE)  # one request, and all that a connection may have open
DISK_SHARE_AIM, CPU_AIMS = 0.7, {1: 4, 3: 20}
TRANSACTION_SHARE_AIM = 0.8
PARTS = ("alone", "cluster", "commits", "growth")


class Transfer(NamedTuple):
    """Rates are in MiB/s, and the CPU time of all nodes is in ms per MiB."""
    produce_rate: float
    produce_cpu: float
    fetch_rate: float
    fetch_cpu: float


@contextlib.contextmanager
def nodes(chosen: argparse.Namespace, count: int) -> Iterator[Any]:
    with launcher.scenario(chosen.posthornd) as context:
        yield kafka_stage.one_node(context) if count == 1 else kafka_stage.three_nodes(context, "--cluster-spread", "false")


def run_load(chosen: argparse.Namespace, action: str, stage: Any, topic: str, mib: int, size: int = LARGE_RECORD, partitions: int = 1) -> float:
    """Returns the MiB of record values per second."""
    count = mib * MIB // size // partitions
    command = [chosen.load, action, f"127.0.0.1:{stage.running()[0].ports['kafka']}", topic, *map(str, (partitions, count, size))]
    return count * partitions * size / MIB / float(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)


def segment_bytes(node: Any) -> int:
    try:
        return sum(path.stat().st_size for path in pathlib.Path(node.data_dir).glob("partitions/*/*.seg"))
    except FileNotFoundError:
        return 0


def wait_stored(stage: Any, mib: int) -> None:
    """Waits until the running nodes have written their segments, which replicas do after the acknowledgement."""
    def is_stored() -> bool:
        sizes = set(map(segment_bytes, stage.running()))
        return len(sizes) == 1 and sizes.pop() >= mib * MIB - PARTITIONS * LARGE_RECORD
    harness.poll("the segments are written", is_stored, 300)


def io_mib(node: Any, counter: str) -> float:
    words = pathlib.Path(f"/proc/{node.process.pid}/io").read_text("ascii").split()
    return int(words[words.index(f"{counter}:") + 1]) / MIB


def disk_rate(mib: int, sync_size: int) -> float:
    block, count = os.urandom(BATCH_SIZE), mib * MIB // BATCH_SIZE
    with tempfile.NamedTemporaryFile(buffering=0) as file:
        began = time.monotonic()
        for written in range(1, count + 1):
            file.write(block)
            if written * BATCH_SIZE % sync_size == 0 or written == count:
                os.fdatasync(file.fileno())
        return mib / (time.monotonic() - began)


def transfer(chosen: argparse.Namespace, count: int, size: int) -> Transfer:
    mib, results = chosen.mib if count == 1 else chosen.mib // 2, []
    with nodes(chosen, count) as stage:
        topic, meter = stage.topic(partitions=PARTITIONS), launcher.Broker(stage.node, [each.process.pid for each in stage.nodes], "")
        for action in ("produce", "consume"):
            before = meter.cpu_at_rest()
            rate = run_load(chosen, action, stage, topic, mib, size, PARTITIONS)
            wait_stored(stage, mib)
            results += [rate, (meter.cpu_at_rest() - before) / 1000 / mib]
    return Transfer(*results)


def medians(chosen: argparse.Namespace, what: str, measure: Callable[[], Sequence[float]]) -> list[float]:
    rounds = []
    for _ in range(chosen.rounds):
        rounds.append(measure())
        print(f"{what}:", *(f"{each:.2f}" for each in rounds[-1]), file=sys.stderr)
    return [statistics.median(each) for each in zip(*rounds)]


def transfer_row(count: int, size: int, result: Transfer) -> str:
    return (f"| {count} | {size // KIB} KiB | {result.produce_rate:,.0f} MiB/s | {result.fetch_rate:,.0f} MiB/s | {result.produce_cpu:.1f} + "
            f"{result.fetch_cpu:.1f} = {result.produce_cpu + result.fetch_cpu:.1f} ms | {CPU_AIMS[count]} ms |")


def transfer_tables(chosen: argparse.Namespace) -> list[str]:
    rows = ["| Nodes | Records | Produce | Fetch | CPU time per MiB, produce + fetch | Aim |", "| ---: " * 6 + "|"]
    disk = []
    if "alone" in chosen.only:
        found = medians(chosen, "one node with small and large records, and the disk", lambda: (
            *transfer(chosen, 1, SMALL_RECORD), *transfer(chosen, 1, LARGE_RECORD), *(disk_rate(chosen.mib, each) for each in SYNC_SIZES)))
        small, large, rates = Transfer(*found[:4]), Transfer(*found[4:8]), found[8:]
        rows += [transfer_row(1, SMALL_RECORD, small), transfer_row(1, LARGE_RECORD, large)]
        disk = ["", "| Appending to a file | Rate | One node's share, 1 KiB records | 16 KiB records | Aim |", "| --- " + "| ---: " * 4 + "|"]
        disk += [f"| a sync every {size / MIB:g} MiB | {rate:,.0f} MiB/s | {small.produce_rate / rate:.2f} | {large.produce_rate / rate:.2f} "
                 f"| {DISK_SHARE_AIM} |" for size, rate in zip(SYNC_SIZES, rates)]
    if "cluster" in chosen.only:
        rows.append(transfer_row(3, SMALL_RECORD, Transfer(*medians(chosen, "three nodes", lambda: transfer(chosen, 3, SMALL_RECORD)))))
    return rows + disk


def commit_row(chosen: argparse.Namespace, count: int) -> str:
    mib = chosen.mib if count == 1 else chosen.mib // 2
    with nodes(chosen, count) as stage:
        stage.coordinator("any")  # This creates the coordinators.

        def total(*series: str) -> float:
            return float(sum(kafka_gateway.metric(node, each) for node in stage.nodes for each in series))

        def rate(action: str) -> float:
            topic = stage.topic(partitions=PARTITIONS)
            measured = run_load(chosen, action, stage, topic, mib, SMALL_RECORD, PARTITIONS)
            wait_stored(stage, mib)
            harness.equal(stage.connect().delete_topic(topic).error, 0)
            harness.poll("the segments are removed", lambda: not any(map(segment_bytes, stage.nodes)), 300)
            return measured
        plain, committing = medians(chosen, f"{count} nodes without and with transactions", lambda: (rate("idempotent"), rate("transactional")))
        commits = total('kafka_requests_total{api="EndTxn"}') / chosen.rounds - 1  # The first commit of a run is not timed.
        retries = total(*(f'kafka_errors_total{{api="{api}",code="51"}}' for api in ("AddPartitionsToTxn", "EndTxn")))
    return (f"| {count} | {plain:,.0f} MiB/s | {committing:,.0f} MiB/s | {commits * committing / mib:.1f} | {retries:.0f} "
            f"| {committing / plain:.2f} | {TRANSACTION_SHARE_AIM} |")


def commit_table(chosen: argparse.Namespace) -> list[str]:
    return ["| Nodes | Idempotent | Transactional | Commits per second | Retries after error 51 | Share | Aim |", "| ---: " * 7 + "|",
            commit_row(chosen, 1), commit_row(chosen, 3)]


def kill_and_uncache(node: Any) -> None:
    node.kill()
    for path in filter(pathlib.Path.is_file, pathlib.Path(node.data_dir).rglob("*")):
        with path.open("rb") as file:
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def start_cost(chosen: argparse.Namespace, mib: int) -> list[float]:
    """Returns the seconds from a start until the last record is fetched, and the MiB that the node read from the disk."""
    with nodes(chosen, 1) as stage:
        topic = stage.topic()
        run_load(chosen, "produce", stage, topic, mib)

        def restart() -> tuple[float, float]:
            kill_and_uncache(stage.node)
            stage.node.start()
            client = stage.connect()
            harness.poll("the last record is served", lambda: client.fetch(topic, mib * MIB // LARGE_RECORD - 1).records, 60, 0.002)
            return time.monotonic() - stage.node.started_at, io_mib(stage.node, "read_bytes")
        return medians(chosen, f"a start with {mib} MiB", restart)


def miss_and_catch_up(chosen: argparse.Namespace, stage: Any, topic: str, total: int) -> list[float]:
    """Returns the seconds from a follower's start until it has all records, and the MiB that it wrote."""
    leader = stage.leader(topic)
    follower = next(each for each in reversed(stage.nodes) if each is not leader)
    kill_and_uncache(follower)
    run_load(chosen, "produce", stage, topic, chosen.missed)
    wait_stored(stage, total)
    follower.start(300)
    wait_stored(stage, total)
    harness.poll("the follower has caught up", lambda: all(
        each["lag"] == 0 and not each["gets_copy"] for group in leader.api("GET", "cluster")["groups"] for each in group["replicas"]), 300)
    return [time.monotonic() - follower.started_at, io_mib(follower, "wchar")]


def catch_up_cost(chosen: argparse.Namespace, mib: int) -> list[float]:
    with nodes(chosen, 3) as stage:
        topic = stage.topic()
        run_load(chosen, "produce", stage, topic, mib)
        wait_stored(stage, mib)
        totals = itertools.count(mib + chosen.missed, chosen.missed)
        return medians(chosen, f"catching up with {mib} MiB", lambda: miss_and_catch_up(chosen, stage, topic, next(totals)))


def growth_table(chosen: argparse.Namespace) -> list[str]:
    rows = [f"| Retained | Start | Read at the start | Catching up on {chosen.missed} MiB | Written to catch up |", "| ---: " * 5 + "|"]
    for mib in (chosen.retained, 10 * chosen.retained):
        (start, read), (catch_up, written) = start_cost(chosen, mib), catch_up_cost(chosen, mib)
        rows.append(f"| {mib:,} MiB | {start:.2f} s | {read:.1f} MiB | {catch_up:.1f} s | {written:,.0f} MiB |")
    return rows


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--posthornd", required=True, metavar="PATH")
    add("--load", required=True, metavar="PATH", help="the program built from bench/kafka_load.cpp")
    add("--only", nargs="+", choices=PARTS, default=PARTS, help="the parts to run (default: all)")
    add("--rounds", type=int, default=3, help="runs of each case (default: 3)")
    add("--mib", type=int, default=384, help="MiB per run on one node; a cluster gets half (default: 384)")
    add("--retained", type=int, default=100, metavar="MIB", help="the smaller log of the part `growth` (default: 100)")
    add("--missed", type=int, default=80, metavar="MIB", help="produced while the follower is down (default: 80)")
    chosen = parser.parse_args()
    if min(chosen.rounds, chosen.mib // 2, chosen.retained, chosen.missed) < 1:
        parser.error("--mib is 2 or more, and the other numbers are 1 or more")
    if {"alone", "cluster"} & set(chosen.only):
        print(*transfer_tables(chosen), "", sep="\n", flush=True)
    if "commits" in chosen.only:
        print(*commit_table(chosen), "", sep="\n", flush=True)
    if "growth" in chosen.only:
        print(*growth_table(chosen), sep="\n")


if __name__ == "__main__":
    main()
