"""The ports that serve AMQP 1.0, and their settings (docs/operating/transport.md)."""
import pathlib
import socket
import tomllib

from amqp10_raw import SASL_HEADER, WITHIN, bodies, connect, connection, ends
from harness import equal, require
from management import door
from protocol_listeners import ANNA, FROM_AFAR, GUEST, TRUSTING, in_own_network, upgrades, with_anna
from transport import authority, client_context, logged, tls_options


def socket_to(port, before=b"", tls=None):
    sock = socket.create_connection(("127.0.0.1", port), WITHIN)
    sock.sendall(before)
    return tls.wrap_socket(sock, server_hostname="localhost") if tls else sock


def serves_websocket(port, path="/ws", origin=None, **how):
    with socket_to(port, **how) as sock, sock.makefile("rwb") as stream:
        if not upgrades(stream, "web-amqp", path, origin):
            return False
        sock.sendall(b"\x82\x88\0\0\0\0" + SASL_HEADER)
        return stream.read(10)[2:] == SASL_HEADER


def test_the_amqp_ports_serve_other_machines_through_tls_and_proxies(t):
    root = authority(t.directory)
    node = with_anna(t.node(listeners=["amqps"], options=[*TRUSTING, *tls_options(root.issue("node"))]))
    for port, tls in ((node.port, None), (node.port, client_context(root)), (node.ports["amqps"], client_context(root))):
        one = connection(port, sock=socket_to(port, FROM_AFAR, tls)).open(ANNA).session()
        equal([(each["protocol"], each["peer_host"], each["ssl"]) for each in door(node).ask("GET", "connections")],
              [("AMQP 1-0", "192.0.2.7", bool(tls))])
        one.connection.close()
    with ends("sasl", 1):
        connection(node.port).write(FROM_AFAR).open(GUEST)
    with ends("sasl", 1):
        connection(node.port).write(FROM_AFAR).sasl("ANONYMOUS")
    with ends("eof"):
        connect(node.ports["amqps"])
    equal([serves_websocket(node.port, before=each) for each in (b"", FROM_AFAR)], [True, False])


def test_websocket_listeners_are_announced_and_have_a_path_and_origins(t):
    root, site = authority(t.directory), "https://app.example"
    node = t.node(listeners=["web-amqp", "web-amqps"],
                  options=[*tls_options(root.issue("node")), "--web-amqp-ws-path", "/amqp", "--web-amqp-allow-origins", site])
    plain, secure = node.ports.values()
    equal({each["protocol"]: each["port"] for each in door(node).ask("GET", "overview")["listeners"] if "amqp" in each["protocol"]},
          {"amqp": node.port, "http/web-amqp": plain, "https/web-amqp": secure})
    door(node).ask("GET", "health/checks/protocol-listener/amqp10,amqp1.0,web-amqp,web-amqp%2Fssl")
    logged(node, f"AMQP   wss://127.0.0.1:{secure}/amqp\n")
    shown = t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", "listeners").stdout
    require("purpose: AMQP 0-9-1 and AMQP 1.0" in shown and "purpose: AMQP 1.0 over WebSockets" in shown, shown)
    require(serves_websocket(secure, "/amqp", tls=client_context(root)), "--web-amqps refuses its client")
    equal([serves_websocket(plain, *each) for each in (("/amqp", site), ("/ws", site), ("/amqp", "https://other.example"))], [True, False, False])
    logged(node, "web_amqp.allow_origins does not list")


class measuring_websocket:
    """Replaces a socket, and records the size of the largest message from the node."""

    def __init__(self, sock, stream):
        self.sock, self.stream, self.largest = sock, stream, 0

    def sendall(self, data):
        for part in (data[at:at + 125] for at in range(0, len(data), 125)):
            self.sock.sendall(bytes([0x82, 0x80 | len(part), 0, 0, 0, 0]) + part)

    def recv(self, _):
        size = self.stream.read(2)[1]
        if size > 125:
            size = int.from_bytes(self.stream.read(2 if size == 126 else 8), "big")
        self.largest = max(self.largest, size)
        return self.stream.read(size)


def test_no_websocket_message_exceeds_the_max_frame_size(t):
    port, sent = t.node().port, [b"large" * 1000, *[b"small"] * 50]
    with socket_to(port) as sock, sock.makefile("rwb") as stream:
        require(upgrades(stream, "web-amqp", "/ws", None), "the upgrade is refused")
        measured = measuring_websocket(sock, stream)
        session = connection(port, sock=measured).open(max_frame_size=1024).session()
        sender = session.sender("backlog")
        for body in sent:
            sender.send(body)
        equal(bodies(session.receiver("backlog").drain()), sent)
        equal(measured.largest, 1024, "the largest message")


def test_websockets_can_be_opened_or_turned_off(t):
    def work():
        require(serves_websocket(t.node("open", options=[*TRUSTING, "--web-amqp", "*:0"]).port, before=FROM_AFAR), "it is not public")
        node = t.node("off", options=["--web-amqp", "none"])
        require(not serves_websocket(node.port), "`none` serves a client")
        connect(node.port).close()
    in_own_network(t, work)


def test_rabbitmq_settings_are_imported_and_applied(t):
    theirs, ours = (pathlib.Path(t.directory, name) for name in ("rabbitmq.conf", "posthorn.toml"))
    theirs.write_text("session_max_per_connection = 2\nlink_max_per_session = 3\nframe_max = 8192\nweb_amqp.tcp.ip = 127.0.0.1\n", "ascii")
    converted = t.posthorn("import-config", str(theirs)).stdout
    equal(tomllib.loads(converted)["web_amqp"], {"listen": "127.0.0.1:15678"})
    ours.write_text(converted, "utf-8")
    client = connect(t.node(listeners=["web-amqp"], options=["--config", str(ours), "--amqp-product", "Posthorn"]).port)
    equal((client.remote.channel_max, client.remote.max_frame_size, client.remote.properties["product"], client.session().remote.handle_max),
          (1, 8192, "Posthorn", 2))
    done = t.posthorn("plugins", "enable", "rabbitmq_amqp1_0", "rabbitmq_web_amqp")
    require(done.returncode == 0 and "unless web_amqp.listen names" in done.stdout, done)
