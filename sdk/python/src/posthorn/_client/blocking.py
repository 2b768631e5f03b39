"""Derives the blocking classes from the asyncio ones, which contain all logic."""

import asyncio
import functools
from collections.abc import Callable, Coroutine
from typing import Any, Concatenate, Generic, ParamSpec, TypeVar

from .._scope import current_scope

A = TypeVar("A", covariant=True)
T = TypeVar("T")
P = ParamSpec("P")


class Blocking(Generic[A]):
    """Wraps an asyncio object whose channel blocks."""

    def __init__(self, twin: A) -> None:
        self._twin = twin


def complete(coroutine: Coroutine[Any, Any, T]) -> T:
    """Runs a coroutine that never suspends, in the caller's thread."""
    try:
        if not _is_async_handler():
            coroutine.send(None)
    except StopIteration as stop:
        result: T = stop.value
        return result
    coroutine.close()
    raise RuntimeError(
        "a blocking call would stall the worker: in `async def`, use an AsyncClient, or `node.aio` in a test"
    )


def blocking(method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]) -> Callable[Concatenate[Any, P], T]:
    """Returns the blocking form of a method, with its signature and its documentation."""

    @functools.wraps(method, assigned=("__module__", "__name__", "__doc__"))
    def call(self: Blocking[object], /, *args: P.args, **kwargs: P.kwargs) -> T:
        return complete(method(self._twin, *args, **kwargs))

    return call


def _is_async_handler() -> bool:
    scope = current_scope()
    return scope is not None and scope.of in ("turn", "step") and asyncio._get_running_loop() is not None
