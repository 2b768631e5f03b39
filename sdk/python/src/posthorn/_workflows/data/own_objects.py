"""Finds the objects of ordinary classes that a workflow's code has created, and the attributes that a step changes."""

from __future__ import annotations

import inspect
import sys
from collections import deque
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from functools import lru_cache
from types import MemberDescriptorType, MethodType, SimpleNamespace
from typing import Any, NamedTuple

from ..._source_lines import is_library_file, is_user_file
from .plain_data import digest_of_value, is_immutable_value
from .record_fields import fields_of

_PARTS_MAX = 10_000
_NEUTRAL_BASES = ("builtins.object", "abc.ABC", "typing.Generic", "typing.Protocol")


class Item(NamedTuple):
    """The key of a part of a container. That of an attribute is its name."""

    key: object


class OwnObjects:
    """Remembers the state of the objects that `variables` reach.

    `twins` has the same variables from another execution of the history. An object that both have is the program's.
    """

    def __init__(self, variables: Mapping[str, Any], twins: Mapping[str, Any], module: str) -> None:
        self._module = module
        self._shared: set[int] = set()
        # The references keep the ids in use.
        self._seen: dict[int, object] = {}
        pairs = [(value, twins[name]) for name, value in variables.items() if name in twins]
        for value, twin in pairs:
            if value is twin:
                self._shared.add(id(value))
            elif type(value) is type(twin) and id(value) not in self._seen and len(self._seen) < _PARTS_MAX:
                self._seen[id(value)] = value
                others = parts_of(twin, module)
                pairs += ((part, others[key]) for key, part in parts_of(value, module).items() if key in others)
        self._contents = {name: self._objects_in(value) for name, value in variables.items()}
        self._states = [(one, self._state_of(one)) for one in self._seen.values() if is_ordinary(one, module)]

    def changed_variable(self, variables: Mapping[str, Any]) -> str | None:
        """Returns a variable that contains other objects than before. No digest shows that."""
        return next(
            (name for name, old in self._contents.items() if old != self._objects_in(variables.get(name))), None
        )

    def changed_attributes(self) -> Iterator[tuple[object, str]]:
        """Ignores an attribute that is not data now, such as a connection."""
        for owner, old in self._states:
            new = self._state_of(owner)
            yield from ((owner, name) for name in old | new if old.get(name) != new.get(name) != (None, []))

    def _state_of(self, owner: object) -> dict[str, tuple[int | None, list[int]]]:
        attributes = _attributes_of(owner).items()
        return {name: (digest_of_value(one, self._shared), self._objects_in(one)) for name, one in attributes}

    def _objects_in(self, value: object) -> list[int]:
        """Returns the ids of the outermost ordinary objects."""
        found, values, seen = [], [value], set()
        for one in values:
            if id(one) in self._shared or id(one) in seen:
                continue
            seen.add(id(one))
            if is_ordinary(one, self._module):
                self._seen[id(one)] = one
                found.append(id(one))
            else:
                values += parts_of(one, self._module).values()
        return found


def parts_of(value: Any, module: str) -> dict[str | Item, object]:
    """Returns the parts that may be objects or contain some. It does not open the objects of libraries."""
    cls = type(value)
    parts: Iterable[tuple[str | Item, object]] = ()
    if issubclass(cls, dict):
        parts = ((Item(key), one) for key, one in [*dict.items(value)])
    elif issubclass(cls, list | tuple | deque):
        parts = ((Item(index), one) for index, one in enumerate([*value]))
    elif cls is MethodType:
        parts = [("__self__", value.__self__)]
    elif fields_of(value) is not None or is_ordinary(value, module):
        parts = _attributes_of(value).items()
    return {key: one for key, one in parts if not is_immutable_value(one)}


def is_ordinary(value: object, module: str) -> bool:
    """Returns true if the application has defined the object's class and its bases, and the class is not a record."""
    return _is_ordinary_class(type(value), module) and fields_of(value) is None  # type: ignore[arg-type]


def is_of_application(name: object, module: str) -> bool:
    """Takes the name of a module. The package of the workflow's `module` may be installed like a library."""
    path = getattr(sys.modules.get(str(name)), "__file__", None)
    is_same_package = str(name).partition(".")[0] == module.partition(".")[0]
    return is_same_package or (isinstance(path, str) and is_user_file(path) and not is_library_file(path))


@lru_cache(maxsize=1024)
def _is_ordinary_class(cls: type, module: str) -> bool:
    bases = [base for base in cls.__mro__ if f"{base.__module__}.{base.__name__}" not in _NEUTRAL_BASES]
    return bool(bases) and all(base is SimpleNamespace or is_of_application(base.__module__, module) for base in bases)


def _attributes_of(value: object) -> dict[str, object]:
    """Runs no code of the class. It leaves out the value of a `cached_property`, which a replay computes again."""
    cls = type(value)
    stored = [*object.__getattribute__(value, "__dict__").items()] if cls.__dictoffset__ else []
    attributes = {name: one for name, one in stored if not hasattr(inspect.getattr_static(cls, name, None), "__get__")}
    for base in cls.__mro__:
        for name, slot in vars(base).items():
            if type(slot) is MemberDescriptorType and not name.startswith("__"):
                with suppress(AttributeError):
                    attributes[name] = slot.__get__(value)
    return attributes
