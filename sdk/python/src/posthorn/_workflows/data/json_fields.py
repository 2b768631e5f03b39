"""Compares and merges the fields of parsed JSON. A path names each item of a list `*`."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

Path = tuple[str, ...]


def missing_paths(data: Any, other: Any, path: Path = ()) -> Iterator[Path]:
    """Yields the fields of `data` that `other` lacks."""
    if data == other:
        return
    if type(data) is dict and type(other) is dict:
        yield from ((*path, key) for key in data if key not in other)
    for key, one, two in _common_parts(data, other):
        yield from missing_paths(one, two, (*path, key))


def changed_path(data: Any, other: Any, path: Path = ()) -> Path | None:
    """Returns the first place at which both have a value, and these differ."""
    if data == other:
        return None
    if not _have_same_shape(data, other):
        return path
    changes = (changed_path(one, two, (*path, key)) for key, one, two in _common_parts(data, other))
    return next((change for change in changes if change is not None), None)


def with_fields(data: Any, source: Any, unless: Any = None) -> Any:
    """Returns `data` with the further fields of `source`. With `unless`, it adds only those that differ there."""
    if not _have_same_shape(data, source):
        return data
    if not _have_same_shape(data, unless):
        unless = None
    if type(data) is list:
        return [with_fields(one, source[index], unless and unless[index]) for index, one in enumerate(data)]
    merged = dict(data)
    for key, value in source.items():
        if key in data:
            merged[key] = with_fields(data[key], value, unless and unless.get(key))
        elif unless is None or changed_path(value, unless.get(key, value)) is not None:
            merged[key] = value
    return merged


def replaced(data: Any, path: Path, values: tuple[Any, ...]) -> Any:
    """Returns a copy in which the field has the only item of `values`, or is missing if there is none."""
    if type(data) is list:
        return [replaced(one, path[1:], values) for one in data] if len(path) > 1 else data
    if type(data) is not dict or path[0] not in data:
        return data
    if len(path) > 1:
        return {**data, path[0]: replaced(data[path[0]], path[1:], values)}
    return {key: one for key, one in data.items() if key != path[0]} | dict(zip(path, values, strict=False))


def _have_same_shape(one: Any, other: Any) -> bool:
    return type(one) is type(other) and (type(one) is dict or (type(one) is list and len(one) == len(other)))


def _common_parts(data: Any, other: Any) -> Iterator[tuple[str, Any, Any]]:
    if not _have_same_shape(data, other):
        return
    if type(data) is list:
        yield from (("*", *pair) for pair in zip(data, other, strict=True))
    else:
        yield from ((key, value, other[key]) for key, value in data.items() if key in other)
