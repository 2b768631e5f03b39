"""The channel of a test node. Its calls time out and are repeated in virtual time."""

from concurrent.futures import Future

from .._client.calls import Call, CallLimits, Calls
from .._client.channel import Channel
from .._client.options import timeout_of
from .._hooks import check_hooks
from .._strict import own_strictness
from .._wire.items import Item
from ..errors import CallTimeoutError
from ._network import Network
from ._options import TestOptions, worker_options
from ._pipe import PipeTransport
from ._workers import Workers


class SimulatedChannel(Channel):
    def __init__(self, options: TestOptions) -> None:
        self.strictness = own_strictness(options.get("strict"))
        self.hooks = check_hooks(options.get("hooks", ()))
        self.timeout = timeout_of(options.get("timeout", 60))
        self.network = Network(options)
        self.simulation = self.network.simulation
        self.environment = self.network.environment
        self.poll_timeout = self.simulation.wait_max
        self.pipe = PipeTransport(self.network)
        self.workers = Workers(self.network, worker_options(options))
        self._calls = Calls(lambda: self.pipe, CallLimits(), self.environment, self.simulation.clock.after)

    async def make(self, call: Call) -> Item:
        try:
            reply = await self._reply_to(call)
        except CallTimeoutError as error:
            reply = {"error": "timeout", "text": str(error)}
        if reply.get("error") != "timeout":
            return reply
        problems = [f"{one.kind} at {one.path}: {one.reason}" for one in await self.network.problems()]
        raise CallTimeoutError("\n".join([reply["text"], *problems]))

    async def pause(self, delay: float) -> None:
        await self.simulation.sleep(delay)

    async def close(self) -> None:
        self.simulation.close(self.workers.close)

    async def _reply_to(self, call: Call) -> Item:
        reply: Future[Item] = Future()
        with self.simulation.exclusive():
            self._calls.start(call, reply)
            try:
                return await self.simulation.wait(reply)
            finally:
                self._calls.abandon(call)
