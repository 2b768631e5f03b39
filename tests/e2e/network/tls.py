"""These tests take what docs/operating/transport.md says of TLS, one claim after the other, as `openssl s_client` and others see it;
certificates in the wrong order; HTTPS on the management door.
"""
import contextlib
import http.client
import json
import os
import shutil
import signal
import ssl
import subprocess

from amqp_raw import PROTOCOL_HEADER, closed
from harness import equal, free_port, poll, require, skip
from transport import authority, client_context, logged, over, round_trip, through_pika, tls_options, tls_socket

SUITES = {  # of TLS 1.2, by the kind of the node's key; those of 1.3 go with any
    "rsa": ["ECDHE-RSA-AES256-GCM-SHA384", "ECDHE-RSA-AES128-GCM-SHA256", "ECDHE-RSA-CHACHA20-POLY1305",
            "DHE-RSA-AES256-GCM-SHA384", "DHE-RSA-AES128-GCM-SHA256", "DHE-RSA-CHACHA20-POLY1305"],
    "ec": ["ECDHE-ECDSA-AES256-GCM-SHA384", "ECDHE-ECDSA-AES128-GCM-SHA256", "ECDHE-ECDSA-CHACHA20-POLY1305"],
}
SUITES_OF_13 = ["TLS_AES_256_GCM_SHA384", "TLS_CHACHA20_POLY1305_SHA256", "TLS_AES_128_GCM_SHA256"]


def issue(root, name, issuer=None, kind="ec", is_authority=False):
    """A certificate and its key; of another issuer than the root, if one is given, and one that may issue others."""
    issuer = issuer or (root.certificate, root.key)
    key, request, certificate, more = (root.path(name, part) for part in ("key", "csr", "pem", "ext"))
    new = ["-newkey", "rsa:2048"] if kind == "rsa" else ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1"]
    root.openssl("req", "-new", *new, "-nodes", "-keyout", key, "-out", request, "-subj", f"/CN={name}")
    with open(more, "w", encoding="ascii") as out:
        out.write("basicConstraints=critical,CA:TRUE\n" if is_authority else "subjectAltName=DNS:localhost,IP:127.0.0.1\n")
    root.openssl("x509", "-req", "-in", request, "-CA", issuer[0], "-CAkey", issuer[1], "-CAcreateserial", "-days", "60",
                 "-out", certificate, "-extfile", more)
    return certificate, key


def joined(target, *files):
    text = b"".join(open(each, "rb").read() for each in files)
    with open(target, "wb") as out:
        out.write(text)
    return target


def s_client(port, root, *options, say=b""):
    """Gives what `openssl s_client` prints, and with what it ends."""
    done = subprocess.run(["openssl", "s_client", "-connect", f"127.0.0.1:{port}", "-CAfile", root.certificate,
                           "-verify_return_error", *options], input=say, capture_output=True, timeout=30, check=False)
    return done.returncode, (done.stdout + done.stderr).decode(errors="replace")


def is_allowed_here(suite):
    """A system may forbid suites to all of its programs, in OpenSSL's configuration: DHE above all."""
    return subprocess.run(["openssl", "ciphers", suite], capture_output=True, check=False).returncode == 0


def test_each_suite_that_the_manual_names(t):
    root = authority(t.directory)
    for kind, suites in SUITES.items():
        own = issue(root, kind, kind=kind)
        node = t.node(kind, options=tls_options(own, "none", None))
        allowed = [suite for suite in suites if is_allowed_here(suite)]
        require(any(suite.startswith("ECDHE") for suite in allowed), f"this system allows none of {suites}")
        for suite in allowed:
            code, said = s_client(node.port, root, "-tls1_2", "-cipher", suite)
            require(code == 0 and f"Cipher is {suite}" in said, f"{suite} with a key of the kind {kind}: {said[-600:]}")
        for suite in SUITES_OF_13:
            code, said = s_client(node.port, root, "-tls1_3", "-ciphersuites", suite)
            require(code == 0 and f"Cipher is {suite}" in said, f"{suite} with a key of the kind {kind}: {said[-600:]}")
        for suite in ("AES256-GCM-SHA384", "ECDHE-RSA-AES256-SHA384", "DHE-RSA-AES256-SHA256", "ECDHE-ECDSA-AES128-SHA"):
            if not is_allowed_here(suite):
                continue
            code, said = s_client(node.port, root, "-tls1_2", "-cipher", suite)
            require("Cipher is (NONE)" in said, f"{suite}, which is not named, was taken: {said[-600:]}")


def test_certificates_in_the_wrong_order_are_named(t):
    root = authority(t.directory)
    upper = issue(root, "upper", is_authority=True)
    lower = issue(root, "lower", upper, is_authority=True)
    own, key = issue(root, "node", lower)

    def started(name, *files):
        chain = joined(root.path(name, "chain"), *files)
        return t.node(name, start=False, options=tls_options((chain, key))).spawn()

    for name, files, position in (("last", (lower[0], upper[0], own), "number 3 of 3"), ("second", (upper[0], own), "number 2 of 2")):
        node = started(name, *files)
        poll("the node ends", node.exited)
        equal(node.process.returncode, 78)
        for part in ("are in the wrong order", position, "'CN=node'", "the node's certificate first"):
            require(part in node.log_tail(3), f"{part!r} is not in {node.log_tail(3)!r}")
    node = started("other", root.certificate)
    poll("the node ends", node.exited)
    require("does not belong to the certificate" in node.log_tail(3) and "'CN=authority'" in node.log_tail(3), node.log_tail(3))
    # Many clients put these in order by themselves, so the node starts, and says it.
    node = started("mixed", own, upper[0], lower[0])
    logged(node, "number 2 ('CN=upper') did not issue the one before it ('CN=node')")
    node = started("right", own, lower[0], upper[0])
    poll("the node is ready", node.healthy)
    require("did not issue" not in node.log_tail(50), "the right order is called wrong")
    equal(s_client(node.port, root)[0], 0, "a client that knows the root only")


# --- HTTPS ---------------------------------------------------------------------------------------------------------

LOGIN = {"Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q="}


def https(port, context, path="/healthz", method="GET", body=None, headers=None, client=None):
    """A status and a body; over `client`, if one is given, which stays open."""
    one = client or http.client.HTTPSConnection("localhost", port, timeout=10, context=context)
    try:
        one.request(method, path, body, {**LOGIN, **(headers or {})})
        answer = one.getresponse()
        return answer.status, answer.read().decode()
    finally:
        if client is None:
            one.close()


def test_https_on_every_port(t):
    root = authority(t.directory)
    amqps, tls_port = free_port(), free_port()
    node = t.node(options=tls_options(root.issue("node"), "none", None, "--amqps", f"127.0.0.1:{amqps}", "--https",
                                      f"127.0.0.1:{tls_port}"))
    poll("the log says where", lambda: f"https://127.0.0.1:{tls_port}" in node.log_tail(50))
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        for port in (tls_port, node.http_port, node.port, amqps):
            context = client_context(root, only=version)
            equal(https(port, context), (200, "ok\n"), f"port {port}, {version!r}")
            kept = http.client.HTTPSConnection("localhost", port, timeout=10, context=context)
            for _ in range(3):
                status, answer = https(port, context, "/api/whoami", client=kept)
                equal((status, json.loads(answer)["name"]), (200, "guest"))
            kept.close()
    # More than a record, and more than a request may have without a login, both ways.
    queues = [{"name": f"over-tls-{n}-{'x' * 100}", "vhost": "/", "durable": True, "auto_delete": False, "arguments": {}}
              for n in range(1500)]
    file = json.dumps({"queues": queues})
    equal(https(tls_port, client_context(root), "/api/definitions", "POST", file)[0], 204)
    status, answer = https(tls_port, client_context(root), "/api/definitions")
    equal((status, len(json.loads(answer)["queues"])), (200, len(queues)))
    equal(node.http_get("/healthz")[0], 200, "in the plain, as ever")
    client = http.client.HTTPConnection("127.0.0.1", tls_port, timeout=10)
    client.request("GET", "/healthz")
    answer = client.getresponse()
    require(answer.status == 400 and b"this port is for HTTPS: use an https:// URL" in answer.read(),
            "who asks in the plain on the port of HTTPS is told")
    round_trip(t, through_pika(amqps, client_context(root)))  # AMQP is still what it was


def test_https_with_client_certificates(t):
    root, stranger = authority(t.directory), authority(t.directory, "stranger")
    node = t.node(options=tls_options(root.issue("node"), "required", root.certificate))
    known = client_context(root, root.issue("guest"))
    for port in (node.http_port, node.port):
        equal(https(port, known), (200, "ok\n"))
        one = http.client.HTTPSConnection("localhost", port, timeout=10, context=known)
        one.request("GET", "/api/whoami")  # the certificate is the login
        answer = one.getresponse()
        equal((answer.status, json.loads(answer.read())["name"]), (200, "guest"))
        one.request("GET", "/api/overview", headers={"Authorization": "Basic Z3Vlc3Q6d3Jvbmc="})
        equal(one.getresponse().status, 401, "a wrong password is not made good by a certificate")
        one.close()
        nobody = http.client.HTTPSConnection("localhost", port, timeout=10, context=client_context(root, root.issue("nobody")))
        nobody.request("GET", "/api/whoami")
        equal(nobody.getresponse().status, 401, "a user who does not exist")
        nobody.close()
    for context in (client_context(root), client_context(root, stranger.issue("guest2", "/CN=guest"))):
        try:
            https(node.http_port, context)
            raise AssertionError("a client without a good certificate was answered")
        except (ssl.SSLError, ConnectionError, http.client.HTTPException):
            pass
    logged(node, "HTTP connection 127.0.0.1:")
    logged(node, "peer did not return a certificate")
    logged(node, "('CN=guest', issued by 'CN=stranger')")


def test_https_gets_new_certificates(t):
    root = authority(t.directory)
    own = root.issue("node", "/CN=first")
    node = t.node(options=tls_options(own, "none", None))

    def shown(port):
        sock = tls_socket(port, client_context(root))
        name = dict(pair[0] for pair in sock.getpeercert()["subject"])["commonName"]
        sock.close()
        return name
    equal(shown(node.http_port), "first")
    root.issue("node", "/CN=second")
    node.process.send_signal(signal.SIGHUP)
    poll("both doors show the new certificate", lambda: {shown(node.http_port), shown(node.port)} == {"second"})
    with open(own[0], "w", encoding="ascii") as out:
        out.write("not a certificate\n")
    node.process.send_signal(signal.SIGHUP)
    logged(node, "keeping the current certificate: the certificate")
    equal(shown(node.http_port), "second", "a broken file changes nothing")


def test_https_without_a_certificate(t):
    root = authority(t.directory)
    node = t.node()
    try:
        tls_socket(node.http_port, client_context(root))
        raise AssertionError("TLS was spoken without a certificate")
    except ssl.SSLError as failure:
        require("HANDSHAKE_FAILURE" in str(failure).upper(), f"the client is told what is wrong: {failure}")
    logged(node, "the client uses TLS, but this node has no certificate: set tls.certificate and tls.key")
    bad = t.node("bad", start=False, options=["--https", "127.0.0.1:0"]).spawn()
    poll("the node ends", bad.exited)
    equal(bad.process.returncode, 78)
    require("an HTTPS port is set without a certificate: set tls.certificate" in bad.log_tail(3), bad.log_tail(3))


def test_the_command_line_speaks_https(t):
    root, stranger = authority(t.directory), authority(t.directory, "stranger")
    own = root.issue("node", names="DNS:localhost")
    port = free_port()
    node = t.node(options=tls_options(own, "peer", root.certificate, "--https", f"127.0.0.1:{port}"))
    url = f"https://localhost:{port}"

    def ask(*options, at=url, **more):
        done = t.posthorn("--url", at, *options, "status", **more)
        return done.returncode, done.stdout + done.stderr

    for trusted in (root.certificate, own[0]):
        code, said = ask("--ca", trusted)
        equal(code, 0, said)
    equal(ask(environment={"POSTHORN_CA": root.certificate})[0], 0)
    for (code, said), part in (
            (ask(), "shows a certificate that is not trusted"),
            (ask("--ca", stranger.certificate), "pass the issuer's certificate with --ca"),
            (ask("--ca", root.certificate + "x"), "cannot read certificates from"),
            (ask("--ca", root.certificate, at=f"https://127.0.0.1:{port}"), "shows a certificate that is not for 127.0.0.1"),
            (ask(at=f"http://localhost:{port}"), "use an https:// URL")):
        require(code != 0 and part in said, f"{part!r} is not in {said!r}")
    plain = t.node("plain")
    code, said = ask("--ca", root.certificate, at=f"https://localhost:{plain.http_port}")
    require(code != 0 and "refuses TLS: has it a certificate" in said, said)
    node.stop()
    strict = t.node("strict", options=tls_options(own, "required", root.certificate))
    certificate, key = root.issue("guest")
    at = f"https://localhost:{strict.http_port}"
    code, said = ask("--ca", root.certificate, at=at)
    require(code != 0 and "wants to see a certificate that it trusts: give --certificate and --key" in said, said)
    equal(ask("--ca", root.certificate, "--certificate", certificate, "--key", key, at=at)[0], 0)


def test_bench_speaks_amqps(t):
    root, stranger = authority(t.directory), authority(t.directory, "stranger")
    port = free_port()
    t.node(options=tls_options(root.issue("node"), "required", root.certificate, "--amqps", f"127.0.0.1:{port}"))
    certificate, key = root.issue("guest")
    trusting, showing = ["--ca", root.certificate], ["--certificate", certificate, "--key", key]

    def bench(*words):
        return subprocess.run([t.suite.posthorn, "bench", *words, "--uri", f"amqps://127.0.0.1:{port}"],
                              capture_output=True, text=True, timeout=60, check=False)

    # So many connections get read buffers smaller than a TLS record, and a message is larger than one.
    done = bench("--producers", "249", "--count", "498", "--size", "20000", "--json", *trusting, *showing)
    equal(done.returncode, 0, done.stderr)
    total = json.loads(done.stdout)["total"]
    equal((total["confirmed"], total["consumed"]), (498, 498))
    done = bench("declare", "--queues", "3", *trusting, *showing)
    equal(done.returncode, 0, done.stderr)
    for words, part in ((showing, "give its CA certificate as --ca"),
                        (["--ca", stranger.certificate, *showing], "its certificate is not accepted"),
                        (["--ca", root.certificate + "x"], f"--ca '{root.certificate}x' cannot be used"),
                        (trusting, "the broker closed the connection")):
        done = bench("--count", "1", *words)
        require(done.returncode != 0 and part in done.stderr, f"{part!r} is not in {done.stderr!r}")


# --- what else the manual says -------------------------------------------------------------------------------------

def test_no_renegotiation_no_resumption_no_compression(t):
    root = authority(t.directory)
    node = t.node(options=tls_options(issue(root, "node", kind="rsa"), "none", None))
    for port in (node.port, node.http_port):
        for version in ("-tls1_2", "-tls1_3"):
            code, said = s_client(port, root, version)
            equal(code, 0)
            require("Compression: NONE" in said, f"there is compression: {said[-800:]}")
            require("New Session Ticket" not in said and "TLS session ticket:" not in said, f"there is a ticket: {said[-800:]}")
        code, said = s_client(port, root, "-tls1_2", "-reconnect")
        require("Reused," not in said, f"a session was resumed: {said[-800:]}")
        code, said = s_client(port, root, "-tls1_2", say=b"R\n")
        require("no renegotiation" in said, f"there was a new handshake: {said[-800:]}")


def test_users_from_each_part_of_a_certificate(t):
    root = authority(t.directory)
    shown = {"common_name": ("/CN=guest", "DNS:a"), "distinguished_name": ("/O=Example/CN=orders", "DNS:a"),
             "san_dns": ("/CN=x", "DNS:guest,DNS:other"), "san_email": ("/CN=x", "email:guest@example.org"),
             "san_uri": ("/CN=x", "URI:guest")}
    named = {"distinguished_name": "CN=orders,O=Example", "san_email": "guest@example.org"}
    for source, (subject, names) in shown.items():
        node = t.node(source, options=tls_options(root.issue("node"), "peer", root.certificate, "--tls-login-from", source,
                                                      "--log-level", "debug"))
        if source in named:
            made = t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", "users", "add", named[source], "x")
            equal(made.returncode, 0, made.stderr)
            logged_in = f"user '{named[source]}'"
        else:
            logged_in = "user 'guest'"
        context = client_context(root, root.issue(source, subject, names))
        with contextlib.suppress(closed):  # one who may come in, but has no permissions
            over(tls_socket(node.port, context)).open(mechanism="EXTERNAL", response=b"").drop()
        poll(f"{source} names its user", lambda node=node, who=logged_in: who in node.log_tail(50))
        require("login refused" not in node.log_tail(50), node.log_tail(5))
        node.stop()
    node = t.node("two", options=tls_options(root.issue("node"), "peer", root.certificate))
    sock = tls_socket(node.port, client_context(root, root.issue("both", "/CN=guest/CN=other")))
    sock.sendall(PROTOCOL_HEADER)
    equal(set(over(sock).wait(0, "connection.start").mechanisms.split()), {b"PLAIN", b"AMQPLAIN"}, "of two names, none counts")
    sock.close()


def test_a_certificate_that_ends_soon_is_told(t):
    root = authority(t.directory)
    node = t.node(options=tls_options(root.issue("node", days=13), "none", None))
    require("expires soon: replace it, then send SIGHUP" in node.log_tail(50), node.log_tail(50))
    root.issue("node", days=-1)
    node.process.send_signal(signal.SIGHUP)
    logged(node, "has expired: clients will reject it")


def test_a_key_that_only_root_may_read(t):
    """The service's user is none that root's key belongs to: the error says how systemd hands it over."""
    if os.geteuid() != 0 or shutil.which("setpriv") is None:
        raise skip("needs root and setpriv")
    root = authority(t.directory)
    certificate, key = root.issue("node")
    os.chmod(key, 0o600)
    directory = t.directory
    os.chmod(directory, 0o755)
    nobody = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
    node = t.node(start=False, options=tls_options((certificate, key)), command_prefix=nobody)
    os.chown(node.directory, 65534, 65534)
    node.spawn()
    poll("the node ends", node.exited)
    equal(node.process.returncode, 78)  # with which the service is not started again
    for part in ("cannot read the key", "Permission denied", "LoadCredential="):
        require(part in node.log_tail(3), f"{part!r} is not in {node.log_tail(3)!r}")
