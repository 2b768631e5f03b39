#!/usr/bin/env python3
"""Measures how three nodes replicate their durable classic queues after an upgrade.

    bench/run.py conversion --posthornd PATH --old PATH [--queues N] [--messages N]

The older release founds the cluster, and each node declares a third of the queues. The nodes are then upgraded one by one. The time
counts from the start of the last one until every queue has three replicas. Then one node loses its disk, and all messages are counted.
"""
import argparse
import sys
import time
from typing import Any

import launcher
import raw_load

import cluster_harness  # type: ignore[import]  # launcher.py puts these on the import path.
import harness  # type: ignore[import]
import older_release  # type: ignore[import]

WITHIN = 1800


def fill(node: Any, queues: list[str], message_count: int) -> None:
    with node.connect() as connection:
        channel = connection.channel()
        raw_load.pipelined(channel, "queue.declare", [{"queue": name, "durable": True} for name in queues])
        channel.call("confirm.select")
        for at in range(0, len(queues), 100):
            for name in queues[at:at + 100] * message_count:
                channel.publish("", name, bytes(1024), delivery_mode=2)
            channel.confirm(timeout=WITHIN)


def is_replicated(node: Any) -> bool:
    view = node.api("GET", "cluster")
    return view["unreplicated_queues"] == 0 and all(sum(one["votes"] for one in group["replicas"]) == 3 for group in view["groups"])


def mebibytes(sizes: list[int]) -> str:
    return " / ".join(str(size >> 20) for size in sizes) + " MiB"


def measure(context: Any, options: argparse.Namespace) -> None:
    nodes = cluster_harness.cluster(context, 3, launcher.QUIET, start=False)
    older_release.OlderRelease(options.old).found(nodes)
    for at, node in enumerate(nodes):
        fill(node, [f"q{number}" for number in range(at, options.queues, 3)], options.messages)
    for node in nodes[:2]:
        older_release.upgrade(context, nodes, node)
    before = [node.rss_anon() for node in nodes]
    peaks = list(before)

    def is_done() -> bool:
        peaks[:] = [max(peak, node.rss_anon()) for peak, node in zip(peaks, nodes)]
        return all(map(is_replicated, nodes))

    nodes[2].terminate(WITHIN)
    nodes[2].binary, began = options.posthornd, time.monotonic()
    nodes.start()
    harness.poll("all queues have three replicas", is_done, WITHIN, 0.5)
    print(f"{options.queues:,} queues with {options.messages} messages of 1 KiB each are replicated after {time.monotonic() - began:.1f} s, "
          f"in {len(nodes[0].api('GET', 'cluster')['groups'])} groups")
    print(f"memory of the nodes: {mebibytes(before)} before, {mebibytes(peaks)} at most, "
          f"{mebibytes([node.rss_anon() for node in nodes])} afterwards")
    nodes[0].wipe()
    harness.poll("the other nodes have all messages",
                 lambda: nodes[1].api("GET", "overview")["queue_totals"]["messages"] == options.queues * options.messages
                 and all(group["leader"] in ("mq2", "mq3") for group in nodes[1].api("GET", "cluster")["groups"]), WITHIN, 0.5)
    print("no message is lost with the first node's disk")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--posthornd", required=True, metavar="PATH")
    parser.add_argument("--old", required=True, metavar="PATH", help="posthornd of 0.5.0")
    parser.add_argument("--queues", type=int, default=10_000)
    parser.add_argument("--messages", type=int, default=10, help="in each queue")
    options = parser.parse_args()
    with launcher.scenario(options.posthornd) as context:
        measure(context, options)
    return 0


if __name__ == "__main__":
    sys.exit(main())
