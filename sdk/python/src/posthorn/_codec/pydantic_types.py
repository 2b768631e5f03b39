"""Leaves Pydantic's types to Pydantic 2. It is imported only when a hint needs it."""

import importlib
from collections.abc import Iterable, Iterator
from contextlib import suppress
from copy import copy
from decimal import Decimal
from functools import partial
from types import UnionType
from typing import Any, Union, get_args, get_origin

from .._source_lines import line_of_function, with_line
from .comparison import check_kept, is_kept
from .converter import Converter, Mismatch, Schema, SchemaWriter
from .hints import JsonName, annotations_of, field_hint, json_name
from .losses import is_checking, lose, refuse, tolerating
from .parts import all_parts, is_dataclass_object, is_model, is_root_model, parts_of
from .pydantic_ignored import ignored_by_pydantic
from .pydantic_marks import ModelMarks, places_of, written_key
from .scalars import SCALARS, needs_zone_mark
from .text import dump_json, literal_of, literals
from .unset_fields import MARK, Tree, fields_to_mark, fields_to_omit, mark_unset

_MASK = b'"**********"'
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
    def __init__(self, hint: Any, marks: ModelMarks, is_stored: bool) -> None:
        self._pydantic = importlib.import_module("pydantic")
        self._adapter = self._pydantic.TypeAdapter(hint)
        self._marks = marks
        self._is_stored = is_stored
        described = repr(self._adapter.core_schema)
        self._has_sets = "'set'" in described or "'frozenset'" in described
        self._has_times = "'datetime'" in described or "'time'" in described
        self._misnamed = next(_misnamed_fields(self._adapter.core_schema), None)
        # With these, equal values may still differ in a class or in an attribute.
        self._is_equality_enough = not any(f"'type': '{name}'" in described for name in ("any", "union", "dataclass"))
        if isinstance(hint, type):
            self.exact = hint
            self.expected = f"a {hint.__name__} object"

    def encode(self, value: Any) -> Any:
        data = self._readable_form(value)
        if self._misnamed and is_checking():
            refuse(self._misnamed, TypeError)
        if isinstance(data, dict) and (unset := fields_to_mark(value)):
            data[MARK] = unset
        return data

    def decode(self, data: Any) -> Any:
        if self._misnamed:
            refuse(self._misnamed, TypeError)
        unset = None
        if self._is_stored and isinstance(data, dict) and MARK in data:
            unset = (data := copy(data)).pop(MARK)
        value = self._validate(data)
        if literals.get():
            # Pydantic makes a float of each number, also for a Decimal. It reads a string exactly.
            decimals = {part for part in all_parts(value) if isinstance(part, Decimal) and part.is_finite()}
            if decimals and (exact := _with_exact_numbers(data, decimals)) != data:
                value = self._validate(exact)
        mark_unset(value, unset)
        return self._marks.restore(value, data)

    def ignored(self, data: Any) -> Iterable[str]:
        return ignored_by_pydantic(self.decode(data), data)

    def schema(self, writer: SchemaWriter) -> Schema:
        try:
            schema = self._adapter.json_schema()
        except self._pydantic.PydanticUserError:
            return {}
        return dict(_with_exact_forms(_without_references(schema)))

    def _readable_form(self, value: Any) -> Any:
        """Reads the data back, because Pydantic does not check assignments, and may write aliases that it ignores."""
        zone_count = _zone_count(value) if self._has_times else 0
        for data in self._forms(value, fields_to_omit(value)):
            with suppress(Mismatch):
                read = self._validate(data)
                is_equal = read == value
                if is_equal and self._is_equality_enough and not zone_count:
                    return data
                # A valid value may also differ, as with NaN or a private attribute that is not data.
                if not is_equal and _MASK in dump_json(data):
                    continue
                if is_equal and not zone_count and self._is_kept(value, read):
                    return data
                data = tolerating(partial(self._marks.add, value), data)
                if self._is_kept(value, read := self._marks.restore(read, data)):
                    break
        else:
            data = self._dump(value, True, {})
            if _MASK in dump_json(data):
                raise Mismatch("Pydantic masks a secret, so it would be lost: give its field a serializer")
            data = tolerating(partial(self._marks.add, value), data)
            check_kept(value, read := self._marks.restore(self._validate(data), data))
        if zone_count and _zone_count(read) < zone_count:
            lose(
                "a time would lose its zone or fold: "
                "use a zoneinfo.ZoneInfo outside of sets and keys, or pass value.astimezone(UTC)"
            )
        return data

    def _is_kept(self, value: Any, read: Any) -> bool:
        """Outside of objects and stored values, a validator may convert: the sender's value is only its input."""
        if self._is_stored or any(is_model(part) or is_dataclass_object(part) for part in all_parts(value)):
            return is_kept(value, read)
        return True

    def _forms(self, value: Any, omitted: Tree) -> Iterator[Any]:
        for exclude in (omitted, {}) if omitted else ({},):
            yield self._dump(value, True, exclude)
            yield self._dump(value, False, exclude)
            data = self._dump(value, True, exclude)
            if _add_validation_aliases(value, data):
                yield data

    def _dump(self, value: object, by_alias: bool, exclude: Tree) -> Any:
        try:
            dumped = self._adapter.dump_python(
                value, mode="json", by_alias=by_alias, exclude=exclude or None, round_trip=True, warnings=False
            )
        except ValueError as error:
            raise Mismatch(str(error)) from None
        data = _with_exact_forms(dumped)
        if self._has_sets:
            # The order of a set differs between processes, but equal values must have equal bytes.
            for part, form in reversed(list(_pairs(value, data))):
                if isinstance(part, set | frozenset) and isinstance(form, list):
                    form.sort(key=dump_json)
        return data

    def _validate(self, data: Any) -> Any:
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


def _misnamed_fields(schema: object) -> Iterator[str]:
    """Describes each `JsonName` in the classes of a core schema, unless an alias gives the field that name."""
    if isinstance(schema, dict) and isinstance(cls := schema.get("cls"), type):
        for name, key in _ignored_names(cls):
            text = f"Pydantic ignores the JsonName of {cls.__name__}.{name}: use pydantic.Field(alias={key!r})"
            yield with_line(text, line_of_function(cls))
    if isinstance(schema, dict) and schema.get("type") == "default":
        yield from _misnamed_fields(schema.get("schema"))
    elif isinstance(schema, dict | list | tuple):
        for _, part in parts_of(schema):
            yield from _misnamed_fields(part)


def _ignored_names(cls: Any) -> Iterator[tuple[str, str]]:
    if hasattr(cls, "__pydantic_fields_set__"):
        for name, field in cls.model_fields.items():
            aliases = (name, *getattr(field.validation_alias, "choices", [field.validation_alias]))
            yield from ((name, one.name) for one in field.metadata if type(one) is JsonName and one.name not in aliases)
        return
    for name in getattr(cls, "__dataclass_fields__", None) or annotations_of(cls):
        with suppress(TypeError):
            if (key := json_name(field_hint(cls, name), name)) != name:
                yield name, key


def _pairs(value: Any, data: Any) -> Iterator[tuple[Any, Any]]:
    """Yields the value and its parts, each with its JSON data."""
    yield value, data
    if is_root_model(value):
        yield from _pairs(value.root, data)
    else:
        for _, part, key in places_of(value, data):
            yield from _pairs(part, data[key])


def _zone_count(value: object) -> int:
    parts = list(all_parts(value))
    keys = (key for part in parts if isinstance(part, dict) for key in part)
    return sum(map(needs_zone_mark, (*parts, *keys)))


def _with_exact_forms(data: Any) -> Any:
    """Gives large integers and NaN the forms that they have outside of Pydantic."""
    if isinstance(data, dict):
        return {key: _with_exact_forms(part) for key, part in data.items()}
    if isinstance(data, list | tuple):
        return [_with_exact_forms(part) for part in data]
    return SCALARS[type(data)].encode(data) if type(data) in (int, float) else data


def _add_validation_aliases(value: Any, data: Any) -> bool:
    """Repeats each field under the name that its model reads. Other programs may read the name that it writes."""
    has_added = False
    for part, form in list(_pairs(value, data)):
        for name, field in type(part).model_fields.items() if is_model(part) and isinstance(form, dict) else ():
            aliases = getattr(field.validation_alias, "choices", [field.validation_alias])
            alias = next((one for one in aliases if isinstance(one, str)), None)
            if alias and alias not in form and (key := written_key(part, name, form)) in form:
                form[alias] = form[key] if part.model_config.get("extra", "ignore") == "ignore" else form.pop(key)
                has_added = True
    return has_added


def _with_exact_numbers(data: Any, decimals: set[Decimal]) -> Any:
    if isinstance(data, dict):
        return {key: _with_exact_numbers(part, decimals) for key, part in data.items()}
    if isinstance(data, list):
        return [_with_exact_numbers(part, decimals) for part in data]
    if isinstance(data, float) and (rounded := Decimal(repr(data))) in decimals:
        with suppress(ArithmeticError):
            if Decimal(literal_of(data)) == rounded:
                return data
        return literal_of(data)
    return data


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
