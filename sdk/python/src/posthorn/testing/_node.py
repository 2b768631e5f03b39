"""The blocking test node."""

import copy
from collections.abc import Callable, Iterable, Mapping
from concurrent.futures import Future
from datetime import datetime
from functools import partial
from typing import Any, ParamSpec, Self, TypeVar, Unpack

from .._arguments import check_options
from .._client.blocking import blocking, complete
from .._client.client import Client
from .._client.targets import AnyWorkflow
from .._duration import datetime_of
from .._output import Output
from .._user import Via
from ._async_node import AsyncTestNode
from ._channel import SimulatedChannel
from ._open_call import OpenCall
from ._options import TestOptions

P = ParamSpec("P")
T = TypeVar("T")


class TestNode(Client):
    """The real engine in virtual time, with a worker for these kinds and a client.

    Each method returns when all that needs no time has happened. Time passes only while the test waits in one.

    Example:
        with TestNode([Stock, order], seed=7) as node:
            run = node.start(order, "7", sku="lamp", cents=995)
            node.crash()
            node.advance(timedelta(hours=25))
            assert run.describe().state == "failed"
    """

    __test__ = False
    _twin: AsyncTestNode

    def __init__(self, kinds: Iterable[object], **options: Unpack[TestOptions]) -> None:
        check_options(options, TestOptions.__annotations__, "a test node")
        self._channel = SimulatedChannel(options)
        self._twin = AsyncTestNode(self._channel)
        try:
            self.advance(0)
            for exchange, type in options.get("exchanges", {}).items():
                self.declare_exchange(exchange, type)
            for queue in options.get("queues", ()):
                self.declare_queue(queue)
            self.deploy(kinds, release=options.get("release"))
            self.connect()
        except BaseException:
            self.close()
            raise

    @property
    def aio(self) -> AsyncTestNode:
        """The same node for `async def` mocks, and for code that expects an `AsyncClient`."""
        return self._twin

    @property
    def now(self) -> datetime:
        """The virtual time. It starts in 2030."""
        return datetime_of(self._channel.simulation.clock.now)

    @property
    def fault_points_reached(self) -> int:
        """How often the node has crashed at the point of a `fail_at`."""
        return self._channel.network.fault_points_reached

    def as_user(self, subject: str, *, claims: Mapping[str, Any] | None = None, via: Via = "token") -> Self:
        """Returns the same node, whose calls come from this user. It checks no rules. A token's issuer is `guest`.

        Example:
            node.as_user("anna", claims={"role": "member"}).call(Chat.say, "lobby", text="hello")
        """
        return self._around(self._twin.as_user(subject, claims=claims, via=via))

    def with_token(self, token: str) -> Self:
        """Returns the same node, whose calls use a login with this call token. The node checks the token's rules."""
        return self._around(self._twin.with_token(token))

    def written(self, kind: type | AnyWorkflow, id: str, output: Output[T]) -> list[T]:
        """Returns the kept values of an output, without retracted ones. Unless its run has ended, 100 ms pass."""
        return complete(self._twin.written(kind, id, output))

    def submit(self, function: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> Future[T]:
        """Runs a function beside the test, so that its calls stay open. The future's `result` lets time pass.

        Example:
            reply = node.submit(lambda: node.call(Stock.add, "lamp", count=5))
            node.crash()
            assert reply.result() == 5
        """
        return OpenCall(self._channel.simulation, partial(function, *args, **kwargs))

    def _around(self, twin: AsyncTestNode) -> Self:
        other = copy.copy(self)
        other._twin = twin
        return other

    advance = blocking(AsyncTestNode.advance)
    sleep = blocking(AsyncTestNode.sleep)
    wait_for = blocking(AsyncTestNode.wait_for)
    crash = blocking(AsyncTestNode.crash)
    restart = blocking(AsyncTestNode.restart)
    pause = blocking(AsyncTestNode.pause)
    isolate = blocking(AsyncTestNode.isolate)
    fail_at = blocking(AsyncTestNode.fail_at)
    kill_worker = blocking(AsyncTestNode.kill_worker)
    stop_worker = blocking(AsyncTestNode.stop_worker)
    start_worker = blocking(AsyncTestNode.start_worker)
    deploy = blocking(AsyncTestNode.deploy)
    state = blocking(AsyncTestNode.state)
    stored_state = blocking(AsyncTestNode.stored_state)
    import_ = blocking(AsyncTestNode.import_)
    listen = blocking(AsyncTestNode.listen)
    take = blocking(AsyncTestNode.take)
    dead_letters = blocking(AsyncTestNode.dead_letters)
    declare_queue = blocking(AsyncTestNode.declare_queue)
    declare_exchange = blocking(AsyncTestNode.declare_exchange)
    problems = blocking(AsyncTestNode.problems)
    fingerprint = blocking(AsyncTestNode.fingerprint)
