"""The iterators over the events of an output."""

from collections import deque
from dataclasses import dataclass
from typing import Any, Generic, TypeAlias, TypeVar

from .._arguments import check_string
from .._codec import dump_json
from .._codec.trailer import TRAILER
from .._output import Output, output_of
from .._wire.items import Item
from ..errors import RejectedError
from .actor_lines import exact_json, parse_exactly
from .polls import AsyncPolls, Polls
from .requests import Requests, body_of

T = TypeVar("T", covariant=True)


@dataclass(frozen=True)
class OutputValue(Generic[T]):
    """A value of an output.

    Attributes:
        attempt: Identifies the attempt that has written it. It is 0 for a turn and for `w.write`.
        cursor: A reader that gets this as `after` continues with the next event.
    """

    value: T
    attempt: int
    cursor: str


@dataclass(frozen=True)
class OutputRetract:
    """An attempt has not succeeded. Remove all values with this `attempt`."""

    attempt: int
    cursor: str


@dataclass(frozen=True)
class OutputReset:
    """The output no longer continues at the reader's cursor. Remove all values. The oldest kept one follows."""

    cursor: str


OutputEvent: TypeAlias = OutputValue[T] | OutputRetract | OutputReset


class AsyncOutputReader(AsyncPolls[OutputEvent[T]]):
    """`OutputReader` for asyncio."""

    def __init__(self, requests: Requests, to: str, output: Output[Any] | str, after: str | None) -> None:
        self._output = output_of(output)
        self._cursor = None if after is None else check_string(after, "the cursor") or None
        super().__init__(requests, {"do": "read", "to": to, "output": self._output.name}, self._cursor)
        self._events: deque[Item] = deque()

    def __repr__(self) -> str:
        return f"<AsyncOutputReader '{self._output.name}' of {self._item['to']}>"

    @property
    def cursor(self) -> str | None:
        """The cursor of the last event. Pass it as `after` to continue in another reader."""
        return self._cursor

    def _take(self) -> tuple[OutputEvent[T]] | None:
        while self._events:
            event = self._events.popleft()
            if event["type"] == "end":
                self._end(event["state"])
                break
            cursor = self._cursor = event["cursor"]
            match event["type"]:
                case "value":
                    value = self._output._decode((exact_json(event["value"]) + event.get("trailer", "")).encode())
                    return (OutputValue(value, event["attempt"], cursor),)
                case "retract":
                    return (OutputRetract(event["attempt"], cursor),)
                case "reset":
                    return (OutputReset(cursor),)
        return None

    def _receive(self, reply: Item) -> None:
        # The trailer of a value ends its event, and becomes a field of it. No string in JSON has a raw tab.
        body = TRAILER.sub(lambda found: b',"trailer":' + dump_json(found[0].decode()), body_of(reply) or b"[]")
        self._events += parse_exactly(body.decode())
        if self._events:
            self._after = self._events[-1]["cursor"]

    def _end(self, state: str) -> None:
        self._is_closed = True
        if state != "completed":
            outcome = "has failed" if state == "failed" else f"was {state}"
            raise RejectedError(f"the run '{self._item['to']}' {outcome}")


class OutputReader(Polls[OutputEvent[T]]):
    """Yields the committed events of an output in order, without a gap or a duplicate. It needs no worker.

    It ends when its run has completed, and raises `RejectedError` after the last event if the run ends in another way.
    The output of an actor has no end. The reader resumes after a reconnect.

    A wait has no time limit unless `with_options` has set a `timeout`. After a `CallTimeoutError`, it can be repeated.
    """

    _twin: AsyncOutputReader[T]

    def __repr__(self) -> str:
        return repr(self._twin).replace("Async", "", 1)

    @property
    def cursor(self) -> str | None:
        """The cursor of the last event. Pass it as `after` to continue in another reader."""
        return self._twin.cursor
