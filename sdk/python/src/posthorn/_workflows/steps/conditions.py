"""The futures of `w.condition`."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Callable
from contextvars import copy_context
from typing import Any

from ..event_loop.futures import WorkflowFuture
from ..event_loop.lines import calling_line
from ..replay.execution import Execution
from .step import Step


class Condition(WorkflowFuture[bool], Step[bool]):
    """Ends when its predicate holds. Only its timeout is a step of the history."""

    def __init__(self, execution: Execution, predicate: Callable[[], object], within: int | None) -> None:
        loop = execution.loop
        super().__init__(loop=loop)
        self.numbers = loop.numbers
        self.line = calling_line()
        self._execution = execution
        self._predicate = predicate
        self._variables = copy_context()
        self._timer: asyncio.TimerHandle | None = None
        self._within = within
        # Other tasks may run before the code has the result, so the predicate is evaluated only when all of them wait.
        if execution.may_record():
            loop.conditions[id(self)] = self.release

    def release(self, is_due: bool = False) -> bool:
        """Evaluates the predicate. Returns true if that has ended the wait."""
        try:
            holds = self._evaluate()
        except Exception as error:
            self._stop_waiting()
            self.set_exception(error)
        else:
            if holds or is_due:
                self._stop_waiting()
                self.set_result(holds)
            elif self._within is not None and self._timer is None:
                self._timer = self._execution.loop.call_later(self._within / 1000, self.release, True)
        return self.done()

    def cancel(self, msg: Any = None) -> bool:
        if not self.done():
            self._stop_waiting()
        return super().cancel(msg)

    def _evaluate(self) -> bool:
        self._execution.is_in_predicate = True
        try:
            value = self._variables.run(self._predicate)
            if not inspect.isawaitable(value):
                return bool(value)
        finally:
            self._execution.is_in_predicate = False
        if inspect.iscoroutine(value):
            value.close()
        raise TypeError("the predicate of `w.condition` cannot wait: let it read variables, or `done()` of a step")

    def _stop_waiting(self) -> None:
        self._execution.loop.conditions.pop(id(self), None)
        timer, self._timer = self._timer, None
        if timer is not None:
            timer.cancel()
