"""The handles of runs."""

from __future__ import annotations

from functools import partial
from typing import Any, Generic, TypeVar, Unpack, overload

from .._arguments import check_integer
from .._codec import ANY, codec_of, dump_json
from .._duration import Duration
from .._kind import Message
from .._output import Output
from .._workflows.messages import Signal, Update
from ..errors import CallTimeoutError
from .blocking import Blocking, blocking, complete
from .calls import Nature
from .options import CallOptions
from .output_reader import AsyncOutputReader, OutputReader
from .records import record
from .requests import Requests, object_of
from .run_description import ResetPlan, RunDescription
from .targets import Target
from .watch import AsyncWatch, Watch

R = TypeVar("R", covariant=True)
T = TypeVar("T")
U = TypeVar("U")

_EXPORT_STARTS_MAX = 5


class AsyncRun(Generic[R]):
    """The handle of one run of a workflow, for asyncio.

    Attributes:
        name: `WORKFLOW/ID`.
        id: The run's id.
        started: It is true if the handle comes from a start that has created the run.
    """

    def __init__(self, requests: Requests, target: Target, started: bool = False) -> None:
        self._requests = requests
        self._target = target
        self.name = target.name
        self.id = target.name.partition("/")[2]
        self.started = started

    def __repr__(self) -> str:
        return f"<AsyncRun {self.name}>"

    def with_options(self, **options: Unpack[CallOptions]) -> AsyncRun[R]:
        """Returns a handle of the same run whose calls have these options."""
        return AsyncRun(self._requests.with_options(**options), self._target, self.started)

    async def result(self, timeout: Duration | None = None) -> R:
        """Waits for the run's end, by default without a limit. Raises `RejectedError` unless the run completes."""
        limit = self._requests.options.get("timeout") if timeout is None else timeout
        body = await self.with_options(timeout=limit)._request("posthorn.join", "idempotent")
        result: R = self._target.reply.decode(body, "result")
        return result

    @overload
    async def signal(self, signal: Signal[None], /) -> None: ...
    @overload
    async def signal(self, signal: Signal[T], value: T, /) -> None: ...
    async def signal(self, signal: Signal[Any], value: object = None, /) -> None:
        """Sends a signal, and returns when it is durable. The run keeps it until its code waits for it."""
        await self._requests.send(self.name, Signal.checked(signal).message(value), "change")

    @overload
    async def update(self, update: Update[None, U], /) -> U: ...
    @overload
    async def update(self, update: Update[T, U], value: T, /) -> U: ...
    async def update(self, update: Update[Any, U], value: object = None, /) -> U:
        """Sends an update, and returns the code's reply. Raises `RejectedError` if it is refused or the run ends."""
        body = await self._requests.request(self.name, Update.checked(update).message(value), "change")
        return update.decode_reply(body)

    @overload
    async def progress(self, hint: type[T], /) -> T | None: ...
    @overload
    async def progress(self, hint: Any = ..., /) -> Any: ...
    async def progress(self, hint: Any = Any, /) -> Any:
        """Returns the value of the last `w.report` as `hint`, or None if there was none."""
        return _progress_in(hint, await self._request("progress", "query"))

    @overload
    def watch_progress(self, hint: type[T], /) -> AsyncWatch[T | None]: ...
    @overload
    def watch_progress(self, hint: Any = ..., /) -> AsyncWatch[Any]: ...
    def watch_progress(self, hint: Any = Any, /) -> AsyncWatch[Any]:
        """Returns an iterator that yields `progress` now and whenever it has changed. It ends with the run."""
        return AsyncWatch(self._requests, self.name, Message("progress", b"{}"), partial(_progress_in, hint))

    @overload
    def read(self, output: Output[T], /, *, after: str | None = None) -> AsyncOutputReader[T]: ...
    @overload
    def read(self, output: str, /, *, after: str | None = None) -> AsyncOutputReader[Any]: ...
    def read(self, output: Any, /, *, after: str | None = None) -> AsyncOutputReader[Any]:
        """Returns an iterator over the events of an output: after the cursor `after`, or from the oldest kept value."""
        return AsyncOutputReader(self._requests, self.name, output, after)

    async def cancel(self, reason: str | None = None) -> None:
        """Aborts the open steps, and starts the clean-up code and the compensations. `result` waits for their end."""
        await self._request("posthorn.cancel", "change", reason=reason)

    async def retry(self) -> None:
        """Continues a failed or stopped run, or repeats failed compensations."""
        await self._request("posthorn.retry", "change")

    async def skip(self, step: int | None = None) -> None:
        """Counts a compensation as done. The default is the step that holds up the run."""
        await self._request("posthorn.skip", "change", step=step)

    async def terminate(self, reason: str | None = None) -> None:
        """Ends the run without its compensations."""
        await self._request("posthorn.terminate", "change", reason=reason)

    async def plan_reset(self, step: int) -> ResetPlan:
        """Returns the effects that a reset to just before `step` would repeat. It changes nothing."""
        return record(ResetPlan, await self._json("posthorn.reset", "idempotent", step=check_integer(step, "the step")))

    async def reset(self, plan: ResetPlan) -> None:
        """Cuts the history as planned. Raises `RejectedError` if the run has changed since the plan."""
        if not isinstance(plan, ResetPlan):
            raise TypeError("a reset needs the plan that plan_reset returns")
        await self._request("posthorn.reset", "idempotent", step=plan.step, confirm=plan.token)

    async def describe(self, *, after: int | None = None, count: int = 100) -> RunDescription:
        """Returns the run's state, with `count` steps after the step `after`. It needs no worker."""
        return record(RunDescription, await self._json("posthorn.steps", "query", after=after, count=count))

    async def export(self) -> str:
        """Returns the whole history, as `posthorn workflows export` does."""
        lines: list[bytes] = []
        starts = 0
        position: dict[str, object] = {}
        while starts <= _EXPORT_STARTS_MAX:
            page = await self._json("posthorn.history", "query", **position)
            if page["from"] == 0:
                lines, starts = [], starts + 1
            lines.append(dump_json(page))
            if page["next"] is None:
                return b"\n".join([*lines, b'{"exported":1}\n']).decode()
            position = {"from": page["next"], "execution": page["execution"]}
        raise CallTimeoutError("the run replaces its history faster than it can be read: try again")

    async def _request(self, type: str, nature: Nature, /, **fields: object) -> bytes | None:
        return await self._requests.request(self.name, Message(type, object_of(fields)), nature)

    async def _json(self, type: str, nature: Nature, /, **fields: object) -> Any:
        return ANY.decode(await self._request(type, nature, **fields), "reply")


class Run(Blocking[AsyncRun[R]]):
    """The handle of one run of a workflow.

    Attributes:
        name: `WORKFLOW/ID`.
        id: The run's id.
        started: It is true if the handle comes from a start that has created the run.
    """

    def __init__(self, twin: AsyncRun[R]) -> None:
        super().__init__(twin)
        self.name, self.id, self.started = twin.name, twin.id, twin.started

    def __repr__(self) -> str:
        return f"<Run {self.name}>"

    def with_options(self, **options: Unpack[CallOptions]) -> Run[R]:
        """Returns a handle of the same run whose calls have these options."""
        return Run(self._twin.with_options(**options))

    def result(self, timeout: Duration | None = None) -> R:
        """Waits for the run's end, by default without a limit. Raises `RejectedError` unless the run completes."""
        return complete(self._twin.result(timeout))

    @overload
    def signal(self, signal: Signal[None], /) -> None: ...
    @overload
    def signal(self, signal: Signal[T], value: T, /) -> None: ...
    def signal(self, signal: Signal[Any], value: object = None, /) -> None:
        """Sends a signal, and returns when it is durable. The run keeps it until its code waits for it."""
        complete(self._twin.signal(signal, value))

    @overload
    def update(self, update: Update[None, U], /) -> U: ...
    @overload
    def update(self, update: Update[T, U], value: T, /) -> U: ...
    def update(self, update: Update[Any, U], value: object = None, /) -> U:
        """Sends an update, and returns the code's reply. Raises `RejectedError` if it is refused or the run ends."""
        return complete(self._twin.update(update, value))

    @overload
    def progress(self, hint: type[T], /) -> T | None: ...
    @overload
    def progress(self, hint: Any = ..., /) -> Any: ...
    def progress(self, hint: Any = Any, /) -> Any:
        """Returns the value of the last `w.report` as `hint`, or None if there was none."""
        return complete(self._twin.progress(hint))

    @overload
    def watch_progress(self, hint: type[T], /) -> Watch[T | None]: ...
    @overload
    def watch_progress(self, hint: Any = ..., /) -> Watch[Any]: ...
    def watch_progress(self, hint: Any = Any, /) -> Watch[Any]:
        """Returns an iterator that yields `progress` now and whenever it has changed. It ends with the run."""
        return Watch(self._twin.watch_progress(hint))

    @overload
    def read(self, output: Output[T], /, *, after: str | None = None) -> OutputReader[T]: ...
    @overload
    def read(self, output: str, /, *, after: str | None = None) -> OutputReader[Any]: ...
    def read(self, output: Any, /, *, after: str | None = None) -> OutputReader[Any]:
        """Returns an iterator over the events of an output: after the cursor `after`, or from the oldest kept value."""
        return OutputReader(self._twin.read(output, after=after))

    cancel = blocking(AsyncRun.cancel)
    retry = blocking(AsyncRun.retry)
    skip = blocking(AsyncRun.skip)
    terminate = blocking(AsyncRun.terminate)
    plan_reset = blocking(AsyncRun.plan_reset)
    reset = blocking(AsyncRun.reset)
    describe = blocking(AsyncRun.describe)
    export = blocking(AsyncRun.export)


def _progress_in(hint: Any, body: bytes | None) -> Any:
    return None if body in (None, b"", b"null") else codec_of(hint).decode(body, "progress")
