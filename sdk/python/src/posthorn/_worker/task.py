"""One grant: its reads, its results, its abort and its end."""

import asyncio
import inspect
import itertools
import logging
from collections import deque
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, Literal, Protocol, TypeAlias, TypeVar

from .._environment import Environment
from .._hooks import Hooked, HookInfo
from .._wire.items import Item
from .._wire.silence import Silence
from ..errors import AbortedError, PosthornError
from .hang_policy import HangPolicy
from .options import WorkerSettings
from .threads import Threads

T = TypeVar("T")
Problem: TypeAlias = Literal["unread_signal", "stalled_run"]

REASON_SIZE_MAX = 4000
# The node allows 256 unanswered reads, and buffers their values.
_OPEN_READS_MAX = 64
_LANES = {"query": "queries", "step": "steps", "call": "steps"}

logger = logging.getLogger("posthorn.worker")


class TaskHost(Protocol):
    """What a task needs from the connection that delivered it."""

    body_max: int
    environment: Environment
    hang_policy: HangPolicy
    release: int
    """A hash of the name of the release, from 1 to 2^32-1."""
    settings: WorkerSettings
    silence: Silence
    threads: Threads

    def shared(self, factory: Callable[[WorkerSettings], T]) -> T:
        """Returns the worker's one object from this factory. It outlives connections, and needs a method `close`."""

    def send(self, item: Item) -> None:
        """Does nothing after the connection has ended."""

    def warn(self, kind: str, text: str, problem: Problem) -> None:
        """Logs a warning about a kind, and reports it to the node as a problem, once. Any thread may call it."""

    def keep(self, task: "Task", result: Item) -> None:
        """Keeps the result of an attempt for a later task that lists this one as lost."""

    def ended(self, task: "Task") -> None: ...


class Task:
    """Other threads may read its attributes, and call `next_number`, `now` and `log`. The rest is for the loop."""

    def __init__(self, item: Item, host: TaskHost) -> None:
        self.item = item
        self.host = host
        self.body_max = host.body_max
        self.lane = _LANES.get(item["do"], "turns")
        self.has_ended = False
        self.is_aborted = False
        self.abort_reason = ""
        self.next_number = itertools.count(1).__next__
        self.clock = host.environment.now
        self._arrived_at = self.clock()
        self._on_abort: list[Callable[[], object]] = []
        self._reads: dict[int, asyncio.Future[Item]] = {}
        self._unsent_reads: deque[Item] = deque()

    def now(self, instant: float | None = None) -> int:
        """Returns the node's time now, or at an `instant` of `clock`: the task's time plus the real time since then."""
        passed = (self.clock() if instant is None else instant) - self._arrived_at
        return int(self.item["now"] + (passed if self.host.environment.is_real_time else 0))

    def log(self, text: str, error: BaseException | None = None) -> None:
        logger.error("%s: %s", self.item["actor"], text, exc_info=error)

    async def call(self, function: Callable[[], Any], info: HookInfo | None) -> Any:
        """Runs the user's function to its end: an `async def` on the event loop, and any other in a thread.

        `info` is `None` if the worker has no hooks.
        """
        is_async = inspect.iscoroutinefunction(function)
        if info is None:
            result = function() if is_async else await self.in_thread(function)
            return await self.until_aborted(result) if inspect.isawaitable(result) else result
        if not is_async:
            return await self.in_thread(lambda: self.call_in_hooks(function, info, self.until_aborted))
        with Hooked(self.host.settings.hooks, info):
            return await self.until_aborted(function())

    def call_in_hooks(
        self, function: Callable[[], Any], info: HookInfo, finish: Callable[[Any], Coroutine[Any, Any, Any]]
    ) -> Any:
        """Call it in a handler's thread. If the function returns an awaitable, the hooks last until `finish` ends."""
        with Hooked(self.host.settings.hooks, info):
            result = function()
            return self.host.threads.wait(finish(result)) if inspect.isawaitable(result) else result

    def in_thread(self, function: Callable[[], T]) -> asyncio.Future[T]:
        """Runs a function in the pool of this task's lane, with the caller's context variables."""
        return self.host.threads.run(self.lane, function)

    async def until_aborted(self, awaitable: Awaitable[T]) -> T:
        """Awaits the user's code. An abort cancels that code, and its cancellation becomes an `AbortedError`."""
        current = asyncio.current_task()
        assert current is not None
        self.on_abort(current.cancel)
        try:
            return await awaitable
        except asyncio.CancelledError as error:
            if self.is_aborted:
                raise AbortedError(self.abort_reason) from None
            if current.cancelling():
                raise
            raise RuntimeError("the handler has awaited something that was cancelled") from error
        except SystemExit as error:
            raise RuntimeError("the handler raised SystemExit") from error
        finally:
            if not self.is_aborted:
                self._on_abort.remove(current.cancel)

    def on_abort(self, callback: Callable[[], object]) -> None:
        """Calls `callback` at the abort, or now if that has happened."""
        if self.is_aborted:
            callback()
        else:
            self._on_abort.append(callback)

    def abort(self, reason: str) -> None:
        if self.is_aborted:
            return
        self.abort_reason = reason
        self.is_aborted = True
        for callback in self._on_abort:
            callback()
        self._on_abort.clear()
        self._drop_reads(reason)

    async def read(self, fields: Item) -> Item:
        """Returns the node's `value`. Raises `AbortedError` if none will come."""
        value = await self.begin_read(fields)
        if "error" in value:
            raise PosthornError(value["error"])
        return value

    def begin_read(self, fields: Item) -> asyncio.Future[Item]:
        """Is like `read`, but the future's result may have an `error`."""
        if self.is_aborted or self.has_ended:
            raise AbortedError(self.abort_reason or "the task has ended")
        number = self.next_number()
        future = self._reads[number] = asyncio.get_running_loop().create_future()
        self._unsent_reads.append({"t": "read", "grant": self.item["grant"], "id": number, **fields})
        self._send_next_read()
        return future

    def on_value(self, value: Item) -> None:
        future = self._reads.pop(value["id"], None)
        self._send_next_read()
        if future is not None and not future.done():
            future.set_result(value)

    def result(self, fields: Item, end: bool = True) -> None:
        """Raises `TooLargeError`, and sends nothing, if the result fits no frame."""
        item = {"t": "result", "grant": self.item["grant"], "end": end or None, **fields}
        if item.get("reason"):
            item["reason"] = item["reason"][:REASON_SIZE_MAX]
        self._send(item, end)

    def miss(self) -> None:
        self._send({"t": "miss", "grant": self.item["grant"], "end": True}, True)

    def end(self) -> None:
        """Does nothing if a result has already ended the task."""
        if not self.has_ended:
            self._send({"t": "end", "grant": self.item["grant"]}, True)

    def _send_next_read(self) -> None:
        if self._unsent_reads and len(self._reads) - len(self._unsent_reads) < _OPEN_READS_MAX:
            self.host.send(self._unsent_reads.popleft())

    def _drop_reads(self, reason: str) -> None:
        for future in self._reads.values():
            if not future.done():
                future.set_exception(AbortedError(reason))
        self._reads.clear()
        self._unsent_reads.clear()

    def _send(self, item: Item, end: bool) -> None:
        self.host.send(item)
        if self._reads:
            self._drop_reads("the turn has ended")
        if end:
            self.has_ended = True
            self.host.ended(self)
