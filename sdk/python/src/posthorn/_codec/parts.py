"""Walks through Python values, and copies those that two actors must not share."""

import copy
import dataclasses
from collections import deque
from collections.abc import Iterable, Iterator
from functools import cached_property, lru_cache
from typing import Any, TypeVar

T = TypeVar("T")

UNKNOWN_FIELDS = "__posthorn_unknown__"

_ATOMS = frozenset({type(None), bool, int, float, str})
_DEPTH_MAX = 100


def is_model(value: object) -> bool:
    return hasattr(type(value), "__pydantic_fields_set__")


def is_root_model(value: object) -> bool:
    return getattr(type(value), "__pydantic_root_model__", False)


def is_dataclass_object(value: object) -> bool:
    return hasattr(type(value), "__dataclass_fields__")


@lru_cache(maxsize=1024)
def attributes_of(cls: Any) -> set[str]:
    """Returns the names of the fields, and of the attributes that need not be stored."""
    caches = (name for base in cls.__mro__ for name, one in vars(base).items() if isinstance(one, cached_property))
    fields = cls._fields if issubclass(cls, tuple) else (field.name for field in dataclasses.fields(cls))
    return {*fields, *caches, UNKNOWN_FIELDS, "__orig_class__"}


def parts_of(value: Any) -> Iterable[tuple[Any, Any]]:
    """Returns the fields, entries or items of a value, each with its name, key or index."""
    if type(value) in _ATOMS:
        return ()
    if isinstance(value, dict):
        return value.items()
    if isinstance(value, list | tuple | set | frozenset | deque):
        return enumerate(value)
    if is_model(value):
        return [(name, getattr(value, name, None)) for name in type(value).model_fields]
    if is_dataclass_object(value):
        return [(field.name, getattr(value, field.name, None)) for field in dataclasses.fields(value)]
    return ()


def all_parts(value: object) -> Iterator[Any]:
    """Yields the value and all that it contains. It must not contain itself."""
    yield value
    for _, part in parts_of(value):
        yield from all_parts(part)


def is_mutable(value: Any, depth: int = 0) -> bool:
    """Returns true for data that can be changed in place, also inside of a tuple or a frozen object."""
    if type(value) in _ATOMS:
        return False
    if isinstance(value, list | dict | set | deque | bytearray) or depth > _DEPTH_MAX:
        return True
    if is_model(value) and not value.model_config.get("frozen"):
        return True
    if is_dataclass_object(value) and not value.__dataclass_params__.frozen:
        return True
    return any(is_mutable(part, depth + 1) for _, part in parts_of(value))


def unshared(value: T) -> T:
    """Returns a deep copy of mutable data. Any other value, such as a sentinel or a connection, keeps its identity."""
    try:
        return copy.deepcopy(value) if is_mutable(value) else value
    except (TypeError, copy.Error):
        return value


def is_equal(one: Any, other: Any) -> bool:
    """Is like `==`, but NaN equals NaN. Values that cannot be compared, such as arrays, count as equal."""
    try:
        return bool(one == other or (one != one and other != other))
    except (ValueError, ArithmeticError):
        return True


def differs(now: Any, one: Any, other: Any) -> bool:
    """Compares `now` with the parts in which `one` and `other` agree."""
    if one == other or type(now) is not type(one):
        return bool(now != one)
    if isinstance(one, dict) and isinstance(other, dict) and one.keys() == other.keys():
        return now.keys() != one.keys() or any(differs(now[key], one[key], other[key]) for key in one)
    if isinstance(one, list) and isinstance(other, list) and len(one) == len(other):
        return len(now) != len(one) or any(map(differs, now, one, other))
    return False
