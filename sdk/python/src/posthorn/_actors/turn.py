"""What a handler can do besides changing its state."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any, Concatenate, Final, ParamSpec, TypeVar, overload

from .._arguments import check_integer, check_string
from .._codec import ANY
from .._duration import Duration, date_of, datetime_of, delay_of, milliseconds, time_limit
from .._kind import Message, message_json, publication
from .._output import Output
from .._reasons import encode_reason
from .._user import User
from .._wire.items import body_at
from .._workflows.activity import Activity
from .._workflows.messages import Signal
from .._workflows.steps.steps import message_entry
from ..errors import detail_of
from .answer import ask_id
from .recorder import Recorder, current_recorder

P = ParamSpec("P")
T = TypeVar("T")


# A class that derives from `Any` matches each return hint, and causes no warning about returning `Any`.
class _Later(Any):  # type: ignore[misc]
    pass


LATER: Final = _Later()
"""A handler returns this after `defer` or `stash`, in place of the reply that its return hint promises."""


@dataclass(frozen=True)
class Envelope:
    """How a message was published. `content_type` is empty if the sender gave none, and `body` is as it was sent."""

    type: str
    content_type: str
    exchange: str | None
    routing_key: str | None
    headers: Mapping[str, Any]
    traceparent: str | None
    body: bytes


class TurnSender:
    """Sends messages from a turn with the same options."""

    def __init__(self, recorder: Recorder, delay: int | None) -> None:
        self._recorder = recorder
        self._delay = delay

    @overload
    def send(self, activity: Activity[P, Any], /, *args: P.args, **kwargs: P.kwargs) -> None: ...
    @overload
    def send(
        self, handler: Callable[Concatenate[Any, P], object], id: str, /, *args: P.args, **kwargs: P.kwargs
    ) -> None: ...
    @overload
    def send(self, run: str, signal: Signal[None], /) -> None: ...
    @overload
    def send(self, run: str, signal: Signal[T], value: T, /) -> None: ...
    @overload
    def send(self, to: str, type: str, message: object = None, /) -> None: ...
    def send(self, target: object, /, *args: Any, **kwargs: Any) -> None:
        """Sends a message to an actor, an activity or a queue, or starts or signals a run.

        Example:
            turn.send(Stock.add, "lamp", count=1)
            turn.send(order, "7", sku="lamp")
            turn.send("order/7", approve, Approval(by="anna"))
            turn.send("audit", "sold", {"sku": "lamp"})
        """
        entry, _ = message_entry("send", target, args, kwargs)
        self._recorder.record("send", entry.body, to=entry.name, type=entry.type, delay=self._delay)


class Turn(TurnSender):
    """One call of a handler. Its state and effects are committed together when it returns, and discarded if it raises.

    The methods copy their arguments. They raise `RuntimeError` in a query, and after the turn has ended.
    """

    def __init__(self, recorder: Recorder) -> None:
        super().__init__(recorder, None)
        self._item = recorder.task.item

    @property
    def id(self) -> str:
        """The actor's id."""
        return self.name.partition("/")[2]

    @property
    def name(self) -> str:
        """The actor's name, `kind/id`."""
        return str(self._item["actor"])

    @property
    def user(self) -> User | None:
        """The caller, if the message came from a client of an SDK or over HTTP. The turn's sends do not inherit it."""
        return self._recorder.read_user()

    @property
    def now(self) -> datetime:
        """The node's time at the start of this turn, in UTC."""
        return datetime_of(self._recorder.task.now(self._recorder.started_at))

    @property
    def attempts(self) -> int:
        """How often this message has failed before."""
        return int(self._recorder.message.get("attempts", 0))

    @property
    def is_aborted(self) -> bool:
        """Whether the result can no longer count, as after a timeout. An `async def` handler is then cancelled."""
        return self._recorder.task.is_aborted

    @property
    def envelope(self) -> Envelope:
        """How the message was published."""
        message = self._recorder.message
        return Envelope(
            type=message["type"],
            content_type=message.get("contentType", "application/json"),
            exchange=message.get("exchange"),
            routing_key=message.get("routingKey"),
            headers=message.get("headers", {}),
            traceparent=message.get("traceparent"),
            body=body_at(self._item, message.get("body")) or b"",
        )

    def with_options(self, *, delay: Duration | None = None) -> TurnSender:
        """Returns an object whose `send` delivers its message after this delay. The wait is durable.

        Example:
            turn.with_options(delay=timedelta(hours=1)).send(Stock.add, "lamp", count=1)
        """
        return TurnSender(self._recorder, delay_of(delay))

    def ask(self, message: Message, id: str, /, *, timeout: Duration, on_reply: Callable[..., object]) -> str:
        """Sends a request to the actor `id`, and returns the id of the request. Its outcome is a later turn.

        Args:
            message: The request.
            id: The id of the receiver.
            timeout: The outcome is a `CallTimeoutError` after this time.
            on_reply: A method of this actor with the decorator `posthorn.on_reply`.

        Example:
            turn.ask(posthorn.message(Stock.take, count=1), "lamp", timeout=5, on_reply=self.taken)
        """
        recorder = self._recorder
        if not isinstance(message, Message) or message.kind is None or timeout is None:
            raise TypeError("an ask needs a timeout and a message such as posthorn.message(Stock.take, count=1)")
        ask = ask_id(self._item["askPrefix"], recorder.task.next_number(), recorder.kind.reply_name(on_reply))
        to = message.kind.address(id)
        recorder.record("ask", message.body, to=to, type=message.type, within=time_limit(timeout), id=ask)
        return ask

    def publish(self, exchange: str, routing_key: str, message: object, *, type: str | None = None) -> None:
        """Publishes JSON to an exchange, for consumers in any protocol."""
        self._recorder.record("publish", message_json(message), **publication(exchange, routing_key, type))

    def write(self, output: Output[T], value: T, /) -> None:
        """Appends a value of up to 256 KiB to an output of this actor. Readers get it when the turn is committed."""
        self._recorder.record("write", self._recorder.kind.outputs.encode(output, value), output=output.name)

    def defer(self) -> str:
        """Lets the caller wait for `reply` in a later turn, and returns its address.

        Example:
            self.waiting.append(turn.defer())
            return posthorn.LATER
        """
        self._recorder.record("defer")
        return str(self._recorder.message.get("caller", ""))

    def reply(self, caller: str, value: object = None) -> None:
        """Replies to a deferred caller, which may have gone."""
        if check_string(caller, "the caller"):
            self._recorder.record("reply", ANY.encode_result(value, "reply"), caller=caller)

    def reply_error(self, caller: str, reason: str, *, code: str | None = None, data: object = None) -> None:
        """Fails the call of a deferred caller. `code` and `data` are as in `Reject`."""
        if check_string(caller, "the caller"):
            self._recorder.record("reply", caller=caller, error=encode_reason(str(reason), detail_of(code, data)))

    def remind(
        self,
        name: str,
        message: Message,
        *,
        after: Duration | None = None,
        at: datetime | None = None,
        every: Duration | None = None,
        cron: str | None = None,
    ) -> None:
        """Sets a durable reminder, which replaces one of the same name.

        Args:
            name: The name of the reminder.
            message: The message that this actor then gets.
            after: The delay.
            at: The instant, in place of `after`.
            every: The period. It is also the default of `after`.
            cron: A schedule in UTC, such as `"30 3 * * 1-5"`, in place of all the above.

        Example:
            turn.remind("abandoned", posthorn.message(Cart.expire), after=timedelta(days=7))
        """
        if after is None and at is None:
            after = every
        if [after, at, cron].count(None) != 2:
            raise TypeError("a reminder needs one of 'after', 'at', 'every' and 'cron'")
        date = None if at is None else max(date_of(at), 0)
        schedule = None if cron is None else check_string(cron, "'cron'")
        self._later("remind", name, message, every, after=milliseconds(after), at=date, cron=schedule)

    def cancel_reminder(self, name: str) -> None:
        """Removes a reminder, if it exists."""
        self._recorder.record("cancelReminder", name=check_string(name, "the name"))

    def timer(
        self, name: str, message: Message, *, after: Duration | None = None, every: Duration | None = None
    ) -> None:
        """Like `remind`, but costs no write, and is lost when the node restarts."""
        if (after is None) == (every is None):
            raise TypeError("a timer needs either 'after' or 'every'")
        self._later("timer", name, message, every, after=milliseconds(after))

    def cancel_timer(self, name: str) -> None:
        """Removes a timer, if it exists."""
        self._recorder.record("cancelTimer", name=check_string(name, "the name"))

    def stash(self) -> None:
        """Postpones this message until `unstash`. Its caller keeps waiting, so return `posthorn.LATER`."""
        self._recorder.record("stash")

    def unstash(self) -> None:
        """Delivers the stashed messages again, in order and before newer ones."""
        self._recorder.record("unstash")

    def forget(self) -> None:
        """Erases the actor's state, maps, outputs, reminders, earlier replies and dead letters.

        This turn's reply and messages are still sent.
        """
        self._recorder.forget()

    def key(self) -> str:
        """Returns an idempotency key that is the same in every attempt at this message.

        Call it before an effect on another system: it also waits until all earlier turns are durable.
        """
        return self._recorder.wait(self.akey())

    async def akey(self) -> str:
        """Like `key`, for `async def` handlers."""
        if self._recorder.of == "query":
            raise RuntimeError("a query has no idempotency key")
        return str((await self._recorder.read("key"))["key"])

    def _later(self, do: str, name: str, message: Message, every: Duration | None, **when: object) -> None:
        kind = self._recorder.kind
        is_own = isinstance(message, Message) and (message.kind or kind).name == kind.name
        if not is_own or message.type not in kind.messages:
            raise TypeError(f"reminders and timers go to the actor itself: pass a posthorn.message for '{kind.name}'")
        if every is not None:
            when["every"] = check_integer(milliseconds(every), "'every' in milliseconds")
        self._recorder.record(do, message.body, name=check_string(name, "the name"), type=message.type, **when)


def turn() -> Turn:
    """Returns the turn or query that is running.

    Raises:
        RuntimeError: No handler of an actor is running.
    """
    return Turn(current_recorder("posthorn.turn()"))
