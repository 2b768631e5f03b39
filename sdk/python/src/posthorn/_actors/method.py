"""A method of an actor's class that the worker calls."""

import inspect
from collections.abc import Callable
from functools import cached_property
from typing import Any, get_args, get_origin

from .._codec import Codec, Signature, codec_of
from .._wire.items import Item
from ..errors import DecodeError, Reject
from .answer import Answer, answer_of


class Method:
    """`role` is `message`, `query`, `reply`, `index` or `list`."""

    def __init__(self, function: Callable[..., Any], owner: type, role: str) -> None:
        self.function = function
        self.role = role
        self.signature = Signature(function, owner=owner)
        self.awaits = inspect.iscoroutinefunction(function) or inspect.iscoroutinefunction(inspect.unwrap(function))
        if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):
            raise TypeError(f"the handler {function.__qualname__}() cannot be a generator")

    @cached_property
    def answer_codec(self) -> Codec[Any]:
        hints = [self.signature.hint(one.name) for one in self.signature.parameters]
        if len(hints) != 1 or (get_origin(hints[0]) or hints[0]) not in (Answer, Any):
            raise TypeError(f"{self.function.__qualname__}() must have one parameter, a posthorn.Answer")
        return codec_of(*get_args(hints[0]) or [Any], use="reply")

    def arguments(self, message: Item, body: bytes | None) -> tuple[tuple[Any, ...], dict[str, Any]]:
        """Rejects an invalid message, because a retry could not succeed."""
        if self.role == "reply":
            return (answer_of(message, body, self.answer_codec),), {}
        try:
            return self.signature.decode(body, "message", message.get("contentType"))
        except DecodeError as error:
            raise Reject(str(error)) from None
