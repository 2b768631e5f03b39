#!/usr/bin/env python3
"""Measures the latencies of a quorum queue on three nodes, with the same round trip between each pair.

    bench/run.py regions --posthornd PATH [--round-trips MS...]

The nodes run on this machine, behind proxies that delay their links. Each figure is a median, in milliseconds.
The last one is the time from a kill of the leader to the next confirm. The proxies hide the kill, as a lost machine would.
"""
import argparse
import itertools
import statistics
import sys
import time
from collections.abc import Callable
from typing import Any

import launcher
import cluster_harness
import replicas

SETTLE_SECONDS = 4  # The nodes measure the round trip, and commit a lease for it.


def milliseconds(work: Callable[[], object], count: int = 7) -> float:
    times = []
    for _ in range(count):
        begun = time.monotonic()
        work()
        times.append(1000 * (time.monotonic() - begun))
    return statistics.median(times)


def client_times(node: Any) -> list[float]:
    """Returns the times from a publish to its confirm, and to its delivery."""
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")
        confirm = milliseconds(lambda: (channel.publish("", "q", b"x"), channel.confirm()))
        channel.call("queue.purge", queue="q")
        channel.consume("q")
        return [confirm, milliseconds(lambda: (channel.publish("", "q", b"x"), channel.deliveries(1)))]


def measure(posthornd: str, round_trip: int) -> list[float]:
    with launcher.scenario(posthornd) as context:
        nodes = cluster_harness.cluster(context, 3, launcher.QUIET, relayed=True, bridges=True)
        replicas.declare(nodes, "q", nodes[0])
        for pair in itertools.combinations(nodes, 2):
            nodes.relays.delay(*pair, round_trip / 2000)
        time.sleep(SETTLE_SECONDS)
        out = client_times(nodes[0]) + client_times(nodes[1])
        channel = nodes[1].connect().channel()
        channel.call("confirm.select")
        nodes[0].kill()
        return [*out, milliseconds(lambda: (channel.publish("", "q", b"x"), channel.confirm(timeout=60)), 1)]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--posthornd", required=True, metavar="PATH")
    parser.add_argument("--round-trips", type=int, nargs="+", default=[0, 100, 400], metavar="MS", help="(default: 0 100 400)")
    parser.add_argument("--rounds", type=int, default=3, help="clusters for each round trip (default: 3)")
    chosen = parser.parse_args()
    rounds = [[measure(chosen.posthornd, each) for each in chosen.round_trips] for _ in range(chosen.rounds)]
    print("| round trip | leader: confirm | leader: delivery | follower: confirm | follower: delivery | failover |")
    for round_trip, rows in zip(chosen.round_trips, zip(*rounds)):
        print(f"| {round_trip} | " + " | ".join(f"{statistics.median(column):,.0f}" for column in zip(*rows)) + " |")
    return 0


if __name__ == "__main__":
    sys.exit(main())
