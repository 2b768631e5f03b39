"""The options of clients and of single calls."""

import asyncio
import math
from collections.abc import Sequence
from typing import Any, TypedDict, cast

from .._arguments import check_integer, check_options, check_strict, check_string
from .._duration import Duration, delay_of, time_limit
from .._environment import REAL_ENVIRONMENT
from .._hooks import Hook, check_hooks
from .._wire.settings import ConnectionOptions
from .._wire.socket_transport import SocketTransport
from .._workflows.workflow import IdReuse, check_reuse
from .calls import CallLimits, Calls


class ClientOptions(ConnectionOptions, total=False):
    """The options of a client, beside those of its connection. Here, `connect_timeout` is 10 s by default.

    Attributes:
        strict: `True` has no effect, and `False` is an error.
        timeout: The default timeout of a call. `None` sets no limit. Default: 60 s.
        deadline: The default deadline of each `call` that gets a turn of an actor. Default: none.
        open_calls_max: Further calls raise `OverloadedError`. Default: 100,000.
        open_bytes_max: The same for the total size of their messages. Default: 64 MiB.
        hooks: They surround each call to an actor, a run, a queue or an exchange, but no watch or reader. The first is
            the outermost.
    """

    strict: bool
    timeout: Duration | None
    deadline: Duration | None
    open_calls_max: int
    open_bytes_max: int
    hooks: Sequence[Hook]


class CallOptions(TypedDict, total=False):
    """The arguments of `with_options`.

    Attributes:
        timeout: How long to wait, across all reconnects. `None` sets no limit. The message may still be handled later.
        deadline: The actor drops a `call` unless its turn begins within this time, which raises `DroppedError`. Make it
            shorter than `timeout` by the duration of the handler. `None` sets none. Default: that of the client.
        key: An idempotency key. For 7 days, the actor answers repetitions with its first reply.
        traceparent: The W3C trace context that the turn continues.
        reuse: Applies to a start whose id already has a run. Default: the policy of the workflow.
        delay: A send or a signal arrives after this time. After a start, the run's code begins after it.
    """

    timeout: Duration | None
    deadline: Duration | None
    key: str | None
    traceparent: str | None
    reuse: IdReuse | None
    delay: Duration | None


def timeout_of(duration: Duration | None) -> float:
    return math.inf if duration is None else time_limit(duration)


def check_call_options(options: CallOptions) -> None:
    check_options(options, CallOptions.__annotations__, "a call")
    timeout_of(options.get("timeout"))
    timeout_of(options.get("deadline"))
    delay_of(options.get("delay"))
    check_reuse(options.get("reuse"))
    for name in ("key", "traceparent"):
        if (value := options.get(name)) is not None and not check_string(value, f"'{name}'"):
            raise ValueError(f"'{name}' must not be empty")


class ClientSettings:
    """The checked options of a client."""

    def __init__(self, options: ClientOptions) -> None:
        check_options(options, ClientOptions.__annotations__, "a client")
        rest: dict[str, Any] = {"connect_timeout": 10, **options}
        check_strict(rest.pop("strict", None))
        self.hooks = check_hooks(rest.pop("hooks", ()))
        self.timeout = timeout_of(rest.pop("timeout", 60))
        self.deadline = timeout_of(rest.pop("deadline", None))
        self.limits = CallLimits(
            check_integer(rest.pop("open_calls_max", CallLimits.count), "'open_calls_max'"),
            check_integer(rest.pop("open_bytes_max", CallLimits.size), "'open_bytes_max'"),
        )
        self._connection = cast(ConnectionOptions, rest)
        # This reports an invalid URL where the client is created.
        self._new_transport()

    def new_calls(self, loop: asyncio.AbstractEventLoop) -> Calls:
        return Calls(
            self._new_transport,
            self.limits,
            REAL_ENVIRONMENT,
            lambda delay, action: loop.call_later(delay / 1000, action).cancel,
        )

    def _new_transport(self) -> SocketTransport:
        return SocketTransport(self._connection)
