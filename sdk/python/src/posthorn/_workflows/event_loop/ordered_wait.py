"""Makes `asyncio.wait` follow the order of events, as `w.any` does, if one of its steps has already ended."""

from __future__ import annotations

import asyncio
import sys
from types import FrameType
from typing import Any


def keep_order_of_events(wait: FrameType, waiter: asyncio.Future[Any]) -> None:
    """`wait` is the frame of asyncio's `_wait`, which is about to add its callbacks and to await `waiter`.

    Its set `fs` is its own copy. While the node decides, a stand-in takes the place of the ended steps there.
    """
    futures = wait.f_locals["fs"]
    ended = [one for one in futures if one.done()]
    if not ended or wait.f_locals["return_when"] != asyncio.FIRST_COMPLETED or not all(map(_is_step, ended)):
        return
    first = min(ended, key=lambda step: step.end)
    if not any(_is_step(one) and not one.done() and one.may_count_before(first.end) for one in futures):
        return
    stand_in = first.start_stand_in()
    futures.difference_update(ended)
    futures.add(stand_in)

    def restore(_: object) -> None:
        futures.remove(stand_in)
        futures.update(ended)
        if stand_in.cancel() and not waiter.cancelled():
            for step in ended:
                _show_as_pending(step, wait)

    waiter.add_done_callback(restore)


def _is_step(future: object) -> bool:
    return hasattr(future, "start_stand_in")


def _show_as_pending(step: Any, wait: FrameType) -> None:
    """Only this `wait` sees the step as pending, when it divides its futures into two sets."""

    def done() -> bool:
        del step.done
        return sys._getframe(1) is not wait

    step.done = done
