"""Finds a task that a handler or a step has begun and not awaited, so that its effects or its failure would be lost."""

import asyncio
import sys
from contextvars import Context, ContextVar
from types import FrameType
from typing import Any

from .._scope import running
from .._source_lines import ASYNCIO_FOLDER, is_library_file, is_user_file, with_line


class ForgottenWork:
    """Watches the code that runs in the current context, from its construction until `check`.

    A turn saves that cost: its scope makes one at the first need, in its method `forgotten_work`.
    """

    __slots__ = ("_function", "_is_open", "_tasks")

    def __init__(self, function: object, *, is_of_scope: bool = False) -> None:
        self._function = function
        self._is_open = True
        self._tasks: dict[asyncio.Future[Any], str] = {}
        if not is_of_scope:
            _watching.set(self)

    def check(self) -> None:
        """Call it when the function has returned. Raises `RuntimeError` for a task that would be lost."""
        self._is_open = False
        for task, line in list(self._tasks.items()) if self._tasks else ():
            if mistake := _mistake_of(task):
                raise RuntimeError(with_line(mistake, line))

    def add_task(self, task: asyncio.Future[Any], creator: FrameType) -> None:
        if self._is_open and (line := _line_of(creator, self._function)):
            self._tasks[task] = line
            task.add_done_callback(self._drop_if_harmless)

    def _drop_if_harmless(self, task: asyncio.Future[Any]) -> None:
        if not _mistake_of(task):
            del self._tasks[task]


_watching: ContextVar[ForgottenWork | None] = ContextVar("posthorn.forgotten_work", default=None)


def _work_in(context: Context | None) -> ForgottenWork | None:
    """`None` stands for the current context."""
    work, scope = (
        (_watching.get(), running.get()) if context is None else (context.get(_watching), context.get(running))
    )
    return work or (scope.forgotten_work() if scope and hasattr(scope, "forgotten_work") else None)


def _mistake_of(task: asyncio.Future[Any]) -> str | None:
    if task.done():
        # This is how asyncio itself knows that no code has read the exception.
        is_unread = getattr(task, "_log_traceback", False)
        return "a task has failed, and no code has read its exception: await the task" if is_unread else None
    if isinstance(task, asyncio.Task) and task.cancelling():
        return None
    return (
        "a task was still running when its function returned, so its effects and its failure may be lost: "
        "await or cancel it, or create it with context=contextvars.Context() if it must outlive the function"
    )


def _line_of(frame: FrameType | None, function: object) -> str | None:
    """Returns `None` for a library's code, which may keep tasks of its own, as for a pool of connections."""
    while frame is not None and frame.f_code.co_filename.startswith(ASYNCIO_FOLDER):
        frame = frame.f_back
    if frame is None or not is_user_file(file := frame.f_code.co_filename):
        return None
    if is_library_file(file):
        package = str(getattr(function, "__module__", "")).partition(".")[0]
        if frame.f_globals.get("__name__", "").partition(".")[0] != package:
            return None
    return f"{file}:{frame.f_lineno}"


class _TaskFactory:
    def __init__(self, previous: Any) -> None:
        self._previous = previous

    def __call__(self, loop: asyncio.AbstractEventLoop, coroutine: Any, /, **options: Any) -> Any:
        if self._previous is None:
            task = asyncio.Task(coroutine, loop=loop, **options)
        else:
            task = self._previous(loop, coroutine, **options)
        if (options or _watching.get() or running.get()) and (work := _work_in(options.get("context"))):
            work.add_task(task, sys._getframe(1))
        return task


def watch_forgotten_work() -> None:
    """Installs a task factory on the running event loop, once. It calls the earlier one."""
    loop = asyncio.get_running_loop()
    if not isinstance(factory := loop.get_task_factory(), _TaskFactory):
        loop.set_task_factory(_TaskFactory(factory))
