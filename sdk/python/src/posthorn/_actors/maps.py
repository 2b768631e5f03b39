"""A map as one turn sees it: the node's entries, overlaid with the turn's own writes."""

import sys
from collections.abc import AsyncIterator, Collection, Container, Iterator
from functools import cached_property
from typing import Any, Generic, TypeVar, cast, get_args, overload

from .._arguments import check_integer, check_string
from .._codec import Codec, codec_of
from .._codec.hints import resolve_in
from .._codec.parts import all_parts, is_equal, is_mutable, parts_of
from .._invalid_values import invalid_value
from .._wire.items import body_at
from ..errors import EncodeError
from .recorder import MapWrites, Recorder, current_recorder
from .state_format import MapBase

V = TypeVar("V")
D = TypeVar("D")

_KEY_SIZE_MAX = 200
_PAGE_SIZE = 100
_READ_COUNT_MAX = 1000
_HELD_SIZE_MAX = 8 << 20
# An object takes memory even if its JSON is short.
_HELD_OVERHEAD = 100


class Map(MapBase, Generic[V]):
    """A collection of an actor that is stored entry by entry, and so may be large.

    Keys are strings of 1 to 200 bytes, in sorted order. Writes are committed with the turn, and its own reads see them
    at once. So are changes to a value that the turn has read or assigned. A read waits for the node, so an `async def`
    handler uses `aget`, `apage` and `aitems`.

    Example:
        @posthorn.actor("cart")
        class Cart:
            lines = posthorn.Map[int]()

            def put(self, sku: str) -> None:
                self.lines[sku] = self.lines.get(sku, 0) + 1
    """

    def __set_name__(self, owner: type, name: str) -> None:
        self._owner = owner
        self._name = name
        self._what = f"value of the map '{name}'"

    def __setitem__(self, key: str, value: V) -> None:
        body = self._codec.encode(value, self._what)
        self._turn.record("put", body, map=self._name, key=_check_key(key))
        self._writes.assign(key, value, body)

    def __delitem__(self, key: str) -> None:
        """Does nothing if the key is missing."""
        self._turn.record("erase", map=self._name, key=_check_key(key))
        self._writes.entries[key] = None
        self._writes.held.pop(key, None)

    def clear(self) -> None:
        """Removes all entries."""
        turn = self._turn
        turn.record("clear", map=self._name)
        turn.maps[self._name] = MapWrites(is_cleared=True)

    def __getitem__(self, key: str) -> V:
        body = self._turn.wait(self._find(key))
        if body is None:
            raise KeyError(key)
        return self._value_of(key, body)

    def __contains__(self, key: str) -> bool:
        return self._turn.wait(self._find(key)) is not None

    def __iter__(self) -> Iterator[str]:
        after: str | None = ""
        while after is not None:
            page = self._turn.wait(self._page(after, _PAGE_SIZE))
            after = _next_start(page)
            yield from page

    def __bool__(self) -> bool:
        return bool(self._turn.wait(self._page("", 1)))

    @overload
    def get(self, key: str) -> V | None: ...
    @overload
    def get(self, key: str, default: V | D) -> V | D: ...
    def get(self, key: str, default: object = None) -> object:
        """Returns the value, or `default` if the key is missing."""
        body = self._turn.wait(self._find(key))
        return default if body is None else self._value_of(key, body)

    @overload
    async def aget(self, key: str) -> V | None: ...
    @overload
    async def aget(self, key: str, default: V | D) -> V | D: ...
    async def aget(self, key: str, default: object = None) -> object:
        """Like `get`, for `async def` handlers."""
        body = await self._find(key)
        return default if body is None else self._value_of(key, body)

    def page(self, *, after: str = "", count: int = _PAGE_SIZE) -> dict[str, V]:
        """Returns the `count` entries that follow the key `after`. Only the last page has fewer."""
        return {key: self._value_of(key, body) for key, body in self._turn.wait(self._page(after, count)).items()}

    async def apage(self, *, after: str = "", count: int = _PAGE_SIZE) -> dict[str, V]:
        """Like `page`, for `async def` handlers."""
        return {key: self._value_of(key, body) for key, body in (await self._page(after, count)).items()}

    def items(self) -> Iterator[tuple[str, V]]:
        """Yields all entries, which it reads page by page."""
        after: str | None = ""
        while after is not None:
            page = self.page(after=after)
            after = _next_start(page)
            yield from page.items()

    async def aitems(self) -> AsyncIterator[tuple[str, V]]:
        """Like `items`, for `async def` handlers."""
        after: str | None = ""
        while after is not None:
            page = await self.apage(after=after)
            after = _next_start(page)
            for entry in page.items():
                yield entry

    @cached_property
    def _codec(self) -> Codec[V]:
        (hint,) = get_args(getattr(self, "__orig_class__", None)) or [Any]
        return codec_of(resolve_in(self._owner, hint), keeps_unknown=True)

    @property
    def _turn(self) -> Recorder:
        turn = current_recorder("a map")
        if self not in turn.kind.maps.values():
            raise RuntimeError(f"the map does not belong to the kind '{turn.kind.name}'")
        return turn

    @property
    def _writes(self) -> MapWrites:
        return self._turn.maps.setdefault(self._name, MapWrites())

    def _value_of(self, key: str, body: bytes) -> V:
        turn, writes = self._turn, self._writes
        if key in writes.held:
            writes.read_again.add(key)
            return cast(V, writes.held[key][0])
        # The entry may have been replaced or deleted since the read began.
        current = writes.entries.get(key, None if writes.is_cleared else body)
        value = self._codec.decode(current or body, self._what)
        if current and turn.of != "query" and is_mutable(value):
            if writes.held_size > _HELD_SIZE_MAX:
                self._release_unused(turn, writes)
            writes.held_size += len(current) + _HELD_OVERHEAD
            writes.held[key] = value, current
        return value

    def _release_unused(self, turn: Recorder, writes: MapWrites) -> None:
        """Bounds the memory of a scan. The handler cannot change a value that it has no reference to."""
        unused = [key for key, held in writes.held.items() if not _is_in_use(held)]
        self._store_changes(turn, writes, unused)
        for key in unused:
            del writes.held[key]
        writes.read_again.difference_update(unused)
        # The more values stay, the later they are examined again.
        writes.held_size = -sum(len(body) + _HELD_OVERHEAD for _, body in writes.held.values())

    def _store_changes(self, turn: Recorder, writes: MapWrites, keys: list[str]) -> None:
        in_state: set[int] | None = None
        for key in keys:
            value, body = writes.held[key]
            # Other code may have written the same value in another form.
            if (form := self._form(value)) == body or form == self._form(old := self._codec.decode(body, self._what)):
                continue
            if writes.is_only_assigned(key):
                # A map may keep earlier versions of the state's objects, which must not change with them.
                in_state = in_state or {id(part) for part in all_parts(turn.state) if is_mutable(part)}
                if not in_state.isdisjoint(map(id, all_parts(value))):
                    if _differs_outside(value, old, in_state):
                        raise RuntimeError(
                            f"a {self._what} shares an object with the state, and has changed since its assignment: "
                            "assign a copy.deepcopy() of it, or assign it after the change"
                        )
                    continue
            body = writes.entries[key] = self._codec.encode(cast(V, value), self._what, turn.handler)
            writes.held[key] = value, body
            turn.record("put", body, map=self._name, key=key)

    def _form(self, value: Any) -> object:
        """A value that cannot be stored fails the turn only if the turn has changed it."""
        try:
            return self._codec.encode(value, self._what)
        except EncodeError:
            return self._codec.with_defaults(value, self._what)

    async def _page(self, after: str, count: int) -> dict[str, bytes]:
        check_string(after, "'after'", _KEY_SIZE_MAX)
        check_integer(count, "'count'")
        own = {key: body for key, body in self._writes.entries.items() if key > after}
        entries = {} if self._writes.is_cleared else await self._stored_entries(after, count, own)
        entries |= {key: body for key, body in own.items() if body is not None}
        return {key: entries[key] for key in sorted(entries)[:count]}

    async def _find(self, key: str) -> bytes | None:
        writes = self._writes
        if _check_key(key) in writes.entries or writes.is_cleared:
            return writes.entries.get(key)
        value = await self._turn.read("get", map=self._name, key=key)
        return body_at(value, value.get("body"))

    async def _stored_entries(self, after: str, count: int, hidden: Collection[str]) -> dict[str, bytes]:
        """Returns at least `count` entries that are not hidden, if there are as many."""
        entries: dict[str, bytes] = {}
        while len(entries) < count:
            wanted = min(count - len(entries) + len(hidden), _READ_COUNT_MAX)
            value = await self._turn.read("page", map=self._name, after=after or None, count=wanted)
            entries |= {key: value["b"][index] for index, key in enumerate(value["keys"]) if key not in hidden}
            if not (value.get("more") and value["keys"]):
                break
            after = value["keys"][-1]
        return entries


def _is_in_use(held: tuple[object, bytes]) -> bool:
    """Returns true if a mutable part of the value has a second reference. `[[]]` supplies a part that has only one."""
    unused: list[object] = [[]]
    parts = [*unused, *filter(is_mutable, all_parts(held[0]))]
    counts = [*map(sys.getrefcount, parts)]
    return max(counts) > counts[0]


def _differs_outside(value: object, old: object, skipped: Container[int]) -> bool:
    if id(value) in skipped:
        return False
    parts, olds = dict(parts_of(value)), dict(parts_of(old))
    if not parts or isinstance(value, set | frozenset):
        return not is_equal(value, old)
    return parts.keys() != olds.keys() or any(_differs_outside(parts[key], olds[key], skipped) for key in parts)


def _check_key(key: str) -> str:
    if not check_string(key, "the key", _KEY_SIZE_MAX):
        raise invalid_value(ValueError("the key must not be empty"))
    return key


def _next_start(page: Collection[str]) -> str | None:
    return max(page) if len(page) == _PAGE_SIZE else None
