"""Reads and writes the states of one kind, with their defaults and migrations."""

import copy
import dataclasses
import inspect
from collections.abc import Callable, Iterator, Mapping
from functools import cached_property, partial
from typing import Any, NamedTuple, TypeAlias

from .._arguments import check_integer
from .._codec import ANY, Codec, codec_of, parse_json
from .._codec.hints import annotations_of
from .._codec.parts import attributes_of, is_mutable
from .._codec.records import Field, Record
from .._codec.trailer import tree_in, with_marks
from .._source_lines import line_of_function, with_line
from ..errors import EncodeError

Migration: TypeAlias = Callable[[dict[str, Any]], dict[str, Any]]


class MapBase:
    """Tells a `Map` from the fields of a state."""


class Examined(NamedTuple):
    """A parsed state, with the fields that are not declared, that migrations drop, and whose defaults vary."""

    state: Any
    ignored: list[str]
    lost: list[str]
    unstable: list[str]


class StateFormat:
    def __init__(self, cls: type, version: int, migrations: Mapping[int, Migration]) -> None:
        self.version = check_integer(version, "the version", 0)
        for target in migrations:
            if check_integer(target, "the version of a migration") > version:
                raise ValueError(f"there is a migration to version {target}, but the kind has version {version}")
        if "__dataclass_fields__" not in vars(cls):
            _make_dataclass(cls)
        _check_fields(cls)
        self._class = cls
        self._migrations = migrations
        self._attributes = attributes_of(cls)

    @cached_property
    def _codec(self) -> Codec[Any]:
        return codec_of(self._class, keeps_unknown=True)

    def parse(self, body: bytes | None, version: int | None = None) -> Any:
        """Returns a new object in the current version. It keeps the fields that this program does not know."""
        if not body:
            return self._codec.from_json({}, "state")
        if version is None or version == self.version:
            return self._codec.decode(body, "state")
        return self._codec.from_json(self._migrated(body, version), "state")

    def examine(self, body: bytes, version: int) -> Examined:
        """Is like `parse`, but also finds the fields that would not keep their values."""
        data = self._migrated(body, version)
        state, again = (
            self.parse(body) if version == self.version else self._codec.from_json(copy.deepcopy(data), "state")
            for _ in range(2)
        )
        record, stored = self._codec.converter, parse_json(body)
        fields = record.fields if isinstance(record, Record) else []
        dropped = [field for field in fields if field.key in stored and field.key not in data]
        first, second = (self._codec.with_defaults(one, "state") for one in (state, again))
        return Examined(
            state,
            ignored=[path.removeprefix(".") for path in dict.fromkeys(record.ignored(data))],
            lost=[one.key for one in dropped if stored[one.key] != first.get(one.key) and _differs(one, stored, state)],
            unstable=[key for key, value in first.items() if value != second.get(key)],
        )

    def dump(self, state: object, handler: object = None) -> bytes:
        """An error about the state names the line of the handler."""
        if not self._attributes.issuperset(state.__dict__):
            name = min(vars(state).keys() - self._attributes)
            raise TypeError(f"self.{name} would be lost: declare it in {self._class.__name__} with a type hint")
        return self._codec.encode(state, "state", handler or self._class)

    def check_class(self) -> None:
        """Finds a mistake in the class at the worker's start."""
        self.dump(self.parse(None))
        for base, name, value in _class_attributes(self._class):
            if name not in self._attributes and is_mutable(value):
                raise TypeError(with_line(_shared_by_all(base, name), line_of_function(base)))

    def _migrated(self, body: bytes, version: int) -> Any:
        if version > self.version:
            raise ValueError(f"the state has version {version}, but the code has only {self.version}")
        # A migration sees plain JSON, whose parts keep their marks wherever it moves them.
        data = with_marks(parse_json(body), tree_in(body))
        for target in range(version + 1, self.version + 1):
            if target not in self._migrations:
                raise LookupError(f"the state has version {version}: add a migration to version {target}")
            data = ANY.to_json(self._migrations[target](data), what := f"result of the migration to {target}")
            if not isinstance(data, dict):
                raise EncodeError(f"invalid {what}: expected an object")
        return data


def members_of(cls: type) -> dict[str, Any]:
    """Returns the attributes of a class and its bases, in the order of their definitions."""
    return {name: value for base in reversed(cls.__mro__[:-1]) for name, value in vars(base).items()}


def _differs(field: Field, stored: dict[str, Any], state: object) -> bool:
    """One value may have several forms in JSON. The stored one may be of an earlier type."""
    try:
        return bool(field.converter.decode(stored[field.key]) != getattr(state, field.name))
    except Exception:
        return True


def _make_dataclass(cls: type) -> None:
    if any("__init__" in vars(base) and "__dataclass_fields__" not in vars(base) for base in cls.__mro__[:-1]):
        raise TypeError(f"the actor {cls.__name__} cannot have or inherit __init__: give its fields defaults")
    for name, hint in annotations_of(cls).items():
        default = vars(cls).get(name)
        if default is not None and default.__hash__ is None and not _is_class_variable(hint):
            setattr(cls, name, dataclasses.field(default_factory=partial(copy.deepcopy, default)))
    dataclasses.dataclass(cls, kw_only=True)


def _check_fields(cls: type) -> None:
    if not cls.__dictoffset__:
        raise TypeError(f"the actor {cls.__name__} cannot have slots")
    for field in dataclasses.fields(cls):
        name = f"{cls.__name__}.{field.name}"
        if isinstance(field.default, MapBase):
            raise TypeError(f"{name} is a map, which has no hint: write {field.name} = posthorn.Map[TYPE]()")
        if inspect.isfunction(getattr(cls, field.name, None)):
            raise TypeError(f"{name} is both a field and a method")
        if field.init and field.default is field.default_factory is dataclasses.MISSING:
            raise TypeError(f"{name} needs a default, which is its value in a new actor")
    for base, name, value in _class_attributes(cls):
        if isinstance(value, list | dict | set):
            raise TypeError(_shared_by_all(base, name))


def _class_attributes(cls: type) -> Iterator[tuple[type, str, object]]:
    """Yields those that are not declared as constants, each with the class that defines it."""
    for base in cls.__mro__:
        for name, value in vars(base).items():
            is_constant = name.isupper() or name.startswith("__")
            if not is_constant and not _is_class_variable(annotations_of(base).get(name)):
                yield base, name, value


def _shared_by_all(base: type, name: str) -> str:
    return f"all actors would share {base.__name__}.{name}: make it a field, or a ClassVar"


def _is_class_variable(hint: object) -> bool:
    return str(hint).partition("[")[0].endswith("ClassVar")
