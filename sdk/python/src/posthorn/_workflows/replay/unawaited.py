"""Finds the exceptions, failures and steps that workflow code has lost, because it has not awaited them."""

from __future__ import annotations

import asyncio
from collections import deque
from typing import Any, NamedTuple, Protocol

from ...errors import StepError
from ..data.failures import decisive_error, failure_reason
from ..data.history import Entry
from ..event_loop.futures import Observed, WorkflowGather, WorkflowTask
from ..event_loop.lines import raising_line, running_line
from ..event_loop.loop import is_unwinding_error
from ..hangs.interrupts import Interrupted
from .notes import Loss
from .run_state import RunState

_EFFECTS = ("function", "ask", "call", "child", "send", "publish")
_RAISED_MAX = 16
_CAUSE_SIZE_MAX = 1000


class _Raised(NamedTuple):
    """A failure that the code has read. It may have skipped the `await` of the steps and tasks up to these numbers."""

    error: BaseException
    step: int
    task: int


class _Step(Protocol):
    start: Entry
    line: str | None


class _Receiver(_Step, Protocol):
    holder: WorkflowTask | None
    is_seen: bool
    is_excused: bool


class Unawaited:
    def __init__(self, execution: RunState) -> None:
        self.execution = execution
        self.steps: dict[int, _Step] = {}
        """The functions, calls, activities and children that the code has started, and not used yet."""
        self.pending: dict[int, _Step] = {}
        """Those that were open when the code ended. The run waits for them."""
        self.signals: list[_Receiver] = []
        """The steps that have taken a signal or an update while no code waited for them."""
        self.first_new_step = 1
        """The number of the first step since the last event."""
        self._losing_tasks: dict[WorkflowTask, str] = {}
        self._raised: deque[_Raised] | None = None
        self._last_excused_step = 0
        self._is_trying_out = False
        self._failed: list[asyncio.Future[Any]] = []

    def forget(self) -> None:
        """A cancellation abandons the code, which can then await nothing any more."""
        for held in (self.steps, self.pending, self.signals, self._losing_tasks, self._failed):
            held.clear()

    def on_raised(self, error: BaseException, is_of_task: bool = False) -> None:
        execution = self.execution
        if not execution.ending:
            self._raised = self._raised or deque(maxlen=_RAISED_MAX)
            task = execution.loop.last_task_number if is_of_task else 0
            self._raised.append(_Raised(error, execution.cursor.step_count, task))

    def on_awaited(self, step: Observed, label: str) -> None:
        """The step has taken a message, and is about to wake the code that waits for it."""
        for callback, _ in step._callbacks or ():
            task = getattr(callback, "__self__", None)
            if isinstance(task, WorkflowTask) and task.has_lost and not task.is_awaited:
                self._losing_tasks[task] = label

    def on_late_event(self, event: Entry) -> None:
        """Takes an event that has come after the end of the code."""
        step = self.pending.pop(event.step, None)
        if step and event.end != "done" and event.step > self._last_excused_step:
            self._refuse_failure(step.start.label, step.line)

    def on_ignored(self, start: Entry) -> None:
        if self._is_trying_out and start.kind in _EFFECTS:
            self._refuse_task(start, running_line(self.execution.workflow.module))

    def unread_signals(self) -> list[_Receiver]:
        """Returns the steps with signals that the code has not read. The node passes them on, or dead-letters them."""
        ending = self.execution.ending
        signals = self.signals if ending and ending.verdict in ("done", "continued") else ()
        return [one for one in signals if one.start.kind == "signal" and not (one.is_seen or one.holder)]

    def losses(self) -> list[Loss]:
        """Call it when the run has ended. A task may have stored its message, so this stops no run."""
        text = "a task that asyncio.wait has left pending has taken {}, and its result is unread: cancel such tasks"
        return [Loss(label, text.format(label)) for task, label in self._losing_tasks.items() if task.has_unread_result]

    @property
    def _has_continued(self) -> bool:
        ending = self.execution.ending
        return ending is not None and ending.verdict == "continued"

    def check(self) -> None:
        """Call it whenever the code waits or has ended."""
        execution = self.execution
        ending, failed = execution.ending, execution.loop.failed
        if ending:
            failed += (task for task in execution.loop.tasks if task.done())
        for future in failed:
            self._sort(future)
        failed.clear()
        if ending and ending.verdict in ("done", "continued"):
            self._check_end()

    def _sort(self, future: asyncio.Future[Any]) -> None:
        error = _unread_error(future)
        if error is None or isinstance(error, Interrupted) or is_unwinding_error(error):
            return
        if isinstance(future, asyncio.Task | WorkflowGather) and not failure_reason(error):
            cause = decisive_error(error)
            self.execution.refuse(
                f"a task that no code awaits has raised {type(cause).__name__}: {str(cause)[:_CAUSE_SIZE_MAX]}. "
                "Fix that, catch the exception in the task, or await the task before it fails",
                raising_line(cause, self.execution.workflow.module),
            )
        else:
            self._failed.append(future)

    def _check_end(self) -> None:
        execution = self.execution
        last_step, last_task = self._excused() if self._raised else (0, 0)
        for future in self._failed:
            step: Any = future if hasattr(future, "start") else None
            is_excused = 0 < step.start.step <= last_step if step else 0 < getattr(future, "number", 0) <= last_task
            if not is_excused and (error := _unread_error(future)):
                cause = decisive_error(error)
                what = step.start.label if step else "a step" if isinstance(cause, StepError) else "a task or future"
                line = getattr(future, "line", None) or raising_line(cause, execution.workflow.module)
                self._refuse_failure(f"{what} ({type(cause).__name__})", line)
        for signal in self.signals:
            if signal.holder:
                is_lost = not getattr(signal.holder, "is_seen", True)
            elif self._has_continued and signal.start.kind == "signal":
                # The node passes this signal on to the new history.
                is_lost = False
            else:
                is_lost = not (signal.is_seen or signal.is_excused)
            if is_lost:
                self.execution.refuse(
                    f"its code has ended without reading {signal.start.label}, which this step has taken: "
                    "use `w.any`, or cancel the steps that asyncio.wait leaves pending",
                    signal.line,
                )
        self.check_tasks()
        if self.steps and not execution.stop_reason:
            self._wait_for_steps(last_step)

    def check_tasks(self) -> None:
        """Call it before the end of the run drops or cancels the remaining tasks."""
        last_excused = self._excused()[1] if self._raised else 0
        running = asyncio.current_task(self.execution.loop) if self.execution.loop.is_running() else None
        for task in [*self.execution.loop.tasks]:
            is_left = not (task is running or task.done() or task.step or task.cancelling() or task.is_awaited)
            if is_left and task.number > last_excused:
                self._check_task(task)

    def _wait_for_steps(self, last_excused: int) -> None:
        cursor, self._last_excused_step = self.execution.cursor, last_excused
        # A task that was cancelled before its first line has not passed that on to its step yet.
        cancelled = [task.step for task in self.execution.loop.tasks if task.cancelling()]
        for number, step in self.steps.items():
            if number in cursor.open and step not in cancelled:
                self.pending[number] = step
        # No code would read the messages that arrive meanwhile.
        for number, wait in [*cursor.open.items()] if self.pending else ():
            expected = cursor.expected
            if wait.start.kind in ("signal", "update") and (expected is None or expected.end == "withdrawn"):
                cursor.withdraw(number)

    def _excused(self) -> tuple[int, int]:
        """A failure that has ended a forgotten task was not caught."""
        unread = {id(_unread_error(future)) for future in self._failed}
        caught = [one for one in self._raised or () if id(one.error) not in unread]
        return max((one.step for one in caught), default=0), max((one.task for one in caught), default=0)

    def _check_task(self, task: WorkflowTask) -> None:
        """A task may be left waiting, but not with a step that has had no chance to run."""
        execution, step = self.execution, task._fut_waiter  # type: ignore[attr-defined]
        if step is None or step.done():
            may_log, execution.may_log, self._is_trying_out = execution.may_log, False, True
            try:
                execution.loop.try_out(task)
            finally:
                execution.may_log, self._is_trying_out = may_log, False
        elif hasattr(step, "start") and step.start.kind in _EFFECTS and step.start.step >= self.first_new_step:
            if not step.start.detached:
                self._refuse_task(step.start, step.line)

    def _refuse_task(self, start: Entry, line: str | None) -> None:
        self.execution.refuse(
            f"its code has ended without awaiting a task, so {start.label} of that task never runs: "
            "await the task, or cancel it if it is not needed",
            line,
        )

    def _refuse_failure(self, what: str, line: str | None) -> None:
        self.execution.refuse(
            f"its code has ended without reading the failure of {what}: "
            "await it, and catch the exception if the run is to go on",
            line,
        )


def _unread_error(future: asyncio.Future[Any]) -> BaseException | None:
    """Unlike `exception()`, this does not count as reading the error."""
    return future._exception if future._log_traceback else None
