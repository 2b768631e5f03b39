"""Starts, updates, resets and exports of runs over HTTP and on the command line, and the check before a deploy."""
import json
import os
import pty
import subprocess

import worker_client
from applications import GUEST, add_user, call, refused, request, wait_for_run
from cluster_harness import cluster
from harness import equal, poll, require
from service_api import command, contains
from services import require_refused
from typescript_sdk import SDK, project, url_of, worker

CART = """
import { reject, serve, signal, update, workflow } from 'posthorn';
const [add, close] = [update('add'), signal('close')];
const cart = workflow('cart', async (w, { sum = 0, padding = 0 }) => {
  w.setAttributes({ customer: 'anna' });
  await w.step('open', () => console.log(`opened ${w.id}`));
  for (let n = 0; n < padding; n++) w.run('padding', () => 'x'.repeat(2_200_000));
  w.onCancel(() => w.sleep('1h'));
  w.onUpdate(add, ({ cents }) => {
    if (cents < 0) throw reject('too little');
    return (sum += cents);
  });
  await w.signal(close);
  return sum;
});
await serve('shop', [cart]);
"""


def quick_node(t):
    node = cluster(t, 1, ("--password-hash", "sha256"), start=False)[0]
    node.is_clustered = False
    node.start()
    return node


def shop(t):
    node = quick_node(t)
    add_user(node, "app", "^cart/")
    return node, worker(t, node, CART)


def manage(node, path, body=None, user=GUEST):
    return request(node, "GET" if body is None else "POST", "/api/workflows/" + path, body, user)


def check(t, node, source, *words, login=""):
    folder = project(t)
    (folder / "app.ts").write_text(source, encoding="utf-8")
    done = subprocess.run(["node", SDK / "dist/cli/main.js", "check", *words], cwd=folder, capture_output=True, text=True, timeout=60, check=False,
                          env={**os.environ, "POSTHORN_URL": url_of(node, login)})
    return done.returncode, done.stdout + done.stderr


def test_applications_start_and_update_runs(t):
    node, _ = shop(t)
    first = {"input": {"sum": 0.30000000000000004}, "signal": {"type": "add", "body": {"cents": 0}}}
    equal(call(node, "cart/1/posthorn.start", first).body, 0.30000000000000004)
    equal([call(node, "cart/1/add", {"cents": 5}, key="k").body for _ in range(2)], [5.3, 5.3])
    refused(call(node, "cart/1/add", {"cents": -1}), 422, "too little")
    refused(call(node, "cart/1/posthorn.start"), 422, "another input")
    equal(call(node, "cart/1/posthorn.start", {"signal": {"type": "close"}}).body, {"started": False})
    equal(call(node, "cart/1/start?reuse=join").body, 5.3)
    equal([call(node, "cart/1/posthorn.start", {"reuse": "new", "signal": {"type": "close"}}, key="n").body for _ in range(2)], [{"started": True}] * 2)
    equal(call(node, "cart/1/start").body, 0)

    for body, reason in (({"reuse": "always"}, "join, refuse or new"), ({"inptu": {}}, "inptu"), ({"signal": "close"}, "'signal' must"),
                         ({"signal": {"type": "close", "bdoy": {}}}, "'signal' must"), ({"signal": {"type": "posthorn.terminate"}}, "no signal or update")):
        refused(call(node, "cart/2/posthorn.start", body), 400, reason)
    for path, status, reason in (("start?reuse=no", 400, "'reuse'"), ("add?reuse=new", 400, "'reuse'"), ("add", 422, "there is no run"),
                                 ("posthorn.reset", 404, "does not handle"), ("posthorn.history", 404, "does not handle")):
        refused(call(node, "cart/2/" + path), status, reason)

    equal([(each["input"], each["signals"], each["updates"]) for each in node.api("GET", "actors/kinds")], [("start", ["close"], ["add"])])
    start = request(node, "GET", "/actors/openapi.json").body["paths"]["/actors/cart/{id}/posthorn.start"]["post"]
    signals = start["requestBody"]["content"]["application/json"]["schema"]["properties"]["signal"]["oneOf"]
    equal([each["properties"]["type"]["const"] for each in signals], ["add", "close"])


def test_the_command_line_starts_updates_and_resets_a_run(t):
    node, served = shop(t)

    def workflows(*words, code=0):
        return command(t, node, "workflows", *words, code=code)

    def reset(stdin):
        return subprocess.run([t.suite.posthorn, "--url", f"http://127.0.0.1:{node.http_port}", "workflows", "reset", "cart/1", "--step", "1"],
                              stdin=stdin, capture_output=True, timeout=60, start_new_session=True, check=False).returncode

    equal([workflows("start", "cart/1", '{"sum": 1}') for _ in range(2)], ["cart/1 has started", "cart/1 exists already"])
    contains(workflows("start", "cart/1", code=1), "another input")
    equal(workflows("start", "cart/1", "--signal", "add", "--body", '{"cents": 2}'), "3")
    equal([workflows("update", "cart/1", "add", '{"cents": 4}', "--idempotency-key", "k") for _ in range(2)], ["7", "7"])
    contains(workflows("update", "cart/1", "add", '{"cents": -1}', code=1), "too little")
    contains(workflows("update", "cart/1", "close", code=1), "has no update 'close': it has add")
    contains(workflows("signal", "cart/1", "add", code=1), "send it as an update")
    refused(manage(node, "cart/2/update", {"type": "add"}), 404, "there is no run")
    contains(workflows("show", "cart/1"), "attribute customer=anna", "answer add", "too little")

    contains(workflows("reset", "cart/1", "--step", "1", "--dry-run"), "will be repeated", "1 function open", "delivered again: 2")
    refused(manage(node, "cart/1/reset", {"step": 1, "confirm": "stale"}), 409, "has changed")
    keyboard, terminal = pty.openpty()
    t.on_exit(lambda: (os.close(keyboard), os.close(terminal)))
    os.write(keyboard, b"\ny\n")
    equal((reset(subprocess.DEVNULL), reset(terminal), manage(node, "cart/1").body["resets"]), (1, 1, 0))
    equal(reset(terminal), 0)
    equal(workflows("update", "cart/1", "add", '{"cents": 1}'), "8")
    contains(workflows("reset", "cart/1", "--step", "2", "--yes"), "no effect will be repeated")
    equal((workflows("update", "cart/1", "add", '{"cents": 1}'), served.output().count("opened 1")), ("9", 2))
    workflows("cancel", "cart/1")
    contains(workflows("show", "cart/1"), "cleaning up", "resets 2")
    contains(node.log(), 'cart/1/reset: 200 {"step":2,"confirm":')


def test_a_check_reads_a_cluster_or_an_export_and_deploys_nothing(t):
    node, served = shop(t)
    for name, fields in (("1", {"padding": 2}), ("2", {}), ("ended", {})):
        equal(call(node, f"cart/{name}/posthorn.start", {"input": fields, "signal": {"type": "add", "body": {"cents": 1}}}).body, 1)
    call(node, "cart/ended/close")
    wait_for_run(node, "cart/ended", "completed")
    served.kill()
    equal(check(t, node, CART + "console.log('served');"), (0, "service shop\n2 passed, 0 would stop, 0 not checked\n"))
    add_user(node, "clerk", "", "^cart/2?$", "monitoring")
    code, output = check(t, node, CART, login="clerk:secret")
    equal(code, 1)
    contains(output, "cart/1 was not checked", "1 passed")
    contains(command(t, node, "--user", "clerk", "--password", "secret", "workflows", "export", "--open", code=1), "1 of 2 runs could not be read")

    text = t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", "workflows", "export", "--open").stdout
    equal([json.loads(line).get("name") for line in text.splitlines()], ["cart/1", "cart/1", "cart/2", None])
    equal([manage(node, f"cart/{name}/export?only=open").body for name in ("ended", "unknown")], [{"exported": 0}] * 2)
    file = served.folder / "runs.jsonl"
    file.write_text(text + command(t, node, "workflows", "export", "cart/ended").replace(' {"exported"', '\n{"exported"'), encoding="utf-8")
    code, output = check(t, node, CART.replace("'open'", "'begin'"), "--runs", file)
    equal(code, 1)
    contains(output, "cart/2 would stop: its history has function 'open'", "app.ts:6", "0 passed, 3 would stop")
    equal(check(t, node, ""), (1, "posthorn: 'app.ts' ended without a call of serve()\n"))
    equal(len(node.api("GET", "services/shop")["releases"]), 1)


def test_manifests_and_permissions(t):
    node = quick_node(t)
    manifest, workflow = worker_client.manifest, worker_client.workflow
    for kind, reason in ((workflow("cart", "add", updates={"add": {}}), "both a signal and an update"), (workflow("cart", updates={"progress": {}}), "reserved"),
                         (workflow("cart", options={"reuse": "no"}), "'join', 'refuse' or 'new'"),
                         (worker_client.actor("cart", "a", updates={"b": {}}), "only a workflow"),
                         (worker_client.actor("cart", "a", options={"reuse": "new"}), "only a workflow")):
        require_refused(t, node, manifest("shop", kind), reason)
    add_user(node, "app", "^cart/")
    add_user(node, "writer", ".*", "", "management")
    add_user(node, "reader", "", ".*", "management")
    node.api("PUT", "permissions/%2F/app", {"configure": "^cart/", "write": "^(cart/.*|vault)$", "read": "^cart/"}, 204)
    release = manifest("shop", workflow("cart", updates={"add": {}}, options={"reuse": "new"}))
    worker_client.worker(t, node, release).close()
    node.kill()
    node.start()
    served = worker_client.worker(t, node, release, user="app", password="secret")
    equal(served.welcome["features"], ["workflow-controls", "activities", "capnp-kinds", "warnings", "live", "release-0.5", "deadlines"])

    # Write permission on the name "vault" does not cover the runs "vault/ID".
    worker_client.caller(t, node).tell("cart/1", "start")
    served.result(served.expect("task"), verdict="waiting", entries=[{"e": "started", "step": 1, "kind": "child", "name": "vault", "type": "start", "body": b"{}"}])
    poll("the run stops", lambda: "write access to 'vault/'" in str(manage(node, "cart/1").body))
    served.close()
    for user, allowed in (("app", "start"), ("writer", "start"), ("reader", "history")):
        client = worker_client.caller(t, node, user=user, password="secret")
        for verb in ("start", "history", "reset"):
            reply = client.call("request", to="cart/2", type="posthorn." + verb, body=b"{}", within=0)
            equal(reply.get("error"), None if verb == allowed else "forbidden", f"{verb} by {user}")
    for user, path, body in (("writer", "export", None), ("writer", "reset", {"step": 1}), ("reader", "reset", {"step": 1}), ("reader", "start", {}),
                             ("reader", "update", {"type": "add"})):
        require(manage(node, "cart/2/" + path, body, user + ":secret").status in (401, 403), f"{path} by {user}")


def test_a_number_reaches_a_run_with_all_its_digits(t):
    node, _ = shop(t)
    numbers = [f"{n}.123456789012345678" for n in range(4)]
    fields = ['{"cents": 1, "rate": %s}' % number for number in numbers]
    command(t, node, "workflows", "start", "cart/1", fields[0])
    command(t, node, "workflows", "update", "cart/1", "add", fields[1])
    command(t, node, "actors", "ask", "cart/1", "add", fields[2])
    command(t, node, "workflows", "signal", "cart/1", "close", fields[3])
    equal(call(node, "cart/1/start?reuse=join").body, 2)
    contains(command(t, node, "workflows", "export", "cart/1"), *numbers)
    schedule = b'{"every": 60000, "workflow": "cart", "input": %s}' % fields[0].encode()
    refused(request(node, "PUT", "/api/schedules/daily", schedule, GUEST), 400, "write it as a string")
