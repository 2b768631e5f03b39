"""The event loop of one execution. It has no I/O, and its timers are durable sleeps."""

from __future__ import annotations

import asyncio
import inspect
import itertools
import math
import sys
import traceback
import warnings
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine, Iterator
from contextlib import contextmanager, suppress
from contextvars import Context, copy_context
from functools import partial
from typing import Any, NoReturn, Protocol, cast

from ..._duration import seconds
from ..._running_loop import RunningLoop
from ..data.history import Entry
from ..hangs.watchdog import Watched, thread_watchdog
from .asyncio_quirks import (
    coroutines_of_as_completed,
    frame_of_wait,
    is_for_wait_for,
    number_if_gather,
    warn_if_wait_is_unordered,
)
from .futures import Observed, SignalTask, WorkflowFuture, WorkflowTask
from .losers import withdraw_losers
from .ordered_wait import keep_order_of_events

CALLBACKS_MAX = 1_000_000
_THROWS_MAX = 1000
_NO_RUNTIME_WARNINGS = ("ignore", None, RuntimeWarning, None, 0)


class Abandoned(BaseException):
    """Unwinds workflow code whose execution has stopped, continues as new, or leaves memory."""


def is_unwinding_error(error: BaseException) -> bool:
    if isinstance(error, BaseExceptionGroup):
        return all(map(is_unwinding_error, error.exceptions))
    return isinstance(error, Abandoned | asyncio.CancelledError)


class _Timer(asyncio.TimerHandle):
    start: Entry

    def on_event(self, event: Entry) -> None:
        self._run()


class LoopOwner(Watched, Protocol):
    """What a loop needs from its execution."""

    now: int
    ending: Any
    is_in_order: bool
    is_making_value: bool

    @property
    def is_replaying(self) -> bool: ...
    @property
    def stop_reason(self) -> str | None: ...
    def may_record(self) -> bool: ...
    def on_idle(self) -> None: ...
    def start_waiting(self, step: _Timer) -> Entry | None: ...
    def withdraw(self, step: int) -> None: ...
    def stop_here(self, reason: str) -> None: ...
    def stop_at(self, error: BaseException) -> None: ...


class WorkflowLoop(asyncio.AbstractEventLoop):
    """Runs callbacks in the order of asyncio's own loop, and only during `run`."""

    def __init__(self, execution: LoopOwner) -> None:
        self.execution = execution
        self.tasks: dict[WorkflowTask, None] = {}
        """The tasks that have not ended, the oldest first."""
        self.failed: list[asyncio.Future[Any]] = []
        """The tasks, futures and steps that have got an exception since the code last waited."""
        self.conditions: dict[int, Callable[[], bool]] = {}
        """Each evaluates a waiting condition, and returns true if that has ended it. The oldest is first."""
        self.has_new_handler = False
        """A handler was registered, and may not have got the signals that the run already has."""
        self.is_catching_up = False
        """No condition is decided until those signals have arrived."""
        self.last_task_number = 0
        self.numbers = itertools.count(1)
        self._ready: deque[asyncio.Handle] = deque()
        # The callbacks of hidden futures run first, so that other code runs as if these futures did not exist.
        self._urgent: list[asyncio.Handle] = []
        self._started_early: dict[object, WorkflowTask] = {}
        self._deadlines: dict[float, tuple[float, int | None]] = {}
        self._is_closed = False

    def run(self, first: Callable[[], object]) -> None:
        """Calls `first`, and then all callbacks that follow from it, until the execution waits or has ended."""
        self._enter_and_watch(partial(self._run_callbacks, first))

    def try_out(self, task: WorkflowTask) -> None:
        """After the code has ended, runs a task that was ready, until it waits. Its steps are ignored."""
        for handle in self._ready:
            if getattr(handle._callback, "__self__", None) is task:  # type: ignore[attr-defined]
                self._enter_and_watch(handle._run)
                return

    def close(self) -> None:
        """Unwinds the waiting tasks. The garbage collector would run their `finally` blocks on any loop or thread."""
        self._is_closed = True
        with _ignoring_unawaited_coroutines():
            for task in [task for task in self.tasks if task.done()]:
                del self.tasks[task]
            while self.tasks:
                self._enter_and_watch(self._unwind_tasks)
            for held in (self._ready, self._urgent, self._started_early, self.failed, self.conditions):
                held.clear()

    def _run_callbacks(self, first: Callable[[], object]) -> None:
        execution = self.execution
        first()
        for _ in range(CALLBACKS_MAX):
            if execution.ending or execution.hang:
                return
            if not (self._urgent or self._ready):
                if self.conditions and self._release_condition():
                    continue
                execution.on_idle()
                if not (self._urgent or self._ready):
                    return
            handle = self._urgent.pop(0) if self._urgent else self._ready.popleft()
            if not handle.cancelled():
                # A task stores this exception, and then raises it again.
                with suppress(SystemExit):
                    handle._run()
        execution.stop_here("its code keeps running without waiting for a step")
        execution.hang = execution.stop_reason

    def _release_condition(self) -> bool:
        """The code of one condition runs before the next is evaluated, since it may take what both wait for."""
        if self.has_new_handler and not self.is_catching_up:
            self.has_new_handler, self.is_catching_up = False, True
            # The node ends a sleep of no time after it has delivered the signals that the run already has.
            self.call_later(0, setattr, self, "is_catching_up", False)
        return not self.is_catching_up and any(release() for release in list(self.conditions.values()))

    def _unwind_tasks(self) -> None:
        while self.tasks:
            _unwind(self.tasks.popitem()[0])

    def _enter_and_watch(self, function: Callable[[], None]) -> None:
        hooks = sys.get_asyncgen_hooks()
        # The time at which a dropped generator is collected differs between replays, so its code must not run then.
        sys.set_asyncgen_hooks(None, _ignore)
        try:
            with RunningLoop(self):
                thread_watchdog().watch(self.execution, function)
        finally:
            sys.set_asyncgen_hooks(*hooks)

    def call_soon(self, callback: Callable[..., object], *args: Any, context: Context | None = None) -> asyncio.Handle:  # type: ignore[override]
        handle = asyncio.Handle(callback, args, self, context)
        if not self._is_closed and self.execution.may_record():
            is_urgent = args and isinstance(args[0], _HiddenFuture | _HiddenTask)
            (self._urgent if is_urgent else self._ready).append(handle)
        return handle

    def call_later(  # type: ignore[override]
        self, delay: float, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> asyncio.TimerHandle:
        timer = _Timer(self.time() + delay, callback, args, self, context)
        self._start_timer(timer, delay, None)
        return timer

    def call_at(  # type: ignore[override]
        self, when: float, callback: Callable[..., object], *args: Any, context: Context | None = None
    ) -> asyncio.TimerHandle:
        # A deadline that the code uses again, as with `timeout_at` in a loop, stays due at its first date. An equal
        # number that was computed anew is another deadline, and gets its whole time.
        first, due = self._deadlines.get(when, (None, None))
        timer = _Timer(when, callback, args, self, context)
        self._deadlines[when] = when, self._start_timer(timer, when - self.time(), due if first is when else None)
        return timer

    def _start_timer(self, timer: _Timer, delay: float, due: int | None) -> int | None:
        timer.start = Entry(kind="sleep", due=due)
        if delay == math.inf:
            return None
        timer.start.within = round(seconds(max(delay, 0)) * 1000)
        return (self.execution.start_waiting(timer) or timer.start).due

    def _timer_handle_cancelled(self, timer: _Timer) -> None:
        self.execution.withdraw(timer.start.step)

    def time(self) -> float:
        return self.execution.now / 1000

    def create_future(self) -> asyncio.Future[Any]:
        caller = sys._getframe(1)
        future: WorkflowFuture[Any] = (_HiddenFuture if is_for_wait_for(caller) else WorkflowFuture)(loop=self)
        future.numbers = self.numbers
        if wait := frame_of_wait(caller):
            warn_if_wait_is_unordered(wait)
            withdraw_losers(wait, future)
            if self.execution.is_in_order:
                keep_order_of_events(wait, future)
        return future

    def create_task(self, coro: Any, *, eager_start: bool | None = None, **options: Any) -> asyncio.Task[Any]:
        if eager_start:
            raise TypeError("workflow code cannot start a task eagerly")
        caller = sys._getframe(1)
        if is_for_wait_for(caller) and not self.execution.ending:
            task = self._keep(self._new_task(_HiddenTask, coro))
            self._urgent.append(self._ready.pop())
            return task
        if not self._started_early:
            self._started_early = {one: self._start(one) for one in coroutines_of_as_completed(caller)}
        return self._started_early.pop(coro, None) or self._start(coro, **options)

    def _start(self, work: Any, **options: Any) -> WorkflowTask:
        is_step = asyncio.isfuture(work)
        cls = SignalTask if isinstance(work, Observed) else WorkflowTask
        task = self._new_task(cls, _result_of(work) if is_step else work, **options)
        task.number = self.last_task_number = next(self.numbers)
        if is_step:
            task.step = work
            if isinstance(work, Observed) and work.holder is None:
                work.holder = task
            # A task that is cancelled before its first line has not awaited the step yet.
            task.add_done_callback(lambda _: work.cancel())
        return self._keep(task)

    def _new_task(
        self, cls: type[WorkflowTask], code: Any, context: Context | None = None, **options: Any
    ) -> WorkflowTask:
        context = copy_context() if context is None else context
        task = cls(code, loop=self, context=context, **options)
        task.variables = context
        return task

    def _keep(self, task: WorkflowTask) -> WorkflowTask:
        self.tasks[task] = None
        task.add_done_callback(self._forget)
        return task

    def _forget(self, task: WorkflowTask) -> None:
        del self.tasks[task]
        if task._log_traceback:
            self.failed.append(task)

    def call_exception_handler(self, context: dict[str, Any]) -> None:
        # The other reports come from the garbage collector, about errors that the code never awaited.
        if "handle" in context and not isinstance(context["exception"], Abandoned):
            self.execution.stop_at(context["exception"])

    def get_debug(self) -> bool:
        # `gather` does not use `create_future`. This call is all that the loop sees of its future's construction.
        number_if_gather(sys._getframe(1), self.numbers)
        return False

    def get_task_factory(self) -> None:
        return None

    def is_running(self) -> bool:
        return asyncio._get_running_loop() is self

    def is_closed(self) -> bool:
        return self._is_closed

    def refuse(self, what: str) -> NoReturn:
        """Stops the run, whatever its code catches."""
        if self.execution.may_record():
            self.execution.stop_here(f"its code calls {what}: do I/O in `w.step`, and wait with `w.sleep`")
        raise Abandoned


class _HiddenFuture(WorkflowFuture[Any]):
    pass


class _HiddenTask(WorkflowTask):
    pass


def _refusal(name: str) -> Callable[..., NoReturn]:
    return lambda loop, *_, **__: WorkflowLoop.refuse(loop, f"`{name}` of the event loop")


for _name, _ in inspect.getmembers(asyncio.AbstractEventLoop, inspect.isfunction):
    if _name not in vars(WorkflowLoop):
        setattr(WorkflowLoop, _name, _refusal(_name))


async def _result_of(step: Awaitable[Any]) -> Any:
    return await step


def _ignore(_: object) -> None:
    pass


def _unwind(task: WorkflowTask) -> None:
    # `close` would fail at the first `await` in a `finally` block.
    throw = cast("Coroutine[Any, Any, Any]", task.get_coro()).throw
    try:
        for _ in range(_THROWS_MAX):
            task.variables.run(throw, Abandoned())
    except KeyboardInterrupt:
        raise
    except BaseException as error:
        traceback.clear_frames(error.__traceback__)


@contextmanager
def _ignoring_unawaited_coroutines() -> Iterator[None]:
    # `catch_warnings` would undo the changes of other threads, and make Python repeat the warnings that it has shown.
    filters = cast("list[object]", warnings.filters)
    filters.insert(0, _NO_RUNTIME_WARNINGS)
    try:
        yield
    finally:
        with suppress(ValueError):
            filters.remove(_NO_RUNTIME_WARNINGS)
