"""Issues call tokens, with which the users of an application call named handlers of named actors."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, TypeAlias

from .._arguments import check_string
from .._duration import Duration, datetime_of, milliseconds
from .._kind import handler_of
from .._output import Output, output_of
from .._wire.items import Item
from .._workflows.messages import RunMessage, Signal, Update
from .blocking import Blocking, blocking
from .lists import AnyList, range_fields
from .requests import Requests
from .targets import AnyWorkflow, kind_name

AnyHandler: TypeAlias = Callable[..., object] | Signal[Any] | Update[Any, Any] | str
"""A handler or a query of an actor, a signal, an update, or the name of one."""


@dataclass(frozen=True)
class TokenRule:
    """A right of a call token. `posthorn.allow` and `posthorn.allow_list` make one."""

    fields: Item


@dataclass(frozen=True)
class CallToken:
    """A secret with which a client logs in, as its option `token`."""

    token: str = field(repr=False)
    expires_at: datetime


def allow(
    kind: type | AnyWorkflow,
    id: str | None = None,
    *,
    prefix: str | None = None,
    handlers: Iterable[AnyHandler] = (),
    outputs: Iterable[Output[Any] | str] = (),
    start: bool = False,
    progress: bool = False,
    result: bool = False,
    cancel: bool = False,
) -> TokenRule:
    """Returns a rule for `client.tokens.create`, which allows only what its arguments name.

    Args:
        kind: The class of an actor, a workflow, or the name of either.
        id: The id of one actor or run.
        prefix: Selects all ids that start with it, in place of `id`. The empty string selects all.
            Any other must end with a separator such as ":" or ".".
        handlers: The handlers, queries, signals and updates that the holder may call. It may also watch these queries.
        outputs: The outputs that it may read.
        start: It may start the run.
        progress: It may get and watch the run's progress.
        result: It may wait for the run's result.
        cancel: It may cancel the run.

    Example:
        posthorn.allow(Chat, "lobby", handlers=[Chat.say, Chat.recent])
    """
    name = kind_name(kind)
    if (id is None) == (prefix is None):
        raise TypeError(f"a rule for '{name}' needs either an id or a prefix: prefix='' selects all ids")
    if id == "":
        raise ValueError(f"the id of a '{name}' must not be empty")
    flags = {"start": start, "progress": progress, "result": result, "cancel": cancel}
    for flag, value in flags.items():
        if not isinstance(value, bool):
            raise TypeError(f"'{flag}' must be True or False, but is {value!r}")
        if value and isinstance(kind, type):
            raise TypeError(f"'{flag}' applies only to a workflow, but '{name}' is an actor")
    names = [_handler_name(name, one) for one in _listed(handlers, "handlers")]
    names += [_start_type(kind)] * start + ["progress"] * progress
    rights = {
        "handlers": names,
        "outputs": [output_of(one).name for one in _listed(outputs, "outputs")],
        "result": result,
        "cancel": cancel,
    }
    if not any(rights.values()):
        raise TypeError(f"the rule for '{name}' allows nothing: name its handlers or outputs")
    ids = {"prefix": check_string(prefix, "the prefix")} if id is None else {"id": check_string(id, "the id")}
    return TokenRule({"kind": name, **ids, **{right: value for right, value in rights.items() if value}})


def allow_list(kind: type | str, list: AnyList, value: str) -> TokenRule:
    """Returns a rule that allows `client.list` and `client.count` for one value of a list or an index.

    Example:
        posthorn.allow_list(Order, Order.of_customer, "anna")
    """
    return TokenRule(range_fields(kind, list, check_string(value, "the value of a list"), None, None))


class AsyncTokens:
    """`Tokens` for asyncio."""

    def __init__(self, requests: Requests) -> None:
        self._requests = requests

    async def create(
        self,
        subject: str,
        *,
        allow: Iterable[TokenRule],
        claims: Mapping[str, Any] | None = None,
        expires_after: Duration | None = None,
    ) -> CallToken:
        """Issues a token. It allows only what its rules name, within the current permissions of this client's user.

        Args:
            subject: Names the holder, in up to 255 bytes. Handlers get it as `user.subject`.
            allow: 1 to 32 rules from `posthorn.allow` and `posthorn.allow_list`.
            claims: Up to 1 KiB of JSON, which handlers get as `user.claims`.
            expires_after: From 1 second to 1 hour. Default: 10 minutes.
        """
        rules = _listed(allow, "allow")
        if not all(isinstance(rule, TokenRule) for rule in rules):
            raise TypeError("'allow' must be a list of rules from posthorn.allow and posthorn.allow_list")
        reply = await self._requests.control(
            "tokens.create",
            "query",
            subject=check_string(subject, "the subject"),
            claims=None if claims is None else {**claims},
            expiresAfter=milliseconds(expires_after),
            allow=[rule.fields for rule in rules],
        )
        return CallToken(reply["token"], datetime_of(reply["expiresAt"]))


class Tokens(Blocking[AsyncTokens]):
    """Issues call tokens. Only a local user can do that."""

    create = blocking(AsyncTokens.create)


def _listed(given: Iterable[Any], option: str) -> list[Any]:
    if isinstance(given, str) or not isinstance(given, Iterable):
        raise TypeError(f"'{option}' must be a list, but is {given!r}")
    return [*given]


def _handler_name(kind: str, given: AnyHandler) -> str:
    if isinstance(given, str):
        return check_string(given, "the name of a handler")
    if isinstance(given, RunMessage):
        return given.name
    handler = handler_of(given)
    if handler.kind.name != kind:
        raise TypeError(f"'{handler.type}' is a handler of '{handler.kind.name}', but the rule is for '{kind}'")
    return handler.type


def _start_type(kind: object) -> str:
    """A remote workflow in C++ has the name of its input struct here."""
    return handler_of(kind).type if hasattr(kind, "__posthorn_handler__") else "start"
