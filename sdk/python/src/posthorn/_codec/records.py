"""The converter for dictionaries with named fields: TypedDicts and the parameters of handlers."""

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from .converter import Converter, Mismatch, Schema, SchemaWriter


class Field(NamedTuple):
    name: str
    key: str
    converter: Converter
    is_required: bool


class Record(Converter):
    """Its values are dictionaries. `rest` encodes the unknown fields. Without it, they are ignored when decoding."""

    expected = "an object"
    exact: type = dict

    def __init__(self, rest: Converter | None = None) -> None:
        self._rest = rest

    def define(self, fields: Iterable[Field]) -> None:
        """Is separate from the constructor, because a field may refer to this record."""
        self.fields = list(fields)
        self._names = {field.name for field in self.fields}
        self._keys = {field.key for field in self.fields}
        if len(self._keys) < len(self.fields):
            raise TypeError("two fields have the same name in JSON")

    def encode(self, value: Any) -> Any:
        if type(value) is not dict and not isinstance(value, Mapping):
            raise self.mismatch(value)
        unknown = {} if value.keys() <= self._names else without(value, self._names)
        if unknown and self._rest is None:
            raise Mismatch("is unknown").within(next(iter(unknown)))
        data = {}
        for name, key, converter, is_required in self.fields:
            try:
                if name in value:
                    data[key] = converter.encode(value[name])
                elif is_required:
                    raise Mismatch("is missing")
            except Mismatch as mismatch:
                raise mismatch.within(name) from None
        return data | self._rest.encode(without(unknown, self._keys)) if unknown and self._rest else data

    def decode(self, data: Any) -> Any:
        values = self._decode_fields(data)
        if self._rest is not None and len(data) > len(values):
            values |= {key: self._rest.decode(data[key]) for key in without(data, self._keys | self._names)}
        return values

    def schema(self, writer: SchemaWriter) -> Schema:
        schema = {"type": "object", "properties": {field.key: writer.of(field.converter) for field in self.fields}}
        required = [field.key for field in self.fields if field.is_required]
        return {**schema, "required": required} if required else schema

    def ignored(self, data: Any) -> Iterable[str]:
        yield from (f".{key}" for key in data if key not in self._keys)
        for _, key, converter, _ in self.fields:
            if key in data and not converter.is_scalar:
                yield from (f".{key}{path}" for path in converter.ignored(data[key]))

    def distance(self, data: dict[str, Any]) -> tuple[int, int, int]:
        """Counts the wrong, unknown and absent fields. It looks at one level, so nested unions take linear time."""
        return len(self.wrong_keys(data)), len(data.keys() - self._keys), len(self._keys - data.keys())

    def wrong_keys(self, data: dict[str, Any]) -> list[str]:
        """Returns the fields that are missing, and the scalar fields that are invalid."""
        return [
            key
            for _, key, converter, is_required in self.fields
            if (converter.is_scalar and not converter.accepts(data[key]) if key in data else is_required)
        ]

    def dropped_keys(self, data: dict[str, Any]) -> set[str]:
        return data.keys() - self._keys if self._rest is None else set()

    def _decode_fields(self, data: Any) -> dict[str, Any]:
        if not isinstance(data, dict):
            raise self.mismatch(data)
        values = {}
        for name, key, converter, is_required in self.fields:
            try:
                if key in data:
                    values[name] = converter.decode(data[key])
                elif is_required:
                    raise Mismatch("is missing")
            except Mismatch as mismatch:
                raise mismatch.within(key) from None
        return values


def without(entries: Mapping[str, Any], keys: set[str]) -> dict[str, Any]:
    return {key: value for key, value in entries.items() if key not in keys}
