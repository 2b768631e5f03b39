"""Qpid Proton and rhea in clusters: through a failover, and with queues on another node."""
import amqp10_raw
import amqp10_scenarios
import replicas
from amqp10_raw import SERIALS, bodies
from amqp10_scenarios import expect_samples, publish_samples
from amqp10_stage import DURABLE, add_vhost, drivers, stage
from amqp10_wire import message
from cluster_harness import cluster
from harness import equal

# Each part is a generator. It yields when it has declared its queue, and again when the leader may fail. The second value may be an
# action whose requests the leader will never read.


def messages_are_unchanged(s, name):
    one = s.connect()
    queue = one.queue(name, "quorum")
    yield
    samples = publish_samples(one.sender(queue))
    one.receiver(queue, 1).one().settle("modified", delivery_failed=True, message_annotations={"x-opt-why": "busy"})
    one.await_ready(queue, len(samples))
    one.sender(queue).publish("This is committed after the outcome.")
    yield
    first = expect_samples(one.receiver(queue), samples)[0]
    equal((first.header.delivery_count, first.annotations.get("x-opt-why")), (1, "busy"))


def credit_is_kept(s, name):
    one = s.connect()
    queue = one.queue(name, "quorum")
    yield
    sender, receiver = one.sender(queue).publish(0, 1), one.receiver(queue, 5)
    held = receiver.take(2)
    yield
    sender.publish(*range(2, 10))
    held += receiver.take(3)
    one.await_ready(queue, 5)
    equal(bodies(held), [0, 1, 2, 3, 4])
    held += receiver.drain(2)
    equal([each.settle().body for each in held], list(range(7)))
    receiver.detach()
    equal(one.rest(queue), [7, 8, 9])


def requests_to_a_lost_leader_complete(s, name):
    one = s.connect()
    queue = one.queue(name, "quorum")
    yield
    sender, receiver = one.sender(queue).publish(0, 1), one.receiver(queue)
    sent = []

    def while_the_leader_is_frozen():
        receiver.call("flow", credit=100, drain=True)
        sent.extend(sender.transfer(message(number, header=DURABLE)) for number in range(2, 6))
    yield while_the_leader_is_frozen
    drained = receiver.finish_drain()
    equal(bodies(drained[:2]), [0, 1])
    equal([each.outcome().kind for each in sent], ["accepted"] * 4)
    equal(bodies(drained + receiver.drain()), list(range(6)))


def a_full_window_loses_nothing(s, name):
    one, contents = s.connect(), [b"%400d" % number for number in range(20)]
    queue = one.queue(name, "quorum")
    yield
    one.sender(queue).publish(*contents)
    receiver = s.connect(window=4, max_frame_size=1024).receiver(queue, 100)
    first = receiver.one()
    yield
    equal([first.settle().body] + [receiver.one().settle().body for _ in contents[1:]], contents)
    equal(receiver.drain(), [])


def serials_wrap_and_echo_is_exact(node, name):
    """Neither library can choose its first serial numbers or ask for an echo, so this part uses the raw client."""
    amqp10_raw.connect(node.port).session().manage("PUT", f"/queues/{name}", {"durable": True, "arguments": replicas.QUORUM})
    yield
    one = amqp10_raw.connect(node.port).session(next_outgoing_id=SERIALS - 3)
    sender, receiver = one.sender(f"/queues/{name}", initial_delivery_count=SERIALS - 2), one.receiver(f"/queues/{name}", 4)
    equal((sender.send(0).kind, receiver.one().body), ("accepted", 0))
    yield
    sent = [sender.transfer(message(number)) for number in range(1, 6)]
    equal([sender.outcome(each).kind for each in sent], ["accepted"] * 5)
    equal(bodies(receiver.take(3)), [1, 2, 3])
    one.connection.backlog.clear()
    echo = receiver.flow(0, echo=True).expect("flow")
    equal((echo.delivery_count, echo.link_credit, echo.available, echo.next_incoming_id), (4, 0, 2, 3))
    equal(sender.flow(sender.credit, echo=True).expect("flow").delivery_count, 4)


def test_clients_of_other_nodes_see_a_failover_as_a_pause(t):
    """[amqp10 1] [amqp10 4] [amqp10 5] [amqp10 6]"""
    group = cluster(t, 3)
    doomed, *survivors = group
    parts = {"raw": serials_wrap_and_echo_is_exact(survivors[0], "raw")}
    for driver in drivers(t):
        for node in survivors:  # One of them becomes the leader.
            for part in (messages_are_unchanged, credit_is_kept, requests_to_a_lost_leader_complete, a_full_window_loses_nothing):
                name = f"{driver.name}-{node}-{part.__name__}"
                parts[name] = part(stage(t, node, driver), name)
    for part in parts.values():
        next(part)
    for name in parts:
        replicas.lead_from(group, name, doomed)
    last_actions = [next(part) for part in parts.values()]
    doomed.freeze()
    for action in filter(None, last_actions):
        action()
    doomed.kill()
    for name, part in parts.items():
        equal(next(part, "done"), "done", name)


def test_the_scenarios_hold_when_queues_are_on_another_node(t):
    """The seed chooses a library for each."""
    group = cluster(t, 2, ["--password-hash", "sha256"], start=False)
    group[0].listed = []  # It founds the cluster.
    group[1].options += ["--cluster-keeps-queues", "false"]
    group.start()
    front, both = group[1], drivers(t)
    for name, test in vars(amqp10_scenarios).items():
        if name.startswith("test_") and "idle_timeouts" not in name:
            stage(t, front, t.random.choice(both), add_vhost(t, front, name)).play(test.__wrapped__)
