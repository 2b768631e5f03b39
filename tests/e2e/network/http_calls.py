"""Calls of actors have their own threads, connections and body limits: docs/reference/limits.md#calls-over-http.

`--filter http_calls.waiting_calls --rounds 10000` measures the memory of 10,000 waiting calls.
"""
import base64
import contextlib
import http.client
import json
import os
import pathlib
import re
import resource
import select
import signal
import socket
import types

from applications import APP, GUEST, WITHIN, add_user, answer, call, refused, theatre
from examples import program, running
from harness import equal, poll, require
from ports import free_port
from transport import authority, client_context, tls_options, tls_socket

MIB = 1 << 20
EXPECT = "Expect: 100-continue\r\n"


def connected(t, port):
    made = socket.create_connection(("127.0.0.1", port), WITHIN)
    t.on_exit(made.close)
    return made


def head(path, size, user=APP, more=""):
    """A size of None announces chunks."""
    login = f"Authorization: Basic {base64.b64encode(user.encode()).decode()}\r\n" if user else ""
    length = "Transfer-Encoding: chunked" if size is None else f"Content-Length: {size}"
    return f"POST /actors/{path} HTTP/1.1\r\nHost: a\r\n{login}{more}{length}\r\n\r\n".encode()


def exchange(sock, sent=b""):
    sock.sendall(sent)
    got = http.client.HTTPResponse(sock)
    got.begin()
    return answer(got.status, json.loads(got.read() or "null"), got.headers)


def invited(t, node, size):
    """Returns a connection whose call is admitted, and lacks only its body."""
    sock = connected(t, node.http_port)
    sock.sendall(head("counter/a/Add", size, more=EXPECT))
    equal(sock.recv(100), b"HTTP/1.1 100 Continue\r\n\r\n")
    return sock


def metric(node, name):
    return int(re.search(rf"^posthorn_http_{re.escape(name)} (\d+)", node.http_get("/metrics", WITHIN)[1], re.MULTILINE)[1])


def test_waiting_calls_are_small_and_leave_the_dashboard_its_connections(t):
    count, files = t.rounds(600), resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    node = theatre(t, ("--threads-io", "2"))
    equal(call(node, "counter/a/Add").status, 200)
    before = node.rss_anon()
    callers = [connected(t, node.http_port) for _ in range(count)]
    for sock in callers:
        sock.sendall(head("counter/a/Await", 0))
    poll("all calls wait", lambda: metric(node, "calls_waiting") == count, WITHIN)
    equal(call(node, "counter/a/Add").body, {"count": 2})
    each = (node.rss_anon() - before) // count
    t.note(f"{count} waiting calls take {each} bytes each")
    require(count < 10000 or each < 8000, f"{each} bytes for each call")
    node.api("GET", "overview")
    equal(node.terminate(WITHIN)[0], 0, "the node stops while calls wait")


def test_calls_are_served_while_management_has_no_connection_left(t):
    node = theatre(t)

    def is_refused():
        sock = connected(t, node.http_port)
        sock.sendall(f"POST /api/session HTTP/1.1\r\nHost: a\r\n{EXPECT}Content-Length: 9\r\n\r\n".encode())
        return sock.recv(100).startswith(b"HTTP/1.1 503")
    poll("all connections are busy", is_refused, WITHIN, 0)
    equal(call(node, "counter/a/Add").status, 200)


def test_a_call_beyond_the_limit_is_refused_until_a_connection_is_idle(t):
    node = theatre(t, ("--http-call-connection-max", "2"))
    first, _ = invited(t, node, 2 * MIB), invited(t, node, 2 * MIB)
    got = call(node, "counter/a/Add")
    refused(got, 503, "all 2 connections")
    equal(got.headers["Retry-After"], "1")
    equal([metric(node, name) for name in ("call_connections", 'calls_rejected_total{limit="connections"}')], [2, 1])
    require("Raise http.call_connection_max" in node.log_tail(), node.log_tail())
    equal(exchange(first, b"{}".ljust(2 * MIB)).body, {"count": 1})
    poll("the idle connection makes way", lambda: call(node, "counter/a/Add").status == 200, WITHIN, 0.1)
    equal(first.recv(1), b"")


def test_calls_leave_files_for_the_store(t):
    equal(metric(t.node(command_prefix=["prlimit", "--nofile=1024"]), "call_connections_limit"), 256)


def test_calls_are_served_on_every_port_while_management_is_blocked(t):
    """The management thread also reloads the settings, and blocks while their file is an empty pipe."""
    root, https, amqps, config = authority(t.directory), free_port(), free_port(), pathlib.Path(t.directory, "node.toml")
    config.touch()
    node = theatre(t, tls_options(root.issue("node"), "none", None, "--config", str(config),
                                  "--https", f"127.0.0.1:{https}", "--amqps", f"127.0.0.1:{amqps}"))
    config.unlink()
    os.mkfifo(config)
    node.process.send_signal(signal.SIGHUP)
    with open(config, "wb"), contextlib.ExitStack() as stack:
        operator = connected(t, node.http_port)
        operator.sendall(b"GET /api/version HTTP/1.1\r\nHost: a\r\n\r\n")
        callers = [connected(t, port) for port in (node.http_port, node.port)]
        callers += [stack.enter_context(tls_socket(port, client_context(root))) for port in (node.http_port, node.port, https, amqps)]
        for sock in callers:
            for text in ("", "x" * 100_000):
                body = json.dumps({"details": [{"text": text}]}).encode()
                equal(exchange(sock, head("counter/a/Add", len(body)) + body).body["details"][0]["text"], text)
        equal(select.select([operator], [], [], 0)[0], [], "the management request still waits")
    equal(exchange(operator).status, 200)


def test_a_large_body_is_read_only_after_the_login(t):
    node = theatre(t)
    add_user(node, "other", "^booking/")
    for user, size, status in (("", MIB, 401), ("app:wrong", MIB, 401), ("other:secret", MIB, 403), (APP, 4 * MIB + 1, 413)):
        equal(exchange(connected(t, node.http_port), head("counter/a/Add", size, user)).status, status, user)
    text = "x" * (4 * MIB - 100)
    body = json.dumps({"details": [{"text": text}]}).encode().ljust(4 * MIB)
    require(call(node, "counter/a/Add", body).body["details"][0]["text"] == text, "the text returns unchanged")
    for size, status in ((MIB, 200), (4 * MIB + 1, 413)):
        chunks = b"%x\r\n%s\r\n0\r\n\r\n" % (size, b"{}".ljust(size))
        equal(exchange(connected(t, node.http_port), head("counter/a/Add", None) + chunks).status, status)
    equal([metric(node, name) for name in ("call_body_bytes", 'calls_rejected_total{limit="body_size"}')], [0, 2])


def test_large_bodies_share_a_bounded_memory(t):
    node = theatre(t, ("--http-call-size-max", "64 MiB"))
    first, _ = invited(t, node, 64 * MIB), invited(t, node, 64 * MIB)
    body = b"{}".ljust(5000)
    refused(call(node, "counter/a/Add", body), 503, "large bodies")
    equal(call(node, "counter/a/Add", {}).status, 200)
    equal([metric(node, name) for name in ("call_body_bytes", 'calls_rejected_total{limit="body_memory"}')], [128 * MIB, 1])
    first.close()
    poll("the memory is free again", lambda: call(node, "counter/a/Add", body).status == 200, WITHIN)


def test_an_open_connection_follows_changes_of_its_user(t):
    node = theatre(t)
    sock = connected(t, node.http_port)

    def statuses(*users, more=""):
        return [exchange(sock, head("counter/a/Add", 0, user, more)).status for user in users]
    equal(statuses(APP, APP, "app:secreT", "app:secreT", APP, "", APP), [200, 200, 401, 401, 200, 401, 200])
    equal(statuses(APP, more="Origin: http://elsewhere.example\r\n"), [403])
    node.api("PUT", "users/app", {"password": "new", "tags": ""}, 204)
    equal(statuses(APP, "app:new"), [401, 200])
    node.api("PUT", "permissions/%2F/app", {"configure": "", "write": "", "read": ""}, 204)
    equal(statuses("app:new", GUEST, "app:new"), [403, 200, 403])


def test_the_listener_of_the_library_takes_large_calls(t):
    node = types.SimpleNamespace(http_port=free_port())
    running(t, program(t, "booking"), f"{t.directory}/data", free_port(), node.http_port).wait_for("bookings are open")
    equal(call(node, "seat/a/Hold", b'{"by": "anna"}'.ljust(4 * MIB), user=GUEST).body, {"isYours": True})
    refused(exchange(connected(t, node.http_port), head("seat/a/Hold", 4 * MIB + 1, GUEST)), 413, str(4 * MIB))
