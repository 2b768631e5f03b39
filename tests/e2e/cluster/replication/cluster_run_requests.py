"""Starts, resets and exports of runs through any node of a cluster, and beside a member of an earlier release."""
import json

from applications import WITHIN, call, refused, wait_for_run
from cluster_applications import theatre_and_broker
from cluster_workflows import booking_nodes
from harness import equal, poll
from older_release import upgrade
from run_requests import manage
from turn_ledger import ledger_node


def test_a_node_without_the_workflow_starts_resets_and_exports_its_runs(t):
    broker = theatre_and_broker(t)[2]
    refused(call(broker, "booking/a/posthorn.start", {"input": {"seats": "two"}}), 400, "'seats'")
    for name in "abcd":
        equal(manage(broker, f"booking/{name}/start", {"input": {"show": name, "seats": 2}}).body, {"started": True})
        wait_for_run(broker, "booking/" + name, "running", "signal")
    refused(call(broker, "booking/a/Book?reuse=refuse", {"show": "b"}), 422, "another input")
    plan = manage(broker, "booking/a/reset", {"step": 1}).body
    equal((plan["done"], manage(broker, "booking/a/reset", {"step": 1, "confirm": plan["token"]}).body["done"]), (False, True))
    done = t.posthorn("--url", f"http://127.0.0.1:{broker.http_port}", "workflows", "export", "--open")
    equal((done.stderr, json.loads(done.stdout.splitlines()[-1])), ("", {"exported": 4}))


def test_each_member_starts_runs_through_an_upgrade(t, older):
    new, *others = group = booking_nodes(t, 3, older=older)
    upgrade(t, group, new, ledger_node(t))
    for node in group:
        poll(f"{node} starts a run", lambda node=node: manage(node, "booking/3/start", {}).status == 200, WITHIN)
    poll("an ordinary start works", lambda: call(new, "booking/2/Add?wait=0", user="guest:guest").status == 202, WITHIN)
    for node in others:
        upgrade(t, group, node, ledger_node(t))
    poll("the start works", lambda: manage(new, "booking/1/start", {}).status == 200, WITHIN)
