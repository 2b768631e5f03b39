"""The channel of the blocking client. A thread of its own runs the connection, and so keeps up the heartbeats."""

import asyncio
import contextvars
import os
import selectors
import threading
import time
import weakref
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress

from .._wire.items import Item
from .calls import Call, closed_error
from .channel import Channel
from .greenlets import hide_loop_from_other_greenlets
from .options import ClientSettings


class _ConnectionThread(threading.Thread):
    def __init__(self, settings: ClientSettings) -> None:
        super().__init__(name="posthorn-client", daemon=True)
        # A forked process would share an epoll object with its parent, and could remove the parent's socket from it.
        self._loop = asyncio.SelectorEventLoop(getattr(selectors, "PollSelector", selectors.SelectSelector)())
        self._stopping = asyncio.Event()
        self._process = os.getpid()
        # The connection must not keep the context variables of its first caller.
        self._variables = contextvars.Context()
        self.calls = settings.new_calls(self._loop)

    def run(self) -> None:
        hide_loop_from_other_greenlets()
        with asyncio.Runner(loop_factory=lambda: self._loop) as runner:
            runner.run(self._serve())

    def post(self, action: Callable[[], object]) -> None:
        """Does nothing after the thread has ended."""
        with suppress(RuntimeError):
            self._loop.call_soon_threadsafe(action, context=self._variables)

    def stop(self) -> None:
        if self._process == os.getpid():
            self.post(self._stopping.set)

    async def _serve(self) -> None:
        await self._stopping.wait()
        await self.calls.close()


class ThreadChannel(Channel):
    def __init__(self, settings: ClientSettings) -> None:
        self.hooks = settings.hooks
        self.limits = settings.limits
        self.timeout = settings.timeout
        self.deadline = settings.deadline
        self._settings = settings
        # A signal handler may close the client while its thread holds the lock.
        self._lock = threading.RLock()
        self._thread: _ConnectionThread | None = None
        self._is_closed = False
        _channels.add(self)

    def begin(self, call: Call) -> Future[Item]:
        reply: Future[Item] = Future()
        with self._lock:
            thread = self._running_thread()
            thread.post(lambda: thread.calls.start(call, reply))
            if self._is_closed:
                raise closed_error()
        return reply

    async def wait(self, call: Call, reply: Future[Item]) -> Item:
        try:
            # Python misses a Ctrl+C that comes just before a wait, or to another thread, until that wait ends.
            while not reply.done():
                with suppress(TimeoutError):
                    reply.exception(timeout=1)
            return reply.result()
        finally:
            if not reply.done():
                self.cancel(call)

    def cancel(self, call: Call) -> None:
        # The call may not have been posted yet.
        call.is_cancelled = True
        if thread := self._thread:
            thread.post(lambda: thread.calls.cancel(call))

    async def pause(self, delay: float) -> None:
        time.sleep(delay / 1000)

    async def close(self) -> None:
        with self._lock:
            self._is_closed = True
        if self._thread:
            self._thread.stop()
            self._thread.join()

    def after_fork(self) -> None:
        """The child needs its own connection, and its own keys: with the parent's, actors would drop its calls."""
        _inherited.append(self._thread)
        self._lock = threading.RLock()
        self._thread = None

    def _running_thread(self) -> _ConnectionThread:
        if self._is_closed:
            raise closed_error()
        if self._thread is None:
            thread = _ConnectionThread(self._settings)
            weakref.finalize(self, thread.stop).atexit = False  # type: ignore[misc, unused-ignore]
            thread.start()
            self._thread = thread
        return self._thread


def _after_fork() -> None:
    for channel in _channels:
        channel.after_fork()


_channels: weakref.WeakSet[ThreadChannel] = weakref.WeakSet()
# These connections belong to the parent process, so no finalizer may close them.
_inherited: list[object] = []
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)
