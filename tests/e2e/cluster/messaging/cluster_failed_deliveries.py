"""The ways in which a delivery comes back, and which of them fail it: the table in docs/broker/queues.md#failed-deliveries.

In each case a client gets three messages. Their queue has a delivery limit of 0, so the failed ones become dead letters,
unless they were only prefetched.
"""
import amqp10_raw
import mqtt_raw
import stomp_clients
import zmtp_wire
from amqp10_transactions import transaction
from amqp10_wire import make
from cluster_harness import cluster
from harness import closes, equal, free_port, poll
from replicas import WITHIN, lead_from

NONE, OLDEST, ALL = [], [b"0"], [b"0", b"1", b"2"]
RULES = {"delivery-limit": 0, "dead-letter-exchange": "", "dead-letter-routing-key": "dead"}
ERROR = make("error", condition="amqp:internal-error")


class client:
    def __init__(self, group, queue):
        self.group, self.node, self.queue = group, group[1], queue

    def is_closed_by_operator(self):
        def mine():
            return [each["name"] for each in self.node.api("GET", "connections") if each["node"] == self.node.name]
        for name in poll("the connection is listed", mine, WITHIN):
            self.node.posthorn("close_connection", name, "a test")

    def its_node_stops(self):
        equal(self.node.terminate(WITHIN)[0], 0)

    def its_node_dies(self):
        self.node.kill()


class amqp091(client):
    def __init__(self, group, queue):
        super().__init__(group, queue)
        self.channel = self.node.connect(capabilities={}).channel()
        self.drop = self.channel.owner.drop
        self.receive()

    def receive(self):
        self.channel.consume(self.queue, "c")
        self.channel.deliveries(3)

    def nacks(self):
        self.channel.call("basic.cancel", consumer_tag="c")
        self.channel.send("basic.nack", delivery_tag=0, multiple=True, requeue=True)

    def rejects_one(self):
        self.channel.send("basic.reject", delivery_tag=1, requeue=True)
        self.nacks()

    def recovers(self):
        self.channel.call("basic.cancel", consumer_tag="c")
        self.channel.call("basic.recover", requeue=True)

    def closes_channel(self):
        self.channel.call("channel.close", reply_code=200)

    def closes(self):
        self.channel.owner.close()

    def makes_error(self):
        self.channel.publish("missing", "", b"")

    def commits_to(self, target):
        self.channel.call("tx.select")
        self.channel.publish("", target, b"", delivery_mode=2)
        self.channel.send("basic.ack", delivery_tag=1)
        self.channel.send("tx.commit")

    def publishes_to(self, target):
        other = self.channel.owner.channel(2)
        other.call("confirm.select")
        other.publish("", target, b"")
        other.wait("basic.nack")
        self.drop()

    def asks_for(self, target):
        with closes(404, "NOT_FOUND - home node…"):
            self.channel.get(target)

    def leaves_while_blocked(self):
        self.node.posthorn("alarms", "raise", "memory")
        self.channel.publish("", "nowhere", b"")
        poll("it is blocked", lambda: "blocked" in [each["state"] for each in self.node.api("GET", "connections")], WITHIN)
        self.drop()
        self.node.posthorn("alarms", "clear", "memory")


class fetcher(amqp091):
    def receive(self):
        equal([self.channel.get(self.queue).body for _ in ALL], ALL)


class slow_consumer(amqp091):
    def receive(self):
        self.channel.consume(self.queue, arguments={"x-consumer-timeout": 200})

    def times_out(self):
        with closes(406, "PRECONDITION_FAILED - delivery acknowledgement…"):
            self.channel.deliveries(4)


class amqp10(client):
    def __init__(self, group, queue):
        super().__init__(group, queue)
        self.session = amqp10_raw.connect(self.node.port).session()
        self.link = self.session.receiver({"address": f"/queues/{queue}", "default_outcome": make("modified", delivery_failed=True)}, 3)
        self.oldest = self.link.take(3)[0]
        self.drop, self.closes, self.detaches = self.session.connection.drop, self.session.connection.close, self.link.detach

    def settles_one(self, outcome, failed=""):
        self.oldest.settle(outcome, **({"delivery_failed": True} if failed else {}))
        self.detaches()

    def ends_session(self):
        self.session.end()

    def fails_link(self):
        self.link.post("detach", closed=True, error=ERROR)

    def fails_session(self):
        self.session.post("end", error=ERROR)

    def rolls_back(self):
        transaction(self.session).accept(self.oldest).discharge(fail=True)
        self.detaches()

    def commits_to(self, target):
        transaction(self.session).accept(self.oldest).publish(self.session.sender(f"/queues/{target}"), b"").discharge()
        self.drop()

    def publishes_to(self, target):
        equal(self.session.sender(f"/queues/{target}").send(b"").kind, "rejected")
        self.drop()


class stomp(client):
    def __init__(self, group, queue):
        super().__init__(group, queue)
        self.wire = stomp_clients.wire(self.node.port).connect()
        self.drop = self.wire.close
        self.post("SUBSCRIBE", f"destination:/amq/queue/{queue}", "id:s", "ack:client-individual")
        self.ids = [self.wire.expect("MESSAGE").headers["ack"] for _ in ALL]

    def post(self, *lines):
        self.wire.write("\n".join(lines).encode() + b"\n\n\0")

    def nacks(self):
        self.post("UNSUBSCRIBE", "id:s")
        for each in self.ids:
            self.post("NACK", f"id:{each}")

    def closes(self):
        self.post("DISCONNECT")

    def makes_error(self):
        self.post("ACK", "id:unknown")

    def commits_to(self, target):
        self.post("BEGIN", "transaction:t")
        self.post("SEND", f"destination:/amq/queue/{target}", "persistent:true", "transaction:t")
        self.post("ACK", f"id:{self.ids[0]}", "transaction:t")
        self.post("COMMIT", "transaction:t")

    def publishes_to(self, target):
        self.post("SEND", f"destination:/amq/queue/{target}", "receipt:r")


class mqtt(client):
    def __init__(self, group, queue):
        super().__init__(group, queue)
        wire = self.resume(self.node)
        self.drop, self.closes = wire.drop, wire.disconnect
        for _ in ALL:
            wire.wait("publish")

    @staticmethod
    def resume(node):
        wire = mqtt_raw.client(mqtt_raw.tcp(node.port), 4)
        wire.connect("c", clean=False)
        return wire


class zeromq(client):
    def __init__(self, group, queue):
        super().__init__(group, queue)
        wire = zmtp_wire.opened(group.zmtp_ports[queue], "REP")
        self.drop = wire.close
        wire.read()


class http(client):
    def drop(self):
        """It keeps no connection."""

    def gets(self, mode):
        self.node.api("POST", f"queues/%2F/{self.queue}/get", {"count": 1, "ackmode": mode, "encoding": "auto"})


TRANSACTED = (amqp091, amqp10, stomp)
CASES = [
    ((amqp091,), "rejects_one", OLDEST),
    ((amqp10,), "settles_one modified failed", OLDEST),
    ((http,), "gets reject_requeue_true", OLDEST),
    ((amqp091, stomp), "nacks", NONE),
    ((amqp091,), "recovers", NONE),
    ((amqp10,), "settles_one released", NONE),
    ((amqp10,), "settles_one modified", NONE),
    ((http,), "gets ack_requeue_true", NONE),
    ((amqp10,), "rolls_back", OLDEST),
    ((amqp091,), "closes_channel", OLDEST),
    ((amqp091, stomp, mqtt), "closes", OLDEST),
    ((amqp091, stomp), "makes_error", OLDEST),
    ((fetcher,), "closes", ALL),
    ((amqp10,), "detaches", NONE),
    ((amqp10,), "ends_session", NONE),
    ((amqp10,), "closes", NONE),
    ((amqp10,), "fails_link", OLDEST),
    ((amqp10,), "fails_session", OLDEST),
    ((*TRANSACTED, mqtt), "drop", OLDEST),
    ((zeromq,), "drop", OLDEST),  # A REP socket gets one message at a time.
    (TRANSACTED, "commits_to full", NONE),
    (TRANSACTED, "commits_to down", NONE),
    (TRANSACTED, "publishes_to full", NONE),
    ((amqp091,), "asks_for down", NONE),
    ((amqp091,), "leaves_while_blocked", NONE),
    ((slow_consumer,), "times_out", NONE),
    ((*TRANSACTED, mqtt, zeromq), "is_closed_by_operator", NONE),
]
# These need the third node for a majority.
NODE_CASES = [((amqp091,), "its_node_stops", NONE), ((amqp091,), "its_node_dies", NONE)]
MQTT_QUEUE = "mqtt-subscription-cqos1"
QUEUES = {mqtt: [MQTT_QUEUE], slow_consumer: ["quorum"]}


def failed_messages(group, channel, protocol, queue, action):
    for body in ALL:
        channel.publish("", queue, body, delivery_mode=2)
    channel.confirm()
    one = protocol(group, queue)
    name, *arguments = action.split()
    getattr(one, name)(*arguments)
    poll(f"all are back in {queue} after {protocol.__name__} {action}",
         lambda: channel.count(queue)[1] == 0 and channel.count("dead")[0] + channel.count(queue)[0] == len(ALL), WITHIN)
    one.drop()
    if not one.node.is_running():
        one.node.restart()
    channel.call("queue.purge", queue=queue)
    return sorted(channel.get("dead", no_ack=True).body for _ in range(channel.count("dead")[0]))


def wrong_cases(group, channel, cases):
    return [(protocol.__name__, action, queue, failed) for protocols, action, expected in cases for protocol in protocols
            for queue in QUEUES.get(protocol, ["quorum", "classic"])
            if (failed := failed_messages(group, channel, protocol, queue, action)) != expected]


def test_only_what_a_message_may_have_caused_counts_against_it(t):
    """The queues are on the first node, and the clients on the second."""
    group = cluster(t, down_after=2, start=False, one_replica=".*")
    group.zmtp_ports = {"quorum": free_port(), "classic": free_port()}
    group[1].options = [*group[1].options, *(f"--zmtp=127.0.0.1:{port}?queue={queue}" for queue, port in group.zmtp_ports.items())]
    group.start()
    channel = group[0].connect().channel()
    channel.call("confirm.select")
    channel.queue("dead", durable=True)
    channel.queue("full", durable=True, arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
    for kind in ("quorum", "classic"):
        channel.queue(kind, durable=True, arguments={"x-queue-type": kind, **{f"x-{key}": value for key, value in RULES.items()}})
    group[2].connect().channel().queue("down", durable=True)
    group[0].api("PUT", "policies/%2F/mqtt", {"pattern": "^mqtt-sub", "definition": RULES}, 201)
    lead_from(group, "quorum", group[0])
    wrong = wrong_cases(group, channel, NODE_CASES)
    subscriber = mqtt.resume(group[1])
    subscriber.subscribe("#")
    subscriber.disconnect()
    lead_from(group, MQTT_QUEUE, group[0])
    group[2].terminate(WITHIN)
    group[1].wait_down(group[2])
    equal(wrong + wrong_cases(group, channel, CASES), [])
