"""Withdraws the waits for signals and updates that `asyncio.wait` and `as_completed` leave behind."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from types import FrameType
from typing import Any

from .futures import Observed

_AS_COMPLETED = ("as_completed", "_AsCompletedIterator.__init__")


def withdraw_losers(wait: FrameType, waiter: asyncio.Future[Any]) -> None:
    """`wait` is the frame of asyncio's `_wait`, which is about to add its callbacks and to await `waiter`."""
    given: list[Any] = [one for one in wait.f_locals["fs"] if isinstance(one, Observed) and not one.done()]
    if not given:
        return
    # If two waits are for one signal, the older one still gets it first.
    for one in sorted(given, key=lambda one: hash(_step_of(one))):
        if _step_of(one).is_loser:
            _step_of(one).resume()

    def withdraw(_: object) -> None:
        callback = wait.f_locals.get("_on_completion")
        for one in sorted(given, key=lambda one: _step_of(one).start.step):
            one.remove_done_callback(callback)
            if not _step_of(one).is_awaited:
                _step_of(one).lose()

    waiter.add_done_callback(withdraw)


def pause_with_as_completed(step: Any, caller: FrameType, callback: object) -> Callable[[], bool] | None:
    """Returns a function for each time that the code waits, if `as_completed` is adding its callback to the step.

    Nothing tells that the code has left its loop. So the step is open only while the code waits for the next result.
    The function returns false when the step has ended.
    """
    if caller.f_globals is not vars(asyncio.tasks) or caller.f_code.co_qualname not in _AS_COMPLETED:
        return None
    names = caller.f_locals
    results = names["self"]._done if "self" in names else names["done"]
    # Until its timeout, the loop has to get each message that comes in time.
    has_timeout = names["timeout"] is not None

    def update() -> bool:
        if step.done():
            return False
        callbacks = [one for one, _ in step._callbacks or ()]
        is_reading = has_timeout or any(not getter.done() for getter in results._getters)
        if not (step.races or any(is_reading or one != callback for one in callbacks)):
            step.lose()
        elif step.is_loser:
            step.resume()
        return True

    return update


def _step_of(future: Any) -> Any:
    return future.step if isinstance(future, asyncio.Task) else future  # type: ignore[attr-defined]
