"""Clients of HTTP do more than plain requests: waiting for leave to upload, forms, whole addresses, pipelines, compressed and
chunked bodies, clients that read slowly.
"""
import contextlib
import http.client
import json
import os
import shutil
import socket
import subprocess
import threading

from harness import equal, poll, require, skip
from transport import ended

LOGIN = b"Authorization: Basic Z3Vlc3Q6Z3Vlc3Q=\r\n"
WRONG = b"Authorization: Basic Z3Vlc3Q6d3Jvbmc=\r\n"
GROUPS = "/sys/fs/cgroup"


def dialogue(node, *steps):
    """Sends each step and reads until what is to come after it has come; returns all that was read."""
    sock = socket.create_connection(("127.0.0.1", node.http_port), 10)
    out = b""
    for octets, awaited in steps:
        sock.sendall(octets)
        while awaited not in out:
            data = sock.recv(65536)
            require(data, f"closed before {awaited!r}: {out!r}")
            out += data
    sock.close()
    return out


def definitions(*queues):
    return json.dumps({"queues": [{"name": name, "vhost": "/", "durable": True, "auto_delete": False, "arguments": {}}
                                  for name in queues]}).encode()


def post(path, *headers, version=b"1.1"):
    return b"POST " + path + b" HTTP/" + version + b"\r\nHost: node\r\n" + b"".join(headers) + b"\r\n"


def queues_of(node, *names):
    return [name for name in names if dialogue(node, (b"GET /api/queues/%2F/" + name.encode() + b" HTTP/1.1\r\nHost: n\r\n"
                                                      + LOGIN + b"\r\n", b"\r\n\r\n")).startswith(b"HTTP/1.1 200")]


def test_leave_to_upload(t):
    """A client that says `Expect: 100-continue` sends nothing before it is told to; here it has no time after which it would."""
    node = t.node()
    expect = b"Expect: 100-continue\r\n"
    large = definitions("large", *(f"q{n}-{'x' * 200}" for n in range(400)))  # more than others may send
    for body, coding in ((definitions("small"), None), (large, None), (definitions("chunked"), "chunked")):
        head = b"Transfer-Encoding: chunked\r\n" if coding else b"Content-Length: %d\r\n" % len(body)
        sent = b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body) if coding else body
        said = dialogue(node, (post(b"/api/definitions", LOGIN, expect, head), b"100 Continue\r\n\r\n"), (sent, b"204 No Content"))
        require(said.startswith(b"HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 204 "), said)
    equal(queues_of(node, "small", "large", "chunked"), ["small", "large", "chunked"])
    length = b"Content-Length: 100000\r\n"
    for headers, path, status in (((WRONG, expect, length), b"/api/definitions", b"401"), ((expect, length), b"/api/definitions", b"401"),
                                  ((LOGIN, expect, b"Content-Length: 1000000000\r\n"), b"/api/definitions", b"413"),
                                  ((WRONG, length), b"/api/definitions", b"401"),
                                  ((LOGIN, expect, length), b"/api/users/somebody", b"413")):
        said = dialogue(node, (post(path, *headers), b"\r\n\r\n"))
        require(said.startswith(b"HTTP/1.1 " + status), f"{headers} {path}: {said!r}")


def test_curl_uploads_and_sends_forms(t):
    if shutil.which("curl") is None:
        raise skip("there is no curl command")
    node = t.node()
    name = t.unique("curl")
    path = f"{t.directory}/definitions.json"
    with open(path, "wb") as out:
        out.write(definitions(name, *(f"{name}-{n}-{'x' * 150}" for n in range(8000))))

    def curl(*options, at="/api/definitions"):
        done = subprocess.run(["curl", "-s", "-S", "--noproxy", "*", "-u", "guest:guest", "-w", "%{http_code} %{time_total}", *options,
                               f"http://127.0.0.1:{node.http_port}{at}"], capture_output=True, text=True, timeout=60, check=False)
        return done.stdout + done.stderr

    for options in (("-X", "POST", "-T", path), ("-X", "POST", "-H", "Transfer-Encoding: chunked", "-T", path),
                    ("-F", f"file=@{path}"), ("-F", "redirect=/", "-F", f"upload=@{path};type=application/json"),
                    ("--data-binary", f"@{path}")):
        said = curl(*options)
        require(said.startswith("204 "), f"{options}: {said}")
        t.note(f"curl {' '.join(options[:-1])}: {said.split()[-1]} s")
    said = curl("-T", path)
    require("definitions must be sent with POST: curl -X POST -T FILE" in said and "405" in said, said)
    require("400" in curl("-F", "other=1"), "a form without a file")


def test_forms_with_definitions(t):
    node = t.node()
    path = b"/api/definitions"

    def send(at, kind, body):
        head = post(at, LOGIN, b"Content-Type: " + kind + b"\r\n", b"Content-Length: %d\r\n" % len(body))
        return dialogue(node, (head + body, b"\r\n\r\n"))

    def form(name, content, more=b""):
        return (b'--cut\r\nContent-Disposition: form-data; name="' + name + b'"' + more + b"\r\n\r\n" + content + b"\r\n")

    kind, end = b"multipart/form-data; boundary=cut", b"--cut--\r\n"
    file = b'; filename="definitions.json"\r\nContent-Type: application/json'
    said = send(path, kind, form(b"redirect", b"/") + form(b"file", definitions("formed"), file) + end)
    require(said.startswith(b"HTTP/1.1 204"), said)
    one = json.dumps({"queues": [{"name": "of-one", "durable": True, "auto_delete": False, "arguments": {}}]}).encode()
    said = send(path + b"/%2F", kind, form(b"file", one, file) + end)
    require(said.startswith(b"HTTP/1.1 204"), said)
    equal(queues_of(node, "formed", "of-one"), ["formed", "of-one"])
    for kind_sent, body, why in ((kind, form(b"auth", b"x") + end, b"the form has no file: send it as the field `file`"),
                                 (kind, form(b"file", b"{}", file), b"the form is truncated"),
                                 (b"multipart/form-data", form(b"file", b"{}", file) + end, b"has no boundary")):
        said = send(path, kind_sent, body)
        require(said.startswith(b"HTTP/1.1 400"), said)
        poll(f"the answer says {why}", lambda sent=(path, kind_sent, body), part=why: part in whole(node, *sent))


def whole(node, at, kind, body):
    sock = socket.create_connection(("127.0.0.1", node.http_port), 10)
    sock.sendall(post(at, LOGIN, b"Connection: close\r\nContent-Type: " + kind + b"\r\n", b"Content-Length: %d\r\n" % len(body)) + body)
    return ended(sock)


def test_requests_of_every_kind(t):
    node = t.shared_node()

    def ask(octets):
        sock = socket.create_connection(("127.0.0.1", node.http_port), 10)
        sock.sendall(octets.replace(b"\n", b"\r\n"))
        return ended(sock)

    last = b"Host: n\nConnection: close\n"
    login = LOGIN.replace(b"\r", b"")
    require(ask(b"GET http://node:1/healthz HTTP/1.1\n" + last + b"\n").startswith(b"HTTP/1.1 200"), "a whole address")
    require(b"Allow: GET, HEAD, OPTIONS" in ask(b"OPTIONS /api/overview HTTP/1.1\n" + last + b"\n"), "OPTIONS of a path")
    require(ask(b"OPTIONS * HTTP/1.1\n" + last + b"\n").startswith(b"HTTP/1.1 204"), "OPTIONS of the server")
    require(b"Allow: GET, HEAD, POST, OPTIONS" in ask(b"OPTIONS /api/definitions HTTP/1.1\n" + login + last + b"\n"), "and with a login")
    said = ask(b"GET /healthz HTTP/1.1\nHost: n\n\n" * 50 + b"HEAD /healthz HTTP/1.1\n" + last + b"\n")
    equal(said.count(b"HTTP/1.1 200 OK"), 51, "answers to a pipeline")
    require(said.endswith(b"\r\n\r\n"), "HEAD has no body")
    said = ask(b"POST /api/definitions HTTP/1.1\n" + login + last + b"Content-Encoding: gzip\nContent-Length: 3\n\nabc")
    require(said.startswith(b"HTTP/1.1 415") and b"the body is compressed (Content-Encoding: gzip): send it unencoded" in said, said)
    said = ask(b"GET /healthz HTTP/1.0\n\n")
    require(said.startswith(b"HTTP/1.0 200") and said.endswith(b"ok\n"), said)
    said = ask(b"GET /healthz HTTP/1.1\nHost: n\nConnection: Upgrade, HTTP2-Settings\nUpgrade: h2c\nHTTP2-Settings: AAMAAABkAARAAAAAAAIAAAAA\n\n"
               b"GET /healthz HTTP/1.1\n" + last + b"\n")
    equal(said.count(b"HTTP/1.1 200 OK"), 2, "an offer of HTTP/2 is declined in silence")
    require(b"HTTP/1.1 400" in ask(b"PRI * HTTP/2.0\n\nSM\n\n"), "HTTP/2 without an offer")
    require(ask(b"GET /%zz HTTP/1.1\n" + last + b"\n").startswith(b"HTTP/1.1 400"), "a path that is not encoded rightly")


def memory_cap(t, mebibytes):
    """What a command has to begin with to run in no more memory than this. Only root can make a control group."""
    for limit in (f"{GROUPS}/memory", GROUPS):
        group = os.path.join(limit, f"posthorn-{os.getpid()}")
        name = "memory.limit_in_bytes" if limit.endswith("memory") else "memory.max"
        try:
            os.makedirs(group, exist_ok=True)
            with open(os.path.join(group, name), "w", encoding="ascii") as out:
                out.write(str(mebibytes << 20))
        except OSError:
            continue
        t.on_exit(lambda: poll("the control group is empty", lambda: removed(group)))
        return ["sh", "-c", f'echo $$ > {group}/cgroup.procs; exec "$@"', "sh"]
    raise skip("no control group for memory can be made here")


def removed(group):
    with contextlib.suppress(OSError):
        os.rmdir(group)
    return not os.path.exists(group)


def test_limits_hold_under_a_memory_cap(t):
    """All that the management door may keep at a time, at once: the node refuses what is beyond, and lives."""
    node = t.node(command_prefix=memory_cap(t, 512))
    large = definitions(*(f"{number}-{'x' * 200}" for number in range(52_000)))
    require(14 << 20 < len(large) < 16 << 20, "the file is as large as it may be")
    codes = []

    def send(path, body):
        client = http.client.HTTPConnection("127.0.0.1", node.http_port, timeout=120)
        with contextlib.suppress(OSError):  # who is refused need not send all of it
            client.request("POST", path, body, {"Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q=", "Content-Type": "application/json"})
        with contextlib.suppress(OSError, http.client.HTTPException):
            codes.append(client.getresponse().status)
        client.close()

    idle = []
    for _ in range(240):
        sock = socket.create_connection(("127.0.0.1", node.http_port), 10)
        sock.sendall(b"GET /healthz HTTP/1.1\r\n" + b"X-Filling: " + b"x" * 7000)  # and no end
        idle.append(sock)
    message = json.dumps({"properties": {}, "routing_key": "nobody", "payload": "x" * (14 << 20), "payload_encoding": "string"}).encode()
    senders = [threading.Thread(target=send, args=(path, body)) for path, body in
               [("/api/definitions", large)] * 4 + [("/api/exchanges/%2F/amq.default/publish", message)] * 4]
    for each in senders:
        each.start()
    for each in senders:
        each.join()
    require(set(codes) <= {200, 204, 503} and 503 in codes and len(set(codes)) > 1, f"answers: {codes}")
    send("/api/definitions", large)
    equal(codes[-1], 204, "the file alone")
    for each in idle:
        each.close()
    require(not node.exited(), "the node was ended for want of memory")
    poll("the node is well", node.healthy)
    t.note(f"answers: {sorted(codes)}")
