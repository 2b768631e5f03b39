"""An event loop and threads, of which only one runs at a time and in a repeatable order."""

import asyncio
import contextvars
import math
import selectors
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from typing import Any

from .._running_loop import RunningLoop
from ..errors import AbortedError

CLOSED = "the test node is closed"


class _IdleSelector(selectors.PollSelector):
    """The event loop asks its selector to wait only when it has nothing to run."""

    def __init__(self, on_idle: Callable[[], float]) -> None:
        super().__init__()
        self._on_idle = on_idle

    def select(self, timeout: float | None = None) -> list[tuple[selectors.SelectorKey, int]]:
        return super().select(0 if timeout == 0 else min(timeout or 1, self._on_idle()))


class _Thread(threading.Thread):
    def __init__(self, owner: "Lockstep", function: Callable[[], object]) -> None:
        super().__init__(name="posthorn-test", daemon=True)
        self.owner = owner
        self.may_run = threading.Semaphore(0)
        self.has_yielded = threading.Semaphore(0)
        self._function = function

    def run(self) -> None:
        self.may_run.acquire()
        try:
            self._function()
        finally:
            self.has_yielded.release()


class Lockstep:
    """The loop runs only inside `run`, in the caller's thread. It blocks while one of the threads runs."""

    def __init__(self, patience: float | None) -> None:
        self.loop = asyncio.SelectorEventLoop(_IdleSelector(self._on_idle))
        self.context = contextvars.copy_context()
        """Handlers start with the context variables that the test had when it made the node."""
        self._patience = patience
        self._is_busy: Callable[[], bool] = bool
        self._deadline = math.inf
        self._blocked: dict[_Thread, None] = {}
        self._is_stuck = False
        self._is_closing = False

    def run(self, action: Callable[[], object], is_busy: Callable[[], bool]) -> bool:
        """Runs the action and all that follows from it. Returns False if the patience has ended before that."""
        self._is_busy = is_busy
        self._deadline = math.inf if self._patience is None else time.monotonic() + self._patience
        self.loop.call_soon(action, context=self.context.copy())
        # An `async def` test has a loop of its own.
        with RunningLoop(None):
            self.loop.run_forever()
        return not self._is_stuck

    def is_on_loop(self) -> bool:
        return asyncio._get_running_loop() is self.loop

    def is_in_thread(self) -> bool:
        thread = threading.current_thread()
        return isinstance(thread, _Thread) and thread.owner is self

    def start_thread(self, function: Callable[[], object]) -> None:
        thread = _Thread(self, function)
        thread.start()
        self._blocked[thread] = None
        self.loop.call_soon_threadsafe(self._switch_to, thread)

    def block(self, future: Future[Any]) -> None:
        """Lets the loop run until the future is done. Only one of the threads may call this."""
        thread = threading.current_thread()
        assert isinstance(thread, _Thread)
        if not self._is_closing:
            self._blocked[thread] = None
            future.add_done_callback(lambda _: self._wake(thread))
            thread.has_yielded.release()
            thread.may_run.acquire()
        if self._is_closing:
            raise AbortedError(CLOSED)

    def close(self) -> None:
        """Unwinds the threads and tasks that still wait."""
        self._is_closing = True
        self.run(self._unwind, bool)
        self.loop.close()

    def _unwind(self) -> None:
        for task in asyncio.all_tasks():
            task.cancel()
        for thread in list(self._blocked):
            self._switch_to(thread)

    def _wake(self, thread: _Thread) -> None:
        if not self._is_closing:
            self.loop.call_soon_threadsafe(self._switch_to, thread)

    def _switch_to(self, thread: _Thread) -> None:
        if thread in self._blocked:
            del self._blocked[thread]
            thread.may_run.release()
            if not thread.has_yielded.acquire(timeout=self._patience):
                self._is_stuck = True

    def _on_idle(self) -> float:
        """Returns how long the loop may wait for real I/O."""
        if not self._is_stuck and self._is_busy():
            if (left := self._deadline - time.monotonic()) > 0:
                return left
            self._is_stuck = True
        self.loop.stop()
        return 0
