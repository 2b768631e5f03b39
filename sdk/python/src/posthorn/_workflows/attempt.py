"""One attempt of a step's function, a compensation or an activity."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from .._codec import ANY, Codec
from .._scope import current_scope, running
from .._source_lines import describe_error
from .._wire.items import Bodies, Item, body_at
from .._worker.task import Task
from ..errors import Reject
from .execution import Misuse
from .heartbeats import Heartbeats


@dataclass(frozen=True, slots=True)
class Call:
    function: Callable[..., Any]
    args: Sequence[Any]
    kwargs: Mapping[str, Any]
    result: Codec[Any] | None
    """A compensation has none, since no code reads its result."""
    undone: Codec[Any] | None = None
    """The codec of the step that this call undoes."""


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
        self._heartbeats = heartbeats
        self._loop = asyncio.get_running_loop()

    @property
    def is_open(self) -> bool:
        """Is false after the function has ended."""
        return not self._task.has_ended

    @property
    def is_aborted(self) -> bool:
        """Is true after a timeout, a cancellation or a lost connection. An `async def` is then cancelled."""
        return self._task.is_aborted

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
        self._heartbeats.add(progress)

    def on_abort(self, callback: Callable[[], object]) -> None:
        """Registers a quick function that ends a blocking call, such as `process.kill`. The worker's loop calls it."""
        self._task.host.threads.post(self._task.on_abort, lambda: self._loop.call_soon(callback))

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
    if not task.is_aborted:
        task.result(await result_of_attempt(task, call, what))


async def result_of_attempt(task: Task, call: Call, what: str) -> Item:
    heartbeats = Heartbeats(task)
    token = running.set(Attempt(task, call, heartbeats))
    try:
        value = await task.call(call.function, *call.args, **call.kwargs)
        bodies = Bodies(task.body_max)
        body = bodies.add(call.result.encode_result(value, "result") if call.result else None, "the result")
        result: Item = {"verdict": "done", "body": body, "b": bodies.all}
    except Misuse as error:
        task.log(f"the run has stopped: {error}")
        result = {"verdict": "stopped", "reason": str(error), "started": True}
    except Reject as error:
        result = {"verdict": "rejected", "reason": str(error) or "rejected"}
    except Exception as error:
        if not task.is_aborted:
            task.log(f"{what} failed", error)
        result = {"verdict": "failed", "reason": describe_error(error, None if task.is_aborted else call.function)}
    finally:
        running.reset(token)
        heartbeats.close()
    return result
