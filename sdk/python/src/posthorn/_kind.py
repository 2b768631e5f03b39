"""What actors, workflows and activities have in common: kinds, their handlers, and encoded messages."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Concatenate, ParamSpec, TypedDict, TypeVar

from ._arguments import check_options, check_string
from ._codec import BY_NAME, Signature, plain_json
from ._duration import Duration, milliseconds
from ._invalid_values import invalid_value
from ._output import Output

if TYPE_CHECKING:
    from ._worker.task import Task, TaskHost

P = ParamSpec("P")
F = TypeVar("F", bound=Callable[..., Any])

_DURATIONS = {
    "timeout",
    "idle_after",
    "key_retention",
    "retry_min",
    "retry_max",
    "forget_after",
    "retention",
    "heartbeat_timeout",
}


class KindOptions(TypedDict, total=False):
    """The options of actors and workflows.

    Attributes:
        timeout: A turn or query fails after this time. Workflow code must yield within it, and within three
            quarters of the node's `workers.silence_timeout`. Default: 30 s.
        idle_after: An idle actor or a waiting run then leaves the node's memory. Default: 1 minute.
        key_retention: A repeated idempotency key gets its first reply for this long. Default: 7 days.
        max_length: The most messages that may wait for one actor. Default: no limit.
        shard_by: A character. The part of the id before it chooses the shard. Default: the whole id does.
        dead_letter_exchange: The exchange for dead letters. By default, they go to the queue `KIND.dead`.
        outputs: The outputs that the kind's code writes. Default: none.
    """

    timeout: Duration
    idle_after: Duration
    key_retention: Duration
    max_length: int
    shard_by: str
    dead_letter_exchange: str
    outputs: Sequence[Output[Any]]


def manifest_options(name: str, options: Mapping[str, Any], known: type) -> dict[str, Any]:
    """Returns the options of a kind as a manifest has them. `known` is their TypedDict."""
    check_options(options, known.__annotations__, f"the kind '{name}'")
    return {
        option[0] + option.title().replace("_", "")[1:]: milliseconds(value) if option in _DURATIONS else value
        for option, value in options.items()
        if value is not None
    }


class Kind(ABC):
    """A kind as a worker sees it. The user's class or function refers to it by `__posthorn_kind__`."""

    def __init__(self, name: str, module: str, *, is_remote: bool = False) -> None:
        self.name = check_string(name, "the name of a kind")
        self.module = module
        self.is_remote = is_remote

    @abstractmethod
    def manifest(self) -> dict[str, Any]:
        """Returns the kind's entry in the manifest. Raises `TypeError` for a hint that has no form in JSON."""

    @abstractmethod
    async def run(self, task: Task) -> None:
        """Runs a task on the worker's event loop. The worker then ends the task, or fails it after an exception."""

    def start_in_thread(self, task: Task) -> bool:
        """Returns true if a thread runs and ends the task. That costs less than `run`, which is then not called."""
        return False

    def drop_execution(self, host: TaskHost, run: str, grant: str) -> None:
        """Only a workflow keeps executions."""
        return

    def address(self, id: str) -> str:
        if not check_string(id, "the id"):
            raise invalid_value(ValueError(f"the id of a '{self.name}' must not be empty"))
        return self.name + "/" + id


@dataclass(frozen=True, slots=True)
class Message:
    """An encoded message without its receiver. `posthorn.message` makes one."""

    type: str
    body: bytes
    kind: Kind | None = None


@dataclass(frozen=True, slots=True)
class Handler:
    """A handler as its callers see it. The user's function refers to it by `__posthorn_handler__`."""

    kind: Kind
    type: str
    signature: Signature
    is_query: bool = False

    def message(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> Message:
        return Message(self.type, self.signature.encode(args, kwargs, self.kind.is_remote), self.kind)


def kind_of(definition: object) -> Kind:
    # A subclass of an actor's class does not inherit its kind.
    kind = getattr(definition, "__dict__", {}).get("__posthorn_kind__", definition)
    if not isinstance(kind, Kind):
        raise TypeError(f"{definition!r} is not an actor, a workflow or an activity: does it lack its decorator?")
    return kind


def handler_of(function: object) -> Handler:
    handler = getattr(function, "__posthorn_handler__", None)
    if not isinstance(handler, Handler):
        raise TypeError(f"{function!r} is not a handler: pass a public method of an actor's class, such as Stock.add")
    return handler


def message(handler: Callable[Concatenate[Any, P], object], /, *args: P.args, **kwargs: P.kwargs) -> Message:
    """Encodes a message for later, as for a reminder or a compensation.

    Example:
        posthorn.message(Stock.add, count=1)
    """
    return handler_of(handler).message(args, kwargs)


def untyped_message(type: str, value: object = None) -> Message:
    body = b"{}" if value is None else BY_NAME.encode(value, "message")
    return Message(check_string(type, "the type of a message"), body)


def message_json(value: object) -> bytes:
    """Encodes a message for an exchange. A missing one is an empty object."""
    return b"{}" if value is None else plain_json(value, "message")


def publication(exchange: str, routing_key: str, type: str | None) -> dict[str, Any]:
    """Returns the checked fields of a publish."""
    fields = {
        "exchange": check_string(exchange, "the exchange"),
        "routingKey": check_string(routing_key, "the routing key"),
    }
    if type is not None:
        fields["type"] = check_string(type, "the type of a message")
    return fields


def named(name: str, /) -> Callable[[F], F]:
    """Sets the type of a handler's message, which is otherwise the name of the method.

    Example:
        @posthorn.named("Deposit")
        def deposit(self, amount: int) -> None: ...
    """
    check_string(name, "the name of a handler")

    def mark(function: F) -> F:
        if hasattr(function, "__posthorn_handler__"):
            raise TypeError("put @posthorn.named below the decorator that defines the kind")
        vars(function)["__posthorn_name__"] = name
        return function

    return mark


def name_of(function: object, default: str) -> str:
    """Returns the name that `named` has set."""
    return getattr(function, "__posthorn_name__", default)
