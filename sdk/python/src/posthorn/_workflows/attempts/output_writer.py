"""Sends the values that one attempt writes to outputs."""

from __future__ import annotations

import asyncio
import threading
from collections import deque
from concurrent.futures import Future
from functools import partial

from ..._wire.items import Item
from ..._worker.task import Task
from ...errors import AbortedError, PosthornError

_INTERVAL_SECONDS = 0.05
_UNANSWERED_MAX = 256 << 10
_BATCH_SIZE_MAX = 1 << 20
# This covers the name of the output and the JSON around a value.
_VALUE_OVERHEAD = 64


class OutputWriter:
    """Keeps one batch open, and starts at most one in each interval. Any thread may call `add`."""

    def __init__(self, task: Task, loop: asyncio.AbstractEventLoop) -> None:
        self.has_written = False
        self._task = task
        self._loop = loop
        self._lock = threading.Lock()
        self._unsent: deque[tuple[Item, int]] = deque()
        self._unanswered = 0
        """The size of the unsent values and of the open batches."""
        self._open_count = 0
        self._timer: asyncio.TimerHandle | None = None
        self._waiting: list[Future[None]] = []
        self._failure: str | None = None
        self._is_closed = False

    def add(self, output: str, body: bytes) -> bool:
        """Returns true if the caller must now await `drain`."""
        # In a frame, the JSON of a value is a string, in which these three characters are escaped.
        size = len(body) + body.count(b'"') + body.count(b"\\") + body.count(b"\t") + _VALUE_OVERHEAD
        with self._lock:
            if self._is_closed:
                raise RuntimeError("the attempt has ended: write before its function returns")
            self._raise_failure()
            is_first = not self._unsent
            self._unsent.append(({"output": output, "json": body.decode()}, size))
            self._unanswered += size
            self.has_written = True
            is_full = self._unanswered > _UNANSWERED_MAX
        if asyncio._get_running_loop() is self._loop:
            self._send_unless_paused()
        elif is_first:
            self._task.host.threads.post(self._send_unless_paused)
        return is_full

    async def drain(self) -> None:
        """Waits until the buffer has space. Raises the error of any write."""
        drained: Future[None] = Future()
        with self._lock:
            must_wait = self._unanswered > _UNANSWERED_MAX and self._failure is None
            if must_wait:
                self._waiting.append(drained)
        if must_wait:
            await self._task.host.environment.wait_for(drained)
        self.check()

    def check(self) -> None:
        """Raises if a value was refused, or may have been dropped."""
        if self._task.is_aborted and self._unanswered:
            raise AbortedError(self._task.abort_reason)
        self._raise_failure()

    def close(self) -> None:
        """Sends the rest. Call it before the result."""
        with self._lock:
            self._is_closed = True
        if self._timer:
            self._timer.cancel()
        while self._send():
            pass

    def _raise_failure(self) -> None:
        if self._failure is not None:
            raise PosthornError(f"a value could not be written to its output: {self._failure}")

    def _send_unless_paused(self) -> None:
        # A test node has no real timers, and gets the next batch when it has answered the last one.
        if not (self._timer or self._open_count) and self._send() and self._task.host.environment.is_real_time:
            self._timer = self._loop.call_later(_INTERVAL_SECONDS, self._end_pause)

    def _end_pause(self) -> None:
        self._timer = None
        self._send_unless_paused()

    def _send(self) -> bool:
        values, size = self._take_batch()
        if not values:
            return False
        try:
            answer = self._task.begin_read({"what": "write", "values": values})
        except PosthornError as error:
            self._on_outcome(size, str(error))
            return False
        self._open_count += 1
        answer.add_done_callback(partial(self._on_answer, size))
        return True

    def _take_batch(self) -> tuple[list[Item], int]:
        # The JSON of a frame is limited like a body.
        size_max = min(_BATCH_SIZE_MAX, self._task.body_max // 2)
        values: list[Item] = []
        total = 0
        with self._lock:
            while self._unsent and self._failure is None and (not values or total + self._unsent[0][1] <= size_max):
                value, size = self._unsent.popleft()
                values.append(value)
                total += size
        return values, total

    def _on_answer(self, size: int, answer: asyncio.Future[Item]) -> None:
        self._open_count -= 1
        error = answer.exception()
        self._on_outcome(size, str(error) if error else answer.result().get("error"))
        self._send_unless_paused()

    def _on_outcome(self, size: int, failure: str | None) -> None:
        with self._lock:
            if failure is None:
                self._unanswered -= size
            elif self._failure is None:
                self._failure = failure
            if self._failure is None and self._unanswered > _UNANSWERED_MAX:
                return
            waiting, self._waiting = self._waiting, []
        for drained in waiting:
            if drained.set_running_or_notify_cancel():
                drained.set_result(None)
