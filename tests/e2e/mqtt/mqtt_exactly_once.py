"""A publisher and a subscriber that follow the rules of QoS 2 across connections, and the check of what they saw."""
import collections
import contextlib
import threading

from harness import equal, poll, require


class endpoint(threading.Thread):
    """Keeps one persistent session connected. Subclasses keep the session's state."""

    def __init__(self, s, connection):
        super().__init__(daemon=True)
        self.s, self.connection, self.failure, self.is_stopping = s, connection, None, False

    def resend(self):
        """Runs after each reconnection."""

    def step(self):
        raise NotImplementedError

    def reconnect(self):
        self.connection.drop()
        with contextlib.suppress(OSError):
            self.connection = self.s.resume(self.connection)
            self.resend()
            return True
        return self.is_stopping

    def run(self):
        try:
            while not self.is_stopping:
                try:
                    self.step()
                except TimeoutError:
                    pass
                except OSError:
                    poll("the client reconnects", self.reconnect, 120)
        except Exception as error:  # The test's thread raises it.
            self.failure = error


class sender(endpoint):
    """Publishes the numbers below `limit`. It reuses a few packet identifiers, so that a stale one loses a message."""

    def __init__(self, s, version=5):
        super().__init__(s, s.persistent(version))
        self.count, self.limit = 0, 0
        self.in_flight = {}  # Maps an identifier to its number, or to None after PUBREC.

    def resend(self):
        for packet_id, number in self.in_flight.items():
            if number is None:
                self.connection.ack("pubrel", packet_id)
            else:
                self.connection.start_publish(self.s.root, number, 2, packet_id, dup=True)

    def step(self):
        for packet_id in range(1, 9):
            if packet_id not in self.in_flight and self.count < self.limit:
                self.in_flight[packet_id], self.count = self.count, self.count + 1
                self.connection.start_publish(self.s.root, self.count - 1, 2, packet_id)
        answer = self.connection.wait("pubrec", "pubcomp", timeout=0.02)
        require(answer.id in self.in_flight, f"the server has sent an unexpected {answer}")
        if answer.kind == "pubcomp":
            equal(self.in_flight.pop(answer.id), None, "PUBCOMP came before PUBREC")
        else:
            equal(answer.code, 0, "the code of PUBREC")
            self.in_flight[answer.id] = None
            self.connection.ack("pubrel", answer.id)


class receiver(endpoint):
    """Accepts a message when its identifier is new, and forgets the identifier at PUBREL."""

    def __init__(self, s, topic_filter, version=5):
        super().__init__(s, s.persistent(version).subscribe(topic_filter, 2))
        self.numbers, self.unreleased = [], set()

    def step(self):
        packet = self.connection.wait("publish", "pubrel", timeout=0.1)
        if packet.kind == "pubrel":
            self.unreleased.discard(packet.id)
            self.connection.ack("pubcomp", packet.id)
            return
        equal(packet.qos, 2)
        if packet.id not in self.unreleased:
            self.unreleased.add(packet.id)
            self.numbers.append(int(packet.payload))
        self.connection.ack("pubrec", packet.id)


def faults(numbers, count):
    """Returns the first numbers below `count` that were lost, doubled or reordered."""
    seen = collections.Counter(numbers)
    found = {"lost": [n for n in range(count) if not seen[n]], "doubled": [n for n in seen if seen[n] > 1],
             "reordered": [n for before, n in zip(numbers, numbers[1:]) if n < before]}
    return {name: each[:20] for name, each in found.items() if each}


def run_through(s, outages, topic_filter=None, is_ordered=True):
    """Keeps messages flowing, and advances the iterator `outages` whenever some more have arrived."""
    sink, source = receiver(s, topic_filter or s.root, s.t.random.choice((4, 5))), sender(s)

    def wait_until(what, condition):
        with contextlib.suppress(AssertionError):
            poll(what, lambda: source.failure or sink.failure or condition(), 90, 0.005)
        if failure := source.failure or sink.failure:
            raise AssertionError("a client has failed") from failure
        require(condition(), f"not in time: {what}. Sent {source.count}, in flight {source.in_flight}, "
                             f"unreleased {sink.unreleased}, {faults(sink.numbers, source.count)}")

    def flow():
        goal = source.count + s.t.random.randrange(10, 30)
        source.limit = goal + 200
        wait_until("new messages arrive", lambda: len(sink.numbers) >= goal)
    try:
        sink.start()
        source.start()
        flow()
        for _ in outages:
            flow()
        wait_until("all exchanges end", lambda: len(set(sink.numbers)) == source.limit and not source.in_flight and not sink.unreleased)
    finally:
        source.is_stopping = sink.is_stopping = True
    equal(faults(sink.numbers if is_ordered else sorted(sink.numbers), source.count), {})
    s.t.note(f"{source.count} messages arrived exactly once")


def test_the_checker_finds_each_fault(_):
    equal(faults([0, 1, 2], 3), {})
    equal(faults([0, 0, 3, 2], 5), {"lost": [1, 4], "doubled": [0], "reordered": [2]})
