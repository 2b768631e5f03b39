"""Compiles a type hint to a converter."""

import dataclasses
import typing
from collections import Counter, OrderedDict, abc
from decimal import Decimal
from enum import Enum
from functools import lru_cache
from types import NoneType, UnionType
from typing import Any, get_args, get_origin

from .containers import Array, Dictionary, FixedArray
from .converter import Converter, Mismatch, Reference, Schema, SchemaWriter, describe_class
from .hints import WRAPPERS, annotations_of, field_hint, json_name, layers_of, signature_of, substitute
from .instances import Instance
from .losses import lose
from .marks import ARRAYS, DICTIONARIES, Marked, base_of, last_mark, marked, name_in, unmarked
from .pydantic_marks import ModelMarks
from .pydantic_types import PydanticType, needs_pydantic
from .records import Field, Record
from .scalars import NAMED_SCALARS, SCALARS, Choice, enum_converter
from .unions import Nullable, OneOf

# These two tables map a hint to the class of its decoded values.
_ARRAYS: dict[object, type] = {
    **{cls: cls for cls in ARRAYS.values()},
    **dict.fromkeys((abc.Sequence, abc.MutableSequence, abc.Collection, abc.Iterable), list),
    **dict.fromkeys((abc.Set, abc.MutableSet), set),
}
_DICTIONARIES: dict[object, type] = {
    **{cls: cls for cls in (dict, OrderedDict, Counter)},
    **dict.fromkeys((abc.Mapping, abc.MutableMapping), dict),
}


class Untyped(Converter):
    """Encodes a value by its class, and marks it if JSON would bring back another."""

    def encode(self, value: Any) -> Any:
        cls: type = type(value)
        if cls is str or cls is bool or value is None:
            return value
        if cls is dict or cls is list:
            before = last_mark.get()
            data = _converter_of_class(cls).encode(value)
            return data if last_mark.get() is before else marked(data, "")
        data = _converter_of_class(cls).encode(value)
        if type(data) is cls and (cls is int or cls is float):
            return data
        if isinstance(value, Marked):
            # A migration has passed it on.
            return marked(data, value.mark)
        if cls in SCALARS or cls in ARRAYS.values() or (isinstance(value, dict) and name_in(data)):
            return marked(data, name_in(data) or cls.__name__)
        read = str if isinstance(data, str) else base_of(data)
        lose(
            f"{describe_class(cls)} has no type hint here, so it would come back as {describe_class(read)}: "
            "add a hint, for which a lambda must become a `def`"
        )
        return marked(data, "") if isinstance(data, dict | list) else data

    def decode(self, data: Any) -> Any:
        """A part that does not have the form of its mark stays plain JSON."""
        if not isinstance(data, Marked):
            return data
        name = "" if data.mark.startswith("~") else data.mark
        if isinstance(data, dict):
            return DICTIONARIES.get(name, dict)({key: self.decode(part) for key, part in data.items()})
        if (scalar := NAMED_SCALARS.get(name.partition(" ")[0])) and scalar.accepts(unmarked(data)):
            return scalar.decode(data)
        if not isinstance(data, list):
            return unmarked(data)
        items = [self.decode(item) for item in data]
        try:
            return ARRAYS.get(name, list)(items)
        except TypeError:
            return items

    def schema(self, writer: SchemaWriter) -> Schema:
        return {}


UNTYPED = Untyped()


@lru_cache(maxsize=1024)
def _converter_of_class(cls: type) -> Converter:
    if not (_is_record(cls) or issubclass(cls, Enum) or needs_pydantic(cls)):
        bases: list[Any] = [*SCALARS, abc.Mapping, abc.Sequence, abc.Set]
        known = [base for base in bases if issubclass(cls, base)]
        if not known:
            raise Mismatch(f"{describe_class(cls)} has no form in JSON")
        cls = known[0]
    try:
        return Compiler().compile(cls)
    except TypeError as error:
        raise Mismatch(str(error)) from None


@lru_cache(maxsize=1024)
def _converter_of_field(model: Any, name: str) -> Converter | None:
    compiler = Compiler()
    try:
        converter = compiler.compile(model.model_fields[name].annotation)
    except TypeError:
        return None
    return None if compiler.has_models else converter


class Compiler:
    """Raises `TypeError` for a hint that has no form in JSON."""

    def __init__(self, keeps_unknown: bool = False) -> None:
        self.has_decimals = False
        self.has_models = False
        self._rest = UNTYPED if keeps_unknown else None
        self._named: dict[object, Converter] = {}

    def compile(self, hint: Any) -> Converter:
        origin, arguments = get_origin(hint) or hint, get_args(hint)
        if hint is Any or hint is object or isinstance(hint, typing.TypeVar):
            return UNTYPED
        if hint in (None, typing.NoReturn, typing.Never):
            return SCALARS[NoneType]
        if needs_pydantic(hint):
            self.has_decimals = self.has_models = True
            return PydanticType(hint, ModelMarks(_converter_of_field), is_stored=self._rest is not None)
        if origin in WRAPPERS:
            return self.compile(arguments[0] if arguments else Any)
        if origin is typing.Literal:
            return Choice(arguments)
        if origin in (typing.Union, UnionType):
            return self._union(arguments)
        if isinstance(hint, typing.NewType):
            return self.compile(hint.__supertype__)
        if type(origin).__name__ == "TypeAliasType":
            return self._named.get(hint) or self._alias(hint, origin.__value__)
        if isinstance(origin, type):
            return self._class(hint, origin, arguments)
        raise TypeError(f"the hint {hint!r} has no form in JSON")

    def field(self, name: str, hint: Any, is_required: bool) -> Field:
        # With string annotations, a TypedDict does not know which of its keys are required.
        wrappers = [get_origin(layer) for layer in layers_of(hint)]
        is_required = typing.Required in wrappers or (is_required and typing.NotRequired not in wrappers)
        return Field(name, json_name(hint, name), self.compile(hint), is_required)

    def _class(self, hint: Any, cls: type, arguments: tuple[Any, ...]) -> Converter:
        first, second, *_ = *arguments, Any, Any
        if cls in SCALARS:
            self.has_decimals |= cls is Decimal
            return SCALARS[cls]
        if issubclass(cls, Enum):
            return enum_converter(cls)
        if _is_record(cls):
            return self._named.get(hint) or self._record(hint, cls)
        if cls is tuple and arguments and Ellipsis not in arguments:
            return FixedArray([self.compile(argument) for argument in arguments])
        if cls in _ARRAYS:
            return Array(_ARRAYS[cls], cls, self.compile(first))
        if cls in _DICTIONARIES:
            return Dictionary(_DICTIONARIES[cls], self.compile(first), self.compile(int if cls is Counter else second))
        raise TypeError(f"{cls.__name__} has no form in JSON: use a dataclass, a TypedDict or a model of Pydantic 2")

    def _union(self, arguments: tuple[Any, ...]) -> Converter:
        members = [self.compile(argument) for argument in arguments if argument is not NoneType]
        converter = members[0] if len(members) == 1 else OneOf(members)
        return Nullable(converter) if NoneType in arguments else converter

    def _alias(self, hint: Any, value: Any) -> Converter:
        reference = self._named[hint] = Reference()
        reference.target = self._named[hint] = self.compile(substitute(value, hint))
        return reference.target

    def _record(self, hint: Any, cls: Any) -> Converter:
        if hasattr(cls, "__required_keys__"):
            names, required, record = list(annotations_of(cls)), cls.__required_keys__, Record(self._rest)
        else:
            names = getattr(cls, "_fields", None) or [field.name for field in dataclasses.fields(cls)]
            parameters = signature_of(cls).parameters
            required = {name for name, parameter in parameters.items() if parameter.default is parameter.empty}
            if extra := required.difference(names):
                raise TypeError(f"the constructor of {cls.__name__} needs '{min(extra)}', which is not a field")
            record = Instance(cls, [name for name in names if name not in parameters], self._rest)
        self._named[hint] = record
        fields = []
        for name in names:
            try:
                fields.append(self.field(name, field_hint(hint, name), name in required))
            except TypeError as error:
                raise TypeError(f"{cls.__name__}.{name}: {error}") from None
        record.define(fields)
        return record


def _is_record(cls: type) -> bool:
    is_named_tuple = issubclass(cls, tuple) and hasattr(cls, "_fields")
    return is_named_tuple or dataclasses.is_dataclass(cls) or hasattr(cls, "__required_keys__")
