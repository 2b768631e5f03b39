"""STOMP and the rest of a node: transports, logins, permissions, limits, other protocols, crashes and bad input."""
import base64
import contextlib
import socket

from harness import equal, poll, require
from management import door
from quotas import add_vhost
from stomp_clients import CLOSED, CONNECT, bodies, client, drain, fails, web_wire, wire
from transport import authority, client_context, tls_options

ANONYMOUS = b"CONNECT\naccept-version:1.2\n\n\0"
ANN = ("ann", "se\\cr:et")


def add_ann(node):
    door(node).ask("PUT", "users/ann", {"password": ANN[1], "tags": ""}, 201)
    door(node).ask("PUT", "permissions/%2F/ann", dict.fromkeys(("configure", "write", "read"), "^(ann|stomp-subscription|amq.topic)"), 201)


def listed(node, what, field):
    return sorted(each[field] for each in door(node).ask("GET", what))


def test_all_four_listeners_serve_one_topic(t):
    root = authority(t.directory)
    node = t.node(listeners=["stomp", "stomps", "web-stomp", "web-stomps"], options=tls_options(root.issue("node")))
    clients = [client(node.ports["stomp"]).subscribe("/topic/t"), client(node.ports["stomps"], tls={"ca_certs": root.certificate}).subscribe("/topic/t")]
    pages = [web_wire(node.ports["web-stomp"]), web_wire(node.ports["web-stomps"], context=client_context(root))]
    for each in pages:
        each.connect().write(b"SUBSCRIBE\nid:1\ndestination:/topic/t\nreceipt:r\n\n\0").expect("RECEIPT")
    clients[1].send("/topic/t", "x")
    equal(bodies([*map(client.one, clients), *map(wire.read, pages)]), ["x"] * 4)
    equal(listed(node, "connections", "protocol"), ["STOMP 1.2"] * 2 + ["Web STOMP 1.2"] * 2)
    for metric in ('connections{protocol="stomp"} 4', 'publishes_total{protocol="stomp"} 1', 'deliveries_total{protocol="stomp"} 4'):
        poll(metric, lambda wanted=metric: "posthorn_protocol_" + wanted in node.http_get("/metrics")[1])
    clients[0].call("UNSUBSCRIBE", id="s0")
    clients[1].drop()
    poll("a subscription's queue ends with it", lambda: len(listed(node, "queues", "name")) == 2)


def test_websocket_messages_are_text_unless_the_body_is_binary(t):
    """[stomp 2] [stomp 13]"""
    page = web_wire(t.node().port)
    equal(page.sock.getsubprotocol(), "v12.stomp")
    for byte in CONNECT + b"SUBSCRIBE\nid:1\ndestination:/queue/q\n\n\0":
        page.write(bytes([byte]))
    page.expect("CONNECTED")
    page.write(b"".join(b"SEND\ndestination:/queue/q\ncontent-length:2\n\n" + body + b"\0" for body in (b"\xc3\xa9", b"\xff\0", b"ok")))
    equal([(page.read().body, page.is_text, page.buffer) for _ in range(3)], [(b"\xc3\xa9", True, b""), (b"\xff\0", False, b""), (b"ok", True, b"")])


def test_websocket_settings_and_origins(t):
    """[stomp 13]"""
    node = t.node(options=["--web-stomp-ws-frame", "binary", "--web-stomp-use-http-auth", "true"], listeners=["web-stomp"])
    add_ann(node)
    port, basic = node.ports["web-stomp"], "Authorization: Basic " + base64.b64encode(":".join(ANN).encode()).decode()
    page = web_wire(port, header=[basic]).connect(ANONYMOUS)
    equal((page.is_text, listed(node, "connections", "user")), (False, ["ann"]))
    for request in (CONNECT, ANONYMOUS):
        web_wire(port, origin="https://example.org").write(request).expect("ERROR")


def test_logins_by_password_and_certificate(t):
    root = authority(t.directory)
    node = t.node(options=tls_options(root.issue("node"), "peer", root.certificate, "--stomp-ssl-cert-login", "true",
                                      "--tls-login-from", "common_name", "--anonymous-login-user", "none"))
    add_ann(node)
    certificate, key = root.issue("ann")
    client(node.port, login=(), tls={"ca_certs": root.certificate, "cert_file": certificate, "key_file": key})
    client(node.port, login=ANN)
    equal(listed(node, "connections", "user"), ["ann", "ann"])
    for login in ((), ("ann", "hunter2"), ("nobody", "hunter2")):
        with fails("Access refused"):
            client(node.port, login=login)
    wire(node.port).write(b"CONNECT\npasscode hunter2\n\n\0").expect("ERROR")
    node.terminate()
    require("hunter2" not in node.log_tail(200), "the log contains a password")


def test_defaults_apply_to_a_client_that_names_nothing(t):
    node = t.node(listeners=["stomp"], environment={"POSTHORN_STOMP_DEFAULT_PASS": ANN[1]}, options=[
        "--stomp-default-user", "ann", "--stomp-implicit-connect", "true", "--stomp-default-vhost", "team",
        "--stomp-default-topic-exchange", "amq.fanout", "--stomp-default-nack-requeue", "false"])
    add_ann(node)
    add_vhost(node, "team")
    door(node).ask("PUT", "permissions/team/ann", dict.fromkeys(("configure", "write", "read"), ".*"), 201)
    reader = client(node.port, host="team").subscribe("/exchange/amq.fanout", ack="client")
    line = wire(node.ports["stomp"])
    line.write(b"SEND\ndestination:/topic/t\nreceipt:r\n\nx\0").expect("RECEIPT")
    equal(listed(node, "vhosts/team/connections", "user"), ["ann", "guest"])
    equal(reader.ack(reader.one(), "NACK").rest("/topic/t"), [])
    web_wire(node.port, origin="https://example.org").write(ANONYMOUS).expect("ERROR")


def test_permissions_are_those_of_amqp(t):
    node = t.node()
    add_ann(node)
    door(node).ask("PUT", "topic-permissions/%2F/ann", {"exchange": "amq.topic", "write": "^mine", "read": "^mine"}, 201)
    client(node.port).send("/queue/private", "secret")
    for destination in ("/queue/private", "/queue/new", "/amq/queue/private", "/exchange/amq.direct/k", "/topic/theirs"):
        for command in ("SEND", "SUBSCRIBE"):
            with fails("access_refused"):
                client(node.port, login=ANN).call(command, destination=destination, id="s", durable="true", auto_delete="false")
    with fails("access_refused"):
        client(node.port, login=ANN).call("UNSUBSCRIBE", id="s", durable="true", x_queue_name="private")
    with fails("user_id"):
        client(node.port, login=ANN).send("/topic/mine", "x", user_id="guest")
    equal(listed(node, "queues", "name"), ["private"])
    ann = client(node.port, login=ANN).subscribe("/topic/mine").send("/topic/mine", "x", user_id="ann")
    equal(ann.one().headers["user-id"], "ann")
    door(node).ask("PUT", "permissions/%2F/ann", {"configure": "", "write": "", "read": ""}, 204)
    client(node.port).send("/topic/mine", "y")
    with fails("may no longer read"):
        ann.wait("closed")


def test_limits_end_with_a_clear_error(t):
    node = t.node(options=["--stomp-max-frame-size", "4096", "--stomp-max-subscriptions", "2"])
    with fails("limit of 4096 bytes"):
        client(node.port).send("/queue/q", "x" * 4096)
    with fails("max_subscriptions"):
        client(node.port).subscribe("/topic/a").subscribe("/topic/b").subscribe("/topic/c")
    one = client(node.port)
    for number in range(100):
        one.post("BEGIN", transaction=number)
    with fails("100 open transactions") as error:
        one.call("BEGIN", transaction="more", receipt="last")
    equal(error["receipt-id"], "last")
    add_vhost(node, "team")
    for limit in ("max-connections", "max-queues"):
        door(node).ask("PUT", f"vhost-limits/team/{limit}", {"value": 1}, 204)
    one = client(node.port, host="team").send("/queue/first", "x")
    with fails("limit"):
        client(node.port, host="team")
    with fails("limit"):
        one.send("/queue/second", "x")


def test_a_full_queue_causes_an_error_instead_of_a_receipt(t):
    """[stomp 4] [stomp 8]"""
    port = t.node().port
    one = client(port).send("/queue/q", "fits", x_max_length=1, x_overflow="reject-publish")
    with fails("Message rejected") as error:
        one.send("/queue/q", "too much", receipt="second")
    equal(error["receipt-id"], "second")
    one = client(port).call("BEGIN", transaction="t").send("/queue/q", "too much", transaction="t")
    with fails() as error:
        one.call("COMMIT", transaction="t", receipt="commit")
    equal(error["receipt-id"], "commit")


def test_an_alarm_blocks_publishers_without_timing_them_out(t):
    """[stomp 3]"""
    node = t.node()
    client(node.port).send("/queue/q", "before")
    url = f"http://127.0.0.1:{node.http_port}"
    equal(t.posthorn("--url", url, "alarms", "raise", "memory").returncode, 0)
    blocked = wire(node.port).connect(CONNECT.replace(b"\n\n", b"\nheart-beat:1000,1000\n\n") + b"SEND\ndestination:/queue/q\nreceipt:r\n\nafter\0")
    reader = client(node.port).subscribe("/queue/q", ack="client")
    reader.ack(reader.one())
    equal(b"".join(blocked.sock.recv(1) for _ in range(4)), b"\n" * 4, "only heart-beats, for more than two intervals")
    require("blocked" in listed(node, "connections", "state"), "the publisher is listed as blocked")
    equal(t.posthorn("--url", url, "alarms", "clear", "memory").returncode, 0)
    blocked.expect("RECEIPT")
    equal(reader.one().body, b"after")


def test_a_quota_blocks_publishers_until_consumers_catch_up(t):
    node = t.node()
    add_vhost(node, "team", bytes=10_000)
    sender = client(node.port, host="team").send("/queue/q", "x" * 11_000, persistent="true")
    sender.post("SEND", "next", destination="/queue/q", receipt="r")
    poll("the publisher is blocked", lambda: listed(node, "connections", "state") == ["blocked"])
    equal(client(node.port, host="team").subscribe("/queue/q").take(2)[1].body, b"next")
    sender.wait("RECEIPT")


def test_the_firehose_sees_publishes_and_deliveries(t):
    node = t.node()
    channel = node.connect().channel()
    channel.queue("trace")
    for key in ("publish.", "deliver.q"):
        channel.bind("trace", "amq.rabbitmq.trace", key)
    channel.consume("trace", no_ack=True)
    equal(t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", "trace_on", "-p", "/").returncode, 0)
    client(node.port).subscribe("/queue/q").send("/queue/q", "seen")
    equal([(each.routing_key, each.body) for each in channel.deliveries(2)], [("publish.", b"seen"), ("deliver.q", b"seen")])


def test_headers_and_amqp_properties_map_both_ways(t):
    node = t.node()
    channel = node.connect().channel()
    same = {"content_type": "text/plain", "content_encoding": "utf-8", "priority": 3, "correlation_id": "c", "expiration": "600000",
            "timestamp": 1_700_000_000, "type": "Order", "user_id": "guest", "app_id": "shop"}
    one = client(node.port).send("/queue/q", "x", persistent="true", amqp_message_id="m", note="n", **same)
    equal(channel.get("q", no_ack=True).properties, {**same, "delivery_mode": 2, "message_id": "m", "headers": {"note": "n"}})
    channel.publish("", "q", b"y", delivery_mode=2, message_id="m", reply_to="back", **same, headers={"n": 7, "yes": True, "list": [1], "ack": "forged"})
    headers = one.subscribe("/queue/q", id="s").one().headers
    del headers["message-id"]
    equal(headers, {**{key.replace("_", "-"): str(value) for key, value in same.items()}, "persistent": "true", "amqp-message-id": "m",
                    "reply-to": "/reply-queue/back", "n": "7", "yes": "true", "subscription": "s", "destination": "/queue/q",
                    "redelivered": "false", "content-length": "1"})


def test_receipts_hold_through_a_kill(t):
    """[stomp 4] [stomp 9]"""
    node, durable = t.node(), {"id": "d", "durable": "true", "auto_delete": "false"}
    client(node.port).subscribe("/topic/t", **durable).close()
    sender = client(node.port).send("/topic/t", "kept", persistent="true", priority="007")
    for number in range(500):
        sender.post("SEND", str(number), destination="/queue/q", persistent="true")
    sender.call("DISCONNECT")
    node.kill()
    node.start()
    reader = client(node.port).subscribe("/queue/q", ack="client")
    reader.ack(reader.take(500)[299])
    node.kill()
    node.start()
    equal(drain(node.port, "/queue/q"), [str(number) for number in range(300, 500)])
    equal(client(node.port).subscribe("/topic/t", **durable).one().headers["priority"], "007", "the original header is stored")


def test_clients_learn_why_the_node_closes_them(t):
    node = t.node()
    one = client(node.port).subscribe("/queue/q", id="s")
    door(node).ask("DELETE", "queues/%2F/q", None, 204)
    equal(one.wait("ERROR").headers["subscription"], "s")
    one = client(node.port)
    door(node).ask("DELETE", "connections/username/guest", None, 204)
    equal(one.wait("ERROR").headers["message"], "connection_forced")
    one = client(node.port).subscribe("/topic/t")
    equal(node.terminate()[0], 0)
    equal(one.wait("ERROR").headers["message"], "connection_forced")


BAD_FRAMES = {
    b"HELLO\n\n\0": "Bad command",
    CONNECT: "Bad CONNECT",
    b"SEND\nno colon\n\n\0": "Malformed frame",
    b"SEND\na:\\t\n\n\0": "Malformed frame",
    b"SEND\ncontent-length:1\n\nxx\0": "Malformed frame",
    b"SEND\ncontent-length:18446744073709551615\n\n": "Malformed frame",
    b"SEND\n" + b"a:b\n" * 101 + b"\n\0": "Malformed frame",
    b"x" * 70_000: "Malformed frame",
    b"SEND\n\n" + b"x" * 4_200_000: "Malformed frame",
    b"SEND\n\n\0": "Invalid destination",
    b"SEND\ndestination:/unknown/q\n\n\0": "Invalid destination",
    b"SEND\ndestination:/temp-queue/t\n\n\0": "Invalid destination",
    b"SEND\ndestination:/exchange/none\n\n\0": "not_found",
    b"SEND\ndestination:/topic/t\nexpiration:soon\n\n\0": "precondition_failed",
    b"SEND\ndestination:/topic/t\ntransaction:none\n\n\0": "Bad transaction",
    b"SUBSCRIBE\nid:1\ndestination:/amq/queue/none\n\n\0": "not_found",
    b"SUBSCRIBE\nid:1\ndestination:/topic/t\nack:maybe\n\n\0": "Invalid header",
    b"UNSUBSCRIBE\nid:1\n\n\0": "No subscription found",
    b"ACK\nid:1\n\n\0": "Invalid header",
}


def test_a_bad_frame_closes_only_its_connection(t):
    """[stomp 5]"""
    port = t.node(listeners=["stomp"]).ports["stomp"]
    bystander = client(port).subscribe("/queue/q", ack="client")
    equal(wire(port).write(b"SEND\ndestination:/queue/q\n\n\0").expect("ERROR").headers["message"], "Illegal command")
    for bad, message in BAD_FRAMES.items():
        line = wire(port).connect().write(bad)
        equal(line.expect("ERROR").headers["message"], message, repr(bad[:60]))
        line.expect("closed")
    message = bystander.send("/queue/q", "x").one()
    bystander.ack(message)
    with fails("already acknowledged"):
        bystander.ack(message)


def random_frames(chance):
    """Yields a plausible conversation, in which one frame in thirty has a damaged byte."""
    subscribed, begun = set(), set()
    for _ in range(40):
        key, kind = chance.choice("abc"), chance.randrange(4)
        where = "destination:" + chance.choice(["/queue/", "/topic/"]) + chance.choice("ab")
        if kind == 0:
            extra = chance.choice(["ack:client", "durable:true", "selector:n > 1", "activemq.noLocal:true", "browser:" + str("queue" in where)])
            head = f"{'UN' * (key in subscribed)}SUBSCRIBE\nid:{key}\n{where}\n{extra}"
            subscribed ^= {key}
        elif kind == 1:
            head = f"{chance.choice(['COMMIT', 'ABORT']) if key in begun else 'BEGIN'}\ntransaction:{key}"
            begun ^= {key}
        else:
            head = f"SEND\n{where}\n" + chance.choice(["n:2", "persistent:true", "reply-to:/temp-queue/t"]) + f"\ntransaction:{key}" * (key in begun)
        data = bytearray((head + chance.choice(["", "\nreceipt:r"]) + "\n\n\0").encode())
        if chance.randrange(30) == 0:
            data[chance.randrange(len(data))] = chance.randrange(128)
        yield data


def test_random_conversations_cause_no_internal_error(t):
    for dialect in ("rabbitmq", "activemq"):
        node, seen = t.node(dialect, options=["--stomp-dialect", dialect]), set()
        for _ in range(t.rounds(40)):
            line = wire(node.port).connect().write(b"".join(random_frames(t.random)) + b"DISCONNECT\n\n\0")
            with contextlib.suppress(OSError):  # A damaged frame may lack its end.
                line.sock.shutdown(socket.SHUT_WR)
            for got in iter(line.read, CLOSED):
                require(got.headers.get("message") != "internal_error", str(got))
                seen.add(got.cmd)
        equal(seen, {"MESSAGE", "RECEIPT", "ERROR"})
        poll("all consumers have ended", lambda asked=node: not any(listed(asked, "queues", "consumers")))


def test_the_name_of_the_server_as_host_selects_the_default_virtual_host(t):
    node = t.node()
    hosts = ["localhost", "127.0.0.1", socket.gethostname()]
    for host in hosts:
        client(node.port, host=host).send("/queue/q", host)
    equal(bodies(client(node.port).subscribe("/queue/q").take(3)), hosts)
    add_vhost(node, "localhost")
    client(node.port, host="localhost").send("/queue/own", "x")
    equal([each["name"] for each in door(node).ask("GET", "queues/localhost")], ["own"])
