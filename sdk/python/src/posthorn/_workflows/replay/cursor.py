"""Compares the entries that the code makes with its history."""

from __future__ import annotations

from functools import partial
from typing import Protocol

from ..data.history import Entry
from .passed_steps import Matcher, PassedSteps

# This is an estimate of the memory for an entry without its body.
_ENTRY_SIZE = 300


class OpenStep(Protocol):
    start: Entry

    def on_event(self, event: Entry) -> None: ...


class Mismatch(Exception):
    def __init__(self, entry: Entry, code_does: str) -> None:
        super().__init__(f"its history has {entry.in_words()}, where the code {code_does}")
        self.is_at_sleep = code_does == "has sleep" or (entry.e, entry.kind) == ("started", "sleep")


def _is_cancellation(steps: dict[int, OpenStep], entry: Entry) -> bool:
    """It has no step if the run has no `on_cancel`."""
    return entry.is_event and (not entry.step or (entry.step in steps and steps[entry.step].start.kind == "on_cancel"))


class Cursor:
    """While `matched` is less than the length of the history, the code must repeat its entries. Then it appends.

    A withdrawal may come at any place between two events. Its exact place depends on the version of asyncio, and on
    the order of sets.
    """

    def __init__(self, history: list[Entry]) -> None:
        self.history = history
        self.matched = 0
        self.has_added = False
        self.size = 0
        self.step_count = 0
        self.open: dict[int, OpenStep] = {}
        self.passed = PassedSteps(history, partial(_is_cancellation, self.open))
        # Only the code or only the history has withdrawn these steps so far. Each has its place, and the difference.
        self._unpaired: dict[int, tuple[int, str]] = {}

    @property
    def expected(self) -> Entry | None:
        return self.history[self.matched] if self.matched < len(self.history) else None

    @property
    def is_replaying(self) -> bool:
        return self.matched < len(self.history) or bool(self._unpaired)

    def is_awaited(self, entry: Entry) -> bool:
        return entry.is_event and (entry.step in self.open or not entry.step)

    def is_cancellation(self, entry: Entry) -> bool:
        return _is_cancellation(self.open, entry)

    def has_next(self, start: Entry) -> bool:
        expected = self.seek(start.is_same_start)
        return expected is not None and start.is_same_start(expected)

    def start(self, start: Entry) -> Entry | None:
        """Numbers `start`, and returns the recorded entry. There is none if a cancellation came before it."""
        expected = self.seek(start.is_same_start)
        if expected is None:
            self.check_withdrawals()
            if repeated := self.passed.repeated_by(start):
                raise Mismatch(repeated, "would repeat it as a later step")
        elif self.is_cancellation(expected):
            return None
        elif not start.is_same_start(expected):
            raise Mismatch(expected, f"has {start.step_in_words()}")
        start.step = self.step_count + 1
        return self.advance(expected or start)

    def withdraw(self, step: int) -> None:
        def matches(entry: Entry) -> bool:
            return entry.end == "withdrawn" and entry.step == step

        if not self._unpaired.pop(step, None):
            expected = self.seek(matches)
            if expected is None:
                self.advance(Entry("ended", step, end="withdrawn"))
            elif matches(expected):
                self.advance(expected)
            elif not self.is_cancellation(expected):
                self._unpaired[step] = (self.matched, f"withdraws {self.open[step].start.step_in_words()}")
        del self.open[step]

    def check_withdrawals(self) -> None:
        if self._unpaired:
            self.matched, code_does = next(iter(self._unpaired.values()))
            raise Mismatch(self.history[self.matched], code_does)

    def seek(self, matches: Matcher, is_idle: bool = False) -> Entry | None:
        """Passes the entries before one that `matches`, if that is allowed. Returns the next entry in any case."""
        while (expected := self.expected) and not matches(expected):
            if not self._pass_withdrawal(expected):
                for entry in self.history[self.matched : self.passed.find(self.matched, matches, is_idle)]:
                    if self.advance(entry).e == "started":
                        self.passed.add(entry)
                return self.expected
        return expected

    def advance(self, entry: Entry) -> Entry:
        if self.matched == len(self.history):
            self.history.append(entry)
            self.has_added = True
        self.matched += 1
        self.step_count += entry.e == "started"
        self.size += _ENTRY_SIZE + len(entry.body or b"") + len(entry.note or b"") + len(entry.reason or "")
        return entry

    def _pass_withdrawal(self, entry: Entry) -> bool:
        if entry.end != "withdrawn":
            return False
        if entry.step in self.open:
            self._unpaired[entry.step] = (self.matched, f"waits for {self.open[entry.step].start.step_in_words()}")
        elif not self._unpaired.pop(entry.step, None):
            return False
        self.advance(entry)
        return True
