"""AMQP 1.0's credit and outcomes at queues of other nodes."""
import replicas
from amqp10_queues import SETTLED, UNSETTLED, available, fill, from_first, in_an_hour, modify_in_transaction, numbered
from amqp10_raw import bodies, connect
from cluster_harness import cluster
from harness import equal, poll
from older_release import upgrade

FULL = {"x-max-length": 0, "x-overflow": "reject-publish"}


def replicated(group, name, kind="quorum", **arguments):
    return "/queues/" + replicas.declare(group, name, group[0], {"x-queue-type": kind, **arguments})


def classic(node, name, **arguments):
    with node.connect() as connection:
        connection.channel().queue(name, durable=True, arguments={"x-queue-leader-locator": "client-local", **arguments})
    return f"/queues/{name}"


def is_active(receiver):
    return receiver.wait(lambda got: got.kind == "flow" and got.link is receiver and got.properties).properties["rabbitmq:active"]


def test_proxies_pass_on_credit_that_is_lowered_and_reasons(t):
    """[amqp10 2] [amqp10 5] [amqp10 6]"""
    owner, other, _ = group = cluster(t, 3, one_replica=".*")
    one = connect(other.port).session()
    for name, queue in (("a", classic(owner, "a", **FULL)), ("b", fill(one, replicated(group, "b", **FULL), [b"fills it"]))):
        equal(one.sender(queue).send(b"too many").error.info, {"queue": name, "reason": "maxlen"})
    sources = (classic(owner, "c"), classic(owner, "d"), replicated(group, "e"), replicated(group, "f", "stream"))
    receivers = [one.receiver(from_first(fill(one, each, numbered(0, 9))), snd_settle_mode=mode)
                 for each, mode in zip(sources, (UNSETTLED, SETTLED, SETTLED, SETTLED))]
    # The queues get both grants at once, and serve the first. A reply from the session separates the two.
    owner.freeze()
    for credit in (6, 2):
        for each in receivers:
            each.flow(credit)
        one.connection.session()
    owner.thaw()
    for each in receivers:
        taken = each.take(2)
        equal((available(each), each.delivery_count - (each.remote.initial_delivery_count or 0)), (7, 2))
        taken += each.drain()
        equal(bodies(taken), numbered(0, 9))
        if each in receivers[:2]:
            equal({(got.header.first_acquirer, got.header.delivery_count or 0) for got in taken}, {(True, 0)})
    moved = receivers[1].flow(2)
    owner.api("PUT", "policies/%2F/p", {"pattern": "^d$", "definition": {"ha-mode": "all"}}, 201)
    poll("the queue is replicated", lambda: len(other.api("GET", "queues/%2F/d").get("members", [])) == 3, 60)
    fill(one, sources[1], numbered(0, 3))
    equal((bodies(moved.take(2)), available(moved)), (numbered(0, 2), 1), "the credit follows a queue that becomes replicated")


def test_credit_drains_and_modifications_survive_a_failover(t):
    """[amqp10 4] [amqp10 6] [amqp10 13]"""
    leader, other, _ = group = cluster(t, 3)
    one = connect(other.port).session()
    queue, stream, changed = replicated(group, "q"), replicated(group, "s", "stream"), replicated(group, "changed")
    browsed, single = replicated(group, "browsed"), replicated(group, "single", **{"x-single-active-consumer": True})
    for each in (queue, stream, browsed):
        fill(one, each, numbered(0, 2))
    receivers = [one.receiver(each, credit=5) for each in (queue, from_first(stream), {"address": browsed, "distribution_mode": "copy"})]
    equal([bodies(each.take(2)) for each in receivers], [numbered(0, 2)] * 3)
    equal(one.receiver(queue).drain(), [])
    active, waiting = connect(leader.port).session().receiver(single, credit=1), one.receiver(single, credit=1)
    equal((is_active(active), is_active(waiting)), (True, False))
    modifier = one.receiver(fill(one, changed, numbered(0, 4)))
    taken = modifier.drain()
    modify_in_transaction(one, [(taken[0], in_an_hour()), (taken[1], {"x-opt-when": "before"})])
    leader.kill()
    taken[2].settle("modified", message_annotations=in_an_hour())
    taken[3].settle("modified", message_annotations={"x-opt-when": "meanwhile"})
    equal({got.body: got.annotations["x-opt-when"] for got in modifier.drain()}, {b"1": "before", b"3": "meanwhile"})
    equal(is_active(waiting), True)
    for address, each in zip((queue, stream, browsed), receivers):
        fill(one, address, numbered(2, 9))
        equal((bodies(each.take(3)), available(each)), (numbered(2, 5), 4), address)
        equal(bodies(each.drain()), numbered(5, 9), address)
    for node in group[1:]:
        node.terminate(60)
    group.start()
    poll("the queue has a leader", lambda: replicas.leader_of(group, "changed"), 60)
    again = connect(leader.port).session().receiver(changed).drain()
    equal({got.body: got.annotations["x-opt-when"] for got in again}, {b"1": "before", b"3": "meanwhile"})


def test_amqp10_through_an_upgrade(t, older):
    one, _, three = group = cluster(t, down_after=2, start=False)
    older.start_mixed(group, three)
    queue, other = replicated(group, "q"), replicated(group, "other")
    one.api("POST", "bindings/%2F/e/amq.direct/q/q", {"arguments": {"x-selector": "AMQP(p.subject = 'a')"}}, 201)
    with one.connect() as connection:
        connection.channel().publish("", "other", b"mixed")
    equal(connect(three.port).session().receiver(other, credit=1).one().body, b"mixed")
    with three.connect() as connection:
        channel = connection.channel()
        channel.consume("q")
        channel.publish("", "q", b"requeued")
        channel.deliveries(1)
    upgrade(t, group, three)
    got = connect(three.port).session().receiver(queue, credit=1).one()
    equal((got.body, got.header.delivery_count), (b"requeued", 1))
