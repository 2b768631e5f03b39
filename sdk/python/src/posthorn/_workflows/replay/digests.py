"""Decides whether a step with other data than its history has recorded stops the run."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from ..data.history import Entry
from ..data.plain_data import EXTRA_BITS, captured_names


class Digests:
    """Implements the rules for digests in docs/internals/worker-protocol.md. Its methods return the reason to stop."""

    def __init__(self, history: list[Entry], release: int) -> None:
        self.release = release
        """The hash of the code's release. It is 0 in the check before a deploy."""
        self.event_step: int | None = None
        """The step that the task's event ends."""
        self.own_step: int | None = None
        """A `step` task has only a part of the history, so it judges only this function."""
        self.changed_functions: set[int] = set()
        """The functions that may still run, and would get other arguments."""
        self.changed_names: dict[str, None] = {}
        """The steps that another release has recorded with other data."""
        self._history = history
        self._ended: set[int | None] | None = None
        # These hold only the steps that differ.
        self._recorded: set[object] = set()
        self._given: set[object] = set()
        self._has_old = False

    def release_for(self, start: Entry) -> int:
        """A digest with captured variables has too few bits for a long loop, so `release` carries some more."""
        return self._release_with(start.extra if _names(start) else None)

    def _release_with(self, extra: int | None) -> int:
        return self.release if extra is None else (self.release << EXTRA_BITS | extra) % (1 << 32) or 1

    def compare(self, start: Entry, recorded: Entry) -> str | None:
        # A node of version 0.5 also drops `release`, but then the digest is of today's form.
        if start.old_digest and not recorded.release and _names(start) != _names(recorded):
            start = _as_of_0_5(start)
        if start.digest == recorded.digest or not (start.digest and recorded.digest):
            return None
        if start.revision != recorded.revision:
            return None
        # A function may come to capture other variables. In a loose digest, these bits cover all data that is fixed.
        has_same_names = _names(start) == _names(recorded)
        is_own = self.release and recorded.release == self._release_with(_extra(recorded))
        if is_own and not (start.is_loose and has_same_names):
            return _reason(start, "Sort sets, and take times and random values from `w`. If the change is on purpose")
        old, new = _key(recorded, _extra(recorded)), _keys(start)
        self._recorded.add(old)
        self._given |= new
        self._has_old |= not recorded.release
        if old in self._given or not new.isdisjoint(self._recorded):
            return _swapped(start)
        has_other_data = not has_same_names and _extra(recorded) == start.extra if start.is_loose else has_same_names
        if recorded.release and has_other_data and self._may_run(recorded):
            if recorded.digest in (start.earlier_digests or tuple)():
                return None
            self.changed_functions.add(recorded.step)
            if self.own_step in (None, recorded.step):
                return _reason(start, "The function may still run, and would get that data. If that is on purpose")
        if recorded.release or has_same_names:
            self.changed_names[start.revised_name] = None
        return None

    def check_new(self, start: Entry) -> str | None:
        if not self._recorded:
            return None
        old = _keys(_as_of_0_5(start)) if self._has_old and start.old_digest else set()
        return None if self._recorded.isdisjoint(_keys(start) | old) else _swapped(start)

    def _may_run(self, start: Entry) -> bool:
        if start.kind != "function":
            return start.has_function
        if self._ended is None:
            self._ended = {self.event_step, *_ended_steps(self._history)}
        return start.step not in self._ended


def _ended_steps(history: list[Entry]) -> Iterator[int]:
    """A cancellation ends all steps before it, without an entry for each."""
    on_cancel = count = 0
    for entry in history:
        if entry.e == "started":
            count = entry.step
            on_cancel = count if entry.kind == "on_cancel" else on_cancel
        else:
            yield from range(count + 1) if entry.step == on_cancel else (entry.step,)


def _as_of_0_5(start: Entry) -> Entry:
    return replace(start, digest=start.old_digest() if start.old_digest else None, release=None, is_loose=False)


def _names(start: Entry) -> int:
    return captured_names(start.digest) if start.has_function else 0


def _extra(start: Entry) -> int | None:
    return start.release % (1 << EXTRA_BITS) if start.release and _names(start) else None


def _key(start: Entry, extra: int | None) -> object:
    return start.kind, start.name, start.type, start.digest, extra


def _keys(start: Entry) -> set[object]:
    """An entry of version 0.5 has no extra bits."""
    return {_key(start, None), _key(start, _extra(start))}


def _swapped(start: Entry) -> str:
    return _reason(start, "These steps have swapped places, so one would run twice. To change their order")


def _reason(start: Entry, cause: str) -> str:
    name = start.revised_name
    return (
        f"its code gives '{name}' other data than its history has recorded. {cause}, guard it with `w.version`, "
        f"or give the workflow the option revisions={{{name!r}: {(start.revision or 0) + 1}}}"
    )
