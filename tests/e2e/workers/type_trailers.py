"""The node keeps a type trailer between SDKs, and hides it from others: docs/internals/worker-protocol.md#type-trailers."""
import contextlib
import json
import os
import subprocess
import threading
from typing import Any

from applications import GUEST, request
from event_stream import basic, exchange
from harness import equal, poll, require
from stored_states import exported, put_lines
from worker_client import actor, body, caller, manifest, worker, workflow

TYPES = {"ts": {"at": "Date"}}
PLAIN = b'{"at":"2027-01-01T00:00:00.000Z"}'
LOGIN = basic("guest", "guest")


def trailer(types: Any) -> bytes:
    return "".join(f"{byte:08b}" for byte in b"\xb4" + body(types)).replace("0", " ").replace("1", "\t").encode()


TYPED = PLAIN + trailer(TYPES)


def outcome_of(own: worker, task: dict[str, Any]) -> dict[str, Any]:
    """`keep` stores its message in every place. `show` returns the state, and `entry` the value of the map."""
    if task["do"] == "index":
        return {"state": task["state"], "checked": True}
    message = task["messages"][0]
    if message["type"] == "show":
        return {"reply": task["state"]}
    if message["type"] == "entry":
        own.send({"t": "read", "grant": task["grant"], "id": 1, "at": 0, "what": "get", "map": "notes", "key": "a"})
        return {"reply": own.expect("value")["body"]}
    given = message["body"]
    return {"state": given, "reply": given, "effects": [
        {"do": "put", "map": "notes", "key": "a", "body": given}, {"do": "put", "map": "notes", "key": "b", "body": b"1"},
        {"do": "remind", "name": "later", "type": "keep", "body": given, "after": 3_600_000}, {"do": "write", "output": "log", "body": given}]}


def diary(t: Any) -> tuple[Any, caller]:
    node = t.node()
    equal(request(node, "PUT", "/api/queues/%2F/changes", {"durable": True}, GUEST).status, 201)
    own = worker(t, node, manifest("diaries", actor("diary", "keep", queries=("show", "entry"), maps=["notes"], outputs={"log": {}},
                                                    options={"changes": "changes"})))

    def run() -> None:
        with contextlib.suppress(OSError):
            while (item := own.receive(None))["t"] != "closed":
                if item["t"] == "task":
                    own.result(item, **outcome_of(own, item))

    threading.Thread(target=run, daemon=True).start()
    client = caller(t, node)
    equal(ask(client, "diary/1", "keep", TYPED, key="first"), TYPED)
    return node, client


def ask(client: caller, to: str, message_type: str, given: bytes = b"{}", **fields: Any) -> bytes:
    return client.call("request", to=to, type=message_type, body=given, within=0, **fields)["body"]


def first_event(t: Any, node: Any, path: str) -> bytes:
    lines = exchange(t, node.http_port, path, LOGIN).response
    return next(line for line in lines if line.startswith(b"data: {") and b'"reset"' not in line).rstrip(b"\r\n")


def test_a_trailer_goes_from_sdk_to_sdk(t: Any) -> None:
    _, client = diary(t)
    equal([ask(client, "diary/1", "show"), ask(client, "diary/1", "entry"), ask(client, "diary/1", "keep", TYPED, key="first")], [TYPED] * 3)
    equal(client.call("watch", to="diary/1", type="show", body=b"{}")["body"], TYPED)
    require(b'"value":' + TYPED + b"}" in client.call("read", to="diary/1", output="log")["body"], "the output has lost it")


def test_a_repeated_call_may_gain_a_trailer(t: Any) -> None:
    _, client = diary(t)
    equal([ask(client, "diary/2", "keep", given, key="k") for given in (PLAIN, TYPED)], [PLAIN] * 2)
    require(ask(client, "diary/2", "keep", b"{}" + trailer(TYPES), key="k") != PLAIN, "another message has got the recorded reply")


def test_http_and_the_change_feed_have_plain_json(t: Any) -> None:
    node, _ = diary(t)
    equal(exchange(t, node.http_port, "/actors/diary/1/show", LOGIN, {}).text().encode(), PLAIN)
    equal(first_event(t, node, "/actors/diary/1/watch/show"), b"data: " + PLAIN)
    require(first_event(t, node, "/actors/diary/1/outputs/log").endswith(b'"value":' + PLAIN + b"}"), "the output has a trailer")
    changes = poll("a change", lambda: request(node, "GET", "/api/queues/%2F/changes/messages", user=GUEST).body)
    equal(changes[0]["payload_bytes"], len(PLAIN))


def test_an_export_has_the_types_and_an_import_restores_them(t: Any) -> None:
    node, client = diary(t)
    [text] = exported(node, names=["diary/1"])
    line = json.loads(text)
    require("\t" not in text, "the line has a trailer")
    equal((line["types"], line["mapTypes"], line["reminders"][0]["types"]), (TYPES, {"notes": {"a": TYPES}}, TYPES))
    equal(put_lines(node, [text.replace("diary/1", "diary/2")])[0]["outcome"], "created")
    equal([ask(client, "diary/2", "show"), ask(client, "diary/2", "entry")], [TYPED] * 2)
    equal(json.loads(exported(node, names=["diary/2"])[0])["reminders"][0]["types"], TYPES)

    other = {"py": {"at": "datetime"}}
    with_message = {"actor": "diary/3", "state": {}, "messages": [{"type": "keep", "body": 1, "types": other}]}
    put_lines(node, [body(with_message).decode()], withMessages=True)
    poll("the message has its types", lambda: ask(client, "diary/3", "show") == b"1" + trailer(other))
    refused = put_lines(node, [{"actor": "diary/4", "state": {}, "types": "Date"}])[0]
    require(refused["outcome"] == "invalid" and "'types'" in refused["reason"], str(refused))


def test_an_edit_keeps_the_types_unless_it_has_its_own(t: Any) -> None:
    node, client = diary(t)

    def edit(fields: str) -> bytes:
        tag = json.loads(exported(node, names=["diary/1"])[0])["tag"]
        equal(put_lines(node, [f'{{"actor":"diary/1","ifTag":"{tag}",{fields}}}'])[0]["outcome"], "replaced")
        return ask(client, "diary/1", "show")

    subprocess.run([t.suite.posthorn, "actors", "edit", "diary/1", "--set", 'at="a"', "--reason", "a test", "--yes"], check=True, timeout=60,
                   capture_output=True, env={**os.environ, "POSTHORN_URL": f"http://127.0.0.1:{node.http_port}"})
    equal(ask(client, "diary/1", "show"), b'{"at":"a"}' + trailer(TYPES))
    equal(edit('"state":{"at":"b"}'), b'{"at":"b"}' + trailer(TYPES))
    equal(edit('"state":{"at":"c"},"types":{"ts":0}'), b'{"at":"c"}' + trailer({"ts": 0}))
    equal(edit('"state":{"at":"d"},"types":null'), b'{"at":"d"}')


def test_a_start_keeps_the_trailers_of_its_input_and_its_signal(t: Any) -> None:
    node = t.node()
    own, client = worker(t, node, manifest("trips", workflow("trip", "go"))), caller(t, node)
    client.start("request", to="trip/1", type="posthorn.start", within=0, body=b'{"input":%b,"signal":{"type":"go","body":%b}}' % (TYPED, TYPED))
    task = own.expect("task")
    equal(task["history"][0]["body"], TYPED)
    own.result(task, verdict="waiting", entries=[{"e": "started", "step": 1, "kind": "signal", "name": "go"}])
    equal(own.expect("task")["event"]["body"], TYPED)
