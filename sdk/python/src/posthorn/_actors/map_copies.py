"""Finds changes to the values of maps that a turn has not assigned again, and that are therefore not stored."""

from typing import Any, NamedTuple

from .._codec import Codec, parse_json
from .._codec.parts import all_parts, differs, is_mutable
from .._source_lines import line_of_function, with_line
from ..errors import EncodeError

_COPIES_MAX = 1000


class Copy(NamedTuple):
    """A value that the handler has read or assigned. `body` is what the map stores."""

    map: str
    key: str
    value: object
    body: bytes
    codec: Codec[Any]
    line: str | None

    def is_changed(self) -> bool:
        try:
            now = self.codec.with_defaults(self.value, "value")
            if now == parse_json(self.body):
                return False
            # The body may lack fields. A default that differs between two reads is computed, and proves nothing.
            one, other = (self.codec.with_defaults(self.codec.decode(self.body, "value"), "value") for _ in range(2))
        except EncodeError:
            return True
        return differs(now, one, other)


class MapCopies:
    """Each object belongs to the entry that it was last read from or assigned to."""

    def __init__(self) -> None:
        self._copies: dict[int, Copy] = {}
        self._of_entry: dict[tuple[str, str], set[int]] = {}

    def add(self, copy: Copy) -> None:
        if len(self._copies) >= _COPIES_MAX:
            self._drop_older_half()
        if id(copy.value) in self._copies:
            self._drop(id(copy.value))
        self._copies[id(copy.value)] = copy
        self._of_entry.setdefault((copy.map, copy.key), set()).add(id(copy.value))

    def replace_entry(self, map: str, key: str) -> None:
        """The earlier values of an entry that is assigned or deleted no longer matter."""
        for number in self._of_entry.pop((map, key), ()):
            del self._copies[number]

    def clear(self, map: str) -> None:
        for entry in [entry for entry in self._of_entry if entry[0] == map]:
            self.replace_entry(*entry)

    def check(self, state: object, handler: object) -> None:
        """A change to an object that the state also contains is stored there."""
        changed = [copy for copy in self._copies.values() if copy.is_changed()]
        in_state = {id(part) for part in all_parts(state)} if changed else set()
        for copy in changed:
            if not any(id(part) in in_state and is_mutable(part) for part in all_parts(copy.value)):
                text = (
                    f"a value of the map '{copy.map}' was changed, but the map stores only what is assigned: "
                    f"write self.{copy.map}[key] = value after the change, or change a copy.deepcopy() of it"
                )
                raise RuntimeError(with_line(text, copy.line or line_of_function(handler)))

    def _drop_older_half(self) -> None:
        """A handler may iterate over a map that does not fit in memory. A few changed values suffice for the check."""
        older = list(self._copies)[: _COPIES_MAX // 2]
        changed = [number for number in older if self._copies[number].is_changed()]
        for number in set(older).difference(changed[: _COPIES_MAX // 4]):
            self._drop(number)

    def _drop(self, number: int) -> None:
        copy = self._copies.pop(number)
        numbers = self._of_entry[copy.map, copy.key]
        numbers.remove(number)
        if not numbers:
            del self._of_entry[copy.map, copy.key]
