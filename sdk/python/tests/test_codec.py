"""Type hints as the schema. All annotations in this file are strings."""

from __future__ import annotations

import enum
import functools
import json
import math
import random
import re
import sys
from collections import Counter, deque
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from textwrap import dedent
from types import ModuleType
from typing import Annotated, Any, Generic, Literal, NamedTuple, NewType, NotRequired, TypedDict, TypeVar
from uuid import UUID

import pytest

import posthorn
from posthorn import DecodeError, EncodeError, JsonName
from posthorn._codec import ANY, Signature, codec_of, result_codec
from posthorn._duration import date_of, datetime_of, milliseconds, time_limit

T = TypeVar("T")


class Colour(enum.Enum):
    RED = "red"


class Rights(enum.IntFlag):
    READ = 1
    WRITE = 2


@dataclass(frozen=True)
class Line:
    sku: str
    count: int = 1

    def __post_init__(self):
        if self.count < 0:
            raise ValueError("the count is negative")


@dataclass(frozen=True)
class Gift(Line):
    note: str = ""


@dataclass
class Order:
    order_id: Annotated[int, JsonName("orderId")]
    lines: list[Line] = field(default_factory=list)
    total: int = field(default=0, init=False)


class Tree(TypedDict):
    name: str
    children: NotRequired[list[Tree]]


class Point(NamedTuple):
    x: int
    y: int = 0


@dataclass(slots=True)
class Box(Generic[T]):
    items: list[T]


@dataclass
class DateBox(Box[date]):
    pass


@dataclass
class Left:
    next: Left | Right | None = None
    side: Literal["left"] = "left"


@dataclass
class Right:
    next: Left | Right | None = None
    side: Literal["right"] = "right"


@dataclass
class Refund:
    sku: str
    count: int


DAY = date(2030, 1, 2)
FORMS = [
    (int, 2**53, 2**53),
    (int, -(2**53) - 1, "-9007199254740993"),
    (float, -math.inf, "-Infinity"),
    (bytes, b"\0\xff", [0, 255]),
    (datetime, datetime(2030, 1, 2, tzinfo=UTC), "2030-01-02T00:00:00+00:00"),
    (time, time(9, 30), "09:30:00"),
    (timedelta, timedelta(milliseconds=1500), 1.5),
    (UUID, UUID(int=1), "00000000-0000-0000-0000-000000000001"),
    (Decimal, Decimal("9.90"), "9.90"),
    (Colour, Colour.RED, "red"),
    (Rights, Rights.READ | Rights.WRITE, 3),
    (Literal[1, True], True, True),
    (NewType("Sku", str), "é😀", "é😀"),
    (tuple[int, date], (1, DAY), [1, "2030-01-02"]),
    (tuple[int, ...], (1, 2, 3), [1, 2, 3]),
    (frozenset[str], frozenset("cab"), ["a", "b", "c"]),
    (deque[int], deque([1]), [1]),
    (Sequence[date | None], [DAY, None], ["2030-01-02", None]),
    (Mapping[Colour, int], {Colour.RED: 1}, {"red": 1}),
    (Counter[str], Counter("aa"), {"a": 2}),
    (int | str, "12", "12"),
    (float | int, 1, 1),
    (datetime | date, DAY, "2030-01-02"),
    (Order, Order(7, [Line("a")]), {"orderId": 7, "lines": [{"sku": "a", "count": 1}], "total": 0}),
    (Tree, {"name": "a", "children": [{"name": "b"}]}, {"name": "a", "children": [{"name": "b"}]}),
    (Point, Point(1), {"x": 1, "y": 0}),
    (Box[date], Box([DAY]), {"items": ["2030-01-02"]}),
    (DateBox, DateBox([DAY]), {"items": ["2030-01-02"]}),
    (Line | Gift, Gift("a"), {"sku": "a", "count": 1, "note": ""}),
    (Left, Left(Right()), {"next": {"next": None, "side": "right"}, "side": "left"}),
]


def decode(hint, data):
    return codec_of(hint).decode(json.dumps(data).encode(), "message")


@pytest.mark.parametrize(("hint", "value", "form"), FORMS)
def test_a_value_has_its_form_and_comes_back_with_its_type(hint, value, form):
    assert json.loads(codec_of(hint).encode(value, "message")) == json.loads(ANY.encode(value, "message")) == form
    assert (decode(hint, form), type(decode(hint, form))) == (value, type(value))


def test_the_forms_of_other_senders_are_read():
    assert decode(list[int], ["5", 5.0]) == [5, 5]
    assert math.isnan(decode(float, "NaN"))
    assert decode(datetime, "2030-01-02T00:00:00.000Z") == datetime(2030, 1, 2, tzinfo=UTC)
    assert decode(dict[Rights, Line], {"1": {"sku": "a", "newer": 1}}) == {Rights.READ: Line("a")}
    assert decode(Order, {"orderId": 1, "total": 5}).total == 5
    assert [codec_of(hint).decode(None, "reply") for hint in (int | None, Left)] == [None, Left()]


@pytest.mark.parametrize(
    ("hint", "data", "text"),
    [
        (Order, {}, "orderId: is missing"),
        (Order, {"orderId": 1, "lines": [{"sku": "a"}, {"sku": 1}]}, "lines[1].sku: expected a string, got int"),
        (list[Line], [{"sku": "a", "count": -1}], "[0]: the count is negative"),
        (int, True, "expected an integer, got bool"),
        (int, 1.5, "expected an integer, got float"),
        (bytes, 10**12, "expected an array of bytes"),
        (Colour, "blue", "expected 'red'"),
        (tuple[int, int], [1], "expected 2 items, got 1"),
        (Line | int, {"sku": None}, "sku: expected a string, got None"),
    ],
)
def test_an_error_names_the_field(hint, data, text):
    with pytest.raises(DecodeError, match=f"^invalid message: {re.escape(text)}$"):
        decode(hint, data)


@pytest.mark.parametrize(
    ("hint", "value", "text"),
    [
        (Order, Order(1, [Line("a", 0.5)]), "lines[0].count: expected an integer"),
        (Line, Gift("a"), "would lose fields"),
        (Line | Refund, Refund("a", 1), "give them a Literal field"),
        (list[Line] | list[Gift], [Gift("a")], "another member of its union"),
        (list[int] | list[str], ["007"], "another member of its union"),
        (deque[int], deque(maxlen=3), "would lose its maxlen"),
        (list[str], "abc", "expected a list"),
        (date, datetime(2030, 1, 2), "expected date"),
        (Tree, {"name": "a", "age": 1}, "age: is unknown"),
        (Any, {"a": [object()]}, "a[0]: object has no form"),
        (Any, {1: "a"}, "a key must be a string"),
    ],
)
def test_a_value_that_would_not_come_back_is_not_written(hint, value, text):
    with pytest.raises(EncodeError, match=re.escape(text)):
        codec_of(hint).encode(value, "state")


def test_the_order_of_a_union_does_not_depend_on_the_hints_that_were_used_before():
    assert [decode(hint, ["007"]) for hint in (list[int] | list[str], list[str] | list[int])] == [[7], ["007"]]


def test_cycles_and_deep_values_are_errors():
    cycle = []
    cycle.append(cycle)
    with pytest.raises(EncodeError, match="contains itself"):
        ANY.encode(cycle, "state")
    with pytest.raises(DecodeError):
        codec_of(Left).decode(b'{"next":' * 5000 + b"null" + b"}" * 5000, "message")
    # Trying both members at each level would never end.
    with pytest.raises(DecodeError, match="got int"):
        codec_of(Left).decode(b'{"next":' * 60 + b"1" + b"}" * 60, "message")


def test_half_of_a_surrogate_pair_is_replaced():
    assert ANY.encode("a\ud83d", "result").decode() == '"a\ufffd"'


def test_random_data_is_invalid_or_can_be_written_again():
    chance = random.Random(1)
    atoms = [None, True, -1, 256, 10**400, 1e308, "", "NaN", "9" * 5000, *(form for *_, form in FORMS)]

    def mutate(data):
        if isinstance(data, dict) and chance.random() < 0.8:
            return {key: mutate(value) for key, value in data.items() if chance.random() < 0.9}
        if isinstance(data, list) and chance.random() < 0.8:
            return [mutate(item) for item in data]
        return chance.choice([data, chance.choice(atoms)])

    for hint, _, form in FORMS * 100:
        try:
            value = decode(hint, mutate(form))
        except DecodeError:
            continue
        codec = codec_of(hint)
        body = codec.encode(value, "state")
        assert codec.encode(codec.decode(body, "state"), "state") == body


def test_a_stored_value_keeps_unknown_fields_at_each_level():
    data = [{"orderId": 1, "total": 0, "a": 1, "lines": [{"sku": "a", "count": 1, "b": [2]}]}, {"name": "n", "c": 3}]
    codec = codec_of(tuple[Order, Tree], keeps_unknown=True)
    assert codec.to_json(codec.from_json(data, "state"), "state") == data


def test_a_schema_ends_where_a_type_recurs():
    properties = {"name": {"type": "string"}, "children": {"type": "array", "items": {}}}
    assert codec_of(Tree).schema() == {"type": "object", "properties": properties, "required": ["name"]}


def test_a_hint_without_a_form_names_its_place():
    @dataclass
    class Local:
        callback: Callable[[], None]

    def handle(self, value: Local): ...

    with pytest.raises(TypeError, match=r"Local\.callback: Callable has no form"):
        codec_of(Local)
    with pytest.raises(TypeError, match=r"'value' of .*handle\(\): name 'Local' is not defined"):
        Signature(handle).form()


@pytest.mark.skipif(sys.version_info < (3, 12), reason="the syntax is newer")
def test_an_alias_may_be_generic_and_recursive():
    names = {}
    exec("type Nested[T] = T | list[Nested[T]]", names)
    assert decode(names["Nested"][date], [["2030-01-02"]]) == [[DAY]]


def test_parameters_are_the_fields_of_a_message():
    def put(self, day: date, count: int = 1, *, from_: Annotated[str, JsonName("from")] = ""): ...

    signature = Signature(put)
    body = signature.encode([DAY], {"from_": "a"})
    assert (body, signature.decode(body)) == (b'{"day":"2030-01-02","from":"a"}', ((), {"day": DAY, "from_": "a"}))
    for args, kwargs in [([], {}), ([DAY, 1, "a"], {}), ([DAY], {"day": DAY}), ([DAY], {"cuont": 1})]:
        with pytest.raises(TypeError, match=r"put\(\)"):
            signature.encode(args, kwargs)


def test_a_positional_only_parameter_is_the_whole_message():
    def raw(self, body: bytes, /): ...
    def untyped(self, body=..., /): ...

    bodies = [("", b"21.5"), ("", b"on"), ("text/plain", b"1"), ("application/ld+json; charset=utf-8", b"2")]
    assert [Signature(untyped).decode(body, "message", type)[0][0] for type, body in bodies] == [21.5, b"on", b"1", 2]
    assert all(Signature(raw).decode(body, "message", type)[0] == (body,) for type, body in bodies)
    assert Signature(raw).decode(Signature(raw).encode([b"\xff"], {})) == ((b"\xff",), {})
    assert Signature(untyped).encode([], {}) == b"{}"
    with pytest.raises(DecodeError, match="not JSON"):
        Signature(untyped).decode(b"{")


def test_any_callable_has_a_result():
    class Maker:
        def __call__(self, session: Missing) -> Awaitable[Point]: ...  # noqa: F821

    for function in (Maker(), Maker().__call__, functools.partial(Maker(), 1), Point):
        assert result_codec(function).decode(b'{"x":1}', "result") == Point(1)
    assert result_codec(len).converter is result_codec(lambda: 1).converter is ANY.converter


def test_pydantic_validates_its_own_types():
    pydantic = pytest.importorskip("pydantic", minversion="2")

    class Part(pydantic.BaseModel):
        serial: int = pydantic.Field(gt=0, alias="serialNumber")
        weight: float = math.inf
        parts: list[Part] = []

    codec, part = codec_of(list[Part]), Part(serialNumber=2**60)
    data = codec.to_json([part], "state")
    assert data == [{"serialNumber": str(2**60), "weight": "Infinity", "parts": []}]
    assert codec.from_json(data, "state") == [part]
    assert codec.schema()["items"]["properties"]["parts"]["items"] == {}
    part.serial = 0
    with pytest.raises(EncodeError, match=r"\[0\]\.serialNumber: .* greater than 0"):
        codec.encode([part], "state")
    with pytest.raises(DecodeError, match="greater than 0"):
        decode(pydantic.PositiveInt | None, 0)
    with pytest.raises(EncodeError, match="masks a secret"):
        ANY.encode(pydantic.SecretStr("a"), "state")

    class Renamed(pydantic.BaseModel):
        count: int = pydantic.Field(0, serialization_alias="Count")

    assert decode(Renamed, codec_of(Renamed).to_json(Renamed(count=5), "state")).count == 5


def test_a_model_that_would_come_back_as_another_class_is_not_written():
    model = pytest.importorskip("pydantic", minversion="2").create_model
    paid, refunded = model("Paid", cents=(int, 0)), model("Refunded", cents=(int, 0))
    tipped, renamed = model("Tipped", __base__=paid, tip=(int, 0)), model("Renamed", __base__=paid)
    book = model("Book", days=(dict[str, list[paid]], {}))
    for hint, value in [
        (paid, tipped()),
        (paid, renamed()),
        (paid | refunded, refunded()),
        (book, book(days={"a": [tipped()]})),
    ]:
        with pytest.raises(EncodeError, match="would be read as a Paid"):
            codec_of(hint).encode(value, "state")


def test_a_model_can_have_bytes_in_the_form_of_other_languages():
    pydantic = pytest.importorskip("pydantic", minversion="2")

    class File(pydantic.BaseModel, strict=True):
        data: posthorn.Bytes = pydantic.Field(max_length=2)

    codec, file = codec_of(File), File(data=b"\0\xff")
    assert (codec.to_json(file, "state"), decode(File, {"data": [0, 255]})) == ({"data": [0, 255]}, file)
    assert codec.schema()["properties"]["data"].items() >= codec_of(posthorn.Bytes).schema().items()
    for wrong in ([256], ["a"], [1, 2, 3], 1):
        with pytest.raises(DecodeError, match="data: "):
            decode(File, {"data": wrong})
    plain = pydantic.create_model("Plain", data=(bytes, b""))
    with pytest.raises(DecodeError, match=r"data: .*posthorn\.Bytes"):
        decode(plain, {"data": [1]})


def test_durations_and_instants_are_rounded_up():
    assert [milliseconds(1.1), milliseconds(timedelta(microseconds=1)), time_limit(0)] == [1100, 1, 1]
    assert date_of(datetime_of(5) + timedelta(microseconds=1)) == 6
    for duration in (-1, math.nan, math.inf, "5s", True):
        with pytest.raises((TypeError, ValueError), match="invalid duration"):
            milliseconds(duration)
    with pytest.raises(ValueError, match="no time zone"):
        date_of(datetime(2030, 1, 2))


@pytest.mark.skipif(sys.version_info < (3, 14), reason="hints are evaluated at once")
def test_a_hint_without_quotes_may_name_a_later_class_or_an_import_for_type_checkers(posthorn_node, monkeypatch):
    source = """
        import dataclasses, typing, posthorn

        @posthorn.actor("cart")
        class Cart:
            last: Item | None = None
            limits: typing.ClassVar[list[Unknown]] = []

            def add(self: Unknown, item: Item) -> Cart:
                self.last = item
                return self

        def make(session: Unknown) -> Item:
            return Item("lamp", [])

        @posthorn.workflow("order", signals=[], updates=[])
        async def order(w: WorkflowContext) -> Cart:
            return await w.call(Cart.add, "1", await w.step(make, None))

        @dataclasses.dataclass
        class Item:
            sku: str
            parts: list[Part]

        class Part(typing.TypedDict):
            item: Item
    """
    shop = ModuleType("shop")
    monkeypatch.setitem(sys.modules, "shop", shop)
    exec(compile(dedent(source), "shop", "exec", dont_inherit=True), vars(shop))
    assert posthorn_node([shop.Cart, shop.order]).call(shop.order, "1").last == shop.Item("lamp", [])
