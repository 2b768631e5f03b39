"""Dead letters and delayed messages reach a queue of another node once and in order, whichever node dies."""
import time

from behaviours_stage import confirming, get_soon, open_channel, publish, wait_for
from cluster_harness import cluster
from flow import declare
from harness import equal, poll, require, skip
from replicas import QUORUM, WITHIN, lead_from, wait_whole

WAITS_MS = 20
OUTLASTS_A_CUT = 20  # A link that may be silent for so many seconds stays up while a test sends through its cut.


class post:
    """Numbered messages are published on the sender, and wait there a moment. Their key names a queue of the receiver."""

    def __init__(self, t, is_delayed, down_after=2, **queues):
        self.t, self.group = t, cluster(t, 2, down_after=down_after, relayed=True)
        self.sender, self.receiver = self.group
        self.sent = dict.fromkeys(queues, 0)
        self.headers = {"x-delay": WAITS_MS} if is_delayed else None
        channel = open_channel(t, self.sender)
        if is_delayed:
            channel.exchange("in", "x-delayed-message", durable=True, arguments={"x-delayed-type": "direct"})
        else:
            channel.exchange("in", "fanout", durable=True)
            channel.bind(declare("dying", self.sender, **{"x-message-ttl": WAITS_MS, "x-dead-letter-exchange": "amq.direct"}), "in")
        for queue, arguments in queues.items():
            channel.bind(declare(queue, self.receiver, self.sender, **arguments), "in" if is_delayed else "amq.direct", queue)

    def send(self, queue, count):
        with self.sender.connect() as connection:
            channel = confirming(connection.channel())
            for number in range(self.sent[queue], self.sent[queue] + count):
                channel.publish("in", queue, b"%-500d" % number, delivery_mode=2, headers=self.headers)
            channel.confirm()
        self.sent[queue] += count

    def waiting(self):
        return next(each["outbox"] for each in self.sender.api("GET", "cluster")["nodes"] if each["name"] == self.sender.name)

    def arrived(self, queue):
        with self.receiver.connect() as connection:
            return connection.channel().count(queue)[0]

    def settle(self, queue):
        poll("all have arrived", lambda: self.arrived(queue) >= self.sent[queue], 30)
        poll("the outbox is empty", lambda: self.waiting() == 0, 30)

    def check(self, queue):
        """One more is sent first: whatever comes twice stands before it."""
        self.send(queue, 1)
        self.settle(queue)
        channel = open_channel(self.t, self.receiver)
        count = channel.count(queue)[0]
        channel.consume(queue, no_ack=True)
        found = channel.deliveries(count, 60)
        wrong = [(at, int(each.body)) for at, each in enumerate(found) if int(each.body) != at]
        equal((count, wrong[:10]), (self.sent[queue], []), "how many came, and the places that have another number")
        if not self.headers:
            equal({(death["queue"], death["reason"], death["count"].value) for each in found
                   for death in each.properties["headers"]["x-death"]}, {("dying", "expired", 1)})


def random_kills(t, is_delayed):
    way = post(t, is_delayed, out={})
    for number in range(t.rounds(3)):
        way.send("out", 500)
        time.sleep(t.random.uniform(0, 1.5 * WAITS_MS / 1000))
        for node in ([way.sender], [way.receiver], way.group)[number % 3]:
            node.kill()
        way.group.start()
    way.check("out")


def kills_before_the_answer(t, is_delayed):
    """The receiver has messages of which the sender has not heard so. The sender has to send them again."""
    way = post(t, is_delayed, OUTLASTS_A_CUT, out={})
    for victims in ([way.sender], [way.receiver], way.group):
        way.send("out", 1)
        way.settle("out")
        before = way.sent["out"]
        way.group.relays.cut(way.receiver, way.sender, one_way=True)
        way.send("out", 50)
        poll("some have arrived", lambda before=before: way.arrived("out") > before)
        for node in victims:
            node.kill()
        way.group.relays.mend()
        way.group.start()
    way.check("out")


def receiver_is_down(t, is_delayed):
    way = post(t, is_delayed, out={})
    way.send("out", 10)
    way.settle("out")
    way.receiver.kill()
    way.sender.wait_down(way.receiver)
    way.send("out", 300)
    poll("they wait in the outbox", lambda: way.waiting() == 300)
    way.sender.restart()
    way.send("out", 300)
    poll("all wait in the outbox", lambda: way.waiting() == 600)
    way.group.start()
    way.settle("out")
    way.check("out")


def receiver_is_full(t, is_delayed):
    way = post(t, is_delayed, full={"x-max-length": 5, "x-overflow": "reject-publish"}, free={})
    channel = open_channel(t, way.receiver)
    way.send("full", 20)
    way.send("free", 100)
    wait_for(channel, "free", 100)
    wait_for(channel, "full", 5)
    poll("the others wait in the outbox", lambda: way.waiting() == 15)
    equal([int(get_soon(channel, "full").body) for _ in range(20)], list(range(20)))
    way.check("free")
    equal(channel.count("full")[0], 0)


def test_dead_letters_under_kill_9(t):
    random_kills(t, is_delayed=False)


def test_delayed_messages_under_kill_9(t):
    random_kills(t, is_delayed=True)


def test_dead_letters_that_are_sent_again_are_taken_once(t):
    kills_before_the_answer(t, is_delayed=False)


def test_delayed_messages_that_are_sent_again_are_taken_once(t):
    kills_before_the_answer(t, is_delayed=True)


def test_dead_letters_wait_for_a_node_that_is_down(t):
    receiver_is_down(t, is_delayed=False)


def test_delayed_messages_wait_for_a_node_that_is_down(t):
    receiver_is_down(t, is_delayed=True)


def test_dead_letters_wait_for_a_full_queue_and_hold_up_no_other(t):
    receiver_is_full(t, is_delayed=False)


def test_delayed_messages_wait_for_a_full_queue_and_hold_up_no_other(t):
    receiver_is_full(t, is_delayed=True)


def test_a_queue_that_is_slow_to_count_gets_no_more_than_its_limit(t):
    """The outbox asks again before the queue has seen its last parcel, and before a new leader has counted the store."""
    if not t.suite.options.faulty_node:
        raise skip("no --faulty-node given")
    one, two, three = group = cluster(t, environment={"POSTHORN_FAULT": "slow_counts"}, start=False, one_replica=".*")
    for each in group:
        each.binary = t.suite.options.faulty_node
    group.start()
    declare("full", two, one, **QUORUM, **{"x-max-length": 2, "x-overflow": "reject-publish"})
    declare("dying", one, **{"x-message-ttl": WAITS_MS, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "full"})
    channel = open_channel(t, one)
    publish(channel, "dying", *(b"%d" % number for number in range(10)), delivery_mode=2)
    for leader in (two, three, two):
        lead_from(group, "full", leader)
        poll("the queue has counted", lambda: channel.count("full")[0] >= 2)
        poll("the others wait", lambda: sum(each["outbox"] for each in one.api("GET", "cluster")["nodes"]) == 8)
        equal(channel.count("full")[0], 2, f"messages in the queue when {leader} leads")


def test_what_waits_for_a_queue_goes_with_it(t):
    way = post(t, False, out={"x-max-length": 1, "x-overflow": "reject-publish"})
    way.send("out", 10)
    poll("they wait in the outbox", lambda: way.waiting() == 9)
    open_channel(t, way.receiver).call("queue.delete", queue="out")
    declare("out", way.receiver, way.sender)
    poll("the outbox is empty", lambda: way.waiting() == 0)
    equal(way.arrived("out"), 0, "messages in the new queue of that name")


def outbox_problems(node):
    return {(each["path"], each["count"], "full" in each["reason"]) for each in node.api("GET", "problems") if each["code"] == "outbox"}


def test_what_waits_for_a_queue_follows_it_to_a_replaced_node(t):
    """In the long form, one of the senders is down during the replacement, and learns of it by comparing."""
    one, two, three = group = cluster(t, down_after=2, environment={"POSTHORN_CLUSTER_SPREAD": "false"}, one_replica=".*")
    sources = [("classic", one, {}), ("quorum", one, QUORUM), ("absent", two, {})]
    for name, home, kind in sources:
        declare(f"from-{name}", three, home)
        declare(name, home, **kind, **{"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": f"from-{name}"})
    declare("from-delayed", three, one)
    declare("full", two, one, **{"x-max-length": 1, "x-overflow": "reject-publish"})
    channel = confirming(open_channel(t, one))
    channel.exchange("later", "x-delayed-message", durable=True, arguments={"x-delayed-type": "fanout"})
    for queue in ("from-delayed", "full"):
        channel.bind(queue, "later")
    wait_whole(group)
    three.wipe()
    sent = [b"%d" % number for number in range(20)]
    for name, _, _ in sources:
        publish(channel, name, *sent, delivery_mode=2)
    for body in sent:
        channel.publish("later", "", body, delivery_mode=2, headers={"x-delay": 1})
    channel.confirm()
    ends = [f"from-{name}" for name in ("classic", "quorum", "absent", "delayed")]
    listed = {(queue, 20, False) for queue in ends} | {("full", 19, True)}
    poll("the outboxes are problems", lambda: outbox_problems(one) == listed, WITHIN)
    if t.rounds(1) > 1:
        # Two more nodes keep the majority while the second sender is down.
        for _ in range(2):
            group.add().start(WITHIN)
        poll("five nodes vote", lambda: sum(each["votes"] for each in one.api("GET", "cluster")["nodes"]) == 5, WITHIN)
        two.kill()
    three.start(WITHIN)
    group.start()
    channel = open_channel(t, one)
    for queue in ends:
        equal([get_soon(channel, queue, timeout=WITHIN).body for _ in sent], sent, queue)
    poll("only the full queue is a problem", lambda: outbox_problems(one) == {("full", 19, True)}, WITHIN)
    equal([channel.count(queue)[0] for queue in ends], [0] * len(ends))


def test_the_checker_sees_a_message_that_came_twice(t):
    way = post(t, False, out={})
    way.send("out", 5)
    way.sent["out"] -= 1
    way.send("out", 5)
    try:
        way.check("out")
    except AssertionError as found:
        require("[(5, 4)," in str(found), str(found))
        return
    raise AssertionError("nothing was found")
