"""Logins through a proxy, and without TLS from other hosts: docs/operating/transport.md."""
import http.client
import json
import subprocess

import amqp_raw
from applications import theatre
from foreign_pages import ask
from harness import closes, equal, require
from machines import PATH
from protocol_listeners import ANNA, FROM_AFAR, GUEST, PLAIN, accepts, in_own_network, served, with_anna
from transport import authority, client_context, logged, tls_options

OTHER_HOST, PROXY = "192.0.2.7", "192.0.2.8"
FORWARDED = {"X-Forwarded-For": OTHER_HOST}
FORWARDING = [FORWARDED, {"x-forwarded-for": "127.0.0.1"}, {"Forwarded": f"for={OTHER_HOST}"}, {"X-Real-IP": OTHER_HOST},
              {"X-Forwarded-Proto": "https"}, {"X-Forwarded-Host": "localhost"}, {"Via": "1.1 proxy"}]
AS_ANNA = ":".join(ANNA)


def client_of(port, host="127.0.0.1"):
    return http.client.HTTPConnection(host, port, timeout=30)


def test_a_forwarded_request_is_not_local(t):
    node = with_anna(t.node(), "administrator")
    for port in (node.http_port, node.port):
        client = client_of(port)
        for headers in FORWARDING:
            status, text = ask(client, "/api/whoami", headers)
            require(status == 401 and "posthorn users add" in text, f"{headers}: {status} {text}")
            equal(ask(client, "/api/whoami", headers, login=AS_ANNA)[0], 200, str(headers))
        equal(ask(client, "/api/whoami", {})[0], 200)


def test_each_way_to_log_in_refuses_a_forwarded_guest(t):
    client = client_of(theatre(t).http_port)
    # A proxy sends both calls over one connection, which remembers the first login.
    equal([ask(client, "/actors/counter/a/Add", headers, "{}", "POST")[0] for headers in ({}, FORWARDED)], [200, 401])
    equal(ask(client, "/api/login", FORWARDED, "username=guest&password=guest", "POST", login="")[0], 401, "the form")
    form = '{"username": "guest", "password": "guest"}'
    equal(ask(client, "/api/session", FORWARDED, form, "POST", login="")[0], 401, "the dashboard")
    equal(json.loads(ask(client, "/api/session", FORWARDED, login="")[1])["is_local"], False)
    client.request("POST", "/api/session", form)
    response = client.getresponse()
    response.read()
    cookie = {"Cookie": response.headers["Set-Cookie"].partition(";")[0]}
    equal([ask(client, "/api/whoami", {**cookie, **headers}, login="")[0] for headers in ({}, FORWARDED)], [200, 401], "a cookie")


def test_a_forwarded_websocket_is_not_local(t):
    node = with_anna(t.node(listeners=["web-mqtt", "web-stomp"]))
    for flag, port in node.ports.items():
        equal([accepts(port, flag, login, headers=FORWARDED) for login in (ANNA, GUEST, ())], [True, False, False], flag)
        require(not accepts(node.port, flag, ANNA, headers=FORWARDED), f"the AMQP port serves {flag} to another host")
        logged(node, f"set {flag.replace('-', '_')}.listen to an address")


def with_other_hosts(t, work):
    """A client that connects to one of these addresses also comes from it."""
    def with_addresses():
        for address in (OTHER_HOST, PROXY):
            subprocess.run(["ip", "address", "add", f"{address}/32", "dev", "lo"], env={"PATH": PATH}, check=True)
        work()
    in_own_network(t, with_addresses)


def node_with_default_listeners(t, *options):
    node = t.node(start=False)
    node.port, node.http_port = 5672, 15672
    node.command = lambda: [node.binary, "--data-dir", node.data_dir, "--amqp-proxy-trusted", PROXY, "--mqtt", "*:1883", "--stomp", "*:0",
                            "--web-mqtt", "*:0", "--web-stomp", "*:0", *options]
    node.start()
    return with_anna(node, "administrator")


def log_in_by_amqp(host):
    amqp_raw.connection(5672, host).open(*ANNA).close()


def test_with_a_certificate_other_hosts_need_tls(t):
    def work():
        node = node_with_default_listeners(t, *tls_options(root.issue("node")))
        with closes(403, "ACCESS_REFUSED - this node has a certificate…", "connection"):
            log_in_by_amqp(OTHER_HOST)
        logged(node, "login refused for user 'anna': this node has a certificate")
        equal(served(node, login=ANNA, host=OTHER_HOST), set(), "without TLS")
        require(not accepts(5672, "web-mqtt", ANNA, headers=FORWARDED), "a proxy is trusted because it is on this machine")
        require(accepts(1883, "mqtt", ANNA, host=OTHER_HOST), "an explicit listener needs TLS")
        for flag in PLAIN:
            require(accepts(5672, flag + "s", ANNA, tls=client_context(root), host=OTHER_HOST), f"{flag} is refused with TLS")
        for host in ("127.0.0.1", PROXY):
            log_in_by_amqp(host)
            equal(served(node, login=ANNA, host=host), set(PLAIN), host)
        equal(served(node, login=ANNA, host=PROXY, before=FROM_AFAR), set(PLAIN), "with a PROXY header")

        context = client_context(root)
        context.check_hostname = False
        form = json.dumps({"username": ANNA[0], "password": ANNA[1]})
        for port, setting in ((5672, "amqp.listen"), (15672, "http.listen")):
            for status, text in (ask(client_of(port, OTHER_HOST), "/api/whoami", {}, login=AS_ANNA),
                                 ask(client_of(port, OTHER_HOST), "/api/whoami", {}, login=""),
                                 ask(client_of(port, OTHER_HOST), "/api/session", {}, form, "POST", login=""),
                                 ask(client_of(port), "/api/whoami", FORWARDED, login=AS_ANNA)):
                require(status == 403 and setting in text, f"port {port}: {status} {text}")
            equal(ask(client_of(port, OTHER_HOST), "/healthz", {}, login="")[0], 200)
            for client, headers in ((client_of(port), {}), (client_of(port, PROXY), FORWARDED),
                                    (http.client.HTTPSConnection(OTHER_HOST, port, timeout=30, context=context), {})):
                equal(ask(client, "/api/whoami", headers, login=AS_ANNA)[0], 200, f"{client.host}:{port}")
        equal(ask(client_of(15692, OTHER_HOST), "/metrics", {}, login="")[0], 200)
        clients = (client_of(15692, OTHER_HOST), client_of(15692, PROXY), http.client.HTTPSConnection(OTHER_HOST, 15692, timeout=30, context=context))
        equal([ask(client, "/metrics/per-object", {}, login=AS_ANNA)[0] for client in clients], [403, 200, 200], "the port for metrics")
    root = authority(t.directory)
    with_other_hosts(t, work)


def test_an_explicit_listener_allows_unencrypted_logins(t):
    def work():
        node_with_default_listeners(t, *tls_options(root.issue("node")), "--amqp", "*:5672")
        log_in_by_amqp(OTHER_HOST)
        equal([ask(client_of(port, OTHER_HOST), "/api/whoami", {}, login=AS_ANNA)[0] for port in (5672, 15672)], [200, 403])
    root = authority(t.directory)
    with_other_hosts(t, work)


def test_without_a_certificate_other_hosts_need_no_tls(t):
    def work():
        node_with_default_listeners(t)
        log_in_by_amqp(OTHER_HOST)
        equal([ask(client_of(port, OTHER_HOST), "/api/whoami", {}, login=AS_ANNA)[0] for port in (5672, 15672)], [200, 200])
    with_other_hosts(t, work)
