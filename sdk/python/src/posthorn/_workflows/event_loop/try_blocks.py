"""Tells from the bytecode of workflow code whether it has clean-up that a cancellation would run or interrupt."""

from __future__ import annotations

import asyncio
import dis
from collections.abc import Iterator
from types import CodeType, FrameType
from typing import Any, NamedTuple

from ..._source_lines import is_user_file
from ..hangs.watchdog import Watchdog

_PLACES_MAX = 4096
_PLAIN_WAITS = ("FutureIter", "NoneType")


class _Place(NamedTuple):
    code: CodeType
    """Keeps the id of the code from being used again."""
    has_clean_up: bool
    """A `finally`, a `with` or a matching `except` would see a `CancelledError` from here."""
    is_in_finally: bool
    is_handling_error: bool


_places: dict[tuple[int, int], _Place] = {}


def has_clean_up(task: asyncio.Task[Any]) -> bool:
    """Returns true if the task waits inside a block that has clean-up, or in the clean-up itself. In doubt, it does."""
    waiting: Any = task.get_coro()
    while frame := getattr(waiting, "cr_frame", None):
        if is_user_file(frame.f_code.co_filename):
            place = _place_of(frame)
            if place.has_clean_up or _is_clean_up(place, task) or frame.f_code.co_name == "__aexit__":
                return True
        waiting = waiting.cr_await
    # Other awaitables hide their frames, as those of an async generator do.
    return not task.done() and type(waiting).__name__ not in _PLAIN_WAITS


def caller_has_clean_up(frame: FrameType | None) -> bool:
    """Does the same for the code that is running."""
    while frame is not None and frame.f_code is not Watchdog.watch.__code__:
        if is_user_file(frame.f_code.co_filename) and _place_of(frame).has_clean_up:
            return True
        frame = frame.f_back
    return False


def is_cleaning_up(task: asyncio.Task[Any]) -> bool:
    """Returns true if the task waits in a `finally`, leaves an `async with`, or handles its own cancellation."""
    waiting: Any = task.get_coro()
    is_exiting = False
    while frame := getattr(waiting, "cr_frame", None):
        is_users = is_user_file(frame.f_code.co_filename)
        if frame.f_code.co_name == "__aexit__":
            # The exit of a `TaskGroup` waits for ordinary work, also inside an `AsyncExitStack`.
            is_exiting = is_users
        if is_users and _is_clean_up(_place_of(frame), task):
            return True
        waiting = waiting.cr_await
    return is_exiting


def _is_clean_up(place: _Place, task: asyncio.Task[Any]) -> bool:
    return place.is_in_finally or (place.is_handling_error and task.cancelling() > 0)


def _place_of(frame: FrameType) -> _Place:
    key = id(frame.f_code), frame.f_lasti
    if (place := _places.get(key)) is None:
        if len(_places) >= _PLACES_MAX:
            _places.clear()
        place = _places[key] = _Bytecode(frame).place()
    return place


class _Bytecode:
    def __init__(self, frame: FrameType) -> None:
        bytecode = dis.Bytecode(frame.f_code)
        self._frame = frame
        self._table = bytecode.exception_entries  # type: ignore[attr-defined]
        self._instructions = {one.offset: one for one in bytecode}

    def place(self) -> _Place:
        offset = self._frame.f_lasti
        catches = any(self._may_catch(target) for target in self._handlers(offset, "PUSH_EXC_INFO"))
        return _Place(self._frame.f_code, catches, self._is_in_finally(offset), self._is_handling_error(offset))

    def _handlers(self, offset: int, first_operation: str) -> Iterator[int]:
        """Yields the handlers with this first operation that an exception would pass on its way out."""
        for _ in self._table:
            entry = next((one for one in self._table if one.start <= offset < one.end), None)
            if entry is None:
                return
            offset = entry.target
            if self._instructions[offset].opname == first_operation:
                yield offset

    def _is_handling_error(self, offset: int) -> bool:
        # The handler that restores the earlier exception starts with this operation.
        return any(self._handlers(offset, "COPY"))

    def _is_in_finally(self, offset: int) -> bool:
        """The compiler copies a `finally` block, and one of the copies handles exceptions."""
        awaits = [one for one in self._instructions.values() if one.opname == "GET_AWAITABLE"]
        own = next((one for one in reversed(awaits) if one.offset <= offset), None)
        # The awaits of an `async with` have an argument, and share their position.
        copies = [one for one in awaits if own and one.positions == own.positions and not one.arg]
        return len(copies) > 1 and any(self._is_handling_error(one.offset) for one in copies)

    def _may_catch(self, target: int) -> bool:
        """Returns false only for `except` clauses that name other classes by global names."""
        names = self._frame.f_builtins | self._frame.f_globals
        classes: list[object] = []
        next_clause = target + 1
        for offset, one in self._instructions.items():
            if offset < next_clause or one.opname in ("BUILD_TUPLE", "CHECK_EXC_MATCH", "EXTENDED_ARG", "NOP"):
                continue
            if one.opname == "LOAD_GLOBAL":
                classes.append(names.get(one.argval))
            elif one.opname == "LOAD_ATTR" and classes:
                classes[-1] = getattr(classes[-1], "__dict__", {}).get(one.argval)
            elif one.opname.startswith("POP_JUMP") and classes and all(map(_is_other_error, classes)):
                next_clause, classes = one.argval, []
            else:
                return one.opname != "RERAISE"
        return True


def _is_other_error(cls: object) -> bool:
    is_error = isinstance(cls, type) and issubclass(cls, BaseException)
    return is_error and cls not in asyncio.CancelledError.__mro__
