"""Local transactions of AMQP 1.0, with the frames that Qpid JMS sends."""
from amqp10_raw import bodies, connect, ends
from amqp10_wire import make, message
from harness import equal
from management import door


class transaction:
    def __init__(self, one):
        self.controller = one.sender(make("coordinator", capabilities="amqp:local-transactions"), snd_settle_mode=0)
        self.id = self.controller.send(make("declare")).txn_id

    def state(self, outcome=None):
        return make("transactional_state", txn_id=self.id, outcome=outcome and make(outcome))

    def publish(self, sender, body):
        equal(sender.send(body, self.state(), header={"durable": True}), self.state("accepted"))
        return self

    def accept(self, delivery, settled=True):
        delivery.session.post("disposition", role=True, first=delivery.id, settled=settled, state=self.state("accepted"))
        return self

    def discharge(self, fail=False):
        """Returns "accepted" or the condition of the error."""
        outcome = self.controller.send(make("discharge", txn_id=self.id, fail=fail))
        return outcome.error.condition if outcome.kind == "rejected" else outcome.kind


def contents(node, *queues):
    one = connect(node.port).session()
    return [bodies(one.receiver(queue).drain()) for queue in queues]


def test_a_transaction_spans_sessions_and_its_commit_survives_a_kill(t):
    """[amqp10 15]"""
    node = t.node()
    client = connect(node.port)
    first, second, third = (client.session() for _ in range(3))
    for body in ("done", "open"):
        first.sender("in").send(body, header={"durable": True})
    receiver = first.receiver("in", 2)
    committed = transaction(third).accept(receiver.one()).publish(second.sender("out"), 1).publish(first.sender("log"), 2)
    transaction(third).accept(receiver.one()).publish(second.sender("out"), 3)
    receiver.detach()
    equal(contents(node, "in", "out", "log"), [[], [], []])
    equal([(each["messages_uncommitted"], each["acks_uncommitted"]) for each in door(node).ask("GET", "channels") if each["transactional"]],
          [(1, 2), (2, 0)])
    equal([committed.discharge(), committed.discharge()], ["accepted", "amqp:transaction:unknown-id"])
    node.kill()
    node.start()
    equal(contents(node, "in", "out", "log"), [["open"], [1], [2]])


def test_a_rollback_requeues_only_what_the_client_has_settled(t):
    """[amqp10 15]"""
    node = t.node()
    one = connect(node.port).session()
    sender, receiver = one.sender("q"), one.receiver("q", 1)
    sender.send("x")
    for count, roll_back in enumerate((lambda work: work.discharge(fail=True), lambda work: work.controller.detach(),
                                       lambda work: work.controller.session.end())):
        got = receiver.one()
        equal((got.body, got.header.delivery_count or 0), ("x", count))
        roll_back(transaction(one.connection.session()).accept(got).publish(sender, "dropped"))
        receiver.flow(1)
    got = receiver.one()
    equal(transaction(one).accept(got, settled=False).discharge(fail=True), "accepted")
    equal(receiver.drain(), [])
    equal(transaction(one).accept(got, settled=False).discharge(), "accepted")
    settlement = one.wait(lambda each: each.kind == "disposition" and not each.role)
    equal((settlement.first, settlement.settled), (got.id, True))
    one.connection.close()
    equal(contents(node, "q"), [[]])


def test_a_failed_part_fails_the_commit_and_keeps_the_input(t):
    """[amqp10 15]"""
    node = t.node()
    one = connect(node.port).session()
    one.manage("PUT", "/queues/full", {"arguments": {"x-max-length": 1, "x-overflow": "reject-publish"}})
    for queue in ("in", "full"):
        one.sender(queue).send("x")
    receiver, other = one.receiver("in", 100), one.connection.session()
    for condition, spoil in (
            ("precondition-failed", lambda work: work.publish(one.sender("full"), "y")),
            ("transaction:rollback", lambda work: one.sender("out").transfer(b"\xff", state=work.state())),
            ("transaction:rollback", lambda work: one.sender("out").transfer(message("y"), more=True, state=work.state())),
            ("transaction:rollback", lambda work: (work.publish(other.sender("out"), "y"), other.end()))):
        failing = transaction(one).accept(receiver.one())
        spoil(failing)
        equal(failing.discharge(), f"amqp:{condition}")
    equal(one.sender("out").send("y", failing.state()).error.condition, "amqp:transaction:unknown-id")
    failing.accept(receiver.one())
    equal(receiver.expect("detach").error.condition, "amqp:transaction:unknown-id")
    with ends("detach", "amqp:not-implemented"):
        one.receiver("in").flow(1, properties={"txn-id": transaction(one).id}).one()
    equal(contents(node, "in", "out", "full"), [["x"], [], ["x"]])


def test_open_transactions_are_limited(t):
    """[amqp10 15]"""
    first, declare = transaction(connect(t.node().port).session()), message(make("declare"))
    sent = [first.controller.await_credit().transfer(declare) for _ in range(1024)]
    equal([first.controller.outcome(each).kind for each in sent], ["declared"] * 1023 + ["rejected"])
    equal((first.discharge(), first.controller.send(declare).kind), ("accepted", "declared"))
