#!/usr/bin/env python3
"""Measures turns per second and CPU time per turn of a sharded kind on 1, 3 and 5 nodes of this machine.

    bench/shards.py --node build/bench/actors/shard_node [--rounds 3] [--seconds 8] [--nodes 1 3 5]

1000 actors in 15 shards pass 2000 messages on for ever, to an actor with the same shard key or to any actor. No client runs
meanwhile. The clusters take turns, and figures are medians of the rounds. CPU time is that of all nodes together.
"""
import argparse
import json
import re
import statistics
import time
from typing import Any

import launcher

import cluster_harness  # type: ignore[import]  # launcher.py puts these on the import path.
import harness  # type: ignore[import]

KEYS, MESSAGES, NODE_COUNTS = 200, 2000, (1, 3, 5)
RATIO_MAX, CROSSING_RATIO_MAX = 1.3, 1.6


def turn_count(node: Any) -> float:
    found = re.search(r'^posthorn_actor_turn_duration_seconds_count{kind="hop"} (\S+)', node.http_get("/metrics", 60)[1], re.MULTILINE)
    return float(found.group(1)) if found else 0


def is_spread(nodes: Any) -> bool:
    shards = nodes[0].api("GET", "actors/shards")
    counts = [sum(each["leader"] == node.name for each in shards) for node in nodes]
    is_whole = all(sum(one["votes"] for one in each["replicas"]) == len(each["replicas"]) == min(3, len(nodes)) for each in shards)
    return is_whole and len(shards) == sum(counts) > 0 and max(counts) - min(counts) <= 1


def measure(program: str, count: int, crosses: bool, seconds: float) -> tuple[float, float]:
    """Returns turns per second, and microseconds of CPU time per turn."""
    with launcher.scenario(program) as context:
        nodes = cluster_harness.cluster(context, count, [*launcher.QUIET, "--cluster-spread-after", "300ms"])
        harness.poll("the shards are spread", lambda: is_spread(nodes), 120, 0.2)
        with nodes[0].connect() as connection:
            channel = connection.channel()
            channel.call("confirm.select")
            for number in range(MESSAGES):
                channel.publish("", f"hop/{number % KEYS}.0", json.dumps({"seed": number, "crosses": crosses}), type="Hop",
                                content_type="application/json", delivery_mode=2)
            channel.confirm(timeout=120)

        def totals() -> tuple[float, float, float]:
            return sum(map(turn_count, nodes)), sum(launcher.cpu_seconds(each.process.pid) for each in nodes), time.monotonic()
        time.sleep(seconds / 4)
        before = totals()
        time.sleep(seconds)
        turns, cpu, took = (now - then for now, then in zip(totals(), before))
        return turns / took, cpu * 1e6 / turns


def verdict(what: str, ratio: float, target: float) -> str:
    return f"{what}: {ratio:.2f} times the CPU time, which {'meets' if ratio <= target else 'MISSES'} the target of {target}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--node", required=True, help="the program bench/actors/shard_node")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=8)
    parser.add_argument("--nodes", type=int, nargs="+", default=NODE_COUNTS, help="the sizes of the clusters")
    chosen = parser.parse_args()
    names = {False: "within a shard", True: "across shards"}
    cases = [(count, crosses) for count in chosen.nodes for crosses in names]
    rounds = [[measure(chosen.node, *case, chosen.seconds) for case in cases] for _ in range(chosen.rounds)]
    print("| messages go | nodes | turns/s | CPU per turn |\n| --- | --- | --- | --- |")
    costs = {}
    for (count, crosses), runs in zip(cases, zip(*rounds)):
        rate, costs[count, crosses] = (statistics.median(values) for values in zip(*runs))
        print(f"| {names[crosses]} | {count} | {rate:,.0f} | {costs[count, crosses]:.0f} µs |")
    print()
    for count in chosen.nodes:
        print(verdict(f"cluster of {count}, across shards against within", costs[count, True] / costs[count, False], CROSSING_RATIO_MAX))
    if {3, 5} <= set(chosen.nodes):
        for crosses, name in names.items():
            print(verdict(f"{name}, five nodes against three", costs[5, crosses] / costs[3, crosses], RATIO_MAX))


if __name__ == "__main__":
    main()
