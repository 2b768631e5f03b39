"""HTTP for applications and the routes for workflows, on one node with the kinds of tests/theatre_node."""
import base64
import collections
import http.client
import json
import os
import re

from cluster_harness import cluster
from harness import equal, poll, require
from turn_ledger import ledger_node

APP, GUEST, WITHIN = "app:secret", "guest:guest", 60.0
TRACE = {"traceparent": "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", "tracestate": "shop=7"}
answer = collections.namedtuple("answer", "status body headers")


def request(node, method, path, body=None, user=APP, headers=None):
    """Bytes are sent as they are, and any other body as JSON.

    A test of one node expects no election. If a cluster stands for that node, the request is repeated until its shard has a leader."""
    def attempt():
        got = _request_once(node, method, path, body, user, headers)
        return not (got.status == 503 and len(getattr(node, "all", ())) > 1 and "has no leader" in str(got.body)) and got
    return poll(f"{method} {path} finds a leader", attempt, WITHIN)


def _request_once(node, method, path, body, user, headers):
    login = {"Authorization": "Basic " + base64.b64encode(user.encode()).decode()} if user else {}
    client = http.client.HTTPConnection("127.0.0.1", node.http_port, timeout=WITHIN)
    try:
        client.request(method, path, body if body is None or isinstance(body, bytes) else json.dumps(body), {**login, **(headers or {})})
        got = client.getresponse()
        text = got.read()
    finally:
        client.close()
    return answer(got.status, json.loads(text) if text else None, got.headers)


def call(node, path, body=None, key=None, user=APP):
    return request(node, "POST", "/actors/" + path, body, user, None if key is None else {"Idempotency-Key": key})


def refused(got, status, text):
    require(got.status == status and text in got.body["reason"], f"expected {status} with {text!r}, got {got[:2]}")


def reply_at(node, url):
    return poll(f"{url} has a reply", lambda: (got := request(node, "GET", url)).status != 202 and got, WITHIN)


def count_of(node, name):
    return call(node, f"counter/{name}/Look").body["count"]


def add_user(node, name, write, read="", tags=""):
    node.api("PUT", "users/" + name, {"password": "secret", "tags": tags}, 201)
    node.api("PUT", "permissions/%2F/" + name, {"configure": "", "write": write, "read": read}, 201)


def theatre_nodes(t, count, options=()):
    """The nodes are not started."""
    group = cluster(t, count, ("--password-hash", "sha256", *options), start=False)
    for each in group:
        each.binary = os.path.normpath(os.path.join(ledger_node(t), "../../theatre_node/theatre_node"))
    return group


def theatre(t, options=(), **environment):
    node = theatre_nodes(t, 1, options)[0]
    node.is_clustered = False
    node.environment.update(environment)
    node.start(WITHIN)
    add_user(node, "app", "^(counter|booking|narrow|nothing)/")
    return node


def check_trace_reaches_the_actor(node):
    with node.connect() as connection:
        channel = connection.channel()
        channel.queue("announced", durable=True)
        message = {"name": "counter/traced", "type": "Announce"}
        for path, body in (("/actors/counter/traced/Announce", {}), ("/api/actors/send", message),
                           ("/api/actors/ask", {**message, "timeout_ms": 1})):
            require(request(node, "POST", path, body, GUEST, TRACE).status < 300, path)
            sent = poll("the turn has published", lambda: (got := channel.get("announced", True)).name == "basic.get-ok" and got, WITHIN)
            headers = sent.properties["headers"]
            equal((headers["traceparent"][:36], headers["tracestate"]), (TRACE["traceparent"][:36], "shop=7"), path)


def test_a_call_returns_the_reply(t):
    node = theatre(t)
    details = [{"text": "📯 \"é\"", "weight": 0.30000000000000004, "parts": [{"text": "", "weight": 1e-7}]}]
    got = call(node, "counter/a/Add", {"amount": 5, "details": details})
    equal((got.status, got.body, got.headers["Posthorn-Type"]), (200, {"count": 5, "details": details}, "Count"))
    equal(call(node, "counter/a/Add").body, {"count": 6})
    equal(call(node, "counter/a/Close", {"closed": True})[:2], (204, None))
    refused(call(node, "counter/a/Add"), 422, "the counter is closed")
    equal(count_of(node, "a"), 6)
    check_trace_reaches_the_actor(node)
    counted = dict(re.findall(r'^posthorn_http_actor_requests_total\{code="(\d+)"\} (\d+)', node.http_get("/metrics", WITHIN)[1], re.MULTILINE))
    equal(counted, {"200": "3", "204": "2", "422": "1"})
    require("POST /actors/" not in node.log() + json.dumps(node.api("GET", "events")), "a call is in the audit log or an event")


def test_a_late_reply_is_fetched_from_its_url(t):
    node = theatre(t, POSTHORN_HTTP_PATH_PREFIX="/mq")
    accepted = request(node, "POST", "/mq/actors/counter/a/Await?wait=0")
    late = call(node, "counter/b/Await?wait=1")
    equal((accepted.status, accepted.body["url"], late.status), (202, accepted.headers["Location"], 504))
    require(accepted.body["url"].startswith("/mq/actors/counter/a/replies/"), accepted.body)
    for name, url in (("a", accepted.headers["Location"]), ("b", late.headers["Location"])):
        equal(request(node, "GET", url).status, 202)
        call(node, f"counter/{name}/Add", {"amount": 3})
        equal(call(node, f"counter/{name}/Release").status, 204)
        equal(reply_at(node, url)[:2], (200, {"count": 3}))
    refused(request(node, "GET", "/actors/counter/a/replies/unused"), 404, "no request")


def test_a_repeated_key_has_no_second_effect(t):
    node = theatre(t)
    equal([call(node, "counter/a/Add", {"amount": 2}, "k/1 ?").body for _ in range(2)], [{"count": 2}] * 2)
    equal(call(node, "counter/a/Add", b'{\n"amount":2}', "k/1 ?").body, {"count": 2})
    for path in ("counter/a/Add", "counter/a/Add?wait=0", "counter/a/Reset"):
        refused(call(node, path, None, "k/1 ?"), 409, "another message")
    url = call(node, "counter/a/Add?wait=0", {"amount": 2}, "k/1 ?").headers["Location"]
    equal((url, reply_at(node, url).body), ("/actors/counter/a/replies/k%2F1%20%3F", {"count": 2}))

    add_user(node, "other", "^counter/")
    equal(request(node, "GET", url, user="other:secret").status, 404)
    equal(call(node, "counter/a/Add", {"amount": 2}, "k/1 ?", "other:secret").body, {"count": 4})

    def by_api(verb, amount):
        return request(node, "POST", "/api/actors/" + verb, {"name": "counter/b", "type": "Add", "body": {"amount": amount}}, GUEST,
                       {"Idempotency-Key": "k2"})
    equal([by_api("send", 7).status for _ in range(2)], [204, 204])
    equal(by_api("ask", 7).body, {"answered": True, "type": "Count", "body": {"count": 7}})
    equal([by_api(verb, 8).status for verb in ("send", "ask")], [409, 409])
    node.restart()
    equal(call(node, "counter/a/Add", {"amount": 2}, "k/1 ?").body, {"count": 2})
    equal((count_of(node, "a"), count_of(node, "b")), (4, 7))


def test_bad_requests_are_refused_with_the_reason(t):
    node = theatre(t)
    for body, text in (({"amount": 256}, "'amount' must be an integer from 0 to 255"), ({"amuont": 1}, "no field 'amuont'"),
                       ({"details": [{"parts": [{}, {"text": 1}]}]}, "'details[0].parts[1].text' must be a string")):
        refused(call(node, "counter/a/Add", body), 400, text)
        refused(request(node, "POST", "/api/actors/send", {"name": "counter/a", "type": "Add", "body": body}, GUEST), 400, text)
    for body in (b"{", b"[1]", b'"{"', b'{"a": "\xff"}', b'{"details": ' + b"[" * 10_000, t.random.randbytes(500)):
        refused(call(node, "counter/a/Add", body), 400, "JSON")
    for path, status, text in (("nothing/a/Add", 404, "no kind 'nothing'"), ("counter/a/Sing", 404, "it handles Add, "),
                               ("booking/a/posthorn.cancel", 404, "does not handle"), ("counter/a/posthorn.poll", 404, "does not handle"),
                               ("counter/a%20b/Add", 400, "must not contain"), ("counter//Add", 400, "add the id"),
                               (f"counter/{'x' * 300}/Add", 400, "at most 255 bytes"), ("counter/%zz/Add", 400, "percent"),
                               ("counter/a", 404, "nothing"), ("counter/a/Add?wait=21", 400, "wait"), ("counter/a/Add?wiat=1", 400, "wiat"),
                               ("counter/a/Look?wait=0", 400, "query")):
        refused(call(node, path), status, text)
    for key in ("", "k" * 201):
        refused(call(node, "counter/a/Add", key=key), 400, "Idempotency-Key")
    equal(request(node, "GET", "/actors/counter/a/Add").status, 405)
    equal(count_of(node, "a"), 0)
    equal(request(node, "POST", "/actors/counter/a/Add", headers={"traceparent": "nonsense"}).body, {"count": 1})

    equal(call(node, "narrow/a/Add?wait=0").status, 202)
    full = poll("the mailbox is full", lambda: (got := call(node, "narrow/a/Add?wait=0")).status != 202 and got, WITHIN)
    equal((full.status, full.headers["Retry-After"]), (429, "1"))


def test_a_call_needs_write_permission_on_the_name(t):
    node = theatre(t, POSTHORN_HTTP_ALLOW_ORIGINS="https://shop.example.org")
    add_user(node, "anna", "^counter/anna$")
    node.api("PUT", "users/outsider", {"password": "secret", "tags": ""}, 201)
    equal(call(node, "counter/anna/Add", user="anna:secret").status, 200)
    for user in ("anna:secret", "outsider:secret"):
        refused(call(node, "counter/a/Add", user=user), 403, "no write permission on 'counter/a'")
        equal(request(node, "GET", "/actors/counter/a/replies/k", user=user).status, 403)
    equal([call(node, "counter/a/Add", user=user).status for user in (None, "app:wrong")], [401, 401])
    equal([request(node, "GET", "/actors/openapi.json", user=user).status for user in (None, "outsider:secret", APP)], [401, 403, 200])
    equal(request(node, "POST", "/api/actors/send", {"name": "counter/a", "type": "Add"}).status, 401)
    refused(request(node, "POST", "/actors/counter/a/Add", headers={"Origin": "https://other.example.org"}), 403, "allow_origins")
    equal(count_of(node, "a"), 0)
    origin = {"Origin": "https://shop.example.org"}
    require("Idempotency-Key" in request(node, "OPTIONS", "/actors/counter/a/Add", None, None, origin).headers["Access-Control-Allow-Headers"],
            "a page may not send a key")
    got = request(node, "POST", "/actors/counter/a/Add", headers=origin)
    equal((got.status, got.headers["Access-Control-Allow-Origin"]), (200, origin["Origin"]))


def workflows(node, *words, code=0):
    done = node.posthorn("workflows", *words)
    equal(done.returncode, code, f"{words}: {done.stderr}")
    return done.stdout + done.stderr


def wait_for_run(node, name, state, last_step=None):
    def shown():
        run = request(node, "GET", "/api/workflows/" + name, user=GUEST).body
        return run.get("state") == state and (last_step is None or [step["kind"] for step in run["steps"][-1:]] == [last_step]) and run
    return poll(f"{name} is {state}", shown, WITHIN)


def start_booking(node, name, seats):
    url = call(node, f"booking/{name}/Book?wait=0", {"show": name, "seats": seats}).headers["Location"]
    wait_for_run(node, "booking/" + name, "running", "signal")
    return url


def check_runs_are_managed(node):
    equal({kind["name"]: kind["workflow"] for kind in node.api("GET", "actors/kinds")}, {"booking": True, "counter": False, "narrow": False})
    first, second, _ = (start_booking(node, name, 2) for name in ("r1", "r2", "r3"))
    shown = workflows(node, "show", "booking/r1")
    require(re.search(r"^state +running$.*^input +Book .*\"seats\":2.* ask .* done .*Count \{\"count\":2\}.* signal .* waiting ", shown,
                      re.MULTILINE | re.DOTALL), shown)
    page = json.loads(workflows(node, "--json", "show", "booking/r1", "--count", "1"))
    equal([step["kind"] for step in page["steps"] + node.api("GET", f"workflows/booking/r1?after={page['next']}")["steps"]],
          ["ask", "on_failure", "signal"])

    require("'by' must be a string" in workflows(node, "signal", "booking/r1", "Confirm", '{"by": 1}', code=1), "a bad signal")
    workflows(node, "signal", "booking/r1", "Confirm", '{"by": "anna"}')
    got = reply_at(node, first)
    equal((got.body, got.headers["Posthorn-Type"]), ({"lastSeat": 2, "confirmedBy": "anna"}, "Ticket"))
    require("is completed" in workflows(node, "signal", "booking/r1", "Confirm", code=1), "a signal to a finished run")

    workflows(node, "cancel", "booking/r2", "--reason", "a duplicate")
    refused(reply_at(node, second), 422, "a duplicate")
    wait_for_run(node, "booking/r2", "cancelled")
    poll("the compensation has run", lambda: count_of(node, "r2") == 0, WITHIN)

    call(node, "counter/r4/Close", {"closed": True})
    refused(call(node, "booking/r4/Book", {"show": "r4", "seats": 1}), 422, "no seat")
    equal([line.split() for line in workflows(node, "list", "booking").splitlines()],
          [["NAME", "STATE"], ["booking/r1", "completed"], ["booking/r2", "cancelled"], ["booking/r3", "running"], ["booking/r4", "failed"]])
    equal(node.api("GET", "workflows/booking?after=booking/r1&count=1"), {"runs": [{"name": "booking/r2", "state": "cancelled"}], "next": "booking/r2"})
    equal(json.loads(workflows(node, "--json", "list", "booking", "--state", "failed")), {"runs": [{"name": "booking/r4", "state": "failed"}], "next": None})
    call(node, "counter/r4/Close", {"closed": False})
    workflows(node, "retry", "booking/r4")
    equal(wait_for_run(node, "booking/r4", "running", "signal")["retries"], 1)
    for path in ("booking/r2/cancel", "booking/r4/retry"):
        require(f"POST /api/workflows/{path}: 204" in node.log(), f"{path} is not in the audit log")


def test_workflow_runs_are_listed_shown_signalled_cancelled_and_retried(t):
    check_runs_are_managed(theatre(t))


def test_workflow_routes_refuse_mistakes_and_weak_users(t):
    node = theatre(t)
    url, confirm = start_booking(node, "r1", 1), {"type": "Confirm", "body": {"by": "anna"}}
    for method, path, body, status in (("GET", "booking/typo", None, 404), ("POST", "booking/typo/signal", confirm, 404),
                                       ("POST", "booking/typo/cancel", {}, 404), ("POST", "booking/typo/retry", {}, 404),
                                       ("GET", "counter", None, 404), ("POST", "counter/a/cancel", {}, 404), ("GET", "nothing", None, 404),
                                       ("GET", "booking?state=asleep", None, 400), ("GET", "booking/r1?count=1001", None, 400),
                                       ("POST", "booking/r1/signal", {"type": "posthorn.cancel"}, 400), ("POST", "booking/r1/signal", {}, 400),
                                       ("POST", "booking/r1/signal", {"type": "Confirm", "body": []}, 400), ("POST", "booking/r1/retry", {}, 409)):
        node.api(method, "workflows/" + path, body, status)
    require("KIND/ID" in workflows(node, "show", "booking", code=2), "a name without an id")
    add_user(node, "reader", "", "^booking/r1$", "management")
    equal(node.api("GET", "workflows/booking/r1", user="reader:secret")["state"], "running")
    for user in (APP, "reader:secret"):
        for method, path, body in (("GET", "booking", None), ("GET", "booking/r2", None), ("POST", "booking/r1/signal", confirm),
                                   ("POST", "booking/r1/cancel", {}), ("POST", "booking/r1/retry", {}),
                                   ("POST", "booking/r1/skip", {}), ("POST", "booking/r1/terminate", {})):
            node.api(method, "workflows/" + path, body, 401, user)
    equal(node.api("GET", "workflows/booking")["runs"], [{"name": "booking/r1", "state": "running"}])
    for _ in range(2):
        equal(request(node, "POST", "/api/workflows/booking/r1/signal", confirm, GUEST, {"Idempotency-Key": "k"}).status, 204)
        equal(reply_at(node, url).body["confirmedBy"], "anna")
