"""The long polls behind watches and readers, and the iterators around them."""

import math
from abc import ABC, abstractmethod
from typing import Any, Generic, Self, TypeVar

from .._wire.items import Item
from ..errors import CallTimeoutError, ClosedError, PosthornError
from .blocking import complete
from .calls import Call
from .options import timeout_of
from .requests import Requests

T = TypeVar("T", covariant=True)


class AsyncPolls(ABC, Generic[T]):
    """It has an open call only while its consumer waits, so an abandoned one needs no clean-up."""

    def __init__(self, requests: Requests, item: Item, cursor: str | None = None) -> None:
        self._requests = requests
        self._item = item
        self._after = cursor
        self._call: Call | None = None
        self._is_closed = False

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> T:
        if self._call is not None:
            raise RuntimeError("another task or thread already waits for this iterator: give each one its own")
        now = self._requests.channel.environment.now
        ends_at = now() + timeout_of(self._requests.options.get("timeout"))
        while not self._is_closed:
            if found := self._take():
                return found[0]
            await self._poll(max(ends_at - now(), 1) if math.isfinite(ends_at) else math.inf)
        raise StopAsyncIteration

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        self._close()

    async def aclose(self) -> None:
        """Ends the iteration, also for a task that is waiting."""
        self._close()

    @abstractmethod
    def _take(self) -> tuple[T] | None:
        """Returns the next element if it has arrived. After the last one, it sets `_is_closed`."""

    @abstractmethod
    def _receive(self, reply: Item) -> None:
        """Stores the elements of a reply, and sets `_after`."""

    def _close(self) -> None:
        self._is_closed = True
        if call := self._call:
            self._requests.channel.cancel(call)

    async def _poll(self, timeout: float) -> None:
        call = self._call = Call({**self._item, "after": self._after}, "query", timeout)
        try:
            # Another thread may have closed the iterator without seeing this call.
            if not self._is_closed:
                self._receive(await self._requests.poll(call))
        except CallTimeoutError:
            raise
        except PosthornError as error:
            was_closed, self._is_closed = self._is_closed, True
            if not (was_closed and isinstance(error, ClosedError)):
                raise
        finally:
            self._call = None


class Polls(Generic[T]):
    """The blocking form of `AsyncPolls`."""

    def __init__(self, twin: AsyncPolls[T]) -> None:
        self._twin = twin

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> T:
        try:
            return complete(self._twin.__anext__())
        except StopAsyncIteration:
            raise StopIteration from None

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: Any) -> None:
        self.close()

    def close(self) -> None:
        """Ends the iteration, also for a thread that is waiting."""
        self._twin._close()
