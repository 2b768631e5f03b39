"""Clocks that are set, and machines that sleep: a layer under the node moves its clocks. See tests/clockshift/clockshift.cpp."""
import mmap
import os
import struct
import time

from harness import equal, poll, require

HOUR = 3_600_000
DISTANT_CRON = f"0 0 1 {(time.gmtime().tm_mon + 5) % 12 + 1} *"  # It is not due for months, whenever a test runs.


class clocks:
    """The clocks that a node sees. Times are in milliseconds."""

    def __init__(self, t, node):
        self.set, self.slept = 0, 0
        self.path = os.path.join(node.directory, "clocks")
        with open(self.path, "wb") as file:
            file.write(bytes(16))
        with open(self.path, "r+b") as file:
            self.shared = mmap.mmap(file.fileno(), 16)
        node.environment.update({"LD_PRELOAD": t.suite.clockshift(), "POSTHORN_CLOCKS": self.path})

    def change(self, by=0, sleep=0):
        self.set += by
        self.slept += sleep
        self.shared[:] = struct.pack("=qq", self.set, self.slept)


def stage(t):
    """A node whose clocks can be moved; `letters` keeps a message for an hour, and what has expired goes to `late`."""
    node = t.node(start=False)
    moved = clocks(t, node)
    node.start()
    channel = node.connect().channel()
    channel.call("confirm.select")
    channel.queue("late", durable=True)
    channel.queue("letters", durable=True, arguments={
        "x-message-ttl": HOUR, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "late"})
    channel.exchange("later", "x-delayed-message", durable=True, arguments={"x-delayed-type": "fanout"})
    channel.queue("woken", durable=True)
    channel.bind("woken", "later")
    return node, moved, channel


def write(channel, count=1):
    for _ in range(count):
        channel.publish("", "letters", "dear", delivery_mode=2)
        channel.publish("later", "", "dear", delivery_mode=2, headers={"x-delay": HOUR})
    channel.confirm()


def counts(channel):
    return [channel.count(name)[0] for name in ("letters", "late", "woken")]


def test_a_clock_that_is_set_ends_no_duration(t):
    node, moved, channel = stage(t)
    write(channel)
    moved.change(by=24 * HOUR)
    write(channel)
    equal(counts(channel), [2, 0, 0], "nothing is early after a clock was set forward")
    poll("the node has noticed", lambda: "the wall clock was set forward by 86400 s" in node.log_tail(100))
    # Nor after a restart: it was down for a moment.
    equal(node.terminate()[0], 0)
    node.start()
    channel = node.connect().channel()
    channel.call("confirm.select")
    write(channel)
    equal(counts(channel), [3, 0, 0], "nothing is early after a restart")
    moved.change(by=-48 * HOUR)
    poll("the node has noticed", lambda: "the wall clock was set back by 172800 s" in node.log_tail(100))
    moved.change(sleep=HOUR + 1000)
    poll("nothing is late after a clock was set back", lambda: counts(channel) == [0, 3, 3], 10)


def test_what_fell_due_while_the_machine_slept_comes_when_it_wakes(t):
    _, moved, channel = stage(t)
    write(channel, 3)
    moved.change(sleep=HOUR // 2)
    write(channel)
    equal(counts(channel), [4, 0, 0])
    moved.change(sleep=HOUR // 2 + 1000)
    poll("three letters have expired, and three were woken", lambda: counts(channel) == [1, 3, 3], 10)


def test_the_time_that_a_node_was_down_counts(t):
    node, moved, channel = stage(t)
    write(channel)
    node.kill()
    moved.change(sleep=HOUR + 1000)  # the wall clock goes on, whatever the machine does
    node.start()
    channel = node.connect().channel()
    poll("the letter has expired, and the other was woken", lambda: counts(channel) == [0, 1, 1], 10)
    require(node.healthy(), "the node goes on")
