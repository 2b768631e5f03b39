"""Options, heartbeats and permits of single calls, from a TypeScript workflow to the activities of tests/theatre_node: docs/services/activities.md."""
import json
import pathlib
import re

import sagas
import typescript_sdk
from applications import GUEST, WITHIN, add_user, call, request, theatre, wait_for_run, workflows
from harness import equal, poll, require
from send_rights import DEFAULT, channel_of, send, take

SERVICE = """
import { serve, workflow } from 'posthorn';
const job = workflow('job', async (w, { activity, by, options }) => w.activity(activity, 'Confirm', { by }, options));
const burst = workflow('burst', async w => w.step('count', ({ heartbeat, progress }) => {
  if (progress) return progress;
  for (let row = 1; row <= 10000; row++) heartbeat(row);
  throw new Error('interrupted');
}));
await serve('jobs', [job, burst]);
"""


def served(t):
    node = theatre(t, THEATRE_REHEARSALS="1")
    typescript_sdk.worker(t, node, SERVICE)
    return node


def start(node, name, activity, by="", **options):
    equal(call(node, f"job/{name}/start?wait=0", {"activity": activity, "by": by or name, "options": options}, user=GUEST).status, 202)


def wait_for_progress(node, name, progress):
    def shown():
        steps = request(node, "GET", f"/api/workflows/job/{name}", user=GUEST).body.get("steps")
        return steps and steps[0].get("heartbeat", {}).get("progress") == progress and steps[0]["heartbeat"]
    return poll(f"job/{name} shows {progress}", shown, WITHIN)


def fails_with(node, name, text):
    failure = wait_for_run(node, f"job/{name}", "failed")["failure"]
    require(text in failure, failure)


def cancel(node, name):
    node.api("POST", f"workflows/job/{name}/cancel", {}, 204)


def heartbeats(node, kind, outcome):
    return int(re.search(rf'posthorn_call_heartbeats_total{{kind="{kind}",outcome="{outcome}"}} (\d+)', node.http_get("/metrics", WITHIN)[1])[1])


def wait_for_limit(node, name, running, waiting):
    poll(f"{running} calls run and {waiting} wait",
         lambda: ((got := node.api("GET", "call-limits/" + name))["running"], got["waiting"]) == (running, waiting), WITHIN)


class rehearsal:
    """A call on a thread. It obeys "done" and "fail", is silent for "", and reports any other word as its progress."""

    def __init__(self, t, node, name, word, **options):
        self.path = pathlib.Path(t.directory) / f"rehearsal-{name}"
        self.path.with_suffix(".log").touch()
        self.say(word)
        start(node, name, "rehearsal", str(self.path), **options)

    def say(self, word):
        self.path.write_text(word, encoding="utf-8")

    def log(self):
        return [line.strip() for line in self.path.with_suffix(".log").read_text(encoding="utf-8").splitlines()]


def test_a_thread_obeys_the_options_of_its_call(t):
    node = served(t)
    usual, patient = rehearsal(t, node, "usual", "fail"), rehearsal(t, node, "patient", "fail", attempts=4)
    slow = rehearsal(t, node, "slow", "busy", attempts=1, timeout=50)
    rehearsal(t, node, "silent", "", heartbeatTimeout=50)
    for name, why in (("usual", "rehearsal failed"), ("patient", "rehearsal failed"), ("slow", "timed out"), ("silent", "no heartbeat for 50 ms")):
        fails_with(node, name, why)
    equal((len(usual.log()), len(patient.log()), heartbeats(node, "rehearsal", "missed")), (2, 4, 2))
    poll("the slow call is stopped", lambda: slow.log() == ["start 0", "stopped"], WITHIN)

    channel = channel_of_guest(node)
    for header, value, why in (("x-call-attempts", 70000, "65535 attempts"), ("x-call-timeout", "soon", "milliseconds"), ("x-call-limit-key", 7, "strings")):
        for activity in ("rehearsal/1", "till/1"):
            send(channel, activity, "Confirm", reply_to="mail", headers={header: value})
            require(why in take(channel).body.decode(), f"{activity} has accepted {header}")


def channel_of_guest(node):
    channel = node.connect().channel()
    channel.call("confirm.select")
    channel.queue("mail", durable=True)
    return channel


def test_progress_reaches_the_next_attempt(t):
    node = served(t)
    equal(call(node, "burst/1/start", user=GUEST).body, 10000)
    require(heartbeats(node, "burst", "stored") <= 2, "the heartbeats of a function are not throttled")

    kept, cancelled = rehearsal(t, node, "kept", "row-1"), rehearsal(t, node, "cancelled", "busy")
    equal(wait_for_progress(node, "kept", "row-1")["attempt"], 1)
    kept.say("row-2")
    wait_for_progress(node, "kept", "row-2")
    require('"row-2"' in workflows(node, "show", "job/kept"), "the command does not show the progress")
    wait_for_progress(node, "cancelled", "busy")
    cancel(node, "cancelled")
    wait_for_run(node, "job/cancelled", "cancelled")
    equal(cancelled.log(), ["start 0", "stopped"])
    second = rehearsal(t, node, "second", "before")
    wait_for_progress(node, "second", "before")
    node.kill()
    second.say("after")
    node.start(WITHIN)
    wait_for_progress(node, "second", "after")
    kept.say("done")
    equal(wait_for_run(node, "job/kept", "completed")["result"]["body"], {"by": "row-2"})


def test_the_backlog_of_one_key_occupies_no_thread(t):
    node = served(t)
    node.api("PUT", "call-limits/rehearsal", {"per_key": {"at_once": 1}}, 201)
    backlog = [rehearsal(t, node, "a0", "busy", limitKey="a")]
    wait_for_progress(node, "a0", "busy")
    backlog += [rehearsal(t, node, f"a{n}", "done", limitKey="a") for n in range(1, 10)]
    wait_for_limit(node, "rehearsal", 1, 9)
    rehearsal(t, node, "b", "done", limitKey="b")
    wait_for_run(node, "job/b", "completed")
    cancel(node, "a1")
    wait_for_limit(node, "rehearsal", 1, 8)
    equal([len(each.log()) for each in backlog], [1] + [0] * 9)
    cancel(node, "a0")
    wait_for_run(node, "job/a9", "completed")
    wait_for_limit(node, "rehearsal", 0, 0)
    equal([len(each.log()) for each in backlog], [2, 0] + [1] * 8)


class till:
    """An AMQP worker that has no right on any actor."""

    def __init__(self, t, node):
        sagas.worker(t, node).queue("mail", durable=True)
        node.api("PUT", "queues/%2F/till.dead", {"durable": True}, 201)
        add_user(node, "cashier", DEFAULT, "^(mail|till)$")
        self.channel = channel_of(node, "cashier")

    def next(self):
        return poll("a request waits", lambda: (got := self.channel.get("till")).name == "basic.get-ok" and got, WITHIN)

    def reply(self, held, kind, body=b"{}", **properties):
        send(self.channel, held.properties["reply_to"], kind, body, correlation_id=held.properties["correlation_id"], **properties)

    def heartbeat(self, held, body=b""):
        self.reply(held, "posthorn.heartbeat", body, reply_to="mail")
        answer = take(self.channel)
        return answer.properties["type"], json.loads(answer.body)

    def reject(self, held):
        self.channel.send("basic.reject", delivery_tag=held.delivery_tag, requeue=False)


def test_a_cancelled_run_waits_for_a_held_attempt_that_has_timed_out(t):
    node = served(t)
    worker = till(t, node)
    observer = sagas.worker(t, node)
    start(node, "slow", "till", attempts=2, heartbeatTimeout=50)
    held = worker.next()
    worker.heartbeat(held)
    poll("the retry waits", lambda: observer.count("till")[0] == 1, WITHIN)
    cancel(node, "slow")
    poll("the retry is removed", lambda: observer.count("till")[0] == 0, WITHIN)
    wait_for_run(node, "job/slow", "compensating")
    worker.reply(held, "Count", b'{"count": 7}')
    equal([step["result"]["body"]["count"] for step in wait_for_run(node, "job/slow", "cancelled")["late_successes"]], [7])


def test_an_amqp_worker_sends_heartbeats(t):
    node = served(t)
    worker = till(t, node)
    start(node, "silent", "till", attempts=2, heartbeatTimeout=50)
    first = worker.next()
    equal(first.properties["headers"]["x-heartbeat-timeout"].value, 50)
    equal(worker.heartbeat(first, b'{"row": 7}'), ("posthorn.continue", {"row": 7}))
    second = worker.next()
    equal(worker.heartbeat(first, b'{"row": 8}')[0], "posthorn.stop")
    equal(worker.heartbeat(second), ("posthorn.continue", {"row": 7}))
    fails_with(node, "silent", "no heartbeat for 50 ms")
    equal(wait_for_progress(node, "silent", {"row": 7})["attempt"], 2)

    start(node, "cancelled", "till")
    held = worker.next()
    equal(worker.heartbeat(held), ("posthorn.continue", None))
    cancel(node, "cancelled")
    poll("the worker learns of the cancellation", lambda: worker.heartbeat(held)[0] == "posthorn.stop", WITHIN)
    worker.reject(held)
    equal(wait_for_run(node, "job/cancelled", "cancelled")["unknown_outcomes"], [])

    start(node, "garbage", "till", attempts=1)
    equal(worker.heartbeat(worker.next(), b"\xff{")[0], "posthorn.stop")
    fails_with(node, "garbage", "must be JSON")
    start(node, "unserved", "till", attempts=1, timeout=50)
    wait_for_run(node, "job/unserved", "failed")


def test_an_amqp_worker_gets_only_the_calls_that_have_permits(t):
    node = served(t)
    worker = till(t, node)
    node.api("PUT", "call-limits/bank", {"at_once": 1}, 201)
    for waiting, name in enumerate("abc"):
        start(node, name, "till", limit="bank")
        wait_for_limit(node, "bank", 1, waiting)
    cancel(node, "b")
    wait_for_run(node, "job/b", "cancelled")
    wait_for_limit(node, "bank", 1, 1)
    node.kill()
    node.start(WITHIN)
    worker.channel = channel_of(node, "cashier")
    worker.reject(worker.next())
    for name in "ca":
        held = worker.next()
        equal((json.loads(held.body), worker.channel.get("till").name), ({"by": name}, "basic.get-empty"))
        worker.reply(held, "Count")
        wait_for_run(node, f"job/{name}", "completed")
    wait_for_limit(node, "bank", 0, 0)


def test_heartbeats_extend_an_attempt(t):
    node = served(t)
    worker = till(t, node)
    rehearsal(t, node, "thread", "busy", attempts=1, heartbeatTimeout=3000)
    start(node, "consumer", "till", attempts=1, heartbeatTimeout=3000)
    held = worker.next()

    def last_times():
        equal(worker.heartbeat(held, b'"busy"')[0], "posthorn.continue")
        return [wait_for_progress(node, name, "busy")["at"] for name in ("thread", "consumer")]
    first = max(last_times())
    poll("both attempts outlive their heartbeat timeout", lambda: min(last_times()) > first + 3200, WITHIN, 0.2)
