"""Finds the objects that belong to the program, and outlive a run: mocks, caches, clients and settings."""

from __future__ import annotations

import gc
import sys
from collections.abc import Callable, Iterable
from functools import lru_cache
from types import FunctionType, ModuleType
from typing import Any

from ..._source_lines import is_library_file, is_user_file

_DEPTH_MAX = 3
_ITEMS_MAX = 64
_CACHED_FUNCTION = type(lru_cache(print))
_LEAVES = frozenset({type(None), bool, int, float, str, bytes, FunctionType})


class ProgramObjects:
    """Contains the ids of the program's variables, which `variables` returns at the first need."""

    __slots__ = ("_near", "_reached", "_variables")

    def __init__(self, variables: Callable[[], Iterable[object]] = tuple) -> None:
        self._variables = variables
        self._near: set[int] | None = None
        self._reached: set[int] | None = None

    def __contains__(self, number: object) -> bool:
        if self._near is None:
            self._near = {*map(id, self._variables())}
        return number in self._near

    def reaches(self, value: object) -> bool:
        """Also looks into these variables, as for `services.gateway`. That costs more."""
        if id(value) in self:
            return True
        if self._reached is None:
            self._reached, level = set(), [*self._variables()]
            for _ in range(_DEPTH_MAX):
                parts = {id(part): part for one in level if type(one) not in _LEAVES for part in _parts_of(one)}
                level = [part for number, part in parts.items() if number not in self._reached]
                self._reached.update(parts)
        return id(value) in self._reached


def _parts_of(value: Any) -> list[object]:
    cls = type(value)
    if cls in (dict, list, tuple):
        return [] if len(value) > _ITEMS_MAX else [*(value.values() if cls is dict else value)]
    if cls is _CACHED_FUNCTION:
        return gc.get_referents(value)[:_ITEMS_MAX]
    if issubclass(cls, ModuleType):
        return [*vars(value).values()] if _is_own_module(value.__name__) else []
    if issubclass(cls, type):
        is_own = _is_own_module(value.__module__)
        return [part for name, part in vars(value).items() if not name.startswith("__")] if is_own else []
    is_open = cls.__dictoffset__ and not cls.__module__.startswith("posthorn.")
    return [*object.__getattribute__(value, "__dict__").values()] if is_open else []


@lru_cache(maxsize=1024)
def _is_own_module(name: str) -> bool:
    path = getattr(sys.modules.get(name), "__file__", None)
    return isinstance(path, str) and is_user_file(path) and not is_library_file(path)
