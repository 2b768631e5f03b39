"""The handlers of `w.on_cancel`."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from typing import Self

from ..data.failures import failure_reason
from ..data.history import Entry
from ..replay.execution import Execution


class CancelHandler:
    """Registered clean-up code. As a context manager, it is removed at the end of its block."""

    def __init__(self, owner: CleanUp) -> None:
        self._owner = owner

    def remove(self) -> None:
        """Keeps the code from running."""
        if self._owner.execution.may_record():
            self._owner.handlers.pop(self, None)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.remove()


class CleanUp:
    """All handlers share one open step, which the run's cancellation ends."""

    def __init__(self, execution: Execution) -> None:
        self.execution = execution
        self.handlers: dict[CancelHandler, Callable[[str], object]] = {}
        self.start = Entry(kind="on_cancel")
        execution.start_waiting(self)

    def add(self, handler: Callable[[str], object]) -> CancelHandler:
        if self.execution.may_record() and self.execution.is_cleaning_up:
            self.execution.stop_here("its clean-up code uses `w.on_cancel`")
        registration = CancelHandler(self)
        self.handlers[registration] = handler
        return registration

    def on_event(self, event: Entry) -> None:
        self.execution.clean_up(lambda: self._run_handlers(event.reason or ""))

    async def _run_handlers(self, reason: str) -> None:
        failures = []
        while self.handlers:
            try:
                result = self.handlers.popitem()[1](reason)
                if inspect.isawaitable(result):
                    await result
            except Exception as error:
                if not failure_reason(error):
                    raise
                failures.append(error)
        if failures:
            raise failures[0]
