"""The decorators that define actors."""

import dataclasses
from collections.abc import Callable, Mapping
from typing import Any, TypeVar, Unpack, dataclass_transform, overload

from .._arguments import check_string
from .._duration import Duration
from .._kind import KindOptions, manifest_options
from .actor_kind import ROLE, SUBSCRIPTIONS
from .actor_task import RunnableActorKind
from .lists import ListEntry
from .state_format import Migration, StateFormat

T = TypeVar("T")
F = TypeVar("F", bound=Callable[..., Any])
IndexFunction = TypeVar("IndexFunction", bound=Callable[[Any], str | None])
ListFunction = TypeVar("ListFunction", bound=Callable[[Any], ListEntry | None])


class ActorOptions(KindOptions, total=False):
    """The options of an actor, besides those of `KindOptions`.

    Attributes:
        attempts: A message whose handler raises is dead-lettered after this many attempts. Default: 101.
        retry_min: The delay after the first failure. It doubles with each further one. Default: 5 ms.
        retry_max: The longest delay. Default: 10 minutes.
        strict_order: Makes all later messages wait for one that has failed. By default, only its sender's do.
        forget_after: An actor is erased after this long without a turn. Default: never.
        stash_max: The most messages that one actor may stash. Default: 1,000.
        changes: The exchange or queue that gets each new state.
        changes_tombstones: A forgotten actor sends an empty body to `changes`, which is a tombstone in a Kafka topic.
    """

    attempts: int
    retry_min: Duration
    retry_max: Duration
    strict_order: bool
    forget_after: Duration
    stash_max: int
    changes: str
    changes_tombstones: bool


@dataclass_transform(kw_only_default=True, field_specifiers=(dataclasses.field,))
def actor(
    name: str,
    /,
    *,
    version: int = 0,
    migrations: Mapping[int, Migration] | None = None,
    **options: Unpack[ActorOptions],
) -> Callable[[type[T]], type[T]]:
    """Defines a kind of durable actors. Each id has its own state, and handles one message at a time.

    The class becomes a dataclass. Its fields are the state, and its public methods handle the messages.

    Args:
        name: The name of the kind.
        version: The schema version of the state. Raise it when the state's meaning changes.
        migrations: For each version, the function that makes its state from the JSON of the version before.
        **options: See `ActorOptions`.

    Example:
        @posthorn.actor("counter")
        class Counter:
            count: int = 0

            def add(self, by: int) -> int:
                self.count += by
                return self.count
    """
    checked = manifest_options(check_string(name, 'the name in @posthorn.actor("name")'), options, ActorOptions)
    if checked.get("changesTombstones") and not checked.get("changes"):
        raise TypeError(f"the option 'changes_tombstones' of the kind '{name}' needs the option 'changes'")

    def define(cls: type[T]) -> type[T]:
        RunnableActorKind(name, cls, StateFormat(cls, version, migrations or {}), checked)
        return cls

    return define


def remote_actor(name: str, /) -> Callable[[type[T]], type[T]]:
    """Describes a kind that another program serves, in any language. Only the signatures of the methods count."""
    check_string(name, 'the name in @posthorn.remote_actor("name")')

    def define(cls: type[T]) -> type[T]:
        RunnableActorKind(name, cls, StateFormat(cls, 0, {}), {}, is_remote=True)
        return cls

    return define


def query(method: F, /) -> F:
    """Marks a handler that only reads. It does not wait for a slow turn, and its changes of the state are discarded."""
    return _with_role(method, "query")


def index(method: IndexFunction, /) -> IndexFunction:
    """Marks a method by whose result a client can `find` actors. With `None`, the actor is not in the index."""
    return _with_role(method, "index")


def listing(method: ListFunction, /) -> ListFunction:
    """Marks a method that places the actor in a sorted list, which a client can `list`. With `None`, it is left out.

    Example:
        @posthorn.listing
        def of_customer(self) -> posthorn.ListEntry:
            return posthorn.ListEntry(value=self.customer, sort=self.placed_at, row={"cents": self.cents})
    """
    return _with_role(method, "list")


def on_reply(method: F, /) -> F:
    """Marks a handler for the outcomes of `Turn.ask`. Its parameter is an `Answer`. Clients cannot call it."""
    return _with_role(method, "reply")


@overload
def subscribe(exchange: str, pattern: str) -> Callable[[F], F]: ...
@overload
def subscribe(*, topic: str) -> Callable[[F], F]: ...
def subscribe(exchange: str | None = None, pattern: str | None = None, *, topic: str | None = None) -> Callable[[F], F]:
    """Makes a turn of this handler from each published message. A handler may have several subscriptions.

    Args:
        exchange: The name of an exchange.
        pattern: A binding key, in which the word `{id}` stands for the actor's id.
        topic: A Kafka topic, in place of the other two. The key of a record is the actor's id.
    """
    if topic is None:
        source = {"exchange": check_string(exchange, "the exchange"), "pattern": check_string(pattern, "the pattern")}
    elif exchange is None and pattern is None:
        source = {"topic": check_string(topic, "the topic")}
    else:
        raise TypeError("a subscription has either an exchange and a pattern, or a topic")

    def mark(method: F) -> F:
        setattr(method, SUBSCRIPTIONS, (source, *getattr(method, SUBSCRIPTIONS, ())))
        return method

    return mark


def _with_role(method: F, role: str) -> F:
    if hasattr(method, ROLE):
        decorators = "query, index, listing and on_reply"
        raise TypeError(f"{method.__qualname__}() can have only one of the decorators {decorators}")
    setattr(method, ROLE, role)
    return method
