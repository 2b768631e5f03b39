"""Converters for unions. JSON has no names of types, so the member is chosen by the shape of the data."""

from collections.abc import Callable, Iterable
from datetime import date
from decimal import Decimal
from functools import cached_property
from typing import Any

from .comparison import is_same
from .containers import Array, Dictionary, FixedArray
from .converter import Converter, Mismatch, Schema, SchemaWriter
from .instances import Instance
from .losses import Loss, is_checking, lose, refuse, tolerating
from .marks import ARRAYS, Marked, base_of, marked, name_in
from .records import Record
from .scalars import NAMED_SCALARS, Choice

_NAMED = ARRAYS | {name: converter.exact for name, converter in NAMED_SCALARS.items()}


class Nullable(Converter):
    def __init__(self, inner: Converter) -> None:
        self._inner = inner
        self.is_scalar = inner.is_scalar

    def encode(self, value: Any) -> Any:
        return None if value is None else self._inner.encode(value)

    def decode(self, data: Any) -> Any:
        return None if data is None else self._inner.decode(data)

    def ignored(self, data: Any) -> Iterable[str]:
        return () if data is None else self._inner.ignored(data)

    def schema(self, writer: SchemaWriter) -> Schema:
        return {"anyOf": [writer.of(self._inner), {"type": "null"}]}


class OneOf(Converter):
    def __init__(self, members: list[Converter]) -> None:
        self._members = members
        self._records = [member for member in members if isinstance(member, Record)]
        self._others = [member for member in members if not isinstance(member, Record)]
        # A datetime would also read the form of a date.
        self._others.sort(key=lambda member: member.exact is not date)
        self.expected = " or ".join(dict.fromkeys(member.expected for member in members))
        self.is_scalar = all(member.is_scalar for member in members)

    def encode(self, value: Any) -> Any:
        members = _exact_first(self._members, type(value))
        if type(value) is int:
            members.sort(key=lambda member: member.exact is Decimal)
        member, data = self._first(members, value, lambda member: member.encode(value))
        if isinstance(member, Instance) and (closest := self._closest(data)).exact is not member.exact:
            raise Mismatch(f"{member.expected} would be read as {closest.expected}: give them a Literal field")
        if (alike := self._alike[member]) and is_checking():
            _check_choice(member, [one for one in members[members.index(member) :] if one in alike], value, data)
        reader = self._rival(member, data)
        if reader and type(value) is member.exact and type(value) in _NAMED.values():
            data = marked(data, f"~{name_in(data) or type(value).__name__}")
            reader = self._rival(member, data)
        if reader is None:
            return data
        if reader.exact is not str and reader.decode(data) != value:
            raise Mismatch("it would be read as another member of its union: reorder them, or use separate fields")
        if is_checking() and not (member.accepts(data) and is_same(member.decode(data), reader.decode(data))):
            lose(f"{type(value).__name__} would be read as another member of its union: use separate fields")
        return data

    def decode(self, data: Any) -> Any:
        member, value = self._first(self._readers(data), data, lambda member: member.decode(data))
        if isinstance(member, Record) and (dropped := member.dropped_keys(data)):
            # The data is meant for another member if that lacks nothing, and rejects only fields that this one drops.
            for other in self._records:
                if (wrong := other.wrong_keys(data)) and dropped.issuperset(wrong):
                    text = (
                        f"the field '{wrong[0]}' is invalid for {other.expected}, and {member.expected} of the same "
                        "union would drop it: correct the value, or give each member a Literal field"
                    )
                    refuse(text, Mismatch)
        return value

    def ignored(self, data: Any) -> Iterable[str]:
        return self._first(self._readers(data), data, lambda member: member.decode(data))[0].ignored(data)

    def schema(self, writer: SchemaWriter) -> Schema:
        return {"anyOf": [writer.of(member) for member in self._members]}

    @cached_property
    def _alike(self) -> dict[Converter, set[Converter]]:
        """Is made late, because a record that contains this union has no fields yet when the union is compiled."""
        return {one: {other for other in self._members if _are_alike(one, other)} for one in self._members}

    def _rival(self, member: Converter, data: Any) -> Converter | None:
        """Returns another member if that would read the data."""
        for reader in self._readers(data):
            if reader is member:
                return None
            if reader.accepts(data):
                return reader
        lose("it would be read as another member of its union, which rejects it: give them a Literal field")
        return None

    def _readers(self, data: Any) -> list[Converter]:
        """Returns the members in the order in which they try to read the data."""
        members = _exact_first(self._others, base_of(data))
        if isinstance(data, Marked) and (cls := _NAMED.get(name_in(data).partition(" ")[0])):
            members = _exact_first(members, cls)
        if self._records and isinstance(data, dict):
            # A record ignores unknown fields, so a member that may keep them goes first.
            closest = self._closest(data)
            members.insert(len(members) if members and closest.distance(data)[1] else 0, closest)
        return members

    def _closest(self, data: dict[str, Any]) -> Record:
        return min(self._records, key=lambda record: record.distance(data))

    def _first(self, members: list[Converter], given: Any, use: Callable[[Converter], Any]) -> tuple[Converter, Any]:
        """If no member fits, the error is that of the member that got furthest."""
        mismatches = []
        for member in members:
            try:
                return member, use(member)
            except Mismatch as mismatch:
                mismatches.append(mismatch)
        raise max([self.mismatch(given), *mismatches], key=lambda one: (isinstance(one, Loss), len(one.path)))


def _are_alike(one: Converter, other: Converter) -> bool:
    """Returns true if both take lists, or both take dictionaries that no `Literal` field tells apart."""
    if one is other or isinstance(one, Instance) or isinstance(other, Instance):
        return False
    if isinstance(one, Record) and isinstance(other, Record):
        tags, other_tags = _tags_of(one), _tags_of(other)
        return all(tag.overlaps(other_tags[name]) for name, tag in tags.items() if name in other_tags)
    return any(isinstance(one, sort) and isinstance(other, sort) for sort in (Array | FixedArray, Dictionary | Record))


def _tags_of(record: Record) -> dict[str, Choice]:
    return {name: one for name, _, one, is_required in record.fields if is_required and isinstance(one, Choice)}


def _check_choice(member: Converter, later: list[Converter], value: Any, data: Any) -> None:
    """The member may have converted a value that is meant for a later one, as `list[float]` does with integers."""
    for other in later:
        try:
            is_meant = is_same(value, other.decode(tolerating(other.encode, value)))
        except Mismatch:
            continue
        if is_meant and not (member.accepts(data) and is_same(value, member.decode(data))):
            lose("another member of its union would convert its parts: use one member, such as list[int | float]")


def _exact_first(members: Iterable[Converter], cls: type | None) -> list[Converter]:
    return sorted(members, key=lambda member: member.exact is not cls)
