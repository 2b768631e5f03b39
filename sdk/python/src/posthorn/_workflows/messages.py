"""The definitions of signals and updates."""

from __future__ import annotations

from collections.abc import Iterable
from functools import cached_property
from typing import Any, ClassVar, Generic, TypeVar, overload

from .._arguments import check_string
from .._codec import Codec, codec_of
from .._kind import Message
from .._wire.items import without_none
from ..errors import EncodeError

T = TypeVar("T")
R = TypeVar("R")


class RunMessage(Generic[T]):
    """The common part of signals and updates."""

    kind: ClassVar[str]
    defined: ClassVar[dict[str, RunMessage[Any] | None]]
    """All names that the program has defined. The value is `None` if several definitions share the name."""

    def __init__(self, name: str, type: Any) -> None:
        if check_string(name, f"the name of the {self.kind}") in ("start", "progress"):
            raise ValueError(f"no {self.kind} can have the name '{name}', which every workflow uses")
        self.name = name
        self.type = type
        self.defined[name] = None if name in self.defined else self

    def __repr__(self) -> str:
        return f"<{self.kind} '{self.name}'>"

    @cached_property
    def codec(self) -> Codec[T]:
        return codec_of(self.type)

    def encode(self, value: T) -> bytes:
        if self.type is not None:
            return self.codec.encode(value, self.kind)
        if value is not None:
            raise EncodeError(f"the {self.kind} '{self.name}' has no value: give its definition a type")
        return b"{}"

    def message(self, value: T) -> Message:
        return Message(self.name, self.encode(value))

    def form(self) -> dict[str, Any]:
        return without_none({"schema": None if self.type is None else self.codec.schema()})

    @classmethod
    def forms(cls, listed: Iterable[RunMessage[Any]] | None) -> dict[str, Any]:
        """Returns the manifest's part for a workflow, which by default accepts all that the program has defined."""
        if listed is None:
            return {name: one.form() if one else {} for name, one in sorted(cls.defined.items())}
        return {cls.checked(one).name: one.form() for one in listed}

    @classmethod
    def checked(cls, given: object) -> RunMessage[Any]:
        if not isinstance(given, cls):
            raise TypeError(f"{given!r} is not a posthorn.{cls.__name__}")
        return given


class Signal(RunMessage[T]):
    """A message to a run. Define it at the top level of a module.

    Args:
        name: The type of the message.
        type: The type hint of its value. Without one, the signal has no value.

    Example:
        approve = posthorn.Signal("approve", Approval)
    """

    kind = "signal"
    defined = {}

    @overload
    def __init__(self: Signal[None], name: str, type: None = None) -> None: ...
    @overload
    def __init__(self, name: str, type: type[T]) -> None: ...
    @overload
    def __init__(self, name: str, type: object) -> None: ...
    def __init__(self, name: str, type: object = None) -> None:
        super().__init__(name, type)

    @staticmethod
    def remote(name: str, type: object = None) -> Signal[Any]:
        """Refers to a signal of another service. This program's workflows do not accept it."""
        return _RemoteSignal(name, type)


class Update(RunMessage[T], Generic[T, R]):
    """A signal that has a reply. Define it at the top level of a module.

    Args:
        name: The type of the message.
        type: The type hint of its value, if it has one.
        reply: The type hint of its reply, if that has a value.

    Example:
        extend = posthorn.Update("extend", timedelta, datetime)
    """

    kind = "update"
    defined = {}

    @overload
    def __init__(self: Update[None, None], name: str, type: None = None, reply: None = None) -> None: ...
    @overload
    def __init__(self: Update[T, None], name: str, type: type[T], reply: None = None) -> None: ...
    @overload
    def __init__(self: Update[None, R], name: str, type: None = None, reply: type[R] = ...) -> None: ...
    @overload
    def __init__(self, name: str, type: type[T], reply: type[R]) -> None: ...
    @overload
    def __init__(self, name: str, type: object = None, reply: object = None) -> None: ...
    def __init__(self, name: str, type: object = None, reply: object = None) -> None:
        super().__init__(name, type)
        self.reply = reply

    @staticmethod
    def remote(name: str, type: object = None, reply: object = None) -> Update[Any, Any]:
        """Refers to an update of another service. This program's workflows do not accept it."""
        return _RemoteUpdate(name, type, reply)

    @cached_property
    def reply_codec(self) -> Codec[R]:
        return codec_of(self.reply, use="reply")

    def decode_reply(self, body: bytes | None) -> R:
        return self.reply_codec.decode(body, "reply")

    def form(self) -> dict[str, Any]:
        return without_none({**super().form(), "reply": None if self.reply is None else self.reply_codec.schema()})


class _Remote(RunMessage[Any]):
    @cached_property
    def codec(self) -> Codec[Any]:
        return codec_of(self.type).for_remote()


class _RemoteSignal(_Remote, Signal[Any]):
    defined = {}


class _RemoteUpdate(_Remote, Update[Any, Any]):
    defined = {}
