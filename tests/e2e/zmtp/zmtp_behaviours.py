"""The numbered behaviours of ZeroMQ in docs/reference/compatibility.md, with pyzmq, zeromq.js and JeroMQ."""
import contextlib
import json
import socket

from applications import theatre
from harness import equal, free_port, poll, require
from zmtp_peers import WITHIN, jeromq, node_with, pyzmq, wait_prefixes, wait_queue, zeromq_js
from zmtp_wire import MORE, command, frame, message, opened, opening, wire

LIBRARIES = (pyzmq, zeromq_js)
REPLY_TO = "amq.rabbitmq.reply-to"


def check_push_and_pull(peers, node, port):
    channel, push = node.connect().channel(), peers.open("PUSH", port).send(b"head", b"to AMQP")
    wait_queue(node, "jobs", messages=1, durable=True)
    got = channel.get("jobs", no_ack=True)
    equal((got.body, got.properties), (b"to AMQP", {"delivery_mode": 2, "headers": {"x-zmtp-frames": [("x", b"head")]}}))
    pulls = [peers.open("PULL", port) for _ in range(2)]
    wait_queue(node, "jobs", consumers=2)
    push.send(b"from PUSH")
    channel.publish("", "jobs", b"AMQP", headers={"x-zmtp-frames": ["from"]})
    equal(sorted(each.receive() for each in pulls), [[b"from", b"AMQP"], [b"from PUSH"]])
    wait_queue(node, "jobs", messages=0)
    for each in pulls:
        each.do("close")
    wait_queue(node, "jobs", consumers=0)


def check_pub_and_sub(peers, node, port):
    channel = node.connect().channel()
    channel.queue("joined", exclusive=True)
    channel.bind("joined", "amq.topic", "hello")
    sub, xsub = peers.open("SUB", port).do("subscribe", b"eu.be"), peers.open("XSUB", port).send(b"\1eu.be").send(b"\1\xff%")
    pub, xpub = peers.open("PUB", port), peers.open("XPUB", port)
    equal(xpub.receive(), [b"\1"])
    poll("the PUB socket has the node's subscription", lambda: pub.send(b"hello", b"x") and channel.count("joined")[0], WITHIN)
    equal(channel.get("joined", no_ack=True).body, b"x")
    wait_prefixes(node, "eu.be", "eu.be", "%FF%25")
    # An XSUB socket does not filter, so it shows that the node does.
    for each in (pub, xpub):
        each.send(b"eu.bonn 7").send(b"eu.b").send(b"eu.berlin 9")
        equal([sub.receive(), xsub.receive()], [[b"eu.berlin 9"]] * 2)
    channel.publish("amq.topic", "eu.bern.rain", b"3")
    equal([sub.receive(), xsub.receive()], [[b"eu.bern.rain", b"3"]] * 2)
    sub.do("close")
    xsub.send(b"\0eu.be")
    wait_prefixes(node, "%FF%25")
    pub.send(b"eu.berlin 10").send(b"\xff%\0", b"binary")
    equal(xsub.receive(), [b"\xff%\0", b"binary"])


def check_requests_and_workers(peers, node, port):
    channel, req, dealer = node.connect().channel(), peers.open("REQ", port), peers.open("DEALER", port)
    callers = ((req, []), (dealer, []), (dealer, [b"hop", b""]))
    channel.consume(REPLY_TO, no_ack=True)
    for kind in ("REP", "ROUTER"):
        worker = peers.open(kind, port)
        for caller, path in callers:
            caller.send(*path, b"ping")
            equal((request := worker.receive())[3 if kind == "ROUTER" else 0:], [b"ping"])
            worker.send(*request[:-1], b"pong")
            equal(caller.receive(), [*path, b"pong"])
        channel.publish("", "jobs", b"echo", reply_to=REPLY_TO, correlation_id="c")
        worker.send(*worker.receive())
        equal([(each.body, each.properties["correlation_id"]) for each in channel.deliveries(1)], [(b"echo", "c")])
        worker.do("close")
        wait_queue(node, "jobs", consumers=0, messages=0)
    channel.consume("jobs", no_ack=True)
    for caller, path in callers:
        caller.send(*path, b"ping")
        got = channel.deliveries(1)[0]
        channel.publish("", got.properties["reply_to"], got.body.upper(), correlation_id=got.properties["correlation_id"])
        equal(caller.receive(), [*path, b"PING"])


def check_every_socket_type(t, peers):
    node, port = node_with(t, "queue=jobs")
    for check in (check_push_and_pull, check_pub_and_sub, check_requests_and_workers):
        check(peers, node, port)


def test_every_socket_type_of_pyzmq(t):
    """[zmtp 1]"""
    check_every_socket_type(t, pyzmq(t))


def test_every_socket_type_of_zeromq_js(t):
    """[zmtp 1]"""
    check_every_socket_type(t, zeromq_js(t))


def test_every_socket_type_of_jeromq(t):
    """[zmtp 1]"""
    check_every_socket_type(t, jeromq(t))


def test_a_durable_actor_is_behind_a_socket(t):
    """[zmtp 1]"""
    def ask(caller, *frames):
        *head, body = caller.send(*frames).receive()
        return [*head, json.loads(body)]
    port = free_port()
    theatre(t, ["--zmtp", f"127.0.0.1:{port}?queue=counter/"])
    for start in LIBRARIES:
        peers, name = start(t), start.__name__.encode()
        one, any_one = peers.open("REQ", port, queue="counter/" + start.__name__), peers.open("DEALER", port)
        equal(ask(one, b"Add", b'{"amount": 5}'), [b"Count", {"count": 5}])
        equal(ask(any_one, b"7", b"", name, b"Add", b'{"amount": 2}'), [b"7", b"", b"Count", {"count": 7}])
        peers.open("PUSH", port).send(name, b"Add", b'{"amount": 1}')
        poll("the actor has handled the message", lambda caller=one: ask(caller, b"Look", b"{}")[1] == {"count": 8}, WITHIN)
        equal(ask(one, b"Close", b'{"closed": true}')[0], b"posthorn.done")
        for frames in ([b"Add", b"{}"], [b"Unknown", b"{}"], [b"Add", b"{"], [b"{}"], [b"too", b"many", b"frames"]):
            equal(ask(one, *frames)[0], b"posthorn.error", repr(frames))
        equal(ask(peers.open("REQ", port, queue="nothing/"), b"1", b"Add", b"{}"), [b"posthorn.error", "there is no such queue or actor"])


def test_multipart_messages_and_empty_frames_survive(t):
    """[zmtp 2]"""
    node, port = node_with(t, "queue=jobs")
    samples = [[b""], [b"", b""], [b"a", b"", b"b", b""], [bytes(range(256)), b"x" * 255], [b"%d" % n for n in range(64)], [b"y" * 300_000] * 2]
    for start in LIBRARIES:
        peers = start(t)
        push, pull, pub = (peers.open(kind, port) for kind in ("PUSH", "PULL", "XPUB"))
        req, rep = (peers.open(kind, port, queue="calls") for kind in ("REQ", "REP"))
        sub = peers.open("SUB", port).do("subscribe", b"")
        pub.receive()
        wait_prefixes(node, "")
        for frames in samples:
            # The empty frame that a REQ socket adds counts, too.
            for sender, receiver, sent in ((push, pull, frames), (pub, sub, frames), (req, rep, frames[:63]), (rep, req, frames)):
                sender.send(*sent)
                require(receiver.receive() == sent, f"frames of {list(map(len, sent))} bytes have changed")
        wait_queue(node, "jobs", messages=0)
        peers.kill()
        wait_prefixes(node)


def test_confirmed_requests_survive_a_kill(t):
    """[zmtp 3]"""
    node, port = node_with(t, "confirm=true")
    numbers = [b"%d" % n for n in range(100)]
    for start in LIBRARIES:
        peers = start(t)
        req, dealer = (peers.open(kind, port, queue=start.__name__) for kind in ("REQ", "DEALER"))
        for number in numbers:
            dealer.send(number, b"", b"job", number)
        equal([dealer.receive() for _ in numbers], [[number, b"", b"OK"] for number in numbers])
        equal(req.send(b"last").receive(), [b"OK"])
        node.kill()
        node.start()
        pull = peers.open("PULL", port, queue=start.__name__)
        equal([pull.receive() for _ in range(101)], [[b"job", number] for number in numbers] + [[b"last"]])


def test_the_request_of_a_killed_worker_reaches_another(t):
    """[zmtp 4]"""
    node, port = node_with(t, "")
    for start in LIBRARIES:
        peers, doomed, queue = start(t), start(t), start.__name__
        dealer = peers.open("DEALER", port, queue=queue).send(b"first").send(b"second")
        equal(doomed.open("REP", port, queue=queue).receive(), [b"first"])
        worker = peers.open("REP", port, queue=queue)
        worker.send(*worker.receive())
        equal(dealer.receive(), [b"second"], "a worker gets one request at a time")
        doomed.kill()
        worker.send(*worker.receive())
        equal(dealer.receive(), [b"first"])
        wait_queue(node, queue, messages=0)


def test_a_named_subscriber_receives_what_it_missed(t):
    """[zmtp 5]"""
    node, port = node_with(t, "exchange=amq.fanout")
    for start in LIBRARIES:
        peers, queue = start(t), start.__name__
        sub = peers.open("SUB", port, queue=queue).do("subscribe", b"news")
        wait_queue(node, queue, consumers=1)
        sub.do("close")
        wait_queue(node, queue, consumers=0)
        pub = peers.open("XPUB", port)
        pub.receive()
        pub.send(b"sport 1").send(b"news 2").send(b"newsletter", b"3")
        wait_queue(node, queue, messages=2)
        node.terminate(WITHIN)
        node.start()
        sub = peers.open("XSUB", port, queue=queue).send(b"\1news")
        equal([sub.receive(), sub.receive()], [[b"news 2"], [b"newsletter", b"3"]])
        wait_queue(node, queue, messages=0)
        sub.send(b"\0news")
        wait_prefixes(node)


def random_conversation(chance):
    parts = [message(b"a"), message(b"a", b"", b"b"), message(b"\1a."), message(b"\0a."), message(bytes(7) + b"\1", b"", b"reply"),
             message(b"z" * 300), command(b"PING", b"\0\0"), command(b"PONG", bytes(8)), command(b"OTHER")]
    data = bytearray(opening(chance.choice("PUSH PULL PUB XSUB REQ DEALER REP".split()), chance.randrange(2)) + b"".join(chance.choices(parts, k=8)))
    for _ in range(chance.randrange(3)):
        data[chance.randrange(len(data))] = chance.randrange(256)
    return data


def test_fuzzed_frames_and_silent_peers_disturb_nobody(t):
    """[zmtp 6]"""
    node, port = node_with(t, "queue=fuzzed", options=["--zmtp-heartbeat", "2"])
    workers = {start.__name__: start(t).open("REP", port, queue=start.__name__) for start in LIBRARIES}
    callers = {name: each.owner.open("REQ", port, queue=name).send(b"slow") for name, each in workers.items()}
    equal([each.receive() for each in workers.values()], [[b"slow"]] * 2)
    unfinished = [wire(port, opening("PUSH")[:size]) for size in (1, 70)]
    silent = [opened(port, "REP"), opened(port, "DEALER").write(frame(b"x" * 300_000, MORE))]
    for _ in range(t.rounds(100)):
        line = wire(port, random_conversation(t.random))
        with contextlib.suppress(OSError):
            line.sock.shutdown(socket.SHUT_WR)
            line.rest()
    for each in silent:
        each.fails("silent")
    equal([len(each.rest()) for each in unfinished], [0, 64])
    for name, each in workers.items():
        each.send(b"done")
        equal(callers[name].receive(), [b"done"], "a busy worker's library replies to pings")
    wait_queue(node, "fuzzed", consumers=0)
    wait_prefixes(node)
    equal([line for line in node.log_tail(10_000).splitlines() if "internal error" in line], [])
