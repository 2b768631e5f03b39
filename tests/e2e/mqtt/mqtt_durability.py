"""What MQTT keeps through kill -9, power cuts and a full disk. cluster_mqtt.py repeats the `survive_` functions on three nodes."""
import contextlib
import os
import socket

import disk
from harness import equal, poll, require
from mqtt_exactly_once import run_through
from mqtt_raw import payloads, will_of
from mqtt_stage import own_stage, scenario
from powercut import cutter


def crash(node):
    node.kill()
    node.start()


def survive_sessions(s, outage):
    """All clients are on the stage's first node, which `outage` must kill."""
    online, extended = (s.persistent(node=s.node, session_expiry=seconds).subscribe(s.root) for seconds in (600, 1))
    orphaned, shortened = (s.persistent(node=s.node, session_expiry=seconds).subscribe(s.topic("short")) for seconds in (2, 600))
    extended.disconnect(session_expiry=600)
    shortened.disconnect(session_expiry=2)
    s.connect(node=s.node).subscribe("$share/g/" + s.topic("short"))
    s.connect(node=s.node).publish(s.root, "kept", retain=True, content_type="text/plain")
    sent = online.wait("publish")
    outage()
    again = s.resume(online).expect("kept")[0]
    equal((again.id, again.dup, again.properties), (sent.id, True, sent.properties))
    s.connect().subscribe(s.topic("#")).expect("kept")
    s.close()
    publisher = s.connect()
    poll("the short sessions end", lambda: publisher.try_publish(s.topic("short"), "x") == 0x10, 60, 0.2)
    for each in (orphaned, shortened):
        s.resume(each, is_present=False)
    publisher.publish(s.root, "routed after the outage")
    s.resume(extended).expect("kept", "routed after the outage")


def survive_wills(s, outage):
    witness = s.persistent().subscribe(s.root, 2)
    witness.disconnect()
    s.connect(node=s.node, will=will_of(s.root, "cancelled", 2)).disconnect()
    s.connect(node=s.node, will=will_of(s.root, "before", 2)).drop()
    s.persistent(node=s.node, will=will_of(s.root, "waiting", 2, will_delay=2)).drop()
    s.persistent(node=s.node, will=will_of(s.root, "delayed", 2, will_delay=1))
    s.connect(4, node=s.node, will=will_of(s.root, "clean", 2))
    outage()
    witness = s.resume(witness)
    equal(sorted(payloads(witness.take() for _ in range(4))), ["before", "clean", "delayed", "waiting"])
    witness.silent(0.5)
    return witness


def inbound_exchange(s, steps):
    """Yields after this many of PUBLISH, PUBREC, PUBREL and PUBCOMP, and then finishes on a new connection."""
    topic = s.topic("in", steps)
    subscriber, publisher = s.persistent().subscribe(topic, 2), s.persistent()
    subscriber.disconnect()
    yield
    for step in (lambda: publisher.start_publish(topic, "first", 2, 7), lambda: publisher.wait("pubrec"),
                 lambda: publisher.ack("pubrel", 7), lambda: publisher.wait("pubcomp"))[:steps]:
        step()
    yield
    publisher = s.resume(publisher)
    if steps <= 2:  # After two steps, the client behaves as if the PUBREC was lost.
        publisher.publish(topic, "first", 2, packet_id=7, dup=True)
    elif steps == 3:
        publisher.release(7)
    publisher.publish(topic, "second", 2, packet_id=7)
    s.resume(subscriber).expect("first", "second")


def outbound_exchange(s, steps):
    """Like `inbound_exchange`, for a delivery."""
    topic = s.topic("out", steps)
    subscriber = s.persistent().subscribe(topic, 2)
    s.connect().publish(topic, "first", 2)
    sent = subscriber.wait("publish")
    yield
    for step in (lambda: subscriber.ack("pubrec", sent.id), lambda: subscriber.wait("pubrel"), lambda: subscriber.ack("pubcomp", sent.id))[:steps - 1]:
        step()
    yield
    subscriber = s.resume(subscriber)
    s.connect().publish(topic, "second", 2)
    packet = subscriber.wait("publish", "pubrel")
    if packet.kind == "pubrel":
        require(steps >= 2 and packet.id == sent.id, f"{packet} after {steps} steps")
        subscriber.ack("pubcomp", sent.id)
    elif steps <= 2:
        equal((subscriber.complete(packet).payload, packet.id, packet.dup), (b"first", sent.id, True))
    else:
        equal(steps, 4, f"the steps before {packet}")
        subscriber.inbox.insert(0, packet)
    subscriber.expect("second")


def survive_each_qos_2_step(s, outage):
    exchanges = [direction(s, steps) for steps in (4, 3, 2, 1) for direction in (inbound_exchange, outbound_exchange)]
    for each in exchanges * 2:  # The first pass sets them up, so that the outage follows the steps closely.
        next(each)
    outage()
    for each in exchanges:
        next(each, None)


def test_sessions_and_retained_messages_survive_a_kill(t):
    """[mqtt 4] [mqtt 7] [mqtt 11]"""
    s = own_stage(t)
    survive_sessions(s, lambda: crash(s.node))


def test_wills_fire_once_after_a_kill(t):
    """[mqtt 10]"""
    s = own_stage(t)
    witness = survive_wills(s, lambda: crash(s.node))
    witness.disconnect()
    crash(s.node)
    s.resume(witness).silent(1.5)


def test_a_shutdown_notifies_clients_and_keeps_their_wills(t):
    """[mqtt 10]"""
    s = own_stage(t)

    def restart():
        client = s.connect()
        equal(s.node.terminate(30)[0], 0)
        client.closed_with(0x8B)
        s.node.start()
    survive_wills(s, restart)


@scenario
def test_a_lost_connection_at_each_qos_2_step(s):
    """[mqtt 6]"""
    survive_each_qos_2_step(s, s.close)


@scenario
def test_qos_2_under_load_through_lost_connections(s):
    """[mqtt 6]"""
    def cut():
        for each in list(s.clients):
            with contextlib.suppress(OSError):
                each.sock.shutdown(socket.SHUT_RDWR)
    run_through(s, (cut() for _ in range(s.t.rounds(8))))


def test_a_power_cut_at_each_qos_2_step(t):
    """[mqtt 6]"""
    s = own_stage(t, start=False)
    power = cutter(t, s.node, t.random.randrange(1000))
    s.node.start()
    survive_each_qos_2_step(s, lambda: (power.cut(), s.node.start()))


def test_qos_2_under_load_through_kills(t):
    """[mqtt 6]"""
    s = own_stage(t)
    run_through(s, (crash(s.node) for _ in range(t.rounds(4))))


def test_qos_2_to_a_shared_subscription_through_kills(t):
    """[mqtt 6] [mqtt 16]"""
    s = own_stage(t)
    run_through(s, (crash(s.node) for _ in range(t.rounds(4))), f"$share/g/{s.root}")


def test_an_acknowledged_publish_survives_a_power_cut_in_every_destination(t):
    """[mqtt 5]"""
    s = own_stage(t, start=False)
    power = cutter(t, s.node, t.random.randrange(1000))
    s.node.start()
    channel = s.node.connect().channel()
    channel.bind(channel.queue("bound", durable=True).queue, "amq.topic", s.root)
    sessions = [s.persistent().subscribe(each) for each in (s.root, f"$share/g/{s.root}")]
    for each in sessions:
        each.disconnect()
    s.connect().publish_all([(s.root, n) for n in range(30)], retain=True)
    power.cut()
    s.node.start()
    for each in sessions:
        s.resume(each).expect(*range(30))
    s.connect().subscribe(s.root).expect(29)
    equal(s.node.connect().channel().count("bound"), (30, 0))


def test_a_full_disk_delays_publishes_and_loses_none(t):
    """[mqtt 5]"""
    s = own_stage(t, "--store-disk-free-min", "100 MiB", start=False)
    disk.mount(t, s.node, "tmpfs", 256)
    s.node.start()
    subscriber, publisher = s.persistent().subscribe(s.root, 2), s.persistent()
    subscriber.disconnect()
    publisher.publish(s.root, "before", 2)
    ballast = os.path.join(s.node.data_dir, "ballast")
    disk.take_all_space(ballast)
    poll("the disk alarm is raised", lambda: any(each["code"] == "disk" for each in s.api("GET", "problems")), 30, 0.1)
    waiting = publisher.start_publish(s.root, "during", 2, retain=True)
    publisher.silent(0.5)
    subscriber = s.resume(subscriber)
    subscriber.expect("before")  # Consumers must be able to free space.
    os.unlink(ballast)
    equal(publisher.finish_publish(waiting), 0)
    subscriber.expect("during")
    crash(s.node)
    s.connect().subscribe(s.root).expect("during")
