"""ZeroMQ on three nodes."""
import replicas
from cluster_harness import cluster
from harness import equal
from older_release import upgrade
from zmtp_peers import WITHIN, pyzmq, wait_prefixes, wait_queue


def test_peers_of_other_nodes_see_a_failover_as_a_pause(t):
    """[zmtp 3] [zmtp 4] [zmtp 5]"""
    peers, group = pyzmq(t), cluster(t, 3, listeners=["zmtp"])
    one, two, three = (each.ports["zmtp"] for each in group)
    for queue in ("jobs", "calls", "news"):
        replicas.declare(group, queue, group[0])
    peers.open("SUB", one, queue="news").do("subscribe", b"news")
    wait_prefixes(group[1], "news")
    caller = peers.open("DEALER", two, queue="calls").send(b"orphan").send(b"held")
    equal(peers.open("REP", one, queue="calls").receive(), [b"orphan"])
    worker = peers.open("REP", three, queue="calls")
    equal(worker.receive(), [b"held"])
    sender, pull = peers.open("DEALER", two, queue="jobs", confirm="true"), peers.open("PULL", three, queue="jobs")
    numbers = [b"%d" % number for number in range(100)]
    for number in numbers:
        sender.send(number)
        if number == b"50":
            received = [pull.receive()]
            group[0].kill()
    equal([sender.receive() for _ in numbers], [[b"OK"]] * 100)
    equal(received + [pull.receive() for _ in numbers[1:]], [[number] for number in numbers])
    worker.send(b"held").send(*worker.receive())
    equal([caller.receive(), caller.receive()], [[b"held"], [b"orphan"]])
    pub = peers.open("XPUB", two)
    pub.receive()
    pub.send(b"sport").send(b"news")
    equal(peers.open("XSUB", three, queue="news").send(b"\1news").receive(), [b"news"])
    for queue in ("jobs", "calls", "news"):
        wait_queue(group[1], queue, messages=0)


def test_peers_through_an_upgrade(t, older):
    one, _, three = group = cluster(t, start=False, listeners=["zmtp"])
    older.start_mixed(group, three)
    sender = pyzmq(t).open("REQ", one.ports["zmtp"], queue="q", confirm="true").send(b"patient")
    equal(sender.receive(), [b"OK"])
    with three.connect() as connection:
        channel = connection.channel()
        channel.consume("q")
        equal(channel.deliveries(1, WITHIN)[0].body, b"patient")
    upgrade(t, group, three)
    sender.send(b"later")
    equal(sender.receive(), [b"OK"])
