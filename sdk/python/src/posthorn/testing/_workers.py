"""The workers of a test, which can be killed, stopped and replaced like processes."""

import asyncio
import itertools
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from .._code_check import refusals_of
from .._duration import milliseconds
from .._kind import Kind
from .._wire.items import Item
from .._worker.dispatcher import Dispatcher
from .._worker.options import WorkerOptions
from .._worker.task import Task, logger
from ._lockstep import CLOSED
from ._network import Network
from ._pipe import PipeTransport
from ._simulation import TaskState, resolve


@dataclass(frozen=True)
class _Deployment:
    kinds: list[object]
    options: WorkerOptions


class _Refused(Kind):
    """Replaces a kind that the code check has refused, so that the other kinds can be tested."""

    def __init__(self, kind: Kind, reason: str) -> None:
        super().__init__(kind.name, kind.module)
        self._kind = kind
        self._reason = reason

    def manifest(self) -> dict[str, Any]:
        return self._kind.manifest()

    async def run(self, task: Task) -> None:
        is_of_run = task.item["do"] in ("run", "step")
        fields = {"entries": [], "matched": 0} if task.item["do"] == "run" else {"at": 0}
        task.result({"verdict": "stopped" if is_of_run else "failed", "reason": self._reason, **fields})


class _Worker(PipeTransport):
    """As the transport of its dispatcher, it sees when each task waits or ends."""

    def __init__(self, network: Network, deployment: _Deployment) -> None:
        super().__init__(network)
        self.deployment = deployment
        self._tasks: dict[object, TaskState] = {}
        self.dispatcher = Dispatcher("test", deployment.kinds, self, deployment.options, network.environment)
        kinds = self.dispatcher.service.kinds
        for kind, texts in refusals_of(kinds.values()).items():
            kinds[kind.name] = _Refused(kind, reason := "\n".join(texts))
            logger.error("%s", reason)

    async def start(self, becomes_current: bool = False) -> None:
        if not self._is_closed:
            self._hello["use"] = becomes_current
            await self.dispatcher.start()

    async def stop(self) -> None:
        limit = milliseconds(self.dispatcher.settings.drain_seconds)
        cancel = self._simulation.clock.after(limit, lambda: self.lose("the worker is stopping"))
        await self.dispatcher.close()
        cancel()
        self.kill()

    def kill(self) -> None:
        """Its tasks get no abort, and never go on."""
        self._is_closed = True
        self._disconnect()

    def send(self, item: Item) -> None:
        super().send(item)
        task = self._tasks.get(item.get("grant"))
        if task is None:
            return
        if item.get("what") == "write":
            # The function goes on beside its writes.
            return
        if item["t"] == "read":
            task.reads.add(item["id"])
        else:
            task.reads.clear()
        if item["t"] == "end" or item.get("end"):
            self._tasks.pop(item["grant"]).has_ended = True

    def _receive(self, item: Item) -> None:
        if item["t"] == "welcome":
            self._hello["use"] = False
        elif item["t"] == "task":
            code = f"step {item['step']}" if item["do"] == "step" else "a handler"
            self._tasks[item["grant"]] = TaskState(f"{code} of '{item['actor']}'", lambda: self._is_closed)
        task = self._tasks.get(item.get("grant"))
        if task and item["t"] == "value":
            task.reads.discard(item["id"])
        elif task and item["t"] == "abort":
            task.reads.clear()
            resolve(task.aborted)
        self._simulation.resume(task)
        super()._receive(item)

    def _disconnect(self) -> None:
        # A task that outlives its connection reports no end, so nothing waits for that.
        for task in self._tasks.values():
            task.has_ended = True
            resolve(task.aborted)
        self._tasks.clear()
        super()._disconnect()


class Workers:
    """Its coroutines run on the simulation's loop."""

    def __init__(self, network: Network, options: WorkerOptions) -> None:
        self._network = network
        self._deployment = _Deployment([], options)
        self._numbers = itertools.count(1)
        self._serving: list[_Worker] = []
        self._all: list[_Worker] = []

    async def deploy(self, kinds: Iterable[object], release: str | None, keep_old: bool) -> None:
        options: WorkerOptions = {**self._deployment.options, "release": release or f"release-{next(self._numbers)}"}
        await self._start(_Deployment(list(kinds), options), becomes_current=True)
        if not keep_old:
            await self._stop(self._serving[:-1])

    async def start(self) -> None:
        await self._start(self._deployment, becomes_current=False)

    async def stop(self) -> None:
        await self._stop(self._serving)

    async def kill(self, down_for: int) -> None:
        for worker in self._serving:
            worker.kill()
        self._serving = [self._replacement(worker, down_for) for worker in self._serving]

    def close(self) -> None:
        for worker in self._all:
            worker.kill()
            worker.dispatcher.abandon(CLOSED)
            worker.dispatcher.close_shared()

    def _new(self, deployment: _Deployment) -> _Worker:
        self._all.append(_Worker(self._network, deployment))
        return self._all[-1]

    def _replacement(self, killed: _Worker, delay: int) -> _Worker:
        worker, simulation = self._new(killed.deployment), self._network.simulation
        simulation.clock.after(delay, lambda: simulation.spawn(worker.start()))
        return worker

    async def _start(self, deployment: _Deployment, becomes_current: bool) -> None:
        worker = self._new(deployment)
        await worker.start(becomes_current)
        self._serving.append(worker)
        self._deployment = deployment

    async def _stop(self, workers: list[_Worker]) -> None:
        self._serving = [worker for worker in self._serving if worker not in workers]
        await asyncio.gather(*(worker.stop() for worker in workers))
