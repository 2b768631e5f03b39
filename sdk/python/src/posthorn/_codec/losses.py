"""Reports values that have a form in JSON, but would come back changed."""

from collections.abc import Callable
from contextvars import ContextVar
from typing import Any, TypeVar

from .converter import Mismatch

T = TypeVar("T")

_is_tolerant: ContextVar[bool] = ContextVar("posthorn.is_tolerant", default=False)

is_past: ContextVar[Callable[[Exception], bool]] = ContextVar("posthorn.is_past", default=lambda _: False)
"""Tells whether workflow code is replaying a recorded event. The code then gets what it got before."""


def refuse(text: str, error: type[Exception]) -> None:
    if not is_past.get()(refusal := error(text)):
        raise refusal from None


class Loss(Mismatch):
    """Its path has no keys or indexes, so that one mistake has one text, without the user's data."""

    def within_item(self, key: object) -> Mismatch:
        return self.within(Ellipsis)


def lose(problem: str) -> None:
    """Raises `Loss`, unless it is called within `tolerating`."""
    if not _is_tolerant.get():
        raise Loss(problem)


def is_checking() -> bool:
    """Returns false if a search for losses would be in vain."""
    return not _is_tolerant.get()


def tolerating(encode: Callable[[Any], T], value: object, is_tolerant: bool = True) -> T:
    token = _is_tolerant.set(is_tolerant)
    try:
        return encode(value)
    finally:
        _is_tolerant.reset(token)
