"""The iterators over the results of a query."""

from collections.abc import Callable
from typing import TypeVar

from .._kind import Message
from .._wire.items import Item
from .polls import AsyncPolls, Polls
from .requests import Requests, body_of

T = TypeVar("T", covariant=True)


class AsyncWatch(AsyncPolls[T]):
    """`Watch` for asyncio."""

    def __init__(self, requests: Requests, to: str, query: Message, decode: Callable[[bytes | None], T]) -> None:
        super().__init__(requests, {"do": "watch", "to": to, "type": query.type, "body": 0, "b": [query.body]})
        self._decode = decode
        self._last: bytes | None = None
        self._has_new_result = False
        self._has_ended = False
        self._is_stale = False

    def __repr__(self) -> str:
        return f"<AsyncWatch '{self._item['type']}' of {self._item['to']}>"

    @property
    def is_stale(self) -> bool:
        """Whether the last result may be out of date, because the node is unreachable or cannot run the query."""
        call = self._call
        return self._is_stale or (call is not None and call.is_interrupted)

    def _take(self) -> tuple[T] | None:
        if self._has_new_result:
            self._has_new_result = False
            return (self._decode(self._last),)
        self._is_closed |= self._has_ended
        return None

    def _receive(self, reply: Item) -> None:
        self._after = reply["cursor"]
        self._is_stale = bool(reply.get("stale"))
        if not self._is_stale:
            # The node may repeat a result after a stale phase, and at the end of a run.
            body = body_of(reply) or b""
            self._has_new_result, self._last = body != self._last, body
            self._has_ended = bool(reply.get("ended"))


class Watch(Polls[T]):
    """Yields the current result of a query, and then each one that differs from the last.

    A slow consumer gets only the newest result. It never gets an uncommitted one, or an older one after a newer one.
    The watch resumes after a reconnect. It raises `RejectedError` and ends if the query fails or rejects.

    A wait has no time limit unless `with_options` has set a `timeout`. After a `CallTimeoutError`, it can be repeated.
    """

    _twin: AsyncWatch[T]

    def __repr__(self) -> str:
        return repr(self._twin).replace("Async", "", 1)

    @property
    def is_stale(self) -> bool:
        """Whether the last result may be out of date, because the node is unreachable or cannot run the query.

        It changes while the consumer waits, so another thread may show it.
        """
        return self._twin.is_stale
