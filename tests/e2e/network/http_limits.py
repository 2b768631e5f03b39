"""What a client can make the HTTP server hold or do, before and after its login, and what the server gives away."""
import http.client
import json
import os
import re
import socket

import amqp_raw
from harness import equal, poll, require, skip
from http_clients import LOGIN, WRONG, dialogue, post
from live import browser, looking
from policies import api

CHUNKED = b"Transfer-Encoding: chunked\r\n"
PUBLISH = "/api/exchanges/%2F/amq.default/publish"


def connected(t, node):
    made = socket.create_connection(("127.0.0.1", node.http_port), 20)
    made.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    t.on_exit(made.close)
    return made


def status_from(sock):
    return int(sock.makefile("rb").readline().split()[1])


def send_in_pieces(node, sock, pieces):
    """With one I/O thread, the node has read a piece when it has answered a later request."""
    for piece in pieces:
        sock.sendall(piece)
        equal(node.http_get("/healthz", 20)[0], 200)


def chunks(body):
    return b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body)


def message(**more):
    return {"properties": {}, "routing_key": "q", "payload": "body", "payload_encoding": "string", **more}


def add_user(node, name, tags, read=""):
    equal(api(node).ask("PUT", f"/api/users/{name}", {"password": "p", "tags": tags})[0] // 100, 2)
    equal(api(node).ask("PUT", f"/api/permissions/%2F/{name}", {"configure": "", "write": "", "read": read})[0] // 100, 2)
    return api(node, name + ":p")


def test_no_part_of_a_request_is_unbounded(t):
    node = t.node(options=["--threads-io", "1"])
    for begin in (b"1;", b"0\r\nA: ", b"1\r\nx\r\n0;"):
        sock = connected(t, node)
        sock.sendall(post(b"/healthz", CHUNKED) + begin + b"x" * 20000)
        equal(status_from(sock), 431, repr(begin))
    # Each piece ends one byte into the next field, so the parser consumes all that came before.
    sock = connected(t, node)
    send_in_pieces(node, sock, [b"GET /healthz HTTP/1.1\r\nHost: a\r\nX"] + [b": " + b"x" * 2000 + b"\r\nX"] * 12 + [b": x\r\n\r\n"])
    equal(status_from(sock), 431, "a header in pieces")


def test_a_chunked_body_may_arrive_byte_by_byte(t):
    node = t.node(options=["--threads-io", "1"])
    for body in (b"0\r\n\r\n", b"2;a=b\r\n{}\r\n0\r\nA: b\r\n\r\n"):
        sock = connected(t, node)
        send_in_pieces(node, sock, [post(b"/api/session", CHUNKED), *(bytes([byte]) for byte in body)])
        equal(status_from(sock), 400, "no user is named")


def test_small_chunked_requests_are_small(t):
    node = t.node(options=["--threads-io", "1"])
    sign_in = b'{"user": "guest", "password": "guest"}'
    require(dialogue(node, (post(b"/api/session", CHUNKED) + chunks(sign_in), b"}")).startswith(b"HTTP/1.1 200"), "a chunked sign-in")
    dialogue(node, (post(b"/api/session", CHUNKED, b"Expect: 100-continue\r\n"), b"100 Continue"), (chunks(sign_in), b"HTTP/1.1 200"))
    body = chunks(json.dumps(message()).encode())
    socks = [connected(t, node) for _ in range(6)]
    for sock in socks:
        send_in_pieces(node, sock, [post(PUBLISH.encode(), LOGIN, CHUNKED) + body[:20]])
    for sock in socks:
        sock.sendall(body[20:])
    equal([status_from(sock) for sock in socks], [200] * 6)
    large = chunks(json.dumps(message(payload="x" * 200000)).encode())
    for login, status in ((LOGIN, 200), (b"", 401)):
        sock = connected(t, node)
        sock.sendall(post(PUBLISH.encode(), login, CHUNKED) + large)
        equal(status_from(sock), status, "chunks that grow large")


def test_permissions_are_checked_before_a_large_body_is_read(t):
    node = t.node()
    add_user(node, "viewer", "management")
    for path in (PUBLISH, "/api/queues/%2F/q/move", "/api/queues/%2F/q/send-back", "/api/cluster/recover/%2F/q", "/api/definitions"):
        sock = connected(t, node)
        sock.sendall(post(path.encode(), b"Authorization: Basic dmlld2VyOnA=\r\n", b"Content-Length: 15000000\r\n"))
        equal(status_from(sock), 401, path)
    status, answer, _ = api(node).ask("POST", PUBLISH, message(z=[0] * 300000))
    require(status == 400 and "250000 JSON values" in answer["reason"], f"{status} {answer}")
    equal(api(node).ask("POST", PUBLISH, message(payload='\\",[{' * 100000))[0], 200, "the same characters in a string")


def test_headers_have_to_fit_an_amqp_frame(t):
    node = t.node(options=["--amqp-frame-max", "8192"])
    admin = api(node)
    for name in ("q", "other"):
        admin.ask("PUT", f"/api/queues/%2F/{name}", {"durable": True})
    largest = 8192 - 20 - 13  # The frame takes 20 bytes, and the flags, the table and the header's name take 13.
    status, answer, _ = admin.ask("POST", PUBLISH, message(properties={"headers": {"a": "x" * (largest + 1)}}))
    require(status == 400 and "amqp.frame_max" in answer["reason"], f"{status} {answer}")
    equal(admin.ask("POST", PUBLISH, message(properties={"headers": {"a": "x" * largest}}))[0], 200)
    equal(node.connect().channel().call("basic.get", queue="q", no_ack=True).name, "basic.get-ok")
    require("do not fit the frames" not in node.log_tail(), "the largest accepted header fits")
    admin.ask("POST", PUBLISH, message())
    moved = admin.ask("POST", "/api/queues/%2F/q/move?wait_ms=5000", {"queue": "other", "set_headers": {"a": "x" * 9000}})[1]
    require("amqp.frame_max" in json.dumps(moved), moved)
    equal(node.connect().channel().call("basic.get", queue="other", no_ack=True).name, "basic.get-empty")


def test_idle_connections_make_way(t):
    node = t.node()
    for _ in range(300):
        client = http.client.HTTPConnection("127.0.0.1", node.http_port, timeout=20)
        t.on_exit(client.close)
        client.request("GET", "/api/version")
        answer = client.getresponse()
        equal(answer.status, 200, answer.read().decode())
    equal(api(node).ask("GET", "/api/overview")[0], 200)
    require("too many HTTP connections" in node.log_tail(), "the log says so")


def test_probes_are_answered_while_all_connections_are_busy(t):
    node = t.node()
    for _ in range(340):
        connected(t, node).sendall(post(b"/api/session", b"Content-Length: 10\r\n"))
    for port in (node.http_port, node.port):
        for path in ("/", "/healthz", "/metrics", "/api/health/checks/ready-to-serve-clients"):
            client = http.client.HTTPConnection("127.0.0.1", port, timeout=20)
            t.on_exit(client.close)
            client.request("GET", path)
            equal(client.getresponse().status, 200, path)


def test_logins_whose_clients_have_gone_are_not_checked(t):
    node = t.node()
    node.freeze()  # All logins reach it at once, however slow this test runs.
    for _ in range(200):
        with connected(t, node) as sock:
            sock.sendall(post(b"/api/reset", WRONG, b"Content-Length: 0\r\n"))
    node.thaw()

    def statuses():
        found = re.findall(r"POST /api/reset: (\d+)", node.log_tail(1000))
        return len(found) == 200 and found
    checked = poll("all logins are in the audit log", statuses, 60).count("401")
    require(checked < 100, f"{checked} of 200 passwords were checked")
    for _ in range(900):
        client = node.raw()
        client.send_raw(amqp_raw.PROTOCOL_HEADER)
        client.wait(0, "connection.start")
        client.send(0, "connection.start-ok", client_properties={}, mechanism="PLAIN", response="\0guest\0wrong", locale="en_US")
        client.drop()
    node.connect().close()


def test_a_websocket_client_that_reads_no_errors_is_cut_off(t):
    node = t.node()
    live = looking(node)
    live.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    want = json.dumps({"op": "want", "id": 1, "what": "x" * 80}).encode()
    frame = bytes([0x81, 0x80 | len(want), 0, 0, 0, 0]) + want
    try:
        for _ in range(1000):
            live.socket.sendall(frame * 1000)
    except ConnectionError:
        return
    raise AssertionError("the node has queued an error for each request")


def test_a_copy_of_the_cookie_ends_with_the_sign_out(t):
    node = t.node()
    page, copy, other = browser(node).sign_in(), browser(node), browser(node).sign_in()
    copy.cookie = page.cookie
    equal(copy.ask("GET", "/api/session")[0], 200, "the copy is renewed")
    equal(page.ask("DELETE", "/api/session")[0], 204)
    for _ in range(2):
        equal([each.ask("GET", "/api/whoami")[0] for each in (copy, other)], [401, 200])
        node.kill()
        node.start()


def test_the_cookie_is_secure_behind_a_proxy_that_ends_tls(t):
    node = t.node()
    api(node).ask("PUT", "/api/users/anna", {"password": "secret", "tags": "management"})
    for headers, is_secure in (({}, False), ({"X_Forwarded_Proto": "http"}, False), ({"X_Forwarded_Proto": "https"}, True),
                               ({"Forwarded": "for=192.0.2.1;proto=https"}, True), ({"Origin": f"https://127.0.0.1:{node.http_port}"}, True)):
        page = browser(node)
        equal(page.ask("POST", "/api/session", {"user": "anna", "password": "secret"}, **headers)[0], 200)
        equal("; Secure" in page.headers["Set-Cookie"], is_secure, str(headers))
        equal(page.ask("GET", "/api/session", Origin="")[0], 200)
        equal("; Secure" in page.headers["Set-Cookie"], is_secure, f"renewed after {headers}")


def test_delayed_messages_are_listed_to_those_who_may_read(t):
    node = t.node()
    api(node).ask("PUT", "/api/exchanges/%2F/later", {"type": "x-delayed-message", "durable": True, "arguments": {"x-delayed-type": "direct"}})
    for read, status in (("", 401), ("^later$", 200)):
        equal(add_user(node, "watcher", "monitoring", read).ask("GET", "/api/delayed/%2F/later")[0], status, read)


def test_the_password_of_hash_password_stays_out_of_the_log(t):
    node = t.node()
    for path in ("hash_password/sesame", "hash%5Fpassword/sesame", "hash_password/a/sesame", "hash_password/a?sesame", "/hash_password/sesame"):
        require(api(node).ask("POST", "/api/auth/" + path)[0] in (404, 405), path)
    equal(node.log_tail().count("POST /api/auth/hash_password/(not shown)"), 5)
    require("sesame" not in node.log_tail() + json.dumps(api(node).ask("GET", "/api/events")[1]), node.log_tail())


def test_the_start_message_names_ports_that_are_open_on_all_addresses(t):
    node = t.node(amqp_host="*")
    poll("the start message", lambda: "  Config " in node.log_tail())
    require(f"amqp://127.0.0.1:{node.port} (open on all addresses)" in node.log_tail(), node.log_tail())
    require(f"http://127.0.0.1:{node.http_port} in a browser" in node.log_tail(), node.log_tail())


def test_a_remedy_works_for_a_queue_that_is_named_like_an_option(t):
    node = t.node()
    admin = api(node)
    admin.ask("PUT", "/api/queues/%2F/--erase", {"durable": True})
    admin.ask("PUT", "/api/queues/%2F/q", {"durable": True, "arguments": {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "--erase"}})
    admin.ask("POST", PUBLISH, message())
    admin.ask("POST", "/api/queues/%2F/q/get", {"count": 1, "ackmode": "reject_requeue_false", "encoding": "auto"})
    remedy = poll("the dead letter is a problem", lambda: re.search(r'"posthorn (messages send-back [^"]*)"', json.dumps(admin.ask("GET", "/api/problems")[1])), 30)
    done = t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", *remedy[1].split())
    equal(done.returncode, 0, remedy[1] + done.stderr)
    poll("the message is back", lambda: admin.queue("q")["messages"] == 1)


def test_importing_virtual_hosts_takes_linear_work(t):
    """The C library's libmemusage.so counts the allocations of a process, and prints their number at its exit."""
    def allocations(count):
        # With libstdc++ before jemalloc, `new` calls malloc.
        node = t.node(f"with-{count}", start=False, environment={"LD_PRELOAD": "libmemusage.so libstdc++.so.6"})
        with open(os.path.realpath(node.binary), "rb") as program:
            if re.search(rb"__[at]san_init", program.read()):
                raise skip("a sanitizer replaces the allocator")
        node.start()
        names = [f"v{number}" for number in range(count)]
        equal(api(node).ask("POST", "/api/definitions", {"vhosts": [{"name": name} for name in names], "permissions": [
            {"user": "guest", "vhost": name, "configure": ".*", "write": ".*", "read": ".*"} for name in names]})[0], 204)
        node.terminate(60)
        counted = re.search(r"malloc\|\S* +(\d+)", node.log_tail(200))
        if not counted:
            raise skip("there is no libmemusage.so")
        return int(counted[1])
    few, many = allocations(150), allocations(1500)
    t.note(f"{few} allocations for 150 virtual hosts, {many} for 1,500")
    require(many < 12 * few, f"{few} allocations for 150 virtual hosts, but {many} for 1,500")
