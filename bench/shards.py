#!/usr/bin/env python3
"""Measures turns per second and CPU time per turn of a sharded kind on 1, 3 and 5 nodes of this machine.

    bench/shards.py --node build/bench/actors/shard_node [--rounds 3] [--seconds 8] [--nodes 1 3 5]
    bench/shards.py --node build/bench/actors/shard_node --split 300000 [--pieces 4] [--actors-max 38MB]

1000 actors in 15 shards pass 2000 messages on for ever, to an actor with the same shard key or to any actor. No client runs
meanwhile. The clusters take turns, and figures are medians of the rounds. CPU time is that of all nodes together.

With --split, three nodes get that many idle actors in one shard, which is then split once. Eight callers each call one of the
actors 20 times a second. The pause is the longest call from the request until all stores have relabeled their actors.
"""
import argparse
import concurrent.futures
import json
import re
import statistics
import threading
import time
import uuid
from typing import Any

import launcher

import cluster_harness  # type: ignore[import]  # launcher.py puts these on the import path.
import harness  # type: ignore[import]

KEYS, MESSAGES, NODE_COUNTS = 200, 2000, (1, 3, 5)
RATIO_MAX, CROSSING_RATIO_MAX = 1.3, 1.6
CALLER_COUNT, PAUSE_MAX = 8, 1.0


def metric(node: Any, name: str) -> float:
    found = re.search(rf"^posthorn_{name} (\S+)", node.http_get("/metrics", 60)[1], re.MULTILINE)
    return float(found.group(1)) if found else 0


def turn_count(node: Any, kind: str = "hop") -> float:
    return metric(node, f'actor_turn_duration_seconds_count{{kind="{kind}"}}')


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


def idle_actor(number: int) -> str:
    """The ids look random, as most do, so their order differs from that of their creation."""
    return f"idle/{uuid.uuid5(uuid.NAMESPACE_OID, str(number)).hex}"


def create_idle_actors(nodes: Any, count: int) -> None:
    with nodes[0].connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")
        for number in range(count):
            channel.publish("", idle_actor(number), "{}", type="Tick", content_type="application/json", delivery_mode=2)
            if number % 2000 == 1999:
                channel.confirm(timeout=120)
        channel.confirm(timeout=120)
    harness.poll("all turns have run", lambda: sum(turn_count(each, "idle") for each in nodes) >= count, 600, 0.5)


def is_answered(node: Any, actor: str) -> bool:
    """A node that knows no leader of the actor's shard answers 503, and the caller tries again."""
    try:
        return bool(node.api("POST", "actors/ask", {"name": actor, "type": "Ask", "body": {}, "timeout_ms": 20_000})["answered"])
    except AssertionError as failure:
        if not str(failure).endswith("got 503"):
            raise
        return False


def longest_call(node: Any, actor: str, done: threading.Event) -> float:
    """Calls the actor until `done` is set. The time of a call includes its repetitions."""
    longest = 0.0
    while not done.wait(0.05):
        began = time.monotonic()
        harness.poll("a call is answered", lambda: is_answered(node, actor), 60, 0.02)
        longest = max(longest, time.monotonic() - began)
    return longest


def is_split(nodes: Any, pieces: int) -> bool:
    shards = nodes[0].api("GET", "actors/shards")
    return len(shards) == pieces and all(each["leader"] for each in shards)


def measure_split(program: str, count: int, pieces: int, actors_max: str) -> None:
    with launcher.scenario(program) as context, concurrent.futures.ThreadPoolExecutor(CALLER_COUNT) as callers:
        nodes = cluster_harness.cluster(context, 3, [*launcher.QUIET, "--memory-actors-max", actors_max], start=False)
        for each in nodes:
            each.environment = {"SHARD_NODE_IDLE": "1"}
        nodes.start()
        harness.poll("the shard has its replicas", lambda: is_spread(nodes), 120, 0.2)
        create_idle_actors(nodes, count)
        done = threading.Event()
        calls = [callers.submit(longest_call, nodes[number % 3], idle_actor(number), done) for number in range(CALLER_COUNT)]
        try:
            began = time.monotonic()
            nodes[0].api("POST", "actors/reshard", {"name": "idle", "shards": pieces}, 202)
            harness.poll("the shard is split", lambda: is_split(nodes, pieces), 300, 0.5)
            time.sleep(1)  # A node updates the next metric twice a second.
            harness.poll("the actors are relabeled", lambda: not any(metric(each, "store_shards_relabeling") for each in nodes), 600, 0.5)
            took = time.monotonic() - began
        finally:
            done.set()
        pause = max(each.result() for each in calls)
    print(f"a split of {count:,} actors into {pieces} paused for {pause:.2f} s, which {'meets' if pause < PAUSE_MAX else 'MISSES'} "
          f"the target of {PAUSE_MAX} s; they were relabeled after {took:.0f} s")


def verdict(what: str, ratio: float, target: float) -> str:
    return f"{what}: {ratio:.2f} times the CPU time, which {'meets' if ratio <= target else 'MISSES'} the target of {target}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--node", required=True, help="the program bench/actors/shard_node")
    parser.add_argument("--actors-max", default="auto", metavar="SIZE", help="memory.actors_max of the nodes in a split")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=8)
    parser.add_argument("--nodes", type=int, nargs="+", default=NODE_COUNTS, help="the sizes of the clusters")
    parser.add_argument("--split", type=int, metavar="ACTORS", help="measure the pause of a split instead")
    parser.add_argument("--pieces", type=int, default=4, help="the number of shards after that split")
    chosen = parser.parse_args()
    if chosen.split:
        measure_split(chosen.node, chosen.split, chosen.pieces, chosen.actors_max)
        return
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
