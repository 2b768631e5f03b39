"""Records what Kafka's clients sent and saw, and checks the rules of tests/e2e/README.md. Each record has a unique number."""
import collections
import threading

from harness import equal


class topic_ledger:
    """Any thread may report to it."""

    def __init__(self):
        self.lock, self.broken = threading.RLock(), collections.defaultdict(list)
        self.sent = []  # the producer and key of each number
        self.acknowledged, self.shown, self.consumed = {}, {}, set()
        self.ends, self.commits = collections.Counter(), collections.Counter()  # the highest acknowledged ones, by partition
        self.floors, self.positions = {}, {}  # by member and partition

    def _check(self, holds, rule, *evidence):
        if not holds:
            self.broken[rule].append(evidence)

    def send(self, producer, key):
        with self.lock:
            self.sent.append((producer, key))
            return len(self.sent) - 1

    def see(self, partition, offset, number):
        with self.lock:
            earlier = self.shown.setdefault((partition, offset), number)
            self._check(earlier == number, "two values at one offset", partition, offset, earlier, number)

    def acknowledge(self, partition, offset, number):
        """The offset is None if the client has only concluded from a later answer that the record is stored."""
        with self.lock:
            self.acknowledged[number] = partition, offset
            if offset is not None:
                self.see(partition, offset, number)
                self.ends[partition] = max(self.ends[partition], offset + 1)

    def see_end(self, partition, end, acknowledged_before):
        with self.lock:
            self._check(end >= acknowledged_before, "a stale end", partition, end, acknowledged_before)

    def assign(self, member, partition):
        with self.lock:
            self.floors[member, partition] = self.commits[partition]
            self.positions.pop((member, partition), None)

    def consume(self, member, partition, offset, number):
        with self.lock:
            self.see(partition, offset, number)
            self._check(offset >= self.floors[member, partition], "a commit was lost", member, partition, offset)
            self._check(offset == self.positions.get((member, partition), offset), "a member jumped", member, partition, offset)
            self.positions[member, partition] = offset + 1
            self.consumed.add(number)

    def commit(self, partition, offset):
        with self.lock:
            self.commits[partition] = max(self.commits[partition], offset)

    def problems(self, logs):
        """Takes each partition's final list of offsets and numbers. Maps each broken rule to its first cases."""
        stored, newest = {}, {}
        for partition, log in enumerate(logs):
            for index, (offset, number) in enumerate(log):
                self.see(partition, offset, number)
                self._check(offset == index, "a gap in the offsets", partition, offset)
                self._check(number in self.acknowledged, "stored but not acknowledged", number)
                self._check(number not in stored, "doubled", number)
                if number in self.acknowledged and number not in stored:
                    stream = self.sent[number][0], partition
                    self._check(number > newest.get(stream, -1), "reordered", number)
                    newest[stream] = number
                stored.setdefault(number, []).append((partition, offset))
        for number in range(len(self.sent)):
            self._check(number in self.acknowledged, "never acknowledged", number)
        for number, place in self.acknowledged.items():
            self._check(any(place in (found, (found[0], None)) for found in stored.get(number, ())), "lost", number, place)
            self._check(number in self.consumed, "skipped by the group", number)
        return {rule: cases[:5] for rule, cases in self.broken.items()}


def test_each_rule_can_be_broken(_):
    def broken_rules(log=((0, 0), (1, 1)), final=None, read=2, then=()):
        book = topic_ledger()
        book.assign("a", 0)
        for offset, number in log:
            book.send("producer", "key")
            book.acknowledge(0, offset, number)
        for offset, number in log[:read]:
            book.consume("a", 0, offset, number)
        for name, *arguments in then:
            getattr(book, name)(*arguments)
        return sorted(book.problems([final or log]))

    equal(broken_rules(then=[("commit", 0, 1), ("assign", "b", 0), ("consume", "b", 0, 1, 1), ("see_end", 0, 2, 2)]), [])
    equal(broken_rules(then=[("acknowledge", 0, None, 1)]), [])
    equal(broken_rules(then=[("acknowledge", 0, None, 1)], final=[(0, 0)]), ["lost"])
    for rule, history in {
        "lost": {"final": [(0, 0)]},
        "doubled": {"final": [(0, 0), (1, 1), (2, 1)]},
        "stored but not acknowledged": {"final": [(0, 0), (1, 1), (2, 9)]},
        "reordered": {"log": [(0, 1), (1, 0)]},
        "a gap in the offsets": {"log": [(1, 0), (2, 1)]},
        "skipped by the group": {"read": 1},
        "never acknowledged": {"then": [("send", "producer", "key")]},
        "two values at one offset": {"then": [("see", 0, 1, 0)]},
        "a stale end": {"then": [("see_end", 0, 1, 2)]},
        "a member jumped": {"then": [("consume", "a", 0, 0, 0)]},
        "a commit was lost": {"then": [("commit", 0, 2), ("assign", "b", 0), ("consume", "b", 0, 1, 1)]},
    }.items():
        equal(broken_rules(**history), [rule])
