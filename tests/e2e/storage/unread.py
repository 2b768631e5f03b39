"""A node with a large store serves at once, and reads its queues meanwhile. A damaged one stops alone."""
import json
import os

from cluster_harness import member
from harness import closes, equal, poll, require

LATER = ["--store-read-at-start-max", "0"]
SLOW = {"POSTHORN_FAULT": "slow_start"}  # Each slice of a queue takes a tenth of a second.


def api(node, *arguments, **named):
    return member.api(node, *arguments, **named)


def command(t, node, *words):
    return t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", *words)


def fill(channel, queue, bodies, **arguments):
    channel.queue(queue, durable=True, arguments=arguments)
    for body in bodies:
        channel.publish("", queue, body, delivery_mode=2)
    channel.confirm()


def confirming(node):
    channel = node.connect().channel()
    channel.call("confirm.select")
    return channel


def unread_count(node):
    return int(next(line for line in node.http_get("/metrics")[1].splitlines() if line.startswith("posthorn_queues_unread")).split()[-1])


def behind_many_queues(t):
    """Gives a node whose first queues take a minute to read when it is slow, and a channel to it."""
    node = t.node(faulty=True, options=LATER)
    channel = confirming(node)
    for number in range(600):
        channel.send("queue.declare", queue=f"idle-{number}", durable=True, nowait=True)
    return node, channel


def test_a_queue_that_is_wanted_is_read_before_the_others(t):
    node, channel = behind_many_queues(t)
    fill(channel, "wanted", ["old"])
    fill(channel, "other", ["a", "b"])
    node.terminate()
    node.environment = SLOW
    node.start()
    channel = confirming(node)
    channel.publish("", "wanted", "new", delivery_mode=2)
    channel.confirm()
    equal([channel.get("wanted", no_ack=True).body for _ in range(2)], [b"old", b"new"])
    require(unread_count(node) > 0, "the others are still unread")
    listed = api(node, "GET", "queues/%2F/other")
    equal((listed["state"], listed["messages"]), ("starting", None))
    row = next(line for line in command(t, node, "list", "queues").stdout.splitlines() if "other" in line.split())
    equal(row.split()[-5:], ["starting", "-", "-", "-", "-"])
    equal(channel.call("queue.delete", queue="other").message_count, 2)


def test_an_unread_queue_takes_dead_letters_and_outlasts_a_kill_as_it_was(t):
    node, channel = behind_many_queues(t)
    fill(channel, "dead", ["seen", "unseen"])
    fill(channel, "mortal", [], **{"x-max-length": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
    channel.call("basic.get", queue="dead")
    node.terminate()
    node.environment = SLOW
    node.start()
    equal(api(node, "GET", "queues/%2F/dead")["state"], "starting")
    node.kill()
    node.start()
    channel = confirming(node)
    channel.publish("", "mortal", "letter", delivery_mode=2)
    channel.confirm()
    got = [channel.get("dead", no_ack=True) for _ in range(3)]
    equal([(each.body, each.redelivered) for each in got], [(b"seen", True), (b"unseen", False), (b"letter", False)])


def test_all_queues_are_read_by_themselves_and_transient_messages_go(t):
    node = t.node(options=[*LATER, "--memory-messages-max", "1MiB"])
    channel = confirming(node)
    fill(channel, "log", ["0", "1"], **{"x-queue-type": "stream"})
    fill(channel, "mixed", [])
    for number in range(4000):
        channel.publish("", "mixed", bytes(1000), delivery_mode=2 if number % 4 == 0 else 1)
    channel.confirm()
    node.kill()
    require(json.loads(t.posthorn("--json", "verify", node.data_dir).stdout)["transient"] > 0, "transient messages were stored")
    node.start()
    poll("all queues are read", lambda: unread_count(node) == 0)
    poll("their lengths are shown", lambda: [(each["state"], each["messages"]) for each in api(node, "GET", "queues")]
         == [("running", 2), ("running", 1000)])
    node.terminate()
    equal(json.loads(t.posthorn("--json", "verify", node.data_dir).stdout)["transient"], 0)


def test_a_damaged_queue_stops_alone_and_can_be_deleted(t):
    node = t.node(options=LATER)
    channel = confirming(node)
    fill(channel, "broken", ["first", "this body will rot"])
    fill(channel, "sound", ["whole"])
    node.terminate()
    with open(os.path.join(node.data_dir, "data.mdb"), "r+b") as store:
        content = store.read().replace(b"will rot", b"is wrong")
        store.seek(0)
        store.write(content)
    node.start()
    channel = confirming(node)
    equal(channel.get("sound").body, b"whole")
    channel.publish("", "broken", "more", delivery_mode=2)
    equal(channel.wait("basic.ack", "basic.nack").name, "basic.nack")
    for request in (lambda it: it.get("broken"), lambda it: it.consume("broken"), lambda it: it.call("queue.delete", queue="broken", if_empty=True)):
        with closes(406, "PRECONDITION_FAILED - queue 'broken' in vhost '/' is damaged in the store, and has stopped: message 2: …"):
            request(confirming(node))
    equal(api(node, "GET", "queues/%2F/broken")["state"], "damaged")
    problems = api(node, "GET", "problems")
    equal([(each["code"], each["path"]) for each in problems], [("damaged", "broken")])
    require(node.healthy(), "the node is healthy")
    remedy = command(t, node, *problems[0]["remedy"].split("posthorn ")[1].split())
    equal(remedy.returncode, 0, remedy.stderr)
    poll("the problem is gone", lambda: not api(node, "GET", "problems"))
    fill(confirming(node), "broken", ["anew"])
    equal(node.terminate()[0], 0)
