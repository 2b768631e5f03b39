"""The open calls of a client. Each is repeated until it has a reply or its time is over."""

import asyncio
import concurrent.futures
import copy
import math
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Literal, TypeAlias

from .._environment import Environment
from .._wire.items import FEATURES, Item, check_size
from .._wire.transport import Transport
from ..errors import CallTimeoutError, ClosedError, DroppedError, OverloadedError, PosthornError
from .deduplication import Deduplication

Nature: TypeAlias = Literal["query", "idempotent", "change"]
"""What a repeated call does. Only a `change` needs a key or a number to happen once."""

Reply: TypeAlias = asyncio.Future[Item] | concurrent.futures.Future[Item]
After: TypeAlias = Callable[[float, Callable[[], object]], Callable[[], object]]
"""Starts a timer of some milliseconds, and returns the function that cancels it."""

RETRY_DELAY = 100
# The node closes the connection of a token's holder who keeps exceeding its limits.
_OVERLOAD_DELAY = 1000
# A limit that lasts must not look like a lack of news, so a poll fails at this refusal.
_POLL_REFUSALS_MAX = 8
# A run's result is not recorded under a key, and may be lost with a leader. So it is requested again after this time.
_RESULT_PERIOD = 30_000
_TARGET_FIELDS = ("to", "exchange", "kind", "op")


@dataclass(frozen=True)
class CallLimits:
    count: int = 100_000
    size: int = 64 << 20

    def room_for(self, size: int) -> int:
        """Returns how many calls of this size may be open together."""
        return max(min(self.count, self.size // size), 1)


@dataclass(slots=True)
class Call:
    """A call without an item only waits for the connection. Times are milliseconds."""

    item: Item
    nature: Nature = "query"
    timeout: float = math.inf
    deadline: float = math.inf
    reply: Reply | None = field(init=False, default=None)
    """It is None once the caller has stopped waiting."""
    id: int = field(init=False, default=0)
    ends_at: float = field(init=False, default=math.inf)
    """The end of the timeout."""
    begin_by: float = field(init=False, default=math.inf)
    """The end of the deadline."""
    cancel_timer: Callable[[], object] | None = field(init=False, default=None)
    is_sent: bool = field(init=False, default=False)
    was_repeated: bool = field(init=False, default=False)
    """An earlier copy of the call may have reached the actor."""
    last_failure: str | None = field(init=False, default=None)
    is_interrupted: bool = field(init=False, default=False)
    """The call waits to be sent again."""
    is_cancelled: bool = field(init=False, default=False)
    refusal_count: int = field(init=False, default=0)

    @property
    def is_poll(self) -> bool:
        return self.item.get("do") in ("watch", "read")

    @property
    def body(self) -> bytes:
        body: bytes = self.item["b"][0] if "b" in self.item else b""
        return body


class Calls:
    """Belongs to one event loop. It connects at the first call, and again at the first after a final failure."""

    def __init__(
        self, new_transport: Callable[[], Transport], limits: CallLimits, environment: Environment, after: After
    ) -> None:
        self._new_transport = new_transport
        self._limits = limits
        self._environment = environment
        self._after = after
        self._deduplication = Deduplication(environment.uuid().hex)
        self._open: dict[int, Call] = {}
        self._size = 0
        self._last_id = 0
        self._transport: Transport | None = None
        self._welcome: Item | None = None
        self._account: str | None = None
        self._outage: str | None = "no node has answered yet"
        self._is_repetition_due = False
        self._is_closed = False

    def start(self, call: Call, reply: Reply) -> None:
        """Reports every outcome through `reply`."""
        try:
            self._admit(call)
        except Exception as error:
            reply.set_exception(error)
            return
        has_timeout = math.isfinite(call.timeout)
        if call.item.get("key") is not None:
            self._deduplication.mark_keyed(call.item)
        elif call.nature == "change":
            self._deduplication.mark(call.item, has_timeout)
        if has_timeout:
            call.ends_at = self._environment.now() + call.timeout
            call.cancel_timer = self._after(call.timeout, lambda: self._time_out(call))
        if math.isfinite(call.deadline):
            call.begin_by = self._environment.now() + call.deadline
        call.reply = reply
        call.id = self._last_id = self._last_id + 1
        self._open[call.id] = call
        self._size += len(call.body)
        self._send(call)

    def abandon(self, call: Call) -> None:
        """The call is not repeated. It still counts until its reply, since a socket's buffer may hold it."""
        call.reply = None
        if call.cancel_timer:
            call.cancel_timer()
        if call.is_sent and call.is_poll and self._transport:
            # The node would keep a poll open without a time limit. It sends no reply after this.
            self._transport.send({"t": "cancel", "id": call.id})
            call.is_sent = False
        if not call.is_sent and self._open.pop(call.id, None) is not None:
            self._size -= len(call.body)
            self._deduplication.on_ended(call.item)

    def cancel(self, call: Call) -> None:
        """Is like `abandon`, but wakes the caller with a `ClosedError`. It may come before `start`."""
        call.is_cancelled = True
        self._end(call, _cancelled_error())

    async def close(self) -> None:
        transport = self._transport
        self._is_closed = True
        self.lost(closed_error(), True)
        if transport:
            await transport.close()

    def receive(self, item: Item) -> None:
        if item["t"] == "welcome":
            self._on_account(item.get("account"))
            self._welcome, self._outage = item, None
            self._repeat()
        elif item["t"] == "reply" and (call := self._open.get(item["id"])):
            self._on_reply(call, item)
        elif item["t"] == "waiting" and (call := self._open.get(item["id"])):
            call.last_failure = item["text"]
        elif item["t"] == "blocked":
            self._outage = item.get("text")

    def lost(self, error: PosthornError, is_final: bool) -> None:
        self._welcome, self._outage = None, str(error)
        if is_final:
            self._transport = None
        for call in list(self._open.values()):
            self._mark_unsent(call)
            if is_final or call.reply is None:
                # Each caller adds its own traceback.
                self._end(call, copy.copy(error))

    def _on_account(self, account: str | None) -> None:
        """The node deduplicates by user, so it would handle a call again if another user repeated it."""
        previous, self._account = self._account, account
        if previous not in (None, self._account):
            for call in [call for call in self._open.values() if call.item and not call.is_poll]:
                self._end(call, ClosedError("the user has changed at a reconnect; the call may still be handled"))

    def _admit(self, call: Call) -> None:
        if self._is_closed:
            raise closed_error()
        if call.is_cancelled:
            raise _cancelled_error()
        count = len(self._open)
        if count >= self._limits.count or (count and self._size + len(call.body) > self._limits.size):
            raise OverloadedError(f"{count} calls with {self._size} bytes are open: wait for some of them first")
        if self._transport is None:
            self._transport = self._new_transport()
            self._transport.open({"t": "hello", "features": FEATURES}, self)

    def _send(self, call: Call) -> None:
        if self._welcome is None or self._transport is None:
            call.is_interrupted = True
            return
        if not call.item:
            self._end(call, self._welcome)
            return
        try:
            if math.isfinite(call.begin_by):
                call.item["deadline"] = max(math.ceil(call.begin_by - self._environment.now()), 0)
            check_size(call.body, self._welcome["bodyMax"], "the message")
            self._transport.send({"t": "call", "id": call.id, "within": self._within(call), **call.item})
            call.is_sent, call.is_interrupted = True, False
        except PosthornError as error:
            self._end(call, error)

    def _within(self, call: Call) -> int | None:
        if call.item["do"] != "request":
            return None
        left = call.ends_at - self._environment.now()
        if call.nature == "idempotent" and self._environment.is_real_time:
            left = min(left, _RESULT_PERIOD)
        return max(math.ceil(left), 1) if math.isfinite(left) else 0

    def _on_reply(self, call: Call, reply: Item) -> None:
        error = reply.get("error")
        may_wait_again = call.nature == "idempotent" or call.is_poll
        is_early = error == "timeout" and may_wait_again and self._environment.now() < call.ends_at
        # An `OverloadedError` says that the call was not made, which may be wrong for an earlier copy.
        call.refusal_count += error == "overloaded"
        may_postpone = call.refusal_count < _POLL_REFUSALS_MAX if call.is_poll else call.was_repeated
        is_postponed = error == "overloaded" and may_postpone
        if call.reply is None or not (is_early or is_postponed or error == "unavailable"):
            call.is_sent = False
            self._end(call, _outcome(call, reply))
            return
        self._mark_unsent(call)
        call.last_failure = None if is_early else reply.get("text")
        if is_postponed:
            self._after(_OVERLOAD_DELAY * (1 + self._environment.random()), lambda: self._repeat_one(call))
        elif not self._is_repetition_due:
            self._is_repetition_due = True
            self._after(RETRY_DELAY, self._repeat)

    def _repeat(self) -> None:
        self._is_repetition_due = False
        now = self._environment.now()
        for call in [call for call in self._open.values() if not call.is_sent and now < call.ends_at]:
            self._send(call)

    def _repeat_one(self, call: Call) -> None:
        if call.id in self._open and not call.is_sent:
            self._send(call)

    def _mark_unsent(self, call: Call) -> None:
        if call.is_sent:
            self._deduplication.on_repeated(call.item)
            call.was_repeated = True
        call.is_sent, call.is_interrupted = False, True

    def _time_out(self, call: Call) -> None:
        target = next((repr(call.item[name]) for name in _TARGET_FIELDS if name in call.item), "the node")
        text = f"no reply from {target} within {call.timeout / 1000:g} s"
        cause = self._outage or call.last_failure
        self._end(call, CallTimeoutError(f"{text}: {cause}" if cause else text))

    def _end(self, call: Call, outcome: Item | Exception) -> None:
        reply = call.reply
        self.abandon(call)
        if reply is None or reply.done():
            return
        if isinstance(outcome, Exception):
            reply.set_exception(outcome)
        else:
            reply.set_result(outcome)


def closed_error() -> ClosedError:
    return ClosedError("the client is closed")


def _cancelled_error() -> ClosedError:
    return ClosedError("the call was cancelled")


def _outcome(call: Call, reply: Item) -> Item | PosthornError:
    if reply.get("type") == "posthorn.dropped":
        return _dropped_error(call)
    error = reply.get("error")
    if not call.was_repeated or error not in ("forbidden", "invalid", "not_found"):
        return reply
    only_reads = call.nature == "query" or call.item.get("type") == "posthorn.join"
    is_deleted = error == "not_found" and call.item.get("op", "").endswith(".delete")
    return reply if only_reads or is_deleted else _repetition_error(str(reply.get("text", error)))


def _repetition_error(reason: str) -> CallTimeoutError:
    return CallTimeoutError(f"{reason}; the call was sent twice, and the first copy may still be handled")


def _dropped_error(call: Call) -> PosthornError:
    text = f"the call to {call.item['to']!r} had not begun by its deadline"
    if call.was_repeated:
        return _repetition_error(text)
    return DroppedError(f"{text}, so it was dropped and not handled")
