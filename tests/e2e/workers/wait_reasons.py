"""A call that times out says why it has waited: docs/operating/workers.md."""
import base64
import pathlib
import urllib.error
import urllib.request

import python_sdk
from cluster_light_client import driver
from harness import equal, poll, require, skip
from typescript_sdk import script
from worker_client import actor, caller, manifest, worker

ACCOUNTS = manifest("shop", actor("account", "add"), shards=1)
HEADERS = {"Authorization": "Basic " + base64.b64encode(b"guest:guest").decode(), "Content-Type": "application/json"}
READY = "/api/health/checks/ready-to-serve-clients"
PYTHON_CALL = """
import posthorn
@posthorn.actor("account")
class Account:
    def add(self) -> None: ...
with posthorn.Client(timeout=2) as client:
    try:
        client.call(Account.add, "1")
    except posthorn.CallTimeoutError as error:
        print(error)
"""
TYPESCRIPT_CALL = """
import { actor, connect } from 'posthorn';
const client = await connect({ timeout: '2s' });
await client.call(actor('account', { on: { add() {} } }), '1').add().catch(error => console.log(error.message));
await client.close();
"""


def with_hanging_disk(t, node):
    """Returns a file. The node's syncs hang while it exists."""
    marker = pathlib.Path(node.directory, "disk-hangs")
    library = t.suite.native("hanging_disk.so", None, "../jitter/hanging_disk.cpp", "-shared", "-fPIC")
    node.environment.update(LD_PRELOAD=library, HANGING_DISK_FILE=str(marker))
    t.on_exit(lambda: marker.unlink(missing_ok=True))
    return marker


def every_client_says(t, node, reason):
    path = pathlib.Path(t.directory, "call.py")
    path.write_text(PYTHON_CALL, encoding="utf-8")
    programs = [python_sdk.program(t, node, path), script(t, node, TYPESCRIPT_CALL)]
    client = driver(t, [node])
    request = urllib.request.Request(f"http://127.0.0.1:{node.http_port}/actors/account/1/add?wait=1", b"{}", HEADERS)
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=30) as response:
            over_http = response.read().decode()
    except urllib.error.HTTPError as error:
        over_http = error.read().decode()
    # The light client sends a type that the kind lacks. At the head of the mailbox it would be rejected, so it asks after the HTTP call.
    client.do("ask account/1 2000")
    errors = [over_http, client.say("answer"), *(each.finish() for each in programs)]
    equal([each for each in errors if reason not in each], [], reason)


def test_a_missing_worker_and_an_alarm(t):
    node = t.node()
    worker(t, node, ACCOUNTS).close()
    every_client_says(t, node, "release '1' of the service 'shop' has no worker")
    url = ("--url", f"http://127.0.0.1:{node.http_port}")
    asked = t.posthorn(*url, "actors", "ask", "account/1", "add", "{}")
    require("has no worker" in asked.stderr, asked.stderr)
    equal(t.posthorn(*url, "alarms", "raise", "memory").returncode, 0)
    every_client_says(t, node, "low on memory")


def test_a_hanging_disk_of_a_standalone_node(t):
    if t.suite.options.across:
        raise skip("cluster_sending_away covers members")
    node = t.node(start=False)
    hangs = with_hanging_disk(t, node)
    node.start()
    worker(t, node, ACCOUNTS).close()
    client = caller(t, node)
    hangs.touch()
    send = client.start("send", to="account/1", type="add", body=b"{}")
    poll("the node is not ready", lambda: node.http_get(READY)[0] == 503, 60)
    status = t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", "status")
    require(f"hangs: a write to {node.data_dir}" in status.stdout, status.stdout + status.stderr)
    every_client_says(t, node, "hangs")
    hangs.unlink()
    equal(client.reply(send).get("error"), None)
    poll("the node is ready", lambda: node.http_get(READY)[0] == 200, 60)
