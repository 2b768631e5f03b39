"""What a node tells of itself to those who watch it: events, copies of messages, numbers over time, metrics on a port of their own."""
import contextlib
import gzip
import json
import time
import urllib.error
import urllib.request

import pika
import pika.exceptions

from faults import refused_start
from harness import equal, free_port, poll, require
from management import door


def listener(t, node, exchange, key="#"):
    """A channel, and a queue on it that is bound to the exchange."""
    connection = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", node.port))

    def leave():
        with contextlib.suppress(pika.exceptions.AMQPError):  # the node may be gone
            connection.close()

    t.on_exit(leave)
    channel = connection.channel()
    queue = channel.queue_declare("", exclusive=True).method.queue
    channel.queue_bind(queue, exchange, key)
    return channel, queue


def take(channel, queue, wanted):
    """The messages of the queue, until those with the wanted keys have come."""
    found = []

    def complete():
        while True:
            method, properties, body = channel.basic_get(queue, auto_ack=True)
            if method is None:
                break
            found.append((method.routing_key, properties.headers, body))
        return {key for key, _, _ in found} >= set(wanted)

    poll(f"messages {wanted}", complete)
    return found


def test_events_have_the_keys_of_rabbitmq(t):
    node = t.node()
    api = door(node)
    channel, queue = listener(t, node, "amq.rabbitmq.event")
    api.ask("PUT", "queues/%2F/orders", {"durable": True, "arguments": {"x-max-length": 5}}, 201)
    api.ask("PUT", "exchanges/%2F/shop", {"type": "topic"}, 201)
    api.ask("POST", "bindings/%2F/e/shop/q/orders", {"routing_key": "order.#"}, 201)
    api.ask("PUT", "users/carol", {"password": "a word", "tags": ""}, 201)
    api.ask("PUT", "permissions/%2F/carol", {"configure": "", "write": ".*", "read": ".*"}, 201)
    api.ask("PUT", "policies/%2F/short", {"pattern": "^o", "definition": {"max-length": 3}}, 201)
    with node.connect() as connection:
        own = connection.channel()
        own.call("basic.consume", queue="orders", consumer_tag="c")
    api.ask("POST", "alarms/disk/raise", None, 204)
    api.ask("POST", "alarms/disk/clear", None, 204)
    api.ask("DELETE", "queues/%2F/orders", None, 204)
    api.ask("DELETE", "users/carol", None, 204)
    keys = {"queue.created", "exchange.created", "binding.created", "user.created", "permission.created", "policy.set",
            "user.authentication.success", "connection.created", "channel.created", "consumer.created", "consumer.deleted",
            "channel.closed", "connection.closed", "alarm.set", "alarm.cleared", "queue.deleted", "binding.deleted", "user.deleted"}
    found = take(channel, queue, keys)
    created = next(headers for key, headers, _ in found if key == "queue.created" and headers["name"] == "orders")
    equal((created["vhost"], created["durable"], created["arguments"]), ("/", True, {"x-max-length": 5}))
    require(created["timestamp_in_ms"] > 1_700_000_000_000, created)
    require("a word" not in repr(found), "a password is in an event")


def test_messages_of_a_traced_virtual_host_are_copied(t):
    node = t.node()
    api = door(node)
    channel, queue = listener(t, node, "amq.rabbitmq.trace")
    channel.queue_declare("orders")

    def pass_one(body):
        channel.basic_publish("", "orders", body, pika.BasicProperties(content_type="text/plain", headers={"n": 1}))
        poll("the message", lambda: channel.basic_get("orders", auto_ack=True)[0])

    pass_one(b"unseen")
    equal(t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", "trace_on", "-p", "/").returncode, 0)
    equal(api.ask("GET", "vhosts/%2F")["tracing"], True)
    pass_one(b"seen")
    found = take(channel, queue, {"publish.", "deliver.orders"})
    published = next(one for one in found if one[0] == "publish.")
    equal((published[2], published[1]["routed_queues"], published[1]["routing_keys"]), (b"seen", ["orders"], ["orders"]))
    equal(published[1]["properties"], {"content_type": "text/plain", "headers": {"n": 1}})
    require(all(body != b"unseen" for _, _, body in found), "what came before is told")
    equal(t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", "trace_off", "-p", "/").returncode, 0)
    while channel.basic_get(queue, auto_ack=True)[0]:
        pass
    pass_one(b"unseen again")
    equal(channel.basic_get(queue, auto_ack=True)[0], None, "a copy after the end")


def test_a_publish_over_http_is_traced_and_deduplicated_like_any_other(t):
    node = t.node()
    api = door(node)
    api.ask("PUT", "exchanges/%2F/once", {"type": "x-message-deduplication", "arguments": {"x-cache-size": 10}}, 201)
    channel, traces = listener(t, node, "amq.rabbitmq.trace")
    channel.queue_declare("orders")
    channel.queue_bind("orders", "once")
    equal(t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", "trace_on", "-p", "/").returncode, 0)
    for body in "aab":
        api.ask("POST", "exchanges/%2F/once/publish", {"routing_key": "k", "payload": body, "payload_encoding": "string",
                                                       "properties": {"headers": {"x-deduplication-header": body}}})
    _, headers, body = take(channel, traces, {"publish.once"})[0]
    equal((body, headers["user"], headers["connection"]), (b"a", "guest", "guest over HTTP"))
    equal([poll("a message", lambda: channel.basic_get("orders", auto_ack=True)[2]) for _ in range(2)], [b"a", b"b"])


def ask(url, **headers):
    with urllib.request.urlopen(urllib.request.Request(url, headers=headers), timeout=10) as answer:
        return answer.headers, answer.read()


def test_metrics_have_a_port_of_their_own(t):
    port = free_port()
    node = t.node(options=["--metrics", f"127.0.0.1:{port}"])
    text = ask(f"http://127.0.0.1:{port}/metrics")[1].decode()
    for name in ("posthorn_publish_confirm_seconds_bucket", "posthorn_store_sync_seconds_count", "posthorn_oldest_message_seconds",
                 "rabbitmq_identity_info"):
        require(name in text, f"{name} is missing")
    headers, packed = ask(f"http://127.0.0.1:{port}/metrics", **{"Accept-Encoding": "gzip"})
    equal(headers["Content-Encoding"], "gzip")
    require(b"posthorn_up 1" in gzip.decompress(packed), "the compressed text is another one")
    for path in ("/", "/api/overview", "/healthz"):
        try:
            ask(f"http://127.0.0.1:{port}{path}")
            raise AssertionError(f"{path} is served on the port of the metrics")
        except urllib.error.HTTPError as refused:
            equal(refused.code, 404)
    # Another one that wants the same port has to be told so.
    second = t.node(label="second", options=["--metrics", f"127.0.0.1:{port}"], start=False)
    refused_start(second, also_in="choose another with --metrics")
    equal(node.http_get("/healthz")[0], 200)


def test_the_oldest_message_has_its_age(t):
    node = t.node()
    api = door(node)
    with node.connect() as connection:
        channel = connection.channel()
        channel.queue("old")
        before = time.time() * 1000
        channel.publish("", "old", b"1")
        poll("the message", lambda: channel.count("old")[0] == 1)
        since = api.ask("GET", "queues/%2F/old")["oldest_message_since"]
        require(before - 1000 < since <= time.time() * 1000 + 1000, f"{since}, and it was published at {before}")
        channel.call("queue.purge", queue="old")
        equal(api.ask("GET", "queues/%2F/old")["oldest_message_since"], None)


def test_numbers_over_time(t):
    node = t.node()
    api = door(node)
    with node.connect() as connection:
        channel = connection.channel()
        channel.queue("q")
        api.ask("GET", "queues/%2F/q?lengths_age=2&lengths_incr=1")
        for _ in range(10):
            channel.publish("", "q", b"x")

        def told():
            details = api.ask("GET", "queues/%2F/q?lengths_age=2&lengths_incr=1")["messages_details"]
            return details if len(details["samples"]) == 3 else None

        details = poll("three samples", told)
        equal(details["samples"][0]["sample"], 10)
    api.ask("GET", "queues?lengths_age=600&lengths_incr=1", None, 400)
    api.ask("DELETE", "reset", None, 204)


def test_pages_of_named_sites_may_give_orders(t):
    node = t.node(options=["--http-allow-origins", "https://ops.example.org"])
    url = f"http://127.0.0.1:{node.http_port}/api/queues/%2F/made"

    def put(origin):
        login = {"Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q=", "Origin": origin}
        with urllib.request.urlopen(urllib.request.Request(url, b"{}", login, method="PUT"), timeout=10) as answer:
            return answer.status, answer.headers["Access-Control-Allow-Origin"]

    equal(put("https://ops.example.org"), (201, "https://ops.example.org"))
    try:
        put("https://other.example.org")
        raise AssertionError("any site may give orders")
    except urllib.error.HTTPError as refused:
        equal(refused.code, 403)
        require("http.allow_origins" in json.loads(refused.read())["reason"], "it says what lets them in")
    with urllib.request.urlopen(urllib.request.Request(url, headers={"Origin": "https://ops.example.org"}, method="OPTIONS")) as asked:
        require("PUT" in asked.headers["Access-Control-Allow-Methods"], "a browser asks before it sends a PUT")
