"""Selectors, browsing and scheduled delivery over AMQP 0-9-1 (docs/broker/selectors.md)."""
import contextlib
import os
import time

import pika

import amqp_raw
from behaviours_stage import get_soon, open_channel
from examples import program, running
from harness import closes, equal, poll, require

WITHIN = 60
AN_HOUR = 3_600_000


class client:
    """A pika channel with confirms. Each message has a number, as its body and as its header n."""

    def __init__(self, t, node):
        self.connection = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", node.port))
        t.on_exit(self.close)
        self.channel, self.cancels = self.connection.channel(), []
        self.channel.confirm_delivery()
        self.channel.add_on_cancel_callback(self.cancels.append)

    def close(self):
        with contextlib.suppress(pika.exceptions.AMQPError):
            self.connection.close()

    def send(self, exchange, key, number, delay=None):
        headers = {"n": number} if delay is None else {"n": number, "x-scheduled-delay": delay}
        self.channel.basic_publish(exchange, key, b"%d" % number, pika.BasicProperties(delivery_mode=2, headers=headers))

    def consume(self, queue, selector="", acks=True, **arguments):
        """Returns the list to which the numbers of the deliveries are appended."""
        numbers = []

        def on_message(channel, method, _, body):
            numbers.append(int(body))
            if acks:
                channel.basic_ack(method.delivery_tag)
        self.channel.basic_consume(queue, on_message, auto_ack="x-browse" in arguments, arguments={"x-selector": selector, **arguments})
        return numbers

    def wait(self, what, condition):
        poll(what, lambda: self.connection.process_data_events(0.02) or condition(), WITHIN, 0)

    def expect(self, numbers, expected):
        self.wait(f"{len(expected)} deliveries", lambda: len(numbers) >= len(expected))
        equal(numbers, list(expected))

    def browse(self, queue, selector="", meanwhile=lambda: None):
        self.cancels.clear()
        numbers = self.consume(queue, selector, acks=False, **{"x-browse": True})
        meanwhile()
        self.wait("the browser's end", lambda: self.cancels)
        return numbers


def fill(node, queue, numbers, kind="classic", size=0):
    with node.connect() as connection:
        channel = connection.channel()
        channel.queue(queue, durable=True, arguments={"x-queue-type": kind})
        channel.call("confirm.select")
        for number in numbers:
            channel.publish("", queue, b"%-*d" % (size, number), delivery_mode=2, headers={"n": number})
        channel.confirm(timeout=WITHIN)


def counted(node, name):
    """The sum over all processes that stand for the node."""
    return sum(float(line.split()[1]) for each in getattr(node, "all", [node]) for line in each.http_get("/metrics", 30)[1].split("\n")
               if line.startswith(f"posthorn_messages_{name}_total"))


def test_selectors_and_browsers_read_a_backlog_from_disk(t):
    node = t.node()
    for kind in ("classic", "quorum", "stream"):
        fill(node, kind, range(2500), kind)
    node.kill()
    node.start()
    user = client(t, node)
    user.channel.basic_qos(prefetch_count=50)
    for kind in ("classic", "quorum", "stream"):
        start = {"x-stream-offset": "first"} if kind == "stream" else {}
        late = user.consume(kind, "n >= 2400", **start)
        user.expect(late, range(2400, 2500))
        user.expect(user.consume(kind, "n < 2400 AND n % 2 = 1", **start), range(1, 2400, 2))
        user.send("", kind, 2500)
        user.expect(late, range(2400, 2501))
        if kind != "stream":
            equal(user.browse(kind), list(range(0, 2400, 2)))
            user.expect(user.consume(kind), range(0, 2400, 2))
    equal(counted(node, "browsed"), 2400)
    require(counted(node, "scanned") >= 7500, "the scans are counted")


def test_a_requeued_message_reaches_a_selector_that_has_passed_it(t):
    node = t.shared_node()
    for kind in ("classic", "quorum"):
        queue, first, second = t.unique(kind), client(t, node), client(t, node)
        fill(node, queue, range(6), kind)
        first.expect(first.consume(queue, "n IN (1, 2)", acks=False), [1, 2])
        second.channel.basic_qos(prefetch_count=1, global_qos=True)
        odd = second.consume(queue, "n % 2 = 1")
        second.expect(odd, [3, 5])
        equal(second.browse(queue), [0, 4], "a browser skips unacked messages")
        first.close()
        second.expect(odd, [3, 5, 1])
        equal(second.browse(queue, "n > 0"), [2, 4])


def test_a_browser_leaves_no_trace(t):
    user, queue = client(t, t.shared_node()), t.unique("q")
    user.channel.queue_declare(queue, durable=True, auto_delete=True)
    equal(user.browse(queue), [])
    user.send("", queue, 1)
    equal(user.browse(queue), [1])
    equal(user.channel.basic_get(queue)[0].redelivered, False)


def test_invalid_selections_are_refused(t):
    queue = t.unique("q")
    open_channel(t).queue(queue, durable=True)
    for name, value, why in (("x-selector", "n =", "invalid selector: expected a value at byte 4"), ("x-selector", 7, "expected longstr…"),
                             ("x-selector", "n" * 4097, "invalid selector: it has 4097 bytes…"), ("x-browse", "yes", "expected bool…"),
                             ("x-browse", True, "a browser does not acknowledge…")):
        with closes(406, f"PRECONDITION_FAILED - invalid arg '{name}' for queue '{queue}' in vhost '/': {why}"):
            open_channel(t).consume(queue, arguments={name: value})
    with closes(406, "PRECONDITION_FAILED - invalid arg 'x-selector' for a binding…"):
        open_channel(t).bind(queue, "amq.topic", "#", **{"x-selector": "n ="})


def test_selecting_bindings_and_scheduled_messages_survive_a_kill(t):
    node = t.node()
    user = client(t, node)
    user.channel.queue_declare("q", durable=True)
    user.channel.queue_bind("q", "amq.topic", "a.#", arguments={"x-selector": "n % 2 = 1"})
    for number, delay in ((1, None), (2, None), (3, AN_HOUR), (4, 500), (5, "500")):
        user.send("amq.topic", "a.b", number, delay)
    user.send("", "q", 6, 500)
    equal(counted(node, "scheduled"), 4)
    node.kill()
    node.start()
    user = client(t, node)
    numbers = user.consume("q")
    user.expect(numbers, [1, 5, 6])
    user.send("amq.topic", "a.b", 8)
    user.send("amq.topic", "a.b", 9)
    user.expect(numbers, [1, 5, 6, 9])
    done = t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", "delayed", "cancel", "posthorn.scheduled", "--all", "--yes")
    equal(done.stdout, "1 message was cancelled\n", done.stderr)


def test_scheduled_publishes_keep_their_order_while_the_scheduler_is_created(t):
    channel = open_channel(t, t.node())
    channel.queue("q", durable=True)
    channel.exchange("later", "x-delayed-message", arguments={"x-delayed-type": "fanout"})
    channel.bind("q", "later")
    channel.consume("q", no_ack=True)
    channel.call("tx.select")
    for exchange, wait in (("", 0.1), ("later", 0.3)):
        sent = time.monotonic()
        for number in range(300):
            channel.publish(exchange, "q", b"%d" % number, headers={"x-scheduled-delay": 100, "x-delay": 200})
        channel.call("tx.commit")
        arrived = channel.deliveries(300)
        require(time.monotonic() - sent >= wait - 0.002, "never early")
        equal([int(each.body) for each in arrived], list(range(300)))
        equal(arrived[0].properties["headers"]["x-scheduled-delay"].value, -100)
        channel.call("exchange.delete", exchange="posthorn.scheduled")
    channel.exchange("posthorn.scheduled", "fanout")
    with closes(406, "PRECONDITION_FAILED - scheduled delivery needs the name of exchange…"):
        channel.publish("", "q", b"", headers={"x-scheduled-delay": 1})
        channel.call("tx.commit")


def test_a_scheduled_message_reaches_an_actor_after_a_restart(t):
    def start():
        host = running(t, program(t, "chat"), "--data", os.path.join(t.directory, "chat"), "--port", 0)
        host.wait_for("amqp://")
        return host, amqp_raw.connection(int(host.output().strip().rpartition(":")[2])).open().channel()
    host, channel = start()
    channel.queue("answers", durable=True)
    channel.call("confirm.select")
    channel.publish("", "member/eve", b"{}", type="AskScreen", content_type="application/json", reply_to="answers", correlation_id="1",
                    delivery_mode=2, headers={"x-scheduled-delay": 50})
    channel.confirm()
    host.kill()
    equal(get_soon(start()[1], "answers", timeout=WITHIN).properties["correlation_id"], "1")
