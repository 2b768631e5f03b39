"""ZeroMQ and the rest of a node: acknowledgements, logins, permissions, limits, alarms, metrics and bad input."""
import socket
import struct

from harness import equal, poll, require
from management import door
from quotas import add_vhost
from zmtp_peers import WITHIN, connect, node_with, ports, receive, send, wait_prefixes, wait_queue
from zmtp_wire import COMMAND, LONG, MORE, SIGNATURE, command, frame, greeting, message, opened, opening, wire

ANN = (b"ann", b"hunter2")
FULL = {"x-max-length": 0, "x-overflow": "reject-publish"}


def listed(node, what, field):
    return sorted(each[field] for each in door(node).ask("GET", what))


def wait_log(node, text):
    poll(f"the log has {text!r}", lambda: text in node.log_tail(200), WITHIN)


def operate(t, node, *words):
    equal(t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", *words).returncode, 0)


def test_only_a_pong_acknowledges_deliveries(t):
    node, port = node_with(t, "queue=q", options=["--zmtp-prefetch", "1"])
    push = opened(port, "PUSH").write(message(b"1") + frame(b"2", MORE) + command(b"PING", b"\0\0between") + frame(b"b") + message(b"3"))
    equal(push.expect(b"PONG"), b"between")
    pull = opened(port, "PULL")
    equal(pull.read(), [b"1"])
    context = pull.expect(b"PING")[2:]
    equal(pull.sync().write(command(b"PONG", context) * 2).read(), [b"2", b"b"])
    pull.close()
    wait_queue(node, "q", messages_ready=2)
    older = opened(port, "PULL", minor=0)
    equal([older.read(), older.read()], [[b"2", b"b"], [b"3"]], "ZMTP 3.0 has no PING")
    wait_queue(node, "q", messages=0)


def test_a_reset_does_not_abort_libzmq_at_its_high_water_mark(t):
    _, port = node_with(t, "queue=q")
    sender = opened(port, "DEALER", confirm="true").write(message(b"x") * 20)
    equal([sender.read() for _ in range(20)], [[b"OK"]] * 20)
    line, recorded = opened(port, "PULL"), b""
    while not recorded.endswith(command(b"PING", (20).to_bytes(10, "big"))):
        require(chunk := line.input.read1(), "the node has closed the connection")
        recorded += chunk
    with socket.create_server(("127.0.0.1", 0)) as server, connect("PULL", server.getsockname()[1], rcvhwm=5) as pull:
        with server.accept()[0] as replay:
            replay.sendall(opening("PUSH"))
            replay.recv(len(opening("PULL")), socket.MSG_WAITALL)
            replay.sendall(recorded)
            require(pull.poll(WITHIN * 1000), "the library has read the burst")
            replay.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        send(port, "other", [b"This needs the library's I/O thread, which sees the reset first."])
        equal([pull.recv() for _ in range(20)], [b"x"] * 20)


def test_a_req_socket_gets_one_reply_per_request(t):
    node, port = node_with(t, "queue=q")
    req, channel = opened(port, "REQ"), node.connect().channel()
    channel.consume("q", no_ack=True)
    req.write(message(b"", b"abandoned") + message(b"", b"current"))
    old, new = channel.deliveries(2)
    for each in (old, new, new):
        channel.publish("", each.properties["reply_to"], each.body, correlation_id=each.properties["correlation_id"])
    equal(req.read(), [b"", b"current"])
    req.write(message(b"", b"next"))
    channel.publish("", channel.deliveries(1)[0].properties["reply_to"], b"without an id", headers={"x-zmtp-frames": [7]})
    equal(req.read(), [b"", b"without an id"])


def test_a_full_queue_is_reported_and_a_deleted_one_declared_again(t):
    node, port = node_with(t, "queue=full")
    channel = node.connect().channel()
    channel.queue("full", durable=True, arguments=FULL)
    for confirm in ("true", "false"):
        equal(opened(port, "REQ", confirm=confirm).write(message(b"", b"x")).read()[:2], [b"", b"posthorn.error"])
    push = opened(port, "PUSH").write(message(b"refused"))
    wait_queue(node, "amq.kept", messages=1)
    channel.bind("full", "amq.topic", "#")
    publisher = opened(port, "PUB", exchange="amq.topic").write(message(b"topic", b"lost"))
    wait_log(node, "PUB socket; lost so far: 1")
    publisher.close()
    wait_log(node, "dropped because a queue was full or unavailable")
    worker = opened(port, "REP", queue="calls")
    channel.publish("", "calls", b"call", reply_to="full")
    equal(worker.write(message(*worker.read()) * 2).read()[2:], [b"call"], "a rejected reply does not acknowledge its request")
    for name in ("full", "calls"):
        channel.call("queue.delete", queue=name)
    worker.fails("deleted")
    push.write(message(b"kept")).sync()
    equal(receive(port, "full", 1), [[b"kept"]])


def test_logins_and_permissions_are_those_of_amqp(t):
    node, port, anonymous = node_with(t, "mechanism=plain&queue=private", "", options=["--anonymous-login-user", "none"])
    api = door(node)
    api.ask("PUT", "users/ann", {"password": ANN[1].decode(), "tags": ""}, 201)
    wire(anonymous, opening("PUB")).fails("400")
    wire(port, opening("PUB", login=(b"guest", ANN[1]))).fails("400")
    wire(port, opening("PUB")).fails("requires the mechanism PLAIN")
    equal(len(wire(port, SIGNATURE + b"\1\1").rest()), 11, "ZMTP 2.0 cannot bypass the login")
    wire(port, opening("PUB", login=ANN)).fails("vhost '/' refused")
    api.ask("PUT", "permissions/%2F/ann", {"configure": ".*", **dict.fromkeys(("write", "read"), "^(ann|zmtp-|amq.topic)")}, 201)
    api.ask("PUT", "topic-permissions/%2F/ann", {"exchange": "amq.topic", "write": r"^mine\.", "read": r"^mine\."}, 201)
    for kind in ("PUSH", "PULL", "REQ", "REP", "SUB"):
        wire(port, opening(kind, login=ANN, queue="private")).fails("refused for user 'ann'")
    for kind in ("PUB", "SUB"):
        wire(port, opening(kind, login=ANN, exchange="amq.fanout")).fails("refused for user 'ann'")
    equal(listed(node, "queues", "name"), [])
    opened(port, "PUB", login=ANN).write(message(b"theirs.a")).fails("topic")
    opened(port, "SUB", login=ANN).write(command(b"SUBSCRIBE", b"mine")).fails("topic")
    sub = opened(port, "SUB", login=ANN).write(command(b"SUBSCRIBE", b"mine.a")).sync()
    with connect("XPUB", port, plain_username=ANN[0], plain_password=ANN[1]) as pub:
        pub.recv()
        pub.send(b"mine.all")
        equal(sub.read(), [b"mine.all"])
    api.ask("PUT", "permissions/%2F/ann", dict.fromkeys(("configure", "write", "read"), ""), 204)
    sub.write(command(b"PING", b"\0\0")).fails("may no longer read")
    require(ANN[1].decode() not in node.log_tail(200), "the log contains a password")


def test_a_rejected_peer_keeps_its_messages_and_reconnects(t):
    node, port = node_with(t, "vhost=team&queue=q")
    add_vhost(node, "team")
    door(node).ask("PUT", "vhost-limits/team/max-connections", {"value": 0}, 204)
    with connect("PUSH", port) as push:
        push.send(b"patient")
        wait_log(node, "connection limit")
        door(node).ask("DELETE", "vhost-limits/team/max-connections", None, 204)
        equal(receive(port, "q", 1), [[b"patient"]])
    equal(len(wire(port, opening("PUSH", queue="kind/id")).rest()), 64)
    equal(listed(node, "queues", "name"), ["q"], "a queue would hide the actor")


def test_an_alarm_blocks_senders_but_not_workers(t):
    node, port = node_with(t, "queue=q")
    req, worker = opened(port, "REQ").write(message(b"", b"before")), opened(port, "REP")
    request = worker.read()
    operate(t, node, "alarms", "raise", "memory")
    blocked = [opened(port, kind).write(message(b"after")) for kind in ("PUSH", "PUB", "DEALER")]
    poll("the senders are blocked", lambda: listed(node, "connections", "state").count("blocked") == len(blocked), WITHIN)
    worker.write(message(*request))
    equal(req.read(), [b"", b"before"])
    wait_queue(node, "q", messages=0)
    operate(t, node, "alarms", "clear", "memory")
    equal(worker.write(message(*worker.read())).read()[2:], [b"after"])


def test_the_backlog_of_a_silent_subscriber_is_limited(t):
    """[zmtp 6]"""
    node, port = node_with(t, "", options=["--zmtp-subscriber-backlog", "3"])
    sub, pub = opened(port, "SUB").write(command(b"SUBSCRIBE")).sync(), opened(port, "PUB")
    pub.expect(b"SUBSCRIBE")
    pub.write(message(b"big", bytes(1 << 20)) * 32 + message(b"end")).sync()
    wait_queue(node, listed(node, "queues", "name")[0], messages_ready=3)
    require(len(list(iter(sub.read, [b"end"]))) < 32, "the oldest messages are dropped")
    sub.close()
    wait_prefixes(node)


def test_peers_appear_in_lists_metrics_and_traces(t):
    node, port = node_with(t, "queue=q")
    equal(ports(node), [port])
    channel = node.connect().channel()
    channel.queue("trace")
    for key in ("publish.", "deliver.q"):
        channel.bind("trace", "amq.rabbitmq.trace", key)
    channel.consume("trace", no_ack=True)
    operate(t, node, "trace_on", "-p", "/")
    pull = opened(port, "PULL")
    equal(listed(node, "connections", "protocol"), ["AMQP 0-9-1", "ZMTP 3.1"])
    send(port, "q", [b"seen"])
    equal([(each.routing_key, each.body) for each in channel.deliveries(2)], [("publish.", b"seen"), ("deliver.q", b"seen")])
    for metric in ("connections", "publishes_total", "deliveries_total"):
        poll(metric, lambda name=metric: f'posthorn_protocol_{name}{{protocol="zmtp"}} 1' in node.http_get("/metrics", WITHIN)[1], WITHIN)
    equal(node.terminate(WITHIN)[0], 0)
    pull.fails("shutdown")


BAD_INPUT = [
    (greeting(b"CURVE"), "mechanism NULL"),
    (greeting() + message(b"early"), "expected the command READY"),
    (greeting() + command(b"READY"), "Socket-Type is missing"),
    (greeting() + command(b"READY", b"\1a\xff\xff\xff\xff"), "malformed metadata"),
    (greeting() + struct.pack(">BQ", COMMAND | LONG, 8193), "8192 bytes"),
    (opening("PAIR"), "not supported"),
    (opening("PUSH"), "needs a queue"),
    (opening("PUSH", queue="q" * 256), "255 bytes"),
    (opening("REQ", confirm="yes"), "true or false"),
    (opening("SUB", exchange="amq.direct"), "topic or fanout"),
    (opening("PUB") + b"\x08\0", "flags"),
    (opening("PUB") + frame(b"\5PING", COMMAND), "no name"),
    (opening("PUB") + struct.pack(">BQ", LONG, 2**64 - 1), "16777216 bytes"),
    (opening("PUB") + frame(b"x", MORE) + struct.pack(">BQ", LONG, 2**24), "16777216 bytes"),
    (opening("PUB") + frame(b"", MORE) * 65, "64 frames"),
    (opening("PUB") + frame(b"", MORE) + command(b"X") * 65, "64 frames"),
    (opening("PUB") + command(b"PING"), "time to live"),
    (opening("PUB") + command(b"SUBSCRIBE"), "only SUB"),
    (opening("SUB") + command(b"SUBSCRIBE", bytes(1025)), "1024 bytes"),
    (opening("SUB") + message(b"\1a") + message(b"\1b"), "max_subscriptions"),
    (opening("PULL", queue="q") + message(b"x"), "cannot send"),
    (opening("PULL", queue="q") + command(b"PONG", b"\1" * 8), "did not send"),
    (opening("ROUTER", queue="q") + message(b"x"), "a reply must"),
    (opening("DEALER", queue="q") + message(b"x" * 174, b"", b"x"), "175 bytes"),
]


def test_bad_input_ends_with_an_error_that_says_why(t):
    """[zmtp 6]"""
    node, port = node_with(t, "", options=["--zmtp-max-subscriptions", "1"])
    for data, text in BAD_INPUT:
        wire(port, data).fails(text)
    require(f'errors_total{{protocol="zmtp"}} {len(BAD_INPUT)}' in node.http_get("/metrics", WITHIN)[1], "the errors are counted")


def test_the_load_generator_logs_in_and_acknowledges_everything(t):
    node, port, plain = node_with(t, "", "mechanism=plain")
    for address, window in ((f"127.0.0.1:{port}", "0"), (f"guest:guest@127.0.0.1:{plain}", "100")):
        done = t.posthorn("bench", "--uri", "zmtp://" + address, "--count", "500", "--confirm", window)
        equal(done.returncode, 0, done.stderr)
    poll("all messages are acknowledged", lambda: listed(node, "queues", "messages") == [0, 0], WITHIN)
    require("login was refused" in t.posthorn("bench", "--uri", f"zmtp://guest:wrong@127.0.0.1:{plain}").stderr, "the error says why")
