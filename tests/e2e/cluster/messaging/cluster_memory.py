"""Back-pressure reaches through a link: neither node grows past its settings, however slow the other end is."""
import socket

from amqp_raw import publish_frames
from behaviours_stage import confirming, open_channel, wait_for
from cluster_harness import cluster
from flow import declare
from harness import equal, require

MIB = 1 << 20
SETTINGS = ["--memory-messages-max", "16MiB", "--memory-publishes-max", "16MiB"]
GROWTH_MAX = 2 * (16 + 16) * MIB  # docs/reference/configuration.md allows twice each setting.
SIZE, COUNT = 50_000, 5000  # Together they are nearly four times as much.


class scales:
    """It remembers by how much each node's own memory has grown at most."""

    def __init__(self, group):
        self.before, self.growth = {node: node.rss_anon() for node in group}, dict.fromkeys(group, 0)

    def weigh(self):
        for node, before in self.before.items():
            self.growth[node] = max(self.growth[node], node.rss_anon() - before)

    def too_heavy(self, t):
        t.note(", ".join(f"{node} grew by {growth // MIB} MiB" for node, growth in self.growth.items()))
        return [node.name for node, growth in self.growth.items() if growth > GROWTH_MAX]


def slow_consumer(t, settings, no_ack):
    """The consumer has no prefetch limit, and reads one message for each fifty that are published; later it reads all."""
    front, home = group = cluster(t, 2, options=settings)
    publisher, consumer = confirming(open_channel(t, front)), open_channel(t, front)
    consumer.consume(declare("work", home, front), no_ack=no_ack)
    memory = scales(group)
    for number in range(COUNT):
        if publisher.published < COUNT:
            for _ in range(50):
                publisher.publish("", "work", (b"%d" % publisher.published).ljust(SIZE), delivery_mode=1 if no_ack else 2)
        message = consumer.wait("basic.deliver")
        equal((int(message.body[:10]), len(message.body)), (number, SIZE))
        if number < COUNT // 50 or number % 20 == 0:
            memory.weigh()
    publisher.confirm()
    return memory.too_heavy(t)


def test_a_slow_consumer_that_holds_all_it_gets(t):
    equal(slow_consumer(t, SETTINGS, no_ack=False), [], "nodes that grew past their settings")


def test_a_slow_consumer_of_transient_messages_without_acknowledgements(t):
    equal(slow_consumer(t, SETTINGS, no_ack=True), [], "nodes that grew past their settings")


def test_the_scales_see_a_node_that_keeps_all_in_memory(t):
    require("mq2" in slow_consumer(t, ["--memory-messages-max", "1GiB"], no_ack=True), "the home's growth was not seen")


def test_a_publisher_waits_for_a_home_that_stands_still(t):
    front, home = group = cluster(t, 2, options=SETTINGS, down_after=60)
    frames = publish_frames("", declare("work", home, front), bytes(SIZE), {"delivery_mode": 2})
    publisher, memory, sent = open_channel(t, front), scales(group), 0
    home.freeze()
    publisher.owner.sock.settimeout(1)
    try:
        while sent < COUNT * len(frames):
            sent += publisher.owner.sock.send(frames[sent % len(frames):])
        raise AssertionError("the front has taken everything")
    except socket.timeout:
        memory.weigh()
    home.thaw()
    publisher.owner.send_raw(frames[sent % len(frames):])
    wait_for(publisher, "work", sent // len(frames) + 1)
    memory.weigh()
    equal(memory.too_heavy(t), [], "nodes that grew past their settings")
