"""A load on the durable actors of tests/ledger_node, and a ledger for "a turn takes effect once".

    busy = load(t, nodes)          # the nodes run `ledger_node(t)`, or posthornd beside some that do
    nodes[0].kill(); busy.go_on()
    equal(busy.finish(), {})

Each number goes to an actor "first/ID", at once or by a reminder, from there to "second/ID", and from there into a quorum queue,
together with the states of both. That queue is read only at the end, so that no redelivery can excuse a line that comes twice.
"""
import collections
import json
import os
import random
import threading
import time

from amqp_raw import closed, gone
from harness import poll, require, skip
from ledger import ledger

QUEUE = "turns"
ACTORS, WEIGHTS = "abcdef", (32, 16, 8, 4, 2, 1)  # The last ones are often asleep.
WINDOW, WITHIN = 40, 60.0

# `stream` names the connection that has published the number. A number that waits for a reminder has none, and no order.
publish = collections.namedtuple("publish", "actor stream")


def ledger_node(t):
    """The program lies in the same build as the one that --faulty-node names."""
    if not t.suite.options.faulty_node:
        raise skip("no --faulty-node given")
    return os.path.abspath(os.path.join(t.suite.options.faulty_node, "..", "..", "tests", "ledger_node", "ledger_node"))


def tell(channel, actor, kind, fields, **properties):
    channel.publish("", actor, json.dumps(fields), type=kind, content_type="application/json", delivery_mode=2, **properties)


def declare_turns(node):
    with node.connect() as connection:
        connection.channel().queue(QUEUE, durable=True, arguments={"x-queue-type": "quorum"})


def total_in(state):
    return state["count"], int(state["sum"])


class turn_rules(ledger):
    """A number that was not confirmed may have its turns or not, but not twice."""

    def __init__(self):
        super().__init__()
        self.confirmed, self.refused, self.lines = set(), set(), []

    def on_answer(self, number, is_confirmed):
        self.answer(None, number, is_confirmed)
        (self.confirmed if is_confirmed else self.refused).add(number)

    def publish_of(self, number):
        it = self.messages.get((None, number))
        return it and it.to

    def problems(self):
        """Maps each rule that was broken to the first numbers that broke it."""
        found = collections.defaultdict(list, self.broken)
        seen, totals, newest = set(), {}, {}
        for line in self.lines:
            number, actor = line["number"], line["actor"]
            for kind in ("first", "second"):
                count, total = totals.get((kind, actor), (0, 0))
                totals[kind, actor] = total_in(line[kind])
                if totals[kind, actor] != (count + 1, total + number):
                    found[f"the state of {kind} does not follow from its turns"].append(number)
            sent = self.publish_of(number)
            if not sent or sent.actor != actor:
                found["a turn without a message"].append(number)
            elif number in seen:
                found["a turn took effect twice"].append(number)
            elif sent.stream is not None:
                if number < newest.get(sent, 0):
                    found["turns out of order"].append(number)
                newest[sent] = number
            seen.add(number)
        found["a turn was lost"] = sorted(self.confirmed - seen)
        return {rule: numbers[:10] for rule, numbers in found.items() if numbers}


class load:
    """Each node has a publisher, which sends up to `rate` numbers a second, and connects again whenever it has to."""

    def __init__(self, t, nodes, rate=50):
        self.nodes, self.pause, self.book = list(nodes), 1 / rate, turn_rules()
        self.lock, self.over, self.failure = threading.Lock(), threading.Event(), None
        self.newest = {}  # Each node has confirmed this number last.
        self.connections = collections.Counter()
        t.on_exit(self.over.set)
        declare_turns(self.nodes[0])
        self.threads = [threading.Thread(target=self._run, args=(node, random.Random(t.random.random())), daemon=True)
                        for node in self.nodes]
        for each in self.threads:
            each.start()

    def _number_for(self, actor, stream):
        with self.lock:
            return self.book.enter(None, len(self.book.messages), to=publish(actor, stream)).number

    def _run(self, node, chance):
        while not self.over.is_set():
            try:
                with node.connect() as connection:
                    self.connections[node] += 1
                    self._publish(node, connection.channel(), chance)
            except (gone, closed, OSError):
                self.over.wait(0.05)
            except Exception as error:  # Whatever it is, the test has to hear of it.
                self.failure = error
                return

    def _publish(self, node, channel, chance):
        channel.call("confirm.select")
        unanswered, stream, next_at = {}, object(), 0.0
        while unanswered or not self.over.is_set():
            may_send = len(unanswered) < WINDOW and not self.over.is_set()
            if may_send and time.monotonic() >= next_at:
                actor, is_later = chance.choices(ACTORS, WEIGHTS)[0], chance.random() < 0.15
                fields = {"number": self._number_for(actor, None if is_later else stream)}
                if is_later:
                    fields["milliseconds"] = chance.randrange(500)
                tell(channel, f"first/{actor}", "Later" if is_later else "Add", fields)
                unanswered[channel.published], next_at = fields["number"], time.monotonic() + self.pause
            try:
                answer = channel.wait("basic.ack", "basic.nack", timeout=self.pause if may_send else WITHIN / 3)
            except TimeoutError:
                if may_send:
                    continue
                raise
            for tag in [tag for tag in unanswered if tag <= answer.delivery_tag] if answer.multiple else [answer.delivery_tag]:
                number = unanswered.pop(tag)
                self.book.on_answer(number, answer.name == "basic.ack")
                if answer.name == "basic.ack":
                    self.newest[node] = number

    def go_on(self, nodes=(), count=10):
        """Waits until `count` more numbers are published, and each of the nodes, or else any, has confirmed a later one."""
        mark, enough = len(self.book.messages) + count, all if nodes else any
        poll("durable actors take numbers",
             lambda: self.failure or enough(self.newest.get(each, 0) >= mark for each in nodes or self.nodes), WITHIN, 0.002)
        require(not self.failure, f"a publisher has failed: {self.failure!r}")

    def finish(self, node=None, patience=WITHIN / 2):
        """Ends the load, reads the lines through the node, and returns the problems. The cluster has to be calm."""
        self.over.set()
        for each in self.threads:
            each.join()
        require(not self.failure, f"a publisher has failed: {self.failure!r}")
        with (node or self.nodes[0]).connect() as connection:
            channel = connection.channel()
            channel.call("confirm.select")
            channel.consume(QUEUE, no_ack=True)
            self._read(channel, set(self.book.confirmed), patience)
            # A last number for each actor shows its final states, and pushes out all lines before it.
            last = {self._number_for(actor, None): actor for actor in ACTORS}
            for number, actor in last.items():
                tell(channel, f"first/{actor}", "Add", {"number": number})
            channel.confirm(timeout=WITHIN)
            self.book.confirmed.update(last)
            self._read(channel, set(last), patience)
        return self.book.problems()

    def _read(self, channel, awaited, patience):
        while awaited:
            try:
                line = json.loads(channel.wait("basic.deliver", timeout=patience).body)
            except TimeoutError:
                return  # The ledger counts them as lost.
            self.book.lines.append(line)
            awaited.discard(line["number"])
