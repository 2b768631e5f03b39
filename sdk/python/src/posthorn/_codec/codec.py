"""Encodes and decodes the bodies of one type."""

import json
from functools import lru_cache
from types import NoneType
from typing import Any, Generic, Literal, TypeVar, cast

from .._source_lines import line_in_task, line_of_function, with_line
from ..errors import DecodeError, EncodeError
from .compiler import UNTYPED, Compiler
from .converter import Converter, Mismatch, Schema, SchemaWriter
from .losses import Loss, refuse, tolerating
from .marks import last_mark
from .text import dump_json, json_text, literals, parse_json, parse_with_literals
from .trailer import needs_marks, trailer_of, tree_in, tree_of, with_marks, without_trailer
from .unset_fields import Unset, unset_form

T = TypeVar("T")


class Codec(Generic[T]):
    """In all methods, `what` names the value in an error, such as "message" or "state".

    A value that would come back changed is an `EncodeError`. Its text names the user's line that is running, or else
    the line of the function `source`.
    """

    __slots__ = ("_has_decimals", "_source", "_unset", "converter")

    def __init__(
        self, converter: Converter, unset: Unset | None = None, has_decimals: bool = False, source: object = None
    ) -> None:
        self.converter = converter
        self._unset = unset
        self._has_decimals = has_decimals
        self._source = source

    def of(self, source: object) -> "Codec[T]":
        """Returns a codec for the values that a function makes."""
        return Codec(self.converter, self._unset, self._has_decimals, source)

    def for_remote(self) -> "Codec[T]":
        """Returns a codec for messages to another program, whose defaults may differ from those of the hints."""
        unset = Unset.OMITTED_IF_NONE if self._unset is Unset.OMITTED else self._unset
        return Codec(self.converter, unset, self._has_decimals, self._source)

    def encode(self, value: T, what: str, source: object = None) -> bytes:
        before = last_mark.get()
        data = (self.to_json if self._unset is None else self._with_unset_form)(value, what, source)
        try:
            text = json_text(data).encode()
        except UnicodeEncodeError:
            problem = "a string has half of a surrogate pair, which would become U+FFFD: replace it, or use bytes"
            self._refuse(what, problem, source)
            text = dump_json(data)
        if last_mark.get() is before or not (tree := tree_of(data)):
            return text
        return text + trailer_of({"py": tree})

    def encode_result(self, value: T, what: str) -> bytes | None:
        """A result of `None` has no body."""
        if value is None and (self.converter.exact is NoneType or self.converter is UNTYPED):
            return None
        body = self.encode(value, what)
        return None if body == b"null" else body

    def decode(self, body: bytes | None, what: str) -> T:
        """A missing body is `None` if the type allows that, or else an empty object. The type `None` takes any body."""
        if not body or self.converter.exact is NoneType:
            return self.from_json(None if self.converter.accepts(None) else {}, what)
        try:
            data, numbers = parse_with_literals(body) if self._has_decimals else (parse_json(body), None)
            if body[-1] in b" \t":
                data = with_marks(data, tree_in(body))
        except (ValueError, RecursionError) as error:
            raise DecodeError(f"the {what} is not JSON: {error}") from None
        if not numbers:
            return self.from_json(data, what)
        token = literals.set(numbers)
        try:
            return self.from_json(data, what)
        finally:
            literals.reset(token)

    def to_json(self, value: T, what: str, source: object = None) -> Any:
        """Returns JSON data with its marks."""
        try:
            return self.converter.encode(value)
        except Loss as loss:
            data = self._converted(value, what)
            self._refuse(what, str(loss), source)
            return data
        except (Mismatch, ValueError, OverflowError, RecursionError) as error:
            raise _encode_error(what, error) from None

    def with_defaults(self, value: T, what: str) -> Any:
        """Returns plain JSON data with all fields, also if that would come back changed."""
        before = last_mark.get()
        data = self._converted(value, what)
        return data if last_mark.get() is before else json.loads(json_text(data))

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

    def _converted(self, value: T, what: str) -> Any:
        try:
            return tolerating(self.converter.encode, value)
        except (Mismatch, ValueError, OverflowError, RecursionError) as error:
            raise _encode_error(what, error) from None

    def _with_unset_form(self, value: T, what: str, source: object) -> Any:
        token = unset_form.set(self._unset or Unset.WRITTEN)
        try:
            return self.to_json(value, what, source)
        finally:
            unset_form.reset(token)

    def _refuse(self, what: str, problem: str, source: object) -> None:
        line = line_in_task() or line_of_function(source or self._source)
        refuse(with_line(f"the {what} would change: {problem}", line), EncodeError)


class _Unchecked(Codec[Any]):
    __slots__ = ()

    def to_json(self, value: Any, what: str, source: object = None) -> Any:
        return self._converted(value, what)

    def _refuse(self, what: str, problem: str, source: object) -> None:
        return


ANY: Codec[Any] = _Unchecked(UNTYPED)
"""Encodes values for a reader that has hints of its own, so it cannot tell how they will come back."""

BY_NAME: Codec[Any] = _Unchecked(UNTYPED, Unset.OMITTED_IF_NONE)
"""The same for messages to a receiver that is given by its name."""


def plain_json(value: object, what: str) -> bytes:
    """Encodes a value without a trailer, for a reader that gets plain JSON."""
    return without_trailer(ANY.encode(value, what))


def parse_without_types(body: bytes, what: str) -> Any:
    """Returns the data of a message that the node will parse and print again, which drops its trailer."""
    if needs_marks(with_marks(data := parse_json(body), tree_in(body))):
        raise EncodeError(
            f"the {what} would change, because it is stored as plain JSON: "
            "give its values hints that name one type each, and pass times as value.astimezone(UTC)"
        )
    return data


def _encode_error(what: str, error: Exception) -> EncodeError:
    problem = "it contains itself, or is nested too deeply" if isinstance(error, RecursionError) else error
    return EncodeError(f"invalid {what}: {problem}")


def codec_of(hint: Any, *, keeps_unknown: bool = False, use: Literal["message", "reply"] = "message") -> Codec[Any]:
    """Raises `TypeError` if the hint has no form in JSON. Stored values keep their unknown fields."""
    unset = Unset.MARKED if keeps_unknown else Unset.WRITTEN if use == "reply" else Unset.OMITTED
    # Unions are equal in any order, but their order decides how ambiguous data is read.
    spelling = "" if isinstance(hint, type) else repr(hint)
    try:
        hash(hint)
    except TypeError:
        return _compile.__wrapped__(hint, unset, spelling)
    return _compile(hint, unset, spelling)


def compiled_codec(compiler: Compiler, converter: Converter, unset: Unset) -> Codec[Any]:
    """The codec pays for Pydantic and for `Decimal` only if the compiler has met them."""
    return Codec(converter, unset if compiler.has_models else None, compiler.has_decimals)


@lru_cache(maxsize=1024)
def _compile(hint: Any, unset: Unset, _spelling: str) -> Codec[Any]:
    compiler = Compiler(unset is Unset.MARKED)
    return compiled_codec(compiler, compiler.compile(hint), unset)
