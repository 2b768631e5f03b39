"""The futures of steps."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable, Coroutine, Generator, Sequence
from contextvars import Context
from dataclasses import replace
from typing import TYPE_CHECKING, Any, NamedTuple, Self, TypeVar

from ..._codec import Codec
from ..._reasons import error_from
from ..._source_lines import is_user_file
from ...errors import DecodeError, Reject, StepError, StepRejectedError, StepTimeoutError
from ..data.history import Entry
from ..data.readers import Reader, is_read_as_it_is
from ..event_loop.lines import calling_line
from ..replay.execution import TIMED_KINDS, Execution
from ..replay.notes import Subject, Unreadable

T = TypeVar("T")

if TYPE_CHECKING:
    # In a workflow, `create_task` accepts a step, but its type hint demands a coroutine.
    class _Base(asyncio.Future[T], Coroutine[Any, Any, T]):
        def send(self, value: Any, /) -> Any: ...
        def throw(self, *error: Any) -> Any: ...
        def close(self) -> None: ...
else:
    _Base = asyncio.Future


class Step(_Base[T]):
    """The outcome of a step that has started. It is an `asyncio.Future`, and cancelling it withdraws the step."""

    def __bool__(self) -> bool:
        loop, caller = self.get_loop(), sys._getframe(1)
        if loop.is_running() and is_user_file(caller.f_code.co_filename):
            execution: Execution = loop.execution  # type: ignore[attr-defined]
            if execution.ending is None:
                execution.refuse(
                    "its code uses a wait as a truth value, which is always true: "
                    "add `await`, or compare it with `None`",
                    f"{caller.f_code.co_filename}:{caller.f_lineno}",
                )
        return True


class _End(NamedTuple):
    """Of several ended steps, a race takes the one with the least end."""

    time: int
    number: int
    step_count: int


class Wait(Step[Any]):
    """A step that waits for an event. After a race has withdrawn it, awaiting it starts it again."""

    end: _End
    line: str | None = None
    is_seen = False
    is_excused = False
    """The run may complete although the code has not looked at the signal of this step."""

    def __init__(self, execution: Execution, start: Entry) -> None:
        super().__init__(loop=execution.loop)
        self.start = start
        self.execution = execution
        self.races: list[Race] = []
        self.is_withdrawn = False
        recorded = execution.start_waiting(self) or start
        self._hash = start.step
        # The recorded limit counts, since the code's may have changed after the node set its timer.
        has_deadline = recorded.kind == "sleep" or (recorded.within and recorded.kind in TIMED_KINDS)
        # Histories of version 0.4 lack `due`, so the rules of that version must not depend on it.
        self._limit_at = (recorded.until or execution.event_at + (recorded.within or 0)) if has_deadline else None
        self.due_at = (recorded.until or recorded.due or self._limit_at) if has_deadline else None

    def __hash__(self) -> int:
        return self._hash

    def __await__(self) -> Generator[Any, None, Any]:
        self.resume()
        return super().__await__()

    def add_done_callback(self, callback: Callable[[Self], object], /, *, context: Context | None = None) -> None:
        self.resume()
        if context is None:
            super().add_done_callback(callback)
        else:
            super().add_done_callback(callback, context=context)

    def cancel(self, msg: Any = None) -> bool:
        self.mark_used()
        if self.done():
            return super().cancel(msg)
        self.execution.withdraw(self.start.step)
        super().cancel(msg)
        self._on_end()
        return True

    def on_event(self, event: Entry) -> None:
        self.settle(event)
        if self.done():
            self._on_end()

    def settle(self, event: Entry) -> None:
        raise NotImplementedError

    def end_if_overdue(self) -> None:
        """Only a sleep ends without an event."""

    def mark_used(self) -> None:
        unawaited = self.execution.unawaited
        unawaited.steps.pop(self._hash, None)
        if self._log_traceback and self._exception:
            unawaited.on_raised(self._exception)

    def may_count_before(self, end: _End) -> bool:
        """Returns true if the node may hold an earlier event for this step, which has not ended."""
        is_early = self.start.kind in ("signal", "update") or (self.due_at is not None and self.due_at < end.time)
        # A start that was ignored in the place of a cancellation has the number 0.
        return is_early and (self.is_withdrawn or not 0 < self.start.step <= end.step_count)

    def start_stand_in(self) -> Sleep:
        """Lets the node decide between this ended step and others that may count before it."""
        return Sleep(self.execution, Entry(kind="sleep", within=1, due=self.end.time))

    def resume(self) -> None:
        self.mark_used()
        self.end_if_overdue()
        if self.done() or not self.execution.may_record():
            return
        if self.is_withdrawn:
            self.restart()
        elif self.execution.is_cleaning_up and self.start.step not in self.execution.cursor.open:
            self.stop_at_await("the cancellation has withdrawn: start a new step")

    def restart(self) -> None:
        """Keeps the deadline."""
        self.start = replace(self.start, step=0, within=None, due=None, rules=None, unwinds=None)
        if self.start.until:
            self.start.until = self.due_at
        elif self.due_at is not None:
            self.start.within, self.start.due = max(self.due_at - self.execution.present, 1), self.due_at
        self.is_withdrawn = False
        self.execution.start_waiting(self)

    def leave(self, race: Race) -> None:
        self.races = [other for other in self.races if other is not race]
        if not (self.done() or self.is_withdrawn or self.races or self._callbacks):
            self.is_withdrawn = True
            self.execution.withdraw(self.start.step)

    def fail(self, event: Entry) -> None:
        error = StepTimeoutError if event.end == "timed_out" else StepRejectedError if event.rejected else StepError
        reason = event.reason or f"{self.start.step_in_words()} has failed"
        self.set_exception(error_from(error, reason, self.start.name or ""))
        if not self.start.detached:
            self.execution.loop.failed.append(self)

    def read(self, event: Entry, reader: Reader) -> Any:
        subject = Subject(event, reader, self.start, self.line)
        return self.execution.notes.read(subject, self.execution.is_event_new)

    def stop_at_await(self, cause: str) -> None:
        self.execution.stop_here(f"its code awaits {self.start.step_in_words()}, which {cause}")

    def _on_end(self) -> None:
        execution = self.execution
        execution.end_count += 1
        self.end = _End(
            min(execution.now, self.due_at or execution.now), execution.end_count, execution.cursor.step_count
        )
        for race in self.races:
            race.decide(self)


class Sleep(Wait):
    def settle(self, event: Entry) -> None:
        self.set_result(None)

    def end_if_overdue(self) -> None:
        # Unless the node orders the events, an overdue sleep must win against signals that wait.
        execution = self.execution
        if self.is_withdrawn and not (execution.is_in_order or self.done()) and execution.now >= (self._limit_at or 0):
            self.set_result(None)
            self._on_end()


class Request(Wait):
    """A function, call, activity or child."""

    def __init__(self, execution: Execution, start: Entry, codec: Codec[Any]) -> None:
        super().__init__(execution, start)
        self._codec = codec
        self.line = calling_line()
        if not start.detached:
            execution.unawaited.steps[start.step] = self

    def __bool__(self) -> bool:
        """Correct code tests an optional step, and the run waits for one that is never awaited."""
        return True

    def result(self) -> Any:
        self.mark_used()
        return super().result()

    def exception(self) -> BaseException | None:
        self.mark_used()
        return super().exception()

    def settle(self, event: Entry) -> None:
        if event.end != "done":
            self.fail(event)
            return
        try:
            if event.note is None and is_read_as_it_is(self._codec, event.body):
                self.set_result(self._codec.decode(event.body, "result"))
            else:
                self.set_result(self.read(event, Reader(self._codec, "result")))
        except Unreadable:
            pass
        except (DecodeError, Reject) as error:
            # The step has succeeded, and a corrected hint lets the run go on.
            self.execution.stop_here(f"its code cannot read the result of {self.start.step_in_words()}: {error}")

    def restart(self) -> None:
        self.stop_at_await("`w.any` has withdrawn: use asyncio.wait to leave the losers running")


class Race(Step[Step[Any]]):
    """Ends with the first of its steps, and withdraws the others."""

    def __init__(self, execution: Execution, steps: Sequence[Wait]) -> None:
        super().__init__(loop=execution.loop)
        self._steps = list(dict.fromkeys(steps))
        self._ended: Wait | None = None
        for step in self._steps:
            step.mark_used()
            step.end_if_overdue()
        ended = [step for step in self._steps if step.done()]
        if not ended:
            self._wait_for(self._steps)
        elif execution.is_in_order:
            self._take_earliest(min(ended, key=lambda step: step.end))
        else:
            self.decide(ended[0])

    def __hash__(self) -> int:
        return hash(self._steps[0])

    def cancel(self, msg: Any = None) -> bool:
        if not self.done():
            self._leave_steps()
        return super().cancel(msg)

    def decide(self, first: Wait) -> None:
        if self._ended is not None and first is self._steps[-1]:
            first = self._ended
        self._leave_steps()
        first.is_seen = True
        if first.cancelled():
            super().cancel()
        elif error := first.exception():
            self.set_exception(error)
            first.execution.loop.failed.append(self)
        else:
            self.set_result(first)

    def _take_earliest(self, ended: Wait) -> None:
        waiting = [step for step in self._steps if not step.done()]
        if not any(step.may_count_before(ended.end) for step in waiting):
            self.decide(ended)
            return
        self._wait_for([step for step in waiting if not step.is_withdrawn or step.start.kind in TIMED_KINDS])
        self._ended = ended
        self._steps.append(ended.start_stand_in())
        self._wait_for(self._steps[-1:])

    def _wait_for(self, steps: list[Wait]) -> None:
        for step in steps:
            step.resume()
            step.races.append(self)

    def _leave_steps(self) -> None:
        for step in self._steps:
            step.leave(self)
            if step.done() and not step.cancelled():
                # The failure of a loser counts as read.
                step.is_excused = True
                step.exception()
