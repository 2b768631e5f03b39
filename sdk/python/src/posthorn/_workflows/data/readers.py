"""Reads the body of an entry, and describes as JSON what the code gets from it."""

from __future__ import annotations

from contextlib import suppress
from types import NoneType
from typing import Any

from ..._codec import ANY, Codec, Signature
from ..._codec.records import Record
from ...errors import DecodeError, EncodeError

UNKNOWN: Any = object()
"""Stands for a body that is not JSON, and for a value that has no form in JSON."""


def is_read_as_it_is(codec: Codec[Any], body: bytes | None) -> bool:
    """Returns true for the usual results, which are valid and can have neither defaults nor ignored fields."""
    exact = codec.converter.exact
    if not body:
        return exact is NoneType or codec.converter is ANY.converter
    return (exact is int and body.isdigit()) or (exact is str and body.startswith(b'"'))


class Reader:
    """`what` names the value in an error, such as "signal"."""

    def __init__(self, codec: Codec[Any], what: str) -> None:
        self.what = what
        self.keeps_body = codec.converter is ANY.converter
        """The code gets the parsed body as it is."""
        self._codec = codec

    def decode(self, body: bytes | None) -> Any:
        return self._codec.decode(body, self.what)

    def given(self, value: Any, data: Any) -> Any:
        """Returns a decoded value with all its fields. `data` is its parsed body."""
        if self._codec.converter.exact is NoneType:
            return {} if type(data) is dict else data
        try:
            return self._codec.with_defaults(value, self.what)
        except EncodeError:
            return UNKNOWN


class InputReader(Reader):
    """Its values are dictionaries with all parameters of a workflow, unless one parameter takes the whole input."""

    def __init__(self, signature: Signature) -> None:
        super().__init__(signature.input, "input")
        self._signature = signature
        self._is_whole = any(one.kind is one.POSITIONAL_ONLY for one in signature.parameters)
        self._defaults = {one.name: one.default for one in signature.parameters if one.default is not one.empty}

    def decode(self, body: bytes | None) -> Any:
        args, kwargs = self._signature.decode(body, self.what)
        if self._is_whole:
            return args[0]
        return self._defaults | kwargs

    def without_default(self, body: bytes | None) -> Any:
        """Returns what a missing input is if its parameter's default does not apply, or else `UNKNOWN`."""
        with suppress(DecodeError):
            if self._signature.takes_default(body):
                return super().decode(body)
        return UNKNOWN

    def arguments(self, value: Any) -> tuple[tuple[Any, ...], dict[str, Any]]:
        return ((value,), {}) if self._is_whole else ((), value)

    def given(self, value: Any, data: Any) -> Any:
        record = self._codec.converter
        if self._is_whole or not isinstance(record, Record):
            return super().given(value, data)
        if not record.fields and type(data) is not dict:
            return data
        given = {}
        for field in record.fields:
            # A default may be any object.
            with suppress(EncodeError):
                given[field.key] = Codec(field.converter).with_defaults(value[field.name], self.what)
        return given
