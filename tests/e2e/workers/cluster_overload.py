"""The deadlines of calls in a cluster (docs/services/overload.md)."""
from typing import Any

from cluster_harness import cluster
from harness import equal, poll, require, skip
from older_release import OlderRelease, upgrade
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


def test_deadlines_wait_for_the_upgrade_of_all_members(t: Any, older: OlderRelease) -> None:
    if older.is_before("0.4.0") or not older.is_before("0.5.0"):
        raise skip("needs a release with workers and without deadlines")
    one, _, three = group = cluster(t, down_after=2, start=False)
    three.binary = older.program
    group.start()
    worker(t, one, SHOP).serve(count)
    require("deadlines" not in caller(t, three).welcome["features"], "the older node has deadlines")
    client = caller(t, one)
    reply = first_answer(client, **ADD, deadline=0)
    require("upgrade the others" in reply.get("text", ""), reply)
    upgrade(t, group, three)
    poll("the call is dropped", lambda: client.call("request", **ADD, deadline=0, within=5000).get("type") == DROPPED, 60)
