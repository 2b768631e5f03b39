"""Runs the `finally` blocks of a run that is cancelled or ends, and makes its end wait for its update handlers."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Awaitable, Callable
from typing import Any, Protocol

from ...errors import Reject
from ..data.failures import failure_reason
from ..data.history import Entry
from ..event_loop.futures import WorkflowTask
from ..event_loop.loop import WorkflowLoop, is_unwinding_error
from ..event_loop.try_blocks import caller_has_clean_up, has_clean_up, is_cleaning_up
from .cursor import Cursor, OpenStep
from .run_state import Ending
from .unawaited import Unawaited

# A run with more tasks counts as having clean-up, so that an event does not cost a look at each of them.
_INSPECTED_TASKS_MAX = 32
_INTERRUPTED = "the cancellation has interrupted a `finally` block or the end of an `async with`"


class _Owner(Protocol):
    """What this module needs from an execution."""

    history: list[Entry]
    cursor: Cursor
    loop: WorkflowLoop
    unawaited: Unawaited
    ending: Ending | None
    rules: int
    is_cleaning_up: bool

    @property
    def is_past(self) -> bool: ...
    def start_waiting(self, step: OpenStep) -> Entry | None: ...
    def clean_up(self, code: Callable[[], Awaitable[None]]) -> None: ...
    def finish(self, ending: Ending) -> None: ...
    def stop_at(self, error: BaseException) -> None: ...


class Unwinding:
    """It is also the run's one step `on_cancel`. A cancellation without a step comes here too."""

    def __init__(self, execution: _Owner) -> None:
        self.execution = execution
        self.start = Entry(kind="on_cancel")
        self.run_cancel_handlers: Callable[[str], Awaitable[None]] | None = None
        self.busy_handlers: set[object] = set()
        """The tasks that are handling an update which the run has to answer before it ends."""
        self.continuation: Ending | None = None
        """The code has called `w.continue_as_new`, and is on its way out."""
        self.is_ending = False
        """Handlers take no further updates."""
        self.has_raised_cancellation = False
        self._new_waits: list[Entry] = []
        self._has_cancel_step = False
        self._has_recorded_cancel_step = any(one.unwinds for one in execution.history if one.kind == "on_cancel")
        self._has_marked_step = False
        # The history had a step with `unwinds` when the code last waited. Other runs keep the rules of version 0.5.
        self._unwinds_tasks = False
        self._awaited: tuple[Callable[[], object], asyncio.Future[None]] | None = None
        self._encode_input: Callable[[], bytes | None] | None = None
        self._failures: list[BaseException] = []

    def close(self) -> None:
        """Drops the references that lead back to the execution."""
        self.run_cancel_handlers = self._awaited = self._encode_input = None
        self._failures.clear()

    def on_wait_started(self, start: Entry, recorded: Entry) -> None:
        if recorded is not start:
            start.rules, start.unwinds = recorded.rules, recorded.unwinds
        elif self.execution.rules:
            self._new_waits.append(start)
        self._has_marked_step |= bool(start.unwinds)

    def open_cancel_step(self) -> None:
        if not (self._has_cancel_step or self.execution.is_cleaning_up):
            self._has_cancel_step = True
            self.start.unwinds = bool(self.execution.rules) or None
            self.execution.start_waiting(self)

    def on_idle(self) -> None:
        """Call it whenever no code can run."""
        if self._awaited and self._awaited[0]():
            future, self._awaited = self._awaited[1], None
            future.set_result(None)
        elif not self.execution.is_cleaning_up:
            self._ask_for_cancellation()
            self._unwinds_tasks = self._has_marked_step

    def on_event(self, event: Entry) -> None:
        """Takes the cancellation."""
        execution = self.execution
        steps = (self, *execution.cursor.open.values())
        self._unwinds_tasks = any(step.start.unwinds for step in steps)
        tasks = [*execution.loop.tasks] if self._unwinds_tasks else []
        self.continuation = self._awaited = self._encode_input = None
        self.is_ending = False
        self.busy_handlers.clear()
        execution.clean_up(lambda: self._clean_up(event.reason or "", tasks))

    def on_end_of_cancelled_code(self, error: BaseException | None) -> None:
        if error is None or not self.has_raised_cancellation or is_unwinding_error(error):
            return
        if failure_reason(error):
            self._failures.append(error)
        else:
            self.execution.stop_at(error)

    def continue_as_new(self, encode_input: Callable[[], bytes | None]) -> None:
        """The caller then raises `Abandoned`."""
        execution, ending = self.execution, Ending("continued", encode_input())
        if execution.ending or self.is_ending:
            return
        caller = asyncio.current_task()
        self.busy_handlers.discard(caller)
        if not (self.must_wait() or caller_has_clean_up(sys._getframe(1))):
            execution.finish(ending)
            return
        self.continuation = ending
        self._encode_input = encode_input if self.busy_handlers else None
        self._stop_receiving()
        if caller is not (main := next(iter(execution.loop.tasks))):
            if isinstance(caller, WorkflowTask):
                caller.is_unwinding = True
            main.cancel()

    def must_wait(self, has_failed: bool = False) -> bool:
        """Returns true if the run cannot end with its function."""
        if (self.busy_handlers or self._encode_input) and not has_failed:
            return True
        if not (self._unwinds_tasks or self.continuation):
            return False
        return any(map(self._needs_unwinding, self._other_tasks(asyncio.current_task())))

    async def wait(self, has_failed: bool) -> None:
        """Lets the handlers answer and the running clean-up end. Then it cancels the tasks, as `asyncio.run` does."""
        main = asyncio.current_task()
        if has_failed:
            self._stop_receiving()
        else:
            await self.wait_for_handlers()
            if self._encode_input:
                # The handlers may have changed the objects of the next input.
                self.continuation = Ending("continued", self._encode_input())
        await self._until(lambda: not any(map(_is_on_its_way_out, self._other_tasks(main))))
        tasks = self._other_tasks(main)
        if any(map(self._needs_unwinding, tasks)):
            if not has_failed:
                self.execution.unawaited.check_tasks()
            await self._cancel(tasks)

    async def wait_for_handlers(self) -> None:
        self._stop_receiving()
        await self._until(lambda: not self.busy_handlers)

    def _needs_unwinding(self, task: WorkflowTask) -> bool:
        return task.is_unwinding or (self._unwinds_tasks and has_clean_up(task))

    def _other_tasks(self, own: object) -> list[WorkflowTask]:
        """A task that stands for a step ends as that step does."""
        return [task for task in self.execution.loop.tasks if task is not own and not (task.done() or task.step)]

    def _stop_receiving(self) -> None:
        """Leaves messages with the node if no code would read them, or if the new history would not know of them."""
        if self.is_ending:
            return
        self.is_ending = True
        for step in [*self.execution.cursor.open.values()]:
            if step.start.kind in ("signal", "update"):
                step.on_end_of_code(self.continuation is not None)  # type: ignore[attr-defined]

    def _ask_for_cancellation(self) -> None:
        """The node gives a cancellation to the code only while a step with `unwinds` is open."""
        execution = self.execution
        cursor, tasks = execution.cursor, execution.loop.tasks
        if cursor.expected is not None:
            # A release may add or remove a `try`, so the history decides about this step.
            if self._has_recorded_cancel_step and not self._has_cancel_step and cursor.has_next(self.start):
                self.open_cancel_step()
        elif execution.rules and (len(tasks) > _INSPECTED_TASKS_MAX or any(map(has_clean_up, tasks))):
            for start in self._new_waits:
                if start.step in cursor.open:
                    start.unwinds = self._has_marked_step = True
            is_marked = any(step.start.unwinds for step in reversed(cursor.open.values()))
            if cursor.open and not (is_marked or execution.is_past):
                self.open_cancel_step()
        self._new_waits.clear()

    async def _clean_up(self, reason: str, tasks: list[WorkflowTask]) -> None:
        if any(map(is_cleaning_up, tasks)):
            self._failures.append(Reject(_INTERRUPTED))
        try:
            if self.run_cancel_handlers:
                await self.run_cancel_handlers(reason)
        except Exception as error:
            if not (tasks and failure_reason(error)):
                raise
            self._failures.append(error)
        if tasks:
            self.has_raised_cancellation = True
            await self._cancel(tasks)
            for task in tasks:
                # A `gather` that is cancelled drops the errors of its branches.
                if not (task.cancelled() or task.is_read):
                    self.on_end_of_cancelled_code(task.exception())
        if self._failures:
            raise self._failures[0]

    async def _cancel(self, tasks: list[WorkflowTask]) -> None:
        # No task runs between these calls, so each gets one `CancelledError`.
        for task in tasks:
            task.is_unwinding = False
        for task in tasks:
            task.cancel()
        for task in tasks:
            task.is_unwinding = True
            # These versions of `asyncio.timeout` never raise `TimeoutError` in a task that has been cancelled.
            while sys.version_info < (3, 11, 3) and task.cancelling() and not task.done():
                task.uncancel()
        await self._until(lambda: all(task.done() for task in tasks))

    def _until(self, holds: Callable[[], object]) -> asyncio.Future[Any]:
        future = self.execution.loop.create_future()
        self._awaited = holds, future
        return future


def _is_on_its_way_out(task: WorkflowTask) -> bool:
    return task.is_unwinding or is_cleaning_up(task)
