"""Finds the exceptions, failures and steps that workflow code has lost, because it has not awaited them."""

from __future__ import annotations

import asyncio
from collections import deque
from typing import TYPE_CHECKING, Any, NamedTuple

from ..._worker.forgotten_work import ForgottenWork
from ...errors import StepError
from ..data.failures import decisive_error, failure_reason
from ..data.history import Entry
from ..event_loop.futures import WorkflowGather, WorkflowTask
from ..event_loop.lines import raising_line, running_line
from ..event_loop.loop import Abandoned
from ..hangs.interrupts import Interrupted

if TYPE_CHECKING:
    from ..steps.receiving import Receive
    from ..steps.step import Wait
    from .execution import Execution

_EFFECTS = ("function", "ask", "call", "child", "send", "publish")
_RAISED_MAX = 16


class _Raised(NamedTuple):
    """A failure that the code has read. It may have skipped the `await` of the steps and tasks up to these numbers."""

    error: BaseException
    step: int
    task: int


class Unawaited:
    """Construct it in the context of the workflow's code."""

    def __init__(self, execution: Execution) -> None:
        self.steps: dict[int, Wait] = {}
        """The functions, calls, activities and children that the code has started, and not used yet."""
        self.bugs: list[BaseException] = []
        """The exceptions of tasks that are yet to be logged."""
        self.signals: list[Receive] = []
        """The steps that have taken a signal or an update while no code waited for them."""
        self.losers: list[tuple[Receive, int]] = []
        """Those that `asyncio.wait` had left pending, with the number of steps then."""
        self.losing_tasks: list[tuple[Receive, WorkflowTask]] = []
        """The steps that have taken a message for a coroutine that `asyncio.wait` had left pending."""
        self.first_new_step = 1
        """The number of the first step since the last event."""
        self.execution = execution
        self._raised: deque[_Raised] | None = None
        self._is_trying_out = False
        self._failed: list[asyncio.Future[Any]] = []
        self._coroutines = ForgottenWork(execution.workflow)

    def forget(self) -> None:
        """A cancellation abandons the code, which can then await nothing any more."""
        self.steps.clear()
        self.signals.clear()
        self.losers.clear()
        self.losing_tasks.clear()
        self._failed.clear()

    def on_raised(self, error: BaseException, is_of_task: bool = False) -> None:
        execution = self.execution
        if not execution.ending:
            self._raised = self._raised or deque(maxlen=_RAISED_MAX)
            task = execution.loop.last_task_number if is_of_task else 0
            self._raised.append(_Raised(error, execution.cursor.step_count, task))

    def on_taken(self, step: Receive) -> None:
        self.signals.append(step)
        if (left_at := getattr(step.holder or step, "left_at", None)) is not None:
            self.losers.append((step, left_at))

    def on_awaited(self, step: Receive) -> None:
        """The step has taken a message, and is about to wake the code that waits for it."""
        for callback, _ in step._callbacks or ():
            task = getattr(callback, "__self__", None)
            if isinstance(task, WorkflowTask) and task.lost_at is not None and not task.is_awaited:
                self.losing_tasks.append((step, task))

    def on_ignored(self, start: Entry) -> None:
        execution = self.execution
        if self._is_trying_out:
            if start.kind in _EFFECTS:
                self._refuse_task(start, running_line(execution.workflow.module))
        elif self._has_continued and start.kind in (*_EFFECTS, "write") and not execution.loop.is_closed():
            self._refuse(
                f"its code has {start.label} after `w.continue_as_new`, so that step never runs: "
                "call `w.continue_as_new` outside of `try` and `with`",
                running_line(execution.workflow.module),
            )

    def unread_signals(self) -> list[Receive]:
        """Returns the steps whose signals go to the new history, because the code has not looked at them."""
        signals = self.signals if self._has_continued else ()
        return [one for one in signals if one.start.kind == "signal" and not (one.is_seen or one.holder)]

    @property
    def has_losers(self) -> bool:
        return bool(self.losers or self.losing_tasks)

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
        if ending and ending.verdict not in ("done", "continued"):
            return
        self.losing_tasks = [loser for loser in self.losing_tasks if not self._settle_task(*loser)]
        if ending:
            self._check_end()
        else:
            self.losers = [loser for loser in self.losers if not self._settle(*loser)]

    def _settle_task(self, step: Receive, task: WorkflowTask) -> bool:
        """Returns true unless its result may yet be lost. The task may have stored the message, so no run stops."""
        if not task.has_unread_result:
            return True
        if not (self.execution.ending or self._waits_again(step, task.lost_at or 0)):
            return False
        text = (
            f"a task that asyncio.wait has left pending has taken {step.start.label}, "
            "and its result is unread: use `w.any`, or cancel the tasks that asyncio.wait leaves pending"
        )
        self.execution.refuse(text, step.line, stops=False)
        return True

    def _waits_again(self, loser: Receive, left_at: int) -> bool:
        steps = self.execution.cursor.open
        return any(number > left_at and loser.start.is_same_start(step.start) for number, step in steps.items())

    def _settle(self, loser: Receive, left_at: int) -> bool:
        """Returns true if the code has read the loser or has got a warning. It may still read it, so no run stops."""
        if getattr(loser.holder or loser, "is_seen", True):
            return True
        if not self._waits_again(loser, left_at):
            return False
        text = (
            f"its code waits again for {loser.start.label}, but this step has taken one that the code has not read: "
            "use `w.any`, or cancel the steps that asyncio.wait leaves pending"
        )
        self.execution.refuse(text, loser.line, stops=False)
        return True

    def _sort(self, future: asyncio.Future[Any]) -> None:
        error = _unread_error(future)
        if error is None or isinstance(error, Abandoned | Interrupted):
            return
        if isinstance(future, asyncio.Task | WorkflowGather) and not failure_reason(error):
            if self.execution.may_log and not self.execution.cursor.is_replaying:
                self.bugs.append(error)
            self._refuse(
                f"a task that no code awaits has raised {type(decisive_error(error)).__name__}: "
                "fix that, catch the exception in the task, or await the task before it fails",
                raising_line(decisive_error(error), self.execution.workflow.module),
            )
        else:
            self._failed.append(future)

    def _check_end(self) -> None:
        execution = self.execution
        last_step, last_task = self._excused() if self._raised else (0, 0)
        for future in self._failed:
            step: Wait | None = future if hasattr(future, "start") else None  # type: ignore[assignment]
            is_excused = 0 < step.start.step <= last_step if step else 0 < getattr(future, "number", 0) <= last_task
            if not is_excused and (error := _unread_error(future)):
                cause = decisive_error(error)
                what = step.start.label if step else "a step" if isinstance(cause, StepError) else "a task or future"
                self._refuse(
                    f"its code has ended without reading the failure of {what} ({type(cause).__name__}): "
                    "await it, and catch the exception if the run is to go on",
                    getattr(future, "line", None) or raising_line(cause, execution.workflow.module),
                )
        # A task that was cancelled before its first line has not passed that on to its step yet.
        cancelled = [task.step for task in execution.loop.tasks if task.cancelling()] if self.steps else []
        for step in self.steps.values():
            if not (_unread_error(step) or step in cancelled or 0 < step.start.step <= last_step):
                self._refuse(
                    f"its code has ended without awaiting {step.start.label}, so that step may never run: "
                    "add `await`, or cancel the step if it is not needed",
                    step.line,
                )
        for signal in self.signals:
            if signal.holder:
                is_lost = not getattr(signal.holder, "is_seen", True)
            elif self._has_continued and signal.start.kind == "signal":
                # The node passes this signal on to the new history.
                is_lost = False
            else:
                is_lost = not (signal.is_seen or signal.is_excused)
            if is_lost:
                self._refuse(
                    f"its code has ended without reading {signal.start.label}, which this step has taken: "
                    "use `w.any`, or cancel the steps that asyncio.wait leaves pending",
                    signal.line,
                )
        try:
            self._coroutines.check()
        except RuntimeError as mistake:
            execution.overrule(str(mistake))
        for task in [*execution.loop.tasks]:
            if task.number > last_task and not (task.done() or task.step or task.cancelling() or task.is_awaited):
                self._check_task(task)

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
        self._refuse(
            f"its code has ended without awaiting a task, so {start.label} of that task never runs: "
            "await the task, or cancel it if it is not needed",
            line,
        )

    def _refuse(self, text: str, line: str | None) -> None:
        self.execution.refuse(text, line, self.execution.strictness.is_strict)


def _unread_error(future: asyncio.Future[Any]) -> BaseException | None:
    """Unlike `exception()`, this does not count as reading the error."""
    return future._exception if future._log_traceback else None
