"""Which names a user sees in lists, events and metrics: docs/reference/permissions.md#visible-names."""
import base64
import contextlib
import http.client
import json

import amqp_raw
from applications import GUEST, call
from erasure import shop
from harness import equal, free_port, poll, require
from live import looking
from management import management_api

EVENT_EXCHANGES = ("amq.rabbitmq.event", "posthorn.events")


def add_user(node, name, tags, configure="", write="", read=""):
    api = management_api(node)
    api.ask("PUT", f"users/{name}", {"password": name, "tags": tags}, 201)
    api.ask("PUT", f"permissions/%2F/{name}", {"configure": configure, "write": write, "read": read}, 201)
    return management_api(node, f"{name}:{name}")


def shop_with_actors(t):
    """The actors user/own and user/secret-bound are bound to amq.fanout, and user/secret-awake is only awake."""
    node, _ = shop(t)
    node.api("PUT", "queues/%2F/orders", {"durable": True}, 201)
    channel = node.connect().channel()
    for name in ("user/own", "user/secret-bound"):
        channel.bind(name, "amq.fanout")
    equal(call(node, "user/secret-awake/set", {"text": "x"}, user=GUEST).status, 200)
    return node


def test_lists_have_all_queues_but_only_readable_actors(t):
    node = shop_with_actors(t)
    watcher = add_user(node, "watcher", "monitoring")
    everything = {each["name"] for each in watcher.ask("GET", "queues")}
    require({"orders", "user/own", "user/secret-bound", "user/secret-awake"} <= everything, everything)
    expected = sorted(name for name in everything if "secret" not in name)
    for tag in ("management", "policymaker"):
        api = add_user(node, tag, tag, write=".*", read="^user/own$")
        equal([each["name"] for each in api.ask("GET", "queues")], expected)
        page = api.ask("GET", f"queues/%2F?page={len(expected)}&page_size=1")
        equal(([each["name"] for each in page["items"]], page["total_count"], page["page_count"]), (expected[-1:], len(expected), len(expected)))
        equal(api.ask("GET", "queues?page=1&name=secret")["filtered_count"], 0)
        equal(api.ask("GET", "queues/%2F/user%2Fown")["type"], "actor")
        for name in ("user%2Fsecret-bound", "user%2Fsecret-awake"):
            api.ask("GET", f"queues/%2F/{name}", None, 404)
            api.ask("GET", f"queues/quorum/%2F/{name}/status", None, 404)
        page = looking(node, tag, tag)
        page.want("queues", vhost="/")
        shown = page.hear_until("the queues", lambda message: "order" in message)
        equal((shown["order"], shown["total"]), (expected, len(expected)))
    equal({each["name"] for each in add_user(node, "kind", "management", read="^user/$").ask("GET", "queues")}, everything)


def test_bindings_and_plans_name_only_readable_actors(t):
    node = shop_with_actors(t)
    api = add_user(node, "anna", "management", "^orders$", ".*", r"^(user/own|orders|amq\.fanout)$")
    message = {"routing_key": "", "properties": {}, "payload": "x", "payload_encoding": "string"}
    api.ask("POST", "exchanges/%2F/amq.default/publish", {**message, "routing_key": "orders"})
    for method, path, body in (("GET", "bindings", None), ("GET", "exchanges/%2F/amq.fanout/bindings/source", None),
                               ("POST", "exchanges/%2F/amq.fanout/publish?plan", message),
                               ("POST", "queues/%2F/orders/move?plan", {"exchange": "amq.fanout"})):
        require("user/secret-bound" in json.dumps(node.api(method, path, body)), f"an administrator misses the actor in {path}")
        shown = json.dumps(api.ask(method, path, body))
        require("user/own" in shown and "secret" not in shown, f"{path}: {shown}")
    binding = "bindings/%2F/e/amq.fanout/q/user%2Fsecret-bound/~"
    api.ask("GET", binding, None, 404)
    api.ask("DELETE", binding, None, 204)


def test_a_refusal_to_forget_names_no_unreadable_actor(t):
    node = shop_with_actors(t)
    api = add_user(node, "anna", "management", configure="^user/s$", read="^user/s$")
    for more, status in (({}, 401), ({"all_traces": True}, 403)):
        reason = api.ask("POST", "actors/forget", {"prefix": "user/s", **more}, status)["reason"]
        require("secret" not in reason, reason)


def test_events_need_the_tag_monitoring(t):
    node = t.node()
    api = management_api(node)
    api.ask("PUT", "exchanges/%2F/posthorn.events", {"type": "topic"}, 201)
    api.ask("PUT", "queues/%2F/heard", {"durable": True}, 201)
    for user, tags in (("untagged", ""), ("policymaker", "policymaker"), ("watcher", "monitoring")):
        add_user(node, user, tags, ".*", ".*", ".*")
    for exchange in EVENT_EXCHANGES:
        try:
            node.connect(user="untagged", password="untagged").channel().bind("heard", exchange, "#")
            raise AssertionError(f"a user without tags has bound a queue to {exchange}")
        except amqp_raw.closed as refusal:
            require("tag monitoring" in str(refusal), refusal)
        for destination in ("q/heard", "e/amq.fanout"):
            management_api(node, "policymaker:policymaker").ask("POST", f"bindings/%2F/e/{exchange}/{destination}", {"routing_key": "#"}, 401)
        node.connect(user="watcher", password="watcher").channel().bind("heard", exchange, "vhost.created")
    api.ask("PUT", "vhosts/other", {}, 201)
    poll("the event has arrived", lambda: api.ask("GET", "queues/%2F/heard")["messages"] == 1)


def test_a_policy_diverts_no_events(t):
    node = t.node()
    api = add_user(node, "policymaker", "policymaker", ".*", ".*", ".*")
    api.ask("PUT", "policies/%2F/all", {"pattern": "direct|event", "apply-to": "exchanges", "definition": {"alternate-exchange": "amq.fanout"}}, 201)
    message = {"routing_key": "k", "properties": {}, "payload": "x", "payload_encoding": "string"}

    def alternates(exchange):
        return api.ask("POST", f"exchanges/%2F/{exchange}/publish?plan", message)["alternates"]

    poll("the policy applies", lambda: alternates("amq.direct") == ["amq.fanout"])
    api.ask("PUT", "exchanges/%2F/posthorn.events", {"type": "topic"}, 201)
    equal([alternates(exchange) for exchange in EVENT_EXCHANGES], [[], []])


def test_forwarded_requests_for_metrics_need_the_tag_monitoring(t):
    port = free_port()
    node = t.node(options=["--metrics", f"127.0.0.1:{port}"])
    for tag in ("management", "monitoring"):
        add_user(node, tag, tag)

    def scrape(at, user=None):
        headers = {"X-Forwarded-For": "192.0.2.7"}
        if user:
            headers["Authorization"] = "Basic " + base64.b64encode(f"{user}:{user}".encode()).decode()
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", at, timeout=30)) as client:
            client.request("GET", "/metrics", None, headers)
            answer = client.getresponse()
            return answer.status, answer.read().decode()

    equal(node.http_get("/metrics", 30)[0], 200)
    status, text = scrape(node.http_port)
    require(status == 401 and "http.metrics_listen" in text, text)
    equal([scrape(node.http_port, user)[0] for user in ("management", "monitoring")], [401, 200])
    equal(scrape(port)[0], 200)
