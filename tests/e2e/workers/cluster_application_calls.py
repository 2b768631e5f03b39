"""Delayed messages and quoted keys in a cluster, and through its upgrade."""
from typing import Any

from application_calls import delayed_effect
from applications import GUEST, call
from cluster_harness import cluster
from cluster_overload import first_answer
from harness import equal, poll
from older_release import OlderRelease, upgrade
from worker_client import actor, caller, manifest, worker

SHOP = manifest("shop", actor("stock", "add", "pass", queries=["left"], options={"attempts": 1}), shards=3)


def test_delayed_messages_of_turns_outlive_a_node(t: Any) -> None:
    nodes = cluster(t, 3, down_after=2)
    worker(t, nodes[0], SHOP).serve(delayed_effect)
    client = caller(t, nodes[0])
    for number in range(12):
        equal(first_answer(client, to=f"stock/{number}", type="pass", body=b"{}", key="k", within=10_000)["body"], b"0")
    nodes[2].kill()
    left = {"to": "stock/late", "type": "left", "body": b"{}", "within": 5000}
    poll("all messages have come", lambda: client.call("request", **left).get("body") == b"12", 60)
    nodes[2].start()
    equal(first_answer(client, **{**left, "type": "add"}, key="k")["body"], b"13")


def test_an_upgrade_keeps_quoted_keys_and_delayed_messages(t: Any, older: OlderRelease) -> None:
    one, _, three = group = cluster(t, down_after=2, start=False)
    older.start_mixed(group, three)
    worker(t, one, SHOP).serve(delayed_effect)
    client = caller(t, one)

    def add(node: Any, key: str) -> Any:
        return poll("the call succeeds", lambda: (got := call(node, "stock/a/add", key=key, user=GUEST)).status == 200 and got, 60).body

    equal([add(node, '"k"') for node in (three, one)], [1, 1])
    for number in range(12):
        equal(first_answer(client, to=f"stock/{number}", type="pass", body=b"{}", key="k", within=10_000)["body"], b"0")
    upgrade(t, group, three)
    poll("all messages have come", lambda: client.call("request", to="stock/late", type="left", body=b"{}", within=5000).get("body") == b"12", 60)
    equal([add(node, key) for node in (one, three) for key in ('"k"', '"new"', "new")], [1, 2, 2] * 2)
