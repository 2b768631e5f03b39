"""Requests, sends, publishes and searches over the worker protocol (docs/internals/worker-protocol.md)."""
import base64
import json
import socket
import threading
import urllib.request

from harness import equal, poll, require
from management import door
from token_sessions import counted
from worker_client import actor, body, caller, manifest, worker
from worker_connections import ANN, SHOP, ends_with, node_with_ann, permit


def count(_actor, state, message):
    total = (state or {"n": 0})["n"]
    return {"reply": total} if message["type"] == "left" else {"state": {"n": total + 1}, "reply": total + 1}


def test_keys_and_senders_belong_to_their_user_also_over_http(t):
    node = node_with_ann(t)
    worker(t, node, SHOP).serve(count)
    guest, ann = caller(t, node), caller(t, node, **ANN)
    equal([each.request("stock/lamp", "add", key="k") for each in (guest, ann, caller(t, node), ann)], [1, 2, 1, 2])
    headers = {"Idempotency-Key": "k", "Content-Type": "application/json", "Authorization": b"Basic " + base64.b64encode(b"guest:guest")}
    with urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{node.http_port}/actors/stock/lamp/add", b"{}", headers)) as response:
        equal(json.load(response), 1)
    equal(guest.call("request", to="stock/lamp", type="add", body=body({"n": 2}), key="k")["type"], "posthorn.conflict")
    for each in (guest, guest, ann, ann):
        each.tell("stock/lamp", "add", sender="s", number=1)
    equal([guest.request("stock/lamp", "add", key="g", generated=True, within=60_000) for _ in range(2)], [5, 5])
    session = {"key": "s", "generated": True, "within": 60_000, "open": 1}
    calls = ((guest, 1), (guest, 2), (ann, 1), (guest, 1), (guest, 2))
    equal([each.request("stock/lamp", "add", number=number, **session) for each, number in calls], [6, 7, 8, 6, 7])


def test_an_actor_recognises_more_senders_than_its_state_lists(t):
    node, senders = t.node(), 600

    def total_after(*numbers):
        worker(t, node, SHOP).serve(count)
        client = caller(t, node)
        for number in numbers:
            calls = [client.start("send", to="stock/lamp", type="add", body=b"{}", sender=str(each), number=number) for each in range(senders)]
            equal({client.reply(each).get("error") for each in calls}, {None})
        return client.request("stock/lamp", "add")

    equal(total_after(1, 1, 3, 1), 2 * senders + 1)
    node.kill()
    node.start()
    equal(total_after(1, 2, 3, 2), 3 * senders + 2)


def test_a_call_that_cannot_be_made_gets_its_error(t):
    node = node_with_ann(t, "--amqp-message-size-max", "4KiB")
    worker(t, node, SHOP).close()
    permit(node, write="^(stock/|gone/|gone|amq.mqtt/x)$")
    client = caller(t, node, **ANN)
    for verb, fields, error, text in (
            ("jump", {}, "invalid", "'do'"), ("send", {"body": b"{"}, "invalid", "JSON"), ("send", {"to": "x" * 256}, "invalid", "'to'"),
            ("send", {"type": "posthorn.attempt"}, "invalid", "reserved"), ("send", {"sender": "s"}, "invalid", "'number'"),
            ("send", {"body": body("x" * 5000)}, "invalid", "4096"), ("request", {"within": -1}, "invalid", "'within'"),
            ("send", {"to": "vault/1"}, "forbidden", "write access to 'vault/1'"), ("send", {"to": "stock/a b"}, "not_found", "spaces"),
            ("send", {"to": "amq.mqtt/x"}, "not_found", "amq.mqtt/x"), ("request", {"type": "posthorn.terminate"}, "forbidden", "management"),
            ("publish", {"exchange": "amq.topic"}, "forbidden", "amq.topic"), ("publish", {"exchange": "gone"}, "not_found", "gone"),
            ("find", {"kind": "stock", "count": 1}, "forbidden", "read access"), ("find", {"kind": "stock", "count": 0}, "invalid", "'count'"),
            ("request", {"within": 10}, "timeout", "stock/lamp")):
        reply = client.call(verb, **{"to": "stock/lamp", "type": "add", "body": b"{}", **fields})
        require(reply.get("error") == error and text in reply["text"], f"{verb} {str(fields)[:80]}: {reply}")
    door(node).ask("PUT", "queues/%2F/full", {"durable": True, "arguments": {"x-max-length": 1, "x-overflow": "reject-publish"}}, 201)
    equal(client.call("send", to="full", type="add", body=b"{}")["error"], "forbidden")
    guest = caller(t, node)
    equal([guest.call(verb, to="full", type="add", body=b"{}").get("error") for verb in ("send", "send", "request")],
          [None, "unavailable", "unavailable"])
    client.send({"t": "result"})
    ends_with(client, "only 'call' items")


def test_sends_and_publishes_reach_queues_and_survive_a_crash(t):
    node = t.node()
    door(node).ask("PUT", "queues/%2F/jobs", {"durable": True}, 201)
    door(node).ask("POST", "bindings/%2F/e/amq.topic/q/jobs", {"routing_key": "job.*"}, 201)
    client = caller(t, node)
    client.tell("jobs", "job", 1)
    for key in ("job.new", "nobody"):
        require("error" not in client.call("publish", exchange="amq.topic", routingKey=key, body=b"2"), key)
    node.kill()
    node.start()
    channel = node.connect().channel()
    equal(channel.count("jobs")[0], 2)
    equal([channel.get("jobs").body for _ in range(2)], [b"1", b"2"])


def test_find_pages_through_a_kind_and_an_index(t):
    node = t.node()
    worker(t, node, manifest("shop", actor("stock", "add", indexes=["first"]))).serve(lambda name, *_: {"state": {}, "indexes": {"first": name[6]}})
    client = caller(t, node)
    for name in ("bed", "lamp", "lid"):
        client.request(f"stock/{name}", "add")
    calls = [client.start("find", kind="stock", after="stock/bed", count=1) for _ in range(50)]
    equal([client.reply(each)["names"] for each in calls], [["stock/lamp"]] * 50)
    equal(poll("the index is built", lambda: client.call("find", kind="stock", index="first", value="l", count=9).get("names")),
          ["stock/lamp", "stock/lid"])
    equal(client.call("find", kind="stock", index="last", value="l", count=9)["error"], "invalid")


def test_an_alarm_blocks_calls_but_not_results(t):
    node = t.node()
    served, client = worker(t, node, SHOP), caller(t, node)
    first = client.start("request", to="stock/lamp", type="add", body=b"{}")
    task = served.expect("task")
    alarms = ("--url", f"http://127.0.0.1:{node.http_port}", "alarms")
    equal(t.posthorn(*alarms, "raise", "memory").returncode, 0)
    second = client.start("request", to="stock/lamp", type="add", body=b"{}")
    poll("the caller is blocked", lambda: "blocked" in [each["state"] for each in door(node).ask("GET", "connections")])
    served.result(task, state=b'{"n":1}', reply=b"1")
    equal(client.reply(first)["body"], b"1")
    equal(counted(node, "protocol_publishes_total", "workers"), 1)
    equal(t.posthorn(*alarms, "clear", "memory").returncode, 0)
    served.serve(count)
    equal(client.reply(second)["body"], b"2")


def test_the_calls_of_one_large_frame_keep_their_order(t):
    node = t.node()
    worker(t, node, SHOP).serve(count)
    client, calls = caller(t, node), range(1, 3001)
    client.send(*({"t": "call", "id": each, "do": "request", "to": "stock/lamp", "type": "add", "body": b"{}"} for each in calls))
    equal([int(client.reply(each)["body"]) for each in calls], list(calls))


def test_open_requests_are_limited_and_sends_pass_them(t):
    node = t.node()
    door(node).ask("PUT", "queues/%2F/unread", {"durable": True}, 201)
    client, limit = caller(t, node), 65_536
    client.send(*({"t": "call", "id": each, "do": "request", "to": "unread", "type": "a", "body": b"1"} for each in range(2, limit + 3)))
    refused = client.expect("reply", 60)
    equal((refused["id"], refused["error"]), (limit + 2, "unavailable"))
    client.tell("unread", "a")


def test_a_client_that_reads_late_gets_every_reply(t):
    node = t.node(options=["--workers-debug", "true"])
    served, client, large = worker(t, node, SHOP), caller(t, node), "x" * (8 << 20)
    # Linux may grow the buffer to 32 MiB, and the node would then have room for all other replies.
    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 128 << 10)
    may_read, put = threading.Event(), client.items.put
    client.items.put = lambda item: may_read.wait() and put(item)
    calls = [client.start("request", to=f"stock/{each}", type="left", body=b"{}") for each in range(14)]
    for task in [served.expect("task") for _ in calls]:
        served.result(task, reply=body(large))
    poll("the replies wait", lambda: counted(node, "protocol_deliveries_total", "workers") >= 8, 60)
    repeated = []
    served.serve(lambda name, _, message: {"reply": repeated.append(name) or large} if message["type"] == "left" else {})
    other = caller(t, node)
    for each in range(14):
        other.request(f"stock/{each}", "add")
    may_read.set()
    require(all(client.reply(each)["body"] == body(large) for each in calls), "a reply has changed")
    require(repeated, "no reply was dropped, so none had to be fetched again")
