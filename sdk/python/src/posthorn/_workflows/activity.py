"""The definition of a named activity."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from functools import partial
from typing import Any, Generic, ParamSpec, Protocol, TypedDict, TypeVar, Unpack, cast, overload

from .._duration import Duration
from .._kind import manifest_options
from .._reasons import reason_of
from .._scope import current_scope
from .._wire.items import body_at
from .._worker.task import Task
from ..errors import DecodeError, PosthornError, Reject
from .attempts.attempt import run_attempt
from .attempts.call_slots import CallSlots
from .data.plain_data import Arguments
from .function_kind import FunctionKind, check_name
from .functions.call import Call

P = ParamSpec("P")
R = TypeVar("R")
R_co = TypeVar("R_co", covariant=True)


class ActivityOptions(TypedDict, total=False):
    """The options of an activity. A workflow can override the first five for one call.

    Attributes:
        attempts: The most attempts of one call. Default: 101.
        retry_min: The delay after the first failure. It doubles with each further one. Default: 5 ms.
        retry_max: The longest delay. Default: 10 minutes.
        timeout: An attempt fails after this time. Default: no limit.
        heartbeat_timeout: An attempt fails if it sends no heartbeat for this long. Default: no limit.
        concurrency: The most calls that one worker runs at once. Default: its `concurrent_steps`.
        dead_letter_exchange: The exchange for dead letters. By default, they go to the queue `KIND.dead`.
    """

    attempts: int
    retry_min: Duration
    retry_max: Duration
    timeout: Duration
    heartbeat_timeout: Duration
    concurrency: int
    dead_letter_exchange: str


class Activity(FunctionKind, Generic[P, R_co]):
    """A function with a name in the cluster, which `posthorn.activity` makes. Calling it runs it directly."""

    def __init__(
        self, name: str, function: Callable[P, R_co], options: ActivityOptions, *, is_remote: bool = False
    ) -> None:
        super().__init__(name, function, "call", 0, is_remote)
        self._function = function
        self._options = manifest_options(name, options, ActivityOptions)

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> R_co:
        if self.is_remote or ((scope := current_scope()) and scope.of == "workflow"):
            raise TypeError(f"the activity '{self.name}' cannot be called directly here: use `w.activity`")
        return self._function(*args, **kwargs)

    def manifest(self) -> dict[str, Any]:
        messages = {"call": self.signature.form()}
        return {"name": self.name, "type": "activity", "format": "json", "messages": messages, "options": self._options}

    async def run(self, task: Task) -> None:
        item = task.item
        if item["do"] != "call":
            raise PosthornError(f"an activity cannot run a task '{item['do']}'")
        try:
            args, kwargs = self.signature.decode(body_at(item, item.get("body")), "message", item.get("contentType"))
        except (DecodeError, Reject) as error:
            task.result({"verdict": "rejected", "reason": reason_of(error)})
        else:
            call = Call(self.name, self._function, Arguments(args, kwargs), self.signature.result)
            attempt = partial(run_attempt, task, call, "the call")
            # On a test node, another worker replaces a lost one.
            if (limit := self._options.get("concurrency")) and task.host.environment.is_real_time:
                await task.host.shared(CallSlots).run(task, self.name, limit, attempt)
            else:
                await attempt()


class _Decorator(Protocol):
    # With `Any` in the coroutine's type, mypy could not choose an overload of `w.activity`.
    @overload
    def __call__(self, function: Callable[P, Coroutine[Any, Any, R]], /) -> Activity[P, Coroutine[object, None, R]]: ...
    @overload
    def __call__(self, function: Callable[P, R], /) -> Activity[P, R]: ...


def activity(name: str, /, **options: Unpack[ActivityOptions]) -> _Decorator:
    """Defines a function that workflows of any service or language can call. It may do I/O, and is retried.

    Example:
        @posthorn.activity("mail", attempts=5)
        def mail(to: str) -> str:
            return mailer.send(to, idempotency_key=posthorn.attempt().key)
    """
    check_name(name, "activity")
    return cast(_Decorator, lambda function: Activity(name, function, options))


def remote_activity(name: str, /) -> _Decorator:
    """Declares an activity of another program by its signature. A workflow can call it, but it cannot be served."""
    check_name(name, "remote_activity")
    return cast(_Decorator, lambda function: Activity(name, function, {}, is_remote=True))
