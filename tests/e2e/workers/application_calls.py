"""What applications need of calls: codes of errors, quoted keys, delays, and rights on their own runs."""
import json
import time
from typing import Any

from applications import GUEST, call, request
from harness import equal, poll, require
from management import door
from worker_calls import count
from worker_client import actor, body, caller, manifest, worker, workflow
from worker_connections import ANN, SHOP, node_with_ann, permit

ORDERS = manifest("orders", workflow("order"))
HOUR = 3_600_000


def test_http_gets_the_code_and_data_of_a_long_rejection(t: Any) -> None:
    node, data = t.node(), '{"id":12345678901234567890,"note":"' + "x" * 1900 + '"}'
    reason = f"error-code=no_stock data={data} | at last " + "y" * 5000
    worker(t, node, SHOP).serve(lambda name, *_: {"verdict": "rejected" if name == "stock/a" else "failed", "reason": reason})
    worker(t, node, manifest("once", actor("try", "add", options={"attempts": 1}))).serve(lambda *_: {"verdict": "failed", "reason": reason})
    for path in ("stock/a/add", "try/a/add"):
        got = call(node, path, user=GUEST)
        equal((got.status, got.body["code"], got.body["data"], got.body["reason"][:9]), (422, "no_stock", json.loads(data), "at last y"), path)


def test_the_quotes_of_a_key_are_not_part_of_it(t: Any) -> None:
    node = t.node()
    worker(t, node, SHOP).serve(count)
    keys = ('"k"', "k", r'"a\"b"', 'a"b', '"', '""', '"k\\"')
    equal([call(node, "stock/a/add", key=key, user=GUEST).body for key in keys], [1, 1, 2, 2, 3, 4, 5])
    equal([request(node, "GET", "/actors/stock/a/replies/" + key, user=GUEST).body for key in ("k", "%22k%22")], [1, 1])
    asked = request(node, "POST", "/api/actors/ask", {"name": "stock/a", "type": "add"}, GUEST, {"Idempotency-Key": '"k"'})
    equal((asked.body["body"], call(node, "stock/a/left", user=GUEST).body), (1, 5))


def test_permissions_on_its_name_allow_describing_and_cancelling_a_run(t: Any) -> None:
    node = node_with_ann(t)
    worker(t, node, ORDERS).close()
    caller(t, node).request("order/1", "posthorn.start", {"input": {}})

    def errors(**rights: str) -> list[Any]:
        permit(node, **rights)
        client = caller(t, node, **ANN)
        return [client.call("request", to="order/1", type="posthorn." + each, body=b"{}", within=0).get("error")
                for each in ("steps", "terminate", "cancel")]

    equal(errors(write="^order/"), ["forbidden"] * 3)
    equal(errors(configure="^order/", read="^order/"), [None, "forbidden", "forbidden"])
    equal(errors(configure="^order/2", write="^order/", read="^order/2"), ["forbidden"] * 3)
    equal(errors(configure="^order/", write="^order/"), ["forbidden", "forbidden", None])
    equal(request(node, "GET", "/api/workflows/order/1", user=GUEST).body["state"], "cancelled")
    caller(t, node).request("order/2", "posthorn.start", {"input": {}})
    door(node).ask("PUT", "users/ann", {"password": ANN["password"], "tags": "management"}, 204)
    equal([request(node, "POST", "/api/workflows/order/2/" + each, {}, "ann:a secret").status for each in ("terminate", "cancel")], [401, 204])


def test_a_delayed_send_is_checked_at_once_and_handled_once(t: Any) -> None:
    node = t.node()
    worker(t, node, SHOP).serve(count)
    client = caller(t, node)
    for verb, fields, error in (("send", {"to": "nobody/1"}, "not_found"), ("request", {}, "invalid"), ("send", {"delay": 100_000 * HOUR}, "invalid"),
                                ("send", {"type": "posthorn.cancel"}, "invalid"), ("publish", {"exchange": "amq.topic"}, "invalid")):
        equal(client.call(verb, **{"to": "stock/a", "type": "add", "body": b"{}", "delay": 1, **fields}).get("error"), error, fields)
    client.tell("stock/a", "add", delay=HOUR, sender="s", number=1)
    began = time.monotonic()
    for delay in (300, 301):
        client.tell("stock/a", "add", delay=delay, sender="s", number=2)
    client.tell("stock/b", "add", delay=302)
    poll("the last message has come", lambda: client.request("stock/b", "left") == 1)
    require(time.monotonic() - began >= 0.3, "it came early")
    equal(client.request("stock/a", "add"), 2)


def test_a_delayed_start_is_listed_with_its_time(t: Any) -> None:
    node = t.node()
    worker(t, node, ORDERS).close()
    equal([call(node, "order/1/posthorn.start", {"input": {}, "delay": each}, user=GUEST).status for each in (-1, "1h", HOUR)], [400, 400, 200])
    shown = request(node, "GET", "/api/workflows/order/1", user=GUEST).body
    equal((shown["state"], shown["begins_at"] - shown["started_at"], shown["step_count"]), ("running", HOUR, 0))


def delayed_effect(_actor: str, _state: Any, message: Any) -> Any:
    """`pass` sends `add` to stock/late after two seconds."""
    if message["type"] != "pass":
        return count(_actor, _state, message)
    return {"effects": [{"do": "send", "to": "stock/late", "type": "add", "body": body({}), "delay": 2000}], "reply": 0}
