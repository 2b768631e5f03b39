"""Logins against a real slapd (docs/operating/ldap.md)."""
import base64
import contextlib
import ctypes
import http.client
import json
import os
import pathlib
import re
import select
import socket
import socketserver
import subprocess
import threading

import protocol_logins
from amqp_raw import closed
from harness import closes, equal, free_port, poll, require
from slapd import GROUPS, ODD_NAMES, PASSWORD, PEOPLE, SERVICE, SERVICE_PASSWORD, Slapd, group_dn, ldif, user_dn
from transport import authority, client_context, over, tls_options, tls_socket

BY_PATTERN = ["--ldap-user-dn-pattern", "uid={username}," + PEOPLE, "--ldap-user-base", "none", "--ldap-bind-dn", "none",
              "--ldap-bind-password-file", "none"]


def send(node, path, user, password, method="GET", body=None):
    client = http.client.HTTPConnection("127.0.0.1", node.http_port, timeout=60)
    client.request(method, f"/api/{path}", None if body is None else json.dumps(body),
                   {"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode(), "Content-Type": "application/json"})
    return client


def ask(node, path, user="guest", password="guest", **request):
    with contextlib.closing(send(node, path, user, password, **request)) as client:
        response = client.getresponse()
        return response.status, response.read().decode()


def put(node, path, **body):
    status, text = ask(node, path, method="PUT", body=body)
    require(status in (201, 204), text)


def tags_of(node, user, password=PASSWORD):
    """Returns the status instead if the request fails."""
    status, text = ask(node, "whoami", user, password)
    return json.loads(text)["tags"] if status == 200 else status


def opens(node, user, password=PASSWORD, vhost="/"):
    try:
        node.connect(user=user, password=password, vhost=vhost).close()
    except closed as close:
        require(close.code in (403, 530), close.text)
        return False
    return True


def outage(node):
    status, text = ask(node, "problems")
    equal(status, 200)
    return text if "auth_backend" in text else ""


def denied():
    return closes(403, "ACCESS_REFUSED…")


def test_each_protocol(t):
    node = t.node(options=[*protocol_logins.node_flags(), *Slapd(t).flags()])
    for protocol in protocol_logins.PROTOCOLS:
        protocol_logins.round_trip(node, protocol, "app", PASSWORD)
        require(protocol_logins.is_refused(node, protocol, "app", "wrong"), f"{protocol} accepts a wrong password")
    require("Invalid credentials" in node.log_tail(1000), "the log has no reason")
    require(PASSWORD not in node.log_tail(1000) and SERVICE_PASSWORD not in node.log_tail(1000), "the log has a password")


def test_groups_give_tags_and_permissions(t):
    server = Slapd(t)
    node = t.node(options=server.flags())
    put(node, "vhosts/shop")
    users = ("admin", "viewer", "app", "intern", "nobody", "unknown")
    equal([tags_of(node, user) for user in users], [["administrator"], ["monitoring"], 401, 401, 401, 401])
    equal([user for user in users if opens(node, user)], ["admin", "viewer", "app"])
    equal([user for user in users if opens(node, user, vhost="shop")], ["admin"])
    node.connect(user="app", password=PASSWORD).channel().queue("jobs", durable=True)
    reader = node.connect(user="viewer", password=PASSWORD).channel()
    reader.get("jobs")
    with denied():
        reader.queue("other", durable=True)
    server.leave("admin", "admins")
    equal(tags_of(node, "admin"), 401)


def test_nested_groups_and_groups_per_virtual_host(t):
    levels = [user_dn("nobody"), *(group_dn(f"level{i}") for i in range(1, 11))]
    server = Slapd(t, more="".join(ldif(levels[i], objectClass="groupOfNames", cn=f"level{i}", member=levels[i - 1]) for i in range(1, 11)))
    grants = [f'group = "{group_dn("apps").upper()}", vhost = "/"', f'group = "{group_dn("{vhost}-users")}", vhost = "*"',
              f'group = "{levels[9]}", tags = "management"', f'group = "{levels[10]}", tags = "administrator"',
              *(f'group = "{group_dn(f"absent{i}")}", vhost = "*"' for i in range(100))]
    node = t.node(options=[*server.flags(), "--ldap-nested-group-base", GROUPS, "--ldap-grant", "[{" + "}, {".join(grants) + "}]"])
    put(node, "vhosts/shop")
    equal([(user, vhost) for user in ("intern", "viewer", "nobody") for vhost in ("/", "shop") if opens(node, user, vhost=vhost)],
          [("intern", "/"), ("viewer", "shop")])
    equal(tags_of(node, "nobody"), ["management"])
    node = t.node("posix", options=[*server.flags(), "--ldap-member-attribute", "memberUid", "--ldap-user-filter", "(uid:caseExactMatch:={username})",
                                    "--ldap-grant", f'[{{ group = "{group_dn("posix")}", vhost = "/" }}]'])
    equal([opens(node, user) for user in ("app", "App", "admin")], [True, False, False])


def test_names_are_escaped_and_empty_passwords_never_bind(t):
    server = Slapd(t)
    by_unit = ["--ldap-user-filter", "(|(uid={username})(ou={username}))"]
    for label, flags in (("search", by_unit), ("pattern", BY_PATTERN), ("both", [*BY_PATTERN, "--ldap-user-base", PEOPLE])):
        node = t.node(label, options=[*server.flags(), *flags])
        equal([name for name in ("app", *ODD_NAMES) if not opens(node, name)], [], label)
        before = server.bind_count("app")
        require(before > 0, "the server's log shows no bind")
        equal([name for name in ("ap*", "*", "x)(uid=app", "\\61pp", " app", "staff", "a" * 300) if opens(node, name)], [], label)
        equal((opens(node, "app", ""), tags_of(node, "app", ""), tags_of(node, "app", "\0"), opens(node, "app", "x" * 2000)), (False, 401, 401, False))
        equal((server.bind_count("app"), outage(node)), (before, ""))
        node.stop()


def test_tls_verifies_the_server(t):
    root, other = authority(t.directory), authority(t.directory, "other")
    server, misnamed, plain = Slapd(t, root.issue("ldap")), Slapd(t, root.issue("misnamed", names="DNS:ldap.invalid")), Slapd(t)
    strict = Slapd(t, root.issue("strict"), f"TLSCACertificateFile {root.certificate}\nTLSVerifyClient demand\nsecurity tls=1")
    certificate, key = root.issue("client")
    cases = [(server.url, other.certificate, "valid certificate"), (server.tls_url, other.certificate, "valid certificate"),
             (server.url, "none", "valid certificate"), (misnamed.url, root.certificate, "valid certificate"),
             (plain.url, root.certificate, "does not offer StartTLS"), (strict.url, root.certificate, ""), (strict.tls_url, root.certificate, "")]
    for index, (url, ca, failure) in enumerate(cases):
        node = t.node(f"node{index}", environment={"LDAPTLS_REQCERT": "never"}, options=[
            *server.flags(), "--ldap-starttls", "true", "--ldap-servers", url, "--ldap-ca-file", ca, "--ldap-certificate", certificate, "--ldap-key", key])
        equal(tags_of(node, "admin"), 503 if failure else ["administrator"], f"case {index}")
        require(failure in outage(node), outage(node))
        node.stop()
    equal(["BIND dn=" in one.log() for one in (server, misnamed, plain, strict)], [False, False, False, True])


def test_referrals_are_not_followed(t):
    elsewhere = Slapd(t)
    server = Slapd(t, more=ldif(f"ou=branch,{PEOPLE}", objectClass=["referral", "extensibleObject"], ou="branch", ref=f"{elsewhere.url}/{PEOPLE}"))
    require(opens(t.node(options=server.flags()), "app"), "a referral beside the user's entry breaks the login")
    equal(["SRCH" in one.log() for one in (server, elsewhere)], [True, False])


def test_the_cache(t):
    server = Slapd(t)
    node = t.node(options=[*server.flags(), "--ldap-cache-ttl", "1 h"])
    equal(([opens(node, "app") for _ in range(3)], server.bind_count("app")), ([True] * 3, 1))
    equal((opens(node, "app", "wrong"), server.bind_count("app")), (False, 2))
    brief = t.node("brief", options=[*server.flags(), "--ldap-cache-ttl", "300 ms"])
    require(opens(brief, "app"), "the first login fails")
    server.leave("app", "apps")
    poll("the cached groups expire", lambda: not opens(brief, "app"), 60, 0.1)
    require(opens(node, "app"), "the login is no longer cached")


def test_a_disabled_account_does_not_log_in_with_a_certificate(t):
    schema = "attributetype ( 2.16.840.1.113730.3.1.610 NAME 'nsAccountLock' EQUALITY caseIgnoreMatch SYNTAX 1.3.6.1.4.1.1466.115.121.1.15 )"
    accounts = "".join(ldif(user_dn(name), objectClass=["account", "extensibleObject"], uid=name, nsAccountLock=lock)
                       for name, lock in (("left", "true"), ("returned", "false")))
    server, root = Slapd(t, config=schema, more=accounts), authority(t.directory)
    node = t.node(options=[*server.flags(), "--ldap-grant", '[{ group = "*", vhost = "/" }]', *tls_options(root.issue("node"), "peer", root.certificate)])

    def with_certificate(name):
        over(tls_socket(node.port, client_context(root, root.issue(name)))).open(mechanism="EXTERNAL", response="").close()

    with_certificate("nobody")
    with_certificate("returned")
    with closes(403, "ACCESS_REFUSED…", "connection"):
        with_certificate("left")
    poll("the log has the reason", lambda: "disabled or locked" in node.log_tail(1000))


def test_pairs_of_back_ends_and_certificates(t):
    server, root = Slapd(t), authority(t.directory)
    node = t.node(options=[*server.flags(), "--auth-backends", "ldap+internal,internal+ldap,internal"])
    put(node, "users/viewer", password="local", tags="policymaker")
    equal([tags_of(node, "viewer"), tags_of(node, "viewer", "local"), tags_of(node, "admin")], [["policymaker"], ["monitoring"], 401])
    node = t.node("only", options=[*server.flags(), "--auth-backends", "ldap", *tls_options(root.issue("node"), "peer", root.certificate)])

    def with_certificate(name):
        over(tls_socket(node.port, client_context(root, root.issue(name)))).open(mechanism="EXTERNAL", response="").close()

    with_certificate("app")
    with closes(403, "ACCESS_REFUSED…", "connection"):
        with_certificate("unknown")
    require(not opens(node, "guest", "guest"), "a local user logs in without the back end internal")
    equal(ask(node, "app/stop", "admin", PASSWORD, method="POST")[0], 202)

    def is_stopped():
        with contextlib.suppress(OSError, http.client.HTTPException):
            return "is stopped" in node.http_get("/api/overview")[1]
        return False

    poll("the node has stopped", is_stopped, 60)
    equal(ask(node, "app")[0], 401)


def test_an_outage_lets_only_local_users_in(t):
    first, second = Slapd(t), Slapd(t)
    node = t.node(options=[*first.flags(), "--ldap-servers", f"{first.url},{second.url}", "--ldap-cache-ttl", "1 h"])
    channel = node.connect(user="app", password=PASSWORD).channel()
    first.stop()
    equal((tags_of(node, "viewer"), second.bind_count("app"), outage(node)), (["monitoring"], 0, ""))
    second.stop()
    equal([tags_of(node, "admin"), tags_of(node, "viewer"), opens(node, "guest", "guest")], [503, 503, True])
    require(first.url in outage(node), "the problem is not listed")
    channel.queue("still-open", durable=True)
    first.start()
    poll("the problem is cleared", lambda: not outage(node), 60, 0.1)
    equal(tags_of(node, "admin"), ["administrator"])


def test_a_paused_server_times_out(t):
    root = authority(t.directory)
    server = Slapd(t, root.issue("ldap"))
    server.freeze()
    nodes = [t.node(url.partition(":")[0], options=[*server.flags(), "--ldap-servers", url, "--ldap-ca-file", root.certificate, "--ldap-timeout", "2 s"])
             for url in (server.url, server.tls_url)]
    for node, step in zip(nodes, ("the bind", "the TLS handshake")):
        equal([tags_of(node, "admin"), opens(node, "guest", "guest")], [503, True])
        poll("the timeout is listed", lambda node=node, step=step: f"auth.ldap.timeout ({step}" in outage(node), 60, 0.1)
    server.thaw()
    poll("logins work again", lambda: all(tags_of(node, "admin") == ["administrator"] and not outage(node) for node in nodes), 60, 0.1)


def test_a_silent_server_delays_neither_local_users_nor_the_stop(t):
    with socket.create_server(("127.0.0.1", free_port())) as silent:
        silent.settimeout(60)
        node = t.node(options=["--auth-backends", "internal,ldap", "--ldap-servers", f"ldaps://127.0.0.1:{silent.getsockname()[1]}",
                               "--ldap-timeout", "1 h", "--ldap-threads", "1", *BY_PATTERN])
        for each in [*(send(node, "whoami", "admin", PASSWORD) for _ in range(2)), silent.accept()[0], silent.accept()[0]]:
            t.on_exit(each.close)
        require(opens(node, "guest", "guest"), "a local user is refused")
        equal(node.terminate(60)[0], 0)


def holding_relay(t, server, user):
    """Returns the URL of a relay to the server, and the connections on which it has swallowed a bind of this user."""
    held = []

    def relay(client, *_):
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", server.port)) as far:
            while data := (source := select.select([client, far], [], [])[0][0]).recv(65536):
                if source is client and f"uid={user},".encode() in data:
                    held.append(client)
                else:
                    (far if source is client else client).sendall(data)

    listener = socketserver.ThreadingTCPServer(("127.0.0.1", free_port()), relay)
    listener.daemon_threads = True
    threading.Thread(target=listener.serve_forever, daemon=True).start()
    t.on_exit(lambda: (listener.shutdown(), listener.server_close()))
    return f"ldap://127.0.0.1:{listener.server_address[1]}", held


def test_a_user_with_slow_binds_stops_no_other(t):
    server = Slapd(t)
    url, held = holding_relay(t, server, "viewer")
    node = t.node(options=[*server.flags(), "--ldap-servers", url, "--ldap-threads", "2"])
    slow = [send(node, "whoami", "viewer", PASSWORD) for _ in range(3)]
    for _ in slow:
        poll("a bind is held", lambda: held, 60)
        equal(tags_of(node, "admin"), ["administrator"])
        held.pop().shutdown(socket.SHUT_RDWR)
    equal([each.getresponse().status for each in slow], [503] * 3)
    require("is unavailable" not in node.log_tail(1000), "the server counted as down")


def test_a_size_limit_is_logged_for_http(t):
    server = Slapd(t, None, "sizelimit 1")
    node = t.node(options=[*server.flags(), *BY_PATTERN, "--ldap-user-base", PEOPLE, "--ldap-user-filter", "(|(uid={username})(uid=app))"])
    equal(tags_of(node, "admin"), 503)
    poll("the log has the reason", lambda: "Size limit exceeded" in node.log_tail(1000), 60)


def test_the_ca_file_is_read_only_when_it_changes(t):
    root, other = authority(t.directory), authority(t.directory, "other")
    server, trusted = Slapd(t, root.issue("ldap")), pathlib.Path(t.directory, "trusted.pem")
    trusted.write_bytes(pathlib.Path(root.certificate).read_bytes())
    node = t.node(options=[*server.flags(), "--ldap-servers", server.tls_url, "--ldap-ca-file", str(trusted)])
    equal(tags_of(node, "admin"), ["administrator"])
    libc, in_open = ctypes.CDLL(None), 0x20
    with os.fdopen(libc.inotify_init(), "rb") as events:
        require(libc.inotify_add_watch(events.fileno(), bytes(trusted), in_open) >= 0, "cannot watch the file")
        equal(tags_of(node, "viewer"), ["monitoring"])
        require(not select.select([events], [], [], 0)[0], "the login has read the file again")
    trusted.write_bytes(pathlib.Path(other.certificate).read_bytes())
    equal(tags_of(node, "admin"), 503)


def test_wrong_settings_are_explained(t):
    server = Slapd(t)
    for flags, text in ((["--ldap-servers", "127.0.0.1"], "ldap://HOST"), (["--ldap-bind-password-file", "/dev/null"], "it is empty"),
                        (["--ldap-ca-file", f"{t.directory}/absent"], "cannot read"), (["--ldap-grant", '[{ vhost = "/" }]'], "group is missing"),
                        (["--ldap-grant", '[{ group = "*", read = ".*" }]'], "vhost is missing")):
        done = subprocess.run(t.node(start=False, options=[*server.flags(), *flags]).command(), capture_output=True, text=True, timeout=60, check=False)
        equal((done.returncode, text in done.stderr), (78, True), done.stderr)
    node = t.node(options=[*server.flags(), "--ldap-bind-dn", user_dn("app")])
    equal(tags_of(node, "admin"), 503)
    require("auth.ldap.bind_dn" in outage(node), outage(node))


def test_the_manuals_example(t):
    root = authority(t.directory)
    page = pathlib.Path(__file__).parents[3] / "docs/operating/ldap.md"
    config = pathlib.Path(t.directory, "posthorn.toml")
    config.write_text(re.search("```toml\n(.*?)```", page.read_text(encoding="utf-8"), re.DOTALL)[1], encoding="utf-8")
    node = t.node(options=["--config", str(config), "--ldap-servers", Slapd(t, root.issue("ldap")).url, "--ldap-ca-file", root.certificate,
                           "--ldap-timeout", "2 min"])
    equal(tags_of(node, "admin"), ["administrator"])
    channel = node.connect(user="star*(1)", password=PASSWORD).channel()
    channel.queue("star*(1)-jobs", durable=True)
    with denied():
        channel.queue("star1-jobs", durable=True)


def test_an_imported_configuration_logs_in(t):
    server = Slapd(t)
    theirs, advanced, ours = (pathlib.Path(t.directory, name) for name in ("rabbitmq.conf", "advanced.config", "posthorn.toml"))
    theirs.write_text(f"""
        auth_backends.1 = cache
        auth_backends.2 = internal
        auth_cache.cached_backend = ldap
        auth_ldap.servers.1 = 127.0.0.1
        auth_ldap.port = {server.port}
        auth_ldap.timeout = 120000
        auth_ldap.dn_lookup_attribute = uid
        auth_ldap.dn_lookup_base = {PEOPLE}
        auth_ldap.dn_lookup_bind.user_dn = {SERVICE}
        auth_ldap.dn_lookup_bind.password = {SERVICE_PASSWORD}
        auth_ldap.queries.tags = '''
        [{{administrator, {{in_group, "{group_dn("admins")}"}}}},
         {{management, {{constant, true}}}}]
        '''
        """, encoding="utf-8-sig", newline="\r\n")
    advanced.write_text("""[{rabbitmq_auth_backend_ldap, [
        {vhost_access_query, {in_group, "cn=${vhost}-users,ou=groups,dc=example,dc=org"}},
        {resource_access_query, {for, [{permission, configure, {match, {string, "${name}"}, {string, "^${username}-"}}},
                                       {permission, write, {constant, true}},
                                       {permission, read, {exists, "ou=${vhost},dc=example,dc=org"}}]}}]}].""", encoding="utf-8")
    done = t.posthorn("import-config", theirs, ours, "--advanced", advanced)
    equal((done.returncode, "1 was skipped" in done.stderr, "{exists" in done.stderr), (0, True, True), done.stderr)
    node = t.node(options=["--config", str(ours)])
    put(node, "vhosts/shop")
    equal([tags_of(node, "admin"), tags_of(node, "app"), opens(node, "viewer")], [["administrator", "management"], ["management"], False])
    connection = node.connect(user="viewer", password=PASSWORD, vhost="shop")
    connection.channel(1).queue("viewer-jobs", durable=True)
    with denied():
        connection.channel(2).queue("jobs", durable=True)
    with denied():
        connection.channel(3).get("viewer-jobs")
