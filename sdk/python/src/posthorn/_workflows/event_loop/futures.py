"""The futures and tasks of workflow code.

They hash by a number instead of their address, so that a set of them has the same order in every process.
"""

from __future__ import annotations

import asyncio
import sys
import traceback
from collections.abc import Generator, Iterator
from contextvars import Context
from types import FrameType
from typing import Any, TypeVar

from ..._source_lines import is_user_file
from ..data.failures import failure_reason

T = TypeVar("T")


class WorkflowFuture(asyncio.Future[T]):
    """Takes its number on demand, because each version of asyncio makes other futures for itself."""

    numbers: Iterator[int]
    _number = 0

    def __hash__(self) -> int:
        self._number = self._number or next(self.numbers)
        return self._number

    def set_exception(self, exception: type | BaseException, /) -> None:
        super().set_exception(exception)
        self.get_loop().failed.append(self)  # type: ignore[attr-defined]


class _Branch(asyncio.Future[Any]):
    """A `gather` that has ended reads the exceptions of its other branches, and drops them. A bug stays unread here."""

    def exception(self) -> BaseException | None:
        if self._log_traceback and self._exception and not failure_reason(self._exception):
            caller = sys._getframe(1)
            if caller.f_code.co_qualname == "gather.<locals>._done_callback" and caller.f_locals["outer"].done():
                return self._exception
        return super().exception()


def _is_reader(caller: FrameType) -> bool:
    """From Python 3.12 on, `gather` adds no callback to a future that is done."""
    return caller.f_code is asyncio.gather.__code__ or is_user_file(caller.f_code.co_filename)


def _is_for_limit(caller: FrameType) -> bool:
    """Returns true if a timeout cancels a task, or if a `TaskGroup` cancels the task that has opened it."""
    names = (frame.f_code.co_qualname for frame, _ in traceback.walk_stack(caller))
    is_timeout = any(name in ("Timeout._on_timeout", "_cancel_and_wait") for name in names)
    return is_timeout or caller.f_code.co_qualname == "TaskGroup._on_task_done"


class Observed(asyncio.Future[Any]):
    """Holds a signal or an update, and knows whether the code has looked at it."""

    is_seen = False
    holder: WorkflowTask | None = None
    """The task through which the code reads it."""

    def __await__(self) -> Generator[Any, None, Any]:
        self.is_seen = True
        return super().__await__()

    def result(self) -> Any:
        self.is_seen = True
        return super().result()

    def done(self) -> bool:
        caller = sys._getframe(1)
        self.is_seen = self.is_seen or _is_reader(caller)
        if is_user_file(caller.f_code.co_filename):
            self.on_polled()
        return super().done()

    def on_polled(self) -> None:
        raise NotImplementedError

    def cancel(self, msg: Any = None) -> bool:
        self.is_seen = True
        return super().cancel(msg)

    def add_done_callback(self, callback: Any, /, **options: Any) -> None:
        self.is_seen |= super().done()
        super().add_done_callback(callback, **options)


class WorkflowGather(_Branch, WorkflowFuture[Any], asyncio.tasks._GatheringFuture):  # type: ignore[name-defined, misc]
    """The future of `asyncio.gather`."""


class WorkflowTask(_Branch, asyncio.Task[Any]):
    """Gets its number after its constructor, which adds it to asyncio's set of the tasks of all loops."""

    number = 0
    step: object = None
    """The step that was passed to `create_task` in place of a coroutine."""
    variables: Context
    """The task's context. Python 3.11 has no `get_context`."""
    is_read = False
    has_lost = False
    """`asyncio.wait` has left it pending."""
    is_unwinding = False
    """The end of the run has cancelled it, or it has called `w.continue_as_new`."""

    def __hash__(self) -> int:
        return self.number or object.__hash__(self)

    def __await__(self) -> Generator[Any, None, Any]:
        self._on_read()
        return super().__await__()

    def result(self) -> Any:
        self._on_read()
        return super().result()

    def done(self) -> bool:
        is_done = super().done()
        if is_done and self.has_lost:
            self.is_read |= _is_reader(sys._getframe(1))
        return is_done

    def cancel(self, msg: Any = None) -> bool:
        """The task's owner does not know that it is unwinding, and must not interrupt its clean-up."""
        return (not self.is_unwinding or _is_for_limit(sys._getframe(1))) and super().cancel(msg)

    def add_done_callback(self, callback: Any, /, **options: Any) -> None:
        self.is_read |= super().done()
        super().add_done_callback(callback, **options)

    def remove_done_callback(self, callback: Any, /) -> int:
        self.has_lost |= not super().done()
        return super().remove_done_callback(callback)

    @property
    def has_unread_result(self) -> bool:
        return not self.is_read and getattr(self, "_result", None) is not None

    @property
    def is_awaited(self) -> bool:
        """The loop adds one callback of its own, and another for a step."""
        return len(self._callbacks or ()) > 1 + (self.step is not None)

    def _on_read(self) -> None:
        self.is_read = True
        if self._exception and not self.get_loop().is_closed():
            self.get_loop().execution.unawaited.on_raised(self._exception, is_of_task=True)  # type: ignore[attr-defined]

    def __del__(self) -> None:
        """Skips asyncio's report of a pending task, since a waiting run is expected to leave memory."""


class SignalTask(Observed, WorkflowTask):
    """The task of `create_task(w.signal(...))`."""

    step: Any

    def __await__(self) -> Generator[Any, None, Any]:
        self._resume_step()
        return super().__await__()

    def add_done_callback(self, callback: Any, /, **options: Any) -> None:
        self._resume_step()
        super().add_done_callback(callback, **options)

    def on_polled(self) -> None:
        self.step.on_polled()

    def _resume_step(self) -> None:
        if self.step.is_loser:
            self.step.resume()
