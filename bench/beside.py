#!/usr/bin/env python3
"""Measures Kafka topics or JMS queues beside another broker, which you have just started on 127.0.0.1.

    bench/run.py beside --posthornd build/node/posthornd --peer PORT --peer-pid PID topics --load build/bench/kafka_load
    bench/run.py beside --posthornd build/node/posthornd --peer PORT --peer-pid PID jms --libraries build/java/lib

The cases create topics or queues in the peer, so do not use one that holds data. The brokers alternate, and the table has the medians
of the rounds. One more round comes first and is not counted, so that Java's compiler is warm. CPU time is that of the broker alone.
With three --peer-pid, both brokers keep three replicas of a topic.
"""
import argparse
import contextlib
import functools
import pathlib
import statistics
import subprocess
import sys
import uuid
from collections.abc import Callable, Iterator
from typing import NamedTuple

import launcher
from results_page import markdown, three_digits
from topics import KIB, LARGE_RECORD, MIB, PARTITIONS, SMALL_RECORD

import harness  # type: ignore[import]  # launcher.py puts these on the import path.
import kafka_raw  # type: ignore[import]
import kafka_stage  # type: ignore[import]

HERE = pathlib.Path(__file__).resolve().parent


class Side(NamedTuple):
    port: int
    meter: launcher.Broker
    topic_configs: dict[str, int]


class Result(NamedTuple):
    rate: float
    cpu_us: float  # for each unit of the rate


Round = Callable[[Side], dict[str, Result]]


def measured(side: Side, amount: float, run: Callable[[], float]) -> Result:
    """`run` returns the seconds that it took."""
    before = side.meter.cpu_at_rest()
    seconds = run()
    return Result(amount / seconds, (side.meter.cpu_at_rest() - before) / amount)


def run_kafka_load(options: argparse.Namespace, side: Side, action: str, topic: str, size: int) -> float:
    count = options.mib * MIB // size // PARTITIONS
    command = [options.load, action, f"127.0.0.1:{side.port}", topic, *map(str, (PARTITIONS, count, size))]
    return float(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)


def topics_round(options: argparse.Namespace, side: Side) -> dict[str, Result]:
    results = {}
    for size in (SMALL_RECORD, LARGE_RECORD):
        topic = f"bench-{uuid.uuid4()}"
        with kafka_raw.client(side.port) as admin:
            harness.equal(admin.create_topic(topic, PARTITIONS, side.topic_configs, len(options.peer_pid), timeout_ms=30_000).error, 0)
        for action in ("produce", "consume"):
            run = functools.partial(run_kafka_load, options, side, action, topic, size)
            results[f"{action} MiB, records of {size // KIB} KiB"] = measured(side, options.mib, run)
        with kafka_raw.client(side.port) as admin:
            harness.equal(admin.delete_topic(topic).error, 0)
    return results


def jms_round(java: "subprocess.Popen[str]", side: Side) -> dict[str, Result]:
    def run(action: str, queue: str, clients: int, count: int) -> float:
        assert java.stdin and java.stdout
        print(action, side.port, queue, clients, count, file=java.stdin, flush=True)
        return float(java.stdout.readline() or sys.exit("the JMS client has failed"))

    results = {}
    for name, action, clients, count in (("send one at a time", "send", 1, 2000), ("the same, 16 producers", "send", 16, 500),
                                         ("transactions of 100", "transact", 1, 20_000), ("send with a window of 1,000", "window", 1, 40_000)):
        queue = f"bench-{uuid.uuid4()}-"
        results[name] = measured(side, clients * count, functools.partial(run, action, queue, clients, count))
        received = measured(side, clients * count, functools.partial(run, "receive", queue, clients, count))
        if action == "window":
            results["receive that backlog"] = received
    return results


@contextlib.contextmanager
def prepared(options: argparse.Namespace) -> Iterator[tuple[dict[str, Side], Round]]:
    peer = launcher.Broker(None, options.peer_pid, "")
    with launcher.scenario(options.posthornd) as context:
        if options.protocol == "topics":
            stage = kafka_stage.one_node(context) if len(options.peer_pid) == 1 else kafka_stage.three_nodes(context)
            own = launcher.Broker(stage.node, [each.process.pid for each in stage.nodes], "")
            yield ({"Posthorn": Side(stage.node.ports["kafka"], own, {}), "Peer": Side(options.peer, peer, {}),
                    "Peer with flush.messages=1": Side(options.peer, peer, {"flush.messages": 1})}, functools.partial(topics_round, options))
            return
        node = context.node(options=list(launcher.QUIET))
        command = ["java", "-XX:+UseSerialGC", "--class-path", f"{options.libraries}/*", str(HERE / "JmsRate.java")]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as java:
            yield ({"Posthorn": Side(node.port, launcher.Broker(node, [node.process.pid], ""), {}), "Peer": Side(options.peer, peer, {})},
                   functools.partial(jms_round, java))


def cell_of(results: list[Result]) -> str:
    rate, cpu_us = (statistics.median(each) for each in zip(*results))
    return f"{three_digits(rate)}/s, {three_digits(cpu_us)} µs"


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--posthornd", required=True, metavar="PATH")
    parser.add_argument("--peer", required=True, type=int, metavar="PORT", help="the peer's port for Kafka or AMQP 1.0, without a login")
    parser.add_argument("--peer-pid", required=True, type=int, action="append", metavar="PID", help="once for each of the peer's nodes")
    parser.add_argument("--rounds", type=int, default=3)
    protocols = parser.add_subparsers(dest="protocol", required=True)
    topics = protocols.add_parser("topics")
    topics.add_argument("--load", required=True, metavar="PATH", help="the program built from bench/kafka_load.cpp")
    topics.add_argument("--mib", type=int, default=384, help="MiB for each case (default: 384)")
    protocols.add_parser("jms").add_argument("--libraries", required=True, metavar="DIR", help="Qpid JMS and what it needs")
    options = parser.parse_args()
    if options.rounds < 1 or (options.protocol == "topics" and options.mib < 1):
        parser.error("--rounds and --mib must be positive")
    if len(options.peer_pid) not in ((1, 3) if options.protocol == "topics" else (1,)):
        parser.error("the peer has one node, or three for topics")
    return options


def main() -> None:
    options = parse_options()
    with prepared(options) as (sides, run_round):
        rounds: dict[str, list[dict[str, Result]]] = {name: [] for name in sides}
        for _ in range(1 + options.rounds):
            for name, side in sides.items():
                rounds[name].append(run_round(side))
                print(f"  {name}:", "; ".join(cell_of([each]) for each in rounds[name][-1].values()), file=sys.stderr, flush=True)
    rows = [[case, *(cell_of([each[case] for each in own[1:]]) for own in rounds.values())] for case in rounds["Posthorn"][0]]
    print(markdown([["Case", *sides], ["---", *["---:"] * len(sides)], *rows]))


if __name__ == "__main__":
    main()
