"""One publisher and one consumer that keep a queue busy, and a ledger of all that they see. README.md has its rules."""
import struct
import threading

from amqp_raw import closed, publish_frames
from harness import equal, poll, require
from ledger import ledger

WINDOW, BACKLOG_MAX, PREFETCH = 100, 400, 100


def body_of(number):
    """Most have up to 1 KiB; some take many packets, so that a cut falls into them."""
    return struct.pack(">Q", number) * (20_000 if number % 499 == 0 else 1 + number * 37 % 128)


class flow_rules(ledger):
    """For one publisher, whose publishes are numbered from 1, and one consumer."""

    def __init__(self):
        super().__init__()
        self.confirmed, self.refused = [], []  # Numbers, in the order of their answers.
        self.delivered = []  # Each is a number, and whether it was marked as redelivered.
        self.corrupt, self.cancels, self.left = [], 0, 0

    @property
    def published(self):
        return len(self.messages)

    def on_answer(self, number, is_confirmed):
        self.answer(None, number, is_confirmed)
        (self.confirmed if is_confirmed else self.refused).append(number)

    def on_delivery(self, body, is_marked):
        number = int.from_bytes(body[:8], "big")
        if body != body_of(number) or not 0 < number <= self.published:
            self.corrupt.append(number)
        self.delivered.append((number, is_marked))

    def problems(self, outage=False):
        """Maps each rule that was broken to the first numbers that broke it. In an `outage`, a node has counted as down."""
        seen, newest, doubled, overtaken = set(), 0, [], []
        for number, is_marked in self.delivered:
            if number in seen and not (outage and is_marked):
                doubled.append(number)
            if number not in seen and number < newest:
                overtaken.append(number)
            seen.add(number)
            newest = max(newest, number)
        found = {"lost": sorted(set(self.confirmed) - seen), "doubled": doubled, "out of order": overtaken, "corrupt": self.corrupt,
                 "unanswered": [each.number for each in self.unanswered()], **self.broken,
                 "left in the queue": self.left and [self.left]}
        if not outage:
            found |= {"refused": self.refused, "cancelled": self.cancels and [self.cancels],
                      "marked": [number for number, is_marked in self.delivered if is_marked]}
        return {rule: numbers[:10] for rule, numbers in found.items() if numbers}


def declare(queue, home, *others, **arguments):
    """Makes a durable queue on its home, and returns its name when the other nodes know it."""
    for node in (home, *others):
        with node.connect() as connection:
            connection.channel().queue(queue, durable=True, arguments=arguments)
    equal(home.api("GET", f"queues/%2F/{queue}")["node"], home.name, f"the home of {queue}")
    return queue


class flow:
    """Both clients are on `node`. The consumer comes back when it is cancelled; any other trouble ends the test."""

    def __init__(self, t, node, queue):
        self.node, self.queue, self.book = node, queue, flow_rules()
        self.failure, self.newest, self.unanswered = None, 0, set()
        self.enough, self.over = threading.Event(), threading.Event()
        t.on_exit(self.over.set)
        self.publisher, self.consumer = (threading.Thread(target=self._run, args=(work,), daemon=True)
                                         for work in (self._publish, self._consume))
        self.publisher.start()
        self.consumer.start()

    def _run(self, work):
        try:
            with self.node.connect() as connection:
                work(connection.channel())
        except Exception as error:  # Whatever it is, the test has to hear of it.
            self.failure = error

    def _publish(self, channel):
        book = self.book
        channel.call("confirm.select")
        while not self.over.is_set() and (self.unanswered or not self.enough.is_set()):
            is_ahead = len(book.confirmed) > BACKLOG_MAX and book.confirmed[-BACKLOG_MAX] > self.newest
            if not self.enough.is_set() and not is_ahead and len(self.unanswered) < WINDOW:
                numbers = range(book.published + 1, book.published + 11)
                for number in numbers:
                    book.enter(None, number)
                self.unanswered.update(numbers)
                channel.owner.send_raw(b"".join(publish_frames("", self.queue, body_of(n), {"delivery_mode": 2}) for n in numbers))
                continue
            try:
                answer = channel.wait("basic.ack", "basic.nack", timeout=0.01)
            except TimeoutError:
                continue
            numbers = sorted(n for n in self.unanswered if n <= answer.delivery_tag) if answer.multiple else [answer.delivery_tag]
            self.unanswered.difference_update(numbers)
            for number in numbers:
                book.on_answer(number, answer.name == "basic.ack")
            if answer.name == "basic.nack":
                self.over.wait(0.002)  # A publisher that is refused backs off.

    def _subscribe(self, channel):
        while not self.over.is_set():
            try:
                channel.call("basic.qos", prefetch_count=PREFETCH)
                channel.consume(self.queue)
                return
            except closed as close:
                require(close.code == 404 and self.book.cancels, str(close))
                channel.open()
                self.over.wait(0.05)

    def _consume(self, channel):
        self._subscribe(channel)
        while True:
            try:
                message = channel.wait("basic.deliver", "basic.cancel", timeout=0.1)
            except TimeoutError:
                if self.over.is_set():
                    return
                continue
            if message.name == "basic.cancel":
                self.book.cancels += 1
                self._subscribe(channel)
                continue
            self.book.on_delivery(message.body, message.redelivered)
            channel.send("basic.ack", delivery_tag=message.delivery_tag)
            self.newest = max(self.newest, self.book.delivered[-1][0])

    def wait(self, what, condition):
        try:
            poll(what, lambda: self.failure or condition(), 30, 0.002)
            require(not self.failure, f"a client has failed: {self.failure!r}")
        except AssertionError as error:
            raise AssertionError(f"{self.queue} through {self.node}: {error}; {self.book.published} published, "
                                 f"the newest delivery is {self.newest}; {self.book.problems()}") from None

    def has_passed(self, number):
        return self.newest > number and self.book.confirmed and self.book.confirmed[-1] > number

    def finish(self):
        """Lets all arrive that is under way, and returns the ledger."""
        self.enough.set()
        self.wait("every publish is answered", lambda: not self.publisher.is_alive())
        last = max(self.book.confirmed)
        self.wait("the last confirmed message arrives", lambda: self.newest >= last)
        self.over.set()
        self.wait("the consumer leaves", lambda: not self.consumer.is_alive())
        with self.node.connect() as connection:
            channel = connection.channel()
            poll("the queue has no consumer", lambda: channel.count(self.queue)[1] == 0)
            self.book.left = channel.count(self.queue)[0]
        return self.book


def go_on(*flows):
    """Waits until each has had a message confirmed and delivered that is published from now on."""
    for each, number in [(each, each.book.published) for each in flows]:
        each.wait("messages flow", lambda each=each, number=number: each.has_passed(number))


def judge(t, *flows, outage=False):
    go_on(*flows)
    for each in flows:
        book = each.finish()
        t.note(f"{each.queue}: {len(book.confirmed)} confirmed, {len(book.refused)} refused, {len(book.delivered)} delivered, "
               f"{book.cancels} cancels")
        equal(book.problems(outage), {}, each.queue)
