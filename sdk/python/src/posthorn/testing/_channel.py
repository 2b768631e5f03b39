"""The channel of a test node. Its calls time out and are repeated in virtual time."""

import copy
from concurrent.futures import Future
from contextlib import suppress
from typing import Self

from .._arguments import check_strict
from .._client.calls import Call, Calls
from .._client.channel import Channel
from .._client.options import timeout_of
from .._hooks import check_hooks
from .._wire.items import Item
from ..errors import CallTimeoutError, ClosedError
from ._network import Network
from ._options import TestOptions, worker_options
from ._pipe import PipeTransport
from ._server import SimulationError
from ._workers import Workers


class SimulatedChannel(Channel):
    def __init__(self, options: TestOptions) -> None:
        check_strict(options.get("strict"))
        self.hooks = check_hooks(options.get("hooks", ()))
        self.timeout = timeout_of(options.get("timeout", 60))
        self.network = Network(options)
        self.simulation = self.network.simulation
        self.environment = self.network.environment
        self.poll_timeout = self.simulation.wait_max
        self.pipe = PipeTransport(self.network)
        self.workers = Workers(self.network, worker_options(options))
        self._calls = self._calls_on(self.pipe)
        self._user: str | None = None

    def as_user(self, user: str) -> Self:
        """Returns a channel on the same connection, whose calls name this user."""
        other = copy.copy(self)
        other._user = user
        return other

    def with_token(self, token: str) -> Self:
        """Returns a channel with a connection of its own."""
        other = copy.copy(self)
        other._calls, other._user = self._calls_on(PipeTransport(self.network, token)), None
        return other

    def begin(self, call: Call) -> Future[Item]:
        if self._user is not None and call.item.get("do") in ("request", "send", "watch"):
            call.item["user"] = self._user
        reply: Future[Item] = Future()
        with self.simulation.exclusive():
            self._calls.start(call, reply)
        return reply

    async def wait(self, call: Call, reply: Future[Item]) -> Item:
        try:
            item = await self._reply_to(call, reply)
        except CallTimeoutError as error:
            item = {"error": "timeout", "text": str(error)}
        if item.get("error") != "timeout":
            return item
        problems = [f"{one.kind} at {one.path}: {one.reason}" for one in await self.network.problems()]
        raise CallTimeoutError("\n".join([item["text"], *problems]))

    def cancel(self, call: Call) -> None:
        with suppress(ClosedError, SimulationError), self.simulation.exclusive():
            self._calls.cancel(call)

    async def pause(self, delay: float) -> None:
        await self.simulation.sleep(delay)

    async def close(self) -> None:
        self.simulation.close(self.workers.close)

    def _calls_on(self, pipe: PipeTransport) -> Calls:
        return Calls(lambda: pipe, self.limits, self.environment, self.simulation.clock.after)

    async def _reply_to(self, call: Call, reply: Future[Item]) -> Item:
        with self.simulation.exclusive():
            try:
                return await self.simulation.wait(reply)
            finally:
                self._calls.abandon(call)
