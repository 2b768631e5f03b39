"""Retention does not count the time in which a node was stopped: docs/reference/clocks.md."""
import re

from clocks import HOUR, clocks
from harness import equal, poll, require
from kafka_raw import DEADLINE, EARLIEST
from kafka_stage import one_node
from management import door
from mqtt_stage import stage

DAY = 24 * HOUR


class hoard:
    """A node with a topic, a stream, an MQTT session and an entry in the trash. Each is kept for a day."""

    def __init__(self, t):
        self.kafka = one_node(t, start=False)
        self.node = self.kafka.node
        self.moved = clocks(t, self.node)
        self.node.start()
        self.mqtt, self.api = stage(t, [self.node]), lambda *call: door(self.node).ask(*call)
        t.on_exit(self.mqtt.close)
        self.kafka.topic("payments", configs={"retention.ms": DAY, "segment.ms": 2000})  # The second makes the cleaner run often.
        self.kafka.produce("payments", [b"a", b"b", b"c"])
        self.kafka.commit("billing", "payments", 1)
        self.mqtt.persistent(session_expiry=DAY // 1000).subscribe("orders").disconnect()
        with self.node.connect() as connection:
            channel = connection.channel()
            channel.call("confirm.select")
            for name, age in (("stream", "1D"), ("tail", "1s")):
                channel.queue(name, durable=True, arguments={"x-queue-type": "stream", "x-max-age": age, "x-stream-max-segment-size-bytes": 1})
            channel.queue("emptied", durable=True)
            for name in ("stream", "stream", "stream", "emptied"):
                channel.publish("", name, b"x", delivery_mode=2)
            channel.confirm()
        self.api("POST", "queues/%2F/emptied/empty", {})

    def length(self, queue):
        with self.node.connect() as connection:
            return connection.channel().count(queue)[0]

    def left(self):
        """Counts the records, the stream's messages, the sessions and the entries of the trash."""
        return [3 - self.kafka.offset("payments", EARLIEST), self.length("stream"), len(self.mqtt.queues("mqtt-subscription-")),
                len(self.api("GET", "bin"))]

    def see_retention_run(self):
        """Waits until what is kept only for a second has gone."""
        topic = self.kafka.topic(configs={"retention.ms": 1000})
        self.kafka.produce(topic, [b"brief"])
        session = self.mqtt.persistent(session_expiry=1)
        session.disconnect()
        with self.node.connect() as connection:
            channel = connection.channel()
            channel.call("confirm.select")
            for _ in range(2):
                channel.publish("", "tail", b"x", delivery_mode=2)
            channel.confirm()
        poll("retention goes on", lambda: self.kafka.offset(topic, EARLIEST) == 1 and self.length("tail") == 1
             and not self.mqtt.queues("mqtt-subscription-" + session.id), DEADLINE, 0.1)


def check_a_wrong_start(t, stop):
    kept = hoard(t)
    kept.moved.change(sleep=12 * HOUR)
    equal(kept.node.terminate()[0], 0)
    for change in (30 * DAY, -30 * DAY):
        kept.moved.change(by=change)
        kept.node.start()
        kept.see_retention_run()
        equal(kept.left(), [3, 3, 1, 1], f"after the clock was set by {change // DAY} days")
        stop(kept.node)
    kept.node.start()
    kept.moved.change(sleep=11 * HOUR)
    kept.see_retention_run()
    equal(kept.left(), [3, 3, 1, 1], "after 23 hours of running")
    kept.moved.change(sleep=HOUR + 60_000)
    poll("a day of running ends all four", lambda: kept.left() == [0, 1, 0, 0], DEADLINE, 0.1)
    equal(kept.kafka.committed("billing", "payments"), 1)


def test_a_start_with_a_wrong_clock_erases_nothing_and_retention_goes_on(t):
    check_a_wrong_start(t, lambda node: node.terminate())


def test_the_same_holds_if_the_node_is_killed(t):
    check_a_wrong_start(t, lambda node: node.kill())


def test_a_young_node_that_crashed_or_whose_clock_jumps_erases_nothing(t):
    kept = hoard(t)
    kept.node.kill()
    kept.moved.change(by=30 * DAY)
    kept.node.start()
    kept.moved.change(by=30 * DAY)
    kept.see_retention_run()
    equal((kept.left(), kept.kafka.committed("billing", "payments")), ([3, 3, 1, 1], 1))


def test_sessions_and_offsets_outlast_a_long_absence(t):
    kafka = one_node(t, start=False)
    moved = clocks(t, kafka.node)
    kafka.node.start()
    kafka.commit("billing", kafka.topic("payments"), 0)
    s = stage(t, [kafka.node])
    t.on_exit(s.close)
    sessions = [s.persistent(4), s.persistent(5, session_expiry=60 * DAY // 1000)]
    equal(sessions[1].connack.properties.get("session_expiry"), None, "the server's limit")
    for each in sessions:
        each.subscribe("orders").disconnect()
    s.connect().publish("orders", "x" * 1000)

    def absent():
        moved.change(sleep=DAY)
        return {each["path"]: each["reason"] for each in s.api("GET", "problems") if each["code"] == "session_absent"}
    moved.change(sleep=30 * DAY)
    poll("both sessions are listed", lambda: len(absent()) == 2, DEADLINE, 0.5)
    reasons = absent()
    for each in sessions:
        require(re.search(r"1 message waits, with 10\d\d bytes", reasons[f"mqtt-subscription-{each.id}qos1"]), reasons)
        s.resume(each).expect("x" * 1000)
    equal(absent(), {})
    equal(kafka.committed("billing", "payments"), 0)
