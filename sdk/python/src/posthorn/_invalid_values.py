"""A value that the node never accepts fails each retry too. An actor's turn therefore rejects its message at once."""

from typing import TypeVar

E = TypeVar("E", bound=BaseException)

_MARK = "_posthorn_invalid_value"


def invalid_value(error: E, is_final: bool = True) -> E:
    """Marks the error as the report of such a value, or removes the mark, and returns it."""
    setattr(error, _MARK, is_final)
    return error


def is_invalid_value(error: BaseException) -> bool:
    return getattr(error, _MARK, False) is True
