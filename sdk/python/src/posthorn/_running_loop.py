"""Lets a workflow or a test node run its own event loop inside of another one, which asyncio would refuse."""

import asyncio


class RunningLoop:
    """Replaces the running loop of this thread within a `with` block. A generator would cost more for each event."""

    __slots__ = ("_loop", "_outer", "_task")

    def __init__(self, loop: asyncio.AbstractEventLoop | None) -> None:
        self._loop = loop

    def __enter__(self) -> None:
        outer = self._outer = asyncio._get_running_loop()
        # Python 3.14 has one current task for each thread, not for each loop.
        task = self._task = None if outer is None else asyncio.current_task(outer)
        if task is not None:
            asyncio._leave_task(task.get_loop(), task)
        asyncio._set_running_loop(self._loop)

    def __exit__(self, *_: object) -> None:
        asyncio._set_running_loop(self._outer)
        if self._task is not None:
            asyncio._enter_task(self._task.get_loop(), self._task)
