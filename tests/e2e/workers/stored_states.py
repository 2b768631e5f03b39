"""Lists, imports and sweeps of a worker's actors, over HTTP (docs/services/stored-state.md)."""
import contextlib
import json
import threading
import urllib.parse
from typing import Any

from actor_encryption import found_in, key_options
from applications import GUEST, request
from harness import equal, poll, require
from management import door
from worker_client import actor, body, caller, manifest, worker
from worker_connections import node_with_ann, permit

WITHIN = 60


def sales(version: int = 0, lists: tuple[str, ...] = ("%of",), shards: int = 4) -> dict[str, Any]:
    return manifest("sales", actor("sale", "set", "drop", indexes=list(lists), maps=["lines"], version=version), release=str(version), shards=shards)


def result_for(state: Any, version: int, lists: list[str]) -> dict[str, Any]:
    """From version 1 on, the code fails for a state with the field `bad`."""
    if version > 0 and "bad" in state:
        return {"verdict": "failed", "reason": "the migration threw"}
    entry = body({"value": state["by"], "sort": state["at"], "row": state.get("note")}).decode() if "by" in state else None
    return {"verdict": "done", "state": body(state), "version": version, "indexes": dict.fromkeys(lists, entry)}


def serve(t: Any, node: Any, served: dict[str, Any], gate: threading.Event | None = None, factor: int = 1) -> Any:
    """`set` replaces the state. Tasks of the sort `index` wait for the gate, are counted, and multiply the sort key."""
    own, kind = worker(t, node, served), served["kinds"][0]
    own.index_count = 0

    def answer(task: dict[str, Any]) -> None:
        if task["do"] == "index":
            own.index_count += 1
            if gate:
                gate.wait()
            state = json.loads(task.get("state", b"{}"))
            state |= {"at": state["at"] * factor} if "at" in state else {}
            own.result(task, **result_for(state, kind["version"], kind["indexes"]), checked=True)
            return
        message = task["messages"][0]
        effects = [{"do": "forget"}] if message["type"] == "drop" else []
        own.result(task, **result_for(json.loads(message["body"]), kind["version"], kind["indexes"]), reply=b"1", effects=effects)

    def run() -> None:
        with contextlib.suppress(OSError):
            while (item := own.receive(None))["t"] != "closed":
                if item["t"] == "task":
                    answer(item)

    threading.Thread(target=run, daemon=True).start()
    return own


def available(node: Any, method: str, path: str, given: Any = None, user: str = GUEST) -> Any:
    return poll(path, lambda: (got := request(node, method, "/api/states/" + path, given, user)).status != 503 and got, WITHIN)


def read(node: Any, what: str, user: str = GUEST, **query: Any) -> Any:
    got = available(node, "GET", what + "?" + urllib.parse.urlencode({"kind": "sale", **query}), user=user)
    equal(got.status, 200, str(got.body))
    return got.body


def all_rows(node: Any, user: str = GUEST, **query: Any) -> list[Any]:
    page = read(node, "list", user, **query)
    rows = page["rows"]
    while page["next"]:
        page = read(node, "list", user, **query, after=page["next"])
        rows += page["rows"]
    return rows


def put_lines(node: Any, lines: list[Any], user: str = GUEST, **options: Any) -> list[Any]:
    got = available(node, "POST", "import", {"lines": [each if isinstance(each, str) else json.dumps(each) for each in lines], **options}, user)
    equal(got.status, 200, str(got.body))
    return got.body["results"]


def put_states(node: Any, states: dict[str, Any]) -> None:
    lines = [{"actor": "sale/" + name, "state": state} for name, state in states.items()]
    for first in range(0, len(lines), 500):
        poll("all lines are stored", lambda first=first: {each["outcome"] for each in put_lines(node, lines[first:first + 500], replace=True)} <= {"created", "replaced"}, WITHIN)


def exported(node: Any, user: str = GUEST, **given: Any) -> list[str]:
    lines, after = [], {}
    while True:
        page = available(node, "POST", "export", {**given, **after}, user).body
        equal(page["failed"], [])
        lines += page["lines"]
        if not page["next"]:
            return lines
        after = {"after": page["next"]}


def sample_states(count: int) -> dict[str, Any]:
    return {f"{n:04}": {"by": "ab"[n % 2], "at": (n * 7) % 23 - 11 + (n % 3) / 2, "note": {"n": n}} for n in range(count)}


def check_lists(node: Any, states: dict[str, Any]) -> None:
    rows = [{"id": name, "sort": state["at"], "row": state["note"]} for name, state in states.items() if state["by"] == "a"]
    rows.sort(key=lambda row: (row["sort"], row["id"]))
    equal(all_rows(node, list="of", value="a", count=17), rows)
    equal(all_rows(node, list="of", value="a", count=17, descending="true"), rows[::-1])
    bounds = {"list": "of", "value": "a", "from": -2.5, "before": 3}
    within = [row for row in rows if -2.5 <= row["sort"] < 3]
    equal((all_rows(node, **bounds, count=5), all_rows(node, **bounds, count=5, descending="true")), (within, within[::-1]))
    equal((read(node, "count", **bounds)["count"], read(node, "count")["count"]), (len(within), len(states)))
    equal([row["id"] for row in all_rows(node, count=33)], sorted(states))
    equal({(line := json.loads(each))["actor"][5:]: line["state"] for each in exported(node, prefix="sale/", count=41)}, states)


def test_lists_equal_the_states_without_a_worker_and_after_a_kill(t: Any) -> None:
    node, states = t.node(), sample_states(300)
    served = serve(t, node, sales())
    put_states(node, states)
    client = caller(t, node)
    for name in list(states)[::5]:
        states[name] = {"by": "a", "at": -states[name]["at"], "note": None}
        client.request("sale/" + name, "set", states[name])
    for name in list(states)[::7]:
        client.request("sale/" + name, "drop", states.pop(name))
    served.close()
    check_lists(node, states)
    node.kill()
    node.start()
    check_lists(node, states)


def test_an_import_names_each_bad_line_and_keeps_digits(t: Any) -> None:
    node = t.node()
    serve(t, node, sales(1))
    whole = '{"actor":"sale/1","version":1,"state":{"n":1},"maps":{"lines":{"a\\"":12345678901234567890.10}},' \
            '"reminders":[{"name":"r","type":"set","body":{},"at":4000000000000,"every":5}]}'
    late = [{"name": "r", "type": "set", "at": 1}]
    bad = [("{", "not JSON"), ("[]", "object"), ({"actor": "sale/2"}, "lacks 'state'"), ({"actor": "sale/a b", "state": {}}, "not a name"),
           ({"actor": "none/1", "state": {}}, "no kind"), ({"actor": "sale/2", "state": {}, "stat": 1}, "unknown field"),
           ({"actor": "sale/2", "state": {}, "version": 2}, "version"), ({"actor": "sale/2", "state": {"bad": 1}}, "threw"),
           ({"actor": "sale/2", "state": {"by": "x" * 193, "at": 0}}, "192"), ({"actor": "sale/2", "state": {}, "maps": {"x": {"a": 1}}}, "no map"),
           ({"actor": "sale/2", "state": {}, "reminders": late}, "overdue"), ({"actor": "sale/2", "state": {}, "messages": [{"type": "set"}]}, "messages")]
    results = put_lines(node, [whole, *(line for line, _ in bad), whole])
    equal([each["outcome"] for each in results], ["created", *["invalid"] * len(bad), "skipped"])
    for (line, words), result in zip(bad, results[1:]):
        require(words in result["reason"], f"{line}: {result}")
    equal(exported(node, prefix="sale/"), [whole.replace('"state"', f'"tag":"{results[0]["tag"]}","state"')])
    edit = {"actor": "sale/1", "state": {"n": 2}, "ifTag": results[0]["tag"]}
    outcomes = [put_lines(node, [edit], **options)[0]["outcome"] for options in ({"dryRun": True}, {"reason": "ticket 81"}, {})]
    equal(outcomes, ["replaced", "replaced", "conflict"])
    require("12345678901234567890.10" in exported(node, names=["sale/1"])[0], "an edit keeps the maps")
    poll("the event is kept", lambda: "ticket 81" in str(request(node, "GET", "/api/events", user=GUEST).body))


def test_a_user_sees_and_changes_only_permitted_actors(t: Any) -> None:
    node, ann = node_with_ann(t), "ann:a secret"
    serve(t, node, sales())
    put_states(node, sample_states(40))
    permit(node, read="^sale/001", configure="^sale/0010$")
    equal([row["id"] for row in all_rows(node, ann, count=3)], [f"00{n}" for n in range(10, 20)])
    equal(sorted(row["id"] for row in all_rows(node, ann, list="of", value="a", count=2)), [f"00{n}" for n in range(10, 20, 2)])
    equal(read(node, "count", ann)["count"], 10)
    equal(request(node, "POST", "/api/states/export", {"prefix": "sale/"}, ann).status, 401)
    reply = caller(t, node, user="ann", password="a secret").call("control", op="actors.export", body=body({"prefix": "sale/"}))
    equal(reply["error"], "forbidden")
    door(node).ask("PUT", "users/ann", {"password": "a secret", "tags": "management"}, 204)
    equal(len(exported(node, ann, prefix="sale/")), 10)
    results = put_lines(node, [{"actor": f"sale/00{n}", "state": {}} for n in (10, 11, 20)], ann, replace=True)
    equal([each["outcome"] for each in results], ["replaced", "forbidden", "forbidden"])
    equal([request(node, "POST", "/api/states/" + path, given, ann).status for path, given in (("export", {"names": ["sale/0020"]}), ("migrate", {"prefix": "sale/"}))], [403, 403])


def test_rows_and_values_are_encrypted_at_rest(t: Any) -> None:
    state = {"by": "secret-value-of-a-list", "at": 1, "note": "secret-row-of-a-list"}
    for label, options, found in (("clear", [], {state["by"], state["note"]}), ("encrypted", key_options(t), set())):
        node = t.node(label, options=options)
        serve(t, node, sales())
        put_states(node, {"1": state})
        equal(all_rows(node, list="of", value=state["by"]), [{"id": "1", "sort": 1, "row": state["note"]}])
        node.terminate()
        equal(found_in(node, [state["by"], state["note"]]), found)


def test_a_sweep_passes_a_failing_actor_and_remembers_it(t: Any) -> None:
    node, states = t.node(), {**sample_states(3000), "0000": {"by": "a", "at": 0, "bad": True}}
    old = serve(t, node, sales())
    put_states(node, states)
    equal(read(node, "count", list="of", value="a")["count"], 1500)
    gate = threading.Event()
    serve(t, node, sales(1, ("%of", "%new")), gate)
    equal(available(node, "POST", "migrate", {"prefix": "sale/"}).status, 400)
    old.close()
    equal(read(node, "count", list="of", value="a"), {"count": 1500, "is_rebuilding": True, "omitted": 0})
    equal(request(node, "GET", "/api/states/count?kind=sale&list=new", user=GUEST).status, 503)
    gate.set()
    equal(read(node, "count", list="new", value="a"), {"count": 1499, "is_rebuilding": False, "omitted": 1})
    node.kill()
    node.start()
    equal(read(node, "count", list="new", value="a")["omitted"], 1)
    served = serve(t, node, sales(1, ("%of", "%new")))
    poll("the problem is listed", lambda: "index_incomplete" in str(request(node, "GET", "/api/problems", user=GUEST).body), WITHIN)
    require(served.index_count < 100, "only the failed actor is tried again")
    pages = [available(node, "POST", "migrate", {"prefix": "sale/", "count": 1000}).body]
    while pages[-1]["next"]:
        pages.append(available(node, "POST", "migrate", {"prefix": "sale/", "count": 1000, "after": pages[-1]["next"]}).body)
    equal((sum(page["done"] for page in pages), [each["actor"] for page in pages for each in page["failed"]]), (2999, ["sale/0000"]))
    equal(read(node, "count")["versions"], {"0": 1, "1": 2999})
    put_states(node, {"0000": {"by": "a", "at": 0}})
    poll("the list is complete", lambda: read(node, "count", list="new", value="a") == {"count": 1500, "is_rebuilding": False, "omitted": 0}, WITHIN)
    require("index_incomplete" not in str(request(node, "GET", "/api/problems", user=GUEST).body), "the problem has ended")


def test_a_sweep_after_a_rollback_passes_the_newer_states(t: Any) -> None:
    node = t.node()
    old = serve(t, node, sales())
    put_states(node, sample_states(10))
    old.close()
    new = serve(t, node, sales(1))
    put_states(node, {"0000": {"by": "a", "at": 0}})
    new.close()
    serve(t, node, {**sales(0, ("%of", "%new")), "release": "reverted"})
    equal(read(node, "count", list="new", value="a"), {"count": 4, "is_rebuilding": False, "omitted": 1})
    put_states(node, {"0000": {"by": "a", "at": 0}})
    equal(read(node, "count")["versions"], {"0": 10})


def test_a_corrected_migration_reaches_the_lists_of_old_states(t: Any) -> None:
    node = t.node()
    served = serve(t, node, sales())
    put_states(node, sample_states(10))
    for release, factor in (("wrong", 10), ("right", 100)):
        served.close()
        served = serve(t, node, {**sales(1), "release": release}, factor=factor)
        sorts = sorted(state["at"] * factor for state in sample_states(10).values() if state["by"] == "a")
        poll(release, lambda sorts=sorts: [row["sort"] for row in all_rows(node, list="of", value="a")] == sorts, WITHIN)
    equal(read(node, "count")["versions"], {"0": 10})
    edit = {"actor": "sale/0000", "state": {}, "ifTag": json.loads(exported(node, names=["sale/0000"])[0])["tag"]}
    require("which 'version'" in put_lines(node, [edit])[0]["reason"], "an edit of an old state must name its version")
    equal(put_lines(node, [{**edit, "version": 0}])[0]["migrated"], True)
