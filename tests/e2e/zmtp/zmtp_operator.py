"""ZeroMQ peers as an operator sees and restricts them: lists, metrics, traces, permissions and limits."""
import urllib.parse

from harness import equal, poll
from management import door
from protocol_listeners import ANNA, with_anna
from protocol_management import WAIT, await_metrics, await_stages, has_fields, listed_by
from transport import logged

JOBS = "127.0.0.1:0?queue=jobs"


def endpoints_of(node):
    overview = door(node).ask("GET", "overview")
    return [each["port"] for each in overview["listeners"] if each["protocol"] == "zmtp" and each["node"] == overview["node"]]


def peer(t, port, kind, login=None, **options):
    """Returns a socket that connects only once."""
    import zmq
    made = zmq.Context.instance().socket(getattr(zmq, kind))
    t.on_exit(made.close)
    if login:
        made.plain_username, made.plain_password = map(str.encode, login)
    for name, value in {"linger": 0, "reconnect_ivl": -1, "rcvtimeo": WAIT * 1000, "sndtimeo": WAIT * 1000, **options}.items():
        setattr(made, name, value)
    made.connect(f"tcp://127.0.0.1:{port}")
    return made


def sockets_of(node):
    return {each["socket_type"]: each for each in door(node).ask("GET", "connections") if "socket_type" in each}


def lists_sockets_and_closes(t, serving, asked):
    [port] = endpoints_of(serving)
    peer(t, port, "DEALER", routing_id=b"till-3")
    peer(t, port, "SUB").subscribe(b"news")
    found = poll("both are listed", lambda: len(now := sockets_of(asked)) == 2 and now["SUB"]["subscriptions"] == 1 and now)
    has_fields(found["DEALER"], protocol="ZMTP 3.1", client_id="till-3", queue="jobs", exchange=None, auth_mechanism="NULL", port=port)
    has_fields(found["SUB"], exchange="amq.topic", user="guest")
    door(asked).ask("DELETE", "connections/" + urllib.parse.quote(found["SUB"]["name"]), status=204)
    poll("one is left", lambda: list(sockets_of(asked)) == ["DEALER"])
    equal(listed_by(t, asked, "list_zmtp_connections"), f"DEALER\t\tjobs\t{found['DEALER']['name']}\n")


def test_sockets_are_listed(t):
    node = t.node(options=["--zmtp", JOBS])
    lists_sockets_and_closes(t, node, node)


def test_messages_are_counted_and_traced(t):
    node = t.node(options=["--zmtp", JOBS, "--zmtp", JOBS + "&mechanism=plain"])
    port, guarded = endpoints_of(node)
    door(node).ask("POST", "trace", {"exchange": "amq.default"}, 201)
    peer(t, port, "PUSH").send(b"job")
    equal(peer(t, port, "PULL").recv(), b"job")
    peer(t, guarded, "PULL", ("guest", "wrong"))
    peer(t, port, "PAIR")
    await_metrics(node, "zmtp", failed_logins=1, errors=1, connections=2, publishes=1, deliveries=1)
    await_stages(node, "published", "routed", "delivered", "acknowledged")


def test_revoked_permissions_disconnect(t):
    node = with_anna(t.node(options=["--zmtp", JOBS + "&mechanism=plain"]))
    push, pull = (peer(t, *endpoints_of(node), kind, ANNA) for kind in ("PUSH", "PULL"))
    push.send(b"allowed")
    equal(pull.recv(), b"allowed")
    door(node).ask("PUT", "permissions/%2F/anna", {"configure": "", "write": "", "read": ""}, 204)
    poll("the consumer is gone", lambda: list(sockets_of(node)) == ["PUSH"])
    push.send(b"forbidden")
    poll("the publisher is gone", lambda: not sockets_of(node))
    equal(door(node).ask("GET", "queues/%2F/jobs")["message_stats"]["publish"], 1)


def test_connection_limits_count_all_endpoints(t):
    node = t.node(options=["--zmtp", f"{JOBS},{JOBS}", "--zmtp-max-connections", "1"])
    first, second = endpoints_of(node)
    door(node).ask("PUT", "vhost-limits/%2F/max-connections", {"value": 0}, 204)
    peer(t, first, "PULL")
    logged(node, "connection limit (0)")
    door(node).ask("DELETE", "vhost-limits/%2F/max-connections", status=204)
    peer(t, first, "PUSH")
    poll("one is connected", lambda: sockets_of(node))
    peer(t, second, "PULL")
    logged(node, "zmtp.max_connections")
    equal(list(sockets_of(node)), ["PUSH"])
