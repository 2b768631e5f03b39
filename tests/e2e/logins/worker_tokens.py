"""Tokens on the open connections of workers and callers: docs/internals/worker-protocol.md and docs/services/cpp.md."""
import os
import pathlib

from cpp_worker import cpp_worker
from harness import equal, poll, require
from management import door
from token_sessions import before_expiry, counted
from tokens import Key, static_flags
from worker_client import body, caller, worker
from worker_connections import SHOP, ends_with

WITHIN = 60


def node_with_key(t):
    key = Key()
    return t.node(options=static_flags(t, key)), key


def renew(client, token):
    client.send({"t": "token", "token": token})
    return client.expect("token")


def write_secret(file, token):
    """A reader never sees a part of the token."""
    file.with_suffix(".new").write_text(token + "\n", encoding="utf-8")
    os.replace(file.with_suffix(".new"), file)


def test_a_renewed_connection_and_its_task_outlast_the_first_token(t):
    node, key = node_with_key(t)
    fresh = key.token()

    def connect(token):
        both = worker(t, node, SHOP, token=token), caller(t, node, user="any", password=token)
        for each in both:
            require(0 < each.welcome["tokenExpiresIn"] <= 48_000, each.welcome)
            require(3_000_000 < renew(each, fresh).get("expiresIn", 0) <= 3_600_000, "the answer has the new lifetime")
        call = both[1].start("request", to="stock/lamp", type="add", body=b"{}", within=0)
        return *both, call, both[0].expect("task"), caller(t, node, token=token)

    served, client, call, task, idle = before_expiry(key, connect)
    ends_with(idle, "has expired")
    served.result(task, reply=b"1")
    equal(client.reply(call)["body"], b"1")


def test_an_unfit_token_gets_an_error_and_the_earlier_one_stays(t):
    node, key = node_with_key(t)
    fresh = key.token()
    served, client = worker(t, node, SHOP, token=fresh), caller(t, node, token=fresh)
    for token, reason in ((key.token(sub="other"), "another user"), (key.token(exp=1), "was refused"), ("", "was refused"),
                          (key.token(scope="posthorn.read:other/*"), "access to vhost '/' refused"), ("x" * 16_385, "the limit is 16384")):
        for each in (served, client):
            answer = renew(each, token)
            require(reason in answer.get("error", ""), answer)
    client.send(*[{"t": "token", "token": fresh}] * 2)
    require("still being checked" in client.expect("token").get("error", ""), "a second open token is refused")
    require("expiresIn" in client.expect("token"), "the first one is accepted")
    served.serve(lambda *_: {"reply": 1})
    equal(client.request("stock/lamp", "add"), 1)
    local = caller(t, node)
    require("tokenExpiresIn" not in local.welcome, local.welcome)
    require("has not logged in with a token" in renew(local, fresh).get("error", ""), "a local user has no token to renew")
    local.send({"t": "token", "token": 7})
    ends_with(local, "'token' must be a string")
    require(fresh[-30:] not in node.log_tail(1000), "the log contains a token")


def test_the_permissions_of_a_new_token_apply_at_once(t):
    node, key = node_with_key(t)
    wide, narrow = key.token(), key.token(scope="posthorn.read:*/*")
    served, client = worker(t, node, SHOP, token=wide), caller(t, node, token=narrow)
    for token, error in ((wide, None), (narrow, "forbidden")):
        require("error" not in renew(client, token), "the token is accepted")
        equal(client.call("send", to="stock/lamp", type="add", body=b"{}").get("error"), error)
    served.expect("task")
    served.send({"t": "token", "token": narrow})
    ends_with(served, "configure access to kind 'stock/'", retry=False)


def test_a_blocked_caller_renews_within_its_frame_or_may_reconnect(t):
    node, key = node_with_key(t)
    worker(t, node, SHOP).close()
    alarms = ("--url", f"http://127.0.0.1:{node.http_port}", "alarms")
    equal(t.posthorn(*alarms, "raise", "memory").returncode, 0)
    call, renewal = {"t": "call", "id": 1, "do": "send", "to": "stock/lamp", "type": "add", "body": b"{}"}, {"t": "token", "token": key.token()}

    def connect(token):
        both = caller(t, node, token=token), caller(t, node, token=token)
        both[0].send(call, renewal)
        require("expiresIn" in both[0].expect("token"), "the token overtakes the blocked call")
        both[1].send(call)
        return both

    renewed, expired = before_expiry(key, connect)
    ends_with(expired, "has expired", retry=True)
    equal(t.posthorn(*alarms, "clear", "memory").returncode, 0)
    require("error" not in renewed.reply(1), "the call is made after the alarm")


def test_a_call_in_a_cpp_worker_outlasts_its_token(t):
    key, folder = Key(), pathlib.Path(t.directory).resolve()
    fresh, nodes = key.token(), [t.node(options=static_flags(t, key))]

    def connect(token):
        # A repetition on a slow machine must not meet the earlier worker or its call.
        node = nodes.pop() if nodes else t.node(f"node-{token[-8:]}", options=static_flags(t, key))
        client, secret = caller(t, node), folder / f"token-{token[-8:]}"
        write_secret(secret, token)
        served = cpp_worker(t, node, "jobs", environment={"POSTHORN_TOKEN_FILE": str(secret)}).serving()
        call = client.start("request", to="job/0", type="Pass", body=body({"how": "wait", "to": str(folder / "go")}), within=0)
        served.wait_for("job wait")
        witness = caller(t, node, token=token)
        write_secret(secret, fresh)
        poll("the worker renews", lambda: counted(node, "protocol_tokens_renewed_total") or not witness.items.empty(), WITHIN)
        require(witness.items.empty(), "the token has expired before its renewal")
        return served, client, call, witness

    served, client, call, witness = before_expiry(key, connect)
    ends_with(witness, "has expired")
    (folder / "go").touch()
    require(client.reply(call)["type"] != "posthorn.error", "the call has failed")
    equal([served.output().count(text) for text in ("serving the release", "job wait")], [1, 1], served.output())


def test_a_stale_token_ends_a_cpp_worker_only_at_first_or_if_it_is_static(t):
    node, key = node_with_key(t)
    secret, stale = pathlib.Path(t.directory).resolve() / "token", key.token(exp=1)
    write_secret(secret, stale)
    equal(cpp_worker(t, node, environment={"POSTHORN_TOKEN_FILE": str(secret)}).process.wait(WITHIN), 1)
    write_secret(secret, key.token())
    rotating = [cpp_worker(t, node, environment={name: str(secret)}).serving() for name in ("POSTHORN_TOKEN_FILE", "POSTHORN_PASSWORD_FILE")]
    write_secret(secret, stale)
    door(node).ask("DELETE", "connections/username/app", status=204)
    for each in rotating:
        each.wait_for("the login was refused", WITHIN)
    write_secret(secret, key.token())
    poll("both serve again", lambda: all(each.output().count("serving the release") == 2 for each in rotating), WITHIN)
    static = before_expiry(key, lambda token: cpp_worker(t, node, environment={"POSTHORN_TOKEN": token}).serving())
    equal(static.process.wait(WITHIN), 1)
    require("the login was refused" in static.output(), static.output())
