"""The ledger stands outside of the broker. It records each publish and its answer, and collects the rules that were broken.

It knows no protocol, and has the rules that always hold: a publish is answered at most once, and nothing else is answered.
What may happen to a delivery depends on the failure under test, so subclasses add those rules. README.md lists them.
"""
import collections
import dataclasses

EVIDENCE_MAX = 10


@dataclasses.dataclass(slots=True, eq=False)
class message:
    publisher: object
    number: int
    published: float = 0.0
    to: tuple = ()             # Where it has to arrive, if a ledger has several destinations.
    is_persistent: bool = True
    is_confirmed: bool = None  # It is None until the answer comes.
    answered: float = 0.0
    last: object = None        # Its latest delivery, for rules that compare the next one with it.


class ledger:
    """A message is named by its publisher and its number. The caller brings the times, and enters a publish before it sends it."""

    def __init__(self):
        self.messages = {}  # (publisher, number) -> message
        self.broken = collections.defaultdict(list)  # rule -> the first cases
        self.counts = collections.Counter()

    def check(self, condition, rule, evidence):
        if not condition:
            self.on_broken(rule, evidence)
        return condition

    def on_broken(self, rule, evidence):
        if len(self.broken[rule]) < EVIDENCE_MAX:
            self.broken[rule].append(repr(evidence))

    def enter(self, publisher, number, now=0.0, **facts):
        made = self.messages[publisher, number] = message(publisher, number, now, **facts)
        return made

    def answer(self, publisher, number, is_confirmed, now=0.0):
        """Returns the message, or None if it was never published."""
        it = self.messages.get((publisher, number))
        if self.check(it, "answered but never published", (publisher, number)):
            self.check(it.is_confirmed is None, "answered twice", it)
            it.is_confirmed, it.answered = is_confirmed, now
            self.counts["confirmed" if is_confirmed else "refused"] += 1
        return it

    def unanswered(self):
        return [each for each in list(self.messages.values()) if each.is_confirmed is None]
