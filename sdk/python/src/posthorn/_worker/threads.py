"""Runs blocking handlers in threads, and hands their results to the event loop in batches."""

import asyncio
import logging
import threading
import time
from collections import deque
from collections.abc import Callable, Coroutine
from contextlib import suppress
from contextvars import copy_context
from functools import partial
from typing import Any, TypeVar

from .._environment import Environment
from ..errors import AbortedError

T = TypeVar("T")

_IDLE_SECONDS = 30
# A thread waits about 5 ms for the GIL for each thread that computes, and the event loop waits after each system call.
_GIL_WAIT_SECONDS_MAX = 0.1
_CALM_SECONDS = 0.5
_PROBE_SECONDS = 0.01
_UNCONDITIONAL_JOBS = 8


class ThreadPool:
    """While jobs wait, exactly one thread is on its way to them. The credit limits the number of threads.

    That thread gets the interpreter's lock only when the running one blocks or is preempted. So one thread runs a
    batch of short jobs, and a job that blocks delays no other. The threads are daemons, so that a stuck handler cannot
    keep the process alive.

    The time that this thread needs to arrive shows how many threads compete for the lock. While it is long, the pool is
    crowded, and starts no further jobs: they would not end sooner, and would keep the event loop from its heartbeats.
    """

    def __init__(self, name: str) -> None:
        self._name = name
        self._lock = threading.Lock()
        self._jobs: deque[Callable[[], None]] = deque()
        # Each idle thread waits for a lock of its own. The last one is woken first, so that spare threads expire.
        self._idle: list[threading.Lock] = []
        self._busy: set[int] = set()
        self._is_waking = False
        self._woken_at = self._crowded_until = 0.0
        self._is_closed = False

    def submit(self, job: Callable[[], None]) -> None:
        self._jobs.append(job)
        if not self._is_waking:
            self._wake_one()

    def close(self) -> None:
        """Ends each thread when it has no job."""
        with self._lock:
            self._is_closed = True
            while self._idle:
                self._idle.pop().release()

    def _wake_one(self) -> None:
        with self._lock:
            if self._is_waking or not self._jobs:
                return
            self._woken_at = time.monotonic()
            self._is_waking = True
            if self._idle:
                self._idle.pop().release()
                return
        try:
            threading.Thread(target=self._work, name=self._name, daemon=True).start()
        except RuntimeError as error:
            self._is_waking = False
            logging.getLogger("posthorn.worker").warning("handlers wait for a thread: %s", error)

    def _work(self) -> None:
        wake_up = threading.Lock()
        wake_up.acquire()
        while True:
            while self._jobs and self._is_crowded():
                self._woken_at = time.monotonic()
                time.sleep(_PROBE_SECONDS)
            self._is_waking = False
            # While the pool is crowded, the jobs are left to the thread that is on its way.
            while self._run_next() and not (self._is_waking and self._is_crowded()):
                pass
            if not self._rest(wake_up):
                return

    def _run_next(self) -> bool:
        try:
            job = self._jobs.popleft()
        except IndexError:
            return False
        self._busy.add(threading.get_ident())
        if not self._is_waking:
            self._wake_one()
        try:
            job()
        finally:
            self._busy.remove(threading.get_ident())
        return True

    def _is_crowded(self) -> bool:
        """Call it only while a thread is on its way."""
        if len(self._busy) < _UNCONDITIONAL_JOBS:
            return False
        now = time.monotonic()
        if now - self._woken_at > _GIL_WAIT_SECONDS_MAX:
            self._crowded_until = now + _CALM_SECONDS
        return now < self._crowded_until

    def _rest(self, wake_up: threading.Lock) -> bool:
        """Returns false if the thread is to end."""
        with self._lock:
            if self._is_closed:
                return False
            self._idle.append(wake_up)
        if wake_up.acquire(timeout=_IDLE_SECONDS):
            return True
        with self._lock:
            if wake_up.acquire(blocking=False):
                return True
            self._idle.remove(wake_up)
            return False


class Threads:
    """The pools of one worker, and the way back from their threads to its event loop."""

    def __init__(self, environment: Environment) -> None:
        self._environment = environment
        self._loop = asyncio.get_running_loop()
        self._pools = {lane: ThreadPool(f"posthorn-{lane}") for lane in ("turns", "queries", "steps")}
        self._posted: deque[tuple[Callable[..., object], tuple[Any, ...]]] = deque()
        self._is_loop_woken = False

    @property
    def is_on_loop(self) -> bool:
        return asyncio._get_running_loop() is self._loop

    def submit(self, lane: str, job: Callable[[], None]) -> None:
        """Runs a job with the caller's context variables."""
        (self._environment.executor or self._pools[lane]).submit(partial(copy_context().run, job))

    def run(self, lane: str, function: Callable[[], T]) -> asyncio.Future[T]:
        future: asyncio.Future[T] = self._loop.create_future()

        def job() -> None:
            try:
                self.post(_settle, future, function(), None)
            except BaseException as error:
                self.post(_settle, future, None, _as_exception(error))

        self.submit(lane, job)
        return future

    def post(self, callback: Callable[..., object], *args: Any) -> None:
        """Calls `callback` on the event loop, in order. Any thread may post."""
        self._posted.append((callback, args))
        if not self._is_loop_woken:
            self._is_loop_woken = True
            # A handler may outlive the worker and its loop.
            with suppress(RuntimeError):
                self._loop.call_soon_threadsafe(self._run_posted)

    def wait(self, coroutine: Coroutine[Any, Any, T]) -> T:
        """Blocks a handler's thread while the coroutine runs on the event loop, after all that was posted."""
        if self._loop.is_closed():
            coroutine.close()
            raise AbortedError("the worker has stopped")
        future = asyncio.run_coroutine_threadsafe(self._after_posted(coroutine), self._loop)
        self._environment.wait(future)
        return future.result()

    def close(self) -> None:
        for pool in self._pools.values():
            pool.close()

    async def _after_posted(self, coroutine: Coroutine[Any, Any, T]) -> T:
        self._run_posted()
        return await coroutine

    def _run_posted(self) -> None:
        self._is_loop_woken = False
        for _ in range(len(self._posted)):
            callback, args = self._posted.popleft()
            try:
                callback(*args)
            except Exception as error:
                self._loop.call_exception_handler({"message": "a callback of a handler failed", "exception": error})


def _settle(future: asyncio.Future[Any], result: object, error: Exception | None) -> None:
    if future.done():
        return
    if error is None:
        future.set_result(result)
    else:
        future.set_exception(error)


def _as_exception(error: BaseException) -> Exception:
    """A future cannot carry `StopIteration`, and `SystemExit` would stop the event loop."""
    if isinstance(error, Exception) and not isinstance(error, StopIteration):
        return error
    wrapped = RuntimeError(f"the handler raised {type(error).__name__}")
    wrapped.__cause__ = error
    return wrapped.with_traceback(error.__traceback__)
