"""The futures and tasks of workflow code.

They hash by a number instead of their address, so that a set of them has the same order in every process.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from typing import Any, TypeVar

T = TypeVar("T")


class WorkflowFuture(asyncio.Future[T]):
    """Takes its number on demand, because each version of asyncio makes other futures for itself."""

    numbers: Iterator[int]
    _number = 0

    def __hash__(self) -> int:
        self._number = self._number or next(self.numbers)
        return self._number

    def set_exception(self, exception: type | BaseException, /) -> None:
        super().set_exception(exception)
        self.get_loop().failed.append(self)  # type: ignore[attr-defined]


class WorkflowGather(WorkflowFuture[Any], asyncio.tasks._GatheringFuture):  # type: ignore[name-defined, misc]
    """The future of `asyncio.gather`."""


class WorkflowTask(asyncio.Task[Any]):
    """Gets its number after its constructor, which adds it to asyncio's set of the tasks of all loops."""

    number = 0
    step: object = None
    """The step that was passed to `create_task` in place of a coroutine."""

    def __hash__(self) -> int:
        return self.number or object.__hash__(self)

    def __del__(self) -> None:
        """Skips asyncio's report of a pending task, since a waiting run is expected to leave memory."""
