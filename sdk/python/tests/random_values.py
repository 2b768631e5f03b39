"""Generates type hints, each with a value. Some of the values cannot come back from their JSON as they went in."""

import dataclasses
import enum
import importlib.util
import itertools
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Mapping, Sequence
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal
from typing import Any, NamedTuple, TypedDict
from uuid import UUID
from zoneinfo import ZoneInfo

from hypothesis import strategies as st

pydantic: Any = importlib.import_module("pydantic") if importlib.util.find_spec("pydantic") else None
HAS_PYDANTIC = pydantic is not None and pydantic.VERSION >= "2"

_names = (f"Type{number}" for number in itertools.count())


class Colour(enum.Enum):
    RED = "red"
    GREEN = 2


class Size(enum.StrEnum):
    SMALL = "1"


class Case(NamedTuple):
    hint: Any
    value: Any


def _cases(hint: Any, values: st.SearchStrategy[Any]) -> st.SearchStrategy[Case]:
    return values.map(lambda value: Case(hint, value))


_ZONES = st.sampled_from([None, UTC, timezone(timedelta(hours=-3, minutes=-30)), ZoneInfo("Europe/Berlin")])
_TEXTS = st.text(max_size=3) | st.sampled_from(["15", "NaN", "2030-01-02", "\ud83d"])
_KEYS = st.one_of(
    _cases(str, _TEXTS),
    _cases(int, st.integers(-2, 2) | st.integers(2**53 - 1, 2**70)),
    _cases(date, st.dates()),
    _cases(UUID, st.uuids()),
    _cases(Colour, st.sampled_from(Colour)),
    _cases(Size, st.just(Size.SMALL)),
    _cases(Decimal, st.decimals(allow_nan=False) | st.just(Decimal(15))),
)
_SCALARS = st.one_of(
    _KEYS,
    _cases(None, st.none()),
    _cases(bool, st.booleans()),
    _cases(float, st.floats()),
    _cases(bytes, st.binary(max_size=3)),
    _cases(datetime, st.datetimes(timezones=_ZONES)),
    _cases(time, st.times(timezones=_ZONES)),
    _cases(timedelta, st.timedeltas()),
)


@st.composite
def _collections(draw: Any, inner: st.SearchStrategy[Case]) -> Case:
    (hint, value), (key_hint, key) = draw(inner), draw(_KEYS)
    choices = [
        Case(list[hint], [value, value]),
        Case(list[hint], (value,)),
        Case(tuple[hint, ...], (value,)),
        Case(tuple[hint, key_hint], (value, key)),
        Case(tuple[hint, key_hint], [value, key]),
        Case(deque[hint], deque([value])),
        Case(set[key_hint], {key}),
        Case(frozenset[key_hint], frozenset([key])),
        Case(set[key_hint], [key, key]),
        Case(dict[key_hint, hint], {key: value}),
        Case(OrderedDict[key_hint, hint], OrderedDict({key: value})),
        Case(Counter[key_hint], Counter([key])),
        Case(Any, defaultdict(list, a=value)),
        Case(Any, [value, key, value, None, value]),
        Case(Sequence[hint], (value, value)),
        Case(Mapping[key_hint, hint], OrderedDict({key: value})),
        Case(dict[key_hint, int], Counter([key])),
    ]
    return draw(st.sampled_from(choices))


@st.composite
def _vaguer_hints(draw: Any, inner: st.SearchStrategy[Case]) -> Case:
    (hint, value), other = draw(inner), draw(inner).hint
    hint, other = (type(None) if one is None else one for one in (hint, other))
    if hint is Any:
        return Case(Any, value)
    return Case(draw(st.sampled_from([Any, hint | None, hint | other, other | hint])), value)


@st.composite
def _records(draw: Any, inner: st.SearchStrategy[Case]) -> Case:
    cases = dict(zip("ab", draw(st.lists(inner, min_size=1, max_size=2)), strict=False))
    hints = {name: case.hint for name, case in cases.items()}
    values = {name: case.value for name, case in cases.items()}
    sort = draw(st.sampled_from(["dataclass", "subclass", "attribute", "constructor", "tuple", "dict"]))
    if sort == "dict":
        return Case(TypedDict(next(_names), hints), values)
    if sort == "tuple":
        cls = NamedTuple(next(_names), list(hints.items()))
    elif sort == "constructor":
        fields, hook = [*hints.items(), ("cents", int, 1)], lambda self: setattr(self, "cents", self.cents * 100)
        cls = dataclasses.make_dataclass(next(_names), fields, namespace={"__post_init__": hook})
    else:
        cls = dataclasses.make_dataclass(next(_names), list(hints.items()))
    value = (type(next(_names), (cls,), {}) if sort == "subclass" else cls)(**values)
    if sort == "attribute":
        value.note = "late"
    return Case(cls, value)


@st.composite
def _models(draw: Any, inner: st.SearchStrategy[Case]) -> Case:
    hint, value = draw(inner)
    option = draw(st.sampled_from(["", "alias", "validation_alias", "serialization_alias", "exclude"]))
    field = pydantic.Field(None, **({option: option == "exclude" or "B"} if option else {}))
    try:
        cls = pydantic.create_model(next(_names), a=(hint, ...), b=(int | None, field), c=(list[int], []))
        made = cls if draw(st.integers(0, 3)) else pydantic.create_model(next(_names), __base__=cls)
        model = made(a=value)
    except (pydantic.PydanticUserError, ValueError):
        return Case(hint, value)
    if draw(st.booleans()):
        model.b = draw(st.sampled_from([None, 15]))
    if draw(st.booleans()):
        model.c.append(1)
    return Case(cls, model)


def _composed(inner: st.SearchStrategy[Case]) -> st.SearchStrategy[Case]:
    makers = [_collections, _vaguer_hints, _records, *([_models] if HAS_PYDANTIC else [])]
    return st.one_of([make(inner) for make in makers])


_SHALLOW = _SCALARS | _composed(_SCALARS)
CASES = _composed(_SCALARS) | _composed(_SHALLOW) | _composed(_composed(_SHALLOW))


def is_identical(one: Any, other: Any) -> bool:
    """Returns true if the values are equal, and have the same classes at each level."""
    if type(one) is not type(other):
        return False
    if isinstance(one, set | frozenset):
        return is_identical(sorted(one, key=repr), sorted(other, key=repr))
    if isinstance(one, datetime | time) and ZoneInfo in (type(one.tzinfo), type(other.tzinfo)):
        return (one, one.tzinfo, one.fold) == (other, other.tzinfo, other.fold)
    if isinstance(one, datetime | time) and one.tzinfo is None and one.fold != other.fold:
        return False
    if isinstance(one, defaultdict) and one.default_factory is not other.default_factory:
        return False
    if isinstance(one, dict):
        return is_identical(list(one.items()), list(other.items()))
    if isinstance(one, list | tuple | deque):
        return len(one) == len(other) and all(map(is_identical, one, other))
    if dataclasses.is_dataclass(one) or hasattr(one, "model_fields_set"):
        return is_identical(vars(one), vars(other))
    return one == other or (one != one and other != other)
