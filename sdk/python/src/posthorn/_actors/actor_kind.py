"""The checked definition of a kind of actors."""

import inspect
from collections.abc import Callable
from functools import update_wrapper
from types import FunctionType
from typing import Any, NamedTuple

from .._arguments import check_string
from .._kind import Handler, Kind, name_of
from .._output import Outputs
from .._wire.items import Item
from .answer import handler_of_ask
from .lists import LIST_MARK, index_of_list
from .method import Method
from .state_format import MapBase, StateFormat, members_of

# The decorators of methods set these attributes.
ROLE = "__posthorn_role__"
SUBSCRIPTIONS = "__posthorn_subscriptions__"

_IGNORED_FIELDS_MAX = 20
_INDEX_VALUE_SIZE_MAX = 200


class CheckedState(NamedTuple):
    """A state as a turn would store it, with the fields that `StateFormat.examine` has found."""

    body: bytes
    indexes: dict[str, str | None]
    ignored: list[str]
    lost: list[str]
    unstable: list[str]

    def refused_fields(self) -> list[str]:
        """The node prints these texts, and lets the importer allow them. An import stores an unstable default."""
        return [*(f"{key} (a migration drops it)" for key in self.lost), *self.ignored][:_IGNORED_FIELDS_MAX]


class ActorKind(Kind):
    """`RunnableActorKind` adds the tasks, which are built on this class."""

    def __init__(self, name: str, cls: Any, state: StateFormat, options: Item, *, is_remote: bool = False) -> None:
        super().__init__(name, cls.__module__, is_remote=is_remote)
        self.cls = cls
        self.state = state
        self.maps: dict[str, Any] = {}
        self.messages: dict[str, Method] = {}
        self.queries: dict[str, Method] = {}
        self.replies: dict[str, Method] = {}
        self.indexes: dict[str, Callable[[Any], object]] = {}
        self._subscriptions: list[Item] = []
        self._options = {**options}
        self.outputs = Outputs(name, self._options.pop("outputs", ()))
        if "__posthorn_kind__" in vars(cls):
            raise TypeError(f"{cls.__name__} already defines a kind: decorate a subclass for '{name}'")
        for attribute, member in members_of(cls).items():
            if isinstance(member, MapBase):
                self.maps[attribute] = member
            elif _is_handler(attribute, member):
                # Kinds may inherit the same function, but each must refer to its own kind.
                function = _copy_of(member)
                setattr(cls, attribute, function)
                self._add(cls, name_of(function, attribute), function)
        cls.__posthorn_kind__ = self

    def manifest(self) -> dict[str, Any]:
        self._check_hints()
        return {
            "name": self.name,
            "type": "actor",
            "format": "json",
            "version": self.state.version,
            "messages": {name: method.signature.form() for name, method in self.messages.items()},
            "queries": {name: method.signature.form() for name, method in self.queries.items()},
            "indexes": list(self.indexes),
            "maps": list(self.maps),
            "subscriptions": self._subscriptions,
            "options": self._options,
            **self.outputs.manifest(),
        }

    def method_for(self, message: Item) -> Method | None:
        if "answers" in message:
            return self.replies.get(handler_of_ask(message["answers"]))
        return self.messages.get(message["type"]) or self.queries.get(message["type"])

    def reply_name(self, function: Callable[..., object]) -> str:
        for name, method in self.replies.items():
            if method.function is getattr(function, "__func__", function):
                return name
        raise TypeError(f"'on_reply' must be a method of '{self.name}' with the decorator @posthorn.on_reply")

    def index_values(self, body: bytes | None) -> dict[str, str | None]:
        """An actor without a state has no values."""
        values: dict[str, str | None] = dict.fromkeys(self.indexes)
        if body is not None:
            state = self.state.parse(body)
            for name, compute in self.indexes.items():
                if (value := compute(state)) is not None:
                    values[name] = check_string(value, f"the value of the index '{name}'")
        return values

    def check(self, body: bytes, version: int) -> CheckedState:
        """Runs all code of the kind on a state, except for its handlers."""
        state, ignored, lost, unstable = self.state.examine(body, version)
        body = self.state.dump(state)
        indexes = self.index_values(body)
        for name, value in indexes.items():
            if value is not None and not name.startswith(LIST_MARK):
                check_string(value, f"the value of the index '{name}'", _INDEX_VALUE_SIZE_MAX)
        return CheckedState(body, indexes, ignored[:_IGNORED_FIELDS_MAX], lost, unstable)

    def _add(self, cls: type, name: str, function: Any) -> None:
        method = Method(function, cls, getattr(function, ROLE, "message"))
        tables = self.messages, self.queries, self.replies, self.indexes
        if any(name in names for names in tables) or LIST_MARK + name in self.indexes:
            raise TypeError(f"the kind '{self.name}' has two methods named '{name}'")
        if hasattr(function, SUBSCRIPTIONS) and method.role != "message":
            raise TypeError(f"the {method.role} '{name}' cannot have a subscription")
        if method.role in ("index", "list"):
            if method.awaits or method.signature.parameters:
                raise TypeError(f"the {method.role} '{name}' must be a 'def' method without parameters")
            is_list = method.role == "list"
            self.indexes[LIST_MARK + name if is_list else name] = index_of_list(name, function) if is_list else function
        elif method.role == "reply":
            self.replies[name] = method
        else:
            (self.queries if method.role == "query" else self.messages)[name] = method
            function.__posthorn_handler__ = Handler(self, name, method.signature, method.role == "query")
            self._subscriptions += [{**source, "message": name} for source in getattr(function, SUBSCRIPTIONS, ())]

    def _check_hints(self) -> None:
        """Compiles the hints that the manifest does not contain, so that a mistake stops the worker's start."""
        self.state.check_class()
        _ = [one._codec for one in self.maps.values()], [method.answer_codec for method in self.replies.values()]


def _is_handler(attribute: str, member: object) -> bool:
    is_marked = any(hasattr(member, mark) for mark in (ROLE, SUBSCRIPTIONS, "__posthorn_name__"))
    if (attribute.startswith("_") and not is_marked) or isinstance(member, staticmethod | classmethod):
        return False
    if hasattr(member, "__wrapped__") and not inspect.isfunction(member):
        raise TypeError(f"the decorator of the handler '{attribute}' must return a function")
    return inspect.isfunction(member)


def _copy_of(function: FunctionType) -> FunctionType:
    copy = FunctionType(function.__code__, function.__globals__, None, function.__defaults__, function.__closure__)
    copy.__kwdefaults__ = function.__kwdefaults__
    update_wrapper(copy, function)
    return copy
