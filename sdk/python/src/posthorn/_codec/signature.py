"""Converts between the arguments of a handler and its message."""

import inspect
import re
from collections import abc
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property, partial
from typing import Any, Literal, get_args, get_origin

from .._source_lines import line_of_function, with_line
from ..errors import DecodeError
from .codec import Codec, codec_of, compiled_codec
from .compiler import UNTYPED, Compiler
from .hints import annotations_of, ignored_field_text, names_in, resolve, signature_of
from .losses import refuse
from .parts import is_mutable, unshared
from .records import Record
from .unset_fields import Unset

_JSON_TYPE = re.compile(r"[^;]*[/+]json\s*(;|$)", re.IGNORECASE)


class Signature:
    """The parameters after the first `skip` are the message's fields. One positional-only parameter is all of it.

    Hints are read at their first use, so they may name classes that are defined later.
    """

    def __init__(self, function: Callable[..., Any], skip: int = 1, owner: type | None = None) -> None:
        self._function = function
        self._owner = owner
        self._name = getattr(function, "__qualname__", repr(function))
        parameters = list(signature_of(function).parameters.values())
        if len(parameters) < skip:
            raise TypeError(f"{self._name}() lacks its first parameter")
        self.parameters = parameters = parameters[skip:]
        self._positional = [one.name for one in parameters if one.kind is not one.KEYWORD_ONLY]
        self._mutable_defaults = [(one.name, one.default) for one in parameters if is_mutable(one.default)]
        self._is_whole = any(one.kind is one.POSITIONAL_ONLY for one in parameters)
        if any(one.kind in (one.VAR_POSITIONAL, one.VAR_KEYWORD) for one in parameters):
            raise TypeError(f"{self._name}() cannot have *args or **kwargs: take the whole message, as in (m: dict, /)")
        if self._is_whole and len(parameters) > 1:
            raise TypeError(f"{self._name}() has a positional-only parameter for the whole message, and also others")

    def hint(self, name: str) -> Any:
        return _hint_of(self._function, name, self._owner)

    @cached_property
    def result(self) -> Codec[Any]:
        return result_codec(self._function, self._owner, "reply")

    @cached_property
    def input(self) -> Codec[Any]:
        """The codec of the message."""
        compiler, fields, record = Compiler(), [], Record()
        for one in self.parameters:
            try:
                fields.append(compiler.field(one.name, self.hint(one.name), one.default is one.empty))
            except TypeError as error:
                raise TypeError(f"the parameter '{one.name}' of {self._name}(): {error}") from None
        record.define(fields)
        return compiled_codec(compiler, fields[0].converter if self._is_whole else record, Unset.OMITTED)

    def form(self) -> dict[str, Any]:
        """Returns the handler's entry in a manifest."""
        for one in self.parameters:
            if text := ignored_field_text(f"the parameter '{one.name}' of {self._name}()", one.default):
                refuse(with_line(text, line_of_function(self._function)), TypeError)
        schemas = {"schema": self.input.schema(), "reply": self.result.schema()}
        return {name: schema for name, schema in schemas.items() if schema is not None}

    def encode(self, args: Sequence[Any], kwargs: Mapping[str, Any], is_remote: bool = False) -> bytes:
        """Arguments that are not passed are not sent, so the receiver's defaults apply."""
        if len(args) > len(self._positional):
            raise TypeError(f"{self._name}() takes {len(self._positional)} positional arguments, but got {len(args)}")
        if self._is_whole:
            value = args[0] if args else self.parameters[0].default
            if kwargs or value is inspect.Parameter.empty:
                raise TypeError(f"{self._name}() takes its message as one positional argument")
            # A stub has this default.
            if value is Ellipsis:
                return b"{}"
        else:
            value = dict(zip(self._positional, args, strict=False), **kwargs)
            if len(value) < len(args) + len(kwargs):
                raise TypeError(f"{self._name}() got an argument both by position and by name")
        return (self.input.for_remote() if is_remote else self.input).encode(value, f"message for {self._name}()")

    def decode(
        self, body: bytes | None, what: str = "message", content_type: str | None = None
    ) -> tuple[tuple[Any, ...], dict[str, Any]]:
        """`content_type` is `None` for JSON, and empty if the sender gave none."""
        if not self.parameters:
            return (), {}
        if self._is_whole:
            if self.takes_default(body, content_type):
                return (unshared(self.parameters[0].default),), {}
            return (self._decode_whole(body or b"", what, content_type),), {}
        arguments = self._decode_json(body, what, content_type)
        # Python would pass the same object to all actors and runs.
        for name, default in self._mutable_defaults:
            if name not in arguments:
                arguments[name] = unshared(default)
        return (), arguments

    def takes_default(self, body: bytes | None, content_type: str | None = None) -> bool:
        """A missing message is an empty body, or `{}` from a caller that has no hints."""
        if not self._is_whole or (body and body != b"{}"):
            return False
        default, converter = self.parameters[0].default, self.input.converter
        is_raw = converter.exact is bytes or (content_type and not _JSON_TYPE.match(content_type))
        if default is inspect.Parameter.empty or default is Ellipsis or is_raw:
            return False
        if body and converter is not UNTYPED:
            # Such a caller also sends `{}` for `None`.
            return not converter.accepts({}) and not converter.accepts(None)
        return not body or not (default is None or isinstance(default, Mapping))

    def _decode_json(self, body: bytes | None, what: str, content_type: str | None) -> Any:
        if content_type and not _JSON_TYPE.match(content_type):
            raise DecodeError(f"the {what} is not JSON: its content type is '{content_type}'")
        return self.input.decode(body, what)

    def _decode_whole(self, body: bytes, what: str, content_type: str | None) -> Any:
        try:
            return self._decode_json(body, what, content_type)
        except DecodeError:
            converter = self.input.converter
            claims_json = content_type is None or _JSON_TYPE.match(content_type)
            if converter.exact is bytes or (converter is UNTYPED and not claims_json):
                return body
            raise


def result_codec(
    function: Callable[..., Any], owner: type | None = None, use: Literal["message", "reply"] = "message"
) -> Codec[Any]:
    """Returns the codec for the return hint of any callable. Like a message, a step's result is read by its hint."""
    try:
        hint = _hint_of(function, "return", owner)
        if get_origin(hint) in (abc.Awaitable, abc.Coroutine):
            hint = (Any, *get_args(hint))[-1]
        return codec_of(hint, use=use).of(function)
    except TypeError as error:
        raise TypeError(f"the result of {getattr(function, '__qualname__', function)}(): {error}") from None


def _hint_of(function: Callable[..., Any], name: str, owner: type | None) -> Any:
    """Evaluates only one hint, because others may be imported only for type checkers."""
    function = inspect.unwrap(function)
    if isinstance(function, partial):
        return _hint_of(function.func, name, owner)
    if isinstance(function, type):
        return function if name == "return" else Any
    if not inspect.isroutine(function):
        function = type(function).__call__
    hint = annotations_of(function).get(name, Any)
    if hint is None or isinstance(hint, type):
        return hint
    return resolve(hint, getattr(function, "__globals__", {}), names_in(owner) | names_in(function))
