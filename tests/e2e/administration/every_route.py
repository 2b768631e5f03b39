"""Every line of the table of routes is asked in wrong ways: each is refused with the right status, and nothing changes.

The lines are read from the table itself, so that a new route is tried without anybody thinking of it.
"""
import base64
import collections
import http.client
import re
from urllib.parse import quote

from harness import equal, require
from management import door
from subjects import ROOT

TABLE = ROOT / "management/api/routes.cpp"
route = collections.namedtuple("route", "method pattern who body")

# This list does not come from the table: whoever opens a route to all has to say so here, too. /metrics is open only on the node's machine.
OPEN = {"/healthz", "/metrics", "/api/version", "/api/login", "/api/session", "/api/health/checks/is-in-service",
        "/api/health/checks/ready-to-serve-clients", "/api/health/checks/below-node-connection-limit",
        "/api/health/checks/reached-target-cluster-size", "/api/oauth/login", "/api/oauth/callback"}
TAGS = ("untagged", "management", "policymaker", "monitoring")
NO_TAG, NO_MONITOR, NO_POLICYMAKER = TAGS[:1], TAGS[:3], ("untagged", "management", "monitoring")
# For each rule of the table, these users are too weak to read, and those to change.
TOO_WEAK = {"anybody": ((), ()), "operators": (NO_MONITOR, TAGS), "known_operators": (NO_MONITOR, TAGS), "any_tag": (NO_TAG, NO_TAG),
            "any_tag_openly": (NO_TAG, NO_TAG), "in_vhost": (NO_TAG, NO_TAG), "any_tag_reads": (NO_TAG, TAGS),
            "policymakers": (NO_TAG, NO_POLICYMAKER), "policymakers_alone": (NO_POLICYMAKER, NO_POLICYMAKER), "oneself": (TAGS, TAGS),
            "administrators": (TAGS, TAGS), "vhost_administrators": (TAGS, TAGS), "applications": ((), ()),
            "scrapers": ((), ())}
# Most handlers would take this body, and change something.
TEMPTING = (b'{"tags": "administrator", "password": "other", "configure": "x", "write": "x", "read": "x", "exchange": "events", "value": 1,'
            b'"pattern": "x", "definition": {"max-length": 1}, "name": "other", "users": ["anna"], "routing_key": "k", "properties": {},'
            b'"payload": "x", "payload_encoding": "string", "count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"}')


def routes():
    text = TABLE.read_text(encoding="utf-8")
    found = [route(*each) for each in re.findall(r'\{"([A-Z*]+)",\s*"([^"]+)",\s*(\w+),\s*\w+(?:,\s*body_rule::(\w+))?'
                                                 r'(?:,\s*answered::\w+)?\s*\}', text)]
    equal(len(found), len(re.findall(r'^\s*\{"', text, re.MULTILINE)), "lines of the table that were understood")
    require(len(found) > 150, "the table is not there")
    return [each._replace(method="PATCH") if each.method == "*" else each for each in found]


class shop:
    """A node with one of everything that a path can name."""

    def __init__(self, t):
        self.t, self.node = t, t.node(options=["--password-hash", "sha256"])
        self.api = api = door(self.node)
        api.ask("PUT", "vhosts/shop", {}, 201)
        for name in (*TAGS, "anna", "stranger"):
            api.ask("PUT", "users/" + name, {"password": name, "tags": {"untagged": "", "stranger": "management"}.get(name, name)}, 201)
            if name != "stranger":
                api.ask("PUT", "permissions/shop/" + name, {"configure": ".*", "write": ".*", "read": ".*"}, 201)
        api.ask("PUT", "queues/shop/orders", {"durable": True}, 201)
        api.ask("PUT", "exchanges/shop/events", {"type": "topic", "durable": True}, 201)
        api.ask("POST", "bindings/shop/e/events/q/orders", {"routing_key": "k"}, 201)
        api.ask("POST", "exchanges/shop/events/publish", {"routing_key": "k", "properties": {}, "payload": "1", "payload_encoding": "string"})
        for kind in ("policies", "operator-policies"):
            api.ask("PUT", kind + "/shop/cap", {"pattern": ".*", "definition": {"max-length": 9}}, 201)
        for whose in ("vhost-limits/shop", "user-limits/anna"):
            api.ask("PUT", whose + "/max-connections", {"value": 9}, 204)
        api.ask("PUT", "topic-permissions/shop/anna", {"exchange": "events", "write": ".*", "read": ".*"}, 201)
        api.ask("PUT", "global-parameters/motto", {"value": "hello"}, 201)
        self.client = self.node.connect(user="anna", password="anna", vhost="shop")
        self.names = {"vhost": "shop", "user": "anna", "queue": "orders", "exchange": "events", "source": "events", "kind": "q",
                      "destination": "orders", "key": "k", "policy": "cap", "limit": "max-connections", "name": "motto", "alarm": "disk",
                      "node": api.ask("GET", "overview")["node"], "connection": api.ask("GET", "connections")[0]["name"]}
        self.before, self.wrong, self.count = self.state(), [], 0

    def state(self):
        return [self.api.ask("GET", path) for path in ("definitions", "queues?columns=name,messages", "connections?columns=name,state",
                                                       "vhosts?columns=name,tracing,protected_from_deletion", "health/checks/alarms")]

    def expect(self, statuses, line, login, body=None, announced=None):
        """With `announced`, the request says that so many bytes follow, and sends none."""
        path = re.sub(r"\{(\w+)\+?\}", lambda name: quote(self.names.get(name[1], "1"), safe=""), line.pattern).replace("**", "x")
        headers = {"Authorization": "Basic " + base64.b64encode(login.encode()).decode()} if login else {}
        if announced:
            headers["Content-Length"] = str(announced)
        elif body is None and line.method in ("PUT", "POST") and line.body != "none":
            body = TEMPTING
        client = http.client.HTTPConnection("127.0.0.1", self.node.http_port, timeout=60)
        client.request(line.method, path, body, headers)
        answer = client.getresponse()
        text = answer.read()
        client.close()
        self.count += 1
        if answer.status not in statuses or b'"reason"' not in text:
            self.wrong.append(f"{login}: {line.method} {path}: {answer.status} {text[:100]}")

    def judge(self):
        require(not self.wrong, "\n".join(self.wrong))
        equal(self.state(), self.before, "all that the node has")
        self.api.ask("DELETE", "queues/shop/orders/contents", None, 204)
        require(self.state() != self.before, "a change would not have been seen")
        self.t.note(f"{self.count} requests; the table has {len(routes())} routes")


def test_without_credentials(t):
    equal({line.pattern for line in routes() if line.who in ("anybody", "scrapers")}, OPEN)
    node = shop(t)
    for line in routes():
        for login in (None, "guest:wrong") if line.pattern not in OPEN else ():
            node.expect({401}, line, login)
    node.judge()


def test_with_too_weak_a_tag(t):
    node = shop(t)
    for line in routes():
        # Parameters may hold passwords, whatever the table says.
        for user in TOO_WEAK["policymakers_alone" if "/parameters" in line.pattern else line.who][line.method != "GET"]:
            node.expect({401}, line, f"{user}:{user}")
        if "{vhost}" in line.pattern:
            node.expect({401, 404}, line, "stranger:stranger")
    node.judge()


def test_with_bad_json(t):
    node = shop(t)
    for line in routes():
        for body in (TEMPTING[:-1], b"[1]", b'{"a": "\xff', b"[" * 10_000) if line.method in ("PUT", "POST") else ():
            node.expect({400}, line, "guest:guest", body)
    node.judge()


def test_with_a_body_over_the_limit(t):
    node = shop(t)
    uploads = {line.pattern for line in routes() if line.body == "file"}
    for line in routes():
        if line.body in ("large", "file") or line.pattern.startswith("/actors/{kind}/"):
            node.expect({413}, line, "guest:guest", announced=(16 << 20) + 1)
        else:
            # Whoever sends definitions by another method hears which one is right.
            node.expect({405 if line.pattern in uploads else 413}, line, "guest:guest", TEMPTING.ljust((64 << 10) + 1))
    node.judge()
