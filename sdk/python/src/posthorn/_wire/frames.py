"""A frame is a 32-bit length, a JSON array of items, and then their bodies."""

import sys
from collections.abc import Callable

from .._codec import dump_json, parse_json
from ..errors import TooLargeError
from .items import Item, without_none

_LENGTH_SIZE = 4
_EMPTY_SIZE = _LENGTH_SIZE + len("[]")


class FrameWriter:
    """Packs items into frames of at most `frame_max` bytes, of which at most `json_max` are JSON."""

    def __init__(self, write: Callable[[bytes], object]) -> None:
        self.frame_max = self.json_max = sys.maxsize
        self._write = write
        self._heads: list[bytes] = []
        self._bodies: list[bytes] = []
        self._size = self._json_size = _EMPTY_SIZE

    def add(self, item: Item) -> None:
        """Writes the current frame first if the item does not fit. Raises `TooLargeError` if it fits no frame."""
        fields = without_none(item)
        bodies = fields.pop("b", ())
        sizes = list(map(len, bodies))
        if sizes:
            fields["b"] = sizes
        head = dump_json(fields)
        json_size = len(head) + len(",")
        size = json_size + sum(sizes)
        if self._size + size > self.frame_max or self._json_size + json_size > self.json_max:
            if _EMPTY_SIZE + size > self.frame_max or _EMPTY_SIZE + json_size > self.json_max:
                limits = f"{self.frame_max}, and {self.json_max} without the bodies"
                raise TooLargeError(f"the {item['t']} has {size} bytes in all, but the node accepts at most {limits}")
            self.flush()
        self._heads.append(head)
        self._bodies += bodies
        self._size += size
        self._json_size += json_size

    def flush(self) -> None:
        """Writes the current frame, even if it has no items."""
        heads = b"[%b]" % b",".join(self._heads)
        frame = b"".join([len(heads).to_bytes(_LENGTH_SIZE), heads, *self._bodies])
        self._heads.clear()
        self._bodies.clear()
        self._size = self._json_size = _EMPTY_SIZE
        self._write(frame)


def parse_frame(frame: bytes) -> list[Item]:
    """Raises `ValueError` if the frame is malformed."""
    at = _LENGTH_SIZE + int.from_bytes(frame[:_LENGTH_SIZE])
    if at > len(frame):
        raise ValueError("the frame ends before its items do")
    items = parse_json(frame[_LENGTH_SIZE:at])
    if not isinstance(items, list):
        raise ValueError("the items are not an array")
    for item in items:
        if not isinstance(item, dict) or not isinstance(item.get("t"), str):
            raise ValueError("an item has no name")
        bodies = item.get("b", [])
        if not isinstance(bodies, list):
            raise ValueError("the sizes of the bodies are not an array")
        for index, size in enumerate(bodies):
            if type(size) is not int or not 0 <= size <= len(frame) - at:
                raise ValueError("a body has an invalid size")
            bodies[index] = frame[at : at + size]
            at += size
    if at != len(frame):
        raise ValueError("the frame has bytes after its last body")
    return items
