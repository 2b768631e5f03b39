"""The futures of steps."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine, Generator, Sequence
from contextvars import Context
from dataclasses import replace
from typing import TYPE_CHECKING, Any, Self, TypeVar

from .._codec import Codec
from ..errors import DecodeError, StepError, StepRejectedError, StepTimeoutError
from .execution import Execution
from .history import Entry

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


class Wait(Step[Any]):
    """A step that waits for an event. After a race has withdrawn it, awaiting it starts it again."""

    def __init__(self, execution: Execution, start: Entry) -> None:
        super().__init__(loop=execution.loop)
        self.start = start
        self.execution = execution
        self.races: list[Race] = []
        self.is_withdrawn = False
        recorded = execution.start_waiting(self) or start
        self._hash = start.step
        # The recorded limit counts, since the code's may have changed after the node set its timer.
        has_deadline = recorded.within or recorded.kind == "sleep"
        self.due_at = (recorded.until or execution.now + (recorded.within or 0)) if has_deadline else None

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
        if self.done():
            return False
        self.execution.withdraw(self.start.step)
        super().cancel(msg)
        self._decide_races()
        return True

    def on_event(self, event: Entry) -> None:
        self.settle(event)
        self._decide_races()

    def settle(self, event: Entry) -> None:
        raise NotImplementedError

    def end_if_overdue(self) -> None:
        """Only a sleep ends without an event."""

    def resume(self) -> None:
        self.end_if_overdue()
        if self.done() or not self.execution.may_record():
            return
        if self.is_withdrawn:
            self.restart()
        elif self.execution.is_cleaning_up and self.start.step not in self.execution.cursor.open:
            self.stop_at_await("the cancellation has withdrawn: start a new step")

    def restart(self) -> None:
        """Keeps the deadline."""
        self.start = replace(self.start, step=0)
        if self.start.until:
            self.start.until = self.due_at
        elif self.due_at is not None:
            self.start.within = max(self.due_at - self.execution.now, 1)
        self.is_withdrawn = False
        self.execution.start_waiting(self)

    def leave(self, race: Race) -> None:
        self.races = [other for other in self.races if other is not race]
        if not (self.done() or self.is_withdrawn or self.races or self._callbacks):
            self.is_withdrawn = True
            self.execution.withdraw(self.start.step)

    def fail(self, event: Entry) -> None:
        error = StepTimeoutError if event.end == "timed_out" else StepRejectedError if event.rejected else StepError
        self.set_exception(error(event.reason or f"{self.start.step_in_words()} has failed", self.start.name or ""))

    def stop_at_await(self, cause: str) -> None:
        self.execution.stop_here(f"its code awaits {self.start.step_in_words()}, which {cause}")

    def _decide_races(self) -> None:
        for race in self.races:
            race.decide()


class Sleep(Wait):
    def settle(self, event: Entry) -> None:
        self.set_result(None)

    def end_if_overdue(self) -> None:
        # A sleep that is overdue must win against signals that wait.
        if self.is_withdrawn and not self.done() and self.execution.now >= (self.due_at or 0):
            self.set_result(None)


class Request(Wait):
    """A function, call, activity or child."""

    def __init__(self, execution: Execution, start: Entry, codec: Codec[Any]) -> None:
        super().__init__(execution, start)
        self._codec = codec

    def settle(self, event: Entry) -> None:
        if event.end != "done":
            self.fail(event)
            return
        try:
            self.set_result(self._codec.decode(event.body, "result"))
        except DecodeError as error:
            # The step has succeeded, and a corrected hint lets the run go on.
            self.execution.stop_here(f"its code cannot read the result of {self.start.step_in_words()}: {error}")

    def restart(self) -> None:
        self.stop_at_await("`w.any` has withdrawn: use asyncio.wait to leave the losers running")


class Race(Step[Step[Any]]):
    """Ends with the first of its steps, and withdraws the others."""

    def __init__(self, execution: Execution, steps: Sequence[Wait]) -> None:
        super().__init__(loop=execution.loop)
        self._steps = list(dict.fromkeys(steps))
        for step in self._steps:
            step.end_if_overdue()
        self.decide()
        if not self.done():
            for step in self._steps:
                step.resume()
                step.races.append(self)

    def __hash__(self) -> int:
        return hash(self._steps[0])

    def cancel(self, msg: Any = None) -> bool:
        if not self.done():
            self._leave_steps()
        return super().cancel(msg)

    def decide(self) -> None:
        first = next((step for step in self._steps if step.done()), None)
        if first is None:
            return
        self._leave_steps()
        if first.cancelled():
            super().cancel()
        elif error := first.exception():
            self.set_exception(error)
        else:
            self.set_result(first)

    def _leave_steps(self) -> None:
        for step in self._steps:
            step.leave(self)
