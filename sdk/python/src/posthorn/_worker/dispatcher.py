"""Runs the tasks that a transport delivers.

In a cluster, the worker also has direct connections to the other nodes. Those end with the main connection, whose node
keeps the tasks of all within the worker's limits.
"""

import asyncio
import decimal
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import Any, TypeVar, cast

from .._codec import dump_json
from .._environment import REAL_ENVIRONMENT, Environment
from .._hooks import workflow_hooks
from .._kind import Kind
from .._source_lines import describe_error
from .._wire.items import FEATURES, Item
from .._wire.socket_transport import SocketTransport
from .._wire.transport import Transport
from ..errors import ClosedError, PosthornError
from .forgotten_work import watch_forgotten_work
from .hang_policy import HangPolicy
from .kept_results import KeptResults
from .options import WorkerOptions, WorkerSettings
from .service import Service
from .task import Problem, Task, logger
from .threads import Threads

T = TypeVar("T")

_WARNINGS_MAX = 256
_WARNING_SIZE_MAX = 2000


class Dispatcher:
    """Any thread may construct it. From `start` on, it belongs to one event loop."""

    def __init__(
        self,
        service: str,
        definitions: Iterable[object],
        transport: Transport,
        options: WorkerOptions,
        environment: Environment = REAL_ENVIRONMENT,
    ) -> None:
        self.settings = WorkerSettings(options)
        self._threads: Threads | None = None
        self._warnings: dict[tuple[str, str], Problem] = {}
        self.service = Service(service, definitions, self.settings)
        self.transport = transport
        self.environment = environment
        self.hang_policy = HangPolicy(self.settings.exit_on_hang)
        # The node does not acknowledge results. Those of open connections are apart, so they evict no lost ones.
        self.sent_results = KeptResults()
        self.lost_results = KeptResults()
        self._session: _Session | None = None
        self._direct: list[_DirectLink] = []
        self._direct_closes: set[asyncio.Task[None]] = set()
        self._has_drained = False
        self._shared: dict[object, Any] = {}
        # The event loop refers to its tasks only weakly.
        self._running: dict[Task, asyncio.Task[None]] = {}
        # The running tasks that the node had not aborted when their connection ended.
        self._lost_tasks: set[Task] = set()
        self._answered = asyncio.Event()
        self._closed = asyncio.Event()
        self._closing: asyncio.Task[None] | None = None
        self._error: PosthornError | None = None

    async def start(self) -> None:
        """Returns when a node has accepted the manifest."""
        if self._threads is not None or self._closing is not None:
            raise RuntimeError("a worker can be started only once")
        self._threads = Threads(self.environment)
        watch_forgotten_work()
        hello = {"t": "hello", "features": FEATURES, "credit": self.settings.credit, "manifest": 0}
        self.transport.open({**hello, "b": [dump_json(self.service.manifest)]}, self)
        await self._answered.wait()
        if self._closed.is_set():
            raise self._error or ClosedError("the worker was closed before it had connected")

    def begin_closing(self) -> None:
        """Takes no new tasks, waits for the open ones, and disconnects."""
        if self._closing is None:
            self._closing = asyncio.create_task(self._drain())

    async def close(self) -> None:
        self.begin_closing()
        await self._closed.wait()

    async def wait_closed(self) -> None:
        """Raises the reason if a node has refused the worker."""
        await self._closed.wait()
        if self._error is not None:
            raise self._error

    def shared(self, factory: Callable[[WorkerSettings], T]) -> T:
        if factory not in self._shared:
            self._shared[factory] = factory(self.settings)
        return cast(T, self._shared[factory])

    def close_shared(self) -> None:
        """Closes the shared objects. Cached workflow code must not be left to the garbage collector."""
        while self._shared:
            self._shared.popitem()[1].close()

    def warn(self, kind: str, text: str, problem: Problem) -> None:
        if (warning := (kind, text[:_WARNING_SIZE_MAX])) in self._warnings or len(self._warnings) == _WARNINGS_MAX:
            return
        self._warnings[warning] = problem
        logger.warning("%s: %s", *warning)
        self._send_warning(*warning, problem)

    def abandon(self, reason: str) -> None:
        """Aborts all tasks. They send nothing any more."""
        direct, self._direct = self._direct, []
        for link in direct:
            if link.session is not None:
                # The end of this connection then counts against no message.
                link.session.send({"t": "drain"})
            self.close_direct(link, reason)
        session, self._session = self._session, None
        self.end_session(session, reason)

    def close_direct(self, link: "_DirectLink", reason: str) -> None:
        link.is_closed = True
        link.end_session(reason)
        closing = asyncio.create_task(link.transport.close())
        self._direct_closes.add(closing)
        closing.add_done_callback(self._direct_closes.discard)

    def new_session(self, transport: Transport, welcome: Item) -> "_Session":
        assert self._threads is not None
        session = _Session(self, transport, self._threads, welcome["bodyMax"])
        if self._closing is not None and transport is not self.transport:
            session.send({"t": "drain"})
        return session

    def end_session(self, session: "_Session | None", reason: str) -> None:
        if session is not None:
            self._lost_tasks.update(one for one in self._running if one.host is session and not one.is_aborted)
            session.abandon(reason)
            self.sent_results.move_to(self.lost_results)
            self.follow_shortest_silence()

    def receive(self, item: Item) -> None:
        if item["t"] == "welcome" and not self._has_drained:
            self._on_welcome(item)
        elif self._session is not None:
            self.on_item(self._session, item)

    def on_item(self, session: "_Session", item: Item) -> None:
        name = item["t"]
        if name == "task":
            if "silenceMax" in item:
                self.follow_shortest_silence()
            self._begin(session.add(item))
        elif name == "value" and item["grant"] in session.tasks:
            session.tasks[item["grant"]].on_value(item)
        elif name == "abort" and item["grant"] in session.tasks:
            session.tasks[item["grant"]].abort("the node has aborted the task")
        elif name == "abort" and (kind := self.service.kinds.get(item.get("run", "").partition("/")[0])):
            kind.drop_execution(session, item["run"], item["grant"])

    def lost(self, error: PosthornError, is_final: bool) -> None:
        self.abandon(f"the connection was lost: {error}")
        if is_final and self._closing is None:
            self._error = error
            self.begin_closing()

    def _on_welcome(self, welcome: Item) -> None:
        self._session = self.new_session(self.transport, welcome)
        if "joinKey" in welcome and self._closing is None and isinstance(self.transport, SocketTransport):
            joins = {"worker": welcome["worker"], "key": welcome["joinKey"]}
            self._direct = [_DirectLink(self, one) for one in self.transport.to_other_nodes()]
            for link in self._direct:
                link.transport.open({"t": "hello", "features": FEATURES, "joins": joins}, link)
        for (kind, text), problem in self._warnings.items():
            self._send_warning(kind, text, problem)
        self.hang_policy.silence = self._session.silence
        self.hang_policy.is_node_debugging = bool(welcome.get("debug"))
        logger.info("serving '%s', release %s", self.service.name, self.service.release)
        self._answered.set()

    def _sessions(self) -> list["_Session"]:
        return [one for one in (self._session, *(link.session for link in self._direct)) if one is not None]

    def follow_shortest_silence(self) -> None:
        if sessions := self._sessions():
            self.hang_policy.silence = min((one.silence for one in sessions), key=lambda silence: silence.limit)

    def _send_warning(self, kind: str, text: str, problem: Problem) -> None:
        if self._session is not None:
            self._session.send({"t": "warning", "kind": kind, "text": text, "problem": problem})

    def _begin(self, task: Task) -> None:
        kind = self.service.kinds.get(task.item["actor"].partition("/")[0])
        if kind is None or not kind.start_in_thread(task):
            self._running[task] = asyncio.create_task(self._run(kind, task))

    async def _run(self, kind: Kind | None, task: Task) -> None:
        decimal.setcontext(self.environment.decimal_context().copy())
        try:
            if kind is None:
                raise LookupError(f"this worker does not serve the kind of '{task.item['actor']}'")
            if self.settings.hooks:
                workflow_hooks.set(self.settings.hooks)
            if "lost" in task.item and (result := await self._result_of_lost_attempt(task)):
                self.sent_results.add(task.item["grant"], result, task.item.get("key"))
                task.result(result)
            else:
                await kind.run(task)
        except Exception as error:
            _fail(task, error)
        finally:
            del self._running[task]
            self._lost_tasks.discard(task)
            task.end()

    async def _result_of_lost_attempt(self, task: Task) -> Item | None:
        """Waits for the task's lost attempts that still run here. Returns `None` if the function must run again."""
        # A new leader or a restarted node does not know the grants.
        grants = task.item["lost"] or self._lost_grants_with(task.item["key"])
        # A test node repeats the function as another worker would, because that is the case that code must survive.
        while self.environment.is_real_time:
            result = self.lost_results.find(grants) or self.sent_results.find(grants)
            running = [run for one, run in self._running.items() if one is not task and one.item["grant"] in grants]
            if result or not running:
                return result
            await task.until_aborted(asyncio.wait(running, return_when=asyncio.FIRST_COMPLETED))
        return None

    def _lost_grants_with(self, key: str) -> list[str]:
        running = [one.item["grant"] for one in self._lost_tasks if one.item.get("key") == key]
        return self.lost_results.grants_with(key) + running

    async def _drain(self) -> None:
        try:
            for session in self._sessions():
                session.send({"t": "drain"})
            with suppress(TimeoutError):
                async with asyncio.timeout(self.settings.drain_seconds if self.environment.is_real_time else None):
                    while busy := [one for one in self._sessions() if one.tasks]:
                        await busy[0].idle()
            self._has_drained = True
            self.abandon("the worker is stopping")
            # The other nodes take no results once the main connection has ended.
            if self._direct_closes:
                await asyncio.wait(self._direct_closes)
            await self.transport.close()
        finally:
            self.close_shared()
            if self._threads is not None:
                self._threads.close()
            self._closed.set()
            self._answered.set()


class _DirectLink:
    """Receives the items of the direct connections to one URL."""

    def __init__(self, worker: Dispatcher, transport: Transport) -> None:
        self.transport = transport
        self.session: _Session | None = None
        self.is_closed = False
        self._worker = worker

    def receive(self, item: Item) -> None:
        if self.session is not None:
            self._worker.on_item(self.session, item)
        elif item["t"] != "welcome" or self.is_closed:
            return
        elif "worker" in item:
            self.session = self._worker.new_session(self.transport, item)
            self._worker.follow_shortest_silence()
        else:
            self._worker.close_direct(self, "a node of 0.5.0 takes no direct connections")

    def lost(self, error: PosthornError, is_final: bool) -> None:
        self.end_session(f"the connection was lost: {error}")

    def end_session(self, reason: str) -> None:
        session, self.session = self.session, None
        self._worker.end_session(session, reason)


class _Session:
    """The tasks of one connection. A grant counts only there, so a task that outlives it sends nothing."""

    def __init__(self, worker: Dispatcher, transport: Transport, threads: Threads, body_max: int) -> None:
        self.body_max = body_max
        self.environment = worker.environment
        self.hang_policy = worker.hang_policy
        self.release = worker.service.release_hash
        self.settings = worker.settings
        self.silence = transport.silence
        self.threads = threads
        self.tasks: dict[str, Task] = {}
        self._worker = worker
        self._transport = transport
        self._is_open = True
        self._emptied = asyncio.Event()

    def add(self, item: Item) -> Task:
        task = self.tasks[item["grant"]] = Task(item, self)
        return task

    def shared(self, factory: Callable[[WorkerSettings], T]) -> T:
        return self._worker.shared(factory)

    def send(self, item: Item) -> None:
        if self._is_open:
            self._transport.send(item)

    def warn(self, kind: str, text: str, problem: Problem) -> None:
        self.threads.post(self._worker.warn, kind, text, problem)

    def keep(self, task: Task, result: Item) -> None:
        results = self._worker.sent_results if self._is_open else self._worker.lost_results
        results.add(task.item["grant"], result, task.item.get("key"))

    def ended(self, task: Task) -> None:
        self.tasks.pop(task.item["grant"], None)
        if not self.tasks:
            self._emptied.set()

    async def idle(self) -> None:
        while self.tasks:
            self._emptied.clear()
            await self._emptied.wait()

    def abandon(self, reason: str) -> None:
        self._is_open = False
        for task in list(self.tasks.values()):
            task.abort(reason)
            self.ended(task)


def _fail(task: Task, error: Exception) -> None:
    """Reports an error outside of the user's code, such as a history that could not be read."""
    if task.is_aborted or task.has_ended:
        return
    task.log("the task failed", error)
    if task.item["do"] == "run":
        task.result({"verdict": "stopped", "reason": describe_error(error), "entries": [], "matched": 0})
    else:
        task.result({"verdict": "failed", "reason": describe_error(error), "at": 0})
