"""Lets a replay pass the entries that its code lacks: retired guards, and the steps that a newer release has added."""

from __future__ import annotations

from collections.abc import Callable

from ..data.history import Entry

Matcher = Callable[[Entry], bool]

_WAITING = frozenset({"ask", "call", "child", "function", "sleep", "signal", "update", "on_cancel"})
_EFFECTS = frozenset({"ask", "call", "child", "function", "send", "publish", "write"})


class PassedSteps:
    """Implements the rules for seeking in docs/internals/worker-protocol.md."""

    def __init__(self, history: list[Entry], is_cancellation: Matcher) -> None:
        self.versions: dict[str, int] = {}
        """The numbers of the passed guards, for code that asks for them later."""
        self.is_from_other_code = False
        """The history has a guard or a number that the code does not know, so other steps may be passed, too."""
        self._history = history
        self._is_cancellation = is_cancellation
        self._effects: dict[str, Entry] = {}

    def find(self, first: int, matches: Matcher, is_idle: bool) -> int:
        """Returns the index of the first entry from `first` on that `matches`, or `first` if none can be reached.

        The end of the history or a cancellation is a match if the code `is_idle`, or if only guards precede it.
        """
        waiting: set[int] = set()
        may_pass_steps = self.is_from_other_code
        has_passed_steps = False
        index = first
        while index < len(self._history) and not self._is_cancellation(entry := self._history[index]):
            if matches(entry):
                return first if waiting else index
            if entry.e == "ended" and entry.step in waiting:
                waiting.remove(entry.step)
            elif entry.e == "started" and entry.kind == "version":
                may_pass_steps = True
            elif entry.e == "started" and may_pass_steps:
                has_passed_steps = True
                if entry.kind in _WAITING:
                    waiting.add(entry.step)
            else:
                return first
            index += 1
        return index if not waiting and (is_idle or not has_passed_steps) else first

    def add(self, start: Entry) -> None:
        self.is_from_other_code = True
        if start.kind == "version":
            self.versions[start.name or ""] = int(start.body or 0)
        elif start.kind in _EFFECTS:
            self._effects[start.step_in_words()] = start

    def repeated_by(self, start: Entry) -> Entry | None:
        """Returns the passed step whose effect a new step would repeat."""
        return self._effects.get(start.step_in_words()) if self._effects else None
