"""The items of the protocol `posthorn.v1`, which docs/internals/worker-protocol.md specifies."""

from typing import Any, TypeAlias

from .._invalid_values import invalid_value
from ..errors import TooLargeError

Item: TypeAlias = dict[str, Any]
"""An item. Its field `b` is a list of `bytes`, and fields such as `body` are indexes into it.

A frame omits the item's own fields that are `None`. In nested objects, `None` is sent as `null`.
"""

FEATURES = ["workflow-controls", "activities", "wait-reasons"]
"""The features of the protocol that this package names in its `hello`."""


def check_node_version(item: Item) -> Item:
    """Returns a final `error` in place of the `welcome` of a node that is too old, and any other item unchanged."""
    if item["t"] != "welcome" or "release-0.5" in item.get("features", ()):
        return item
    return {"t": "error", "text": "the node is older than 0.5.0: upgrade posthornd", "retry": False}


def body_at(item: Item, index: int | None) -> bytes | None:
    return None if index is None else item["b"][index]


def without_none(fields: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in fields.items() if value is not None}


def check_size(body: bytes, size_max: int, what: str) -> bytes:
    if len(body) > size_max:
        raise invalid_value(TooLargeError(f"{what} has {len(body)} bytes, but the node accepts at most {size_max}"))
    return body


class Bodies:
    """Collects the bodies of an outgoing item."""

    __slots__ = ("_size_max", "all")

    def __init__(self, size_max: int) -> None:
        self.all: list[bytes] = []
        self._size_max = size_max

    def add(self, body: bytes | None, what: str) -> int | None:
        """Returns the body's index. Raises `TooLargeError` if the node would not accept it."""
        if body is None:
            return None
        self.all.append(check_size(body, self._size_max, what))
        return len(self.all) - 1
