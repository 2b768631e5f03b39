"""Keeps activities within their `concurrency`. The node counts only the attempts of the current connection."""

import asyncio
import math
from collections import defaultdict
from collections.abc import Awaitable, Callable

from ..._worker.options import WorkerSettings
from ..._worker.task import Task, logger

# The node also stops counting an attempt this many milliseconds after its abort.
_ABORTED_TIME_MAX = 60_000
_POLL_SECONDS = 0.02
_HEARTBEATS_PER_TIMEOUT = 4


class CallSlots:
    """Each worker has one. It belongs to the event loop."""

    def __init__(self, _: WorkerSettings) -> None:
        # By activity: its running calls, each with the time from which it no longer counts.
        self._running: defaultdict[str, dict[Task, float]] = defaultdict(dict)

    def close(self) -> None:
        self._running.clear()

    async def run(self, task: Task, activity: str, limit: int, attempt: Callable[[], Awaitable[None]]) -> None:
        """Awaits `attempt` when a slot is free, unless the task is aborted before."""
        running = self._running[activity]
        await _wait_for_slot(task, running, limit)
        if task.is_aborted:
            return
        if len(running) >= limit:
            logger.warning(
                "%s: a call exceeds the activity's concurrency, because another has ignored its abort for a minute: "
                "use `on_abort` or `is_aborted` of `posthorn.attempt()`",
                activity,
            )

        # The task keeps this callback, so a reference to it would be a cycle.
        def start_countdown() -> None:
            for one, end in running.items():
                if one.is_aborted and end == math.inf:
                    running[one] = one.clock() + _ABORTED_TIME_MAX

        running[task] = math.inf
        task.on_abort(start_countdown)
        try:
            await attempt()
        finally:
            del running[task]


async def _wait_for_slot(task: Task, running: dict[Task, float], limit: int) -> None:
    heartbeat_interval = task.item.get("heartbeatTimeout", 0) / _HEARTBEATS_PER_TIMEOUT
    heartbeat_at = task.clock()
    while not task.is_aborted and len(running) >= limit:
        now = task.clock()
        if sum(end > now for end in running.values()) < limit:
            return
        if heartbeat_interval and now >= heartbeat_at:
            heartbeat_at = now + heartbeat_interval
            task.host.send({"t": "progress", "grant": task.item["grant"]})
        await asyncio.sleep(_POLL_SECONDS)
