"""Reads the fields of records: the objects of dataclasses, of attrs classes and of Pydantic's models."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache
from typing import Any, NamedTuple

from ..._codec.hints import field_hint, json_name

NO_DEFAULT: Any = object()
_EMPTY_FACTORIES = (list, dict, set, frozenset, tuple, str, int)


class RecordField(NamedTuple):
    key: str
    """The name in JSON, which outlives a rename with `JsonName`."""
    default: Any
    """It is `NO_DEFAULT` unless it is constant."""


def fields_of(value: object) -> Mapping[str, RecordField] | None:
    """Returns `None` if the value is not a record."""
    return _fields_of_class(type(value))  # type: ignore[arg-type]


def is_default(value: object, default: object) -> bool:
    with suppress(Exception):
        return type(value) is type(default) and (value == default) is True
    return False


@lru_cache(maxsize=1024)
def _fields_of_class(cls: Any) -> dict[str, RecordField] | None:
    if hasattr(cls, "__pydantic_serializer__") and hasattr(cls, "model_copy"):
        return {name: _field(name, one.default, one.default_factory) for name, one in cls.model_fields.items()}
    if dataclasses.is_dataclass(cls):
        fields = dataclasses.fields(cls)
        return {one.name: _field(_key(cls, one.name), one.default, one.default_factory) for one in fields}
    if attributes := getattr(cls, "__attrs_attrs__", None):
        return {one.name: _field(one.name, one.default, getattr(one.default, "factory", None)) for one in attributes}
    return None


def _field(key: str, default: object, factory: Any) -> RecordField:
    if not callable(factory):
        return RecordField(key, default)
    return RecordField(key, factory() if factory in _EMPTY_FACTORIES else NO_DEFAULT)


def _key(cls: Any, name: str) -> str:
    try:
        return json_name(field_hint(cls, name), name)
    except Exception:
        # The class need not have a form in JSON, nor hints that can be evaluated.
        return name
