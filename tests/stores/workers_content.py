"""The content of workers-N.tar.gz, from format 20 on.

A service has two releases, an actor with a JSON state, a map, an index and a waiting message, and a run with one ended and one open step.
A deleted service has left a message."""
import subprocess
from types import SimpleNamespace
from typing import Any

import content  # noqa: F401  pylint: disable=unused-import
from harness import equal, poll
from worker_client import actor, caller, manifest, worker, workflow

KINDS = [actor("stock", "add", version=3, indexes=["level"], maps=["orders"]), workflow("order", "approve")]
SHOP, DELETED = manifest("shop", *KINDS, release="2"), manifest("former", actor("cart", "add"))
STATE = b'{"count":5}'
CHARGE = {"e": "started", "step": 1, "kind": "function", "name": "charge", "policy": {"attempts": 5}}
REFUND = {"e": "started", "step": 2, "kind": "on_failure", "name": "charge", "undoes": 1}
SHIP = {"e": "started", "step": 3, "kind": "function", "name": "ship"}


def fill(node: Any) -> None:
    t = SimpleNamespace(on_exit=lambda _: None)  # The connections end with the node.
    client = caller(t, node)
    worker(t, node, DELETED).close()
    client.tell("cart/a", "add", {"sku": "lamp"})
    command = [node.binary.replace("node/posthornd", "cli/posthorn"), "--url", f"http://127.0.0.1:{node.http_port}", "services", "delete", "former"]
    poll("the service is deleted", lambda: subprocess.run(command, capture_output=True, check=False).returncode == 0)
    worker(t, node, {**SHOP, "release": "1"}).close()
    served = worker(t, node, SHOP)
    call = client.start("request", to="stock/lamp", type="add", body=b"{}", within=0)
    served.result(served.expect("task"), state=STATE, version=3, reply=b"5", indexes={"level": "low"},
                  effects=[{"do": "put", "map": "orders", "key": "7", "body": b"[1]"}])
    equal(client.reply(call)["body"], b"5")
    client.tell("order/7", "start", {"cents": 995})
    served.result(served.expect("task"), verdict="waiting", entries=[CHARGE, REFUND])
    served.result(served.expect("task"), body=b'"receipt"')
    served.result(served.expect("task"), verdict="waiting", entries=[SHIP])
    equal(served.expect("task")["step"], 3)
    client.tell("stock/lamp", "add", {"count": 1})


def check(t: Any, node: Any) -> None:
    equal(caller(t, node).call("find", kind="stock", index="level", value="low", count=9)["names"], ["stock/lamp"])
    client, search = caller(t, node), b'{"filter":{"workflow":"order","states":["running"]}}'
    poll("the run is indexed", lambda: b'"order/7"' in client.call("control", op="runs.search", body=search).get("body", b""))
    worker(t, node, {**SHOP, "release": "1"})
    served = worker(t, node, SHOP)
    replay, turn = sorted((served.expect("task") for _ in range(2)), key=lambda task: task["do"])
    equal((turn["state"], turn["version"], turn["messages"][0]["body"]), (STATE, 3, b'{"count":1}'))
    served.send({"t": "read", "grant": turn["grant"], "id": 1, "at": 0, "what": "get", "map": "orders", "key": "7"})
    equal(served.expect("value")["body"], b"[1]")
    equal([(entry["e"], entry.get("kind"), entry.get("body")) for entry in replay["history"]],
          [("begun", None, b'{"cents":995}'), ("started", "function", None), ("started", "on_failure", None),
           ("ended", None, b'"receipt"'), ("started", "function", None)])
    served.result(replay, verdict="waiting", entries=[])
    equal(served.expect("task")["step"], 3)
    equal(worker(t, node, DELETED).expect("task")["messages"][0]["body"], b'{"sku":"lamp"}')
