"""`posthorn support-bundle`: docs/operating/support-bundle.md."""
import http.server
import json
import os
import pathlib
import tarfile
import threading
import tomllib

from clocks import DISTANT_CRON
from cluster_harness import cluster, write_secret
from harness import equal, poll, require
from management import door
from service_api import contains, request
from supervised_processes import IDLE, configure, table
from typescript_sdk import worker

PIN = 7340981265530912
FAILING = """
import { actor, serve, workflow } from 'posthorn';
const card = actor('card', { state: { name: 'PLANTED-default' }, on: {
  keep: (turn, m) => (turn.state.name = m.name),
  fail(turn, m) { throw new Error(`invalid ${m.name}`); },
} });
const order = workflow('order', async (w, input) => {
  w.setAttributes({ name: 'PLANTED-attribute' });
  await w.step('charge', () => 'PLANTED-result');
  throw new TypeError(`invalid ${input.name}`);
});
await serve('shop', [card, order], { release: 'r1' });
"""


def bundle(t, *words, code=0):
    """Returns the content of each file."""
    path = pathlib.Path(t.directory, "bundle.tar.gz")
    path.unlink(missing_ok=True)
    done = t.posthorn("support-bundle", str(path), "--timeout", "40", *words, timeout=120)
    equal(done.returncode, code, done.stderr)
    equal(path.stat().st_mode & 0o777, 0o600)
    with tarfile.open(path, "r:gz") as archive:
        return {each.name.removeprefix("posthorn-support/"): archive.extractfile(each).read().decode() for each in archive}


def missing_in(files):
    return json.loads(files["manifest.json"])["missing"]


def files_with(files, *secrets):
    return [(name, secret) for name, text in files.items() for secret in secrets if secret in text]


def node_with_secrets(t, key_file):
    other = f"127.0.0.1:{t.node('other').http_port}"
    settings = f"""
        node.name = "mq"
        amqp.heartbeat = 17
        store.key_command = "cat {key_file} # PLANTED-command"
        stomp = {{default_user = "guest", default_pass = "PLANTED-stomp"}}
        otlp.endpoint = "http://{other}/PLANTED-collector"
    """
    process = table("idle", IDLE + " # PLANTED-argument", environment={"TOKEN": "PLANTED-environment"})
    return t.node(options=["--config", configure(t, settings, process)])


def plant_in_broker(t, node):
    api, data = door(node), {"name": "PLANTED-value", "pin": PIN}
    api.ask("PUT", "users/anna", {"password": "PLANTED-password", "tags": "monitoring"}, 201)
    equal(request(node.http_port, "/api/whoami", login="PLANTED-as-user:x")[0], 401)
    api.ask("PUT", "vhosts/shop", {"description": "PLANTED-description"}, 201)
    api.ask("PUT", "queues/%2F/orders", {"durable": True, "arguments": {"x-max-length": 77, **data}}, 201)
    api.ask("PUT", "global-parameters/token", {"value": data}, 201)
    uri = f"amqp://anna:PLANTED-uri@127.0.0.1:{node.port}"
    api.ask("PUT", "parameters/shovel/%2F/out", {"value": {"src-uri": uri, "src-queue": "a", "dest-uri": uri, "dest-queue": "b"}}, 201)
    api.ask("PUT", "parameters/federation-upstream/%2F/up", {"value": {"uri": uri}}, 201)
    api.ask("PUT", "policies/%2F/federated", {"pattern": "^orders$", "definition": {"federation-upstream": "up"}}, 201)
    client = node.connect(capabilities=data)
    t.on_exit(client.drop)
    channel = client.channel()
    for key in ("orders", "nowhere"):
        channel.publish("", key, b"PLANTED-body", headers=data)
    channel.count("orders")


def plant_in_service(t, node):
    worker(t, node, FAILING)
    equal(request(node.http_port, "/actors/card/1/keep", {"name": "PLANTED-state"})[0], 200)
    for path in ("card/2/fail", "order/1/start"):
        equal(request(node.http_port, f"/actors/{path}?wait=0", {"name": "QUOTED-in-error"})[0], 202)
    for name, value in (("a", PIN), ("b", {"name": "PLANTED-input"})):
        door(node).ask("PUT", "schedules/" + name, {"cron": DISTANT_CRON, "workflow": "order", "input": value}, 201)
    job = {"action": "cancel", "filter": {"workflow": "order", "attributes": {"name": "PLANTED-filter"}}}
    contains(request(node.http_port, "/api/jobs", job)[1], "id")
    poll("both errors are problems", lambda: sum("QUOTED" in one["reason"] for one in door(node).ask("GET", "problems")) >= 2, 60)


def test_it_has_the_state_of_a_node_but_no_secret(t):
    key_file = pathlib.Path(write_secret(t.directory))
    node = node_with_secrets(t, key_file)
    plant_in_broker(t, node)
    plant_in_service(t, node)
    token = json.loads(pathlib.Path(node.data_dir, "admin-token").read_text(encoding="utf-8"))["token"]
    secrets = ("PLANTED", str(PIN), token, key_file.read_text(encoding="utf-8").strip(), door(node).ask("GET", "users/anna")["password_hash"])

    files = bundle(t, "--data-dir", node.data_dir)
    equal((files_with(files, "QUOTED", *secrets), missing_in(files)), ([], {}))
    settings = tomllib.loads(files["nodes/1-mq/settings.toml"])
    equal((settings["amqp"]["heartbeat"], settings["workers"]["process"][0]["name"]), (17, "idle"))
    equal(settings["web_mqtt"]["ws_path"], "/ws", "a built-in default")
    for name, text in (("queues.json", '"x-max-length":77'), ("problems.json", "workflow_stopped"), ("workers.json", '"release":"r1"'),
                       ("links.json", '"out"'), ("connections.json", '"product":"e2e"'), ("data-directory.json", "data.mdb"),
                       ("nodes/1-mq/events.json", "node_started"), ("nodes/1-mq/metrics.txt", "posthorn_problems")):
        contains(files[name], text)

    files = bundle(t, "--data-dir", node.data_dir, "--error-texts")
    contains(files["problems.json"], "invalid QUOTED-in-error")
    equal(files_with(files, *secrets), [])

    files = bundle(t, "--url", f"http://127.0.0.1:{node.http_port}", "--user", "anna", "--password", "PLANTED-password")
    contains(missing_in(files), "nodes/1-mq/settings.toml")
    require("problems.json" in files and not files_with(files, *secrets), "a monitoring user gets the rest")


def test_the_defaults_and_settings_of_a_program_are_omitted(t):
    settings = b'[otlp]\nendpoint = "http://localhost/PLANTED"  # default\n[app]\ntoken = "PLANTED"  # default\n'

    class program(http.server.SimpleHTTPRequestHandler):
        def do_GET(self):
            self.send_response_only(200)
            self.end_headers()
            self.wfile.write(settings if self.path == "/api/config/effective" else b'{"node": "mq"}')

    server = http.server.HTTPServer(("127.0.0.1", 0), program)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    t.on_exit(server.shutdown)
    files = bundle(t, "--url", f"http://127.0.0.1:{server.server_port}")
    equal(tomllib.loads(files["nodes/1-mq/settings.toml"]), {"otlp": {"endpoint": "(omitted)"}, "app": {"token": "(omitted)"}})


def test_it_records_what_it_could_not_get(t):
    node = t.node()
    url = f"http://127.0.0.1:{node.http_port}"
    contains(missing_in(bundle(t, "--url", url, "--password", "wrong", code=1))["problems.json"], "rejects the login")
    for name, reason in (("bundle.tar.gz", "already exists"), ("none/bundle.tar.gz", "cannot write")):
        done = t.posthorn("--url", url, "support-bundle", os.path.join(t.directory, name))
        require(done.returncode == 1 and reason in done.stderr, done.stderr)
    node.terminate()
    pathlib.Path(node.data_dir, "last-error.txt").write_text("QUOTED\n", encoding="utf-8")
    files = bundle(t, "--data-dir", node.data_dir, code=69)
    equal(sorted(files), ["data-directory.json", "machine.json", "manifest.json"])
    contains(missing_in(files)["problems.json"], "is down")
    contains(files["data-directory.json"], "data.mdb", '"last_error":"(omitted)"')


def test_one_member_collects_from_all_that_run(t):
    mq1, mq2, mq3 = cluster(t)
    mq3.kill()
    mq1.wait_down(mq3)
    files = poll("the second node responds in time",
                 lambda: len(missing_in(found := bundle(t, "--data-dir", mq1.data_dir))) == 5 and found, 120)
    equal({os.path.dirname(name) for name in missing_in(files)}, {"nodes/3-mq3"})
    equal(tomllib.loads(files["nodes/2-mq2/settings.toml"])["node"]["name"], mq2.name)
    contains(files["nodes/2-mq2/metrics.txt"], "posthorn_problems")
    contains(json.loads(files["manifest.json"])["incomplete"]["queues.json"], mq3.name)
    equal(files_with(files, pathlib.Path(mq1.secret_file).read_text(encoding="utf-8").strip()), [])
    mq2.kill()
    poll("the majority is lost", lambda: "no_majority" in str(mq1.api("GET", "problems")), 60)
    contains(bundle(t, "--data-dir", mq1.data_dir)["problems.json"], "no_majority")
