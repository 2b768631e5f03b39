"""Converters for objects with named fields: TypedDicts, dataclasses, named tuples and the parameters of handlers."""

from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from .converter import Converter, Mismatch, Schema, SchemaWriter

UNKNOWN_FIELDS = "__posthorn_unknown__"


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
        unknown = {} if value.keys() <= self._names else _without(value, self._names)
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
        return data | self._rest.encode(_without(unknown, self._keys)) if unknown and self._rest else data

    def decode(self, data: Any) -> Any:
        values = self._decode_fields(data)
        if self._rest is not None and len(data) > len(values):
            values |= _without(data, self._keys | self._names)
        return values

    def schema(self, writer: SchemaWriter) -> Schema:
        schema = {"type": "object", "properties": {field.key: writer.of(field.converter) for field in self.fields}}
        required = [field.key for field in self.fields if field.is_required]
        return {**schema, "required": required} if required else schema

    def distance(self, data: dict[str, Any]) -> tuple[int, int, int]:
        """Counts the wrong, unknown and absent fields. It looks at one level, so nested unions take linear time."""
        wrong = sum(
            converter.is_scalar and not converter.accepts(data[key]) if key in data else is_required
            for _, key, converter, is_required in self.fields
        )
        return wrong, len(data.keys() - self._keys), len(self._keys - data.keys())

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


class Instance(Record):
    """Its values are objects of a class. `late` names the fields that the constructor does not take."""

    def __init__(self, cls: type, late: list[str], rest: Converter | None) -> None:
        super().__init__(rest)
        self.exact = cls
        self.expected = f"a {cls.__name__} object"
        self._late = late

    def encode(self, value: Any) -> Any:
        if type(value) is not self.exact:
            self._check_subclass(value)
        data = {}
        for name, key, converter, _ in self.fields:
            try:
                data[key] = converter.encode(getattr(value, name))
            except Mismatch as mismatch:
                raise mismatch.within(name) from None
        if self._rest is not None:
            data.update(getattr(value, UNKNOWN_FIELDS, ()))
        return data

    def decode(self, data: Any) -> Any:
        values = self._decode_fields(data)
        has_unknown = self._rest is not None and len(data) > len(values)
        late = [(name, values.pop(name)) for name in self._late if name in values] if self._late else ()
        try:
            instance = self.exact(**values)
        except ValueError as error:
            raise Mismatch(str(error)) from None
        for name, value in late:
            object.__setattr__(instance, name, value)
        if has_unknown and hasattr(instance, "__dict__"):
            vars(instance)[UNKNOWN_FIELDS] = _without(data, self._keys)
        return instance

    def _check_subclass(self, value: object) -> None:
        if not isinstance(value, self.exact):
            raise self.mismatch(value)
        if len(getattr(value, "__dataclass_fields__", ())) > len(getattr(self.exact, "__dataclass_fields__", ())):
            raise Mismatch(f"a {type(value).__name__} would lose fields as {self.expected}: name it in the hint")


def _without(entries: Mapping[str, Any], keys: set[str]) -> dict[str, Any]:
    return {key: value for key, value in entries.items() if key not in keys}
