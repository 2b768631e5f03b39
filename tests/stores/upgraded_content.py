"""The content of stores that one release wrote and the next one used, so that they have the layouts of both.

upgraded-N.tar.gz was the previous release's format-*.tar.gz, and has further messages in its queues.
upgraded_workers-N.tar.gz was its workers-*.tar.gz. The open run has ended another step, and the actor has had another turn.
"""
from types import SimpleNamespace
from typing import Any

import content
from harness import equal
from worker_client import caller, worker
from workers_content import SHOP, STATE

ADDED = b"of the next release"
ADDED_TO = ("classic", "quorum", "empty")
LATER_STATE = b'{"count":6}'
MAIL = {"e": "started", "step": 4, "kind": "function", "name": "mail"}


def add_messages(node: Any) -> None:
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")
        for queue in ADDED_TO:
            channel.publish("", queue, ADDED, delivery_mode=2)
            channel.confirm()


def check_messages(posthorn: Any, node: Any) -> None:
    queues = {name: [*bodies, *([(ADDED, False)] if name in ADDED_TO else [])] for name, bodies in content.QUEUES.items()}
    content.check(posthorn, node, queues=queues)


def replay_and_turn(served: Any) -> list[Any]:
    return sorted((served.expect("task") for _ in range(2)), key=lambda task: task["do"])


def continue_service(node: Any) -> None:
    t = SimpleNamespace(on_exit=lambda _: None)  # The connections end with the node.
    worker(t, node, {**SHOP, "release": "1"})
    served = worker(t, node, SHOP)
    replay, turn = replay_and_turn(served)
    equal(turn["state"], STATE)
    served.result(turn, state=LATER_STATE, version=3, indexes={"level": "low"})
    served.result(replay, verdict="waiting", entries=[])
    served.result(served.expect("task"), body=b'"parcel"')
    served.result(served.expect("task"), verdict="waiting", entries=[MAIL])
    equal(served.expect("task")["step"], 4)
    caller(t, node).tell("stock/lamp", "add", {"count": 2})


def check_service(t: Any, node: Any) -> None:
    worker(t, node, {**SHOP, "release": "1"})
    served = worker(t, node, SHOP)
    replay, turn = replay_and_turn(served)
    equal((turn["state"], [each["body"] for each in turn["messages"]]), (LATER_STATE, [b'{"count":2}']))
    equal([(entry["e"], entry.get("step"), entry.get("body")) for entry in replay["history"][1:]],
          [("started", 1, None), ("started", 2, None), ("ended", 1, b'"receipt"'), ("started", 3, None), ("ended", 3, b'"parcel"'),
           ("started", 4, None)])
    served.result(replay, verdict="waiting", entries=[])
    equal(served.expect("task")["step"], 4)
