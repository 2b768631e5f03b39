"""Waits for signals and updates, and answers updates."""

from __future__ import annotations

import asyncio
import inspect
import sys
from contextvars import ContextVar
from typing import Any, Generic, TypeVar

from ..._reasons import encode_reason, reason_of
from ..._source_lines import with_line
from ..._user import User, parse_user
from ..._worker.task import REASON_SIZE_MAX
from ...errors import DecodeError, Reject, detail_of
from ..data.failures import failure_reason
from ..data.history import Entry
from ..data.plain_data import digest_of_message, digest_of_text
from ..data.readers import Reader
from ..event_loop.futures import Observed, WorkflowTask
from ..event_loop.lines import calling_line
from ..event_loop.loop import is_unwinding_error
from ..event_loop.losers import pause_with_as_completed
from ..messages import RunMessage, Update
from ..replay.execution import Execution
from ..replay.notes import Unreadable
from .handler_calls import HandlerCall
from .run_logger import RunLogger
from .step import Step, Wait

T = TypeVar("T")
R = TypeVar("R")

# A loop over many waits withdraws all of them in each round. This limit keeps its history linear.
_LOSSES_MAX = 16
_REFUSED = "the update was refused"
# The words of a refusal may change.
_REFUSAL_DIGEST = digest_of_text("refused")
_is_in_update_handler = ContextVar("is_in_update_handler", default=False)


class SignalStep(Step[T]):
    """The step of `w.signal`."""

    @property
    def user(self) -> User | None:
        """The user who has sent the signal, if a client did. It is `None` until the signal has come."""
        raise NotImplementedError


class UpdateRequest(Generic[T, R]):
    """An update that the code has taken. Its caller waits for one answer, which may follow further steps.

    Attributes:
        value: The value that the caller has sent.
    """

    def __init__(self, execution: Execution, update: Update[T, R], event: Entry, value: T) -> None:
        self.value = value
        self._execution = execution
        self._update = update
        self._step = event.step
        self._sender = event.user
        self._is_answered = False

    @property
    def user(self) -> User | None:
        """The user who has sent the update, if a client did."""
        return parse_user(self._sender)

    def reply(self, value: R) -> None:
        """Answers the caller."""
        self._answer(self._update.reply_codec.encode_result(value, "reply"), None)

    def refuse(self, reason: str, *, code: str | None = None, data: object = None) -> None:
        """Raises a `RejectedError` in the caller. The run goes on. `code` and `data` are as in `Reject`."""
        self._refuse(encode_reason(str(reason) or _REFUSED, detail_of(code, data)))

    def _refuse(self, encoded: str) -> None:
        self._answer(None, (encoded or _REFUSED)[:REASON_SIZE_MAX])

    def _answer(self, body: bytes | None, reason: str | None) -> None:
        name = self._update.name
        if self._execution.may_record() and self._is_answered:
            self._execution.stop_here(f"its code answers the update '{name}' twice")
        self._is_answered = True
        digest = _REFUSAL_DIGEST if reason else digest_of_message(body)
        start = Entry(kind="answer", name=name, answers=self._step, body=body, reason=reason, digest=digest)
        self._execution.start(start)


class Receive(Observed, Wait):
    is_of_handler = False
    sender: str | None = None
    is_loser = False
    """It is withdrawn because `asyncio.wait` or `as_completed` has left it behind."""
    _lost_at = 0
    _loss_count = 0
    _is_polled = False

    def __init__(self, execution: Execution, message: RunMessage[Any], within: int | None = None) -> None:
        kind, name = message.kind, message.name
        if name not in execution.workflow.accepted[f"{kind}s"]:
            raise TypeError(
                f"the workflow does not accept the {kind} '{name}': define it before serve(), or list it in '{kind}s'"
            )
        self._stop_if_handled(execution, message)
        super().__init__(execution, Entry(kind=kind, name=name, within=within))
        self._message = message
        self._is_in_update_handler = _is_in_update_handler.get()
        self._has_timeout = within is not None
        self._is_flag = kind == "signal" and message.type is None
        self.line = calling_line()

    def settle(self, event: Entry) -> None:
        if event.end == "failed":
            self.fail(event)
        elif event.end != "timed_out":
            self._take(event)
        elif self._has_timeout:
            self.set_result(False if self._is_flag else None)
        else:
            self._outlast_timeout()

    def restart(self) -> None:
        self._stop_if_handled(self.execution, self._message)
        self.is_loser = False
        super().restart()

    def add_done_callback(self, callback: Any, /, **options: Any) -> None:
        super().add_done_callback(callback, **options)
        if update := pause_with_as_completed(self, sys._getframe(1), callback):
            self.execution.idle_checks.append(update)

    @property
    def is_awaited(self) -> bool:
        """A task that only stands for this step does not count, unless code awaits that task."""
        callbacks = len(self._callbacks or ())
        return bool(self.races or (self.holder.is_awaited or callbacks > 1 if self.holder else callbacks))

    def lose(self) -> None:
        """Withdraws the step until the code awaits it again. Code that asks for `done()` needs it to stay open."""
        is_kept = self._is_polled or self._loss_count == _LOSSES_MAX or not self.start.rules
        if not (is_kept or self.is_withdrawn or self.done()):
            self._loss_count += 1
            self._withdraw()

    def on_polled(self) -> None:
        execution = self.execution
        # Right after a race, `done()` only asks who has won.
        if self.is_loser and self._lost_at == execution.event_count and not execution.is_in_predicate:
            return
        if self.is_loser and not self._is_polled:
            execution.idle_checks.append(self._resume_for_polls)
        self._is_polled = True

    def on_end_of_code(self, is_continued: bool) -> None:
        """The run stays open for its handlers or its clean-up."""
        if self.is_of_handler and (is_continued or self.start.kind == "update"):
            if self.start.kind == "signal":
                self.execution.signal_handlers.pop(self._message.name, None)
            self.cancel()
        elif not ((self.is_awaited or self._is_polled) and (self._is_in_update_handler or not is_continued)):
            self._withdraw()

    def _withdraw(self) -> None:
        self.is_loser = self.is_withdrawn = True
        self._lost_at = self.execution.event_count
        self.execution.withdraw(self.start.step)

    def _resume_for_polls(self) -> bool:
        if self.is_loser and self._message.name not in self.execution.signal_handlers:
            self.resume()
        return False

    def _stop_if_handled(self, execution: Execution, message: RunMessage[Any]) -> None:
        if message.kind == "signal" and message.name in execution.signal_handlers and not self.is_of_handler:
            execution.stop_here(
                f"its code waits for the signal '{message.name}', which has a handler: "
                "remove the handler first, or let it store the signal and use `w.condition`"
            )

    def _outlast_timeout(self) -> None:
        """An earlier release has recorded the timeout. This code would take `None` or `False` for the message."""
        cursor = self.execution.cursor
        expected = cursor.seek(self.start.is_same_start)
        if expected is None or self.start.is_same_start(expected) or cursor.is_cancellation(expected):
            self.due_at = self._limit_at = None
            self.restart()
        else:
            reason = (
                f"its history has gone on after a timeout of {self.start.step_in_words()}, for which the code has no "
                "`timeout`: keep the timeout for open runs with `w.version`"
            )
            self.execution.stop(with_line(reason, self.line))

    def _take(self, event: Entry) -> None:
        execution, message = self.execution, self._message
        try:
            value = self.read(event, Reader(message.codec, message.kind))
        except Unreadable:
            pass
        except (DecodeError, Reject) as error:
            # A sender's mistake must not fail the run. The invalid message stays in the history, and the wait goes on.
            if isinstance(message, Update):
                UpdateRequest(execution, message, event, None)._refuse(reason_of(error))
            else:
                RunLogger(execution).warning("skipped a signal '%s': %s", message.name, error)
            self.restart()
        else:
            self.sender = event.user
            if isinstance(message, Update):
                value = UpdateRequest(execution, message, event, value)
            if not (self.races or (self.holder.is_awaited if self.holder else self._callbacks)):
                execution.unawaited.signals.append(self)
                self.is_excused, self.is_seen = self.is_seen, False
            elif not self.holder:
                execution.unawaited.on_awaited(self, self.start.label)
            self.set_result(self._is_flag or value)


class HandlerReceive(Receive):
    is_of_handler = True


class ReceiveSignal(Receive, SignalStep[Any]):
    @property
    def user(self) -> User | None:
        return parse_user(self.sender)


async def answer_all(first: Receive, update: Update[Any, Any], call: HandlerCall) -> None:
    """Answers one update after the other. A bug in the handler stops the run."""
    execution, step = first.execution, first
    unwinding, task = execution.unwinding, asyncio.current_task()
    assert isinstance(task, WorkflowTask)
    _is_in_update_handler.set(True)
    while True:
        request = await step
        if step.start.rules:
            unwinding.busy_handlers.add(task)
        try:
            reply = call(request.value, step.sender)
            reply = await reply if inspect.isawaitable(reply) else reply
            # At a cancellation, the node has already given the caller an error.
            if unwinding.has_raised_cancellation and task.is_unwinding:
                return
            request.reply(reply)
        except BaseException as error:
            if task.is_unwinding and (unwinding.has_raised_cancellation or is_unwinding_error(error)):
                raise
            if not (reason := failure_reason(error)):
                if not (unwinding.is_ending and is_unwinding_error(error)):
                    execution.stop_at(error)
                raise
            request._refuse(reason)
        finally:
            unwinding.busy_handlers.discard(task)
        if unwinding.is_ending:
            return
        step = HandlerReceive(execution, update)
        step.line = first.line
