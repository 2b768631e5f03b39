"""Runs blocking handlers in threads, and hands their results to the event loop in batches."""

import asyncio
import logging
import threading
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


class ThreadPool:
    """While jobs wait, exactly one thread is on its way to them. The credit limits the number of threads.

    That thread gets the interpreter's lock only when the running one blocks or is preempted. So one thread runs a
    batch of short jobs, and a job that blocks delays no other. The threads are daemons, so that a stuck handler cannot
    keep the process alive.
    """

    def __init__(self, name: str) -> None:
        self._name = name
        self._lock = threading.Lock()
        self._jobs: deque[Callable[[], None]] = deque()
        # Each idle thread waits for a lock of its own. The last one is woken first, so that spare threads expire.
        self._idle: list[threading.Lock] = []
        self._is_waking = False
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
            self._is_waking = False
            while self._run_next():
                pass
            if not self._rest(wake_up):
                return

    def _run_next(self) -> bool:
        try:
            job = self._jobs.popleft()
        except IndexError:
            return False
        if not self._is_waking:
            self._wake_one()
        job()
        return True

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
    if future.cancelled():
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
