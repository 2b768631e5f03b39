"""The content of a stored node: put into one of each format when the format is new, and looked for by every program after it.

Only add to it, with the first format that knows the new thing: the stores that are there stay as they are.
"""
import json
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "e2e"))
from amqp_raw import typed  # noqa: E402
from harness import equal, require  # noqa: E402

FOR_EVER = 2**62  # milliseconds that a delayed message waits
LARGE = "".join(f"{n:07d} " for n in range(3000)).encode()  # goes on in parts

DEFINITIONS = {
    "users": [{"name": "guest", "password": "guest", "tags": ["administrator"]},
              {"name": "anna", "password": "of the first format", "tags": ["monitoring", "shop"]}],
    "vhosts": [{"name": "/"},
               {"name": "shop", "metadata": {"description": "orders", "tags": ["a"], "default_queue_type": "quorum"}}],
    "permissions": [{"user": "guest", "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"},
                    {"user": "guest", "vhost": "shop", "configure": ".*", "write": ".*", "read": ".*"},
                    {"user": "anna", "vhost": "shop", "configure": "^anna", "write": "", "read": ".*"}],
    "topic_permissions": [{"user": "anna", "vhost": "shop", "exchange": "amq.topic", "write": "^a", "read": "^b"}],
    "parameters": [{"vhost": "shop", "component": "vhost-limits", "name": "limits", "value": {"max-queues": 50}}],
    "global_parameters": [{"name": "cluster_name", "value": "stored"}],
    "policies": [
        {"vhost": "/", "name": "short", "pattern": "^short", "apply-to": "queues", "priority": 3,
         "definition": {"max-length": 2}},
    ],
    "exchanges": [{"name": name, "vhost": "/", "type": kind, "durable": True, "auto_delete": False, "internal": internal,
                   "arguments": arguments} for name, kind, internal, arguments in (
                       ("x.direct", "direct", False, {"alternate-exchange": "x.fanout"}),
                       ("x.fanout", "fanout", False, {}), ("x.topic", "topic", False, {}),
                       ("x.headers", "headers", True, {}), ("x.hash", "x-consistent-hash", False, {"hash-header": "k"}),
                       ("x.modulus", "x-modulus-hash", False, {}), ("x.random", "x-random", False, {}),
                       ("x.recent", "x-recent-history", False, {"x-recent-history-length": 2}),
                       ("x.later", "x-delayed-message", False, {"x-delayed-type": "direct"}),
                       ("x.once", "x-message-deduplication", False,
                        {"x-cache-size": 100, "x-cache-persistence": "disk"}))],
    "queues": [{"name": name, "vhost": "/", "durable": True, "auto_delete": False, "arguments": arguments}
               for name, arguments in (
                   ("classic", {"x-queue-type": "classic", "x-dead-letter-exchange": "x.fanout"}),
                   ("priorities", {"x-queue-type": "classic", "x-max-priority": 5}),
                   ("quorum", {"x-queue-type": "quorum", "x-delivery-limit": 7}),
                   ("stream", {"x-queue-type": "stream", "x-max-length-bytes": 10_000_000}),
                   ("single", {"x-queue-type": "classic", "x-single-active-consumer": True}),
                   ("once", {"x-queue-type": "classic", "x-message-deduplication": True}),
                   ("later", {"x-queue-type": "classic"}), ("passed", {"x-queue-type": "classic"}),
                   ("short.queue", {"x-queue-type": "classic"}), ("empty", {"x-queue-type": "classic"}))],
    "bindings": [{"source": source, "vhost": "/", "destination": to, "destination_type": kind, "routing_key": key,
                  "arguments": arguments} for source, to, kind, key, arguments in (
                      ("x.direct", "classic", "queue", "k", {}), ("x.topic", "x.direct", "exchange", "a.#", {}),
                      ("x.headers", "quorum", "queue", "", {"x-match": "any", "colour": "red"}),
                      ("x.hash", "single", "queue", "3", {}), ("x.later", "later", "queue", "k", {}),
                      ("x.once", "passed", "queue", "", {}))],
}

# These messages are published, in order: exchange, key, body, properties. All are persistent.
MESSAGES = (
    ("", "classic", b"given back", {}),
    ("", "classic", b"plain", {"content_type": "text/plain", "message_id": "m1", "timestamp": 1700000000,
                               "headers": {"text": "\u00e4", "number": typed("I", -5), "list": [typed("I", 1), "two"]}}),
    ("", "classic", b"", {"app_id": "nobody"}), ("", "classic", LARGE, {}),
    ("", "classic", b"expires", {"expiration": "315360000000"}), ("x.topic", "a.b", b"not by k", {}),
    ("", "priorities", b"low", {"priority": 1}), ("", "priorities", b"high", {"priority": 4}),
    ("", "quorum", b"given back", {}), ("", "quorum", b"never delivered", {}),
    ("", "stream", b"offset 0", {}), ("", "stream", b"offset 1", {"headers": {"x-stream-filter-value": "red"}}),
    ("", "single", b"one", {}), ("", "once", b"first", {"headers": {"x-deduplication-header": "same"}}),
    ("x.later", "k", b"much later", {"headers": {"x-delay": FOR_EVER}}),
    ("x.once", "", b"first", {"headers": {"x-deduplication-header": 7}}),
    ("", "short.queue", b"pushed out", {}), ("", "short.queue", b"2", {}), ("", "short.queue", b"3", {}),
)

# The queues then have these: body, whether it was delivered before.
QUEUES = {
    "classic": [(b"given back", True), (b"plain", False), (b"", False), (LARGE, False), (b"expires", False)],
    "priorities": [(b"high", False), (b"low", False)], "quorum": [(b"given back", True), (b"never delivered", False)],
    "single": [(b"one", False)], "once": [(b"first", False)], "later": [], "passed": [(b"first", False)],
    "short.queue": [(b"2", False), (b"3", False)], "empty": [],
}
# After a kill or a change of its leader, a queue marks every message that it may have delivered.
MARKED_QUEUES = {name: [(body, True) for body, _ in messages] for name, messages in QUEUES.items()}

# As `posthorn verify --json` counts it. One of the messages was set aside by an actor.
VERIFIED = {"clean": True, "exchanges": 10, "queues": 10, "bindings": 6, "messages": 18, "actors": 3, "timers": 2,
            "actor_events": 4, "access": 5, "seen": 1, "transient": 0, "buried": 0, "unfinished": 0}

ACTORS = """\
plain/a has 50 in 4 entries
journal/b has 50 in 4 entries
patient/c has 0 in 0 entries
reminder first of /actors/plain/a
reminder second of /actors/plain/a
event 1 of /actors/journal/b
event 2 of /actors/journal/b
event 3 of /actors/journal/b
event 4 of /actors/journal/b
"""


def fill(posthorn, node, directory):
    """Puts everything into a node that runs; `posthorn(*arguments)` is its command line."""
    path = os.path.join(directory, "definitions.json")
    with open(path, "w", encoding="utf-8") as out:
        json.dump(DEFINITIONS, out)
    done = posthorn("definitions", "import", path)
    require(done.returncode == 0, done.stderr)
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")
        for exchange, key, body, properties in MESSAGES:
            channel.publish(exchange, key, body, delivery_mode=2, **properties)
            channel.confirm()
        for queue in ("classic", "quorum"):
            taken = channel.get(queue)
            equal(taken.body, b"given back", queue)
            channel.send("basic.reject", delivery_tag=taken.delivery_tag, requeue=True)


# What the log of a node has that was killed.
LEFT = [b"not acknowledged", b"written last"]


def leave_in_log(node):
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("confirm.select")
        channel.queue("killed", durable=True)
        for body in (b"acknowledged", *LEFT):
            if body == LEFT[-1]:  # its confirm comes behind the acknowledgement
                channel.send("basic.ack", delivery_tag=channel.get("killed").delivery_tag)
                channel.count("killed")  # In one chunk of input, the publish would reach the queue first.
            channel.publish("", "killed", body, delivery_mode=2)
            channel.confirm()


def check_log(node):
    with node.connect() as connection:
        channel = connection.channel()
        equal([channel.get("killed").body for _ in range(channel.count("killed")[0])], LEFT, "what only the log had")


def check_definitions(exported):
    """Everything that was declared is there as it was; a later program may know more of it."""
    for kind, declared in DEFINITIONS.items():
        for wanted in declared:
            known = {key: value for key, value in wanted.items() if key != "password"}
            require(any(known.items() <= each.items() for each in exported[kind]),
                    f"{kind}: {known} is not among {exported[kind]}")


def check(posthorn, node, is_clustered=False, queues=None):
    """Looks for everything in a node that was started on the store. Empties its queues."""
    done = posthorn("definitions", "export")
    require(done.returncode == 0, done.stderr)
    check_definitions(json.loads(done.stdout))
    with node.connect(user="anna", password="of the first format", vhost="shop"):
        pass
    done = posthorn("--json", "delayed", "list", "x.later")
    equal([each["routing_key"] for each in json.loads(done.stdout)], ["k"], "what waits")
    with node.connect() as connection:
        channel = connection.channel()
        for queue, wanted in (queues or QUEUES).items():
            found = [channel.get(queue) for _ in range(channel.count(queue)[0])]
            # A group keeps the marks of a running queue that it adopts. Any other leader marks all that it finds.
            if is_clustered and queue == "quorum" and all(each.redelivered for each in found):
                wanted = MARKED_QUEUES[queue]
            equal([(each.body, bool(each.redelivered)) for each in found], wanted, queue)
            if queue == "classic":
                properties = MESSAGES[1][3]
                equal({name: found[1].properties[name] for name in properties}, properties, "properties")
            if queue == "quorum":
                equal(found[0].properties["headers"]["x-delivery-count"], typed("l", 1), "failed deliveries")
        # The exchange remembers what passed it once.
        channel.call("confirm.select")
        channel.publish("x.once", "", b"again", delivery_mode=2, headers={"x-deduplication-header": 7})
        channel.publish("x.recent", "", b"new", delivery_mode=2)
        channel.confirm()
        equal(channel.count("passed")[0], 0, "a message that has passed before")
        channel.call("basic.qos", prefetch_count=10)
        channel.consume("stream", arguments={"x-stream-offset": "first"})
        equal([each.body for each in channel.deliveries(2)], [b"offset 0", b"offset 1"], "stream")
