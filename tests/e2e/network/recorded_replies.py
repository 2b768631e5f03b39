"""Which replies to HTTP calls a node keeps: docs/services/applications.md#replies-that-take-long."""
import hashlib
import json
import re
from concurrent.futures import ThreadPoolExecutor

from applications import WITHIN, call, reply_at, request, theatre, wait_for_run
from harness import equal, poll

LARGE = {"details": [{"text": "x" * 2000}]}  # Its reply is too large for a line of the state.


def erased(nodes, kind):
    pattern = rf'^posthorn_actor_replies_erased_total\{{[^}}]*kind="{kind}"[^}}]*\}} (\d+)'
    return sum(int(count) for node in nodes for count in re.findall(pattern, node.http_get("/metrics", WITHIN)[1], re.MULTILINE))


def has_key_timer(node, actor):
    return "posthorn.keys" in json.dumps(node.api("GET", "actors/inside?name=" + actor)["reminders"])


def turns_of(node, kind):
    return next(one["turns"] for one in node.api("GET", "actors/kinds") if one["name"] == kind)


def test_a_reply_that_has_arrived_is_erased_unless_it_has_a_key(t):
    node = theatre(t)
    with ThreadPoolExecutor(16) as callers:
        counts = callers.map(lambda number: call(node, "counter/a/Add", {"details": [{"weight": number}]}).body, range(64))
        counts = [(got["count"], got["details"][0]["weight"]) for got in counts]
        equal((sorted(count for count, _ in counts), [own for _, own in counts]), (list(range(1, 65)), list(range(64))))
        equal(call(node, "counter/large/Add", LARGE).status, 200)
        equal(call(node, "counter/keyed/Add", key="k").status, 200)
        run = callers.submit(call, node, "booking/r/Book", {"show": "s", "seats": 2})
        wait_for_run(node, "booking/r", "running", "signal")
        equal(call(node, "booking/r/Confirm", {"by": "anna"}).status, 204)
        equal(run.result().body, {"lastSeat": 2, "confirmedBy": "anna"})
    poll("the replies are erased", lambda: erased([node], "counter") == 65, WITHIN)
    poll("no timer is left", lambda: not any(has_key_timer(node, name) for name in ("counter/a", "counter/large", "booking/r")), WITHIN)
    equal((turns_of(node, "counter"), turns_of(node, "booking")), (67, 3), "receipts and the run's reply take no turns")
    equal((has_key_timer(node, "counter/keyed"), reply_at(node, "/actors/counter/keyed/replies/k").body), (True, {"count": 1}))


def test_the_url_works_after_a_late_commit_and_a_crash(t):
    node = theatre(t)
    deferred = call(node, "counter/b/Await?wait=1").headers["Location"]
    call(node, "counter/b/Add")
    node.kill()
    node.environment["THEATRE_SLOW_COMMITS"] = "1"
    node.start(WITHIN)
    late = poll("a commit is late", lambda: (got := call(node, "counter/a/Add?wait=1")).status == 504 and got, WITHIN)
    count = call(node, "counter/a/Look").body
    node.kill()
    del node.environment["THEATRE_SLOW_COMMITS"]
    node.start(WITHIN)
    for path in ("a/Add", "a/Add", "b/Release"):
        call(node, "counter/" + path)
    equal((reply_at(node, late.headers["Location"]).body, reply_at(node, deferred).body), (count, {"count": 1}))
    equal(call(node, "counter/a/Add", key=late.headers["Location"].rsplit("/", 1)[1]).body, count, "a repetition with the URL's key")


def test_a_client_cannot_send_a_receipt(t):
    node = theatre(t)
    call(node, "counter/a/Add", key="k")
    headers = {"x-idempotency-key": "own", "x-received": hashlib.sha256(b"3:appk").hexdigest()}
    with node.connect() as connection:
        channel = connection.channel()
        for name in ("posthorn.poll", "Add"):
            channel.publish("", "counter/a", b"{}", type=name, content_type="application/json", headers=headers)
        poll("the actor has both", lambda: call(node, "counter/a/Look").body == {"count": 2}, WITHIN)
    equal(request(node, "GET", "/actors/counter/a/replies/k").body, {"count": 1})
