"""Keeps the blocking client's event loop to itself under gevent.

There, the client's thread is a greenlet, while asyncio has one running loop for each thread of the system. Other
greenlets would see that loop. Django then refuses its ORM, and a second client cannot start.
"""

import sys
from collections.abc import Callable
from typing import Any
from weakref import WeakKeyDictionary

from .._running_loop import RunningLoop


class _Tracer:
    """The package `greenlet` calls this after each switch. It stays for the life of its thread."""

    def __init__(self, previous: Callable[[str, Any], object] | None) -> None:
        self.hidden: WeakKeyDictionary[Any, RunningLoop] = WeakKeyDictionary()
        self._previous = previous

    def __call__(self, event: str, greenlets: tuple[Any, Any]) -> None:
        origin, target = greenlets
        if hiding := self.hidden.get(origin):
            hiding.__enter__()
        if hiding := self.hidden.get(target):
            hiding.__exit__()
        if self._previous is not None:
            self._previous(event, greenlets)


def hide_loop_from_other_greenlets() -> None:
    """Call it in the thread that is about to run a loop. It does nothing in a thread of the system."""
    greenlet = sys.modules.get("greenlet")
    if greenlet is None or greenlet.getcurrent().parent is None:
        return
    tracer = greenlet.gettrace()
    if not isinstance(tracer, _Tracer):
        greenlet.settrace(tracer := _Tracer(tracer))
    tracer.hidden[greenlet.getcurrent()] = RunningLoop(None)
