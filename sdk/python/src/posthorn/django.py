"""Manages Django's database connections around handlers. It needs Django 4.2 or later.

A worker adds this hook by itself if Django is set up when the worker is created.
"""

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager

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
