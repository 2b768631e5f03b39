"""Tracks which handler is running, so that a client can refuse calls that would deadlock or be repeated."""

from contextvars import ContextVar
from typing import Protocol


class Scope(Protocol):
    @property
    def of(self) -> str:
        """Is `turn`, `query`, `workflow` or `step`."""

    @property
    def is_open(self) -> bool: ...

    @property
    def traceparent(self) -> str | None: ...


running: ContextVar[Scope | None] = ContextVar("posthorn.scope", default=None)


def current_scope() -> Scope | None:
    scope = running.get()
    return scope if scope is not None and scope.is_open else None
