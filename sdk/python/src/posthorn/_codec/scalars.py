"""Converters for values without parts.

docs/services/applications.md defines the forms of integers, floats and bytes.
"""

import math
import re
from collections.abc import Callable, Iterable
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta
from decimal import Context, Decimal, InvalidOperation
from enum import Enum, Flag
from functools import cache
from types import NoneType
from typing import Any
from uuid import UUID
from zoneinfo import ZoneInfo, available_timezones

from .converter import Converter, Mismatch, Schema, SchemaWriter
from .losses import lose
from .marks import Marked, base_of, marked, name_in, unmarked
from .text import literal_of

_EXACT_MAX = 2**53
# A float has all microseconds of a shorter time.
_EXACT_DAYS_MAX = 10_000
# With the context of the program, an invalid string might become NaN.
_RAISING = Context(traps=[InvalidOperation])
_DIGITS = re.compile(r"-?[0-9]{1,4300}")
# ZoneInfo would import a package for some other names.
_zone_names = cache(available_timezones)


class Scalar(Converter):
    """A value that is the same in Python and in JSON, unless a subclass converts it."""

    exact: type
    is_scalar = True

    def __init__(self, cls: type, expected: str, **schema: Any) -> None:
        self.exact = cls
        self.expected = expected
        self._schema = schema

    def encode(self, value: Any) -> Any:
        if isinstance(value, self.exact):
            return value
        raise self.mismatch(value)

    def decode(self, data: Any) -> Any:
        if type(data) is self.exact:
            return data
        if self.exact is str and isinstance(data, str):
            # It has a mark, or is a member of an enum in data that is read back without its text.
            return str.__str__(data)
        raise self.mismatch(data)

    def schema(self, writer: SchemaWriter) -> Schema:
        return dict(self._schema)


class Integer(Scalar):
    def encode(self, value: Any) -> Any:
        if type(value) is not int:
            if not isinstance(value, int):
                raise self.mismatch(value)
            value = int(value)
        return value if -_EXACT_MAX <= value <= _EXACT_MAX else str(value)

    def decode(self, data: Any) -> Any:
        if type(data) is int:
            return data
        if isinstance(data, str) and _DIGITS.fullmatch(data):
            return int(data)
        if isinstance(data, float) and data.is_integer() and abs(data) <= _EXACT_MAX:
            return int(data)
        if isinstance(data, Marked):
            return self.decode(unmarked(data))
        raise self.mismatch(data)


class Float(Scalar):
    def encode(self, value: Any) -> Any:
        if not isinstance(value, float | int):
            raise self.mismatch(value)
        if math.isfinite(value):
            if float(value) != value:
                lose("the integer has too many digits for a float: use the hint int")
            return float(value)
        return "NaN" if math.isnan(value) else "Infinity" if value > 0 else "-Infinity"

    def decode(self, data: Any) -> Any:
        if type(data) is float:
            return data
        if base_of(data) not in (float, int) and data not in ("NaN", "Infinity", "-Infinity"):
            raise self.mismatch(data)
        try:
            return float(data)
        except OverflowError:
            raise Mismatch("the number is too large") from None


class Converted(Scalar):
    """A value whose JSON form has another type. `parse` may raise any of the usual errors."""

    def __init__(
        self, cls: type, expected: str, write: Callable[[Any], Any], parse: Callable[[Any], Any], **schema: Any
    ) -> None:
        super().__init__(cls, expected, **schema)
        self._write = write
        self._parse = parse

    def encode(self, value: Any) -> Any:
        # A datetime is also a date, but would lose its time.
        if not isinstance(value, self.exact) or (self.exact is date and isinstance(value, datetime)):
            raise Mismatch(f"expected {self.exact.__name__}, got {type(value).__name__}")
        return self._write(value)

    def decode(self, data: Any) -> Any:
        try:
            if not isinstance(data, bool):
                return self._parse(data)
        except (ValueError, TypeError, AttributeError, ArithmeticError):
            pass
        raise Mismatch(f"expected {self.expected}")


class DecimalNumber(Converted):
    def encode(self, value: Any) -> Any:
        # The sum of no numbers is an integer.
        return super().encode(Decimal(value) if type(value) is int else value)


class Choice(Converter):
    """A `Literal`. The keys include the types, because `True == 1`."""

    is_scalar = True

    def __init__(self, values: Iterable[Any]) -> None:
        self._forms = {(type(value), value): _form_of(value) for value in values}
        self._values = {(type(form), form): value for (_, value), form in self._forms.items()}
        self.expected = " or ".join(map(repr, self._forms.values()))

    def encode(self, value: Any) -> Any:
        return self._find(self._forms, value)

    def decode(self, data: Any) -> Any:
        return self._find(self._values, unmarked(data))

    def schema(self, writer: SchemaWriter) -> Schema:
        return {"enum": list(self._forms.values())}

    def overlaps(self, other: "Choice") -> bool:
        return not self._values.keys().isdisjoint(other._values)

    def _find(self, table: dict[Any, Any], key: object) -> Any:
        try:
            return table[type(key), key]
        except (KeyError, TypeError):
            raise Mismatch(f"expected {self.expected}") from None


def enum_converter(cls: type[Enum]) -> Converter:
    if issubclass(cls, Flag):
        return Converted(cls, f"the bits of {cls.__name__}", _form_of, cls, type="integer")
    forms = [_form_of(member) for member in cls]
    return Converted(cls, " or ".join(map(repr, forms)), _form_of, cls, enum=forms)


def _form_of(value: object) -> object:
    form = value.value if isinstance(value, Enum) else value
    if not isinstance(form, str | int | float | None):
        raise TypeError(f"the value of {value!r} must be a string or a number")
    return form


def _bytes_converter(cls: type) -> Converter:
    def parse(data: object) -> object:
        # `bytes` would take a number for a size.
        if not isinstance(data, list):
            raise TypeError
        return cls(data)

    items = {"type": "integer", "minimum": 0, "maximum": 255}
    return Converted(cls, "an array of bytes", list, parse, type="array", format="bytes", items=items)


def needs_zone_mark(value: object) -> bool:
    """Returns true for a time whose zone is more than its offset, and for a local time in a repeated hour."""
    if not isinstance(value, datetime | time):
        return False
    return bool(value.fold) if value.tzinfo is None else value.tzinfo.utcoffset(None) is None


def with_zone_mark(value: datetime | time, data: Any) -> Any:
    if not needs_zone_mark(value):
        return data
    cls = "time" if isinstance(value, time) else "datetime"
    if value.tzinfo is None:
        return marked(data, f"~{cls} local fold")
    if isinstance(zone := value.tzinfo, ZoneInfo) and zone.key in _zone_names():
        return marked(data, f"~{cls} {zone.key}{' fold' if value.fold else ''}")
    lose("it would lose its time zone: use a zoneinfo.ZoneInfo with a name, or pass value.astimezone(UTC)")
    return data


def in_marked_zone(value: datetime | time, data: object) -> datetime | time:
    """If the rules of the zone or the text have changed, the instant stays the same."""
    _, key, fold, *_ = *name_in(data).split(" "), "", ""
    if key == "local":
        return value.replace(fold=1) if fold and value.tzinfo is None else value
    if not key or (value.tzinfo is None) != isinstance(value, time):
        return value
    if key not in _zone_names():
        raise Mismatch("its time zone is unknown on this machine: install or update the package tzdata")
    local = value.replace(tzinfo=ZoneInfo(key), fold=int(bool(fold)))
    if isinstance(value, time) or local.utcoffset() == value.utcoffset():
        return local
    with suppress(OverflowError):
        return value.astimezone(local.tzinfo)
    return value


def _write_timedelta(value: timedelta) -> float:
    seconds = timedelta.total_seconds(value)
    is_exact = abs(value.days) < _EXACT_DAYS_MAX or (
        seconds < timedelta.max.total_seconds() and timedelta(seconds=seconds) == value
    )
    if not is_exact:
        lose("the timedelta is too long for its precision: round it to seconds, or use None for 'never'")
    return seconds


def _moment_converter(cls: Any, format: str) -> Converter:
    def write(value: datetime | time) -> Any:
        text = cls.isoformat(value)
        return text if value.tzinfo is UTC or (value.tzinfo is None and not value.fold) else with_zone_mark(value, text)

    def parse(data: Any) -> Any:
        return cls.fromisoformat(data) if type(data) is str else in_marked_zone(cls.fromisoformat(data), data)

    return Converted(cls, f"a {format} in ISO 8601", write, parse, type="string", format=format)


SCALARS: dict[type, Converter] = {
    NoneType: Scalar(NoneType, "None", type="null"),
    bool: Scalar(bool, "a boolean", type="boolean"),
    str: Scalar(str, "a string", type="string"),
    int: Integer(int, "an integer", type="integer"),
    float: Float(float, "a number", type="number"),
    bytes: _bytes_converter(bytes),
    bytearray: _bytes_converter(bytearray),
    datetime: _moment_converter(datetime, "date-time"),
    date: Converted(date, "a date in ISO 8601", date.isoformat, date.fromisoformat, type="string", format="date"),
    time: _moment_converter(time, "time"),
    timedelta: Converted(
        timedelta, "a number of seconds", _write_timedelta, lambda data: timedelta(seconds=data), type="number"
    ),
    UUID: Converted(UUID, "a UUID", str, UUID, type="string", format="uuid"),
    Decimal: DecimalNumber(
        Decimal, "a decimal number", str, lambda data: Decimal(literal_of(data), _RAISING), type="string"
    ),
}
NAMED_SCALARS = {cls.__name__: one for cls, one in SCALARS.items() if cls not in (NoneType, bool, str)}
