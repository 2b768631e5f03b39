"""Reads the node's descriptions into dataclasses.

Unlike the codec of messages, it reads times as milliseconds, and accepts the new states of a newer node.
"""

import dataclasses
import functools
from datetime import datetime, timedelta
from types import UnionType
from typing import Any, TypeVar, get_args, get_origin, get_type_hints

from .._duration import datetime_of

T = TypeVar("T")

_hints_of: Any = functools.cache(get_type_hints)


def record(cls: type[T], fields: dict[str, Any]) -> T:
    """A missing field is None, and an unknown one is ignored."""
    return cls(**{name: _value(hint, fields.get(name)) for name, hint in _hints_of(cls).items()})


def _value(hint: Any, data: Any) -> Any:
    if data is None:
        return None
    if isinstance(hint, UnionType):
        hint = get_args(hint)[0]
    if hint is datetime:
        return datetime_of(data)
    if hint is timedelta:
        return timedelta(milliseconds=data)
    if get_origin(hint) is list:
        return [_value(get_args(hint)[0], entry) for entry in data]
    return record(hint, data) if isinstance(hint, type) and dataclasses.is_dataclass(hint) else data
