"""Cancelled calls of AMQP workers, and an operator's commands for compensations, with the workflow `sale` of tests/theatre_node."""
import json

from applications import GUEST, WITHIN, call, count_of, theatre, wait_for_run, workflows
from harness import equal, poll, require
from pairs import own_problems

SALES = {"THEATRE_SALES": "1"}


def worker(t, node):
    connection = node.connect()
    t.on_exit(connection.drop)
    channel = connection.channel()
    channel.queue("till", durable=True, arguments={
        "x-queue-type": "quorum", "x-overflow": "reject-publish", "x-dead-letter-strategy": "at-least-once",
        "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "till/0"})
    channel.call("confirm.select")
    return channel


def sell(node, name):
    equal(call(node, f"sale/{name}/Book?wait=0", {"show": name}, user=GUEST).status, 202)
    wait_for_run(node, f"sale/{name}", "running", "call")


def cancel(node, name):
    node.api("POST", f"workflows/sale/{name}/cancel", {}, 204)


def check_cancelled_calls_leave_the_queue(t, node, kill_and_start):
    channel = worker(t, node)
    channel.call("basic.qos", prefetch_count=3)
    channel.consume("till")
    backlog = [f"b{n}" for n in range(10)]
    for name in ("answered", "requeued", "lost", "wanted", *backlog):
        sell(node, name)
    answered, requeued, _ = channel.deliveries(3, WITHIN)
    for name in ("answered", "requeued", "lost", *backlog):
        cancel(node, name)
    for name in backlog:
        wait_for_run(node, f"sale/{name}", "cancelled")
    equal([count_of(node, name) for name in ("answered", "requeued", "lost", "b0")], [0, 0, 0, 1])

    channel.send("basic.reject", delivery_tag=requeued.delivery_tag, requeue=True)
    equal(json.loads(channel.deliveries(1, WITHIN)[0].body), {"by": "wanted"})
    wait_for_run(node, "sale/requeued", "cancelled")
    channel.publish("", answered.properties["reply_to"], b'{"count": 7}', correlation_id=answered.properties["correlation_id"], delivery_mode=2)
    channel.confirm(timeout=WITHIN)
    equal([step["result"]["body"]["count"] for step in wait_for_run(node, "sale/answered", "cancelled")["late_successes"]], [7])

    kill_and_start()
    equal([step["name"] for step in wait_for_run(node, "sale/lost", "cancelled")["unknown_outcomes"]], ["till"])
    channel = worker(t, node)
    poll("only the wanted call is left", lambda: channel.count("till")[0] == 1, WITHIN)
    equal(json.loads(channel.get("till").body), {"by": "wanted"})


def test_cancelled_calls_leave_the_queue_of_the_workers(t):
    node = theatre(t, **SALES)
    check_cancelled_calls_leave_the_queue(t, node, lambda: (node.kill(), node.start(WITHIN)))


def check_failed_compensations_are_managed(t, node):
    worker(t, node)
    for name in "abc":
        call(node, f"counter/{name}/Close", {"closed": True})
        sell(node, name)
        cancel(node, name)
        wait_for_run(node, f"sale/{name}", "compensation_failed")

    def problems():
        return [(each["code"], each["count"]) for each in own_problems(node.api("GET", "problems"))]
    poll("the runs are the only problem", lambda: problems() == [("compensation_failed", 3)], WITHIN)
    equal(len(json.loads(workflows(node, "--json", "list", "sale", "--state", "compensation_failed"))["runs"]), 3)
    require("has failed: the counter is closed" in workflows(node, "show", "sale/a"), "the run does not name its compensation")
    poll("the letters are handled", lambda: [each["handled"] for each in node.api("GET", "queues/%2F/counter.dead/reasons")["groups"]] == [3], WITHIN)
    moved = node.api("POST", "queues/%2F/counter.dead/send-back", {})
    equal((moved["sent"], moved["kept"]), (0, 3))

    for path, body, status in (("a/skip", {"step": 1}, 409), ("a/skip", {"step": "last"}, 400), ("a/skip", {"stp": 3}, 400),
                               ("typo/skip", {}, 404), ("typo/terminate", {}, 404)):
        node.api("POST", "workflows/sale/" + path, body, status)
    call(node, "counter/a/Close", {"closed": False})
    workflows(node, "retry", "sale/a")
    workflows(node, "skip", "sale/b", "--step", "3")
    workflows(node, "terminate", "sale/c", "--reason", "refunded by hand")
    for name, state, count in (("a", "cancelled", 1), ("b", "cancelled", 0), ("c", "terminated", 0)):
        wait_for_run(node, f"sale/{name}", state)
        equal(count_of(node, name), count)
        workflows(node, "retry", f"sale/{name}", code=1)
    poll("no problem is left", lambda: not problems(), WITHIN)


def test_failed_compensations_are_retried_skipped_and_terminated(t):
    check_failed_compensations_are_managed(t, theatre(t, **SALES))
