"""Finds work that a handler or a step has begun and not awaited, so that its effects or its failure would be lost."""

import asyncio
import gc
import sys
import warnings
from collections.abc import Coroutine
from contextvars import Context, ContextVar
from types import FrameType
from typing import Any

from .._scope import running
from .._source_lines import ASYNCIO_FOLDER, is_library_file, is_user_file, line_of_function, with_line


class ForgottenWork:
    """Watches the code that runs in the current context, from its construction until `check`.

    A turn saves that cost: its scope makes one at the first need, in its method `forgotten_work`.
    """

    __slots__ = ("_coroutine", "_function", "_is_open", "_tasks")

    def __init__(self, function: object, *, is_of_scope: bool = False) -> None:
        self._function = function
        self._is_open = True
        self._coroutine: str | None = None
        self._tasks: dict[asyncio.Future[Any], str] = {}
        if not is_of_scope:
            _watching.set(self)

    def check(self) -> None:
        """Call it when the function has returned. Raises `RuntimeError` in a strict service, and warns in any other."""
        self._is_open = False
        if self._coroutine:
            raise RuntimeError(self._coroutine)
        for task, line in list(self._tasks.items()) if self._tasks else ():
            if mistake := _mistake_of(task):
                raise RuntimeError(with_line(mistake, line))

    def add_coroutine(self, coroutine: Any, dropper: FrameType | None) -> None:
        if self._is_open and self._coroutine is None:
            text = f"the coroutine {coroutine.__qualname__}() was never awaited, so it has not run: add `await`"
            self._coroutine = with_line(text, _line_of(dropper, self._function) or line_of_function(self._function))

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


class _CoroutineHook:
    """Python calls this for each coroutine that it destroys unstarted. Its public warning comes only once a line."""

    def __init__(self, previous: Any) -> None:
        self._previous = previous
        self._is_collecting = False
        gc.callbacks.append(self._on_collection)

    def __call__(self, coroutine: Coroutine[Any, Any, Any]) -> None:
        # The garbage collector may destroy the coroutines of any other code.
        if not self._is_collecting and (work := _work_in(None)):
            work.add_coroutine(coroutine, sys._getframe().f_back)
        self._previous(coroutine)

    def _on_collection(self, phase: str, _info: object) -> None:
        self._is_collecting = phase == "start"


def watch_forgotten_work() -> None:
    """Installs the hooks, once for the process and once for the running event loop. They call the earlier ones."""
    loop = asyncio.get_running_loop()
    if not isinstance(factory := loop.get_task_factory(), _TaskFactory):
        loop.set_task_factory(_TaskFactory(factory))
    hook = vars(warnings).get("_warn_unawaited_coroutine")
    if hook is not None and not isinstance(hook, _CoroutineHook):
        vars(warnings)["_warn_unawaited_coroutine"] = _CoroutineHook(hook)
