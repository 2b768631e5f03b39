"""Checks the signals and updates of the outermost run. This is a port of tests/simulator/saga_messages.hpp."""

import itertools
from collections import Counter


def answer_to(number):
    """The signal and the update carry a number. The run repeats that of an update, or declines it."""
    return "declined" if number % 3 == 0 else number


def _numbers_read(run, kind):
    return Counter(step.result.body["number"] for step in run.steps if (step.kind, step.state) == (kind, "done"))


class MessageLedger:
    def __init__(self, broken):
        self.numbers = itertools.count(1)
        self.received = set()
        """The code has got these signals."""
        self._broken = broken
        self._dead = set()
        self._owed = set()
        self._refused = set()
        self._replies = {}

    def report(self, promise, number):
        self._broken.append(f"{promise} (message {number})")

    def on_signal(self, number, is_accepted):
        (self._owed if is_accepted else self._refused).add(number)

    def before_retry(self, run):
        """A compensated run starts again, and gets its signals again. Any other retry may erase a signal step."""
        if not any(step.kind == "compensate" for step in run.steps):
            self.before_erasure(run)

    def before_erasure(self, run):
        """The run has handled the signals that it has read. It still owes the others."""
        self._owed.difference_update(_numbers_read(run, "signal"))

    def on_dead_letters(self, letters):
        self._dead.update(letter.body["number"] for letter in letters if letter.type == "nudge")

    def on_reply(self, number, reply):
        """`reply` is the number in the answer, or the text of an error."""
        if self._replies.get(number, reply) != reply:
            self.report("an update got two replies", number)
        self._replies[number] = reply
        if reply != answer_to(number) and not str(reply).startswith("the run has ended"):
            self.report(f"an update got the wrong reply {reply}", number)

    def check_signals(self, run):
        """`run` is None once it is erased."""
        read = _numbers_read(run, "signal") if run else Counter()
        kept = read + Counter(signal.body["number"] for signal in (run.unread_signals if run else ()))
        for number in self._owed.difference(kept, self._dead):
            self.report("a signal is lost", number)
        for number in set(read).difference(self.received, self._dead):
            self.report("a signal has not reached the code", number)
        for number, count in kept.items():
            if count > 1:
                self.report("a signal came twice", number)
            if number in self._refused:
                self.report("a refused start has delivered its signal", number)

    def check_handlers(self, run):
        """The run has completed. Its handler takes one update at a time, so only the last can be unanswered."""
        taken = list(_numbers_read(run, "update"))
        if len(taken) > sum(step.kind == "answer" for step in run.steps):
            self.report("a run has completed before its handler", taken[-1])

    def check_updates(self, run, is_whole):
        """The history is whole unless the run was retried, reset or replaced."""
        taken = _numbers_read(run, "update")
        for number, count in taken.items():
            if count > 1:
                self.report("an update was read twice", number)
        if not is_whole:
            return
        answered = [number for number, reply in self._replies.items() if reply == answer_to(number)]
        for number, reply in self._replies.items():
            if (number in answered or str(reply).endswith("answered the update")) != (number in taken):
                self.report("a reply contradicts the history", number)
        if len(answered) != sum(step.kind == "answer" for step in run.steps):
            self.report("an answer has not reached its caller", 0)
