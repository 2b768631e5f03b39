"""The entries of sorted lists. In the protocol, a list is an index whose values are JSON."""

import math
import re
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, date, datetime, time
from decimal import Decimal
from typing import Any, TypeAlias

from .._arguments import check_string
from .._codec import dump_json, plain_json
from .._duration import date_of
from .._invalid_values import invalid_value

SortKey: TypeAlias = float | Decimal | date
"""A finite number. A `datetime` counts as milliseconds since 1970, and a `date` as its midnight in UTC."""

LIST_MARK = "%"
_NAME = re.compile(r"[\w$][\w$.-]{0,30}", re.ASCII)
_VALUE_SIZE_MAX = 192
_ROW_SIZE_MAX = 1024


@dataclass(frozen=True, kw_only=True, slots=True)
class ListEntry:
    """The place of an actor in a list.

    Attributes:
        value: A client lists the actors with one value. It has up to 192 bytes.
        sort: Orders the actors with the same value.
        row: The client gets it as plain JSON, of up to 1,024 bytes.
    """

    value: str = ""
    sort: SortKey
    row: object = None


def sort_number(key: object, what: str) -> float:
    if isinstance(key, date):
        return date_of(key if isinstance(key, datetime) else datetime.combine(key, time(), UTC))
    if isinstance(key, bool) or not isinstance(key, int | float | Decimal):
        raise TypeError(f"{what} must be a number, a datetime or a date, not {type(key).__name__}")
    if isinstance(key, int):
        if abs(key) > 2**53:
            raise ValueError(f"{what} is an integer beyond 2^53, which would lose digits")
        return int(key)
    if not math.isfinite(key):
        raise ValueError(f"{what} must be finite, but is {key}")
    return float(key)


def index_of_list(name: str, function: Callable[[Any], object]) -> Callable[[Any], str | None]:
    """The node checks the same limits, but `check_actors` runs without a node."""
    if not _NAME.fullmatch(name):
        raise ValueError(f"'{name}' cannot be the name of a list: use 1 to 31 ASCII letters, digits and underscores")
    of_list = f"of the list '{name}'"

    def compute(state: object) -> str | None:
        entry = function(state)
        if entry is None:
            return None
        try:
            return encode(entry)
        except (TypeError, ValueError) as error:
            invalid_value(error)
            raise

    def encode(entry: object) -> str:
        if not isinstance(entry, ListEntry):
            raise TypeError(f"the list '{name}' must return a posthorn.ListEntry or None, not {type(entry).__name__}")
        value = check_string(entry.value, f"the value {of_list}", _VALUE_SIZE_MAX)
        sort = sort_number(entry.sort, f"the sort key {of_list}")
        row = plain_json(entry.row, f"row {of_list}")
        if len(row) > _ROW_SIZE_MAX:
            raise ValueError(f"the row {of_list} has {len(row)} bytes, but may have at most {_ROW_SIZE_MAX}")
        return (b'{"value":%b,"sort":%b,"row":%b}' % (dump_json(value), dump_json(sort), row)).decode()

    return compute
