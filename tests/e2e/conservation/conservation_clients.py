"""The clients of the test of conservation, each protocol behind the same interface. All messages are persistent.

A publisher yields `send(body)`, which returns whether the node has confirmed. A consumer yields `take()`, which returns a body and
`settle(verdict)`. Leaving its block by an exception drops the connection, as a crash does.
"""
import contextlib
import functools

import amqp10_raw
import amqp_raw
import kafka_raw
import mqtt_raw
import rabbitmq_peer
import stomp_clients
import transacted_clients
import zmtp_wire
from conservation_plan import AMQP091, AMQP10, DAY, HTTP, KAFKA, MQTT, STOMP, TRANSACTIONS, ZEROMQ
from harness import require

KEPT = "amq.kept"
SESSIONS = dict(zip(TRANSACTIONS, transacted_clients.PROTOCOLS))


def milliseconds(seconds):
    return seconds and round(seconds * 1000)


def _delay(step):
    return {"x-delay" if step.to.kind == "x-delayed-message" else "x-scheduled-delay": milliseconds(step.delay)} if step.delay else {}


def _expiration(step):
    return {"expiration": str(milliseconds(step.expiry))} if step.expiry else {}


def _stomp_frame(command, headers, body=b""):
    return "\n".join([command, *(f"{name}:{value}" for name, value in headers.items())]).encode() + b"\n\n" + body + b"\0"


@contextlib.contextmanager
def _amqp091_publisher(node, step):
    def send(body):
        channel.publish(step.to.exchange, step.to.key, body, step.is_mandatory, delivery_mode=2, headers=_delay(step), **_expiration(step))
        answer = channel.wait("basic.return", "basic.ack", "basic.nack")
        if answer.name == "basic.return":
            channel.wait("basic.ack", "basic.nack")
        return answer.name == "basic.ack"
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")
        yield send


@contextlib.contextmanager
def _amqp10_publisher(node, step):
    connection = amqp10_raw.connect(node.port)
    with connection.sock:
        sender = connection.session().sender(f"/exchanges/{step.to.exchange}/{step.to.key}" if step.to.exchange else f"/queues/{step.to.key}")
        yield lambda body: sender.send(body, header={"durable": True}).kind == "accepted"


@contextlib.contextmanager
def _mqtt_publisher(node, step):
    with mqtt_raw.tcp(node.port) as sock:
        client = mqtt_raw.client(sock)
        require(client.connect("") == 0, "the node has refused the MQTT client")
        yield lambda body: client.try_publish(step.to.key, body, qos=1 + int(body) % 2) < 0x80


@contextlib.contextmanager
def _stomp_publisher(node, step):
    destination = f"/exchange/{step.to.exchange}/{step.to.key}" if step.to.exchange else f"/amq/queue/{step.to.key}"
    headers = {"destination": destination, "persistent": "true", "receipt": "r", **_delay(step), **_expiration(step)}
    with contextlib.closing(stomp_clients.wire(node.port)) as line:
        line.connect()
        yield lambda body: bool(line.write(_stomp_frame("SEND", headers, body)).expect("RECEIPT"))


@contextlib.contextmanager
def _kafka_publisher(node, step):
    def send(body):
        error = client.produce(step.to.exchange, [body]).error
        require(not error, f"Kafka's error {error}")  # The next attempt goes to another node, which may lead the partition.
        return True
    with kafka_raw.client(node.ports["kafka"]) as client:
        yield send


def _zeromq_message(line):
    while isinstance(got := line.read(), tuple):
        require(got[0] == b"PING", f"the node has sent {got}")
    return got


@contextlib.contextmanager
def _zeromq_publisher(node, step):
    with contextlib.closing(zmtp_wire.opened(node.ports["zmtp"], "REQ", queue=step.to.key, confirm="true")) as line:
        yield lambda body: _zeromq_message(line.write(zmtp_wire.message(b"", body))) == [b"", b"OK"]


@contextlib.contextmanager
def _http_publisher(node, step):
    fields = {"routing_key": step.to.key, "payload_encoding": "string", "properties": {"delivery_mode": 2, "headers": _delay(step), **_expiration(step)}}
    path = f"exchanges/%2F/{step.to.exchange or 'amq.default'}/publish"
    yield lambda body: rabbitmq_peer.request(node.http_port, "POST", path, {**fields, "payload": body.decode()})["routed"]


@contextlib.contextmanager
def _transacted_publisher(node, step):
    def send(body):
        session.begin()
        session.publish(step.to.key, body)
        session.send_commit()
        outcome = session.outcome()
        require(outcome == transacted_clients.COMMITTED, f"the commit is {outcome}")
        return True
    with contextlib.closing(SESSIONS[step.protocol](node)) as session:
        yield send


def publisher(node, step):
    return {AMQP091: _amqp091_publisher, AMQP10: _amqp10_publisher, MQTT: _mqtt_publisher, STOMP: _stomp_publisher, KAFKA: _kafka_publisher,
            ZEROMQ: _zeromq_publisher, HTTP: _http_publisher}.get(step.protocol, _transacted_publisher)(node, step)


@contextlib.contextmanager
def _amqp091_consumer(node, step, silence):
    def settle(tag, verdict):
        method, fields = {"ack": ("basic.ack", {}), "reject": ("basic.reject", {}), "release": ("basic.nack", {"requeue": True})}[verdict]
        channel.send(method, delivery_tag=tag, **fields)

    def take():
        got = channel.wait("basic.deliver", timeout=silence)
        return got.body, functools.partial(settle, got.delivery_tag)
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("basic.qos", prefetch_count=step.prefetch)
        channel.consume(step.queue)
        yield take


@contextlib.contextmanager
def _amqp10_consumer(node, step, silence):
    def take():
        got = receiver.flow(step.prefetch).one()
        return got.body, lambda verdict: got.settle({"ack": "accepted", "reject": "rejected", "release": "released"}[verdict])
    connection = amqp10_raw.connect(node.port)
    with connection.sock:
        receiver = connection.session().receiver(f"/queues/{step.queue}")
        connection.sock.settimeout(silence)
        yield take
        connection.close()


@contextlib.contextmanager
def _stomp_consumer(node, step, silence):
    def take():
        got = line.expect("MESSAGE")
        return got.body, lambda verdict: line.write(_stomp_frame("ACK" if verdict == "ack" else "NACK", {"id": got.headers["ack"]}))
    with contextlib.closing(stomp_clients.wire(node.port)) as line:
        line.connect().write(_stomp_frame("SUBSCRIBE", {"id": "s", "destination": f"/amq/queue/{step.queue}", "ack": "client-individual",
                                                        "prefetch-count": step.prefetch}))
        line.sock.settimeout(silence)
        yield take
        line.write(_stomp_frame("DISCONNECT", {"receipt": "r"}))
        while line.read().cmd == "MESSAGE":
            pass


@contextlib.contextmanager
def _zeromq_consumer(node, step, silence):
    def take():
        got = _zeromq_message(line)
        return got[-1], lambda _: line.write(zmtp_wire.message(*got[:2], b""))
    with contextlib.closing(zmtp_wire.opened(node.ports["zmtp"], "REP", queue=step.queue, confirm="true")) as line:
        line.sock.settimeout(silence)
        yield take


def consumer(node, step, silence):
    """It gives up after `silence` seconds without a message."""
    return {AMQP091: _amqp091_consumer, AMQP10: _amqp10_consumer, STOMP: _stomp_consumer, ZEROMQ: _zeromq_consumer}[step.protocol](node, step, silence)


def mqtt_session(node, queue):
    """Connects to a persistent session. The queue's name is the client's id and its topic. A session of 3.1.1 asks to last for ever."""
    client = mqtt_raw.client(mqtt_raw.tcp(node.port), 5 if queue.by_policy else 4)
    require(client.connect(queue.name, clean=False, session_expiry=7 * DAY) == 0, "the node has refused the MQTT client")
    return client


def stream_name(queue):
    return f"{queue.name}-0" if queue.kind == "topic" else queue.name


class reader:
    """Empties all queues at the end, and reads the logs. It stays connected, because messages may still be on their way."""

    def __init__(self, node, queues):
        self.connection = node.connect()
        self.wanted = {KEPT: (KEPT, {})} | {each.name: (stream_name(each), {"x-stream-offset": "first"} if each.is_log else {})
                                            for each in queues if each.kind != "session"}
        self.channels = {}
        self.sessions = [mqtt_session(node, each) for each in queues if each.kind == "session"]

    def close(self):
        for each in (self.connection, *self.sessions):
            each.drop()

    def _subscribe(self):
        for number, (name, (source, arguments)) in enumerate(self.wanted.items(), 1):
            if name in self.channels:
                continue
            with contextlib.suppress(amqp_raw.closed):  # The queue does not exist yet.
                channel = self.connection.channel(number)
                channel.call("basic.qos", prefetch_count=1000)
                channel.consume(source, arguments=arguments)
                self.channels[name] = channel

    def read(self):
        """Yields what has arrived: the name of the queue, the body, and the headers."""
        self._subscribe()
        with contextlib.suppress(TimeoutError):
            while True:
                self.connection.pump(0.1)
        for name, channel in self.channels.items():
            inbox = self.connection.inbox[channel.id]
            while inbox:
                got = inbox.popleft()
                require(got.name == "basic.deliver", f"the reader of {name} got {got}")
                yield name, got.body, got.properties.get("headers", {})
                channel.send("basic.ack", delivery_tag=got.delivery_tag)
        for client in self.sessions:
            with contextlib.suppress(TimeoutError):
                while got := client.wait("publish", timeout=0.05):
                    yield client.id, got.payload, {}
                    client.complete(got)
