"""Compares a value with what is read from its JSON, where a constructor, a validator or a union decides that."""

from collections import deque
from collections.abc import Iterable
from datetime import date, time, timedelta
from decimal import Decimal
from enum import Enum
from functools import lru_cache
from types import NoneType, UnionType
from typing import Any, Union, get_args, get_origin
from uuid import UUID

from .converter import Mismatch, describe_class
from .hints import annotations_of, field_hint
from .losses import lose, tolerating
from .parts import all_parts, attributes_of, is_dataclass_object, is_equal, is_model, parts_of

_DATA = (NoneType, int, float, str, bytes, date, time, timedelta, Decimal, UUID, Enum, list, tuple, set, deque, dict)
_WITHOUT_HINTS = (Any, object, list, tuple, set, frozenset, deque, dict)


def is_kept(value: Any, read: Any, is_vague: bool = False) -> bool:
    try:
        tolerating(lambda one: check_kept(one, read, is_vague), value, is_tolerant=False)
    except Mismatch:
        return False
    return True


def is_same(one: Any, other: Any) -> bool:
    """Returns true if the values are equal and have the same classes, also for numbers."""
    return is_kept(one, other, True) and is_kept(other, one, True)


def check_kept(value: Any, read: Any, is_vague: bool = False) -> None:
    """`is_vague` says that no hint names the class, so an equal value of another class is not enough."""
    if is_model(value) and is_model(read):
        _check_model(value, read)
    elif is_dataclass_object(value) and type(value) is type(read):
        _check_fields(value, parts_of(value), read, is_vague)
        check_attributes(value, read)
    elif isinstance(value, tuple) and hasattr(value, "_fields") and type(value) is type(read):
        _check_fields(value, zip(value._fields, value, strict=True), read, is_vague)
    # An integer is the usual default of other numbers.
    elif is_vague and _classes_of(value) != _classes_of(read) and not (type(value) is int and value == read):
        _lose_value(value, read)
    elif isinstance(value, dict) and isinstance(read, dict):
        if value.keys() != read.keys():
            lose("its keys would change: give them a hint")
        for key in (key for key in value if key in read):
            _check_part(..., value[key], read[key], is_vague)
    elif any(isinstance(value, cls) and isinstance(read, cls) for cls in (list, tuple, deque)):
        for part, read_part in zip(value, read, strict=False):
            _check_part(..., part, read_part, is_vague)
        if len(value) != len(read):
            _lose_value(value, read)
    elif not is_equal(value, read):
        _lose_value(value, read)


def _check_part(key: object, part: Any, read: Any, is_vague: bool) -> None:
    try:
        check_kept(part, read, is_vague)
    except Mismatch as mismatch:
        raise mismatch.within(key) from None


def _check_fields(value: Any, fields: Iterable[tuple[str, Any]], read: Any, is_vague: bool) -> None:
    for name, part in fields:
        _check_part(name, part, getattr(read, name, None), is_vague or _is_field_vague(value.__class__, name))


def _check_model(value: Any, read: Any) -> None:
    """Pydantic drops the fields of a subclass, and reads a union as its first member that fits."""
    written, other = (type(one).__pydantic_generic_metadata__["origin"] or type(one) for one in (value, read))
    problem = (
        f"a {type(value).__name__} would be read as a {type(read).__name__}: "
        "name it in the hint, and give models with the same fields a Literal field"
    )
    if not issubclass(written, other) or written.model_fields.keys() - other.model_fields.keys():
        raise Mismatch(problem)
    if written is not other:
        lose(problem)
    for name, field in type(read).model_fields.items():
        part, read_part = getattr(value, name, None), getattr(read, name, None)
        if field.exclude and not is_equal(part, read_part):
            lose(f"its field '{name}' has exclude=True, so it would be lost: use another model here")
        _check_part(name, part, read_part, _is_vague(field.annotation))
    check_kept(value.__pydantic_extra__, read.__pydantic_extra__, True)
    check_attributes(value, read)


def check_attributes(value: Any, read: object) -> None:
    """Compares the attributes that are not fields, which only a constructor can restore."""
    if is_model(value):
        names = set(value.__pydantic_private__ or ())
    else:
        names = getattr(value, "__dict__", {}).keys() - attributes_of(value.__class__)
    for name in sorted(names):
        if _is_data(part := getattr(value, name)) and not is_kept(part, getattr(read, name, ...)):
            lose(f"its attribute '{name}' would be lost: make it a field, or a cached_property if it is a cache")


def _is_data(value: object) -> bool:
    """Returns false for a lock, a logger or a reference to a parent."""
    try:
        return all(isinstance(one, _DATA) or is_model(one) or is_dataclass_object(one) for one in all_parts(value))
    except RecursionError:
        return False


def _classes_of(value: object) -> tuple[type, set[type]]:
    return type(value), set(map(type, value)) if isinstance(value, set | frozenset | dict) else set()


@lru_cache(maxsize=1024)
def _is_field_vague(cls: Any, name: str, outer: tuple[type, ...] = ()) -> bool:
    try:
        return _is_vague(field_hint(cls, name), (*outer, cls))
    except TypeError:
        return False


def _is_vague(hint: Any, outer: tuple[type, ...] = ()) -> bool:
    # The values of a TypedDict do not know their class, so one field decides for all.
    if isinstance(hint, type) and hasattr(hint, "__required_keys__") and hint not in outer:
        return any(_is_field_vague(hint, name, outer) for name in annotations_of(hint))
    members = [one for one in get_args(hint) if one is not NoneType]
    is_union = get_origin(hint) in (Union, UnionType) and len(members) > 1
    return is_union or hint in _WITHOUT_HINTS or any(_is_vague(one, outer) for one in members)


def _lose_value(value: object, read: object) -> None:
    if type(value) is type(read):
        lose("it would be read as another value: constructors, validators and serializers must keep a valid value")
    else:
        lose(f"{describe_class(type(value))} would come back as {describe_class(type(read))}: name it in the hint")
