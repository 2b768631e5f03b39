"""One attempt of a step's function, a compensation or an activity."""

from __future__ import annotations

import asyncio
import inspect
import threading
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, TypeVar

from ..._codec import ANY, Codec
from ..._hooks import Hooked, HookInfo
from ..._kind import Message
from ..._output import Output, check_output
from ..._reasons import reason_of
from ..._scope import current_scope, running
from ..._source_lines import line_of_function, with_line
from ..._wire.items import Bodies, Item, body_at
from ..._worker.failed_attempts import deliberate_error, failed_attempt
from ..._worker.forgotten_work import ForgottenWork
from ..._worker.task import Task
from ...errors import AbortedError, PosthornError, Reject, TooLargeError
from ..data.failures import Misuse
from ..functions.call import Call
from .heartbeats import Heartbeats
from .output_writer import OutputWriter

T = TypeVar("T")

_NOT_STARTED = object()
_POLL_SECONDS = 0.005
_CAUSE_SIZE_MAX = 1000


class Attempt:
    """The running attempt of a step, a compensation or an activity. Any thread may use it.

    Attributes:
        key: An idempotency key for the other system. It is the same in every attempt.
        attempts: The number of attempts that have failed or were lost before.
        traceparent: The W3C trace context, if the call has one.
    """

    of = "step"

    def __init__(self, task: Task, call: Call, heartbeats: Heartbeats) -> None:
        self.key: str = task.item.get("key", "")
        self.attempts: int = task.item.get("attempts", 0)
        self.traceparent: str | None = task.item.get("traceparent")
        self._task = task
        self._call = call
        self._function = call.bound_function
        self._heartbeats = heartbeats
        self._loop = asyncio.get_running_loop()
        self._writer = OutputWriter(task, self._loop)
        # The function's start or an earlier abort takes this lock, and keeps it.
        self._start_or_abort = threading.Lock()
        # A function that knows of its abort may return early, so its result is not kept.
        self._has_noticed_abort = False

    @property
    def is_open(self) -> bool:
        """Is false after the function has ended."""
        return not self._task.has_ended

    @property
    def is_aborted(self) -> bool:
        """Is true after a timeout, a cancellation or a lost connection. An `async def` is then cancelled.

        After a lost connection, the function's result still counts if it has never seen this as true.
        """
        if self._task.is_aborted or self._task.host.silence.is_over:
            self._has_noticed_abort = True
        return self._has_noticed_abort

    @property
    def progress(self) -> Any:
        """The last progress that earlier attempts have stored, as plain JSON values, or `None`."""
        return self._decoded("progress", ANY)

    @property
    def step_key(self) -> str:
        """In an undo: the `key` of the step that it undoes."""
        self._undone()
        return str(self._task.item["stepKey"])

    @property
    def step_result(self) -> Any:
        """In an undo: the step's result. It is `None` if the step has reported none, despite a possible effect."""
        return self._decoded("stepResult", self._undone())

    def heartbeat(self, progress: object = None) -> None:
        """Says that the attempt is alive, with up to 4 KiB of JSON for the next one.

        Raises:
            AbortedError: The attempt was aborted.
        """
        self._raise_if_aborted()
        self._heartbeats.add(progress)

    def write(self, output: Output[T], value: T, /) -> None:
        """Appends a value of up to 256 KiB to an output of the run. An `async def` uses `awrite`.

        It waits only while more than 256 KiB are not yet durable. The values of this attempt are retracted unless it
        succeeds. An activity can write only if a run has called it.

        Raises:
            AbortedError: The attempt was aborted.
        """
        threads = self._task.host.threads
        if threads.is_on_loop:
            raise RuntimeError("an 'async def' function must not block: use `await attempt.awrite(output, value)`")
        if self._add(output, value):
            threads.wait(self._writer.drain())

    async def awrite(self, output: Output[T], value: T, /) -> None:
        """Like `write`, for `async def` functions."""
        if self._add(output, value):
            await self._writer.drain()

    def on_abort(self, callback: Callable[[], object]) -> None:
        """Registers a quick function that ends a blocking call, such as `process.kill`. The worker's loop calls it."""

        def notify() -> None:
            self._has_noticed_abort = True
            self._loop.call_soon(callback)

        self._task.host.threads.post(self._task.on_abort, notify)

    def _raise_if_aborted(self) -> None:
        if self.is_aborted:
            raise AbortedError(self._task.abort_reason or "the connection was lost")

    def _add(self, output: Output[T], value: T) -> bool:
        outputs = self._call.outputs
        body = outputs.encode(output, value) if outputs else check_output(output)._encode(value)
        self._raise_if_aborted()
        return self._writer.add(output.name, body)

    async def _run(self) -> Any:
        """Returns the function's value, or `_NOT_STARTED` if the attempt was aborted before its start."""
        task, value = self._task, _NOT_STARTED
        is_async = inspect.iscoroutinefunction(self._call.function)
        self._heartbeats.send_until(self._start_or_abort.locked)
        while not task.is_aborted:
            value = await (self._run_on_loop() if is_async else self._start_in_thread())
            if value is not _NOT_STARTED:
                break
            if not task.is_aborted:
                # The connection is about to read its input, or to end.
                await asyncio.sleep(_POLL_SECONDS)
        return await self._finish(value) if not is_async and inspect.isawaitable(value) else value

    async def _finish(self, value: Awaitable[Any]) -> Any:
        try:
            return await self._task.until_aborted(value)
        finally:
            self._has_noticed_abort |= self._task.is_aborted

    def _start_in_thread(self) -> asyncio.Future[Any]:
        # The task keeps the callback, so a reference to `self` would be a cycle.
        ended, start_or_abort = self._task.in_thread(self._start), self._start_or_abort

        def leave_queue() -> None:
            if not ended.done() and start_or_abort.acquire(blocking=False):
                ended.set_result(_NOT_STARTED)

        self._task.on_abort(leave_queue)
        return ended

    async def _run_on_loop(self) -> Any:
        if not (function := self._claim()):
            return _NOT_STARTED
        if not (hooks := self._task.host.settings.hooks):
            return await self._finish(function())
        with Hooked(hooks, self._hook_info()):
            return await self._finish(function())

    def _start(self) -> Any:
        if not (function := self._claim()):
            return _NOT_STARTED
        task = self._task
        return task.call_in_hooks(function, self._hook_info(), self._finish) if task.host.settings.hooks else function()

    def _claim(self) -> Callable[[], Any] | None:
        """Returns the function with its arguments, or `None` if it must not start now."""
        # The process may have been paused while the attempt waited, so this check is in the function's own thread.
        task = self._task
        if task.is_aborted or not task.host.silence.allows_start or not self._start_or_abort.acquire(blocking=False):
            return None
        arguments = self._call.arguments.for_attempt()
        return partial(self._function, *arguments.args, **arguments.kwargs)

    def _hook_info(self) -> HookInfo:
        item = self._task.item
        return HookInfo(
            "step" if item["do"] == "step" else "activity",
            item["actor"],
            self._call.name,
            self.attempts,
            self.traceparent,
            body_at(item, item.get("body")),
        )

    def _undone(self) -> Codec[Any]:
        if self._call.undone is None:
            raise RuntimeError("only the undo of a step has a `step_key` and a `step_result`")
        return self._call.undone

    def _decoded(self, field: str, codec: Codec[Any]) -> Any:
        body = body_at(self._task.item, self._task.item.get(field))
        return codec.decode(body, field) if body else None


def attempt() -> Attempt:
    """Returns the running attempt, in the function of a step, a compensation or an activity."""
    scope = current_scope()
    if not isinstance(scope, Attempt):
        raise RuntimeError("posthorn.attempt() works only in the function of a step, a compensation or an activity")
    return scope


async def run_attempt(task: Task, call: Call, what: str) -> None:
    if result := await result_of_attempt(task, call, what):
        task.result(result)


async def result_of_attempt(task: Task, call: Call, what: str) -> Item | None:
    """Returns `None` if the function has not started."""
    heartbeats = Heartbeats(task)
    current = Attempt(task, call, heartbeats)
    token = running.set(current)
    work = ForgottenWork(call.function)
    try:
        value = await current._run()
        if value is _NOT_STARTED:
            return None
        # An attempt must not succeed with only some of its values.
        current._writer.check()
        result = _result_of_value(task, call, work, value, what)
        # The node retracts the values of a lost attempt, so its function must run again.
        if not (current._has_noticed_abort or current._writer.has_written):
            task.host.keep(task, result)
    except Misuse as error:
        task.log(f"the run has stopped: {error}")
        result = {"verdict": "stopped", "reason": str(error), "started": True}
    except Exception as raised:
        result = _result_of_error(task, call, deliberate_error(raised), what)
    finally:
        running.reset(token)
        current._writer.close()
        heartbeats.close()
        if call.captures:
            call.captures.write_back()
    return result


def _result_of_error(task: Task, call: Call, error: Exception, what: str) -> Item:
    if isinstance(error, Reject):
        return {"verdict": "rejected", "reason": reason_of(error, str(error) or "rejected")}
    if not task.is_aborted:
        task.log(f"{what} failed", error)
    return failed_attempt(error, None if task.is_aborted else call.function)


def _result_of_value(task: Task, call: Call, work: ForgottenWork, value: object, what: str) -> Item:
    """The function has had its effects, so it is not retried."""
    try:
        work.check()
        return _stored(task, call, value)
    except RuntimeError as error:
        task.log(f"{what} failed: {error}")
        return {"verdict": "failed", "reason": str(error), "final": True}


def _stored(task: Task, call: Call, value: object) -> Item:
    """Raises `RuntimeError` with the reason if the value is refused."""
    if call.result is None and isinstance(value, Message):
        reason = (
            "a compensation returns a posthorn.message, which is not sent: "
            "register the message with `w.on_failure`, or as the `undo` of `w.call`"
        )
    else:
        try:
            bodies = Bodies(task.body_max)
            body = bodies.add(call.result.encode_result(value, "result") if call.result else None, "the result")
            return {"verdict": "done", "body": body, "b": bodies.all}
        except Exception as error:
            cause = str(error) if isinstance(error, PosthornError) else f"{type(error).__name__}: {error}"
            remedy = (
                "Store the data elsewhere, and return its key"
                if isinstance(error, TooLargeError)
                else "Return a value that has a form in JSON and matches the return hint"
            )
            reason = (
                "the function has returned, but its result cannot be stored, so it is not retried: "
                f"{cause[:_CAUSE_SIZE_MAX]}. {remedy}"
            )
    raise RuntimeError(with_line(reason, line_of_function(call.function)))
