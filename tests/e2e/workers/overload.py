"""The deadlines of calls, and the calls that pass an alarm (docs/services/overload.md)."""
import concurrent.futures
import pathlib
from collections.abc import Callable
from typing import Any

import python_sdk
from applications import GUEST, call, refused, request
from harness import equal, poll, require
from management import door
from token_sessions import counted
from typescript_sdk import script
from worker_calls import count
from worker_client import actor, caller, manifest, worker, workflow
from worker_connections import ANN, node_with_ann, permit

SHOP = manifest("shop", actor("stock", "add", queries=["left"]), workflow("order", "approve"), shards=1)
ADD = {"to": "stock/lamp", "type": "add", "body": b"{}"}
DROPPED = "posthorn.dropped"

PYTHON_STEP = """
import posthorn
@posthorn.actor("stock")
class Stock:
    def add(self) -> int:
        return 7
client = posthorn.Client()
def reserve() -> int:
    return client.call(Stock.add, "lamp")
@posthorn.workflow("order")
async def order(w) -> int:
    return await w.step(reserve)
posthorn.serve("shop", [Stock, order], shards=1)
"""
TYPESCRIPT_STEP = """
import { actor, serve, workflow } from 'posthorn';
const stock = actor('stock', { on: { add: () => 7 } });
const order = workflow('order', w => w.step('reserve', async () => (await app).call(stock, 'lamp').add()));
const app = serve('shop', [stock, order], { shards: 1 });
"""


def set_alarm(node: Any, resource: str, how: str) -> None:
    require(request(node, "POST", f"/api/alarms/{resource}/{how}", user=GUEST).status < 300, f"{how} the alarm for {resource}")


def wait_for_timeout(client: caller, milliseconds: int) -> None:
    """Lets this time pass on the node. The actor must be unable to answer a query."""
    equal(client.call("request", to="stock/lamp", type="left", body=b"{}", within=milliseconds).get("error"), "timeout")


def test_a_call_that_waits_for_a_worker_beyond_its_deadline_is_dropped(t: Any) -> None:
    node = t.node()
    worker(t, node, SHOP).close()
    client = caller(t, node)
    require("deadlines" in client.welcome["features"], client.welcome)
    options = ({"deadline": 200, "key": "k"}, {}, {"deadline": 200}, {"deadline": 3_600_000}, {})
    calls = [client.start("request", **ADD, **each) for each in options]
    wait_for_timeout(client, 400)
    worker(t, node, SHOP).serve(count)
    replies = [client.reply(each) for each in calls]
    equal([each["type"] if each["type"] == DROPPED else each["body"] for each in replies], [DROPPED, b"1", DROPPED, b"2", b"3"])
    equal(counted(node, "actor_calls_dropped_total", "stock"), 2)
    equal(counted(node, "actor_messages_given_up_total", "stock"), 0)
    equal(client.request("stock/lamp", "add", key="k", deadline=60_000), 4, "the dropped call has recorded no reply")
    equal(client.request("stock/lamp", "add", key="k", deadline=0), 4, "a recorded reply outlasts the deadline")


def test_a_call_with_a_deadline_begins_a_task(t: Any) -> None:
    node = t.node()
    served, client = worker(t, node, SHOP), caller(t, node)
    client.start("request", **ADD)
    task = served.expect("task")
    for each in ({}, {"deadline": 3_600_000}, {}, {"deadline": 3_600_000}):
        client.start("request", **ADD, **each)
    client.tell("stock/lamp", "add")
    sizes = []
    while sum(sizes) < 6:
        task = served.expect("task") if sizes else task
        sizes.append(len(task["messages"]))
        require("x-begin-by" not in str(task), "a worker does not see the deadline")
        for at in range(sizes[-1]):
            served.result(task, at=at, state=b"{}", end=at == sizes[-1] - 1)
    equal(sizes, [1, 1, 2, 2])


def test_a_call_that_has_begun_is_not_dropped(t: Any) -> None:
    node = t.node()
    served, client = worker(t, node, SHOP), caller(t, node)
    lost = client.start("request", **ADD, deadline=1500)
    served.expect("task")
    served.close()
    wait_for_timeout(client, 1600)
    served = worker(t, node, SHOP)
    while (task := served.expect("task"))["do"] != "turns":
        served.result(task, reply=b"0")
    served.result(task, verdict="failed", reason="not yet")
    served.serve(count)
    equal(client.reply(lost).get("body"), b"1")
    equal(counted(node, "actor_calls_dropped_total", "stock"), 0)


def test_a_deadline_that_cannot_apply_is_refused(t: Any) -> None:
    node = t.node()
    worker(t, node, SHOP).serve(count)
    door(node).ask("PUT", "queues/%2F/plain", {"durable": True}, 201)
    client = caller(t, node)
    start = {"to": "order/1", "type": "posthorn.start", "body": b'{"input":{}}'}
    for verb, fields, text in (("request", start, "run of a workflow"), ("request", ADD | {"type": "left"}, "gets a query"),
                               ("request", ADD | {"to": "plain"}, "is a queue"), ("send", ADD, "only a request"),
                               ("request", ADD | {"deadline": -1}, "'deadline'")):
        reply = client.call(verb, **{"deadline": 1000, **fields})
        require(reply.get("error") == "invalid" and text in reply["text"], f"expected {text!r}: {reply}")
    equal(client.call("request", **ADD | {"to": "gone/1"}, deadline=1000).get("error"), "not_found")
    equal(client.request("stock/lamp", "left", deadline=0, defaultDeadline=True), 0)
    equal(client.call("request", **ADD, deadline=0, defaultDeadline=True)["type"], DROPPED)
    for path, text in (("order/1/start?deadline=1", "run of a workflow"), ("stock/lamp/left?deadline=1", "gets a query"),
                       ("stock/lamp/add?deadline=1&wait=0", "wait=0"), ("stock/lamp/add?deadline=0", "from 0.001"),
                       ("stock/lamp/add?deadline=soon", "from 0.001")):
        refused(call(node, path, {}, user=GUEST), 400, text)


def test_a_dropped_call_over_http_gets_503(t: Any) -> None:
    node = t.node()
    served, client = worker(t, node, SHOP), caller(t, node)
    client.start("request", **ADD)
    task = served.expect("task")
    with concurrent.futures.ThreadPoolExecutor() as threads:
        late = threads.submit(call, node, "stock/lamp/add?deadline=0.05", {}, "k", GUEST)
        poll("the call is stored", lambda: sum(each["waiting"] for each in door(node).ask("GET", "actors/kinds")) == 2)
        wait_for_timeout(client, 100)
        served.result(task, state=b'{"n":1}')
        equal((late.result().status, late.result().body["error"]), (503, "dropped"))
    served.serve(count)
    equal(call(node, "stock/lamp/add?deadline=60", {}, "k", GUEST)[:2], (200, 2))


def test_queries_and_repairs_overtake_the_calls_that_an_alarm_blocks(t: Any) -> None:
    node = t.node()
    worker(t, node, SHOP).close()
    client = caller(t, node)
    for run in "123":
        client.request(f"order/{run}", "posthorn.start", {"input": {}})
    set_alarm(node, "memory", "raise")
    blocked = [client.start("request", **ADD) for _ in range(1000)]
    late = client.start("request", **ADD, deadline=1)
    equal(client.request("order/1", "posthorn.steps")["state"], "running")
    joined = client.start("request", to="order/1", type="posthorn.join", body=b"{}")
    client.request("order/1", "posthorn.terminate")
    equal(client.reply(joined)["type"], "posthorn.error")
    equal(request(node, "POST", "/api/workflows/order/2/terminate", {}, GUEST).status, 204)
    equal(request(node, "GET", "/api/workflows/order/2", user=GUEST).body["state"], "terminated")
    equal(request(node, "POST", "/api/actors/forget", {"name": "order/2"}, GUEST).status, 200)
    refused(call(node, "stock/lamp/add", {}, user=GUEST), 503, "low on memory")

    set_alarm(node, "disk", "raise")
    refused(request(node, "POST", "/api/workflows/order/3/terminate", {}, GUEST), 503, "low on disk")
    repair = client.start("request", to="order/3", type="posthorn.terminate", body=b"{}")
    equal(client.request("order/3", "posthorn.steps")["state"], "running")
    equal(request(node, "POST", "/api/actors/forget", {"name": "order/3"}, GUEST).status, 200)
    worker(t, node, SHOP).serve(count)
    equal([client.request("stock/lamp", "left"), call(node, "stock/lamp/left", {}, user=GUEST).body], [0, 0])
    refused(request(node, "GET", "/actors/stock/lamp/replies/k", user=GUEST), 404, "no request")
    equal(client.replies, {})

    set_alarm(node, "disk", "clear")
    client.reply(repair)
    set_alarm(node, "memory", "clear")
    equal([int(client.reply(each)["body"]) for each in blocked], list(range(1, 1001)))
    equal(client.reply(late)["type"], DROPPED, "the deadline counts from the arrival at the node")


def test_more_blocked_calls_than_the_node_keeps_stay_in_order(t: Any) -> None:
    node = t.node()
    worker(t, node, SHOP).serve(count)
    client, calls = caller(t, node), range(1, 6001)
    set_alarm(node, "memory", "raise")
    client.send(*({"t": "call", "id": each, "do": "request", **ADD} for each in calls))
    poll("the caller is blocked", lambda: "blocked" in [each["state"] for each in door(node).ask("GET", "connections")])
    equal(caller(t, node).request("stock/lamp", "left"), 0)
    set_alarm(node, "memory", "clear")
    equal([int(client.reply(each)["body"]) for each in calls], list(calls))


def test_only_a_user_that_may_serve_passes_the_memory_alarm(t: Any) -> None:
    node = node_with_ann(t)
    worker(t, node, SHOP).serve(count)
    permit(node, write=".*")
    guest, ann = caller(t, node), caller(t, node, **ANN)
    set_alarm(node, "memory", "raise")
    ann.start("request", **ADD, fromWorker=True)
    guest.start("request", **ADD)
    equal(ann.request("stock/lamp", "left"), 0)
    equal(guest.request("stock/lamp", "add", fromWorker=True), 1)
    set_alarm(node, "disk", "raise")
    waiting = guest.start("request", **ADD, fromWorker=True)
    equal(guest.request("stock/lamp", "left"), 1)
    set_alarm(node, "disk", "clear")
    equal(guest.reply(waiting)["body"], b"2")


def check_that_a_step_calls_during_the_memory_alarm(t: Any, start_worker: Callable[[Any], object]) -> None:
    node = t.node()
    worker(t, node, SHOP).close()
    client = caller(t, node)
    client.request("order/1", "posthorn.start", {"input": {}})
    set_alarm(node, "memory", "raise")
    start_worker(node)
    equal(client.request("order/1", "posthorn.join"), 7)


def test_a_step_in_python_calls_during_the_memory_alarm(t: Any) -> None:
    path = pathlib.Path(t.directory, "shop.py")
    path.write_text(PYTHON_STEP, encoding="utf-8")
    check_that_a_step_calls_during_the_memory_alarm(t, lambda node: python_sdk.program(t, node, path))


def test_a_step_in_typescript_calls_during_the_memory_alarm(t: Any) -> None:
    check_that_a_step_calls_during_the_memory_alarm(t, lambda node: script(t, node, TYPESCRIPT_STEP))
