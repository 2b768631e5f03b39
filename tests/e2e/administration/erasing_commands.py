"""Commands that would erase data state the count and ask: docs/reference/cli.md#commands-that-erase."""
import json
import os
import pty
import subprocess

from behaviours_stage import confirming
from harness import equal, poll, require
from kafka_stage import one_node, three_nodes
from management import door
from protocol_management import device
from repair import bench

HUNDRED = [str(number) for number in range(100)]
DELAYING = {"type": "x-delayed-message", "durable": True, "arguments": {"x-delayed-type": "direct"}}


class operator:
    """Runs commands against one node. They have no terminal, except in `answers`."""

    def __init__(self, t, node):
        self.t, self.url = t, ("--url", f"http://127.0.0.1:{node.http_port}")

    def does(self, line, *more, code=0):
        done = self.t.posthorn(*self.url, *line.split(), *more)
        equal(done.returncode, code, f"{line}: {done.stdout}{done.stderr}")
        return done.stdout + done.stderr

    def is_asked(self, loss, line, *more):
        equal(self.does(line, *more, code=1),
              f"posthorn: Erase {loss} for good? Nothing was changed, because there is no terminal to confirm it: add --yes\n")

    def answers(self, typed, line):
        keyboard, terminal = pty.openpty()
        self.t.on_exit(lambda: (os.close(keyboard), os.close(terminal)))
        os.write(keyboard, typed)
        done = subprocess.run([self.t.suite.posthorn, *self.url, *line.split()], stdin=terminal, capture_output=True, text=True,
                              timeout=60, check=False)
        return done.returncode, done.stderr.split(" [y/N]")[0]


def count(b, queue):
    return b.channel.count(queue)[0]


def test_a_queue_is_purged_or_deleted_only_after_a_yes(t):
    b = bench(t.node())
    user = operator(t, b.node)
    b.fill("q", HUNDRED)
    b.channel.get("q")
    poll("one is unacked", lambda: b.api.ask("GET", "queues/%2F/q")["messages_unacknowledged"] == 1)
    user.is_asked("99 messages of the queue 'q'", "queues purge q")
    user.is_asked("100 messages of the queue 'q'", "queues delete q")
    equal(user.answers(b"\n", "queues purge q"), (1, "Erase 99 messages of the queue 'q' for good?"))
    equal(count(b, "q"), 99)
    equal((user.answers(b"y\n", "queues purge q")[0], count(b, "q")), (0, 0))
    user.does("queues purge q")
    user.is_asked("1 message of the queue 'q'", "queues delete q --if-empty")
    user.does("queues delete q --yes")
    require("no queue" in user.does("queues delete q", code=1), "the node's error is shown")
    b.fill("empty", [])
    user.does("queues delete empty")
    equal(b.api.ask("GET", "queues"), [])


def test_the_words_of_rabbitmq_ask_nothing(t):
    b = bench(t.node())
    user = operator(t, b.node)
    for line, left in (('set_policy few ^q$ {"max-length":10}', 10), ('set_operator_policy cap ^q$ {"max-length":5}', 5),
                       ("purge_queue q", 0), ("purge queue name=q", 0)):
        b.fill("q", HUNDRED)
        user.does(line)
        poll(f"{line} has erased", lambda left=left: count(b, "q") == left)
    for line in ("delete_queue q", "delete queue name=q"):
        b.fill("q", HUNDRED)
        user.does(line)
        equal(b.api.ask("GET", "queues"), [])


def test_a_policy_asks_if_it_would_erase_queued_messages(t):
    b = bench(t.node())
    user = operator(t, b.node)
    b.fill("q", HUNDRED)
    b.fill("dead", [])
    for definition, lost in (({"max-length": 10}, 90), ({"max-length-bytes": 50}, 100), ({"expires": 3_600_000}, 100)):
        for line in ("policies set p ^q$", "policies set --operator p ^q$"):
            user.is_asked(f"up to {lost} messages of the queue 'q'", line, json.dumps(definition))
    require("it would erase up to 90 messages" in user.does('policies set p ^q$ {"max-length":10} --plan'), "the plan has the count")
    for harmless in ({"message-ttl": 1}, {"max-length": 100}, {"max-length-bytes": 190}, {"max-length": 10, "overflow": "reject-publish"}):
        user.does("policies set p ^q$ --priority 1", json.dumps(harmless))
    user.does('policies set below ^q$ {"max-length":20}')
    user.is_asked("up to 80 messages of the queue 'q'", "policies clear p")
    file = os.path.join(t.directory, "definitions.json")
    with open(file, "w", encoding="ascii") as out:
        json.dump({"policies": [{"vhost": "/", "name": "p", "pattern": "^q$", "priority": 1, "definition": {"max-length": 30}}]}, out)
    for line in ("definitions import", "definitions import --vhost /"):
        user.is_asked("up to 70 messages of the queue 'q'", line, file)
    b.crash()
    equal(count(b, "q"), 100)
    user.does("definitions import --yes", file)
    poll("the limit applies", lambda: count(b, "q") == 30)
    user.does('policies set p ^q$ --priority 1 {"max-length":10,"dead-letter-exchange":"","dead-letter-routing-key":"dead"}')
    poll("the oldest are dead letters", lambda: (count(b, "q"), count(b, "dead")) == (10, 20))


def test_a_policy_asks_if_it_shortens_a_stream(t):
    b = bench(t.node())
    user = operator(t, b.node)
    b.fill("one", HUNDRED, {"x-queue-type": "stream"})
    for _ in range(4):
        b.fill("many", ["x" * 10_000], {"x-queue-type": "stream", "x-stream-max-segment-size-bytes": 5000})
    for definition in ('{"max-age":"1s"}', '{"max-length-bytes":100}'):
        user.is_asked("up to 4 messages of the queue 'many'", "policies set p . --apply-to streams", definition)
    user.does('policies set p . --apply-to streams {"max-length-bytes":1000000}')


def test_delayed_messages_and_the_trash_are_counted(t):
    b = bench(t.node())
    user = operator(t, b.node)
    b.api.ask("PUT", "exchanges/%2F/later", DELAYING, 201)
    user.does("delayed cancel later --all")
    b.channel.publish("later", "q", "x", delivery_mode=2, headers={"x-delay": 3_600_000})
    b.fill("q", HUNDRED)
    for line in ("delayed cancel later --all", "exchanges delete later", "exchanges delete later --if-unused"):
        user.is_asked("1 delayed message of the exchange 'later'", line)
    entry = b.order("q", "empty")["id"]
    for line in ("bin erase --all", f"bin erase {entry}"):
        user.is_asked("100 messages in the trash", line)
    user.is_asked("100 trashed messages of the queue 'q'", "queues delete q")
    b.fill("q", HUNDRED[:5])
    device(t, b.node, "sensor").publish("21", qos=1, retain=True)
    poll("the message is retained", lambda: b.api.ask("GET", "actors/names?prefix=amq.mqtt/r"))
    user.is_asked("105 messages, 1 delayed message and all retained MQTT messages of the virtual host '/'", "vhosts delete /")
    user.does("vhosts add empty")
    for _ in range(2):
        user.does("vhosts delete empty --if-exists")


def test_an_administrator_counts_a_virtual_host_without_permissions_in_it(t):
    node = t.node()
    user = operator(t, node)
    user.does("vhosts add team")
    user.does("permissions set --vhost team guest .* .* .*")
    with node.connect(vhost="team") as connection:
        channel = confirming(connection.channel())
        channel.queue("q", durable=True)
        channel.publish("", "q", "x", delivery_mode=2)
        channel.confirm()
    user.does("permissions clear --vhost team guest")
    user.is_asked("1 message of the virtual host 'team'", "vhosts delete team")
    user.does("delete_vhost team")
    equal([each["name"] for each in door(node).ask("GET", "vhosts")], ["/"])


def test_a_low_disk_does_not_turn_the_trash_into_an_erasure(t):
    b = bench(t.node())
    b.fill("q", HUNDRED)
    b.node.terminate()
    b.node.options += ["--store-disk-free-min", "1000000 GiB"]
    b.node.start()
    user = operator(t, b.node)
    poll("the disk is low and the queue is read", lambda: b.api.ask("GET", "nodes")[0]["disk_free_alarm"] and
         b.api.ask("GET", "queues/%2F/q")["messages"] == 100)
    for line in ("messages empty q", "bin put q"):
        require("the trash cannot keep the messages" in user.does(line, code=1), line)
    require("100 messages left" in user.does("messages empty q --erase"), "they were still there")


def test_a_topic_keeps_its_records_until_a_yes(t):
    s = one_node(t)
    user = operator(t, s.node)
    s.topic("orders", 2)
    user.does("topics alter orders --config retention.ms=3600000")
    s.produce("orders", [b"v"] * 30)
    for line in ("topics delete orders", "exchanges delete orders"):
        user.is_asked("30 records of the topic 'orders'", line)
    for change in ("--config retention.ms=1000", "--config retention.bytes=1", "--config cleanup.policy=compact", "--unset retention.ms"):
        user.is_asked("up to 30 records of the topic 'orders'", "topics alter orders " + change)
    for change in ("--config retention.ms=-1", "--config retention.bytes=1000000", "--partitions 3"):
        user.does("topics alter orders " + change)
    require("it is a Kafka topic" in user.does("exchanges delete orders --if-unused", code=1), "the cause is named")
    equal(len(s.values("orders")), 30)
    user.does("topics delete orders --yes")
    equal(s.api("GET", "topics"), [])


def test_any_member_counts_what_the_others_have(t):
    s = three_nodes(t)
    b, asked = bench(s.nodes[0]), s.nodes[2]
    user = operator(t, asked)
    b.fill("q", HUNDRED)
    user.is_asked("up to 90 messages of the queue 'q'", 'policies set p ^q$ {"max-length":10}')
    user.is_asked("100 messages of the queue 'q'", "queues purge q")
    s.topic("orders")
    s.produce("orders", [b"v"] * 30)
    user.is_asked("30 records of the topic 'orders'", "topics delete orders")
    require("it is a Kafka topic" in door(asked).ask("DELETE", "exchanges/%2F/orders?if-unused=true", status=400)["reason"], "the cause")
    user.is_asked("130 messages of the virtual host '/'", "vhosts delete /")
