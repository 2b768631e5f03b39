"""Searches for runs, and jobs on them, over HTTP and on the command line: docs/services/workflow-search.md."""
import json
import os
import pathlib
import pty
import re
import subprocess

from cluster_harness import write_secret
from harness import equal, poll, require
from service_api import command, contains, request
from typescript_sdk import worker
from worker_client import body, caller

ORDERS = """
import { actor, serve, signal, workflow } from 'posthorn';
const note = signal('note');
const order = workflow('order', async (w, attributes) => {
  for (let notes = 0; ; notes++) {
    w.setAttributes({ ...attributes, notes: `${notes}` });
    await w.signal(note);
  }
});
await serve('shop', [order, actor('stock', { state: {}, on: { add() {} } })], { release: '1', shards: 3 });
"""
ALL = {"workflow": "order"}
NOTE = {"action": "signal", "filter": ALL, "signal": {"type": "note"}}


def count_of(node, query, login="guest:guest"):
    return request(node.http_port, "/api/runs/count?workflow=order&" + query, login=login)[1].get("count")


def names_of(node, query="", login="guest:guest"):
    return [run["name"] for run in request(node.http_port, "/api/runs?workflow=order&" + query, login=login)[1]["runs"]]


def start_orders(t, node, ids, customer):
    client = caller(t, node)
    for call in [client.start("send", to=f"order/{each}", type="start", body=body({"customer": customer})) for each in ids]:
        equal(client.reply(call).get("error"), None)
    poll("the runs are found", lambda: (count_of(node, "attribute.customer=" + customer) or 0) >= len(ids), 60)


def outcome_of(node, job_id):
    poll("the job ends", lambda: request(node.http_port, "/api/jobs/" + job_id)[1].get("ended_at"), 90)
    job = request(node.http_port, "/api/jobs/" + job_id)[1]
    return [job[key] for key in ("state", "matched", "done", "refused", "unanswered")]


def answered(t, node, answer, *words):
    """Runs a command at a terminal, and returns its exit code and its question."""
    keyboard, terminal = pty.openpty()
    t.on_exit(lambda: (os.close(keyboard), os.close(terminal)))
    os.write(keyboard, answer)
    done = subprocess.run([t.suite.posthornd.removesuffix("d"), "--url", f"http://127.0.0.1:{node.http_port}", *words],
                          stdin=terminal, capture_output=True, text=True, timeout=60, check=False)
    return done.returncode, done.stderr.split(" [y/N]")[0]


def test_the_command_line_finds_runs_and_asks_before_a_job(t):
    node = t.node()
    worker(t, node, ORDERS)
    start_orders(t, node, "ab", "anna")
    start_orders(t, node, range(100), "ben")
    of_anna = ["order", "--where", "customer=anna"]
    contains(command(t, node, "workflows", "search", *of_anna, "--started-from", "1h"), "order/a running", "customer=anna notes=0")
    equal(json.loads(command(t, node, "workflows", "search", *of_anna, "--state", "running", "--json"))["examined"], 3)
    contains(command(t, node, "jobs", "cancel", *of_anna, code=1), "2 runs match.", "add --yes")
    equal(answered(t, node, b"\n", "jobs", "cancel", *of_anna), (1, "2 runs match. Do you want to cancel all of them?"))
    equal(request(node.http_port, "/api/jobs")[1]["jobs"], [])
    equal(answered(t, node, b"y\n", "jobs", "cancel", *of_anna, "--reason", "fraud")[0], 0)
    contains(command(t, node, "workflows", "show", "order/a"), "cancelled: fraud")
    for _ in range(2):
        contains(command(t, node, "jobs", "signal", "order", "note", "--id", "once", "--yes", code=1),
                 "done: 102 matched, 100 done, 2 refused", "the run has ended: order/")
    contains(command(t, node, "workflows", "count", "order", "--where", "notes=1"), "100 runs match")
    contains(command(t, node, "jobs", "retry", "order", "--id", "once", "--yes", code=1), "a different job has the id")
    command(t, node, "jobs", "terminate", "order", "--state", "running,compensating", "--yes")
    equal(count_of(node, "state=terminated"), 100)
    cursor = command(t, node, "jobs", "list", "--count", "1").split()[-1]
    equal(re.findall(r"(\w+) order guest", command(t, node, "jobs", "list", "--after", cursor)), ["signal", "cancel"])
    contains(str(node.http_get("/metrics")), 'posthorn_workflow_job_runs_total{outcome="refused"} 2', "posthorn_workflow_search_rows_total")
    contains(node.log_tail(200), "POST /api/jobs", "job 'once' created by user 'guest' to signal runs of 'order'")


def test_bad_requests_are_explained(t):
    node = t.node()
    worker(t, node, ORDERS)
    start_orders(t, node, "a", "anna")
    for query in ("state=stopped", "state=", "customer=anna", "attribute.=x", "attribute.a=%ff", "attribute.a=1&attribute.a=2", "after=order/a",
                  "after=s" + "A" * 999, "after=eAAAAAAAAAAAA", "count=0", "started_from=today", "started_after=1", "ended_before=-1"):
        equal(request(node.http_port, "/api/runs?workflow=order&" + query)[0], 400, query)
    equal([request(node.http_port, "/api/" + path)[0] for path in ("runs", "runs?workflow=stock", "runs?workflow=none", "jobs/x")], [400, 400, 404, 404])
    for wrong in ({"action": "cancel"}, {"action": "skip"}, {"signal": {"type": "start"}}, {"signal": {"type": "posthorn.cancel"}}, {"id": "a/b"},
                  {"id": ".."}, {"reason": "why"}, {"filter": None}, {"filter": {**ALL, "state": "failed"}}, {"filter": {**ALL, "attributes": {"a": None}}}):
        equal(request(node.http_port, "/api/jobs", {**NOTE, **wrong})[0], 400, str(wrong))
    schemas = request(node.http_port, "/actors/openapi.json")[1]["components"]["schemas"]
    equal({*request(node.http_port, "/api/jobs", {**NOTE, "id": "a." * 64})[1], "reason"}, set(schemas["Job"]["properties"]))
    equal(outcome_of(node, "a." * 64), ["done", 1, 1, 0, 0])


def test_a_job_has_the_permissions_of_its_user(t):
    node = t.node()
    worker(t, node, ORDERS)
    start_orders(t, node, ["own", "other", "hidden"], "anna")
    for name, write, read in (("app", "^order/own$", "^(?!order/hidden)"), ("outsider", "", "")):
        command(t, node, "add_user", name, "secret")
        command(t, node, "set_permissions", name, "", write, read)
    equal((sorted(names_of(node, login="app:secret")), count_of(node, "", "app:secret")), (["order/other", "order/own"], 2))
    equal(request(node.http_port, "/api/runs?workflow=order", login="outsider:secret")[0], 403)
    equal(request(node.http_port, "/api/jobs", {"action": "cancel", "filter": ALL}, "app:secret")[0], 403)
    job_id = request(node.http_port, "/api/jobs", NOTE, "app:secret")[1]["id"]
    equal((outcome_of(node, job_id), names_of(node, "attribute.notes=1")), (["done", 2, 1, 1, 0], ["order/own"]))
    for login, status, listed in (("app:secret", 200, 1), ("outsider:secret", 404, 0)):
        equal(request(node.http_port, f"/api/jobs/{job_id}/stop", {}, login)[0], status)
        equal(len(request(node.http_port, "/api/jobs", login=login)[1]["jobs"]), listed)


def test_runs_are_found_after_encryption_is_enabled(t):
    node = t.node()
    first = worker(t, node, ORDERS)
    start_orders(t, node, ["clear"], "CLEAR-MARKER")
    first.kill()
    node.terminate()
    node.environment["POSTHORN_STORE_KEY_FILE"] = write_secret(os.path.join(t.directory, "master"))
    node.start()
    worker(t, node, ORDERS)
    start_orders(t, node, ["hashed"], "SECRET-MARKER")
    equal(names_of(node, "attribute.notes=0"), ["order/hashed", "order/clear"])
    job = request(node.http_port, "/api/jobs", {**NOTE, "filter": {**ALL, "attributes": {"customer": "SECRET-MARKER"}}})[1]
    equal(outcome_of(node, job["id"]), ["done", 1, 1, 0, 0])
    node.terminate()
    stored = b"".join(path.read_bytes() for path in pathlib.Path(node.data_dir).rglob("*") if path.is_file())
    require(b"CLEAR-MARKER" in stored and b"SECRET-MARKER" not in stored, "only the earlier attribute is readable")
    equal(t.posthorn("verify", node.data_dir).returncode, 0)
