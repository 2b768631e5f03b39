"""Gives the values in Pydantic's models their time zones and types back. Pydantic itself reads only plain JSON."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from datetime import datetime, time
from types import UnionType
from typing import Any, Union, cast, get_args, get_origin

from .converter import Converter, Mismatch
from .losses import tolerating
from .marks import Marked, marked, name_in
from .parts import is_dataclass_object, is_model, is_root_model, parts_of
from .scalars import in_marked_zone, with_zone_mark
from .trailer import tree_of, with_marks


class ModelMarks:
    """`converter_of` returns the converter of a field, unless its hint needs Pydantic."""

    def __init__(self, converter_of: Callable[[type, str], Converter | None]) -> None:
        self._converter_of = converter_of

    def add(self, value: Any, data: Any, owner: object = None, field: Any = None) -> Any:
        if converter := self._converter(owner, field):
            with suppress(Mismatch):
                data = with_marks(data, tree_of(tolerating(converter.encode, value)))
        if isinstance(value, datetime | time):
            return data if isinstance(data, Marked) else with_zone_mark(value, data)
        if is_root_model(value):
            return self.add(value.root, data, value, "root")
        for name, part, key in places_of(value, data):
            data[key] = self.add(part, data[key], value, name)
        if type(value) is tuple and isinstance(data, list) and _is_sequence(owner, field):
            return marked(data, "~tuple")
        has_marks = any(isinstance(form, Marked) for _, form in parts_of(data))
        return marked(data, "") if has_marks and not isinstance(data, Marked) else data

    def restore(self, value: Any, data: Any, owner: object = None, field: Any = None) -> Any:
        """A part that a validator has converted stays as it is."""
        if not isinstance(data, Marked) or isinstance(value, set | frozenset):
            return value
        converter = self._converter(owner, field)
        with suppress(Mismatch):
            if converter and type(value) is data.base and data in (value, tolerating(converter.encode, value)):
                return converter.decode(data)
        if isinstance(value, datetime | time):
            return in_marked_zone(value, data) if _has_offset_of(value, data) else value
        places = [("root", value.root, None)] if is_root_model(value) else places_of(value, data)
        for name, part, key in list(places):
            restored = self.restore(part, data if key is None else cast(Any, data)[key], value, name)
            if restored is not part:
                value = _with_part(value, name, restored)
        is_tuple = type(value) is list and name_in(data) == "tuple" and _is_sequence(owner, field)
        return tuple(value) if is_tuple else value

    def _converter(self, owner: object, name: Any) -> Converter | None:
        return self._converter_of(type(owner), name) if is_model(owner) else None


def places_of(value: Any, data: Any) -> Iterator[tuple[Any, Any, Any]]:
    """Yields the name of each part, the part, and its key in the data. It skips what a serializer has reshaped."""
    if is_model(value) or is_dataclass_object(value):
        for name, part in parts_of(value) if isinstance(data, dict) else ():
            if (key := written_key(value, name, data)) in data:
                yield name, part, key
    elif isinstance(value, dict) and isinstance(data, dict) and value.keys() <= data.keys():
        yield from ((key, part, key) for key, part in value.items())
    elif len(parts := list(parts_of(value))) == len(list(parts_of(data))):
        yield from ((name, part, key) for (name, part), (key, _) in zip(parts, parts_of(data), strict=True))


def written_key(value: Any, name: str, data: dict[str, Any]) -> str:
    alias = type(value).model_fields[name].serialization_alias if is_model(value) else None
    return str(alias) if alias in data else name


def _is_sequence(owner: Any, field: Any) -> bool:
    """Pydantic keeps a tuple in such a field, but reads its JSON as a list."""
    hint = type(owner).model_fields[field].annotation if is_model(owner) else None
    members = get_args(hint) if get_origin(hint) in (Union, UnionType) else [hint]
    return any((get_origin(member) or member) is Sequence for member in members)


def _has_offset_of(value: datetime | time, data: Any) -> bool:
    try:
        return value.utcoffset() == type(value).fromisoformat(data).utcoffset()
    except (ValueError, TypeError):
        return False


def _with_part(value: Any, name: Any, part: object) -> Any:
    if isinstance(value, tuple):
        return tuple.__new__(type(value), (*value[:name], part, *value[name + 1 :]))
    if is_model(value) or is_dataclass_object(value):
        object.__setattr__(value, name, part)
    else:
        value[name] = part
    return value
