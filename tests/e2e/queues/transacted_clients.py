"""Transacted sessions of AMQP 0-9-1, AMQP 1.0 and STOMP behind one interface. All messages are persistent.

`take` receives a message and acknowledges it in the transaction. After `send_commit`, `outcome` waits for the reply.
A session is of no further use after any outcome but COMMITTED.
"""
import collections
import functools

import amqp10_raw
import amqp_raw
import behaviours_stage
import stomp_clients
from amqp10_wire import make, message
from harness import require

COMMITTED, REFUSED, UNKNOWN = "committed", "refused", "unknown"
INTERRUPTIONS = (OSError, amqp_raw.gone, amqp_raw.closed, AssertionError)
WITHIN = 60.0


def _failure(text):
    if "the outcome of the transaction is unknown" in text:
        return UNKNOWN
    require("was rolled back" in text or "partial tx completion" in text, text)
    return REFUSED


class amqp091_session:
    def __init__(self, node):
        self.channel = node.connect().channel()
        self.close = self.channel.owner.drop
        self.channel.call("tx.select")

    def begin(self):
        """The channel is always in a transaction."""

    def take(self, queue):
        got = behaviours_stage.get_soon(self.channel, queue, no_ack=False)
        self.channel.send("basic.ack", delivery_tag=got.delivery_tag)
        return got.body

    def publish(self, queue, body):
        self.channel.publish("", queue, body, delivery_mode=2)

    def roll_back(self):
        self.channel.call("tx.rollback")

    def send_commit(self):
        self.channel.send("tx.commit")

    def outcome(self):
        try:
            self.channel.wait("tx.commit-ok", timeout=WITHIN)
        except amqp_raw.closed as close:
            if (close.code, close.class_id, close.method_id) != (406, 90, 20):
                raise
            return _failure(close.text)
        return COMMITTED


class amqp10_session:
    def __init__(self, node):
        self.session = amqp10_raw.connect(node.port).session()
        self.close = self.session.connection.drop
        self.sender, self.receiver = functools.cache(self.session.sender), functools.cache(self.session.receiver)
        self.controller = self.session.sender(make("coordinator", capabilities="amqp:local-transactions"), snd_settle_mode=0)
        self.id = self.discharge = None

    def begin(self):
        declared = self.controller.send(make("declare"))
        require(declared.kind == "declared", str(declared))
        self.id = declared.txn_id

    def take(self, queue):
        got = self.receiver(f"/queues/{queue}").flow(1).one()
        state = make("transactional_state", txn_id=self.id, outcome=make("accepted"))
        self.session.post("disposition", role=True, first=got.id, settled=True, state=state)
        return got.body

    def publish(self, queue, body):
        self.sender(f"/queues/{queue}").send(body, make("transactional_state", txn_id=self.id), header={"durable": True})

    def roll_back(self):
        self.controller.send(make("discharge", txn_id=self.id, fail=True))

    def send_commit(self):
        self.discharge = self.controller.await_credit().transfer(message(make("discharge", txn_id=self.id)))

    def outcome(self):
        state = self.controller.outcome(self.discharge)
        return COMMITTED if state.kind == "accepted" else _failure(state.error.description)


class stomp_session:
    def __init__(self, node):
        self.wire = stomp_clients.wire(node.port).connect()
        self.close = self.wire.close
        self.received = {}  # The unread messages of each subscription.

    def _post(self, command, body=b"", **headers):
        lines = [command, *(f"{key}:{value}" for key, value in stomp_clients.dashed(headers).items())]
        self.wire.write("\n".join(lines).encode() + b"\n\n" + body + b"\0")

    def _reply(self):
        while (got := self.wire.read()).cmd == "MESSAGE":
            self.received[got.headers["subscription"]].append(got)
        require(got.headers.get("receipt-id") == "end", str(got))
        return got

    def begin(self):
        self._post("BEGIN", transaction="t")

    def take(self, queue):
        if queue not in self.received:
            self.received[queue] = collections.deque()
            self._post("SUBSCRIBE", destination=f"/amq/queue/{queue}", id=queue, ack="client-individual", prefetch_count=1)
        while not self.received[queue]:
            got = self.wire.expect("MESSAGE")
            self.received[got.headers["subscription"]].append(got)
        got = self.received[queue].popleft()
        self._post("ACK", id=got.headers["ack"], transaction="t")
        return got.body

    def publish(self, queue, body):
        self._post("SEND", body, destination=f"/amq/queue/{queue}", persistent="true", content_length=len(body), transaction="t")

    def roll_back(self):
        self._post("ABORT", transaction="t", receipt="end")
        self._reply()

    def send_commit(self):
        self._post("COMMIT", transaction="t", receipt="end")

    def outcome(self):
        got = self._reply()
        return COMMITTED if got.cmd == "RECEIPT" else _failure(str(got))


PROTOCOLS = (amqp091_session, amqp10_session, stomp_session)


def begin_move(session, sources, targets):
    """Takes a message from each source, publishes their joined bodies to each target, and sends the commit."""
    session.begin()
    body = b"".join(map(session.take, sources))
    for queue in targets:
        session.publish(queue, body)
    session.send_commit()
    return session


def move(session, sources, targets):
    """Returns the outcome, and closes the session."""
    try:
        return begin_move(session, sources, targets).outcome()
    finally:
        session.close()
