"""Copies the plain data that a step is given, and computes its digest.

Histories store digests, so the canonical forms in this file must never change.
"""

from __future__ import annotations

import copy
import inspect
import json
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, Container, Hashable, Iterable, Mapping, Sequence
from contextlib import suppress
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from functools import lru_cache
from operator import is_
from re import Pattern
from types import NoneType
from typing import Any, NamedTuple
from uuid import UUID
from zlib import crc32

from ..._codec import signature_of
from .record_fields import RecordField, fields_of, is_default

_DEPTH_MAX = 64
_SIMPLE = frozenset({NoneType, bool, int, float, str, bytes})
_IMMUTABLE = frozenset({Decimal, Fraction, complex, UUID, date, datetime, time, timedelta, timezone, range, Pattern})
# These packages need not be imported. The `str` of each of these classes and their subclasses shows the whole value.
_IMMUTABLE_NAMES = {
    "datetime": {"date", "time", "timedelta"},
    "ipaddress": {"_IPAddressBase"},
    "pathlib": {"PurePath"},
    "pydantic": {"_BaseUrl", "_BaseMultiHostUrl", "NameEmail", "ByteSize"},
    "pydantic_core": {"Url", "MultiHostUrl", "TzInfo"},
    "pytz": {"BaseTzInfo"},
    "uuid": {"UUID"},
    "yarl": {"URL"},
    "httpx": {"URL"},
    "zoneinfo": {"ZoneInfo"},
}
_DICTIONARIES = (dict, OrderedDict, defaultdict, Counter)
# If a function has captured variables, its digest has this bit, then 11 bits for their names, and 20 for the data.
_HAS_CAPTURES = 1 << 31
_DATA_BITS = 20
EXTRA_BITS = 12
_NAME_VALUES = 1 << 11
_TEXT_SIZE_MAX = 1000
_FIRST_FORMS_MAX = 256

_sorted_json = json.JSONEncoder(sort_keys=True, check_circular=False, separators=(",", ":")).encode


def digest_of_text(text: str) -> int:
    return crc32(text.encode("utf-8", "surrogatepass")) or 1


def digest_of_message(body: bytes | None, routing_key: str | None = None) -> int:
    return digest_of_text((routing_key or "") + _sorted_json(json.loads(body or b"null")))


def captured_names(digest: int | None) -> int:
    """Two digests of a function are comparable if this is equal, since its body may come to use other variables."""
    return digest >> _DATA_BITS if digest and digest & _HAS_CAPTURES else 0


class ProgramVariables:
    """Contains the ids of the objects that outlive a run, such as mocks. `variables` returns them at the first need."""

    def __init__(self, variables: Callable[[], Iterable[object]]) -> None:
        self._variables = variables
        self._ids: set[int] | None = None

    def __contains__(self, number: object) -> bool:
        if self._ids is None:
            self._ids = {*map(id, self._variables())}
        return number in self._ids


class FirstForms:
    """The forms of the objects that the functions of one execution get without a copy, each as it was at first.

    So the cost of a step does not grow with a list that it captures, and changes by steps do not look like swaps.
    """

    def __init__(self) -> None:
        self._forms: dict[int, tuple[object, str | None]] = {}

    def of(self, value: object, compute: Callable[[], str | None]) -> str | None:
        found = self._forms.pop(id(value)) if id(value) in self._forms else (value, compute())
        self._forms[id(value)] = found
        if len(self._forms) > _FIRST_FORMS_MAX:
            del self._forms[next(iter(self._forms))]
        return found[1]


class Omissions(NamedTuple):
    """The fields that a digest leaves out where they are at their defaults. `possible` collects all that are."""

    chosen: Container[Hashable]
    possible: dict[Hashable, None]


class Arguments(NamedTuple):
    """The arguments of a function as they were at its call."""

    args: Sequence[Any]
    kwargs: Mapping[str, Any]
    digest: int | None = None
    kept: set[int] | None = None
    """The ids of the objects that are not copied. It is `None` if nothing needs a copy."""
    is_loose: bool = False
    """The digest covers objects that are not copied. They may be the program's, and differ in a correct replay."""
    extra: int = 0
    """Further bits of a digest that has only 20 for its data. Those of a loose one cover all but the fixed data."""

    @staticmethod
    def simple(args: Sequence[Any], kwargs: Mapping[str, Any]) -> Arguments | None:
        """Is a shortcut for the usual arguments."""
        if kwargs or not _SIMPLE.issuperset(map(type, args)):
            return None
        try:
            return Arguments(args, kwargs, _digest_of_call(",".join(map(ascii, args))))
        except ValueError:
            return None

    @staticmethod
    def copied(
        function: Callable[..., Any] | None,
        args: Sequence[Any],
        kwargs: Mapping[str, Any],
        captured: Mapping[str, Any],
        program: Container[int],
        first_forms: FirstForms | None = None,
        omissions: Omissions | None = None,
        is_of_0_5: bool = False,
    ) -> Arguments:
        """The objects of the `program` count as not plain. The `captured` variables count only for the digest."""
        walk = _Walk(program, first_forms or FirstForms(), omissions)
        parts = [walk.argument(one) for one in args]
        named = {name: walk.argument(one) for name, one in kwargs.items()}
        # Neither the name of a parameter counts, nor whether the call uses that name.
        order = _parameters_of(function) if named else []
        forms = [form for _, form in (*parts, *(named[name] for name in order if name in named)) if form]
        forms += sorted(f"{name}={form}" for name, (_, form) in named.items() if form and name not in order)
        kept = walk.kept if walk.seen else None
        form_of = (lambda value: walk.argument(value)[1]) if is_of_0_5 else walk.variable
        variables = {name: form for name in sorted(captured) if (form := form_of(captured[name])) is not None}
        data, names = ",".join([*forms, *filter(None, variables.values())]), ",".join(variables)
        loose = ",".join(walk.loose)
        return Arguments(
            [value for value, _ in parts],
            {name: value for name, (value, _) in named.items()},
            _loose_digest(data, names, loose) if loose else _digest_of_call(data, names),
            kept,
            bool(loose),
            digest_of_text(f"{names};{loose}" if loose else data) % (1 << EXTRA_BITS),
        )

    def for_attempt(self) -> Arguments:
        return self if self.kept is None else Arguments.copied(None, self.args, self.kwargs, {}, self.kept)


def digest_of_0_5(digest: int | None, *call: Any) -> int | None:
    """Returns what that version has recorded for a loose digest, unless the data has changed since its first form."""
    function, args, kwargs, captured, program = call
    old = Arguments.copied(function, args, kwargs, captured, program, is_of_0_5=True)
    return None if old.is_loose or Arguments.copied(*call).digest != digest else old.digest


def digest_of_value(value: object, shared: Container[int] = ()) -> int | None:
    return Arguments.copied(None, [value], {}, {}, shared).digest


def _digest_of_call(data: str, names: str = "") -> int | None:
    if not names:
        return digest_of_text(data) % _HAS_CAPTURES or 1 if data else None
    return _HAS_CAPTURES | (digest_of_text(names) << _DATA_BITS) % _HAS_CAPTURES | digest_of_text(data) >> EXTRA_BITS


def _loose_digest(fixed: str, names: str, loose: str) -> int:
    """The bits of the names also cover the `fixed` data.

    They always differ from those of version 0.5, whose workers would otherwise compare the rest.
    """
    high = (digest_of_text(names) ^ (1 + digest_of_text(fixed) % (_NAME_VALUES - 1))) % _NAME_VALUES
    return _HAS_CAPTURES | high << _DATA_BITS | digest_of_text(f"{fixed};{loose}") >> EXTRA_BITS


def _parameters_of(function: Callable[..., Any] | None) -> Sequence[str]:
    if function is None:
        return ()
    if inspect.isfunction(function) and not hasattr(function, "__wrapped__"):
        code = function.__code__
        return code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
    with suppress(TypeError, ValueError):
        return [*signature_of(function).parameters]
    return ()


@lru_cache(maxsize=1024)
def _is_immutable(cls: type) -> bool:
    names = ((str(base.__module__).partition(".")[0], base.__name__) for base in cls.__mro__)
    return cls in _IMMUTABLE or any(name in _IMMUTABLE_NAMES.get(package, ()) for package, name in names)


def is_immutable_value(value: object) -> bool:
    return type(value) in _SIMPLE or _is_immutable(type(value))  # type: ignore[arg-type]


_Part = tuple[Any, str | None]
"""A copy with its canonical form, or an object that is not plain data with `None`."""


class _TooDeep(Exception):
    pass


class _Walk:
    def __init__(self, program: Container[int], first_forms: FirstForms, omissions: Omissions | None) -> None:
        self.loose: list[str] = []
        """The forms of the objects that are not copied."""
        self.kept: set[int] = set()
        # An object that occurs twice is copied once. Each has its part, whether it contains a kept object, and itself.
        self.seen: dict[int, tuple[_Part, bool, object]] = {}
        self._program = program
        self._first_forms = first_forms
        self._omissions = omissions
        self._kept_count = 0

    def argument(self, value: object) -> _Part:
        try:
            return self._visit(value, 0)
        except (_TooDeep, ValueError):
            # The value contains itself, or an integer with more digits than Python prints.
            return self._keep(value)

    def variable(self, value: object) -> str | None:
        """Returns the form of a captured value. It is empty if the value is among the `loose` ones."""
        is_long = type(value) in (str, bytes) and len(value) > _TEXT_SIZE_MAX  # type: ignore[arg-type]
        if not is_long and (is_immutable_value(value) or issubclass(type(value), Enum)):
            return self.argument(value)[1]

        def compute() -> str | None:
            digest = digest_of_value(value, self._program)
            return str(digest) if digest else None

        return "" if self._add_loose(value, compute) else None

    def _add_loose(self, value: object, compute: Callable[[], str | None]) -> bool:
        if form := self._first_forms.of(value, compute):
            self.loose.append(form)
        return bool(form)

    def _visit(self, value: Any, depth: int) -> _Part:
        cls = type(value)
        if cls in _SIMPLE:
            return value, ascii(value)
        if issubclass(cls, Enum):
            return value, ascii(value.value if type(value.value) in _SIMPLE else value.name)
        if _is_immutable(cls):  # type: ignore[arg-type]
            return value, f"<{value}>"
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
        return type(value) not in (tuple, frozenset) and id(value) in self._program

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
        fields = fields_of(value)
        return self._keep(value) if fields is None else self._record(value, fields, depth)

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

    def _copy_values(self, entries: dict[Any, Any], depth: int) -> list[str]:
        """Replaces the values with their copies. Returns the sorted forms of the entries."""
        forms = []
        for key, value in [*entries.items()]:
            entries[key], form = self._visit(value, depth)
            if form and (key_form := self._visit(key, depth)[1]):
                forms.append(f"{key_form}:{form}")
        return sorted(forms)

    def _record(self, value: Any, fields: Mapping[str, RecordField], depth: int) -> _Part:
        cls: Any = type(value)
        count = self._kept_count
        attributes = {**getattr(value, "__dict__", {}), **{n: getattr(value, n) for n in fields if hasattr(value, n)}}
        parts = {name: self._visit(one, depth) for name, one in attributes.items()}
        forms = sorted(
            f"{field.key!a}:{form}"
            for name, field in fields.items()
            if name in parts and (form := parts[name][1]) and not self._omits(attributes[name], field, cls)
        )
        if hasattr(cls, "model_copy"):
            duplicate = copy.copy(value)
            vars(duplicate).update((name, one) for name, (one, _) in parts.items())
            return duplicate, _form("(", forms + self._copy_values(duplicate.__pydantic_extra__ or {}, depth))
        if self._kept_count > count or cls.__eq__ is object.__eq__ or hasattr(cls, "__del__"):
            # An object with a connection or a lock has an identity.
            self._add_loose(value, lambda: _form("(", forms))
            return self._keep(value)
        is_frozen = getattr(getattr(value, "__dataclass_params__", None), "frozen", False)
        if is_frozen and all(attributes[name] is one for name, (one, _) in parts.items()):
            return value, _form("(", forms)
        duplicate = copy.copy(value)
        for name, (one, _) in parts.items():
            object.__setattr__(duplicate, name, one)
        return duplicate, _form("(", forms)

    def _omits(self, value: object, field: RecordField, cls: type) -> bool:
        if self._omissions is None or not is_default(value, field.default):
            return False
        self._omissions.possible[cls, field.key] = None
        return (cls, field.key) in self._omissions.chosen


def _form(sort: str, forms: Iterable[str | None]) -> str:
    """A container's form is short, so that a value that occurs many times does not multiply the text."""
    return f"{sort}{digest_of_text(','.join(filter(None, forms))):x}"
