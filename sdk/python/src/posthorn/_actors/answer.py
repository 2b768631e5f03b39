"""The outcome of an ask."""

from dataclasses import dataclass
from typing import Generic, TypeVar, cast
from urllib.parse import quote, unquote

from .._codec import ANY, Codec
from .._reasons import error_from
from .._wire.items import Item
from ..errors import CallTimeoutError, DecodeError, ErrorDetail, PosthornError, RejectedError

T = TypeVar("T")


@dataclass(frozen=True)
class Answer(Generic[T]):
    """The outcome of `Turn.ask`.

    Attributes:
        id: What that call returned.
        value: The reply, or `None` after an error.
        error: `None`, a `RejectedError`, a `CallTimeoutError`, or a `DecodeError` if the reply is not a `T`.
    """

    id: str
    value: T | None = None
    error: PosthornError | None = None

    @property
    def detail(self) -> ErrorDetail | None:
        """The code and data of the error, if the receiver has given any."""
        return self.error.detail if self.error else None

    def result(self) -> T:
        """Returns the reply, or raises the error."""
        if self.error is not None:
            raise self.error
        return cast(T, self.value)


def ask_id(prefix: str, number: int, handler: str) -> str:
    """The id of an ask names the handler of its reply, because a worker keeps nothing between turns."""
    return f"{prefix}{number}:{quote(handler, safe='')}"


def handler_of_ask(id: str) -> str:
    return unquote(id.rpartition(":")[2])


def answer_of(message: Item, body: bytes | None, codec: Codec[T]) -> Answer[T]:
    id, type = message["answers"], message["type"]
    try:
        if type == "posthorn.due":
            return Answer(id, error=CallTimeoutError("no reply came in time"))
        if type == "posthorn.error":
            return Answer(id, error=error_from(RejectedError, ANY.decode(body, "error")))
        return Answer(id, codec.decode(None if type == "posthorn.done" else body, "reply"))
    except DecodeError as error:
        return Answer(id, error=error)
