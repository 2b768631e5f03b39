"""Finds the exceptions, failures and steps that workflow code has lost, because it has not awaited them."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

from .._worker.forgotten_work import ForgottenWork
from ..errors import StepError
from .failures import decisive_error, failure_reason
from .futures import WorkflowGather
from .interrupts import Interrupted
from .lines import raising_line
from .loop import Abandoned

if TYPE_CHECKING:
    from .execution import Execution
    from .step import Wait


class Unawaited:
    """Construct it in the context of the workflow's code."""

    def __init__(self, execution: Execution) -> None:
        self.steps: dict[int, Wait] = {}
        """The functions, calls, activities and children that the code has started, and not used yet."""
        self.bugs: list[BaseException] = []
        """The exceptions of tasks that are yet to be logged."""
        self._execution = execution
        self._failed: list[asyncio.Future[Any]] = []
        self._coroutines = ForgottenWork(execution.workflow)

    def forget(self) -> None:
        """A cancellation abandons the code, which can then await nothing any more."""
        self.steps.clear()
        self._failed.clear()

    def check(self) -> None:
        """Call it whenever the code waits or has ended."""
        execution = self._execution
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
        if error is None or isinstance(error, Abandoned | Interrupted):
            return
        if isinstance(future, asyncio.Task | WorkflowGather) and not failure_reason(error):
            if self._execution.may_log and not self._execution.cursor.is_replaying:
                self.bugs.append(error)
            self._refuse(
                f"a task that no code awaits has raised {type(decisive_error(error)).__name__}: "
                "fix that, catch the exception in the task, or await the task before it fails",
                raising_line(decisive_error(error), self._execution.workflow.module),
            )
        else:
            self._failed.append(future)

    def _check_end(self) -> None:
        execution = self._execution
        for future in self._failed:
            if error := _unread_error(future):
                cause = decisive_error(error)
                step: Wait | None = future if hasattr(future, "start") else None  # type: ignore[assignment]
                what = step.start.label if step else "a step" if isinstance(cause, StepError) else "a task or future"
                self._refuse(
                    f"its code has ended without reading the failure of {what} ({type(cause).__name__}): "
                    "await it, and catch the exception if the run is to go on",
                    getattr(future, "line", None) or raising_line(cause, execution.workflow.module),
                )
        # A task that was cancelled before its first line has not passed that on to its step yet.
        cancelled = [task.step for task in execution.loop.tasks if task.cancelling()] if self.steps else []
        for step in self.steps.values():
            if not _unread_error(step) and step not in cancelled:
                self._refuse(
                    f"its code has ended without awaiting {step.start.label}, so that step may never run: "
                    "add `await`, or cancel the step if it is not needed",
                    step.line,
                )
        try:
            self._coroutines.check()
        except RuntimeError as mistake:
            execution.overrule(str(mistake))

    def _refuse(self, text: str, line: str | None) -> None:
        self._execution.refuse(text, line, self._execution.strictness.is_strict)


def _unread_error(future: asyncio.Future[Any]) -> BaseException | None:
    """Unlike `exception()`, this does not count as reading the error."""
    return future._exception if future._log_traceback else None
