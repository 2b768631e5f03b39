"""Converters for lists, sets, tuples and dictionaries."""

from collections import OrderedDict, deque
from collections.abc import Callable, Iterable, Mapping, Sequence, Set
from functools import lru_cache
from itertools import repeat
from typing import Any

from .converter import Converter, Mismatch, Schema, SchemaWriter
from .losses import lose
from .marks import ARRAYS, DICTIONARIES, FACTORIES, Marked, marked, name_in, unmarked
from .scalars import SCALARS
from .text import dump_json

_HARMLESS_METHODS = {
    "__new__",
    "__init__",
    "__repr__",
    "__str__",
    "__getnewargs__",
    "__class_getitem__",
    "__init_subclass__",
}


def _convert_items(functions: Iterable[Callable[[Any], Any]], items: Iterable[Any]) -> list[Any]:
    converted = []
    try:
        for convert, item in zip(functions, items, strict=False):
            converted.append(convert(item))
    except Mismatch as mismatch:
        raise mismatch.within_item(len(converted)) from None
    return converted


def _ignored_in_items(converters: Iterable[Converter], items: Iterable[Any]) -> Iterable[str]:
    return (f"[]{path}" for one, item in zip(converters, items, strict=False) for path in one.ignored(item))


def _lose_class(value: object, base: type) -> None:
    lose(f"{type(value).__name__} would come back as {base.__name__}: convert it, or change the hint")


@lru_cache(maxsize=256)
def _behaves_differently(cls: type, base: type) -> bool:
    """Returns true for a subclass that replaces a method of its base, or makes values for missing keys."""
    own = (one for one in cls.__mro__ if one not in base.__mro__ and one is not OrderedDict)
    names = {name for one in own for name, member in vars(one).items() if callable(member)} - _HARMLESS_METHODS
    return issubclass(cls, base) and any(name == "__missing__" or callable(getattr(base, name, None)) for name in names)


def _check_subclass(value: object, base: type) -> None:
    if _behaves_differently(type(value), base):  # type: ignore[arg-type]
        _lose_class(value, base)


def _name_of_dictionary(value: object) -> str:
    factory = getattr(value, "default_factory", None)
    return f"{type(value).__name__} {factory.__name__}" if factory in FACTORIES else type(value).__name__


class Array(Converter):
    expected = "a list"
    exact: type

    def __init__(self, cls: type, hinted: type, item: Converter) -> None:
        self.exact = cls
        self._allowed = hinted
        # A set equals a frozenset.
        self._hinted = Set if issubclass(hinted, Set) else hinted
        self._item = item

    def encode(self, value: Any) -> Any:
        if self.exact is deque and getattr(value, "maxlen", None) is not None:
            raise Mismatch("a deque would lose its maxlen: remove old items yourself")
        if type(value) is list or (isinstance(value, Sequence) and not isinstance(value, str)):
            items = _convert_items(repeat(self._item.encode), value)
        elif isinstance(value, Set):
            # The order of a set differs between processes, but equal values must have equal bytes.
            items = sorted(_convert_items(repeat(self._item.encode), value), key=dump_json)
        else:
            raise self.mismatch(value)
        if type(value) is self.exact:
            return items
        if not isinstance(value, self._hinted) or getattr(value, "maxlen", None) is not None:
            _lose_class(value, self.exact)
        elif type(value) in ARRAYS.values() and issubclass(type(value), self._allowed):
            return marked(items, f"~{type(value).__name__}")
        else:
            _check_subclass(value, self.exact)
        return items

    def decode(self, data: Any) -> Any:
        if not isinstance(data, list):
            raise self.mismatch(data)
        items = _convert_items(repeat(self._item.decode), data)
        cls = self.exact if type(data) is list else ARRAYS.get(name_in(data), self.exact)
        try:
            return (cls if issubclass(cls, self._allowed) else self.exact)(items)
        except TypeError as error:
            raise Mismatch(str(error)) from None

    def ignored(self, data: Any) -> Iterable[str]:
        return _ignored_in_items(repeat(self._item), data)

    def schema(self, writer: SchemaWriter) -> Schema:
        return {"type": "array", "items": writer.of(self._item)}


class FixedArray(Converter):
    expected = "a tuple"
    exact = tuple

    def __init__(self, items: list[Converter]) -> None:
        self._items = items

    def encode(self, value: Any) -> Any:
        items = _convert_items((item.encode for item in self._items), self._checked(value))
        if type(value) is not tuple:
            (_check_subclass if isinstance(value, tuple) else _lose_class)(value, tuple)
        return items

    def decode(self, data: Any) -> Any:
        return tuple(_convert_items((item.decode for item in self._items), self._checked(data)))

    def ignored(self, data: Any) -> Iterable[str]:
        return _ignored_in_items(self._items, data)

    def schema(self, writer: SchemaWriter) -> Schema:
        items = [writer.of(item) for item in self._items]
        return {"type": "array", "prefixItems": items, "minItems": len(items), "maxItems": len(items)}

    def _checked(self, items: object) -> Sequence[Any]:
        if not isinstance(items, list | tuple):
            raise self.mismatch(items)
        if len(items) != len(self._items):
            raise Mismatch(f"expected {len(self._items)} items, got {len(items)}")
        return items


class Dictionary(Converter):
    expected = "an object"
    exact: type

    def __init__(self, cls: type, key: Converter, value: Converter) -> None:
        self.exact = cls
        self._key = key
        self._value = value

    def encode(self, value: Any) -> Any:
        data = self._convert(value, self._encode_key, self._value.encode)
        if type(value) is self.exact:
            return data
        name = _name_of_dictionary(value)
        if self.exact is dict and name in DICTIONARIES and type(DICTIONARIES[name]({})) is type(value):
            return marked(data, f"~{name}")
        _check_subclass(value, self.exact)
        return data

    def decode(self, data: Any) -> Any:
        is_marked = type(data) is not dict and self.exact is dict
        make = DICTIONARIES.get(name_in(data), dict) if is_marked else self.exact
        return make(self._convert(data, self._decode_key, self._value.decode))

    def ignored(self, data: Any) -> Iterable[str]:
        return _ignored_in_items(repeat(self._value), data.values())

    def schema(self, writer: SchemaWriter) -> Schema:
        return {"type": "object", "additionalProperties": writer.of(self._value)}

    def _convert(self, entries: Any, key_of: Callable[[Any], Any], value_of: Callable[[Any], Any]) -> dict[Any, Any]:
        if type(entries) is not dict and not isinstance(entries, Mapping):
            raise self.mismatch(entries)
        converted = {}
        for key, value in entries.items():
            try:
                converted[key_of(key)] = value_of(value)
            except Mismatch as mismatch:
                raise mismatch.within_item(key) from None
        return converted

    def _encode_key(self, key: object) -> str:
        form = self._key.encode(key)
        if type(form) is not str and isinstance(form, Marked):
            lose("a key would lose its type, zone or fold: give the keys a hint, and pass times as key.astimezone(UTC)")
            form = unmarked(form)
        if isinstance(form, str):
            return form
        if type(form) is int and self._decode_key(str(form)) == key:
            return str(form)
        raise Mismatch("a key must be a string, or an integer with a hint such as dict[int, str]")

    def _decode_key(self, key: str) -> Any:
        try:
            return self._key.decode(key)
        except Mismatch:
            if not SCALARS[int].accepts(key):
                raise
        return self._key.decode(int(key))
