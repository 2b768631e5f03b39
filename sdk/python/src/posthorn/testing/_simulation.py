"""Decides what runs next: a task, the nodes, the test, or the clock. Only one runs at a time, so a seed repeats."""

import asyncio
import math
import threading
from collections import deque
from collections.abc import Callable, Coroutine, Iterator
from concurrent.futures import Future
from contextlib import AbstractContextManager, contextmanager, nullcontext
from contextvars import ContextVar
from dataclasses import dataclass, field
from functools import partial
from typing import Any, TypeVar

from .._wire.items import Item
from ..errors import AbortedError, CallTimeoutError, ClosedError
from ._clock import VirtualClock
from ._lockstep import CLOSED, Lockstep
from ._server import ServerProcess, SimulationError

T = TypeVar("T")

_ROUNDS_AT_ONCE_MAX = 100_000


@dataclass
class TaskState:
    """A task of a worker. It is busy unless it has ended, or waits for something that the simulation knows."""

    description: str
    is_killed: Callable[[], bool]
    aborted: Future[None] = field(default_factory=Future)
    reads: set[int] = field(default_factory=set)
    waits: int = 0
    has_ended: bool = False


_current_task: ContextVar[TaskState | None] = ContextVar("posthorn.testing.task", default=None)


class Simulation:
    """It runs only while the test waits. `patience` is in real seconds, and all else in virtual milliseconds."""

    def __init__(self, wait_max: int, patience: float | None, receive: Callable[[Item], None]) -> None:
        self._server = ServerProcess()
        self.clock = VirtualClock()
        self.lockstep = Lockstep(patience)
        self.wait_max = wait_max
        self.is_closed = False
        self._patience = patience
        self._receive = receive
        self._lock = threading.RLock()
        self._events: deque[Callable[[], object]] = deque()
        # Like the test, its submitted functions go on only when nothing else can run.
        self._late_events: deque[Callable[[], object]] = deque()
        # The garbage collector must not end the code of a killed worker at a random time.
        self._suspended: set[Future[None]] = set()
        self._running: TaskState | None = None
        self._nodes_have_work = False
        self._rounds = 0
        self._failure: BaseException | None = None

    def send(self, item: Item) -> None:
        self._server.add(item)
        self._nodes_have_work = True

    def exclusive(self) -> AbstractContextManager[object]:
        """Lets the threads of a test take turns. Code inside the simulation already runs alone."""
        self._check_usable()
        return nullcontext() if self._is_inside() else self._lock

    def spawn(self, coroutine: Coroutine[Any, Any, T]) -> Future[T]:
        # The event only makes the loop run.
        self._events.append(lambda: None)
        return self.lockstep.context.copy().run(asyncio.run_coroutine_threadsafe, coroutine, self.lockstep.loop)

    def run_now(self, action: Callable[[], object]) -> None:
        """Runs an action inside the simulation, before the nodes run again."""
        with self.exclusive():
            if self._is_inside():
                action()
            else:
                self._handle(action)

    def resume(self, task: TaskState | None) -> None:
        """Assigns the current event to a task. Nothing else runs until that is no longer busy."""
        self._running = task
        _current_task.set(task)

    async def wait(self, future: Future[T], *, is_advance: bool = False) -> T:
        """Lets everything else run until the future is done. It suspends only on the simulation's loop."""
        with self.exclusive():
            if self.lockstep.is_on_loop():
                with self._suspension(future) as resumed:
                    await asyncio.wrap_future(resumed)
            else:
                self.block(future, is_advance=is_advance)
        return future.result()

    def block(self, future: Future[Any], *, is_advance: bool = False) -> None:
        with self.exclusive():
            if self.lockstep.is_on_loop():
                raise RuntimeError("an `async def` cannot block: use `await node.aio.wait_for(future)`")
            if self.lockstep.is_in_thread():
                with self._suspension(future) as resumed:
                    self.lockstep.block(resumed)
            else:
                self._run_until(future, math.inf if is_advance else self.clock.now + self.wait_max)

    def block_for(self, future: Future[Any], limit: float | None) -> None:
        """Returns when the future is done, or the limit has passed."""
        if limit is None:
            self.block(future)
        else:
            with self._timer(limit, future) as over:
                self.block(over, is_advance=True)

    async def sleep(self, delay: float, *, ends_at_abort: bool = False) -> None:
        task = _current_task.get()
        aborted: Future[None] = task.aborted if task and ends_at_abort else Future()
        with self._timer(delay, aborted) as over:
            await self.wait(over, is_advance=True)
        if aborted.done():
            raise AbortedError("the task was aborted")

    def close(self, last_action: Callable[[], object]) -> None:
        if self._is_inside():
            raise RuntimeError("only the test can close its node")
        with self._lock:
            if self.is_closed:
                return
            self.is_closed = True
            try:
                self.lockstep.run(last_action, bool)
                self.lockstep.close()
            finally:
                self._server.close()

    @contextmanager
    def _timer(self, delay: float, early_end: Future[Any]) -> Iterator[Future[None]]:
        over: Future[None] = Future()
        with self.exclusive():
            cancel = self.clock.after(delay, partial(resolve, over))
            early_end.add_done_callback(lambda _: resolve(over))
            try:
                yield over
            finally:
                cancel()

    @contextmanager
    def _suspension(self, future: Future[Any]) -> Iterator[Future[None]]:
        """Yields a future that is done when the caller may go on."""
        task = _current_task.get()
        resumed: Future[None] = Future()

        def go_on() -> None:
            if not (task and task.is_killed()):
                self.resume(task)
                resolve(resumed)

        future.add_done_callback(lambda _: (self._events if task else self._late_events).append(go_on))
        self._suspended.add(resumed)
        if task:
            task.waits += 1
        try:
            yield resumed
        finally:
            self._suspended.discard(resumed)
            if task:
                task.waits -= 1

    def _run_until(self, future: Future[Any], end: float) -> None:
        self._rounds = 0
        try:
            self._settle()
            while not future.done() and self.clock.now < end:
                self._run_nodes(min(end, self.clock.next_due()))
                self._settle()
        except BaseException as error:
            self._failure = error
            raise
        if not future.done():
            raise CallTimeoutError(
                f"the test has waited for {self.wait_max / 1000:g} s of virtual time: "
                "if that is too short, call advance() first"
            )

    def _settle(self) -> None:
        """Runs all that needs no time."""
        while True:
            if self._events:
                self._handle(self._events.popleft())
            elif self._nodes_have_work:
                self._run_nodes(self.clock.now)
            elif due := self.clock.take_due():
                self._handle(due)
            elif self._late_events:
                self._handle(self._late_events.popleft())
            else:
                return

    def _handle(self, event: Callable[[], object]) -> None:
        self.resume(None)
        if not self.lockstep.run(event, self._is_busy):
            raise SimulationError(
                f"{self._running.description if self._running else 'a submitted function'} has not ended after "
                f"{self._patience:g} s of real time: let a mock wait with node.sleep() or node.wait_for(), "
                "or raise 'patience' for real I/O"
            )

    def _run_nodes(self, until: float) -> None:
        self._rounds += 1
        if self._rounds > _ROUNDS_AT_ONCE_MAX:
            raise SimulationError(
                f"the handlers have run {_ROUNDS_AT_ONCE_MAX} times while no time passed: is there an endless loop?"
            )
        self._nodes_have_work = False
        self._server.add({"t": "run", "until": until})
        for item in self._server.exchange():
            if item["t"] != "time":
                self._nodes_have_work = True
                self._events.append(partial(self._receive, item))
            elif item["now"] != self.clock.now:
                self.clock.now, self._rounds = item["now"], 0

    def _is_busy(self) -> bool:
        task = self._running
        return task is not None and not (task.has_ended or task.waits or task.reads)

    def _is_inside(self) -> bool:
        return self.lockstep.is_on_loop() or self.lockstep.is_in_thread()

    def _check_usable(self) -> None:
        if self.is_closed:
            raise ClosedError(CLOSED)
        if self._failure:
            raise SimulationError("the test node has failed or was interrupted") from self._failure


def resolve(future: Future[None]) -> None:
    if not future.done():
        future.set_result(None)
