"""How a caller waits for its calls. This is all that differs between the two clients and the test node."""

import asyncio
import math
import os
from abc import ABC, abstractmethod

from .._environment import REAL_ENVIRONMENT
from .._hooks import Hook
from .._strict import Strictness
from .._wire.items import Item
from .calls import Call, Calls, closed_error
from .options import ClientSettings


class Channel(ABC):
    """The coroutines of a blocking client's channel block their thread, and never suspend. Times are milliseconds."""

    environment = REAL_ENVIRONMENT
    strictness: Strictness | None
    hooks: tuple[Hook, ...]
    timeout: float
    """The default timeout of a call."""
    deadline = math.inf
    """The default deadline of a call to an actor."""
    poll_timeout = math.inf
    """The default timeout of a wait that polls."""

    @abstractmethod
    async def make(self, call: Call) -> Item:
        """Returns the node's reply."""

    @abstractmethod
    async def pause(self, delay: float) -> None:
        """Waits between two polls."""

    @abstractmethod
    async def close(self) -> None: ...


class LoopChannel(Channel):
    """Runs the connection on the event loop of its first call."""

    def __init__(self, settings: ClientSettings) -> None:
        self.strictness = settings.strictness
        self.hooks = settings.hooks
        self.timeout = settings.timeout
        self.deadline = settings.deadline
        self._settings = settings
        self._calls: Calls | None = None
        self._owner: object = None
        self._is_closed = False

    async def make(self, call: Call) -> Item:
        calls = self._own_calls()
        reply: asyncio.Future[Item] = asyncio.get_running_loop().create_future()
        calls.start(call, reply)
        try:
            return await reply
        except asyncio.CancelledError:
            calls.abandon(call)
            raise

    async def pause(self, delay: float) -> None:
        await asyncio.sleep(delay / 1000)

    async def close(self) -> None:
        if not self._is_closed:
            calls = self._own_calls()
            self._is_closed = True
            await calls.close()

    def _own_calls(self) -> Calls:
        if self._is_closed:
            raise closed_error()
        loop = asyncio.get_running_loop()
        if self._calls is None:
            self._calls, self._owner = self._settings.new_calls(loop), (loop, os.getpid())
        elif self._owner != (loop, os.getpid()):
            raise RuntimeError("this AsyncClient belongs to another event loop or process: create one for each")
        return self._calls
