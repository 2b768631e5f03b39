"""How a caller waits for its calls. This is all that differs between the two clients and the test node."""

import asyncio
import math
import os
from abc import ABC, abstractmethod
from typing import Any

from .._environment import REAL_ENVIRONMENT
from .._hooks import Hook
from .._wire.items import Item
from .calls import Call, CallLimits, Calls, closed_error
from .options import ClientSettings


class Channel(ABC):
    """The coroutines of a blocking client's channel block their thread, and never suspend. Times are milliseconds."""

    environment = REAL_ENVIRONMENT
    limits = CallLimits()
    hooks: tuple[Hook, ...]
    timeout: float
    """The default timeout of a call."""
    deadline = math.inf
    """The default deadline of a call to an actor."""
    poll_timeout = math.inf
    """The default timeout of a wait that polls."""

    async def make(self, call: Call) -> Item:
        """Returns the node's reply."""
        return await self.wait(call, self.begin(call))

    @abstractmethod
    def begin(self, call: Call) -> Any:
        """Starts a call, and returns its future for `wait`."""

    @abstractmethod
    async def wait(self, call: Call, reply: Any) -> Item:
        """Returns the node's reply. The call is abandoned if the wait is interrupted."""

    @abstractmethod
    def cancel(self, call: Call) -> None:
        """Abandons a call. Its `wait` raises `ClosedError`."""

    @abstractmethod
    async def pause(self, delay: float) -> None:
        """Waits between two polls."""

    @abstractmethod
    async def close(self) -> None: ...


class LoopChannel(Channel):
    """Runs the connection on the event loop of its first call."""

    def __init__(self, settings: ClientSettings) -> None:
        self.hooks = settings.hooks
        self.limits = settings.limits
        self.timeout = settings.timeout
        self.deadline = settings.deadline
        self._settings = settings
        self._calls: Calls | None = None
        self._owner: object = None
        self._is_closed = False

    def begin(self, call: Call) -> asyncio.Future[Item]:
        calls = self._own_calls()
        reply: asyncio.Future[Item] = asyncio.get_running_loop().create_future()
        calls.start(call, reply)
        return reply

    async def wait(self, call: Call, reply: asyncio.Future[Item]) -> Item:
        try:
            return await reply
        except asyncio.CancelledError:
            if self._calls:
                self._calls.abandon(call)
            raise

    def cancel(self, call: Call) -> None:
        if not self._is_closed:
            self._own_calls().cancel(call)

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
