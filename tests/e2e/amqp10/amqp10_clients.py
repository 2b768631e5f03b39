"""Qpid Proton and rhea beyond the scenarios: TLS, a crash, their usual interfaces, and proof that the drivers notice violations."""
import contextlib
import socket
import threading

from amqp10_raw import AMQP_HEADER, WITHIN, bodies, connect, connection, ended, ends, frame
from amqp10_scenarios import FROM_FIRST, KINDS, expect_samples, filtered, publish_samples, subscription
from amqp10_stage import drivers, stage
from amqp10_wire import encode, make, message
from harness import equal, library, peer, require
from management import door
from quotas import add_vhost
from transport import authority, tls_options


def test_a_client_certificate_logs_in_with_external(t):
    root = authority(t.directory)
    node = t.node(listeners=["amqps", "web-amqps"], options=tls_options(root.issue("node"), "peer", root.certificate, "--tls-login-from", "common_name"))
    door(node).ask("PUT", "users/ann", {"password_hash": "", "tags": ""}, 201)
    door(node).ask("PUT", "permissions/%2F/ann", dict.fromkeys(("configure", "write", "read"), ".*"), 201)
    ann, stranger = (dict(zip(("cert", "key"), root.issue(name)), ca=root.certificate) for name in ("ann", "stranger"))
    proton, rhea = drivers(t)
    for driver, listener, more in ((proton, "amqps", {}), (rhea, "amqps", {}), (rhea, "web-amqps", {"websocket": True})):
        s, large = stage(t, node, driver, port=node.ports[listener], login="EXTERNAL", **more), t.random.randbytes(200_000)
        one = s.connect(tls=ann)
        one.sender("q").publish(large, properties={"user_id": b"ann"})
        equal(one.rest("q") == [large], True, f"{driver.name} on {listener}")
        with ends("eof", "amqp:unauthorized-access"):
            s.connect(tls=stranger)
    equal([(each["user"], each["auth_mechanism"], each["ssl"]) for each in door(node).ask("GET", "connections") if each["state"] == "running"],
          [("ann", "EXTERNAL", True)] * 3)


def test_messages_counts_and_subscriptions_survive_a_kill(t):
    """[amqp10 1] [amqp10 2] [amqp10 4] [amqp10 5] [amqp10 14] Each library reads what the other has sent."""
    node, samples = t.node(), {}
    stages = [stage(t, node, driver) for driver in drivers(t)]
    for s in stages:
        name = s.driver.name
        one = s.connect(container_id=name)
        for kind in KINDS:
            one.sender(retried := one.queue(f"{name}-retried-{kind}", kind)).publish("x")
            one.receiver(retried, 1).one().settle("modified", delivery_failed=True, message_annotations={"x-opt-why": "busy"})
            one.await_ready(retried, 1)
        one.receiver(subscription(topic=name), name="sub")
        one.sender(f"topic://{name}").publish("missed")
        for kind in (*KINDS, "stream"):
            samples[name] = publish_samples(one.sender(one.queue(f"{name}-{kind}", kind)))
    node.kill()
    node.start()
    for s, name in zip(stages, reversed(samples)):
        one = s.connect(container_id=name)
        for kind in KINDS:
            expect_samples(one.receiver(f"/queues/{name}-{kind}"), samples[name])
            got = one.receiver(f"/queues/{name}-retried-{kind}", 1).one()
            equal((bool(got.header.first_acquirer), got.header.delivery_count, got.annotations.get("x-opt-why")), (False, 1, "busy"), kind)
        expect_samples(one.receiver(filtered(f"/queues/{name}-stream", FROM_FIRST)), samples[name])
        equal(bodies(one.receiver(None, name="sub").drain()), ["missed"])


def test_a_full_quota_withholds_credit_until_the_same_connection_consumes(t):
    """[amqp10 7]"""
    node = t.node()
    for driver in drivers(t):
        add_vhost(node, driver.name, bytes=10_000)
        one = stage(t, node, driver, driver.name).connect()
        sender = one.sender("q").publish(bytes(11_000))
        sender.until("the credit is withdrawn", lambda link=sender: link.credit() == 0)
        equal(len(one.rest("q")), 1)
        sender.publish("next")


def test_link_resumption_is_not_implemented(t):
    """[amqp10 15] Neither library can ask for it."""
    one = connect(t.node().port).session()
    with ends("detach", "amqp:not-implemented"):
        one.receiver("q", unsettled={b"tag": make("accepted")})
    sender = one.sender("q").await_credit()
    with ends("detach", "amqp:not-implemented"):
        sender.outcome(sender.transfer(message("x"), resume=True))


def test_the_blocking_interface_of_proton(t):
    """[amqp10 12] [amqp10 13] [amqp10 14] Unlike the drivers, it sends open, begin, attach and flow without waiting."""
    proton, reactor, utils = map(library, ("proton", "proton.reactor", "proton.utils"))
    one = utils.BlockingConnection(f"amqp://guest:guest@127.0.0.1:{t.node().port}", timeout=WITHIN)
    subscriber = one.create_receiver("topic://t", name="sub", options=[reactor.DurableSubscription(), reactor.Selector("size = 2")])
    for sender in map(one.create_sender, ("q", "topic://t")):
        for size in range(3):
            sender.send(proton.Message(size, durable=True, properties={"size": size}))
    browser = one.create_receiver("q", name="browser", options=reactor.Copy())
    equal([browser.receive().body for _ in range(3)], [0, 1, 2])
    equal((one.create_receiver("q", options=reactor.Selector("size = 1")).receive().body, subscriber.receive().body), (1, 2))
    replies = one.create_receiver(None, dynamic=True)
    one.create_sender(None).send(proton.Message("pong", address=replies.remote_source.address))
    equal(replies.receive().body, "pong")
    one.close()


def test_the_transactions_of_proton_move_messages(t):
    """[amqp10 15]"""
    handlers, port = library("proton.handlers"), t.node().port
    raw = connect(port).session()
    equal([raw.sender("in").send(number).kind for number in range(3)], ["accepted"] * 3)

    class mover(handlers.MessagingHandler, handlers.TransactionHandler):
        steps = ["commit", "abort", "commit", "commit"]

        def on_start(self, event):
            one = event.container.connect(f"amqp://127.0.0.1:{port}", reconnect=False)
            self.source, self.target = event.container.create_receiver(one, "in"), event.container.create_sender(one, "out")
            event.container.declare_transaction(one, handler=self)

        def on_transaction_declared(self, event):
            self.transaction = event.transaction
            self.source.flow(1)

        def on_message(self, event):
            self.transaction.send(self.target, event.message)
            self.transaction.accept(event.delivery)
            getattr(self.transaction, self.steps.pop(0))()

        def on_transaction_committed(self, event):
            if self.steps:
                event.container.declare_transaction(event.connection, handler=self)
            else:
                event.connection.close()

        on_transaction_aborted = on_transaction_committed
    library("proton.reactor").Container(mover(prefetch=0, auto_accept=False)).run()
    equal([bodies(raw.receiver(name).drain()) for name in ("in", "out")], [[], [0, 1, 2]])


def send_ten_regardless(listener):
    """A broker that ignores credit and the session window."""
    line = connection(None, sock=listener.accept()[0])
    line.read_bytes(8)
    line.write(AMQP_HEADER).post("open", container_id="c", offered_capabilities="none").expect("begin")
    line.post("begin", remote_channel=0, next_outgoing_id=0, incoming_window=9, outgoing_window=99)
    line.post("attach", name=line.expect("attach").name, handle=0, role=False, source=make("source", address="q"), initial_delivery_count=0)
    line.expect("flow")
    line.write(b"".join(frame(encode(make("transfer", handle=0, delivery_id=number, delivery_tag=bytes([number]), message_format=0)) + message(bytes(900)))
                        for number in range(10)))
    with contextlib.suppress(ended):
        line.expect("close")


def test_the_drivers_notice_transfers_beyond_credit_or_window(t):
    with socket.create_server(("127.0.0.1", 0)) as listener:
        for credit, window, words in ((10, 10, ["no error"]), (9, 10, ["credit"]), (10, 4, ["window-violation", "buffer overflow"])):
            for driver in drivers(t):
                threading.Thread(target=send_ten_regardless, args=[listener], daemon=True).start()
                one, error = stage(t, peer(listener.getsockname()[1]), driver).connect(login=None, window=window, max_frame_size=1024), "no error"
                try:
                    one.receiver("q", credit).take(10)
                except AssertionError as raised:
                    error = str(raised)
                require(any(word in error for word in words), f"{driver.name} with credit {credit} and window {window}: {error}")
