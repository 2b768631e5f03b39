"""Encodes and decodes the bodies of one type."""

from functools import lru_cache
from types import NoneType
from typing import Any, Generic, TypeVar, cast

from ..errors import DecodeError, EncodeError
from .compiler import UNTYPED, Compiler
from .converter import Converter, Mismatch, Schema, SchemaWriter
from .text import dump_json, parse_json

T = TypeVar("T")


class Codec(Generic[T]):
    """In all methods, `what` names the value in an error, such as "message" or "state"."""

    def __init__(self, converter: Converter) -> None:
        self.converter = converter

    def encode(self, value: T, what: str) -> bytes:
        return dump_json(self.to_json(value, what))

    def encode_result(self, value: T, what: str) -> bytes | None:
        """A result of `None` has no body."""
        data = self.to_json(value, what)
        return None if data is None else dump_json(data)

    def decode(self, body: bytes | None, what: str) -> T:
        """A missing body is `None` if the type allows that, or else an empty object. The type `None` takes any body."""
        if not body or self.converter.exact is NoneType:
            return self.from_json(None if self.converter.accepts(None) else {}, what)
        try:
            data = parse_json(body)
        except ValueError as error:
            raise DecodeError(f"the {what} is not JSON: {error}") from None
        return self.from_json(data, what)

    def to_json(self, value: T, what: str) -> Any:
        try:
            return self.converter.encode(value)
        except (Mismatch, ValueError, OverflowError) as error:
            raise EncodeError(f"invalid {what}: {error}") from None
        except RecursionError:
            raise EncodeError(f"invalid {what}: it contains itself, or is nested too deeply") from None

    def from_json(self, data: Any, what: str) -> T:
        try:
            return cast(T, self.converter.decode(data))
        except (Mismatch, ValueError) as error:
            raise DecodeError(f"invalid {what}: {error}") from None
        except RecursionError:
            raise DecodeError(f"invalid {what}: it is nested too deeply") from None

    def schema(self) -> Schema | None:
        """Returns the JSON Schema for OpenAPI, unless the type is `Any` or `None`."""
        return None if self.converter.exact is NoneType else SchemaWriter().of(self.converter) or None


ANY: Codec[Any] = Codec(UNTYPED)


def codec_of(hint: Any, *, keeps_unknown: bool = False) -> Codec[Any]:
    """Raises `TypeError` if the hint has no form in JSON. Stored values keep their unknown fields."""
    # Unions are equal in any order, but their order decides how ambiguous data is read.
    spelling = "" if isinstance(hint, type) else repr(hint)
    try:
        hash(hint)
    except TypeError:
        return _compile.__wrapped__(hint, keeps_unknown, spelling)
    return _compile(hint, keeps_unknown, spelling)


@lru_cache(maxsize=1024)
def _compile(hint: Any, keeps_unknown: bool, _spelling: str) -> Codec[Any]:
    return Codec(Compiler(keeps_unknown).compile(hint))
