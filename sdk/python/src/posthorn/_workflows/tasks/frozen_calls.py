"""Keeps the variables of a compensation as they were at one time, while the workflow's code goes on."""

from __future__ import annotations

import gc
from collections import OrderedDict, defaultdict, deque
from dataclasses import replace
from enum import Enum
from functools import partial
from types import BuiltinFunctionType, CellType, FunctionType, MethodType, ModuleType
from typing import Any

from ..attempts.attempt import Call
from ..data.plain_data import is_immutable_value
from ..data.program_objects import ProgramObjects
from ..replay.closures import values_of
from ..steps.steps import Steps

# The garbage collector sees all that these objects contain.
_TRANSPARENT = (list, tuple, deque, set, frozenset, CellType, MethodType, BuiltinFunctionType, partial)
_DICTIONARIES = (dict, OrderedDict, defaultdict)
# A function may read only `id` and `self` of `w`.
_LEAVES = (type, ModuleType, Enum, Steps)
_IMMUTABLE_TYPE = 1 << 8


class FrozenCall:
    """A copy of a call with variables of its own. The objects in them are not copied, so it notices their changes."""

    def __init__(self, call: Call, program: ProgramObjects, alive: dict[int, object], parts_max: int) -> None:
        """`alive` keeps the objects that it has seen, so that no other object gets their ids."""
        own = {id(cell) for cell in call.captures.cells.values()} if call.captures else set()
        self.call = replace(call, function=_with_copied_cells(call.function, own, {}), captures=None)
        self._program = program
        self._alive = alive
        self._parts_max = parts_max
        self._fingerprint = self._fingerprint_now()

    def is_intact(self) -> bool:
        """Is also false if the call may reach a change that cannot be seen, or more than `parts_max` objects."""
        return self._fingerprint is not None and self._fingerprint == self._fingerprint_now()

    def _fingerprint_now(self) -> int | None:
        arguments = self.call.arguments
        values, numbers, seen = [self.call.function, *arguments.args, *arguments.kwargs.values()], [], set()
        for value in values:
            numbers.append(id(value))
            self._alive[id(value)] = value
            if is_immutable_value(value) or issubclass(type(value), _LEAVES) or id(value) in seen:
                continue
            seen.add(id(value))
            parts = [] if self._program.reaches(value) else _parts_of(value)
            if parts is None or len(values) + len(parts) > self._parts_max:
                return None
            numbers.append(len(parts))
            values += parts
        return hash(tuple(numbers))


def _with_copied_cells(function: Any, own: set[int], copies: dict[int, CellType]) -> Any:
    """Copies the cells whose ids are in `own`, also for the functions that these cells contain."""
    if type(function) is not FunctionType or own.isdisjoint(map(id, function.__closure__ or ())):
        return function
    for cell in function.__closure__ or ():
        if id(cell) in own and id(cell) not in copies:
            copies[id(cell)] = CellType()
            for value in values_of({"": cell}).values():
                copies[id(cell)].cell_contents = _with_copied_cells(value, own, copies)
    cells = tuple(copies.get(id(cell), cell) for cell in function.__closure__ or ())
    copy = FunctionType(function.__code__, function.__globals__, function.__name__, function.__defaults__, cells)
    copy.__kwdefaults__, copy.__dict__ = function.__kwdefaults__, function.__dict__
    return copy


def _parts_of(value: Any) -> list[object] | None:
    """Returns `None` if the object may have a state that its parts do not show."""
    cls = type(value)
    if cls is FunctionType:
        if "<locals>" not in value.__code__.co_qualname:
            return []
        return [*(value.__closure__ or ()), value.__defaults__, value.__kwdefaults__, value.__dict__]
    if str(cls.__module__).partition(".")[0] in ("posthorn", "asyncio"):
        return None
    # This class is the first one that is not written in Python.
    native = next(base for base in cls.__mro__ if base.__flags__ & _IMMUTABLE_TYPE)
    if native in _DICTIONARIES:
        return [*native.keys(value), *gc.get_referents(value)]
    if native is not object and native not in _TRANSPARENT:
        return None
    # Python makes the dictionary of an object on demand, which would count as a change.
    return [getattr(value, "__dict__", None) if cls.__dictoffset__ else None, *gc.get_referents(value)]
