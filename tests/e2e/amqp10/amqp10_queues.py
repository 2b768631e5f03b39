"""AMQP 1.0's credit and outcomes at every kind of source, also when the queue or the node fails."""
import time

from amqp10_raw import bodies, connect
from amqp10_wire import described, make, message, timestamp
from harness import equal, poll, require
from injection import injector
from kafka_batches import build_batch, record
from kafka_stage import one_node
from management import door

FROM_FIRST = {"rabbitmq:stream-offset-spec": described("rabbitmq:stream-offset-spec", "first")}
SETTLED, UNSETTLED = 1, 0


def declare(one, name, kind, **arguments):
    equal(one.manage("PUT", f"/queues/{name}", {"durable": True, "arguments": {"x-queue-type": kind, **arguments}})[0], 201)
    return f"/queues/{name}"


def fill(one, address, contents):
    sender = one.sender(address)
    numbers = [sender.await_credit().transfer(message(each, header={"durable": True})) for each in contents]
    equal({sender.outcome(number).kind for number in numbers}, {"accepted"})
    return address


def numbered(first, end):
    return [b"%d" % number for number in range(first, end)]


def from_first(address):
    return {"address": address, "filter": FROM_FIRST}


def available(receiver):
    """Takes the link's credit away, and returns how many messages wait for it."""
    backlog = receiver.session.connection.backlog
    backlog[:] = [got for got in backlog if got.kind != "flow" or got.link is not receiver]
    return receiver.flow(0, echo=True).wait(lambda got: got.kind == "flow" and got.link is receiver and not got.drain).available


def in_an_hour():
    return {"x-opt-delivery-time": timestamp((time.time() + 3600) * 1000)}


def modify_in_transaction(one, changes, fail=False):
    """`changes` has pairs of a delivery and its annotations."""
    control = one.sender(make("coordinator"))
    txn = control.send(make("declare")).txn_id
    for each, annotations in changes:
        state = make("transactional_state", txn_id=txn, outcome=make("modified", delivery_failed=True, message_annotations=annotations))
        one.post("disposition", role=True, first=each.id, state=state)
    equal(control.send(make("discharge", txn_id=txn, fail=fail)).kind, "accepted")


def test_every_source_counts_credit_and_drains(t):
    """[amqp10 6] [amqp10 11] [amqp10 13] The large messages exceed the bytes that may be on their way."""
    stage = one_node(t)
    one, topic = connect(stage.node.port).session(), stage.topic()
    contents = numbered(0, 3) + [each * 600_000 for each in numbered(3, 7)]
    for each in contents:
        stage.produce(topic, build_batch([record(each)]))
    for mode in (SETTLED, UNSETTLED):
        classic, quorum, stream = (fill(one, declare(one, f"{kind}{mode}", kind), contents) for kind in ("classic", "quorum", "stream"))
        for source in ({"address": quorum, "distribution_mode": "copy"}, classic, quorum, from_first(stream), from_first(f"/queues/{topic}-0")):
            receiver = one.receiver(source, snd_settle_mode=mode)
            equal(available(receiver), 7, source)
            equal(bodies(receiver.drain(2)), contents[:2], source)
            equal(available(receiver), 5, source)
            require(bodies(receiver.drain()) == contents[2:], f"{source} was drained too early")
            equal((receiver.drain(), available(receiver)), ([], 0), source)
        fill(one, classic, [b"late"])
        equal(bodies(one.receiver(classic).drain()), [b"late"], "a drained link has no credit")


def test_a_rebuilt_queue_keeps_the_credit_and_the_drain(t):
    """[amqp10 6]"""
    node = t.node(start=False)
    inject = injector(t, node)
    node.start()
    one = connect(node.port).session()
    for kind, expected in (("classic", numbered(0, 3)), ("stream", numbered(2, 5))):
        receiver = one.receiver(from_first(fill(one, declare(one, kind, kind), numbered(0, 9))))
        equal((bodies(receiver.drain(2)), available(receiver)), (numbered(0, 2), 7))
        inject.throw("mailbox.answered", kind)
        equal(bodies(receiver.drain(3)), expected)
        equal(available(receiver), 8 - int(expected[-1]))
    equal(len(inject.thrown()), 2)


def test_committed_modifications_survive_a_crash_and_a_stop(t):
    """[amqp10 4] [amqp10 5] [amqp10 15]"""
    node, kinds = t.node(), ("classic", "quorum")
    one = connect(node.port).session()
    dead = declare(one, "dead", "classic")
    for kind in kinds:
        queue = declare(one, kind, kind, **{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
        delayed, annotated = one.receiver(fill(one, queue, numbered(0, 3))).drain(2)
        modify_in_transaction(one, [(annotated, {"x-opt-never": 1})], fail=True)
        modify_in_transaction(one, [(delayed, in_an_hour()), (annotated, {"x-opt-why": "busy"})])
    for end in (node.kill, node.terminate):
        end()
        equal(t.posthorn("verify", node.data_dir).returncode, 0)
        node.start()
    one = connect(node.port).session()
    for kind in kinds:
        annotated, plain = one.receiver(f"/queues/{kind}").drain()
        equal((annotated.body, annotated.header.delivery_count, annotated.annotations["x-opt-why"], plain.body), (b"1", 1, "busy", b"2"))
        require("x-opt-never" not in annotated.annotations and "x-opt-why" not in plain.annotations, "an annotation went astray")
        annotated.settle("modified", undeliverable_here=True, message_annotations={"x-opt-by": kind})
        letter = one.receiver(dead, credit=1).one()
        equal((letter.annotations["x-opt-why"], letter.annotations["x-opt-by"]), ("busy", kind))
        equal(one.manage("DELETE", f"/queues/{kind}/messages")[1]["message_count"], 1, "the delayed message is still there")


def test_a_full_quota_withholds_credit_until_the_same_connection_has_consumed(t):
    """[amqp10 7]"""
    node = t.node()
    one, api = connect(node.port).session(), door(node)
    queue = fill(one, declare(one, "q", "classic"), [b"x" * 60_000])
    early = one.sender(queue).await_credit()
    api.ask("PUT", "vhost-limits/%2F/quota-bytes", {"value": 50_000}, 204)
    equal(early.send(b"within its credit").kind, "accepted")
    late = one.sender(queue)
    poll("the connection is shown as blocked", lambda: api.ask("GET", "connections")[0]["state"] == "blocked", 30)
    taken = one.receiver(queue).drain()
    equal((len(taken), late.credit), (2, 0))
    taken[0].settle()
    equal(late.send(b"again").kind, "accepted")
