"""AMQP 1.0 under alarms, with a full disk, and when the node is killed or stopped."""
import contextlib
import os

import disk
from amqp10_flow_control import echo
from amqp10_raw import bodies, connect, ended, ends
from amqp10_transactions import transaction
from amqp10_wire import make, message
from harness import equal, poll, require
from management import door

DURABLE = {"durable": True}


def await_revocation(sender):
    while sender.credit > 0:
        sender.expect("flow")


def test_an_alarm_takes_credit_back_but_accepts_messages_in_flight(t):
    """[amqp10 7]"""
    node = t.node()
    one = connect(node.port).session()
    sender = one.sender("q").await_credit()
    door(node).ask("POST", "alarms/memory/raise", None, 204)
    await_revocation(sender)
    equal(sender.outcome(sender.transfer(message("in flight"))).kind, "accepted")
    patient, pushy = one.sender("q"), one.sender("q")
    equal(echo(patient, 0).link_credit, 0)
    with ends("detach", "amqp:link:transfer-limit-exceeded"):
        pushy.outcome(pushy.transfer(message("without credit")))
    equal(bodies(one.receiver("q").drain()), ["in flight"])
    equal(one.manage("DELETE", "/queues/q/messages")[0], 200)
    equal([each["state"] for each in door(node).ask("GET", "connections")], ["blocked"])
    door(node).ask("POST", "alarms/memory/clear", None, 204)
    equal([each.send("after").kind for each in (sender, patient)], ["accepted"] * 2)


def test_a_publisher_that_ignores_an_alarm_is_no_longer_read(t):
    """[amqp10 7]"""
    node = t.node()
    sender, other = connect(node.port).session().sender("q").await_credit(), connect(node.port).session()
    door(node).ask("POST", "alarms/memory/raise", None, 204)
    await_revocation(sender)
    equal(sender.outcome(sender.transfer(message(bytes(8 << 20)))).kind, "accepted")
    waiting = sender.transfer(message("too much"))
    equal([other.manage("GET", "/queues/q")[1]["message_count"] for _ in range(5)], [1] * 5)
    door(node).ask("POST", "alarms/memory/clear", None, 204)
    equal([sender.outcome(waiting).kind, sender.send("after").kind], ["accepted"] * 2)


def test_a_full_disk_stops_publishers_and_loses_nothing(t):
    """[amqp10 2] [amqp10 7]"""
    node = t.node(options=["--store-disk-free-min", "100 MiB"], start=False)
    disk.mount(t, node, "tmpfs", 256)
    node.start()
    one = connect(node.port).session()
    sender = one.sender("q")
    sender.send("before", header=DURABLE)
    disk.take_all_space(ballast := os.path.join(node.data_dir, "ballast"))
    await_revocation(sender)
    waiting = sender.transfer(message("during", header=DURABLE))
    equal(one.receiver("q", 1).one().settle().body, "before")
    os.unlink(ballast)
    equal([sender.outcome(waiting).kind, sender.send("after", header=DURABLE).kind], ["accepted"] * 2)
    node.kill()
    node.start()
    equal(bodies(connect(node.port).session().receiver("q").drain()), ["during", "after"])


def test_a_commit_on_a_full_disk_waits_for_its_annotations(t):
    """[amqp10 4] [amqp10 15] They exceed the store's reserve, which must remain for acknowledgements."""
    node = t.node(options=["--store-disk-free-min", "0"], start=False)
    disk.mount(t, node, "tmpfs", 96)
    node.start()
    one, other, count = connect(node.port).session(), connect(node.port).session(), 6000
    sender = one.sender("q")
    for number in range(count - 1):
        sender.await_credit().transfer(message(number, header=DURABLE))
    sender.send("last", header=DURABLE)
    other.sender("other").send("consumed", header=DURABLE)
    held, step, commits = one.receiver("q").drain(count), 100, []
    disk.take_all_space(ballast := os.path.join(node.data_dir, "ballast"))
    for at, work in [(at, transaction(one)) for at in range(0, count, step)]:
        state = make("transactional_state", txn_id=work.id, outcome=make("modified", message_annotations={"x-opt-why": "?" * 4000}))
        one.post("disposition", role=True, first=held[at].id, last=held[at + step - 1].id, settled=True, state=state)
        commits.append(work.controller.transfer(message(make("discharge", txn_id=work.id))))
    poll("the store keeps retrying", lambda: disk.metric(node, "posthorn_store_commit_failures_total") >= 20, 60, 0.2)
    equal(transaction(other).accept(other.receiver("other", 1).one()).discharge(), "accepted")
    node.kill()
    with contextlib.suppress(ended):
        one.expect("end")
    confirmed = step * sum(each in one.outcomes for each in commits)
    os.unlink(ballast)
    node.start()
    one = connect(node.port).session()
    stored = sum("x-opt-why" in each.annotations for each in one.receiver("q").drain(count))
    require(0 < confirmed <= stored < count, f"{confirmed} annotations were confirmed, and {stored} are stored")
    equal(one.receiver("other").drain(), [])


def test_a_kill_amid_transfers_loses_no_accepted_message(t):
    """[amqp10 2] [amqp10 8]"""
    node = t.node()
    for turn in range(t.rounds(2)):
        one = connect(node.port).session()
        sender = one.sender(f"q{turn}").await_credit()
        for number in range(t.random.randrange(200, 400)):
            sender.transfer(message(number, header=DURABLE))
            if number == 100:
                one.expect("disposition")
        sender.transfer(message("incomplete", header=DURABLE), more=True)
        node.kill()
        with contextlib.suppress(ended):
            one.expect("end")
        node.start()
        stored = bodies(connect(node.port).session().receiver(f"q{turn}").drain())
        equal(stored, list(range(len(stored))))
        require(max(one.outcomes) < len(stored), f"{len(one.outcomes)} were accepted, and {len(stored)} are stored")


def test_a_stopping_node_says_so_and_keeps_unsettled_messages(t):
    node = t.node()
    one = connect(node.port).session()
    one.sender("q").send("x", header=DURABLE)
    one.receiver("q", 1).one()
    one.sender("q").transfer(bytes(2_000_000), more=True)
    one.sender("q")
    equal(node.terminate()[0], 0)
    equal(one.connection.expect("close").error.condition, "amqp:connection:forced")
    node.start()
    equal(bodies(connect(node.port).session().receiver("q").drain()), ["x"])
