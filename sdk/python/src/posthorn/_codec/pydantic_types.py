"""Leaves Pydantic's types to Pydantic 2. It is imported only when a hint needs it."""

import importlib
from contextlib import suppress
from types import UnionType
from typing import Any, Union, get_args, get_origin

from .converter import Converter, Mismatch, Schema, SchemaWriter
from .text import dump_json

_SCHEMA_DEPTH_MAX = 16
_SCHEMA_REFERENCES_MAX = 100


def needs_pydantic(hint: Any) -> bool:
    if get_origin(hint) in (Union, UnionType):
        return sum(map(needs_pydantic, get_args(hint))) > 1
    if isinstance(hint, type):
        return hasattr(hint, "__get_pydantic_core_schema__") or hasattr(hint, "__pydantic_core_schema__")
    marks = getattr(hint, "__metadata__", ())
    return any(type(mark).__module__.startswith(("pydantic.", "annotated_types")) for mark in marks)


class PydanticType(Converter):
    """`untyped` gives large integers and NaN their forms."""

    def __init__(self, hint: Any, untyped: Converter) -> None:
        self._pydantic = importlib.import_module("pydantic")
        self._adapter = self._pydantic.TypeAdapter(hint)
        self._untyped = untyped
        if isinstance(hint, type):
            self.exact = hint
            self.expected = f"a {hint.__name__} object"

    def encode(self, value: Any) -> Any:
        """Reads the data back, because Pydantic does not check assignments, and may write aliases that it ignores."""
        for by_alias in (True, False):
            data = self._dump(value, by_alias)
            with suppress(Mismatch):
                if self.decode(data) == value:
                    return data
        # A valid value may also differ, as with NaN, private attributes or a validator that converts.
        data = self._dump(value, True)
        if b'"**********"' in dump_json(data):
            raise Mismatch("Pydantic masks a secret, so it would be lost: give its field a serializer")
        self._check_classes(value, self.decode(data))
        return data

    def _check_classes(self, value: Any, read: Any) -> None:
        """Pydantic drops the fields of a subclass, and reads a union as its first member that fits."""
        if isinstance(value, self._pydantic.BaseModel) and isinstance(read, self._pydantic.BaseModel):
            written, other = type(value), type(read)
            if not issubclass(_unparameterized(written), _unparameterized(other)) or (
                written.model_fields.keys() - other.model_fields.keys()
            ):
                advice = "name it in the hint, and give models with the same fields a Literal field"
                raise Mismatch(f"a {written.__name__} would be read as a {other.__name__}: {advice}")
            value, read = vars(value), vars(read)
        if isinstance(value, dict) and isinstance(read, dict):
            for key in filter(read.__contains__, value):
                self._check_classes(value[key], read[key])
        elif isinstance(value, list | tuple) and isinstance(read, list | tuple):
            for pair in zip(value, read, strict=False):
                self._check_classes(*pair)

    def _dump(self, value: object, by_alias: bool) -> Any:
        try:
            dumped = self._adapter.dump_python(value, mode="json", by_alias=by_alias, round_trip=True, warnings=False)
        except ValueError as error:
            raise Mismatch(str(error)) from None
        return self._untyped.encode(dumped)

    def decode(self, data: Any) -> Any:
        try:
            return self._adapter.validate_json(dump_json(data))
        except self._pydantic.ValidationError as error:
            first = error.errors()[0]
            is_array = first["type"] == "bytes_type" and isinstance(first["input"], list)
            mismatch = Mismatch(
                "an array of bytes needs the hint posthorn.Bytes in a model" if is_array else first["msg"]
            )
            mismatch.path += first["loc"]
            raise mismatch from None

    def schema(self, writer: SchemaWriter) -> Schema:
        try:
            schema = self._adapter.json_schema()
        except self._pydantic.PydanticUserError:
            return {}
        return dict(self._untyped.encode(_without_references(schema)))


def _unparameterized(model: Any) -> Any:
    return model.__pydantic_generic_metadata__["origin"] or model


def _without_references(schema: Schema) -> Any:
    """OpenAPI embeds the schema in another document, where its references would not resolve."""
    definitions = {f"#/$defs/{name}": part for name, part in schema.pop("$defs", {}).items()}
    budget = _SCHEMA_REFERENCES_MAX

    def expand(part: Any, outer: tuple[str, ...], depth: int) -> Any:
        nonlocal budget
        if isinstance(part, list):
            return [expand(item, outer, depth + 1) for item in part]
        if not isinstance(part, dict):
            return part
        reference = part.get("$ref")
        if depth > _SCHEMA_DEPTH_MAX or reference in outer:
            return {}
        if isinstance(reference, str):
            budget -= 1
            return expand(definitions.get(reference, {}), (*outer, reference), depth) if budget >= 0 else {}
        if "oneOf" in part:
            part.pop("discriminator", None)
        return {key: expand(value, outer, depth + 1) for key, value in part.items()}

    return expand(schema, (), 0)
