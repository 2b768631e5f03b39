"""ZeroMQ endpoints in the file, the environment and the command line (docs/reference/configuration.md)."""
import pathlib
import socket
import tomllib

from amqp10_listeners import socket_to
from harness import equal, poll, require
from management import door
from protocol_listeners import FROM_AFAR, TRUSTING
from settings import posthornd
from transport import authority, client_context, ended, logged, tls_options
from zmtp_operator import JOBS, endpoints_of, peer, sockets_of

TABLE = "[[zmtp.endpoint]]\n"
VALID = TABLE + 'listen = "127.0.0.1:5555"\n'


def config(t, text):
    path = pathlib.Path(t.directory, "posthorn.toml")
    path.write_text(text, "utf-8")
    return ["--config", str(path)]


def printed(t, *arguments, environment=None):
    done = posthornd(t, *arguments, "--print-config", environment=environment)
    equal((done.returncode, done.stderr), (0, ""))
    return done.stdout


def test_each_endpoint_has_its_own_destination_and_is_announced(t):
    listen = TABLE + 'listen = "127.0.0.1:0"\n'
    node = t.node(options=config(t, f'{listen}queue = "a"\n{listen}queue = "b"\nvhost = "shop"\nconfirm = true\n'))
    api = door(node)
    api.ask("PUT", "vhosts/shop", {}, 201)
    first, second = endpoints_of(node)
    peer(t, first, "PUSH").send(b"one")
    requester = peer(t, second, "REQ")
    for body in (b"one", b"two"):
        requester.send(body)
        requester.recv()
    poll("both queues have their messages",
         lambda: {(each["vhost"], each["name"]): each["messages"] for each in api.ask("GET", "queues")} == {("/", "a"): 1, ("shop", "b"): 2})
    for port in (first, second):
        logged(node, f"ZeroMQ tcp://127.0.0.1:{port}\n")
        api.ask("GET", f"health/checks/port-listener/{port}")
    api.ask("GET", "health/checks/protocol-listener/zmtp,zeromq")
    equal(t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", "listeners").stdout.count("protocol: zmtp, purpose: ZeroMQ"), 2)


def test_an_endpoint_accepts_tls_and_a_proxy_header(t):
    root = authority(t.directory)
    node = t.node(options=["--zmtp", JOBS, *TRUSTING, *tls_options(root.issue("node"))])
    handshake = (b"\xff" + bytes(8) + b"\x7f\3\1NULL").ljust(64, b"\0") + b"\4\x1a\5READY\x0bSocket-Type\0\0\0\4PUSH"
    with socket_to(*endpoints_of(node), FROM_AFAR + handshake) as sock:
        require(b"\5ERROR" in ended(sock), "NULL is accepted from another machine")
    with socket_to(*endpoints_of(node), tls=client_context(root)) as sock:
        sock.sendall(handshake)
        equal(poll("the peer is listed", lambda: sockets_of(node))["PUSH"]["ssl"], True)


def test_all_sources_give_the_same_endpoints(t):
    wanted = [{"listen": "127.0.0.1:5555", "queue": 'a,"b"&c', "mechanism": "plain", "confirm": True},
              {"listen": "[::1]:5556", "vhost": "shop", "exchange": "news", "mechanism": "null"}]
    words = ['tcp://127.0.0.1:5555?queue=a%2C"b"%26c&mechanism=PLAIN&confirm=true', "[::1]:5556?vhost=shop&exchange=news"]
    by_flags = printed(t, *config(t, VALID), "--zmtp", words[0], "--zmtp", words[1])
    for text in (by_flags, printed(t, *config(t, by_flags)), printed(t, environment={"POSTHORN_ZMTP_ENDPOINT": ", ".join(words)})):
        equal(tomllib.loads(text)["zmtp"]["endpoint"], wanted)
    equal(tomllib.loads(printed(t, *config(t, VALID), "--zmtp", "none"))["zmtp"]["endpoint"], "none")


def test_mistakes_name_their_place_and_the_remedy(t):
    def refuses(arguments, reason):
        done = posthornd(t, *arguments, "--print-config")
        require(done.returncode == 78 and reason in done.stderr, done)

    for text, reason in ((TABLE + 'queue = "q"', ":1: zmtp.endpoint: listen is missing"),
                         (TABLE + "listen = 5555", ":2: zmtp.endpoint: listen = 5555: expected HOST:PORT"),
                         (VALID + 'qeue = "q"', ':3: zmtp.endpoint: unknown key "qeue": an endpoint has listen'),
                         (VALID + 'mechanism = "curve"', 'expected "null" or "plain"'),
                         (VALID + f'queue = "{"q" * 256}"', "expected a name of 1 to 255 bytes"),
                         (VALID * 2, ":3: zmtp.endpoint: two endpoints listen on 127.0.0.1:5555"),
                         ('[zmtp.endpoint]\nlisten = "*:5555"', "in double brackets"),
                         ("zmtp.endpoint = [1]", "tables [[zmtp.endpoint]]")):
        refuses(config(t, text), reason)
    for value, reason in (("ipc:///tmp/jobs", "expected HOST:PORT"), ("*:1?confirm", "expected true or false"),
                          ("*:1?queue=5%", "write % as %25"), ("*:1?queue=a&queue=b", "queue is set twice")):
        refuses(["--zmtp", value], reason)


def test_a_port_in_use_stops_the_start(t):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        node = t.node(start=False, options=["--zmtp", address]).spawn()
        poll("the node ends", node.exited, 30)
    last = node.log_tail(3)
    require(node.process.returncode > 0 and f"ZeroMQ on {address}" in last and "another one in zmtp.endpoint" in last, last)
