"""Recognizes the functions of asyncio that would not replay on a plain event loop."""

from __future__ import annotations

import asyncio
import sys
import warnings
from collections.abc import Coroutine, Iterator, Mapping, MappingView, Sequence
from types import FrameType
from typing import Any

from .futures import WorkflowGather

_WAITING = ("wait_for", "_cancel_and_wait") if sys.version_info < (3, 12) else ()
_ITERATING = ("as_completed", "_AsCompletedIterator.__init__")


def is_for_wait_for(caller: FrameType) -> bool:
    """Returns true for the task and the futures that `wait_for` makes only in Python 3.11."""
    return bool(_WAITING) and _find(caller, _WAITING) is not None


def coroutines_of_as_completed(caller: FrameType) -> list[Coroutine[Any, Any, Any]]:
    """Returns the coroutines that `as_completed` is about to start in the order of their addresses."""
    frame = _find(caller, _ITERATING)
    if frame is None:
        return []
    given = frame.f_locals.get("fs") or frame.f_locals.get("aws")
    if not isinstance(given, Sequence | Mapping | MappingView):
        raise TypeError("in a workflow, asyncio.as_completed needs its coroutines in a list, which fixes their order")
    return [one for one in dict.fromkeys(given) if isinstance(one, Coroutine)]  # type: ignore[arg-type]


def number_if_gather(caller: FrameType, numbers: Iterator[int]) -> None:
    """Changes the class of the future that `gather` is constructing. No set can contain it yet."""
    if caller.f_code is WorkflowGather.__init__.__code__:
        future = caller.f_locals["self"]
        future.__class__, future.numbers = WorkflowGather, numbers


def frame_of_wait(caller: FrameType) -> FrameType | None:
    return _find(caller, ("_wait",))


def warn_if_wait_is_unordered(wait: FrameType) -> None:
    """A plain future hashes by its address, and Python does not allow a change of its class."""
    futures = wait.f_locals["fs"]
    if len(futures) > 1 and any(hash(one) == object.__hash__(one) for one in futures):
        warnings.warn(
            "the sets of this asyncio.wait have another order in each replay: "
            "replace asyncio.Future() with asyncio.get_running_loop().create_future()",
            RuntimeWarning,
            stacklevel=5,
        )


def _find(frame: FrameType | None, names: tuple[str, ...]) -> FrameType | None:
    while frame is not None and frame.f_globals is vars(asyncio.tasks):
        if frame.f_code.co_qualname in names:
            return frame
        frame = frame.f_back
    return None
