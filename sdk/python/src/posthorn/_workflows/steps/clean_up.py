"""The handlers of `w.on_cancel`."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from typing import Self

from ..data.failures import failure_reason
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
        execution.unwinding.run_cancel_handlers = self._run_handlers
        execution.unwinding.open_cancel_step()

    def add(self, handler: Callable[[str], object]) -> CancelHandler:
        execution = self.execution
        # A `finally` block may call code that registers a handler. No cancellation can follow, so it never runs.
        if execution.may_record() and execution.is_cleaning_up and not execution.unwinding.has_raised_cancellation:
            execution.stop_here("its clean-up code uses `w.on_cancel`")
        registration = CancelHandler(self)
        self.handlers[registration] = handler
        return registration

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
