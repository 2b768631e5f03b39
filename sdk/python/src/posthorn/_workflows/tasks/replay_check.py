"""Finds nondeterminism in workflow code by running it a second time."""

from __future__ import annotations

from operator import attrgetter

from ..._source_lines import line_of_function, with_line
from ..data.history import Entry
from ..replay.execution import Execution

# Up to this many entries, a history is checked at every event.
_SHORT_HISTORY = 512

_arguments_of = attrgetter("body", "within", "until", "routingKey", "answers", "reason")


class Replica(Execution):
    """Replays the history of another execution, which has already reported what differs from earlier code."""

    def __init__(self, original: Execution, length: int | None = None) -> None:
        super().__init__(
            original.workflow,
            original.name,
            original.history[:length],
            original.body_max,
            original.environment,
            original.hang_policy,
            original.digests.release,
        )
        self.task_at = original.task_at
        self.digests.own_step = 0


class _ComparingReplay(Replica):
    """Also compares the data and the durations of the entries from `first` on."""

    def __init__(self, original: Execution, first: int) -> None:
        super().__init__(original)
        self._first = first

    def compare_digests(self, start: Entry, recorded: Entry) -> None:
        if self.cursor.matched < self._first or start.is_loose:
            super().compare_digests(start, recorded)

    def start(self, start: Entry) -> Entry | None:
        recorded = super().start(start)
        is_compared = self.cursor.matched > self._first and start.kind != "run"
        if recorded and is_compared:
            is_same_data = recorded.digest == start.digest or start.is_loose
            if not is_same_data or _arguments_of(recorded) != _arguments_of(start):
                self.stop_here(f"{start.step_in_words()} has other arguments")
        return recorded


def length_for_step(history: list[Entry], step: int) -> int:
    """The replay for an attempt ends before the first event that follows the step's start."""
    start = next(index for index, entry in enumerate(history) if entry.step == step)
    return next((index for index in range(start, len(history)) if history[index].is_event), len(history))


def may_replay_for_step(original: Execution) -> bool:
    """Of the steps of a long history, only some get a replay, so that the total cost stays linear."""
    original.steps_without_replay += 1
    length = len(original.history)
    if length > _SHORT_HISTORY and original.steps_without_replay < length >> 4:
        return False
    original.steps_without_replay = 0
    return True


async def find_nondeterminism(original: Execution, first: int) -> str | None:
    """Returns how a replay differs from `original`, whose entries from `first` on are new."""
    length = len(original.history)
    # A longer history is checked 16 times while it doubles, and at its end, so that the total cost stays linear.
    shift = length.bit_length() - 5
    if length > _SHORT_HISTORY and not original.outcome and (first - 1) >> shift == length >> shift:
        return None
    with _ComparingReplay(original, first) as replay:
        await replay.replay()
        original.hang = replay.hang
        difference = replay.stop_reason or _difference(original, replay)
    return difference and (
        "its code is not deterministic. Take times and random values from `w`, and let steps return their results. "
        f"In a replay, {difference}"
    )


def _difference(original: Execution, replay: Execution) -> str | None:
    extra = replay.history[len(original.history) :]
    first, second = (one.ending and (one.ending.verdict, one.ending.body) for one in (original, replay))
    if not extra and first == second:
        return None
    difference = f"it adds {extra[0].in_words()}" if extra else "it has another result"
    return with_line(difference, line_of_function(original.workflow))
