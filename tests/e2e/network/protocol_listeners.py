"""The listeners of MQTT and STOMP: which ports open, and whom the AMQP port serves (docs/operating/transport.md)."""
import base64
import contextlib
import socket
import subprocess

from harness import equal, free_port, poll, require
from machines import PATH, apart
from management import door
from transport import authority, client_context, logged, tls_options

NAMES = {"mqtt": "mqtt", "mqtts": "mqtt/ssl", "web-mqtt": "http/web-mqtt", "web-mqtts": "https/web-mqtt",
         "stomp": "stomp", "stomps": "stomp/ssl", "web-stomp": "http/web-stomp", "web-stomps": "https/web-stomp"}  # by flag
PLAIN = ("mqtt", "web-mqtt", "stomp", "web-stomp")
GUEST, ANNA = ("guest", "guest"), ("anna", "a secret")
FROM_AFAR = b"PROXY TCP4 192.0.2.7 192.0.2.1 40000 5672\r\n"
TRUSTING = ["--amqp-proxy-trusted", "127.0.0.0/8"]


def handshake(flag, login):
    """Returns the first packet of a client, and the beginning of the reply that accepts it."""
    if "stomp" in flag:
        credentials = "login:{}\npasscode:{}\n".format(*login) if login else ""
        return f"CONNECT\naccept-version:1.2\n{credentials}\n\0".encode(), b"CONNECTED\n"
    strings = b"".join(bytes([0, len(each)]) + each.encode() for each in ("", *login))
    body = b"\0\4MQTT\4" + (b"\xc2" if login else b"\2") + b"\0\0" + strings
    return bytes([0x10, len(body)]) + body, b"\x20\2\0\0"


def upgrades(stream, flag, path, origin, headers=None):
    lines = [f"GET {path} HTTP/1.1", "Host: localhost", "Connection: Upgrade", "Upgrade: websocket", "Sec-WebSocket-Version: 13",
             "Sec-WebSocket-Key: " + base64.b64encode(bytes(16)).decode(),
             "Sec-WebSocket-Protocol: " + {"web-mqtt": "mqtt", "web-amqp": "amqp"}.get(flag.rstrip("s"), "v12.stomp"),
             *([f"Origin: {origin}"] if origin else []), *(f"{name}: {value}" for name, value in (headers or {}).items())]
    stream.write("\r\n".join([*lines, "", ""]).encode())
    stream.flush()
    status = stream.readline()
    while stream.readline().strip():
        pass
    return status.startswith(b"HTTP/1.1 101")


def accepts(port, flag, login=GUEST, before=b"", tls=None, path="/ws", origin=None, host="127.0.0.1", headers=None):
    """Returns whether a client of the protocol and transport of `flag` can log in."""
    packet, reply = handshake(flag, login)
    with contextlib.ExitStack() as stack, contextlib.suppress(ConnectionResetError, BrokenPipeError):
        sock = stack.enter_context(socket.create_connection((host, port), 30))
        sock.sendall(before)
        if flag.endswith("s"):
            sock = stack.enter_context(tls.wrap_socket(sock, server_hostname="localhost"))
        stream = stack.enter_context(sock.makefile("rwb"))
        if not flag.startswith("web-"):
            sock.sendall(packet)
        elif upgrades(stream, flag, path, origin, headers):
            sock.sendall(bytes([0x82, 0x80 | len(packet), 0, 0, 0, 0]) + packet)
            if stream.read(2)[1:] == b"\x7e":  # The frame's length follows.
                stream.read(2)
        else:
            return False
        return stream.read(len(reply)) == reply
    return False


def served(node, **how):
    return {flag for flag in PLAIN if accepts(node.port, flag, **how)}


def listeners_of(node):
    return {each["protocol"]: (each["ip_address"], each["port"], each["tls"])
            for each in door(node).ask("GET", "overview")["listeners"] if each["protocol"] in NAMES.values()}


def with_anna(node, tags=""):
    door(node).ask("PUT", "users/anna", {"password": ANNA[1], "tags": tags}, 201)
    door(node).ask("PUT", "permissions/%2F/anna", {"configure": ".*", "write": ".*", "read": ".*"}, 201)
    return node


def in_own_network(t, work):
    def with_loopback():
        subprocess.run(["ip", "link", "set", "lo", "up"], env={"PATH": PATH}, check=True)
        work()
    apart(t, with_loopback)


def test_each_listener_serves_its_protocol_and_is_announced(t):
    root = authority(t.directory)
    node = t.node(listeners=NAMES, options=tls_options(root.issue("node")))
    equal(listeners_of(node), {NAMES[flag]: ("127.0.0.1", port, flag.endswith("s")) for flag, port in node.ports.items()})
    for flag, port in node.ports.items():
        require(accepts(port, flag, tls=client_context(root)), f"--{flag} refuses its client")
        require(accepts(node.port, flag, tls=client_context(root)), f"the AMQP port refuses the client of --{flag}")
        require(flag in PLAIN or not accepts(port, flag[:-1]), f"--{flag} accepts a client without TLS")
        door(node).ask("GET", f"health/checks/port-listener/{port}")
    door(node).ask("GET", "health/checks/protocol-listener/mqtt,mqtts,web-mqtt,stomp,stomp%2Fssl,https%2Fweb-stomp")
    logged(node, f"MQTT   mqtt://127.0.0.1:{node.ports['mqtt']}\n")
    logged(node, f"STOMP  wss://127.0.0.1:{node.ports['web-stomps']}/ws\n")
    shown = t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", "listeners").stdout
    require("protocol: http/web-mqtt, purpose: MQTT over WebSockets" in shown, shown)


def test_auto_opens_the_free_usual_ports_on_loopback(t):
    def work():
        with socket.create_server(("127.0.0.1", 61613)):
            node = t.node(start=False, amqp_host="*")
            node.port = 5672
            node.start()
        usual = {"mqtt": 1883, "web-mqtt": 15675, "web-stomp": 15674}
        equal(listeners_of(node), {NAMES[flag]: ("127.0.0.1", port, False) for flag, port in usual.items()})
        for flag, port in usual.items():
            require(accepts(port, flag, login=()), f"port {port} refuses its client")
            with socket.socket() as probe:
                require(probe.connect_ex(("127.0.0.2", port)) != 0, f"port {port} is open on other addresses")
        equal(door(node).ask("GET", "health/checks/protocol-listener/mqtt,stomp", status=503)["missing"], ["stomp"])
        equal(listeners_of(t.node("second")), {}, "the listeners of a node on another AMQP port")
    in_own_network(t, work)


def test_the_amqp_port_serves_other_machines_only_what_was_opened(t):
    def work():
        node = with_anna(t.node(options=TRUSTING, listeners=["stomp"]))
        equal(served(node, login=ANNA), set(PLAIN), "from localhost")
        equal(served(node, login=ANNA, before=FROM_AFAR), set(), "from another machine")
        opened = ["--mqtt", "*:0", "--web-stomp", "*:0", "--stomp", "none", "--web-mqtt", "none"]
        node = with_anna(t.node("opened", options=[*TRUSTING, *opened]))
        equal(served(node), {"mqtt", "web-stomp"}, "from localhost")
        equal(served(node, login=ANNA, before=FROM_AFAR), {"mqtt", "web-stomp"}, "from another machine")
        for login in (GUEST, ()):
            equal(served(node, login=login, before=FROM_AFAR), set(), f"{login} from another machine")
    in_own_network(t, work)


def test_the_anonymous_user_can_be_changed_or_turned_off(t):
    equal(served(t.node("off", options=["--anonymous-login-user", "none"]), login=()), set())
    node = t.node(options=["--anonymous-login-user", "anna"], environment={"POSTHORN_ACCESS_ANONYMOUS_LOGIN_PASS": ANNA[1]})
    equal(served(node, login=()), set(), "before the user exists")
    equal(served(with_anna(node), login=()), set(PLAIN))
    require(ANNA[1] not in node.log_tail(400), "the log has the password")


def test_websockets_have_a_path_and_allowed_origins(t):
    site = "https://app.example"
    node = with_anna(t.node(options=["--web-mqtt-ws-path", "/mqtt", "--web-mqtt-allow-origins", "none", "--web-stomp-allow-origins", site]))
    equal([accepts(node.port, "web-mqtt", path=path) for path in ("/mqtt", "/ws")], [True, False])
    require(not accepts(node.port, "web-mqtt", ANNA, path="/mqtt", origin=site), "`none` allows an origin")
    equal([accepts(node.port, "web-stomp", ANNA, origin=each) for each in (site, "https://other.example")], [True, False])
    equal([accepts(node.port, "web-stomp", login, origin=site) for login in (GUEST, ())], [False, False], "a page is not local")


def test_websockets_accept_the_default_paths_of_client_libraries(t):
    mqtt, stomp = free_port(), free_port()
    node = t.node(options=["--web-mqtt", f"127.0.0.1:{mqtt}", "--web-stomp", f"127.0.0.1:{stomp}"])
    for port, flag, expected in ((mqtt, "web-mqtt", ["/ws", "/mqtt", "/"]), (stomp, "web-stomp", ["/ws", "/"]), (node.port, "web-mqtt", ["/ws", "/mqtt"])):
        equal([path for path in ("/ws", "/mqtt", "/", "/other") if accepts(port, flag, path=path)], expected)


def test_a_listener_that_cannot_open_stops_the_start(t):
    port = free_port()
    cases = (("--mqtt", f"127.0.0.1:{port}", str(port)), ("--stomps", "127.0.0.1:0", "stomp.tls_listen needs a certificate"),
             ("--stomp", "61613", '"auto", "none", or HOST:PORT'), ("--web-mqtt-ws-path", "ws", "a URL path"))
    with socket.create_server(("127.0.0.1", port)):
        for flag, value, reason in cases:
            node = t.node(flag[2:], start=False, options=[flag, value]).spawn()
            poll("the node ends", node.exited, 30)
            require(node.process.returncode > 0 and reason in node.log_tail(3), node.log_tail())
