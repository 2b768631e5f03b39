"""The content of controls-N.tar.gz, from format 21 on.

A run has an attribute, clean-up code, a sleep until a date, and a step that waits behind a paused limit. It has answered one update,
owes the answer to a second, and has not read a third. A paused schedule has been run once, and a job has ended."""
import json
from types import SimpleNamespace
from typing import Any

import content  # noqa: F401  pylint: disable=unused-import
from harness import equal, poll, require
from worker_client import actor, body, caller, manifest, worker, workflow

BILLING = manifest("billing", actor("report", "make"), workflow("plan", updates={"change": {}}, options={"reuse": "refuse"}))
RENEWAL = 4_102_444_800_000  # 2100-01-01
CHANGE = {"kind": "update", "name": "change"}
STEPS = [{"e": "started", "step": number, **step} for number, step in enumerate([
    {"kind": "on_cancel"}, {"kind": "sleep", "until": RENEWAL},
    {"kind": "function", "name": "charge", "policy": {"limit": "bank", "limitKey": "acme"}},
    CHANGE, {"kind": "answer", "name": "change", "answers": 4, "body": b'"first"'}, CHANGE], 1)]
SCHEDULE = {"name": "monthly", "cron": "0 9 1 * *", "time_zone": "Europe/Berlin", "to": "report/1", "type": "make", "paused": True}


def control(client: Any, operation: str, **arguments: Any) -> Any:
    reply = client.call("control", op=operation, body=body(arguments))
    require("error" not in reply, str(reply))
    return json.loads(reply["body"])


def fill(node: Any) -> None:
    t = SimpleNamespace(on_exit=lambda _: None)  # The connections end with the node.
    client, served = caller(t, node), worker(t, node, BILLING)
    control(client, "limits.put", name="bank", at_once=5, paused=True)
    control(client, "schedules.put", **SCHEDULE)
    control(client, "schedules.run", name="monthly")
    served.result(served.expect("task"), state=b"{}")
    client.tell("plan/acme", "start", {"seats": 1})
    served.result(served.expect("task"), verdict="waiting", entries=STEPS[:4], attributes={"customer": "acme"})
    for seats, entries in ((2, STEPS[4:]), (3, [])):
        client.start("request", to="plan/acme", type="change", body=body({"seats": seats}), within=0)
        served.result(served.expect("task"), verdict="waiting", entries=entries)
    client.tell("plan/acme", "change", {"seats": 4})
    control(client, "jobs.create", id="again", action="retry", filter={"workflow": "plan"})
    poll("the job has ended", lambda: control(client, "jobs.get", id="again")["state"] == "done")
    poll("the step waits", lambda: control(client, "limits.get", name="bank")["waiting"] == 1)


def check_builtins(client: Any) -> None:
    schedule, limit = control(client, "schedules.get", name="monthly"), control(client, "limits.get", name="bank")
    equal({name: schedule[name] for name in SCHEDULE}, SCHEDULE)
    equal([firing["outcome"] for firing in schedule["recent"]], ["completed"])
    equal((limit["at_once"], limit["paused"], [(one["key"], one["waiting"]) for one in limit["keys"]]), (5, True, [("acme", 1)]))
    found = control(client, "runs.search", filter={"workflow": "plan", "attributes": {"customer": "acme"}})
    equal([run["name"] for run in found["runs"]], ["plan/acme"])


def check(t: Any, node: Any) -> None:
    client = caller(t, node)
    check_builtins(client)
    refusal = client.call("request", to="plan/acme", type="start", body=b"{}", within=0)
    require(b"another input" in refusal["body"], str(refusal))
    served = worker(t, node, BILLING)
    control(client, "limits.resume", name="bank")
    replay = served.expect("task")
    equal([entry["kind"] for entry in replay["history"] if entry["e"] == "started"], [step["kind"] for step in STEPS])
    equal(replay["history"][2]["until"], RENEWAL)
    served.result(replay, verdict="waiting", entries=[])
    attempt = served.expect("task")
    equal(attempt["step"], 3)
    served.result(attempt, body=b"1")
    served.result(served.expect("task"), verdict="waiting", entries=[{**STEPS[4], "step": 7, "answers": 6}, {**STEPS[5], "step": 8}])
    third = served.expect("task")
    equal(third["event"]["body"], b'{"seats":4}')
    served.result(third, verdict="waiting", entries=[])
    client.request("plan/acme", "posthorn.cancel")
    equal(served.expect("task")["history"][-1]["step"], 1, "the clean-up begins")
