"""The handshake of AMQP 1.0, its limits, and input that breaks the protocol."""
import contextlib
import struct

from amqp10_raw import AMQP_HEADER, SASL_HEADER, SERIALS, connect, connection, ended, ends, frame
from amqp10_wire import encode, make, message
from harness import equal, poll, require
from management import door

WINDOWS = {"next_outgoing_id": 0, "incoming_window": 100, "outgoing_window": 100}


def framed(kind, **fields):
    return frame(encode(make(kind, **fields)), frame_type=int(kind.startswith("sasl")))


def test_the_handshake_may_be_pipelined_or_split_anywhere(t):
    node = t.node()
    rest = (AMQP_HEADER + framed("open", container_id="c") + frame() + framed("begin", **WINDOWS)
            + framed("attach", name="l", handle=7, role=True, source=make("source", address="q"))
            + framed("flow", handle=7, link_credit=1, **WINDOWS))
    sender = connect(node.port).session().sender("q")
    for login in (b"", framed("sasl_init", mechanism="ANONYMOUS"),
                  framed("sasl_init", mechanism="PLAIN", initial_response=b"guest\0guest\0guest"),
                  framed("sasl_init", mechanism="PLAIN") + framed("sasl_response", response=b"\0guest\0guest")):
        data = (login and SASL_HEADER + login) + rest
        for step in (len(data), 1):
            sender.send("x")
            client = connection(node.port)
            for at in range(0, len(data), step):
                client.write(data[at:at + step])
            if login:
                equal((client.read_bytes(8), client.expect("sasl_outcome").code), (SASL_HEADER, 0))
            equal(client.read_bytes(8), AMQP_HEADER)
            equal([client.read().kind for _ in range(4)], ["open", "begin", "attach", "transfer"])
            client.close()


def test_a_refused_handshake_says_why(t):
    node = t.node(environment={"POSTHORN_ACCESS_ANONYMOUS_LOGIN_USER": "nobody"})
    for mechanism, response in (("PLAIN", b"\0guest\0hunter2"), ("PLAIN", b"hunter2"), ("PLAIN", b"other\0guest\0guest"),
                                ("ANONYMOUS", None), ("EXTERNAL", b""), ("GSSAPI", None)):
        with ends("sasl", 1):
            connection(node.port).sasl(mechanism, response)
    for header in (AMQP_HEADER, b"AMQP\2\1\0\0"):
        client = connection(node.port).write(header + framed("open", container_id="c"))
        equal(client.read_bytes(8), SASL_HEADER)
        with ends("eof"):
            client.read_bytes(1)
    client = connection(node.port).write(SASL_HEADER + framed("open", container_id="hunter2"))
    equal((client.read_bytes(8), client.expect("sasl_outcome").code), (SASL_HEADER, 2))
    for condition, fields in (("not-found", {"hostname": "vhost:none"}), ("invalid-field", {"max_frame_size": 511}),
                              ("not-allowed", {"idle_time_out": 5}), ("invalid-field", {"container_id": "c" * 1025})):
        client = connect(node.port, **fields)
        equal(client.remote.properties, {"amqp:connection-establishment-failed": True})
        equal(client.expect("close").error.condition, f"amqp:{condition}")
    require("hunter2" not in node.log_tail(1000), "the log has no password")


def test_a_broken_frame_closes_the_connection(t):
    node = t.node()
    for condition, data in (("connection:framing-error", struct.pack(">IBBH", 4, 2, 0, 0)),
                            ("connection:framing-error", struct.pack(">IBBH", 131073, 2, 0, 0)),
                            ("connection:framing-error", framed("sasl_init", mechanism="PLAIN")),
                            ("decode-error", frame(b"\xff")), ("decode-error", framed("begin")),
                            ("illegal-state", framed("open", container_id="again")), ("illegal-state", framed("end")),
                            ("illegal-state", framed("begin", **WINDOWS) * 2),
                            ("illegal-state", framed("begin", remote_channel=0, **WINDOWS))):
        equal(connect(node.port).write(data).expect("close").error.condition, f"amqp:{condition}", data)
    with ends("close", "amqp:frame-size-too-small"):
        connect(node.port, max_frame_size=512).session().sender("q", name="n" * 600)


def test_a_session_error_requeues_its_messages_and_spares_the_connection(t):
    client = connect(t.node().port)
    client.session().sender("q").send("x")
    for condition, kind, fields in (("session:unattached-handle", "transfer", {"handle": 9}),
                                    ("session:unattached-handle", "detach", {"handle": 9}),
                                    ("session:unattached-handle", "flow", {"handle": 9, **WINDOWS}),
                                    ("session:handle-in-use", "attach", {"name": "l", "handle": 0, "role": False}),
                                    ("invalid-field", "disposition", {"role": True, "first": 5, "last": 4})):
        one = client.session()
        held = one.receiver("q", 1).one()
        equal(one.post(kind, **fields).expect("end").error.condition, f"amqp:{condition}")
        held.settle()  # The session ignores this, so the next one gets the message.
        one.post("end")
    client.close()


def test_a_link_error_spares_the_session(t):
    """[amqp10 9]"""
    one = connect(t.node(options=["--amqp-message-size-max", "1 MiB"]).port).session()
    healthy = one.sender("q")
    for condition, action in (("invalid-field", lambda s: s.post("transfer", message("x"))),
                              ("invalid-field", lambda s: (s.transfer(b"\0", more=True), s.transfer(message("x")))),
                              ("decode-error", lambda s: s.transfer(b"\xff", settled=True)),
                              ("link:message-size-exceeded", lambda s: s.transfer(message(bytes(1_300_000)))),
                              ("unauthorized-access", lambda s: s.transfer(message("x", properties={"user_id": b"other"})))):
        sender = one.sender("q").await_credit()
        action(sender)
        equal(sender.expect("detach").error.condition, f"amqp:{condition}")
        sender.transfer(message("ignored"))
    equal(healthy.outcome(healthy.transfer(b"\xff")).error.condition, "amqp:decode-error")
    equal(healthy.outcome(healthy.transfer(message("x"), message_format=1)).error.condition, "amqp:not-implemented")
    equal(healthy.send(bytes(500)).kind, "accepted")
    equal(one.receiver("q").post("transfer").expect("detach").error.condition, "amqp:illegal-state")
    with ends("detach", "amqp:link:message-size-exceeded"):
        one.receiver("q", 1, max_message_size=400).one()
    reader = one.receiver("q")
    equal([(each.body, each.header.first_acquirer) for each in reader.drain()], [(bytes(500), True)])
    equal(one.manage("DELETE", "/queues/q")[0], 200)
    equal(healthy.send("late").kind, "released")
    equal([each.expect("detach").error.condition for each in (healthy, reader)], ["amqp:resource-deleted"] * 2)


def test_the_default_limit_fits_a_pool_of_jms_sessions(t):
    client = connect(t.node().port)
    equal([client.session().channel for _ in range(501)][-1], 500)


def test_queue_flags_have_the_form_that_the_javascript_client_reads(t):
    one = connect(t.node().port).session()
    one.manage("PUT", "/queues/q", {"durable": True, "auto_delete": True})
    requests, responses = one.management
    requests.transfer(message(value=None, properties={"message_id": "1", "to": "/queues/q", "subject": "GET", "reply_to": "$me"}), settled=True)
    payload = responses.flow(1).one().frames[0].payload
    equal([payload.partition(name)[2][:2].hex() for name in (b"durable", b"exclusive", b"auto_delete")], ["5601", "5600", "5601"])


def test_sessions_and_links_are_limited(t):
    node = t.node(options=["--amqp-session-max-per-connection", "2", "--amqp-link-max-per-session", "2"])
    client = connect(node.port)
    equal((client.remote.channel_max, client.session().remote.handle_max, client.session().channel), (1, 1, 1))
    with ends("close", "amqp:connection:framing-error", "session_max_per_connection"):
        client.session()
    one = connect(node.port).session()
    one.handles = iter((0, 1, 1, 2))
    one.sender("q")
    one.receiver("q").detach()
    one.receiver("q")
    with ends("close", "amqp:connection:framing-error", "link_max_per_session"):
        one.sender("q")
    door(node).ask("PUT", "user-limits/guest/max-channels", {"value": 1}, 204)
    client = connect(node.port)
    client.session().end()
    client.session()
    with ends("close", "amqp:resource-limit-exceeded"):
        connect(node.port).session()


def random_frame(pick):
    """Handles 0 to 2 are senders and 3 to 5 receivers, which makes most of the frames meaningful."""
    numbers, flag, txn_id = (0, 0, 1, 2, 3, 5, 8, 2**31, SERIALS - 1), (False, False, False, True), pick((b"1", b"2", b"3"))
    outcome = pick((None, make("accepted"), make("released"), make("rejected"), make("modified", message_annotations={"x-a": 1})))
    state = pick((outcome, outcome, make("transactional_state", txn_id=txn_id, outcome=outcome)))
    handle, first = pick(range(6)), pick(numbers)
    choice = pick(("transfer", "flow", "disposition") * 3 + ("control", "control", "attach"))
    if choice == "attach":
        return encode(make("detach", handle=handle, closed=pick(flag))), random_attach(pick, handle)
    if choice == "control":
        request = pick((make("declare"), make("discharge", txn_id=txn_id, fail=pick(flag))))
        return (encode(make("transfer", handle=0, delivery_id=first)) + message(request),)
    if choice == "transfer":
        payload = message(bytes(pick((1, 1500))), properties={"to": "q", "subject": "GET", "reply_to": "$me"})
        return (encode(make("transfer", handle=pick((1, 2) * 5 + (handle,)), delivery_id=pick((1,) * 9 + (None,)), settled=pick(flag),
                            more=pick(flag) and pick(flag), aborted=pick(flag) and pick(flag), state=state)) + payload,)
    if choice == "flow":
        return (encode(make("flow", next_incoming_id=pick((None, first)), incoming_window=pick(numbers), next_outgoing_id=0, outgoing_window=1,
                            handle=handle, delivery_count=pick((None, first)), link_credit=pick((None, *numbers)),
                            drain=pick(flag), echo=pick(flag))),)
    return (encode(make("disposition", role=True, first=first, last=(first + pick((0, 3, 2**31 - 1))) % SERIALS, settled=pick(flag), state=state)),)


def random_attach(pick, handle):
    node = pick(({"address": "q"},) * 5 + ({"address": "stream"}, {"address": "/management"}, {},
                                          {"dynamic": True, "capabilities": pick(("rabbitmq:volatile-queue", None))}))
    return encode(make("attach", name="l", handle=handle, role=handle > 2, snd_settle_mode=pick((0, 1, 2)) if handle else 0,
                       source=make("source", distribution_mode=pick((None, None, "copy")), **node), max_message_size=pick((0, 0, 0, 999)),
                       target=make("target", **node) if handle else make("coordinator")))


def test_random_performatives_cause_no_internal_error_and_leave_nothing_behind(t):
    node, pick, seen = t.node(options=["--amqp-heartbeat", "0"]), t.random.choice, set()
    admin = connect(node.port).session()
    admin.manage("PUT", "/queues/stream", {"arguments": {"x-queue-type": "stream"}})
    for _ in range(t.rounds(25)):
        client = connect(node.port, login=None, max_frame_size=1024)
        sessions = [client.session(incoming_window=3) for _ in range(2)]
        client.sessions.clear()
        parts = [frame(random_attach(pick, handle), one.channel) for one in sessions for handle in range(6)]
        for _ in range(120):
            channel = pick((0, 1))
            parts += [frame(body, channel) for body in random_frame(pick)]
        tail = parts[-10:] + [framed("end"), framed("begin", **WINDOWS), frame(pick(parts)[8:-1] + t.random.randbytes(1))]
        t.random.shuffle(tail)
        client.write(b"".join(parts + tail) + framed("close"))
        with contextlib.suppress(ended):
            while got := client.read():
                seen.add(got.kind)
                require("amqp:internal-error" not in repr(got), f"{got}")
        equal(got.kind, "close")
        client.drop()
    require(seen >= {"transfer", "disposition", "flow", "detach", "end"}, f"the frames reached the links: {seen}")
    poll("no consumer or delivery is left", lambda: all(
        each["consumers"] == each["messages_unacknowledged"] == 0 and not each["exclusive"] for each in door(node).ask("GET", "queues")))
    equal(len(door(node).ask("GET", "channels")), 1)
    equal(admin.sender("q").send("x").kind, "accepted")
