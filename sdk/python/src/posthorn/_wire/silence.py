"""Tracks how long each side of a connection has been silent.

See "Lost attempts" in docs/internals/worker-protocol.md.
"""

import asyncio
import math
import time
from collections.abc import Callable
from functools import partial

# Unlike the monotonic clock of Linux, this one also counts the time for which the machine was suspended.
now: Callable[[], float] = (
    partial(time.clock_gettime, time.CLOCK_BOOTTIME) if hasattr(time, "CLOCK_BOOTTIME") else time.monotonic
)

_OVERDUE_SHARE = 0.1


class Silence:
    """The connection updates it, and any thread may read it. All times are seconds."""

    def __init__(self) -> None:
        self.limit = math.inf
        self.received_at = self._sent_at = self._beat_at = now()
        self._is_over = False
        # These are the longest pauses between two frames of this process, since the last beat and before it.
        self._pause = self._earlier_pause = 0.0

    @property
    def is_over(self) -> bool:
        """Is true once the connection has ended, or this process has sent nothing for the limit. It stays true."""
        if now() - self._sent_at > self.limit:
            self._is_over = True
        return self._is_over

    @property
    def allows_start(self) -> bool:
        """Is false if an attempt must not start. Unless `is_over`, unread input may make it true again."""
        return not self.is_over and now() - self.received_at <= self.limit

    @property
    def is_beat_overdue(self) -> bool:
        return now() - self._beat_at > self.limit * _OVERDUE_SHARE and not self._is_over

    @property
    def recent_pause(self) -> float:
        """The longest pause of this process during which its unread input may have arrived."""
        return max(self._pause, self._earlier_pause, now() - self._sent_at)

    async def catch_up(self) -> None:
        """Lets an overdue connection read and send, before the caller blocks the event loop again."""
        while self.is_beat_overdue:
            await asyncio.sleep(0)

    def on_sent(self) -> None:
        sent_at = now()
        self._pause = max(self._pause, sent_at - self._sent_at)
        self._sent_at = sent_at

    def on_beat(self) -> None:
        self.on_sent()
        self._beat_at = self._sent_at
        self._earlier_pause, self._pause = self._pause, 0.0

    def end(self) -> None:
        self._is_over = True
