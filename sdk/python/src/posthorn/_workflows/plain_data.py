"""Copies the plain data that a step is given, and computes its digest.

Histories store digests, so the canonical forms in this file must never change.
"""

from __future__ import annotations

import copy
import dataclasses
import json
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from operator import is_
from pathlib import PurePath
from types import NoneType
from typing import Any, NamedTuple
from uuid import UUID
from zlib import crc32

_DEPTH_MAX = 64
_SIMPLE = frozenset({NoneType, bool, int, float, str, bytes})
_IMMUTABLE = frozenset({Decimal, Fraction, complex, UUID, date, datetime, time, timedelta})
_DICTIONARIES = (dict, OrderedDict, defaultdict, Counter)

_sorted_json = json.JSONEncoder(sort_keys=True, check_circular=False, separators=(",", ":")).encode


def digest_of_text(text: str) -> int:
    return crc32(text.encode("utf-8", "surrogatepass")) or 1


def digest_of_message(body: bytes | None, routing_key: str | None = None) -> int:
    return digest_of_text((routing_key or "") + _sorted_json(json.loads(body or b"null")))


class Arguments(NamedTuple):
    """The arguments of a function as they were at its call."""

    args: Sequence[Any]
    kwargs: Mapping[str, Any]
    digest: int | None = None
    kept: Container[int] | None = None
    """The ids of the objects that are not copied. It is `None` if nothing needs a copy."""

    @staticmethod
    def copied(args: Sequence[Any], kwargs: Mapping[str, Any], shared: Callable[[], Container[int]]) -> Arguments:
        """`shared` returns the ids of objects that outlive the run. They count as not plain."""
        if not kwargs and _SIMPLE.issuperset(map(type, args)):
            with suppress(ValueError):
                return Arguments(args, kwargs, digest_of_text(",".join(map(ascii, args))) if args else None)
        walk = _Walk(shared)
        parts = [walk.argument(one) for one in args]
        named = {name: walk.argument(one) for name, one in kwargs.items()}
        forms = [form for _, form in parts if form]
        if named:
            forms += sorted(f"{name}={form}" for name, (_, form) in named.items() if form)
        return Arguments(
            [value for value, _ in parts],
            {name: value for name, (value, _) in named.items()},
            digest_of_text(",".join(forms)) if forms else None,
            walk.kept if walk.seen else None,
        )

    def for_attempt(self) -> Arguments:
        kept = self.kept
        return self if kept is None else Arguments.copied(self.args, self.kwargs, lambda: kept)


def digest_of_value(value: object, shared: Container[int] = ()) -> int | None:
    return Arguments.copied([value], {}, lambda: shared).digest


_Part = tuple[Any, str | None]
"""A copy with its canonical form, or an object that is not plain data with `None`."""


class _TooDeep(Exception):
    pass


class _Walk:
    def __init__(self, shared: Callable[[], Container[int]]) -> None:
        self.kept: set[int] = set()
        # An object that occurs twice is copied once. Each has its part, whether it contains a kept object, and itself.
        self.seen: dict[int, tuple[_Part, bool, object]] = {}
        self._find_shared = shared
        self._shared: Container[int] | None = None
        self._kept_count = 0

    def argument(self, value: object) -> _Part:
        try:
            return self._visit(value, 0)
        except (_TooDeep, ValueError):
            # The value contains itself, or an integer with more digits than Python prints.
            return self._keep(value)

    def _visit(self, value: Any, depth: int) -> _Part:
        cls = type(value)
        if cls in _SIMPLE:
            return value, ascii(value)
        if cls in _IMMUTABLE or issubclass(cls, PurePath):
            return value, f"<{value}>"
        if issubclass(cls, Enum):
            return value, ascii(value.value if type(value.value) in _SIMPLE else value.name)
        if depth == _DEPTH_MAX:
            raise _TooDeep
        if id(value) not in self.seen:
            count = self._kept_count
            part = self._keep(value) if self._is_shared(value) else self._compound(value, depth + 1)
            self.seen[id(value)] = part, self._kept_count > count, value
        part, has_kept, _ = self.seen[id(value)]
        self._kept_count += has_kept
        return part

    def _is_shared(self, value: object) -> bool:
        if type(value) in (tuple, frozenset):
            return False
        if self._shared is None:
            self._shared = self._find_shared()
        return id(value) in self._shared

    def _keep(self, value: object) -> _Part:
        self.kept.add(id(value))
        self._kept_count += 1
        return value, None

    def _compound(self, value: Any, depth: int) -> _Part:
        cls = type(value)
        if cls in (list, tuple, deque) or (issubclass(cls, tuple) and hasattr(cls, "_make")):
            return self._sequence(value, depth)
        if cls in (set, frozenset):
            return value.copy(), _form("{", sorted(self._visit(one, depth)[1] or "" for one in [*value]))
        if cls in _DICTIONARIES:
            duplicate = copy.copy(value)
            return duplicate, _form("(", self._copy_values(duplicate, depth))
        if cls is bytearray:
            return value.copy(), ascii(bytes(value))
        if hasattr(cls, "__pydantic_serializer__") and hasattr(cls, "model_copy"):
            duplicate = copy.copy(value)
            fields = self._copy_values(vars(duplicate), depth, cls.model_fields)
            return duplicate, _form("(", fields + self._copy_values(duplicate.__pydantic_extra__ or {}, depth))
        if dataclasses.is_dataclass(cls) and cls.__eq__ is not object.__eq__ and not hasattr(cls, "__del__"):
            return self._dataclass(value, depth)
        return self._keep(value)

    def _sequence(self, value: Any, depth: int) -> _Part:
        items = [*value]
        if _SIMPLE.issuperset(map(type, items)):
            form = _form("[", map(ascii, items))
        else:
            parts = [self._visit(one, depth) for one in items]
            items, form = [one for one, _ in parts], _form("[", (form for _, form in parts))
        if isinstance(value, tuple):
            return value if all(map(is_, value, items)) else tuple.__new__(type(value), items), form
        return deque(items, value.maxlen) if isinstance(value, deque) else items, form

    def _copy_values(self, entries: dict[Any, Any], depth: int, counted: Container[str] | None = None) -> list[str]:
        """Replaces the values with their copies. Returns the sorted forms of all entries, or of the `counted` ones."""
        forms = []
        for key, value in [*entries.items()]:
            entries[key], form = self._visit(value, depth)
            if form and (counted is None or key in counted) and (key_form := self._visit(key, depth)[1]):
                forms.append(f"{key_form}:{form}")
        return sorted(forms)

    def _dataclass(self, value: Any, depth: int) -> _Part:
        fields = {one.name: getattr(value, one.name) for one in dataclasses.fields(value) if hasattr(value, one.name)}
        attributes = {**getattr(value, "__dict__", {}), **fields}
        originals, count = [*attributes.values()], self._kept_count
        form = _form("(", self._copy_values(attributes, depth, fields))
        if self._kept_count > count:
            # An object with a connection or a lock has an identity, and its other fields may be its own state.
            return self._keep(value)
        if value.__dataclass_params__.frozen and all(map(is_, originals, attributes.values())):
            return value, form
        duplicate = copy.copy(value)
        for name, one in attributes.items():
            object.__setattr__(duplicate, name, one)
        return duplicate, form


def _form(sort: str, forms: Iterable[str | None]) -> str:
    """A container's form is short, so that a value that occurs many times does not multiply the text."""
    return f"{sort}{digest_of_text(','.join(filter(None, forms))):x}"
