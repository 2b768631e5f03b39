"""The compiled form of a type hint."""

from abc import ABC, abstractmethod
from collections.abc import Awaitable, Iterable
from types import NoneType
from typing import Any, TypeAlias

Schema: TypeAlias = dict[str, Any]

_PATH_LENGTH_MAX = 20
_SCHEMA_DEPTH_MAX = 12
_SCHEMA_PARTS_MAX = 1000


class Mismatch(Exception):
    """A value does not match its hint. The text never contains the value, which may be a secret."""

    def __init__(self, problem: str) -> None:
        self.problem = problem
        self.path: list[object] = []

    def within(self, key: object) -> "Mismatch":
        self.path.insert(0, key)
        return self

    def within_item(self, key: object) -> "Mismatch":
        """Adds a key or an index, as opposed to the name of a field."""
        return self.within(key)

    def __str__(self) -> str:
        path = "".join(map(_step_of_path, self.path[:_PATH_LENGTH_MAX]))
        return f"{path.removeprefix('.')}: {self.problem}" if path else self.problem


def _step_of_path(key: object) -> str:
    return "[]" if key is Ellipsis else f"[{key}]" if isinstance(key, int) else f".{key}"


def describe_class(cls: type) -> str:
    if issubclass(cls, Awaitable):
        return "an awaitable (is `await` missing?)"
    return "None" if cls is NoneType else cls.__name__


class Converter(ABC):
    """Converts between values and parsed JSON. Both directions check the type, so what is stored can be read."""

    expected = "a value"
    exact: type | None = None
    """A union gives values of exactly this type to this member first."""
    is_scalar = False

    @abstractmethod
    def encode(self, value: Any) -> Any: ...

    @abstractmethod
    def decode(self, data: Any) -> Any: ...

    @abstractmethod
    def schema(self, writer: "SchemaWriter") -> Schema: ...

    def ignored(self, data: Any) -> Iterable[str]:
        """Returns the paths of the fields that no hint declares, such as `.lines[].note`. The data must be valid."""
        return ()

    def accepts(self, data: Any) -> bool:
        try:
            self.decode(data)
        except Mismatch:
            return False
        return True

    def mismatch(self, found: object) -> Mismatch:
        return Mismatch(f"expected {self.expected}, got {describe_class(type(found))}")


class Reference(Converter):
    """Stands for a type alias inside its own definition."""

    target: Converter

    def encode(self, value: Any) -> Any:
        return self.target.encode(value)

    def decode(self, data: Any) -> Any:
        return self.target.decode(data)

    def ignored(self, data: Any) -> Iterable[str]:
        return self.target.ignored(data)

    def schema(self, writer: "SchemaWriter") -> Schema:
        return writer.of(self.target)


class SchemaWriter:
    """Writes a JSON Schema without references. A part that recurs, or is too much for a manifest, allows any value."""

    def __init__(self) -> None:
        self._open: list[Converter] = []
        self._count = 0

    def of(self, converter: Converter) -> Schema:
        self._count += 1
        if converter in self._open or len(self._open) >= _SCHEMA_DEPTH_MAX or self._count > _SCHEMA_PARTS_MAX:
            return {}
        self._open.append(converter)
        schema = converter.schema(self)
        self._open.pop()
        return schema
