"""A C++ worker and one node: docs/services/cpp.md."""
import json
import os
import pathlib

from applications import GUEST, call
from cpp_worker import cpp_worker
from harness import equal, poll, require
from kafka_stage import one_node
from worker_client import body, caller
from worker_rights import add_user

WITHIN = 60


def start_request(client, actor, message_type, **fields):
    return client.start("request", to=actor, type=message_type, body=body(fields), within=0)


def test_a_worker_reconnects_and_its_actors_go_on(t):
    node = t.node()
    worker = cpp_worker(t, node).serving()
    for _ in range(2):
        equal(call(node, "tally/a/Add", {"number": 5}, key="once", user=GUEST).body, {"count": 1, "sum": 5})
    kept = caller(t, node).request("tally/a", "Keep", {"key": [255, 37]})
    node.kill()
    node.start()
    client = caller(t, node)
    equal(client.request("tally/a", "Add", {"number": 2}), {"count": 2, "sum": 7})
    equal(client.request("tally/a", "Keep", {"key": [255, 37]}), kept)
    other = client.request("tally/a", "Keep", {"key": [0]})
    equal(other["keys"], [[0], [255, 37]])
    require(other["text"] != kept["text"], "each message has its own idempotency key")
    equal(worker.terminate(), 0)


def test_a_stopping_worker_finishes_its_turn(t):
    s = one_node(t)
    worker, client, file = cpp_worker(t, s.node).serving(), caller(t, s.node), pathlib.Path(t.directory).resolve() / "go"
    held = start_request(client, "tally/a", "Hold", file=str(file))
    worker.wait_for("holding")
    worker.process.terminate()
    poll("the worker drains", lambda: s.api("GET", "workers")[0]["state"] == "draining", WITHIN)
    client.tell("tally/b", "Add")
    file.touch()
    equal(json.loads(client.reply(held)["body"])["count"], 1)
    worker.finish()
    worker.start()
    equal(client.request("tally/b", "Add")["count"], 2)


def test_an_endless_loop_costs_only_its_worker(t):
    """An operator aborts the turn. `--rounds 2` waits 30 s for its timeout instead."""
    s = one_node(t)
    worker, client = cpp_worker(t, s.node, 500).serving(), caller(t, s.node)
    spinning = start_request(client, "tally/a", "Spin")
    worker.wait_for("spinning")
    equal(client.request("tally/b", "Add")["count"], 1)
    if t.rounds(1) > 1:
        require(b"has not ended within 30000 ms" in client.reply(spinning, WITHIN)["body"], "the turn times out")
    else:
        done = t.posthorn("actors", "restart", "/actors/tally/a", "--url", f"http://127.0.0.1:{s.node.http_port}")
        equal(done.returncode, 0, done.stderr)
    equal(worker.process.wait(WITHIN), os.EX_SOFTWARE)
    require("the handler of 'tally/a' was aborted" in worker.output(), worker.output())
    worker.start()
    equal(client.request("tally/b", "Add")["count"], 2)


def test_a_migration_counts_only_with_a_turn(t):
    """Version 1 multiplies the sum by 10."""
    s = one_node(t)
    cpp_worker(t, s.node).serving()
    client, first = caller(t, s.node), s.api("GET", "workers")[0]["release"]
    for name in "ab":
        client.request(f"tally/{name}", "Add", {"number": 3})
    cpp_worker(t, s.node, 0, 1).serving()
    poll("a query sees the migrated state", lambda: client.request("tally/a", "Look")["sum"] == 30, WITHIN)
    equal([client.request("tally/b", "Add", {"number": 1})["sum"] for _ in range(2)], [31, 32])
    done = t.posthorn("services", "use", "tallies", first, "--url", f"http://127.0.0.1:{s.node.http_port}")
    equal(done.returncode, 0, done.stderr)
    poll("the rollback is in force", lambda: client.request("tally/a", "Look")["sum"] == 3, WITHIN)
    equal(client.request("tally/a", "Add", {"number": 1})["sum"], 4)


def test_a_refused_worker_exits_with_the_reason(t):
    s = one_node(t)
    add_user(s, "mailer", "^mail")
    for login, reason in (("mailer:wrong-secret", "the login was refused"), ("mailer:secret", "'tally/'")):
        worker = cpp_worker(t, s.node, login=login)
        equal(worker.process.wait(WITHIN), 1)
        require(reason in worker.output() and "secret" not in worker.output(), worker.output())
    equal(s.api("GET", "services"), [])


def test_each_effect_needs_write_on_its_target(t):
    s = one_node(t)
    add_user(s, "clerk", "^(open|pool/)$", configure="^tally/")
    channel = s.node.connect().channel()
    for name in ("open", "closed"):
        channel.call("queue.declare", queue=name, durable=True)
    cpp_worker(t, s.node, login="clerk:secret").serving()
    client, sends = caller(t, s.node), ("send", "post", "ask", "reply")
    refused = [*((how, to) for how in sends for to in ("closed", "tally/other")), ("start", "card"), ("start", "pool"),
               ("publish", "amq.topic")]
    for number, (how, to) in enumerate(refused):
        reason = client.reply(start_request(client, f"tally/{number}", "Pass", how=how, to=to))["body"].decode()
        require(to in reason and "refused for user 'clerk'" in reason, f"{how}: {reason}")
        equal(client.request(f"tally/{number}", "Look")["count"], 0)
    for how in sends:
        client.request("tally/a", "Pass", {"how": how, "to": "open"})
    poll("the allowed messages arrive", lambda: channel.count("open")[0] == len(sends), WITHIN)
    equal(channel.count("closed")[0], 0)
