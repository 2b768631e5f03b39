"""The deadlines of calls in a cluster (docs/services/overload.md)."""
from typing import Any

from cluster_harness import cluster
from harness import equal, poll
from older_release import OlderRelease
from overload import ADD, DROPPED, SHOP, set_alarm
from worker_calls import count
from worker_client import caller, worker


def first_answer(client: caller, **fields: Any) -> Any:
    return poll("the shard has a leader", lambda: (got := client.call("request", **fields)).get("error") in (None, "invalid") and got, 60)


def test_each_member_gives_deadlines_and_lets_queries_pass_the_alarm_of_another(t: Any) -> None:
    nodes = cluster(t, 3)
    worker(t, nodes[0], SHOP).serve(count)
    clients = [caller(t, each) for each in nodes]
    for number, client in enumerate(clients, 1):
        equal(first_answer(client, **ADD, key=f"k{number}", deadline=60_000)["body"], b"%d" % number)
        equal(client.call("request", **ADD, key="late", deadline=0)["type"], DROPPED)
    set_alarm(nodes[0], "memory", "raise")
    for node, client in zip(nodes, clients, strict=True):
        poll("the alarm blocks publishers", lambda node=node: "low on memory" in node.http_get("/healthz")[1])
        client.start("request", **ADD)
        equal(client.request("stock/lamp", "left"), 3)


def test_each_member_of_a_mixed_cluster_gives_deadlines(t: Any, older: OlderRelease) -> None:
    one, _, three = group = cluster(t, down_after=2, start=False)
    older.start_mixed(group, three)
    worker(t, one, SHOP).serve(count)
    for number, client in enumerate([caller(t, each) for each in group], 1):
        equal(first_answer(client, **ADD, key=f"k{number}", deadline=60_000)["body"], b"%d" % number)
        equal(client.call("request", **ADD, key="late", deadline=0)["type"], DROPPED)
