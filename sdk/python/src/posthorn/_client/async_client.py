"""The client for asyncio. The blocking client and the test node run the same code on other channels."""

from __future__ import annotations

import copy
from collections.abc import Callable, Coroutine
from typing import Any, Concatenate, ParamSpec, Self, TypeVar, Unpack, overload

from .._actors.lists import SortKey
from .._arguments import check_integer, check_string
from .._codec import ANY
from .._kind import Message, message_json, name_of, publication
from .._output import Output
from .._workflows.messages import Signal, Update
from .._workflows.workflow import Workflow
from .call_tokens import AsyncTokens
from .calls import Call
from .channel import Channel, LoopChannel
from .jobs import AsyncJobs
from .limits import AsyncLimits
from .lists import ActorCount, ActorPage, AnyList, range_fields
from .options import CallOptions, ClientOptions, ClientSettings
from .output_reader import AsyncOutputReader
from .records import record
from .requests import Requests
from .run import AsyncRun
from .schedules import AsyncSchedules
from .search import ALL_RUNS, RunCount, RunFilter, RunPage, filter_fields
from .stored_actors import AsyncActors
from .targets import (
    AnyWorkflow,
    Target,
    address_of,
    input_of,
    kind_name,
    resolve,
    resolve_query,
    run_target,
)
from .watch import AsyncWatch

P = ParamSpec("P")
R = TypeVar("R")
T = TypeVar("T")


class AsyncClient:
    """Calls actors and workflows from asyncio. It has the methods of `Client`.

    It belongs to the event loop of its first call. Cancelling a call ends the wait, but the message may be handled.

    Example:
        async with posthorn.AsyncClient() as client:
            left = await client.call(Stock.add, "lamp", count=5)
    """

    def __init__(self, **options: Unpack[ClientOptions]) -> None:
        self._requests = Requests(LoopChannel(ClientSettings(options)))

    async def __aenter__(self) -> Self:
        try:
            await self.connect()
        except BaseException:
            await self.close()
            raise
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()

    def with_options(self, **options: Unpack[CallOptions]) -> Self:
        """Returns a client on the same connection whose calls have these options."""
        other = copy.copy(self)
        other._requests = self._requests.with_options(**options)
        return other

    @property
    def actors(self) -> AsyncActors:
        """Reads, edits, exports, imports and migrates stored states."""
        return AsyncActors(self._requests)

    @property
    def jobs(self) -> AsyncJobs:
        """Cancels, terminates, retries or signals all runs that match a filter."""
        return AsyncJobs(self._requests)

    @property
    def limits(self) -> AsyncLimits:
        """Limits the attempts of steps and activities in the whole cluster."""
        return AsyncLimits(self._requests)

    @property
    def schedules(self) -> AsyncSchedules:
        """Starts workflows and sends messages at the times of cron expressions."""
        return AsyncSchedules(self._requests)

    @property
    def tokens(self) -> AsyncTokens:
        """Issues call tokens for the users of an application."""
        return AsyncTokens(self._requests)

    @overload
    async def call(self, workflow: Workflow[P, R], id: str, /, *args: P.args, **kwargs: P.kwargs) -> R: ...
    @overload
    async def call(
        self,
        handler: Callable[Concatenate[Any, P], Coroutine[Any, Any, R]],
        id: str,
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> R: ...
    @overload
    async def call(
        self, handler: Callable[Concatenate[Any, P], R], id: str, /, *args: P.args, **kwargs: P.kwargs
    ) -> R: ...
    @overload
    async def call(self, to: str, type: str, message: object = None, /) -> Any: ...
    async def call(self, first: Any, second: str, /, *args: Any, **kwargs: Any) -> Any:
        """Sends a message, and returns the reply once its turn is durable. For a workflow, that is the run's result.

        Example:
            await client.call(Stock.add, "lamp", count=5)
            await client.call("stock/lamp", "add", {"count": 5})
        """
        target, message = resolve(first, second, args, kwargs)
        body = await self._requests.request(
            target.name, message, target.nature, takes_deadline=target.nature == "change"
        )
        return target.reply.decode(body, "reply")

    @overload
    async def query(
        self,
        handler: Callable[Concatenate[Any, P], Coroutine[Any, Any, R]],
        id: str,
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> R: ...
    @overload
    async def query(
        self, handler: Callable[Concatenate[Any, P], R], id: str, /, *args: P.args, **kwargs: P.kwargs
    ) -> R: ...
    @overload
    async def query(self, to: str, type: str, message: object = None, /) -> Any: ...
    async def query(self, first: Any, second: str, /, *args: Any, **kwargs: Any) -> Any:
        """Is like `call`, but only for a query. It reads an actor without a write, so a turn may use it."""
        target, message = resolve_query(first, second, args, kwargs)
        return target.reply.decode(await self._requests.request(target.name, message, "query"), "reply")

    @overload
    def watch(
        self,
        handler: Callable[Concatenate[Any, P], Coroutine[Any, Any, R]],
        id: str,
        /,
        *args: P.args,
        **kwargs: P.kwargs,
    ) -> AsyncWatch[R]: ...
    @overload
    def watch(
        self, handler: Callable[Concatenate[Any, P], R], id: str, /, *args: P.args, **kwargs: P.kwargs
    ) -> AsyncWatch[R]: ...
    @overload
    def watch(self, to: str, type: str, message: object = None, /) -> AsyncWatch[Any]: ...
    def watch(self, first: Any, second: str, /, *args: Any, **kwargs: Any) -> AsyncWatch[Any]:
        """Returns an iterator over the result of a query, which yields it now and whenever it has changed.

        Example:
            async for lines in client.watch(Chat.recent, "lobby", count=50):
                show(lines)
        """
        target, message = resolve_query(first, second, args, kwargs)
        return AsyncWatch(self._requests, target.name, message, lambda body: target.reply.decode(body, "reply"))

    @overload
    def read(
        self, kind: type | AnyWorkflow, id: str, output: Output[T], /, *, after: str | None = None
    ) -> AsyncOutputReader[T]: ...
    @overload
    def read(
        self, kind: type | AnyWorkflow, id: str, output: str, /, *, after: str | None = None
    ) -> AsyncOutputReader[Any]: ...
    def read(
        self, kind: type | AnyWorkflow, id: str, output: Any, /, *, after: str | None = None
    ) -> AsyncOutputReader[Any]:
        """Returns an iterator over the events of an output: after the cursor `after`, or from the oldest kept value.

        Example:
            async for event in client.read(answer, "7", text):
                match event:
                    case posthorn.OutputValue():
                        append(event.attempt, event.value)
                    case posthorn.OutputRetract():
                        remove(event.attempt)
                    case posthorn.OutputReset():
                        clear()
        """
        return AsyncOutputReader(self._requests, address_of(kind, id), output, after)

    @overload
    async def send(
        self, handler: Callable[Concatenate[Any, P], object], id: str, /, *args: P.args, **kwargs: P.kwargs
    ) -> None: ...
    @overload
    async def send(self, to: str, type: str, message: object = None, /) -> None: ...
    async def send(self, first: Any, second: str, /, *args: Any, **kwargs: Any) -> None:
        """Is like `call`, but returns when the message is durable. A queue may get it twice after a reconnect."""
        target, message = resolve(first, second, args, kwargs)
        await self._requests.send(target.name, message, target.nature)

    @overload
    async def start(self, workflow: Workflow[P, R], id: str, /, *args: P.args, **kwargs: P.kwargs) -> AsyncRun[R]: ...
    @overload
    async def start(self, workflow: str, id: str, input: object = None, /) -> AsyncRun[Any]: ...
    async def start(self, workflow: Any, id: str, /, *args: Any, **kwargs: Any) -> AsyncRun[Any]:
        """Starts a run, and returns when that is durable. If the id has a run, `reuse` decides. It needs no worker."""
        return await self._start(run_target(workflow, id), input_of(workflow, args, kwargs))

    async def signal_with_start(
        self, workflow: Workflow[P, R], id: str, signal: Signal[T], value: T, /, *args: P.args, **kwargs: P.kwargs
    ) -> AsyncRun[R]:
        """Signals a run, and first starts it with the further arguments if there is none. Both happen, or neither."""
        message = Signal.checked(signal).message(value)
        return await self._start(run_target(workflow, id), input_of(workflow, args, kwargs), message)

    async def update_with_start(
        self, workflow: Workflow[P, Any], id: str, update: Update[T, R], value: T, /, *args: P.args, **kwargs: P.kwargs
    ) -> R:
        """Is like `signal_with_start`, but returns the reply to an update. The run stays if its code refuses that."""
        message = Update.checked(update).message(value)
        if self._requests.options.get("delay") is not None:
            raise TypeError("the option 'delay' does not apply to update_with_start, which waits for the run's code")
        body = await self._requests.start(run_target(workflow, id).name, input_of(workflow, args, kwargs), message)
        return update.decode_reply(body)

    @overload
    def run(self, workflow: Workflow[..., R], id: str, /) -> AsyncRun[R]: ...
    @overload
    def run(self, workflow: str, id: str, /) -> AsyncRun[Any]: ...
    def run(self, workflow: AnyWorkflow, id: str, /) -> AsyncRun[Any]:
        """Returns the handle of a run that was started earlier."""
        return AsyncRun(self._requests, run_target(workflow, id))

    async def publish(self, exchange: str, routing_key: str, message: object, *, type: str | None = None) -> None:
        """Publishes JSON to an exchange, and returns when it is durable. It may arrive twice after a reconnect."""
        item = {"do": "publish", **publication(exchange, routing_key, type), "body": 0, "b": [message_json(message)]}
        await self._requests.make(item, "idempotent")

    async def find(
        self,
        kind: type | AnyWorkflow,
        index: Callable[[Any], object] | str | None = None,
        value: str | None = None,
        *,
        count: int = 100,
        after: str | None = None,
    ) -> list[str]:
        """Returns a page of ids after the id `after`: of all actors of a kind, or of those with a value in an index."""
        item = {"do": "find", "kind": kind_name(kind), "count": check_integer(count, "'count'")}
        if index is not None or value is not None:
            item["index"] = check_string(name_of(index, index.__name__) if callable(index) else index, "the index")
            item["value"] = check_string(value, "the value of an index")
        if after:
            item["after"] = address_of(kind, after)
        return [name.partition("/")[2] for name in (await self._requests.make(item, "query"))["names"]]

    async def list(
        self,
        kind: type | str,
        list: AnyList | None = None,
        value: str | None = None,
        *,
        sort_from: SortKey | None = None,
        sort_before: SortKey | None = None,
        descending: bool = False,
        count: int = 100,
        after: str | None = None,
    ) -> ActorPage:
        """Returns a page of the actors with a value in a list or an index, or of all actors by id. It wakes no actor.

        The range includes `sort_from`, and excludes `sort_before`.

        Example:
            page = client.list(Order, Order.of_customer, "anna", descending=True, count=20)
        """
        fields = range_fields(kind, list, value, sort_from, sort_before)
        fields |= {"descending": descending or None, "count": check_integer(count, "'count'"), "after": after}
        return record(ActorPage, await self._requests.stored_state("list", "query", **fields))

    async def search(
        self, workflow: AnyWorkflow, where: RunFilter = ALL_RUNS, *, count: int = 100, after: str | None = None
    ) -> RunPage:
        """Returns a page of runs. The newest start is first, or the newest end if the filter limits the end."""
        fields = filter_fields(workflow, where)
        page = await self._requests.control("runs.search", "query", filter=fields, count=count, after=after)
        return record(RunPage, page)

    @overload
    async def count(self, workflow: AnyWorkflow, where: RunFilter = ALL_RUNS) -> RunCount: ...
    @overload
    async def count(self, kind: type, /) -> ActorCount: ...
    @overload
    async def count(
        self,
        kind: type | str,
        list: AnyList,
        value: str | None = None,
        /,
        *,
        sort_from: SortKey | None = None,
        sort_before: SortKey | None = None,
    ) -> ActorCount: ...
    async def count(
        self,
        workflow: Any,
        where: Any = ALL_RUNS,
        value: str | None = None,
        *,
        sort_from: SortKey | None = None,
        sort_before: SortKey | None = None,
    ) -> RunCount | ActorCount:
        """Counts the runs that `search` would find, or the actors that `list` would. A name alone means a workflow."""
        has_list = isinstance(where, str) or callable(where)
        if isinstance(workflow, type) or (isinstance(workflow, str) and has_list):
            actors = range_fields(workflow, None if where is ALL_RUNS else where, value, sort_from, sort_before)
            return record(ActorCount, await self._requests.stored_state("count", "query", **actors))
        if (value, sort_from, sort_before) != (None, None, None):
            raise TypeError("a value or a range needs a list")
        fields = filter_fields(workflow, where)
        return record(RunCount, await self._requests.control("runs.count", "query", filter=fields))

    async def connect(self) -> None:
        """Waits until the client is connected. Calls do not need this."""
        await self._requests.channel.make(Call({}, "query", self._requests.timeout))

    async def close(self) -> None:
        """Disconnects. Open and later calls raise `ClosedError`."""
        await self._requests.channel.close()

    async def _start(self, run: Target, input: Message, signal: Message | None = None) -> AsyncRun[Any]:
        reply = ANY.decode(await self._requests.start(run.name, input, signal), "reply")
        # The key, the timeout, the delay and the policy belong to the start, and not to the later calls of its handle.
        requests = Requests(self._requests.channel, traceparent=self._requests.options.get("traceparent"))
        return AsyncRun(requests, run, reply["started"])


class ChannelClient(AsyncClient):
    """A client on a given channel."""

    def __init__(self, channel: Channel) -> None:
        self._requests = Requests(channel)
