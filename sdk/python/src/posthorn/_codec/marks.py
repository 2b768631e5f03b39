"""Marks: the names of types that parts of JSON data carry between the converters and the trailer.

A name is a type and perhaps details, such as `Decimal` or `datetime Europe/Berlin`. After `~`, it only refines a hint,
so a reader without one gets plain JSON. An array or object that has marks inside is marked too, perhaps with "".
"""

from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable
from contextvars import ContextVar
from functools import partial
from typing import Any

ARRAYS: dict[str, type] = {cls.__name__: cls for cls in (list, tuple, set, frozenset, deque)}
FACTORIES = (int, float, str, list, set, dict, Counter)
DICTIONARIES: dict[str, Callable[[Any], Any]] = {
    **{cls.__name__: cls for cls in (Counter, OrderedDict)},
    **{f"defaultdict {cls.__name__}": partial(defaultdict, cls) for cls in FACTORIES},
}

last_mark: ContextVar[object] = ContextVar("posthorn.last_mark", default=None)
"""Changes with each mark, so that data without any needs no search."""


class Marked:
    """Each subclass also derives from a class of JSON data, so a mark changes neither the data nor its text."""

    mark: str
    base: type


_MARKED: dict[type, type] = {
    cls: type(cls.__name__, (cls, Marked), {"base": cls}) for cls in (str, int, float, list, dict)
}


def marked(data: Any, name: str) -> Any:
    """`None` and booleans have no marks."""
    if (cls := _MARKED.get(base_of(data))) is None:
        return data
    last_mark.set(object())
    copy = cls(data)
    copy.mark = name
    return copy


def base_of(data: object) -> type:
    return data.base if isinstance(data, Marked) else type(data)


def name_in(data: object) -> str:
    return data.mark.removeprefix("~") if isinstance(data, Marked) else ""


def unmarked(data: Any) -> Any:
    return data.base(data) if isinstance(data, Marked) else data
