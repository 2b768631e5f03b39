"""The definitions of outputs, and the checks of their values."""

from __future__ import annotations

import re
from collections.abc import Iterable
from functools import cached_property
from typing import Any, Generic, TypeVar, overload

from ._arguments import check_integer, check_string
from ._codec import ANY, Codec, codec_of, parse_json
from ._duration import Duration, time_limit
from ._invalid_values import invalid_value
from ._wire.items import Item, check_size, without_none
from .errors import EncodeError

T = TypeVar("T")

_NAME = re.compile(r"[\w$][\w$.-]{0,31}", re.ASCII)
_COUNT_MAX = 64
_SIZE_MIN = 1 << 10
_SIZE_MAX = 256 << 20
_VALUE_SIZE_MAX = 256 << 10
_VALUE_DEPTH_MAX = 32


class Output(Generic[T]):
    """A log of values. Each actor or run whose kind lists it in `outputs` has its own, which clients can `read`.

    Args:
        name: Up to 32 ASCII letters, digits, `_`, `-` and `.`.
        type: The type hint of its values. Without one, a value is any JSON.
        keep: A value is removed after this time. Default: it stays as long as its actor or run.
        size_max: Above this many bytes, the oldest values are removed. It is from 1 KiB to 256 MiB. Default: 8 MiB.

    Example:
        text = posthorn.Output("text", str, keep=timedelta(hours=1))
    """

    @overload
    def __init__(self: Output[Any], name: str, *, keep: Duration | None = None, size_max: int | None = None): ...
    @overload
    def __init__(self, name: str, type: type[T], *, keep: Duration | None = None, size_max: int | None = None): ...
    @overload
    def __init__(self, name: str, type: object, *, keep: Duration | None = None, size_max: int | None = None): ...
    def __init__(self, name: str, type: object = Any, *, keep: Duration | None = None, size_max: int | None = None):
        if not _NAME.fullmatch(check_string(name, "the name of an output")):
            raise ValueError(f"'{name}' cannot be the name of an output: use 1 to 32 ASCII letters, digits and '_'")
        if size_max is not None and check_integer(size_max, "'size_max'", _SIZE_MIN) > _SIZE_MAX:
            raise ValueError(f"'size_max' may be at most {_SIZE_MAX}, but is {size_max}")
        self.name = name
        self.type: Any = type
        self._limits = {"keep": time_limit(keep), "sizeMax": size_max}
        self._what = f"value of the output '{name}'"

    def __repr__(self) -> str:
        return f"<output '{self.name}'>"

    @cached_property
    def _codec(self) -> Codec[T]:
        # A reader may not know the defaults of the type, so a value has all its fields, as a reply does.
        return ANY if self.type is Any else codec_of(self.type, use="reply")

    def _encode(self, value: T) -> bytes:
        body = check_size(self._codec.encode(value, self._what), _VALUE_SIZE_MAX, f"the {self._what}")
        if body.count(b"[") + body.count(b"{") > _VALUE_DEPTH_MAX and _is_deeper(parse_json(body), _VALUE_DEPTH_MAX):
            raise invalid_value(EncodeError(f"invalid {self._what}: it has more than {_VALUE_DEPTH_MAX} levels"))
        return body

    def _decode(self, body: bytes) -> T:
        return self._codec.decode(body, self._what)

    def _form(self) -> Item:
        return without_none({**self._limits, "schema": self._codec.schema()})


class Outputs:
    """The outputs of one kind."""

    def __init__(self, kind: str, listed: Iterable[Output[Any]] = ()) -> None:
        if not isinstance(listed, Iterable) or isinstance(listed, str):
            raise TypeError(f"the option 'outputs' of the kind '{kind}' must be a list, but is {listed!r}")
        self._kind = kind
        self._by_name: dict[str, Output[Any]] = {}
        for output in map(check_output, listed):
            if self._by_name.setdefault(output.name, output) is not output:
                raise ValueError(f"the kind '{kind}' has two outputs named '{output.name}'")
        if len(self._by_name) > _COUNT_MAX:
            raise ValueError(f"the kind '{kind}' has {len(self._by_name)} outputs, but may have at most {_COUNT_MAX}")

    def manifest(self) -> Item:
        """A kind without outputs has no field, so that its release keeps its name."""
        return {"outputs": {name: one._form() for name, one in self._by_name.items()}} if self._by_name else {}

    def encode(self, output: Output[T], value: T) -> bytes:
        """The value must match the definition that the kind lists."""
        if (listed := self._by_name.get(check_output(output).name)) is None:
            raise TypeError(f"the kind '{self._kind}' has no output '{output.name}': list it in the option 'outputs'")
        return listed._encode(value)


def check_output(given: Output[T]) -> Output[T]:
    if not isinstance(given, Output):
        raise TypeError(f"{given!r} is not a posthorn.Output")
    return given


def output_of(given: Output[Any] | str) -> Output[Any]:
    """An output that is given by its name has plain JSON values."""
    return Output(given) if isinstance(given, str) else check_output(given)


def _is_deeper(data: object, levels: int) -> bool:
    if not isinstance(data, dict | list):
        return False
    parts = data.values() if isinstance(data, dict) else data
    return levels == 0 or any(_is_deeper(part, levels - 1) for part in parts)
