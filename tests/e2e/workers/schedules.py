"""Schedules over HTTP and on the command line, with their permissions and definitions: docs/services/schedules.md."""
import json

from clocks import DISTANT_CRON
from cluster_harness import cluster
from harness import equal, poll, require
from service_api import command, contains, request
from typescript_sdk import worker
from worker_client import actor, body, caller, manifest, workflow
from worker_client import worker as bare_worker

DIARY = """
import { actor, serve, workflow } from 'posthorn';
const diary = actor('diary', {
  state: { times: [] },
  on: { note: (turn, { at }) => void turn.state.times.push(Date.parse(at) / 1000) },
  queries: { times: state => state.times },
});
const job = workflow('job', async (w, input) => w.send(diary, 'runs').note(input));
await serve('office', [diary, job], { shards: 2 });
"""
RARE = {"cron": DISTANT_CRON, "workflow": "job"}
EACH_SECOND = {"cron": "* * * * * *", "time_field": "at", "overlap": "allow", "missed": "all"}
NOTES = {**EACH_SECOND, "to": "diary/messages", "type": "note"}


def standalone(t):
    node = cluster(t, 1, start=False)[0]
    node.is_clustered = False
    node.start()
    return node


def with_kinds(t):
    node = standalone(t)
    bare_worker(t, node, manifest("office", actor("diary", "note", queries=["times"]), workflow("job"))).close()
    return node


def test_wrong_definitions_are_refused_and_leave_nothing(t):
    node = with_kinds(t)
    for wrong, reason in (({"cron": "61 * * * *"}, "minute"), ({"cron": "0 0 30 2 *"}, "never occurs"), ({"cron": 1}, "string"),
                          ({"time_zone": "Europe/Nowhere"}, "time zone"), ({"timezone": "UTC"}, "no field 'timezone'"),
                          ({"workflow": "none"}, "no kind"), ({"workflow": "diary"}, "not a workflow"), ({"to": "diary/a"}, "either"),
                          ({"workflow": "posthorn.limit"}, "cannot send"), ({"overlap": "never"}, "skip, allow"), ({"grace": 1}, "1000"),
                          ({"input": 1, "time_field": "at"}, "object"), ({"input": "x" * 65_450}, "65536"), ({"name": "b"}, "two values")):
        contains(node.api("PUT", "schedules/a", {**RARE, **wrong}, 400)["reason"], reason)
    for wrong, reason in (({"type": "none"}, "no handler"), ({"type": "times"}, "query"), ({"type": "posthorn.cancel"}, "reserved"),
                          ({"overlap": "cancel"}, "needs a workflow"), ({"to": "a-queue"}, "KIND/ID")):
        contains(node.api("PUT", "schedules/a", {**NOTES, **wrong}, 400)["reason"], reason)
    contains(node.api("PUT", "schedules/a%20b", NOTES, 400)["reason"], "cannot be a name")
    for method, path in (("GET", ""), ("DELETE", ""), ("POST", "/pause"), ("POST", "/run")):
        node.api(method, "schedules/a" + path, status=404)
    equal(node.api("GET", "schedules"), {"schedules": [], "next": None})
    require("posthorn.schedule" not in json.dumps(node.api("GET", "actors/kinds")), "the kind exists before its first use")


def test_the_command_line_controls_a_schedule(t):
    node = with_kinds(t)

    def schedules(*words, code=0):
        return command(t, node, "schedules", *words, code=code)
    contains(schedules("list"), "no schedules")
    contains(schedules("set", "a", RARE["cron"], "--workflow", "job", "--time-zone", "Asia/Tokyo", "--grace", "2h", "--input", '{"x": 0.1}'), "fires next")
    contains(schedules("pause", "a"), "is paused")
    equal(schedules("run", "a", "--idempotency-key", "k"), schedules("run", "a", "--idempotency-key", "k"))
    contains(schedules("show", "a"), "Asia/Tokyo", '{"x":0.1}', "after 2 h", "1 fired", "running (manual) job/a-")
    node.api("PUT", "schedules/b", RARE, 201)
    equal([node.api("GET", "schedules?count=1" + more)["next"] for more in ("", "&after=a")], ["a", None])
    contains(schedules("list"), "job paused running")
    contains(node.http_get("/metrics")[1], 'posthorn_schedules{state="paused"} 1', 'posthorn_schedule_events_total{event="fired"} 1')
    contains(str(request(node.http_port, "/actors/openapi.json")), "putSchedule")
    contains(command(t, node, "actors", "forget", "posthorn.schedule/a", code=1), "belongs to the node")
    contains(schedules("resume", "a"), "fires next")
    schedules("delete", "a")
    contains(schedules("show", "a", code=1), "there is no schedule 'a'")
    poll("the pause is audited", lambda: "/api/schedules/a/pause" in node.log())


def test_the_dead_letter_of_a_schedule_names_its_schedule_when_it_stays(t):
    node = with_kinds(t)
    bare_worker(t, node, manifest("office", actor("diary", "note", queries=["times"], options={"attempts": 1}), workflow("job"), release="2")
                ).serve(lambda *_: {"verdict": "failed", "reason": "a bug"})
    node.api("PUT", "schedules/a", {**NOTES, "cron": RARE["cron"]}, 201)
    command(t, node, "schedules", "run", "a")
    poll("the time has failed", lambda: node.api("GET", "schedules/a")["recent"][0]["outcome"] == "failed", 30)
    contains(str(node.api("POST", "queues/%2F/diary.dead/send-back", {})), "the schedule 'a' has counted this time as failed")


def test_a_schedule_needs_the_permissions_of_its_target(t):
    node = with_kinds(t)
    for name, tags, allowed in (("app", "", r"^job/|^posthorn\.schedule/app-"), ("watcher", "monitoring", "^$")):
        node.api("PUT", f"users/{name}", {"password": "secret", "tags": tags}, 201)
        node.api("PUT", f"permissions/%2F/{name}", dict.fromkeys(("configure", "write", "read"), allowed), 201)
    node.api("PUT", "schedules/app-notes", {**NOTES, "paused": True}, 201)
    for method, path, given, status in (("PUT", "app-a", RARE, 201), ("POST", "app-a/run", None, 200), ("PUT", "other", RARE, 403),
                                        ("PUT", "app-a", NOTES, 403), ("PUT", "app-notes", RARE, 403), ("GET", "app-notes", None, 403),
                                        ("POST", "app-notes/run", None, 403), ("POST", "app-notes/resume", None, 403),
                                        ("DELETE", "app-notes", None, 403)):
        node.api(method, "schedules/" + path, given, status, "app:secret")
    equal([each["name"] for each in node.api("GET", "schedules", user="app:secret")["schedules"]], ["app-a"])
    equal(["input" in each for each in node.api("GET", "schedules", user="watcher:secret")["schedules"]], [False, False])
    client = caller(t, node, user="app", password="secret")
    equal(client.call("control", op="schedules.run", body=body({"name": "app-notes"}))["error"], "forbidden")
    equal([client.call("control", op=op, body=body(given))["error"] for op, given in (("none", {}), ("schedules.put", []))], ["invalid"] * 2)
    equal(caller(t, node).call("send", to="posthorn.schedule/app-notes", type="run", body=b"{}")["error"], "not_found")


def test_an_imported_schedule_waits_for_its_kind(t):
    node = standalone(t)

    def problems():
        return [each["reason"] for each in node.api("GET", "problems") if each["code"] == "schedule_failing"]
    contains(node.api("POST", "definitions", {"posthorn_schedules": [{"name": "a", **NOTES, "cron": "x"}]}, 400)["reason"], "schedule 'a'")
    node.api("POST", "definitions", {"posthorn_schedules": [{"name": "a", **NOTES}]}, 204)
    node.restart()
    contains(poll("the problem is listed", problems, 30)[0], "'a' cannot fire", "diary/messages")
    worker(t, node, DIARY)
    poll("the schedule catches up", lambda: not problems() and node.api("GET", "schedules/a")["fired"] >= 3, 60)
    exported = node.api("GET", "definitions")
    equal(exported["posthorn_schedules"], [{"name": "a", **NOTES, "time_zone": "UTC", "input": {}, "grace": 60_000, "paused": False}])
    node.api("POST", "definitions", exported, 204)
    require(node.api("GET", "schedules/a")["fired"] >= 3, "the import has reset the schedule")
