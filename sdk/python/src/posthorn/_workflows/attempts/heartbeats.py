"""Sends the heartbeats of one attempt."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Callable
from typing import Any

from ..._codec import codec_of
from ..._wire.items import Bodies
from ..._worker.task import Task
from ...errors import RefusedError

_PROGRESS_SIZE_MAX = 4096
_INTERVAL_MAX = 200


class Heartbeats:
    """Of the heartbeats within one interval, only the last is sent. Any thread may call `add`."""

    def __init__(self, task: Task) -> None:
        self._task = task
        self._loop = asyncio.get_running_loop()
        self._timer: asyncio.TimerHandle | None = None
        self._start_timer: asyncio.TimerHandle | None = None
        self._lock = threading.Lock()
        self._unsent: list[bytes] | None = None

    def add(self, progress: object) -> None:
        task = self._task
        # A cluster of 0.5.0 omits the field in its first seconds, and would close the connection at a heartbeat.
        if "heartbeatTimeout" not in task.item:
            raise RefusedError("heartbeats are not available until all nodes of the cluster are upgraded")
        bodies = Bodies(_PROGRESS_SIZE_MAX)
        bodies.add(codec_of(Any).encode_result(progress, "progress"), "the progress")
        with self._lock:
            is_first = self._unsent is None
            self._unsent = bodies.all or self._unsent or []
        if asyncio._get_running_loop() is self._loop:
            self._send_unless_paused()
        elif is_first:
            task.host.threads.post(self._send_unless_paused)

    def send_until(self, has_started: Callable[[], bool]) -> None:
        """Sends heartbeats for a function that waits for a thread, and so cannot send its own."""

        def beat() -> None:
            if not has_started() and not self._task.is_aborted:
                self.add(None)
                self.send_until(has_started)

        timeout = self._task.item.get("heartbeatTimeout")
        if timeout and self._task.host.environment.is_real_time:
            self._start_timer = self._loop.call_later(timeout / 1000 / 4, beat)

    def close(self) -> None:
        """Call it before the result, so that the next attempt gets the last progress."""
        for timer in (self._timer, self._start_timer):
            if timer:
                timer.cancel()
        self._send()

    def _send_unless_paused(self) -> None:
        # A test node has no real timers, and gets each heartbeat.
        if self._timer is None and self._send() and self._task.host.environment.is_real_time:
            interval = min(self._task.item["heartbeatTimeout"] / 4 or _INTERVAL_MAX, _INTERVAL_MAX)
            self._timer = self._loop.call_later(interval / 1000, self._end_pause)

    def _end_pause(self) -> None:
        self._timer = None
        self._send_unless_paused()

    def _send(self) -> bool:
        with self._lock:
            bodies, self._unsent = self._unsent, None
        task = self._task
        if bodies is None or task.has_ended:
            return False
        task.host.send({"t": "progress", "grant": task.item["grant"], "body": 0 if bodies else None, "b": bodies})
        return True
