"""Clients on all nodes keep replicated queues of every kind busy, get over whatever happens, and tell promises.py what they see."""
import collections
import itertools
import random
import threading
import time
import traceback

from amqp_raw import closed, gone, publish_frames
from harness import poll, require
from promises import body_of, replication_rules, session
from replicas import QUORUM, WITHIN

SINGLE = QUORUM | {"x-single-active-consumer": True}
QUEUES = {
    "shared": QUORUM,                      # It has a consumer on each node.
    "single": SINGLE,                      # So has this one, of which one is active.
    "stream": {"x-queue-type": "stream"},  # It has a reader on each node, and is read once more in the end.
    "mirrored": {},                        # A policy replicates it.
    "committed": QUORUM,                   # Its consumer acknowledges in transactions.
    "dead": SINGLE,                        # Its messages have expired in a queue of another group.
    "kept": QUORUM,                        # It is read only in the end.
}
SHARED = ("shared", "mirrored", "committed")  # A consumer that connects again stands beside its former self for a moment.
EXPIRING = QUORUM | {"x-message-ttl": 20, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead",
                     "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"}
PACE, WINDOW, PREFETCH = 0.03, 40, 50
HELD = 3  # A consumer always holds its last messages, so that every failure meets some.


class cancelled(Exception):
    pass


def declare_all(group):
    group[0].api("PUT", "policies/%2F/mirrored", {"pattern": "^mirrored$", "definition": {"ha-mode": "all"}}, 201)
    for node, (queue, arguments) in zip(itertools.cycle(group), (QUEUES | {"expiring": EXPIRING}).items()):
        with node.connect() as connection:
            connection.channel().queue(queue, durable=True, arguments=arguments)
    groups = {each["name"]: each.get("group") for each in group[0].api("GET", "queues")}
    require(all(groups.values()) and groups["expiring"] != groups["dead"], f"the queues are in the wrong groups: {groups}")


class crowd:
    def __init__(self, t, group):
        self.group, self.random, self.lock = group, random.Random(t.random.random()), threading.Lock()
        self.outages, self.numbers, self.failure = [], itertools.count(1), None
        self.books = {queue: replication_rules(self.outages, queue in SHARED) for queue in QUEUES}
        # These say when the newest message was published that was answered through a node, or that a client of a node has got.
        self.confirmed, self.refused, self.delivered = (collections.defaultdict(float) for _ in range(3))
        self.due, self.consuming = collections.Counter(), {}
        self.enough, self.over = threading.Event(), threading.Event()
        t.on_exit(self.over.set)
        self.publishers = [self._start(self._publish, list(QUEUES), [node]) for node in group]
        self.consumers = [self._start(self._consume, [queue], [node]) for queue in ("shared", "single", "stream") for node in group]
        self.consumers += [self._start(self._consume, [queue], group.nodes) for queue in ("mirrored", "committed", "dead")]

    def _start(self, *arguments):
        thread = threading.Thread(target=self._run, args=arguments, daemon=True)
        thread.start()
        return thread

    def _tell(self, event, *arguments):
        with self.lock:
            return event(*arguments, time.monotonic())

    def _run(self, work, queues, nodes):
        """A client that is interrupted connects again, to any of its nodes."""
        while not self.over.is_set():
            node, client = self.random.choice(nodes), None
            try:
                with node.raw() as connection:
                    connection.open()
                    client = session(next(self.numbers), node.name, time.monotonic())
                    work(connection, client, *queues)
                return
            except (gone, closed, cancelled, OSError) as error:
                self.consuming.pop(threading.current_thread(), None)
                is_of_connection = not isinstance(error, cancelled) and getattr(error, "name", "") != "channel.close"
                for queue in queues if client else ():
                    self._tell(self.books[queue].on_interruption, client, repr(error), is_of_connection)
                self.over.wait(0.05)
            except Exception:  # Whatever it is, the test has to hear of it.
                self.failure = traceback.format_exc()
                return

    def _publish(self, connection, client, *queues):
        ways = [(queue, connection.channel(number), set()) for number, queue in enumerate(queues, 1)]
        for _, channel, _ in ways:
            channel.call("confirm.select")
        while not self.over.is_set() and (any(waiting for _, _, waiting in ways) or not self.enough.is_set()):
            frames = b""
            for queue, channel, waiting in ways:
                if len(waiting) < WINDOW and not self.enough.is_set():
                    channel.published += 1
                    waiting.add(channel.published)
                    self._tell(self.books[queue].on_publish, client, channel.published)
                    # Quorum queues and streams keep transient messages too.
                    mode = 2 if queue == "mirrored" else 1 + channel.published % 2
                    frames += publish_frames("", "expiring" if queue == "dead" else queue, body_of(client.number, channel.published),
                                             {"delivery_mode": mode}, channel.id)
            connection.send_raw(frames)
            until = time.monotonic() + self.random.uniform(0, 2 * PACE)
            while (left := until - time.monotonic()) > 0:
                try:
                    connection.pump(left)
                except TimeoutError:
                    break
                connection.check_closed()
                for queue, channel, waiting in ways:
                    if connection.inbox[channel.id]:
                        self._on_answer(client, queue, waiting, channel.wait("basic.ack", "basic.nack"))

    def _on_answer(self, client, queue, waiting, answer):
        is_confirmed = answer.name == "basic.ack"
        for number in sorted(n for n in waiting if n <= answer.delivery_tag) if answer.multiple else [answer.delivery_tag]:
            waiting.discard(number)
            it = self._tell(self.books[queue].on_answer, client, number, is_confirmed)
            (self.confirmed if is_confirmed else self.refused)[queue, client.node] = it.published

    def _consume(self, connection, client, queue):
        channel, book, held, me = connection.channel(), self.books[queue], collections.deque(), threading.current_thread()
        channel.call("basic.qos", prefetch_count=PREFETCH)
        if queue == "committed":
            channel.call("tx.select")
        channel.consume(queue, arguments={"x-stream-offset": self.due[me]} if queue == "stream" else {}, timeout=WITHIN)
        self.consuming[me] = client
        while not self.over.is_set() or held:
            try:
                came = channel.wait("basic.deliver", "basic.cancel", timeout=0.2)
                if came.name == "basic.cancel":
                    raise cancelled()
                held.append((came.delivery_tag, self._on_delivery(client, queue, came)))
                if connection.buffer or connection.inbox[channel.id]:
                    continue
            except TimeoutError:
                pass
            done = [held.popleft() for _ in range(len(held) - (0 if self.enough.is_set() else HELD))]
            for _, each in done:
                self._tell(book.on_acknowledgement, each)
            if done:
                channel.send("basic.ack", delivery_tag=done[-1][0], multiple=True)
            if done and queue == "committed":
                channel.call("tx.commit", timeout=WITHIN)
                for _, each in done:
                    each.is_committed = True

    def _on_delivery(self, client, queue, came):
        if queue == "stream":
            me, offset = threading.current_thread(), came.properties["headers"]["x-stream-offset"].value
            made = self._tell(self.books[queue].on_entry, client, came.body, offset, self.due[me])
            self.due[me] = offset + 1
        else:
            made = self._tell(self.books[queue].on_delivery, client, came.body, came.redelivered)
        for node in (client.node, "any node") if made.of else ():
            self.delivered[queue, node] = max(self.delivered[queue, node], made.of.published)
        return made

    def check(self):
        require(not self.failure, f"a client has failed: {self.failure}")
        with self.lock:
            broken = [f"{queue}: {rule}: {case}" for queue, book in self.books.items() for rule, cases in book.broken.items() for case in cases]
        require(not broken, "\n".join(["promises are broken", *broken, *map(str, self.outages[-2:])]))

    def wait(self, what, lacking):
        """Waits until `lacking` returns nothing."""
        try:
            poll(what, lambda: self.failure or any(book.broken for book in self.books.values()) or not lacking(), WITHIN)
        except AssertionError as error:
            raise AssertionError(f"{error}: {lacking()}") from None
        self.check()

    def go_on(self, nodes=None):
        """Waits until messages that are published from now on are confirmed and delivered through these nodes, or through all."""
        since, names = time.monotonic(), [each.name for each in nodes or self.group]
        self.wait("publishes are confirmed", lambda: [way for way in itertools.product(QUEUES, names) if self.confirmed[way] < since])
        ways = [*itertools.product(("shared", "stream"), names), ("single", "any node")]
        if not nodes:
            ways += [(queue, "any node") for queue in ("mirrored", "committed", "dead")]
            self.wait("all consumers are back", lambda: len(self.consumers) - len(self.consuming))
        self.wait("messages are delivered", lambda: [way for way in ways if self.delivered[way] < since])

    def wait_refused(self, nodes, since):
        ways = list(itertools.product(QUEUES, [each.name for each in nodes]))
        self.wait("a minority refuses publishes", lambda: [way for way in ways if self.refused[way] < since])

    def _unread(self):
        with self.lock:
            lacking = {queue: len(book.missing()) + len(book.held) for queue, book in self.books.items()}
            lacking["stream"] += len(self.books["stream"].offsets) - self.due[self.consumers[-1]]
        return {queue: count for queue, count in lacking.items() if count}

    def _left(self):
        return {each["name"]: each.get("messages") for each in self.group[0].api("GET", "queues")
                if each["name"] in (*QUEUES, "expiring") and each["name"] != "stream" and each.get("messages") != 0}

    def finish(self):
        """Reads all queues to their ends, judges, and returns how often each event was seen."""
        self.enough.set()
        try:
            self.wait("every publish is answered", lambda: sum(each.is_alive() for each in self.publishers))
            self.consumers += [self._start(self._consume, [queue], self.group.nodes) for queue in ("kept", "stream")]
            self.wait("the queues are empty", self._left)
            self.wait("all that was confirmed arrives", self._unread)
        finally:
            self.over.set()
            with self.lock:
                for book in self.books.values():
                    book.close()
            self.check()
        return sum((book.counts for book in self.books.values()), collections.Counter())
