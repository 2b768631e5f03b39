"""A start does not read the messages of a large stream. --rounds multiplies its size."""
import time

from cluster_catch_up import bodies
from cluster_damage import damage_body, stop
from cluster_standby import STREAM
from harness import equal, poll, require
from pairs import own_problems
from unread import LATER, api, confirming, fill

SIZE = 24  # In MiB.
MARKED = b"this body will rot"


def read_from(node, offset):
    channel = node.connect().channel()
    channel.call("basic.qos", prefetch_count=1)
    channel.consume("log", arguments={"x-stream-offset": offset})
    return channel


def fill_and_stop(node, size):
    fill(confirming(node), "log", [*bodies(0, 2), MARKED, *bodies(2, size - 2), b"last"], **STREAM)
    stop(node)


def start_and_read_last(t, node, size):
    began = time.monotonic()
    node.start()
    equal(read_from(node, "last").deliveries(1)[0].body, b"last")
    t.note(f"the last message of {size} MiB came {time.monotonic() - began:.2f} s after the start")
    equal(api(node, "GET", "queues/%2F/log")["messages"], 2 * size + 2)


def test_damage_is_not_read_by_a_start_and_later_stops_only_its_stream(t):
    """[kafka 19]"""
    node, size = t.node(options=LATER), SIZE * t.rounds(1)
    fill_and_stop(node, size)
    damage_body(node, MARKED)
    start_and_read_last(t, node, size)
    equal(own_problems(api(node, "GET", "problems")), [])
    reader = read_from(node, 4)
    problems = poll("the stream has stopped", lambda: [each for each in api(node, "GET", "problems") if "the store has lost" in str(each)])
    require("log" in problems[0]["path"], f"{problems} names the stream")
    reader.wait("basic.cancel")
    fill(confirming(node), "other", [b"sound"])
    stop(node)


def test_an_upgrade_does_not_read_the_stream(t, older):
    node = t.node(start=False, options=LATER)
    node.binary = older.program
    node.start()
    fill_and_stop(node, SIZE)
    damage_body(node, MARKED)
    node.binary = t.suite.posthornd
    start_and_read_last(t, node, SIZE)
