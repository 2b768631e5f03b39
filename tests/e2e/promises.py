"""The ledger that holds replicated queues to their promises. README.md has its rules; the caller brings each event's time.

A *session* is one connection of a client. A message is named by its queue, the session that published it, and its number there.
"""
import dataclasses
import math
import struct

from ledger import ledger, message

NAME = struct.Struct(">II")
RULES = ("lost", "corrupt", "came back", "came back after a commit", "taken from its holder", "unmarked", "out of order",
         "two active consumers", "offsets differ", "refused", "unanswered", "answered twice", "confirmed by a minority", "interrupted")


def body_of(publisher, number):
    """Most have up to 512 octets; some take many packets, so that a cut falls into them."""
    return NAME.pack(publisher, number) * (10_000 if number % 499 == 0 else 1 + number * 37 % 64)


@dataclasses.dataclass
class outage:
    """These nodes are dead, frozen or cut off. The clients of all others may notice a pause, and nothing else."""
    nodes: tuple
    safe_before: float           # Acknowledgements up to this time have had their chance to get through.
    begun: float
    in_force: float = math.inf
    mended: float = math.inf
    over: float = math.inf       # Messages flow through all nodes again.
    is_minority: bool = False
    is_fatal: bool = False       # The processes end, and their connections with them.


@dataclasses.dataclass(eq=False)
class session:
    number: int
    node: str
    opened: float


@dataclasses.dataclass(slots=True, eq=False)
class delivery:
    of: message = dataclasses.field(repr=False)
    to: session
    at: float
    is_marked: bool
    acknowledged: float = math.inf
    is_committed: bool = False


class replication_rules(ledger):
    """It is about one queue. With `is_shared`, several consumers get messages side by side; otherwise one does at a time."""

    def __init__(self, outages, is_shared=False):
        super().__init__()
        self.outages, self.is_shared = outages, is_shared
        self.newest, self.offsets, self.held, self.gone = {}, {}, set(), set()

    def _require(self, condition, rule, *evidence):
        self.check(condition, rule, evidence)

    def _outages_of(self, client, since):
        return [each for each in self.outages if each.over >= since and client.node in each.nodes]

    def on_publish(self, by, number, now):
        self.enter(by.number, number, now)

    def on_answer(self, to, number, is_confirmed, now):
        it = self.answer(to.number, number, is_confirmed, now)
        outages = self._outages_of(to, it.published)
        self._require(is_confirmed or outages, "refused", it, to, now)
        was_alone = any(each.is_minority and each.in_force < it.published and now < each.mended for each in outages)
        self._require(not (is_confirmed and was_alone), "confirmed by a minority", it, to, now)
        return it

    def on_interruption(self, of, why, is_of_connection, now):
        """A consumer was cancelled, a channel closed, or a connection lost."""
        self.counts["interruptions"] += 1
        self._require(any(each.is_fatal or not is_of_connection for each in self._outages_of(of, now)), "interrupted", of, why, now)
        self.held = {each for each in self.held if each.to is not of}
        self.gone.add(of.number)

    def _find(self, body):
        name = NAME.unpack(body[:NAME.size].ljust(NAME.size))
        is_whole = name in self.messages and body == body_of(*name)
        self._require(is_whole, "corrupt", name)
        return self.messages[name] if is_whole else None

    def _check_order(self, new, reader):
        newest = self.newest.get((new.of.publisher, reader), 0)
        self._require(new.of.number > newest, "out of order", new.of, new, newest)
        self.newest[new.of.publisher, reader] = max(newest, new.of.number)

    def _check_return(self, old, new):
        self.counts["delivered again"] += 1
        self._require(new.is_marked, "unmarked", old.of, new)
        self._require(not old.is_committed, "came back after a commit", old.of, new)
        is_excused = any(old.acknowledged > each.safe_before for each in self._outages_of(old.to, old.at))
        self._require(is_excused, "taken from its holder" if old.acknowledged == math.inf else "came back", old.of, new)

    def on_delivery(self, to, body, is_marked, now):
        it = self._find(body)
        new = delivery(it, to, now, is_marked)
        if not it:
            return new
        self.counts["delivered"] += 1
        # A delivery that was on its way to the client when its node failed may be read after that to the next consumer.
        failures = [each for each in self._outages_of(to, now) if max(it.published, to.opened) < each.in_force]
        if old := it.last:
            if old.to.node != to.node and old.is_marked and any(old.at > each.begun for each in failures):
                self.counts["overtaken on their way"] += 1
                return new
            self._check_return(old, new)
            self.held.discard(old)
        elif not (self.is_shared and is_marked and self.outages and self.outages[-1].over > it.published):
            # Otherwise the message may have gone to a failed node first, whose client never saw it.
            self._check_order(new, to if self.is_shared else None)
        if not self.is_shared and not failures:
            rivals = [each for each in self.held if each.to is not to and each.of.publisher == it.publisher and each.of.number < it.number]
            self._require(not rivals, "two active consumers", it, new, rivals)
        it.last = new
        self.held.add(new)
        return new

    def on_acknowledgement(self, of, now):
        of.acknowledged = now
        self.held.discard(of)

    def on_entry(self, to, body, offset, due, now):
        """A reader of a stream has got an entry, where it expects the offset `due`."""
        it = self._find(body)
        new = delivery(it, to, now, False)
        self._require(offset == due and self.offsets.setdefault(offset, it) is it, "offsets differ", it, to, offset, due)
        if it:
            self.counts["delivered"] += 1
            self._check_order(new, to)
            it.last = new
        return new

    def missing(self):
        return [each for each in self.messages.values() if each.is_confirmed and not each.last]

    def close(self):
        """Every publisher has waited for its answers, and the queue was read to its end."""
        lost = self.missing()
        self._require(not lost, "lost", len(lost), lost[:3])
        for each in self.unanswered():
            self._require(each.publisher in self.gone, "unanswered", each)
