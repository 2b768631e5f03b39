"""Manages Django's database connections around handlers. It needs Django 4.2 or later.

Example:
    posthorn.serve("shop", [Stock, order], hooks=[close_connections])
"""

import asyncio
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from asgiref.sync import SyncToAsync, ThreadSensitiveContext
from django.db import connections

from ._hooks import HookInfo

__all__ = ["close_connections"]


@contextmanager
def close_connections(info: HookInfo) -> Iterator[None]:
    """A hook that closes the connections of a turn, query, step or activity at its end, whatever `CONN_MAX_AGE` is.

    So a retry never gets a broken connection, and an idle thread holds none.
    """
    # The connections of a client's caller belong to its web request.
    if info.type in ("call", "workflow"):
        yield
        return
    with _own_thread_for_async_orm():
        try:
            yield
        finally:
            if asyncio._get_running_loop() is None:
                connections.close_all()


@contextmanager
def _own_thread_for_async_orm() -> Iterator[None]:
    """By default, the async ORM uses one thread and one connection for the whole process.

    This does what `async with ThreadSensitiveContext()` does for a web request, but never blocks the event loop.
    """
    owner = ThreadSensitiveContext()  # type: ignore[no-untyped-call, unused-ignore]
    token = SyncToAsync.thread_sensitive_context.set(owner)
    try:
        yield
    finally:
        SyncToAsync.thread_sensitive_context.reset(token)
        if thread := SyncToAsync.context_to_thread_executor.pop(owner, None):
            # This follows a query that a cancelled handler has left running.
            thread.submit(connections.close_all)
            thread.shutdown(wait=False)


class ReplaceBrokenConnections:
    """The default hook. After an error of any connection, each thread tests its own before its next handler.

    Django does that only between web requests, so each thread of a worker would fail an attempt after a restart.
    """

    def __init__(self) -> None:
        self._last_error = object()
        self._thread = threading.local()
        self._of_async_orm: list[Any] = []

    @contextmanager
    def __call__(self, info: HookInfo) -> Iterator[None]:
        if info.type == "workflow":
            yield
            return
        is_async = asyncio._get_running_loop() is not None
        if getattr(self._thread, "last_error", None) is not self._last_error:
            self._thread.last_error = self._last_error
            if is_async:
                # The async ORM runs all queries in this thread, and in order.
                SyncToAsync.single_thread_executor.submit(self._test_async_orm)
            else:
                _close_broken()
        try:
            yield
        finally:
            own = self._of_async_orm if is_async else connections.all(initialized_only=True)
            if any(one.errors_occurred for one in own):
                self._last_error = object()

    def _test_async_orm(self) -> None:
        _close_broken()
        self._of_async_orm = connections.all()


def _close_broken() -> None:
    for one in connections.all(initialized_only=True):
        if one.connection is not None and not one.in_atomic_block and not one.is_usable():
            one.close()
        one.errors_occurred = False
