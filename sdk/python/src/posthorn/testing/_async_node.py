"""The methods of a test node, as coroutines."""

import copy
import itertools
from collections.abc import Callable, Coroutine, Iterable, Mapping
from concurrent.futures import Future
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Self, TypeVar, Unpack, get_args

from .._actors.actor_kind import ActorKind
from .._arguments import check_string
from .._client.actor_import import ImportOptions, ImportReport
from .._client.actor_lines import LineSource
from .._client.async_client import ChannelClient
from .._client.output_reader import OutputReset, OutputRetract, OutputValue
from .._client.requests import Requests, json_of
from .._client.targets import AnyWorkflow, kind_name
from .._codec import plain_json
from .._duration import Duration, milliseconds
from .._kind import kind_of
from .._output import Output
from .._user import Via
from .._wire.items import Item, body_at
from ..errors import CallTimeoutError, InvalidError, NotFoundError, RejectedError
from ._channel import SimulatedChannel
from ._network import Problem

T = TypeVar("T")

_READ_SECONDS = 0.1


@dataclass(frozen=True)
class TakenMessage:
    """A message from a queue. Its `body` is plain JSON."""

    exchange: str
    routing_key: str
    type: str
    headers: dict[str, Any]
    body: Any


class AsyncTestNode(ChannelClient):
    """The type of `TestNode.aio`. It serves `async def` mocks, and code that expects an `AsyncClient`."""

    def __init__(self, channel: SimulatedChannel) -> None:
        super().__init__(channel)
        self._channel = channel
        self._simulation = channel.simulation
        self._listeners = itertools.count(1)

    def as_user(self, subject: str, *, claims: Mapping[str, Any] | None = None, via: Via = "token") -> Self:
        """Returns the same node, whose calls come from this user. It checks no rules. A token's issuer is `guest`."""
        if via not in get_args(Via):
            raise ValueError(f"'via' must be one of {', '.join(get_args(Via))}, but is {via!r}")
        if claims is not None and via != "token":
            raise TypeError("only the holder of a call token has claims")
        if not check_string(subject, "the subject") or (via == "local" and subject.startswith("{")):
            raise ValueError(f"{subject!r} cannot be the name of a user")
        user = {"subject": subject, "via": via}
        of_token = {"issuer": "guest", "claims": {**(claims or {})}} if via == "token" else {}
        text = subject if via == "local" else plain_json({**user, **of_token}, "claims").decode()
        return self._on(self._channel.as_user(text))

    def with_token(self, token: str) -> Self:
        """Returns the same node, whose calls use a login with this call token. The node checks the token's rules."""
        return self._on(self._channel.with_token(check_string(token, "the token")))

    async def advance(self, time: Duration) -> None:
        """Lets virtual time pass. What falls due meanwhile happens in order."""
        await self._simulation.sleep(milliseconds(time))

    async def sleep(self, time: Duration) -> None:
        """Makes a mock take virtual time. An abort cancels an `async def`, and raises `AbortedError` in a `def`."""
        await self._simulation.sleep(milliseconds(time), ends_at_abort=self._simulation.lockstep.is_in_thread())

    async def wait_for(self, future: Future[T]) -> T:
        """Keeps the node running while a mock waits for the test, or the test for a mock."""
        if not isinstance(future, Future):
            raise TypeError(f"wait_for needs a concurrent.futures.Future, not {future!r}")
        return await self._simulation.wait(future)

    async def crash(self, node: int = 1, *, down_for: Duration = 0) -> None:
        """Ends a node like `kill -9`, and starts it again when `down_for` has passed."""
        await self._inject("crash", node, down_for)

    async def restart(self, node: int = 1, *, down_for: Duration = 0) -> None:
        """Stops a node in order, and starts it again when `down_for` has passed."""
        await self._inject("stop", node, down_for)

    async def pause(self, node: int, *, down_for: Duration) -> None:
        """Freezes a node of a cluster. Its workers move to another."""
        await self._inject("pause", node, down_for)

    async def isolate(self, node: int, *, down_for: Duration) -> None:
        """Cuts a node off from the rest of its cluster. Its workers stay with it."""
        with self._simulation.exclusive():
            self._channel.pipe.leave(node)
            await self._inject("isolate", node, down_for)

    async def fail_at(self, point: str, on: int = 1) -> None:
        """Crashes and restarts a standalone node when it reaches a point such as `commit.done` for the `on`th time."""
        with self._simulation.exclusive():
            self._simulation.send({"t": "failAt", "point": point, "on": on})
            await self.advance(0)

    async def kill_worker(self, *, down_for: Duration = 0) -> None:
        """Ends the workers like `kill -9`, and starts them again. A handler that calls this does not go on."""
        await self._on_loop(self._channel.workers.kill, milliseconds(down_for))

    async def stop_worker(self) -> None:
        """Ends the workers like SIGTERM, which may take their `drain_timeout`. Messages then wait."""
        await self._on_loop(self._channel.workers.stop)

    async def start_worker(self) -> None:
        """Starts one more worker with the code that was deployed last."""
        await self._on_loop(self._channel.workers.start)

    async def deploy(self, kinds: Iterable[object], *, release: str | None = None, keep_old: bool = False) -> None:
        """Starts a worker with these definitions as the current release. The others then stop, unless `keep_old`."""
        await self._on_loop(self._channel.workers.deploy, kinds, release, keep_old)

    async def state(self, actor: type[T], id: str) -> T | None:
        """Returns the committed state of an actor, or None if it has none. It needs no worker."""
        kind = kind_of(actor)
        if not isinstance(kind, ActorKind):
            raise TypeError(f"'{kind.name}' is not an actor: use describe() for a run")
        reply = await self._inspect("state", actor=kind.address(id))
        state: T | None = kind.state.parse(body_at(reply, reply["body"])) if "body" in reply else None
        return state

    async def stored_state(self, actor: str) -> Any:
        """Returns the committed state of the actor `KIND/ID` as plain JSON, or None if it has none."""
        return json_of(await self._inspect("state", actor=actor))

    async def written(self, kind: type | AnyWorkflow, id: str, output: Output[T]) -> list[T]:
        """Returns the kept values of an output, without retracted ones. Unless its run has ended, 100 ms pass."""
        values: list[OutputValue[T]] = []
        with suppress(CallTimeoutError, RejectedError):
            async for event in self.with_options(timeout=_READ_SECONDS).read(kind, id, output):
                match event:
                    case OutputValue():
                        values.append(event)
                    case OutputRetract():
                        values = [one for one in values if one.attempt != event.attempt]
                    case OutputReset():
                        values.clear()
        return [one.value for one in values]

    async def import_(self, lines: LineSource, **options: Unpack[ImportOptions]) -> ImportReport:
        """Creates or replaces the actors of an export, and sends them its messages. Overdue reminders fire.

        Raises `InvalidError` if a line is bad. The other lines are then imported.
        """
        defaults: ImportOptions = {"replace": True, "with_messages": True, "overdue": "fire"}
        report = await self.actors.import_(lines, **(defaults | options))
        if not report:
            raise InvalidError(str(report))
        return report

    async def listen(self, exchange: str, pattern: str = "#") -> str:
        """Collects what is published from now on in a new queue, and returns its name for `take`."""
        queue = f"listener-{next(self._listeners)}"
        await self.declare_queue(queue)
        await self._inspect("declare", queue=queue, exchange=exchange, pattern=pattern)
        return queue

    async def take(self, queue: str) -> list[TakenMessage]:
        """Takes all messages of a queue."""
        messages = []
        while "headers" in (one := await self._inspect("take", queue=queue)):
            messages.append(TakenMessage(one["exchange"], one["routingKey"], one["type"], one["headers"], json_of(one)))
        return messages

    async def dead_letters(self, kind: object) -> list[TakenMessage]:
        """Lets 100 ms pass, and takes the dead letters of a kind. The header `x-last-death-text` has the reason."""
        # The first dead letter creates the queue, and arrives a moment later.
        await self.advance(0.1)
        try:
            return await self.take(f"{kind_name(kind)}.dead")
        except NotFoundError:
            return []

    async def declare_queue(self, queue: str) -> None:
        """Declares a durable queue."""
        await self._inspect("declare", queue=queue)

    async def declare_exchange(self, exchange: str, type: str) -> None:
        """Declares an exchange of a type such as `topic`."""
        await self._inspect("declare", exchange=exchange, type=type)

    async def problems(self) -> list[Problem]:
        """Lists the problems of all running nodes."""
        return await self._channel.network.problems()

    async def fingerprint(self) -> str:
        """Returns a hash of all that the nodes have done. The same seed and test give the same one."""
        return str((await self._channel.network.report())["fingerprint"])

    def _on(self, channel: SimulatedChannel) -> Self:
        other = copy.copy(self)
        other._requests = Requests(channel, **self._requests.options)
        return other

    async def _inspect(self, do: str, **fields: str) -> Item:
        # The holder of a call token could not make these calls.
        return await Requests(self._channel, **self._requests.options).make({"do": do, **fields}, "query")

    async def _inject(self, fault: str, node: int, down_for: Duration) -> None:
        with self._simulation.exclusive():
            self._channel.network.inject(fault, node, milliseconds(down_for))
            await self.advance(0)

    async def _on_loop(self, function: Callable[..., Coroutine[Any, Any, None]], *args: object) -> None:
        with self._simulation.exclusive():
            await self._simulation.wait(self._simulation.spawn(function(*args)))
