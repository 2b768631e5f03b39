"""Sends markers into everything that durable actors and workflows store, and reads them back.

The nodes run `turn_ledger.ledger_node(t)` with ENVIRONMENT. `mark(feature)` returns the marker of a feature.
The marker of "actor failure" is also in the node's text log.
"""
import json
import urllib.parse

from applications import GUEST, WITHIN, request
from behaviours_stage import confirming
from harness import poll
from turn_ledger import tell

ENVIRONMENT = {"LEDGER_DIARIES": "1"}


def expect(node, method, path, texts, body=None, key=None):
    """Repeats the request until it succeeds and its reply contains the texts. Returns the reply."""
    replies = []

    def is_there():
        replies[:] = [request(node, method, path, body, GUEST, key and {"Idempotency-Key": key})]
        return replies[0].status < 300 and all(text in json.dumps(replies[0].body) for text in texts)
    try:
        poll(f"{method} {path} shows {texts}", is_there, WITHIN, 0.1)
    except AssertionError as error:
        raise AssertionError(f"{error}: {replies[0][:2]}") from None
    return replies[0]


def write_diary(node, mark, name):
    """Only the first call runs a turn. Later ones get the recorded reply."""
    fields = {field: mark("actor " + field) for field in ("state", "index", "map", "reminder", "event", "reply")}
    expect(node, "POST", f"/actors/diary/{name}/Diary", [fields["reply"]], fields, mark("idempotency key"))


def send(node, mark, name="a"):
    expect(node, "PUT", "/api/queues/%2F/diaries", [], {"durable": True, "arguments": {"x-queue-type": "quorum"}})
    write_diary(node, mark, name)
    # Over HTTP, the actor only gets a digest of the idempotency key.
    with node.connect() as connection:
        channel = confirming(connection.channel())
        tell(channel, f"diary/{name}", "Words", {"text": mark("actor reminder")},
             headers={"x-idempotency-key": mark("idempotency key"), "x-once-sender": mark("actor sender"), "x-once-number": 1})
        channel.confirm(timeout=WITHIN)
    expect(node, "POST", f"/actors/diary/{name}/Failure?wait=0", [], {"text": mark("actor failure")})
    expect(node, "POST", f"/actors/review/{name}/Words?wait=0", [], {"text": mark("workflow input")}, "start")
    expect(node, "POST", f"/api/workflows/review/{name}/signal", [], {"type": "Effect", "body": {"what": mark("workflow signal")}})
    expect(node, "GET", "/api/actors/events?node=*", [mark("actor failure")])
    check(node, mark, name)


def check(node, mark, name="a"):
    expect(node, "POST", f"/actors/diary/{name}/Show", [mark("actor state"), mark("actor map"), mark("actor reminder")])
    expect(node, "POST", f"/actors/chronicle/{name}/Show", [mark("actor event")])
    expect(node, "GET", f"/api/actors/state?name=diary/{name}", [mark("actor state")])
    expect(node, "GET", f"/api/actors/inside?name=diary/{name}", ["tomorrow", mark("actor reminder")])
    expect(node, "GET", "/api/actors/search?kind=diary&index=index&value=" + urllib.parse.quote(mark("actor index")), [f"diary/{name}"])
    expect(node, "GET", f"/api/workflows/review/{name}", ['"completed"', mark("workflow input"), mark("workflow signal")])
    for queue, feature in (("diaries", "actor state"), ("diary.dead", "actor failure")):
        expect(node, "GET", f"/api/queues/%2F/{queue}/messages", [mark(feature)])
    write_diary(node, mark, name)
