"""Notices changes of objects that are not copied."""

from collections import deque
from collections.abc import Callable, Collection, Container, Iterable, Sequence
from typing import Any, NamedTuple

from ..data.plain_data import is_immutable_value
from ..data.record_fields import fields_of

Parts = Sequence[Collection[object]]


class Fingerprint(NamedTuple):
    number: int
    is_complete: bool


def fingerprint(
    roots: Iterable[object],
    parts_of: Callable[[Any], Parts | None],
    parts_max: int,
    skipped: Container[int],
    alive: dict[int, object],
) -> Fingerprint:
    """Hashes the ids of the objects that `roots` reach. Beyond `parts_max` objects, only a container's size counts.

    `parts_of` returns `None` for an object whose state is hidden. `alive` gets all objects, which so keep their ids.
    """
    values, sizes, opened, is_complete = [*roots], [], set(), True
    for value in values:
        if not (is_immutable_value(value) or id(value) in opened or id(value) in skipped):
            opened.add(id(value))
            parts = parts_of(value)
            sizes.append(sum(map(len, parts or ())))
            if parts is None or len(values) + sizes[-1] > parts_max:
                is_complete = False
            else:
                for part in parts:
                    values += part
        alive[id(value)] = value
    return Fingerprint(hash((*map(id, values), *sizes)), is_complete)


def plain_parts_of(value: Any) -> Parts | None:
    """Opens containers and records."""
    if issubclass(type(value), dict):
        return value.keys(), value.values()
    if issubclass(type(value), list | tuple | deque | set | frozenset | bytearray):
        return (value,)
    return None if fields_of(value) is None else attributes_of(value)


def attributes_of(value: object) -> Parts:
    state: Any = object.__getstate__(value)
    # The state is a dictionary, or a pair with a second one for the slots.
    return [one.values() for one in (state if type(state) is tuple else (state,)) if one]
