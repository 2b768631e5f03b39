"""The common part of workflows and activities, which are both one function."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import update_wrapper
from types import CodeType
from typing import Any, Generic, ParamSpec, TypeVar

from .._codec import Signature
from .._kind import Handler, Kind, name_of
from .._output import Outputs
from .data.history import Entry

P = ParamSpec("P")
R = TypeVar("R")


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


class WorkflowKind(FunctionKind, Generic[P, R]):
    """What executions and steps know of a `Workflow`, which is built on them."""

    code: CodeType | None
    timeout: float
    outputs: Outputs
    revisions: dict[str, int]
    accepted: dict[str, Any]

    def outer_values(self) -> Iterator[object]:
        """Yields the variables that the code takes from the functions in which it is defined."""
        raise NotImplementedError

    async def execute(self, execution: Any, begun: Entry) -> bytes | None:
        raise NotImplementedError


def check_name(name: object, decorator: str) -> None:
    if not isinstance(name, str):
        raise TypeError(f'this decorator needs the name of the kind: write @posthorn.{decorator}("name")')
