"""The handlers of `w.on_signal`."""

from __future__ import annotations

import inspect
from collections.abc import Callable
from contextvars import copy_context
from typing import Any

from ..event_loop.lines import calling_line
from ..messages import Signal
from ..replay.execution import Execution
from .handler_calls import HandlerCall
from .receiving import HandlerReceive, Receive


class SignalHandler:
    """Keeps one `signal` step open. It starts the next one when the handler has returned."""

    def __init__(
        self, execution: Execution, signal: Signal[Any], handler: Callable[..., object], call: HandlerCall
    ) -> None:
        self._execution = execution
        self._signal = signal
        self._handler = handler
        self._call = call
        self._context = copy_context()
        self._line = calling_line()
        if execution.may_record():
            self._check()
        self._start()
        execution.signal_handlers[signal.name] = self
        execution.loop.has_new_handler = True

    def remove(self) -> None:
        """Leaves later signals to `w.signal`, or to another handler."""
        if self._execution.may_record() and self._is_registered:
            del self._execution.signal_handlers[self._signal.name]
            self._step.cancel()

    @property
    def _is_registered(self) -> bool:
        return self._execution.signal_handlers.get(self._signal.name) is self

    def _check(self) -> None:
        execution, name = self._execution, self._signal.name
        if inspect.iscoroutinefunction(self._handler):
            self._stop_for_waiting()
        elif name in execution.signal_handlers:
            execution.stop_here(f"its code registers a second handler for the signal '{name}': remove the first one")
        elif any((step.start.kind, step.start.name) == ("signal", name) for step in execution.cursor.open.values()):
            execution.stop_here(
                f"its code registers a handler for the signal '{name}' while `w.signal` waits for it: cancel that step"
            )

    def _start(self) -> None:
        self._step = HandlerReceive(self._execution, self._signal)
        self._step.line = self._line
        self._step.add_done_callback(self._handle, context=self._context)

    def _handle(self, step: Receive) -> None:
        if step.cancelled():
            return
        try:
            result = self._call(step.result(), step.sender)
        except Exception as error:
            self._execution.end_with(error)
            return
        if inspect.iscoroutine(result):
            result.close()
            self._stop_for_waiting()
        elif self._is_registered and not self._execution.unwinding.continuation:
            self._start()

    def _stop_for_waiting(self) -> None:
        self._execution.stop_here(
            f"the handler of the signal '{self._signal.name}' is async, but cannot wait: "
            "store the signal in a variable, and wait for it with `w.condition`"
        )
