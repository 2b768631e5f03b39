"""Compares a value with what Pydantic has read from its JSON, and names the first difference."""

from enum import IntEnum
from types import NoneType, UnionType
from typing import Any, Union, get_args, get_origin

from .converter import Converter, Mismatch, describe_class
from .instances import attributes_of
from .losses import check_attributes, lose, tolerating
from .parts import is_dataclass_object, is_equal, is_model, parts_of
from .records import without

_ADVICE = "name it in the hint, and give models with the same fields a Literal field"


class _Demand(IntEnum):
    NOTHING = 0
    EQUAL = 1
    SAME_CLASS = 2


class Comparison:
    """Outside of models and stored values, a validator may convert: the sender's value is then only its input."""

    def __init__(self, untyped: Converter, is_stored: bool) -> None:
        self._untyped = untyped
        self._is_stored = is_stored

    def is_kept(self, value: Any, read: Any) -> bool:
        try:
            tolerating(lambda one: self.check(one, read), value, is_tolerant=False)
        except Mismatch:
            return False
        return True

    def check(self, value: Any, read: Any) -> None:
        self._check(value, read, _Demand.EQUAL if self._is_stored else _Demand.NOTHING)

    def _check(self, value: Any, read: Any, demand: _Demand) -> None:
        if is_model(value) and is_model(read):
            self._check_model(value, read)
        elif is_dataclass_object(value) and type(value) is type(read):
            self._check_dataclass(value, read, max(demand, _Demand.EQUAL))
        elif isinstance(value, dict) and isinstance(read, dict):
            self._check_parts(value, read, demand)
            if demand and value.keys() != read.keys():
                lose("its keys would change: give them a hint")
        elif isinstance(value, list | tuple) and isinstance(read, list | tuple):
            self._check_parts(value, read, demand)
            if demand and (isinstance(value, list) != isinstance(read, list) or len(value) != len(read)):
                _lose_value(value, read)
        elif (demand or is_dataclass_object(value)) and not is_equal(value, read):
            _lose_value(value, read)
        # An integer is the usual default of other numbers.
        if demand is _Demand.SAME_CLASS and type(value) not in (type(read), int) and not is_model(value):
            _lose_value(value, read)

    def _check_model(self, value: Any, read: Any) -> None:
        """Pydantic drops the fields of a subclass, and reads a union as its first member that fits."""
        written, other = _unparameterized(type(value)), _unparameterized(type(read))
        problem = f"a {type(value).__name__} would be read as a {type(read).__name__}: {_ADVICE}"
        if not issubclass(written, other) or written.model_fields.keys() - other.model_fields.keys():
            raise Mismatch(problem)
        if written is not other:
            lose(problem)
        for name, field in type(read).model_fields.items():
            part, read_part = getattr(value, name, None), getattr(read, name, None)
            if field.exclude and not is_equal(part, read_part):
                lose(f"its field '{name}' has exclude=True, so it would be lost: use another model here")
            # This hint does not promise a class.
            if isinstance(part, tuple) and isinstance(read_part, list) and "Sequence[" in repr(field.annotation):
                part = list(part)
            try:
                self._check(part, read_part, _Demand.SAME_CLASS if _is_vague(field.annotation) else _Demand.EQUAL)
            except Mismatch as mismatch:
                raise mismatch.within(name) from None
        self._check(value.__pydantic_extra__, read.__pydantic_extra__, _Demand.SAME_CLASS)
        check_attributes(value.__pydantic_private__ or {}, read.__pydantic_private__ or {}, self._untyped)

    def _check_dataclass(self, value: Any, read: Any, demand: _Demand) -> None:
        self._check_parts(value, read, demand)
        others = without(getattr(value, "__dict__", {}), attributes_of(type(value)))
        check_attributes(others, getattr(read, "__dict__", {}), self._untyped)

    def _check_parts(self, value: Any, read: Any, demand: _Demand) -> None:
        read_parts = dict(parts_of(read))
        for key, part in parts_of(value):
            try:
                if key in read_parts:
                    self._check(part, read_parts[key], demand)
            except Mismatch as mismatch:
                raise (mismatch.within(key) if is_dataclass_object(value) else mismatch.within_item(key)) from None


def _is_vague(hint: Any) -> bool:
    """Returns true if the hint does not say which class a part has."""
    members = [one for one in get_args(hint) if one is not NoneType]
    is_union = get_origin(hint) in (Union, UnionType) and len(members) > 1
    return is_union or hint is Any or hint is object or any(map(_is_vague, members))


def _lose_value(value: object, read: object) -> None:
    if type(value) is type(read):
        lose("Pydantic would read another value: its validators and serializers must leave a valid value as it is")
    else:
        lose(f"{describe_class(type(value))} would come back as {describe_class(type(read))}: name it in the hint")


def _unparameterized(model: Any) -> Any:
    return model.__pydantic_generic_metadata__["origin"] or model
