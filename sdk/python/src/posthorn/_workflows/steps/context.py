"""The `w` that a workflow gets."""

from __future__ import annotations

import logging
import re
from collections.abc import Awaitable, Callable, Mapping
from datetime import datetime
from functools import cached_property
from typing import Any, NoReturn, TypeVar, overload
from uuid import UUID

from ..._arguments import check_integer, check_string
from ..._codec import ANY, Codec, result_codec
from ..._duration import Duration, date_of, datetime_of, time_left, time_limit
from ..._kind import message_json, publication
from ..._output import Output
from ..._user import User, parse_user
from ..data.history import Entry
from ..data.readers import Reader
from ..event_loop.lines import calling_line
from ..event_loop.loop import Abandoned
from ..messages import Signal, Update
from ..replay.notes import Subject
from .clean_up import CancelHandler, CleanUp
from .conditions import Condition
from .handler_calls import handler_call
from .receiving import HandlerReceive, Receive, ReceiveSignal, SignalStep, UpdateRequest, answer_all
from .run_logger import RunLogger
from .signal_handlers import SignalHandler
from .step import Race, Sleep, Step, Wait
from .steps import Steps, check_arguments

R = TypeVar("R")
T = TypeVar("T")

_ATTRIBUTE_NAME = re.compile(r"[A-Za-z0-9_.-]{1,32}")
_ATTRIBUTE_SIZE_MAX = 200


class WorkflowContext(Steps):
    """The steps of a workflow. A step starts when it is called, and its `await` raises `StepError` if it fails."""

    _clean_up: CleanUp | None = None

    @property
    def id(self) -> str:
        """The run's id."""
        return self.name.partition("/")[2]

    @property
    def name(self) -> str:
        """The run's name, `kind/id`."""
        return self._execution.name

    @property
    def user(self) -> User | None:
        """The user who has started the run, if a client did. A retry, a reset and `continue_as_new` keep it."""
        history = self._execution.history
        # The history is gone when the code of a run that has ended is unwound.
        return parse_user(history[0].user) if history else None

    @property
    def is_replaying(self) -> bool:
        """Whether the code repeats what it has done before. Use it only for logs and metrics, never for steps."""
        return self._execution.is_replaying

    @cached_property
    def logger(self) -> logging.LoggerAdapter[logging.Logger]:
        """Writes to the logger `posthorn.workflow` with the run's name, and is silent during a replay."""
        return RunLogger(self._execution)

    @overload
    def signal(self, signal: Signal[None], /, *, timeout: Duration | None = None) -> SignalStep[bool]: ...
    @overload
    def signal(self, signal: Signal[T], /) -> SignalStep[T]: ...
    @overload
    def signal(self, signal: Signal[T], /, *, timeout: Duration | None) -> SignalStep[T | None]: ...
    def signal(self, signal: Signal[Any], /, *, timeout: Duration | None = None) -> SignalStep[Any]:
        """Waits for the next such signal. Signals that came earlier are kept in order.

        Returns:
            Its value, or `None` after the timeout. For a signal without a value: whether it came.
            The step then has the sender as its `user`.
        """
        return ReceiveSignal(self._execution, Signal.checked(signal), time_limit(timeout))

    @overload
    def on_signal(self, signal: Signal[None], handler: Callable[[], None], /) -> Callable[[], None]: ...
    @overload
    def on_signal(self, signal: Signal[T], handler: Callable[[T], None], /) -> Callable[[], None]: ...
    @overload
    def on_signal(self, signal: Signal[None], handler: Callable[[User | None], None], /) -> Callable[[], None]: ...
    @overload
    def on_signal(self, signal: Signal[T], handler: Callable[[T, User | None], None], /) -> Callable[[], None]: ...
    def on_signal(self, signal: Signal[Any], handler: Callable[..., None], /) -> Callable[[], None]:
        """Calls the handler for each such signal in order, also for those that came earlier.

        The handler is workflow code that cannot wait. It fails the run by raising `Reject`.
        If it has one more required parameter, named `user`, that gets the sender.

        Returns:
            A function that removes the handler.
        """
        call = handler_call(Signal.checked(signal), handler)
        return SignalHandler(self._execution, signal, handler, call).remove

    def condition(self, predicate: Callable[[], object], /, *, timeout: Duration | None = None) -> Step[bool]:
        """Waits until the predicate holds. It is evaluated whenever the code waits, and may only read variables.

        Returns:
            False if the predicate does not hold at the timeout, and otherwise true.

        Example:
            w.on_signal(approve, approvals.append)
            is_approved = await w.condition(lambda: len(approvals) >= 2, timeout=timedelta(days=7))
        """
        if not callable(predicate):
            raise TypeError(f"`w.condition` needs a function, such as `lambda: is_paid`, but got {predicate!r}")
        return Condition(self._execution, predicate, None if timeout is None else time_left(timeout))

    @overload
    def update(self, update: Update[T, R], /) -> Step[UpdateRequest[T, R]]: ...
    @overload
    def update(self, update: Update[T, R], /, *, timeout: Duration | None) -> Step[UpdateRequest[T, R] | None]: ...
    def update(self, update: Update[Any, Any], /, *, timeout: Duration | None = None) -> Step[Any]:
        """Waits for the next such update, which the code must answer once. Returns `None` after the timeout."""
        return Receive(self._execution, Update.checked(update), time_limit(timeout))

    @overload
    def on_update(self, update: Update[None, R], handler: Callable[[], R | Awaitable[R]], /) -> None: ...
    @overload
    def on_update(self, update: Update[T, R], handler: Callable[[T], R | Awaitable[R]], /) -> None: ...
    @overload
    def on_update(self, update: Update[None, R], handler: Callable[[User | None], R | Awaitable[R]], /) -> None: ...
    @overload
    def on_update(self, update: Update[T, R], handler: Callable[[T, User | None], R | Awaitable[R]], /) -> None: ...
    def on_update(self, update: Update[Any, Any], handler: Callable[..., Any], /) -> None:
        """Answers all such updates from now on, one at a time, while the other code goes on.

        The handler is workflow code, and may use steps. It refuses an update by raising `Reject` or a `StepError`.
        The run waits for its answer before it completes or continues as new.
        If it has one more required parameter, named `user`, that gets the caller.
        """
        call = handler_call(Update.checked(update), handler)
        self._execution.loop.create_task(answer_all(HandlerReceive(self._execution, update), update, call))

    def on_cancel(self, handler: Callable[[str], object], /) -> CancelHandler:
        """Registers clean-up code, which gets the reason, and may use any step.

        A cancelled run calls these handlers in reverse order. Then its other code gets `asyncio.CancelledError`, and
        then its compensations run.

        Example:
            with w.on_cancel(lambda reason: w.step(notify, guest, reason)):
                await w.sleep_until(arrival)
        """
        check_arguments(handler, "the handler", "")
        self._clean_up = self._clean_up or CleanUp(self._execution)
        return self._clean_up.add(handler)

    def sleep(self, duration: Duration, /) -> Step[None]:
        """Waits durably, without holding a worker. A negative duration ends the wait at once."""
        return Sleep(self._execution, Entry(kind="sleep", within=time_left(duration)))

    def sleep_until(self, instant: datetime, /) -> Step[None]:
        """Waits durably until a datetime that has a time zone. A past one ends the wait at once."""
        return Sleep(self._execution, Entry(kind="sleep", until=max(date_of(instant), 1)))

    def any(self, *steps: Step[Any]) -> Step[Step[Any]]:
        """Returns the first step to end, or raises its error. Withdraws the others, unless other code awaits them.

        A withdrawn sleep, signal or update can be awaited again, and keeps its deadline.

        Example:
            closed = w.sleep(timedelta(hours=1))
            while await w.any(offer := w.signal(bid), closed) is offer:
                best = max(best, offer.result())
        """
        waits = [step for step in steps if isinstance(step, Wait)]
        if not steps or len(waits) != len(steps):
            raise TypeError("`w.any` needs one or more steps: use asyncio.wait for tasks and other futures")
        return Race(self._execution, waits)

    def publish(self, exchange: str, routing_key: str, message: object = None, *, type: str = "message") -> None:
        """Publishes JSON to an exchange once."""
        fields = publication(exchange, routing_key, type)
        start = Entry(kind="publish", name=fields.pop("exchange"), body=message_json(message), **fields)
        self._execution.start(start)

    def write(self, output: Output[T], value: T, /) -> None:
        """Appends a value of up to 256 KiB to an output of this run, once. It is a recorded step that does not wait."""
        body = self._execution.workflow.outputs.encode(output, value)
        self._execution.start(Entry(kind="write", name=output.name, body=body))

    def run(self, name: str, make: Callable[[], T], /) -> T:
        """Records the result of a quick function without effects, such as one that reads a setting."""
        value: T = self._recorded(check_string(name, "the name"), make, result_codec(make))
        return value

    def random(self) -> float:
        """Returns a recorded random number, at least 0 and less than 1."""
        return float(self._recorded("random", self._execution.environment.random, ANY))

    def uuid(self) -> UUID:
        """Returns a recorded random UUID."""
        return UUID(self._recorded("uuid", lambda: str(self._execution.environment.uuid()), ANY))

    def now(self) -> datetime:
        """Returns the time of the run's last event, in UTC."""
        return datetime_of(self._execution.now)

    def version(self, change: str, newest: int, /) -> int:
        """Returns 0 in a run that passed this line before it existed. Others get `newest` as of their first pass."""
        return self._execution.version(check_string(change, "the name"), check_integer(newest, "the version", 0))

    def set_attributes(self, mapping: Mapping[str, str | None] | None = None, /, **keywords: str | None) -> None:
        """Sets up to 16 values by which the run can be searched. `None` erases one. They outlive `continue_as_new`."""
        attributes = {**(mapping or {}), **keywords}
        for name, value in attributes.items():
            if not _ATTRIBUTE_NAME.fullmatch(name):
                raise ValueError(f"invalid attribute name '{name}': use 1 to 32 letters, digits, '_', '.' or '-'")
            if value is not None:
                check_string(value, f"the attribute '{name}'", _ATTRIBUTE_SIZE_MAX)
        if self._execution.may_record():
            self._execution.attributes.update(attributes)

    def report(self, progress: object, /) -> None:
        """Sets what `run.progress()` returns."""
        if self._execution.may_record():
            self._execution.progress = ANY.encode(progress, "progress")

    def continue_as_new(self, /, *args: Any, **kwargs: Any) -> NoReturn:
        """Starts the workflow again with these arguments and an empty history. Compensations are dropped.

        Before that, `finally` blocks run, and the handlers of updates answer.
        """
        execution = self._execution
        if execution.may_record() and execution.is_cleaning_up:
            execution.stop_here("its clean-up code uses `w.continue_as_new`")
        execution.unwinding.continue_as_new(lambda: execution.workflow.signature.encode(args, kwargs))
        raise Abandoned

    def _recorded(self, name: str, make: Callable[[], Any], codec: Codec[Any]) -> Any:
        execution, what = self._execution, f"value of '{name}'"
        # The code of a run that is over goes on until its next `await`, and needs some value until then.
        if not execution.may_record():
            return make()
        start = Entry(kind="run", name=name)
        try:
            if not (is_recorded := execution.cursor.has_next(start)):
                execution.is_making_value = True
                try:
                    start.body = codec.encode_result(make(), what)
                finally:
                    execution.is_making_value = False
            start = execution.start(start) or start
            value = codec.decode(start.body, what)
            if is_recorded:
                execution.notes.check_ignored(Subject(start, Reader(codec, what), start, calling_line()), value)
            return value
        except Exception as error:
            # If the workflow caught this exception, its replay would differ.
            execution.stop_at(error)
            raise Abandoned from None
