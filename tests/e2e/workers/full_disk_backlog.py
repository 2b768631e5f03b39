"""Sleeping actors with messages, on a disk that another program fills."""
import os
from collections.abc import Callable
from typing import Any

from cluster_harness import cluster
from disk import metric, mount, take_all_space
from harness import equal, poll
from worker_calls import count
from worker_client import actor, caller, manifest, worker

SHOP = manifest("shop", actor("stock", "add", queries=["left"]), shards=1)
# A store preallocates about 40 MiB, which count as free.
OPTIONS = ["--memory-actors-max", "1MB", "--store-disk-free-min", "64 MiB"]
NAMES = [f"stock/{number}" for number in range(2000)]


def drain_after_a_full_disk(t: Any, nodes: list[Any], start: Callable[[], object]) -> None:
    worker(t, nodes[0], SHOP).close()
    client = caller(t, nodes[0])
    poll("the kind takes messages", lambda: "error" not in client.call("send", to="stock/first", type="add", body=b"{}"), 60)
    calls = [client.start("send", to=name, type="add", body=b"{}") for name in NAMES]
    equal({client.reply(each, 60).get("error") for each in calls}, {None})
    ballasts = [os.path.join(each.data_dir, "ballast") for each in nodes]
    for ballast in ballasts:
        take_all_space(ballast)
    poll("the nodes have a disk alarm", lambda: all(metric(each, "posthorn_disk_alarm") for each in nodes), 60)
    handled: set[str] = set()

    def note_and_count(name: str, state: Any, message: Any) -> Any:
        handled.add(name)
        return count(name, state, message)

    worker(t, nodes[0], SHOP).serve(note_and_count)
    poll("turns run on the full disk", lambda: handled, 60)
    equal([each for each in nodes if each.exited()], [], "nodes that have ended")
    for each, ballast in zip(nodes, ballasts, strict=True):
        each.kill()
        os.remove(ballast)
    start()
    worker(t, nodes[0], SHOP).serve(count)
    client = caller(t, nodes[0])
    poll("the kind answers", lambda: "error" not in client.call("request", to="stock/first", type="left", body=b"{}"), 60)
    calls = [client.start("request", to=name, type="add", body=b"{}", within=0) for name in NAMES]
    equal({client.reply(each, 60)["body"] for each in calls}, {b"2"})


def test_a_backlog_on_one_node_is_handled_once(t: Any) -> None:
    node = t.node(options=OPTIONS, start=False)
    mount(t, node, "tmpfs", 128)
    node.start()
    drain_after_a_full_disk(t, [node], node.start)


def test_a_backlog_on_three_nodes_is_handled_once(t: Any) -> None:
    group = cluster(t, 3, OPTIONS, start=False)
    for each in group:
        mount(t, each, "tmpfs", 128)
    group.start()
    drain_after_a_full_disk(t, list(group), group.start)
