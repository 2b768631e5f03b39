"""The connection of a worker: listeners, logins, bad frames, silence and rights (docs/internals/worker-protocol.md)."""
import struct
import urllib.parse

from harness import equal, poll, require
from management import door
from token_sessions import before_expiry, counted
from tokens import Key, static_flags
from transport import authority, client_context, logged, tls_options
from worker_client import actor, body, caller, connection, encode, manifest, worker, workflow

SHOP = manifest("shop", actor("stock", "add", queries=["left"]))
ANN = {"user": "ann", "password": "a secret"}


def permit(node, configure="", write="", read=""):
    door(node).ask("PUT", "permissions/%2F/ann", {"configure": configure, "write": write, "read": read}, 204)


def node_with_ann(t, *options, **arguments):
    node = t.node(options=["--password-hash", "sha256", *options], **arguments)
    door(node).ask("PUT", "users/ann", {"password": ANN["password"], "tags": ""}, 201)
    door(node).ask("PUT", "permissions/%2F/ann", dict.fromkeys(("configure", "write", "read"), ".*"), 201)
    return node


def is_error(item, text, retry):
    require(item["t"] == "error" and text in item["text"] and item["retry"] == retry, f"expected {text!r}, retry {retry}: {item}")


def ends_with(client, text, retry=True):
    is_error(client.expect("error"), text, retry)
    client.expect("closed")


def upgrade_status(t, node, **how):
    try:
        connection(t, node, **how)
    except ConnectionError as refused:
        return str(refused)
    return "101"


def test_listeners_and_logins(t):
    root = authority(t.directory)
    node = node_with_ann(t, *tls_options(root.issue("node"), "peer", root.certificate, "--tls-login-from", "common_name"),
                         listeners=["workers", "workers-tls"])
    caller(t, node, name="shared")
    caller(t, node, node.ports["workers"], name="own", **ANN)
    caller(t, node, node.ports["workers-tls"], client_context(root, root.issue("ann")), name="certificate")
    equal({each["client_properties"]["connection_name"]: (each["user"], each["protocol"]) for each in door(node).ask("GET", "connections")},
          {"shared": ("guest", "Web SDK 1"), "own": ("ann", "Web SDK 1"), "certificate": ("ann", "Web SDK 1")})
    is_error(connection(t, node).hello(user="ann", password="hunter2"), "login was refused", False)
    logged(node, f"SDK    wss://127.0.0.1:{node.ports['workers-tls']}/ws")
    logged(node, "login refused for user 'ann'")
    require("hunter2" not in node.log_tail(200), "the log contains a password")


def test_origins_the_connection_limit_and_turning_it_off(t):
    site = "https://app.example"
    node = node_with_ann(t, "--workers-allow-origins", site, "--workers-max-connections", "1")
    require("403" in upgrade_status(t, node, origin="https://other.example"), "another origin is accepted")
    is_error(connection(t, node, origin=site).hello(), "login was refused", False)
    equal(connection(t, node, origin=site).hello(**ANN)["t"], "welcome")
    is_error(connection(t, node).hello(), "workers.max_connections (1)", True)
    require(upgrade_status(t, t.node("off", options=["--workers", "none"])) != "101", "the protocol is still served")


def test_a_token_logs_in_until_it_expires(t):
    key = Key()
    node = t.node(options=static_flags(t, key))
    ends_with(before_expiry(key, lambda token: worker(t, node, SHOP, token=token)), "has expired")


def test_a_bad_hello_is_refused_for_good_and_a_large_manifest_is_a_body(t):
    node = t.node()
    large = manifest("large", actor("large") | {"messages": {"add": {"schema": {"description": "x" * 200_000}}}})
    for fields, text in (({"t": "call"}, "must be 'hello'"), ({"user": 7}, "'user' must be a string"), ({"manifest": {}}, "service"),
                         ({"manifest": SHOP, "credit": 7}, "credit"), ({"manifest": large}, "send the manifest as a body")):
        is_error(connection(t, node).hello(**fields), text, False)
    worker(t, node, large)
    equal(connection(t, node).hello(manifest=SHOP)["t"], "welcome")


def test_a_bad_frame_closes_with_a_reason_and_loses_nothing(t):
    def framed(text):
        return struct.pack(">I", len(text)) + text

    cases = ((framed(b"[{"), "JSON is invalid"), (framed(b'[{"t":"\xff"}]'), "JSON is invalid"), (framed(b"{}"), "must be an array"),
             (framed(b"[7]"), "must be an object"), (framed(b"[" * 200 + b"]" * 200), "too deep"), (b"\xff" * 4, "too large"),
             (framed(b'[{"b":[67108864]}]'), "too large"), (framed(b'[{"b":[-1]}]'), "only sizes"),
             (framed(b'[{"b":[999]}]') + b"short", "do not add up"), (framed(b"[]") + b"\0", "do not add up"),
             (encode([{"t": "nonsense"}]), "may send only"))
    node = t.node()
    served, client = worker(t, node, SHOP), caller(t, node)
    for number, (frame, text) in enumerate(cases):
        call = client.start("request", to="stock/lamp", type="add", body=body({"n": number}), within=0)
        served.expect("task")
        served.send_bytes(frame)
        ends_with(served, text)
        served = worker(t, node, SHOP)
        task = served.expect("task")
        served.result(task, reply=task["messages"][0]["body"])
        equal(client.reply(call)["body"], body({"n": number}))
    equal(counted(node, "protocol_errors_total", "workers"), len(cases))


def test_silence_ends_a_connection_unless_the_node_debugs(t):
    limit = ["--workers-silence-timeout", "1s"]
    node, debugged = t.node(options=limit), t.node("debugged", options=[*limit, "--workers-debug", "true"])
    stopped, waiting = worker(t, debugged, manifest("shop", actor("stock", "add", options={"timeout": 50}))), caller(t, debugged)
    call = waiting.start("request", to="stock/lamp", type="add", body=b"{}", within=0)
    task = stopped.expect("task")
    alive, silent = caller(t, node), worker(t, node, SHOP)
    equal((silent.welcome["silenceMax"], stopped.welcome["silenceMax"]), (1000, 0))
    equal((silent.welcome.get("debug"), stopped.welcome.get("debug")), (None, True))
    silent.is_silent = True
    ends_with(silent, "workers.silence_timeout")
    alive.tell("stock/lamp", "add")
    stopped.result(task, reply=b"1")
    equal(waiting.reply(call)["body"], b"1")


def test_an_operator_who_closes_workers_makes_no_poison_message(t):
    node = t.node()
    served, client = worker(t, node, SHOP), caller(t, node)
    call = client.start("request", to="stock/lamp", type="add", body=b"{}", within=0)
    for _ in range(5):
        served.expect("task")
        port = served.socket.getsockname()[1]
        name = poll("the worker is listed", lambda at=port: [one["name"] for one in door(node).ask("GET", "connections") if one["peer_port"] == at])
        door(node).ask("DELETE", "connections/" + urllib.parse.quote(name[0], safe=""), status=204)
        ends_with(served, "management")
        served = worker(t, node, SHOP)
    served.result(served.expect("task"), reply=b"1")
    equal(client.reply(call)["body"], b"1")
    node.terminate()
    for each in (served, client):
        ends_with(each, "shutdown")


def test_serving_needs_rights_for_as_long_as_it_lasts(t):
    node = node_with_ann(t)
    permit(node, read="^stock/")
    is_error(connection(t, node).hello(manifest=SHOP, **ANN), "configure access to kind 'stock/'", False)
    equal(caller(t, node).call("find", kind="stock", count=1)["error"], "not_found")
    permit(node, configure="^stock/", read="^stock/")
    served = worker(t, node, SHOP, **ANN)
    permit(node, configure="^stock/")
    ends_with(served, "read access to kind 'stock/'", retry=False)


def test_an_effect_without_write_fails_its_turn(t):
    node = node_with_ann(t)
    worker(t, node, manifest("other", actor("vault", "add"), actor("ledger", "add"))).close()
    door(node).ask("PUT", "queues/%2F/jobs", {"durable": True}, 201)
    permit(node, "^stock/", "^(ledger/|amq.topic)$", "^stock/")
    door(node).ask("PUT", "topic-permissions/%2F/ann", {"exchange": "amq.topic", "write": "^stock", "read": ""}, 201)
    served, client = worker(t, node, manifest("shop", actor("stock", "add", options={"attempts": 1})), **ANN), caller(t, node)

    def reply_after(*effects):
        call = client.start("request", to="stock/lamp", type="add", body=b"{}", within=0)
        task = served.expect("task")
        require("state" not in task, "a failed turn has left a state")
        served.result(task, state=b'{"n":1}', reply=b"1", effects=[{"type": "add", "body": b"{}", **each} for each in effects])
        return client.reply(call)["body"].decode()

    allowed = ({"do": "send", "to": "ledger/1"}, {"do": "publish", "exchange": "amq.topic", "routingKey": "stock.lamp"})
    for effect, target in (({"do": "send", "to": "vault/1"}, "'vault/1'"), ({"do": "ask", "to": "vault/1"}, "'vault/1'"),
                           ({"do": "send", "to": "jobs"}, "'jobs'"), ({"do": "reply", "caller": "json vault/1 x"}, "'vault/1'"),
                           ({"do": "publish", "exchange": "", "routingKey": "vault/1"}, "'vault/1'"),
                           ({"do": "publish", "exchange": "amq.direct", "routingKey": ""}, "exchange 'amq.direct'"),
                           ({"do": "publish", "exchange": "amq.topic", "routingKey": "vault"}, "topic 'vault'")):
        reason = reply_after(*allowed, effect)
        require(f"write access to {target}" in reason, reason)
    equal(reply_after(*allowed), "1")


def test_an_entry_without_write_stops_its_run(t):
    node = node_with_ann(t)
    permit(node, "^order/", "", "^order/")
    served, client = worker(t, node, manifest("shop", workflow("order")), **ANN), caller(t, node)
    for kind in ("ask", "child", "call", "send", "publish", "on_failure"):
        client.tell(f"order/{kind}", "start")
        entry = {"e": "started", "step": 1, "kind": kind, "name": "vault", "type": "add", "routingKey": "", "body": b"{}"}
        served.result(served.expect("task"), verdict="waiting", entries=[entry])
        poll(f"the run stops at its {kind}", lambda run=f"order/{kind}": "write access to" in str(client.request(run, "posthorn.steps")))


def test_workers_are_in_the_tree_and_only_a_lost_one_fails(t):
    node = t.node()
    api = door(node)

    def wait_listed(*names):
        poll(f"the tree has {names}", lambda: {one["path"] for one in api.ask("GET", "actors") if one["kind"] == "worker"}
             == {f"/workers/shop@{name}" for name in names})

    drained, lost = worker(t, node, SHOP, name="a/b"), worker(t, node, SHOP, name="a/b")
    wait_listed("a%2Fb", "a%2Fb~2")
    drained.send({"t": "drain"}, {"t": "nonsense"})
    wait_listed("a%2Fb~2")
    lost.close()
    logged(node, "/workers/shop@a%2Fb~2 failed: the worker was lost")

    def failed():
        return [(one["path"], one["count"]) for one in api.ask("GET", "actors/events") if one["kind"] == "failed"]

    poll("the loss is recorded", failed)
    equal(failed(), [("/workers/shop@a%2Fb~2", 1)])
    for command in ("restart?path=/workers/shop@c", "restart?path=/workers", "kill?path=/workers/shop@c"):
        client = worker(t, node, SHOP, name="c")
        wait_listed("c")
        poll("its actor runs", lambda: api.ask("GET", "actors/show?path=/workers/shop@c")["state"] == "running")
        api.ask("POST", f"actors/{command}", None, 204)
        ends_with(client, "killed or restarted")
        wait_listed()
