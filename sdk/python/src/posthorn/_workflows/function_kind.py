"""The common part of workflows and activities, which are both one function."""

from __future__ import annotations

from collections.abc import Callable
from functools import update_wrapper
from typing import Any

from .._codec import Signature
from .._kind import Handler, Kind, name_of


class FunctionKind(Kind):
    def __init__(self, name: str, function: Callable[..., Any], message_type: str, skip: int, is_remote: bool) -> None:
        if not is_remote and name_of(function, message_type) != message_type:
            raise TypeError(f"'{name}' cannot use @posthorn.named: only a remote definition has another input type")
        super().__init__(name, function.__module__, is_remote=is_remote)
        update_wrapper(self, function, updated=())  # type: ignore[arg-type]
        self.signature = Signature(function, skip=skip)
        self.__posthorn_handler__ = Handler(self, name_of(function, message_type), self.signature)

    def __repr__(self) -> str:
        return f"<{type(self).__name__.lower()} '{self.name}'>"


def check_name(name: object, decorator: str) -> None:
    if not isinstance(name, str):
        raise TypeError(f'this decorator needs the name of the kind: write @posthorn.{decorator}("name")')
