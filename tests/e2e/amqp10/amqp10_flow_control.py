"""Session windows, link credit, serial numbers and incomplete messages of AMQP 1.0."""
from amqp10_raw import SERIALS, bodies, connect, ends
from amqp10_wire import described, make, message
from harness import equal, poll, require
from management import door


def publish(one, address, contents):
    sender = one.sender(address).await_credit()
    equal({sender.outcome(each).kind for each in [sender.transfer(message(body)) for body in contents]}, {"accepted"})
    return sender


def ready_count(node, queue="q"):
    return door(node).ask("GET", f"queues/%2F/{queue}")["messages_ready"]


def echo(link, credit):
    """Returns the node's state of the link, after all that it can send."""
    backlog = link.session.connection.backlog
    backlog[:] = [got for got in backlog if got.kind != "flow"]
    return link.flow(credit, echo=True).expect("flow")


def test_serial_numbers_wrap_around(t):
    """[amqp10 6]"""
    one = connect(t.node().port).session(next_outgoing_id=SERIALS - 3)
    sender = one.sender("q", initial_delivery_count=SERIALS - 2).await_credit()
    equal([sender.outcome(each).kind for each in [sender.transfer(message(number)) for number in range(10)]], ["accepted"] * 10)
    state = echo(sender, 0)
    equal((state.next_incoming_id, state.delivery_count), (7, 8))
    receiver = one.receiver("q", initial_delivery_count=SERIALS - 2)
    state = echo(receiver, 4)
    equal((state.next_outgoing_id, state.delivery_count, state.link_credit, state.available), (1, 2, 0, 6))
    # These flows are written as if the four transfers were still in flight.
    for credit, count in ((3, 2), (5, 3)):
        state = receiver.flow(credit, delivery_count=SERIALS - 2, echo=True).expect("flow")
        equal((state.delivery_count, state.link_credit), (count, 0))
    state = receiver.flow(9, next_incoming_id=SERIALS - 3, incoming_window=7, echo=True).expect("flow")
    equal((state.next_outgoing_id, state.delivery_count, state.link_credit, state.available), (4, 5, 7, 3))
    equal(bodies(receiver.drain(SERIALS - 1)), list(range(10)))
    equal(receiver.delivery_count, 4)
    one.post("disposition", role=True, first=SERIALS - 9, last=7, settled=True, state=make("accepted"))
    receiver.detach()
    equal(bodies(one.receiver("q").drain()), [8, 9])


def test_links_share_a_window_of_one_frame_and_a_drain_waits_for_it(t):
    """[amqp10 6] [amqp10 8]"""
    one, contents = connect(t.node().port, max_frame_size=512).session(incoming_window=0), [t.random.randbytes(1000) for _ in range(3)]
    receivers = []
    for queue in "ab":
        publish(one, queue, contents)
        receivers.append(one.receiver(queue))
        equal(echo(receivers[-1], 5).available, 3)
        receivers[-1].flow(5, drain=True)
    for count in range(1, 19):
        state = one.flow(incoming_window=1, echo=True).wait(lambda got: got.kind == "flow" and got.handle is None)
        equal((state.next_outgoing_id, one.next_incoming_id), (count, count))
    for turn, receiver in enumerate(receivers):
        got = receiver.take(3)
        equal([(each.id, each.body) for each in got], list(zip(range(turn, 6, 2), contents)))
        equal(max(part.size for each in got for part in each.frames), 512)
        state = receiver.expect("flow")
        equal((state.drain, state.delivery_count, state.link_credit), (True, 5, 0))
        require(state.next_outgoing_id >= 15 + 3 * turn, "the drain ends after the link's last transfer")


def test_a_closed_window_leaves_the_backlog_in_the_queue(t):
    """[amqp10 6] [amqp10 7]"""
    node, contents = t.node(), [b"%100000d" % number for number in range(40)]
    other = connect(node.port).session()
    publish(other, "q", contents)
    for mode, stop in ((0, lambda link: link.flow(0)), (1, lambda link: link.detach()), (1, lambda link: link.session.end())):
        receiver = other.connection.session(incoming_window=0).receiver("q", 1000, snd_settle_mode=mode)
        poll("some messages wait for the window", lambda: ready_count(node) < 40)
        counts = [other.manage("GET", "/queues/q")[1]["message_count"] for _ in range(5)]
        require(min(counts) > 15, f"most of them stay in the queue: {counts}")
        stop(receiver)
        poll("they are requeued", lambda: ready_count(node) == 40)
    receiver = other.connection.session(incoming_window=0).receiver("q", 1000)
    poll("the link is paused", lambda: ready_count(node) < 40)
    receiver.session.flow(incoming_window=1000)
    got = receiver.take(40)
    require(bodies(got) == contents, "all arrive in order when the window opens")
    equal({(each.header.first_acquirer, each.header.delivery_count or 0) for each in got}, {(True, 0)})


def test_streams_and_browsers_skip_nothing_when_credit_is_taken_back(t):
    """[amqp10 6]"""
    client = connect(t.node().port)
    admin = client.session()
    admin.manage("PUT", "/queues/s", {"arguments": {"x-queue-type": "stream"}})
    for source in ({"address": "s", "filter": {"rabbitmq:stream-offset-spec": described("rabbitmq:stream-offset-spec", "first")}},
                   {"address": "q", "distribution_mode": "copy"}):
        publish(admin, source["address"], range(10))
        one = client.session(incoming_window=0)
        receiver = one.receiver(source)
        equal(echo(receiver, 6).delivery_count, 0)
        one.window = 100
        equal(receiver.flow(2, drain=True).expect("flow").delivery_count, 2)
        equal(bodies(receiver.take(2)), [0, 1])
        equal(bodies(receiver.drain(20)), list(range(2, 10)))


def test_a_delivery_settled_without_an_outcome_gets_the_default(t):
    """[amqp10 3] [amqp10 4]"""
    one = connect(t.node().port).session()
    publish(one, "q", ["x"])
    receiver = one.receiver("q", 1)
    receiver.one().settle("modified", message_annotations={"x-large": "x" * 5000})
    equal(receiver.expect("detach").error.condition, "amqp:invalid-field")
    for default, count in ((None, 1), (make("modified", delivery_failed=True), 1), (make("accepted"), 2)):
        got = one.receiver({"address": "q", "default_outcome": default}, 1).one()
        equal(got.header.delivery_count, count)
        one.post("disposition", role=True, first=got.id, settled=True)
    one.end()
    equal(one.connection.session().receiver("q").drain(), [])


def test_prefetched_messages_fail_only_with_their_consumer(t):
    """[amqp10 5]"""
    node = t.node()
    error = make("error", condition="amqp:internal-error")
    endings = [(0, lambda link: link.detach()), (0, lambda link: link.session.end()), (0, lambda link: link.session.connection.close()),
               (1, lambda link: link.post("detach", closed=True, error=error)), (1, lambda link: link.session.post("end", error=error)),
               (1, lambda link: link.session.connection.drop()), (0, lambda link: link.detach())]
    for kind in ("classic", "quorum"):
        door(node).ask("PUT", f"queues/%2F/{kind}", {"durable": True, "arguments": {"x-queue-type": kind}}, 201)
        publish(connect(node.port).session(), kind, range(20))
        source, failures = {"address": kind, "default_outcome": make("modified", delivery_failed=True)}, 0
        # These deliveries are still on their way from the queue when the session ends.
        connect(node.port).session().receiver(source, 1000).session.end()
        for added, close in endings:
            receiver = connect(node.port).session().receiver(source, 1000)
            equal([(got.body, got.header.delivery_count or 0) for got in receiver.take(20)], [(n, failures) for n in range(20)], kind)
            close(receiver)
            failures += added


def test_credit_is_renewed_and_outcomes_come_in_ranges(t):
    """[amqp10 2] [amqp10 6]"""
    one, payload = connect(t.node().port).session(), message(b"x", header={"durable": True})
    sender, frames = one.sender("q").await_credit(), []
    credit, write = sender.credit, one.connection.write
    one.connection.write = frames.append
    sent = [sender.transfer(payload) for _ in range(credit)]
    write(b"".join(frames))
    one.wait(lambda got: got.kind == "disposition" and sent[-1] in (got.first, got.last))
    require(len(one.connection.backlog) < credit / 4, f"{len(one.connection.backlog)} frames answer {credit} messages")
    equal({one.outcomes[each].kind for each in sent}, {"accepted"})
    require(sender.credit >= credit / 2, "the credit is renewed")


def test_incomplete_messages_interleave_and_take_bounded_memory(t):
    """[amqp10 8]"""
    node = t.node(options=["--amqp-message-size-max", "1 MiB"])
    one, payload = connect(node.port).session(), message(t.random.randbytes(1_000_000))

    def is_reserved():
        return "posthorn_uploads_bytes 0\n" not in node.http_get("/metrics")[1]
    senders = [one.sender("q").await_credit() for _ in range(6)]
    sent = [each.transfer(payload[:-9], more=True) for each in senders]
    with ends("detach", "amqp:resource-limit-exceeded"):
        senders[5].outcome(sent[5])
    require(is_reserved(), "the node counts the memory")
    senders[0].post("transfer", payload[-9:], aborted=True, more=True)
    senders[1].detach()
    equal(senders[2].post("transfer", payload[-9:], more=True).post("transfer").outcome(sent[2]).kind, "accepted")
    equal(senders[0].send("next").kind, "accepted")
    one.connection.drop()
    poll("the memory is released", lambda: not is_reserved())
    require([each.bare for each in connect(node.port).session().receiver("q").drain()] == [payload, message("next")], "only complete ones arrive")
