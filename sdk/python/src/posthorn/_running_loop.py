"""Lets a workflow or a test node run its own event loop inside of another one, which asyncio would refuse."""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def running_loop(loop: asyncio.AbstractEventLoop | None) -> Iterator[None]:
    """Replaces the running loop of this thread."""
    outer = asyncio._get_running_loop()
    # Python 3.14 has one current task for each thread, not for each loop.
    task = None if outer is None else asyncio.current_task(outer)
    if task is not None:
        asyncio._leave_task(task.get_loop(), task)
    asyncio._set_running_loop(loop)
    try:
        yield
    finally:
        asyncio._set_running_loop(outer)
        if task is not None:
            asyncio._enter_task(task.get_loop(), task)
