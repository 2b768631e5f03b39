"""Finds a mutable object that is in two places of a state. The next turn would get two objects."""

from collections import deque
from typing import Any

from .._codec.parts import is_mutable, parts_of
from .._source_lines import line_of_function, with_line


def check_shared_parts(state: object, handler: object) -> None:
    """The state must not contain itself. The paths have no keys or indexes, which may be the user's data."""
    places: dict[int, str] = {}
    pending: deque[tuple[str, Any]] = deque([("self", state)])
    while pending:
        path, value = pending.popleft()
        if id(value) in places and is_mutable(value):
            text = (
                f"one object is both in {places[id(value)]} and in {path}, and would come back as two: "
                "store it once and refer to it by a key, or store a copy.deepcopy() of it"
            )
            raise RuntimeError(with_line(text, line_of_function(handler)))
        places[id(value)] = path
        has_items = isinstance(value, dict | list | tuple | set | frozenset | deque)
        pending += ((f"{path}[]" if has_items else f"{path}.{key}", part) for key, part in parts_of(value))
