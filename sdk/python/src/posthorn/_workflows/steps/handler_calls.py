"""Passes the value and the user of a signal or an update to its handler."""

from collections.abc import Callable
from typing import Any, TypeAlias

from ..._codec import signature_of
from ..._user import parse_user
from ..messages import RunMessage
from .steps import check_arguments

HandlerCall: TypeAlias = Callable[[object, str | None], Any]
"""Takes the value, and the user as the history has it."""


def handler_call(message: RunMessage[Any], handler: Callable[..., Any]) -> HandlerCall:
    """Raises `TypeError` if the handler has a wrong signature."""
    count = 0 if message.type is None else 1
    try:
        check_arguments(handler, "the handler", *[None] * count)
    except TypeError:
        if not _takes_user(handler, count):
            raise
        return lambda value, user: handler(*[value] * count, user=parse_user(user))
    return lambda value, user: handler(*[value] * count)


def _takes_user(handler: Callable[..., Any], count: int) -> bool:
    try:
        signature_of(handler, follow_wrapped=False).bind(*[None] * count, user=None)
    except TypeError:
        return False
    return True
