"""Builds the `call` items of a client, and turns the errors in their replies into exceptions."""

import math
from collections.abc import Container
from dataclasses import dataclass
from typing import Any, Unpack

from .. import errors
from .._codec import ANY, plain_json, without_trailer
from .._duration import delay_of
from .._hooks import Hooked, HookInfo
from .._kind import Message
from .._reasons import error_from
from .._scope import current_scope
from .._wire.items import Item, body_at, without_none
from .calls import Call, Nature
from .channel import Channel
from .options import CallOptions, check_call_options, timeout_of
from .targets import start_message

_ADVICE = {
    "turn": "inside a turn, a client can only query: use send, ask or publish of posthorn.turn()",
    "query": "a query cannot use a client: it may read only its own state and maps",
    "workflow": "workflow code cannot use a client, because it is replayed: use w.call, w.send or w.step",
}
_ERRORS: dict[str, type[errors.PosthornError]] = {
    "conflict": errors.ConflictError,
    "forbidden": errors.ForbiddenError,
    "invalid": errors.InvalidError,
    "not_found": errors.NotFoundError,
    "overloaded": errors.OverloadedError,
    "timeout": errors.CallTimeoutError,
}


class Requests:
    """A channel with the options of `with_options`."""

    def __init__(self, channel: Channel, **options: Unpack[CallOptions]) -> None:
        check_call_options(options)
        self.channel = channel
        self.options = options
        self.timeout = timeout_of(options["timeout"]) if "timeout" in options else channel.timeout

    def with_options(self, **options: Unpack[CallOptions]) -> "Requests":
        return Requests(self.channel, **(self.options | options))

    async def request(self, to: str, message: Message, nature: Nature, *, takes_deadline: bool = False) -> bytes | None:
        """Returns the body of the actor's reply."""
        item = self._item("request", to, message, nature)
        deadline = self._deadline() if takes_deadline else math.inf
        if math.isfinite(deadline):
            item |= {"deadline": deadline, "defaultDeadline": "deadline" not in self.options}
        return body_of(await self.make(item, nature, deadline))

    async def start(self, run: str, input: Message, signal: Message | None) -> bytes | None:
        """Returns the body of the reply to `posthorn.start`, whose own body contains the policy and the delay."""
        delay = delay_of(self.options.get("delay"))
        item = self._item("request", run, start_message(input, self.options.get("reuse"), delay, signal), "change")
        return body_of(await self.with_options(reuse=None, delay=None).make(item, "change"))

    async def send(self, to: str, message: Message, nature: Nature) -> None:
        item = self._item("send", to, message, nature)
        item["delay"] = delay_of(self.options.get("delay"))
        await self.make(item, nature)

    async def control(self, op: str, nature: Nature, /, **arguments: object) -> Any:
        """Runs an operation on schedules, limits, searches, jobs or tokens."""
        return await self.begin_control(op, nature, arguments).json()

    def begin_control(self, op: str, nature: Nature, arguments: dict[str, Any]) -> "OpenControl":
        """Does not wait, so that a blocking client can have several calls open."""
        call = Call({"do": "control", "op": op, "body": 0, "b": [object_of(arguments)]}, nature, self.timeout)
        self._prepare(call.item, nature)
        return OpenControl(self.channel, call, self.channel.begin(call))

    async def poll(self, call: Call) -> Item:
        """Makes one call of a watch or a reader."""
        if (scope := current_scope()) and scope.of == "turn":
            raise RuntimeError("a turn cannot watch or read, because its actor would wait: use a query")
        self._prepare(call.item, call.nature)
        return _checked(call.item, await self.channel.make(call))

    async def stored_state(self, op: str, nature: Nature, /, **arguments: object) -> Any:
        """Runs an operation on the lists or the states of actors."""
        return await self.control(f"actors.{op}", nature, **arguments)

    async def all_pages(self, subject: str) -> list[Any]:
        entries, after = [], ""
        while after is not None:
            page = await self.control(f"{subject}.list", "query", after=after)
            entries += page[subject]
            after = page["next"]
        return entries

    async def make(self, item: Item, nature: Nature, deadline: float = math.inf) -> Item:
        self._prepare(item, nature)
        call = Call(item, nature, self.timeout, deadline)
        if not self.channel.hooks or item["do"] not in ("request", "send", "publish"):
            return _checked(item, await self.channel.make(call))
        receiver, name = item.get("to") or item.get("exchange", ""), item.get("type") or item.get("routingKey", "")
        info = HookInfo("call", receiver, name, 0, item["traceparent"], call.body)
        with Hooked(self.channel.hooks, info):
            check_call_options({"traceparent": info.traceparent})
            item["traceparent"] = info.traceparent
            return _checked(item, await self.channel.make(call))

    def _prepare(self, item: Item, nature: Nature) -> None:
        scope = current_scope()
        if scope and scope.of in _ADVICE and (scope.of, nature) != ("turn", "query"):
            raise RuntimeError(_ADVICE[scope.of])
        self._refuse_unused(item)
        item["traceparent"] = self.options.get("traceparent") or (scope.traceparent if scope else None)
        if scope:
            # The calls of handlers end a backlog, so they pass a memory alarm.
            item["fromWorker"] = True

    def _item(self, verb: str, to: str, message: Message, nature: Nature) -> Item:
        item: Item = {"do": verb, "to": to, "type": message.type, "body": 0, "b": [message.body]}
        if nature != "query":
            item["key"] = self.options.get("key")
        return item

    def _deadline(self) -> float:
        return timeout_of(self.options["deadline"]) if "deadline" in self.options else self.channel.deadline

    def _refuse_unused(self, used: Container[str]) -> None:
        for name in ("deadline", "delay", "key", "reuse"):
            if name not in used and self.options.get(name) is not None:
                raise TypeError(f"the option '{name}' does not apply to this call")


@dataclass(frozen=True)
class OpenControl:
    """A control call that has begun."""

    channel: Channel
    call: Call
    reply: Any

    async def json(self) -> Any:
        return json_of(_checked(self.call.item, await self.channel.wait(self.call, self.reply)))

    def cancel(self) -> None:
        # asyncio would log an exception that no code reads.
        self.reply.add_done_callback(lambda reply: reply.cancelled() or reply.exception())
        self.channel.cancel(self.call)


def _checked(call: Item, reply: Item) -> Item:
    if "error" in reply:
        raise _ERRORS.get(reply["error"], errors.PosthornError)(reply.get("text"))
    if call["do"] in ("request", "watch"):
        match reply.get("type"):
            case "posthorn.error":
                raise error_from(errors.RejectedError, json_of(reply))
            case "posthorn.conflict":
                raise errors.ConflictError("the idempotency key was already used for another message")
    return reply


def body_of(reply: Item) -> bytes | None:
    return None if reply.get("type") == "posthorn.done" else body_at(reply, reply.get("body"))


def object_of(fields: dict[str, Any]) -> bytes:
    """Encodes the fields that are not None."""
    return plain_json(without_none(fields), "arguments")


def json_of(reply: Item) -> Any:
    return ANY.decode(without_trailer(body_at(reply, reply.get("body")) or b""), "reply")
