"""The types that a trailer stores beside the JSON."""

import json
import math
import random
import sys
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from typing import Any, Literal, NamedTuple, TypedDict
from uuid import UUID
from zoneinfo import ZoneInfo

import pytest

import posthorn
from posthorn._codec import ANY, codec_of, without_trailer
from posthorn._codec.trailer import trailer_of, tree_in

BERLIN = ZoneInfo("Europe/Berlin")
# The clocks show this time twice.
SECOND_TIME = datetime(2030, 10, 27, 2, 30, fold=1, tzinfo=BERLIN)
SECOND_LOCAL_TIME = SECOND_TIME.replace(tzinfo=None)
SUMMER = datetime(2030, 7, 1, tzinfo=BERLIN)
PRICE = Decimal("9.90")


@dataclass
class Invoice:
    details: Any

    def __post_init__(self):
        assert isinstance(self.details["price"], Decimal)


CASES = [
    (datetime, SECOND_TIME, "2030-10-27T02:30:00+01:00"),
    (datetime, SECOND_LOCAL_TIME, "2030-10-27T02:30:00"),
    (Any, [SECOND_LOCAL_TIME, time(2, fold=1)], ["2030-10-27T02:30:00", "02:00:00"]),
    (str | datetime, SECOND_LOCAL_TIME, "2030-10-27T02:30:00"),
    (time | None, time(9, tzinfo=BERLIN), "09:00:00"),
    (Any, SECOND_TIME, "2030-10-27T02:30:00+01:00"),
    (Any, [date(2030, 1, 2), time(9), timedelta(seconds=2)], ["2030-01-02", "09:00:00", 2]),
    (Any, {"price": PRICE, "text": "9.90", "*": 2**60}, {"price": "9.90", "text": "9.90", "*": str(2**60)}),
    (Any, (UUID(int=0), b"\xff", bytearray(1), -math.inf), [str(UUID(int=0)), [255], [0], "-Infinity"]),
    (Any, [{(1, PRICE)}, frozenset(), deque([1])], [[[1, "9.90"]], [], [1]]),
    (Any, [PRICE, PRICE, "1", None, PRICE, PRICE, (PRICE,)], ["9.90", "9.90", "1", None, "9.90", "9.90", ["9.90"]]),
    (Any, defaultdict(list, a=[Counter("b")]), {"a": [{"b": 1}]}),
    (dict[int, int], Counter([5]), {"5": 1}),
    (Mapping[str, int], OrderedDict(a=1), {"a": 1}),
    (Sequence[datetime], (SUMMER,), ["2030-07-01T00:00:00+02:00"]),
    (Collection[int], {1}, [1]),
    (list[int | str], [2**60, str(2**60)], [str(2**60)] * 2),
    (list[timedelta | float], [timedelta(seconds=1), 1.0], [1, 1]),
    (Invoice, Invoice({"price": PRICE}), {"details": {"price": "9.90"}}),
]


def read(hint, data, tree):
    return codec_of(hint).decode(json.dumps(data).encode() + trailer_of({"py": tree}), "message")


@pytest.mark.parametrize(("hint", "value", "form"), CASES)
def test_a_value_comes_back_as_it_was_and_other_readers_see_plain_json(hint, value, form):
    body = codec_of(hint).encode(value, "state")
    assert repr(codec_of(hint).decode(body, "state")) == repr(value)
    assert json.loads(body) == form


def test_the_form_of_a_trailer():
    bits = "".join(f"{byte:08b}" for byte in b'\xb4{"py":{".a":{"":"tuple"}}}')
    body = b'{"a":[]}' + bits.replace("0", " ").replace("1", "\t").encode()
    assert (ANY.encode({"a": ()}, "state"), without_trailer(body)) == (body, b'{"a":[]}')
    for other in (body + b" ", body + b"\n", body.replace(b"}", b"} "), b'{"a":[]}' + trailer_of({"ts": {"": "set"}})):
        assert ANY.decode(other, "state") == {"a": []}


def test_the_vectors_of_all_languages():
    for vector in json.loads((Path(__file__).parents[3] / "tests/scenarios/type_trailers.json").read_bytes()):
        body, text = vector["body"].encode(), vector["text"].encode()
        assert (without_trailer(body), tree_in(body)) == (text, None), vector["name"]
        if vector.get("encoded"):
            assert text + trailer_of(json.loads(vector["types"])) == body, vector["name"]


def test_a_value_that_its_hint_restores_has_no_trailer():
    hint = tuple[Decimal, datetime, int, bytes, Counter[str], Any]
    assert codec_of(hint).encode((PRICE, SUMMER.astimezone(UTC), 2**60, b"", Counter(), [1.5]), "state").endswith(b"]")


def test_a_trailer_does_not_grow_with_a_list_or_a_dictionary():
    rows = [{"sku": "a", "price": PRICE if n % 2 else None, "at": SUMMER if n % 3 else None} for n in range(1000)]
    for value in (rows, {f"id{number}": row for number, row in enumerate(rows)}):
        body = ANY.encode(value, "state")
        assert list(tree_in(body)) == ["*"] and ANY.decode(body, "state") == value


def test_the_hint_of_the_reader_decides():
    body = ANY.encode((PRICE, (1,), timedelta(seconds=1), SUMMER, Counter(), date.min), "message")
    hint = tuple[str, list[int], int, datetime, OrderedDict, Literal["0001-01-01"]]
    value = codec_of(hint).decode(body, "message")
    assert repr(value) == repr(("9.90", [1], 1, SUMMER, OrderedDict(), "0001-01-01")) and type(value[0]) is str
    # A reader by name gets the same classes whatever the zone is.
    assert ANY.decode(codec_of(Sequence[datetime]).encode((SUMMER,), "reply"), "reply") == [SUMMER.isoformat()]


def test_an_edited_value_keeps_its_instant_or_stays_as_it_is():
    tree = {"*": {"": "datetime Europe/Berlin"}, ".9": {"": "set"}}
    moved, *others = read(Any, ["2030-01-01T00:00:00Z", "soon", 5], tree)
    assert (moved.isoformat(), moved.tzinfo, others) == ("2030-01-01T01:00:00+01:00", BERLIN, ["soon", 5])


@pytest.mark.parametrize("zone", ["Mars/Olympus", "../../etc/passwd", "this/zone"])
def test_an_unknown_zone_is_an_error_and_loads_nothing(zone):
    with pytest.raises(posthorn.DecodeError, match="time zone is unknown"):
        read(datetime, SUMMER.isoformat(), {"": f"~datetime {zone}"})
    assert "this" not in sys.modules


class Slot(NamedTuple):
    at: datetime


def test_a_model_keeps_its_zones_and_its_values_without_hints():
    pydantic = pytest.importorskip("pydantic", minversion="2")

    class Visit(pydantic.BaseModel, frozen=True):
        at: pydantic.AwareDatetime = pydantic.Field(alias="At")
        note: str = ""

    class Plan(pydantic.BaseModel):
        visits: dict[int, tuple[Visit, ...]]
        slot: Slot
        times: pydantic.RootModel[list[datetime]]
        details: dict[str, Any]
        id: int | str

    details = {"price": PRICE, "at": SUMMER.astimezone(UTC), "pair": (1, UUID(int=1)), "id": 2**60}
    plan = Plan(visits={1: (Visit(At=SECOND_TIME),)}, slot=Slot(SUMMER), times=[SUMMER], details=details, id=2**60)
    for codec in (codec_of(Plan), codec_of(Plan, keeps_unknown=True)):
        again = codec.decode(codec.encode(plan, "state"), "state")
        assert repr(again) == repr(plan) and again.visits[1][0].model_fields_set == {"at"}


def test_any_trailer_gives_a_value_of_the_hint_or_a_decode_error():
    class Row(TypedDict):
        text: str
        count: int
        at: datetime | None

    chance = random.Random(1)
    names = ["", "~", "int", "float", "set", "bytes", "Decimal", "UUID", "timedelta", "Counter", "defaultdict id"]
    names += ["time UTC", "datetime Europe/Berlin fold", "datetime \0", "~tuple", "date x y z", "deque", 5, None]
    atoms = [None, True, 0, 10**400, 1e308, "", "1", "9" * 5000, "sNaN", "0001-01-01T00:00+23:00", "12:00"]

    def random_data(depth):
        parts = [random_data(depth - 1) for _ in range(chance.randrange(3) if depth else 0)]
        return chance.choice([chance.choice(atoms), parts, dict(zip("ab", parts, strict=False))])

    def random_tree(depth):
        keys = chance.sample(["*", "*", ".a", ".0", ".at", ".text", "x"], 3 if depth else 0)
        tree = {"": chance.choice(names), **{key: random_tree(depth - 1) for key in keys}}
        return tree if chance.random() < 0.9 else random_data(1)

    hints = [Any, Row, list[str], Collection[Any], dict[str, int | str | time], float, Decimal]
    if find_spec("pydantic") and (pydantic := import_module("pydantic")).VERSION >= "2":
        hints.append(pydantic.create_model("Model", text=(str, ""), at=(datetime | None, None), a=(Any, None)))
    for _ in range(2000):
        hint, row = chance.choice(hints), {"text": "1", "count": 1, "at": chance.choice(atoms), "a": random_data(1)}
        trailer = bytearray(trailer_of({"py": random_tree(2)}))
        if chance.random() < 0.2:
            trailer[chance.randrange(len(trailer))] = chance.choice(b" \t")
        body = json.dumps(chance.choice([row, random_data(2)])).encode() + trailer
        try:
            value = codec_of(hint).decode(body, "message")
        except posthorn.DecodeError:
            continue
        if hasattr(value, "model_fields_set"):
            hint, value = tuple[str, datetime | None], (value.text, value.at)
        # This checks the value against its hint.
        codec_of(hint).with_defaults(value, "state")
    deep = b"\xb4" + b'{"py":' + b'{"*":' * 100_000
    assert ANY.decode(b"[]" + f"{int.from_bytes(deep):b}".replace("0", " ").replace("1", "\t").encode(), "state") == []


EVENTS = posthorn.Output("events", datetime)


@posthorn.actor("diary", outputs=[EVENTS])
class Diary:
    at: datetime | None = None
    details: dict[str, Any] = {}
    entries = posthorn.Map[datetime]()

    def note(self, at: datetime, details: dict[str, Any]) -> None:
        self.at, self.details, self.entries["a"] = at, details, at
        posthorn.turn().write(EVENTS, at)

    @posthorn.query
    def all(self):
        return self.at, self.details, self.entries.get("a")


NOTED = SECOND_TIME, {"price": PRICE}, SECOND_TIME


def test_a_state_keeps_its_types_through_a_migration_and_code_that_does_not_know_them(posthorn_node):
    @posthorn.actor("diary")
    class Older:
        count: int = 0

        def touch(self) -> None:
            self.count += 1

    @posthorn.actor("diary", version=1, migrations={1: lambda old: {"due": old["at"], "more": [old["details"]]}})
    class Newer:
        due: datetime | None = None
        more: Any = None

        def touch(self) -> None: ...

    node = posthorn_node([Diary])
    node.call("diary/1", "note", {"at": SECOND_TIME, "details": {"price": PRICE}})
    assert repr(node.query(Diary.all, "1")) == repr(NOTED)
    for kind in (Older, Newer):
        node.deploy([kind])
        node.call(kind.touch, "1")
    assert repr(vars(node.state(Newer, "1"))) == repr({"due": SECOND_TIME, "more": [{"price": PRICE}]})


def test_an_output_keeps_the_types(posthorn_node):
    node = posthorn_node([Diary])
    node.call(Diary.note, "1", SECOND_TIME, {})
    assert repr(node.written(Diary, "1", EVENTS)) == repr([SECOND_TIME])


def test_an_export_an_import_and_an_edit_keep_the_types(posthorn_node):
    node = posthorn_node([Diary])
    node.call(Diary.note, "1", SECOND_TIME, {"price": PRICE})
    (line,) = node.actors.export(Diary)
    assert posthorn.check_actors([Diary], [line]).passed
    assert node.actors.import_([{**json.loads(line), "actor": "diary/2"}])
    stored = node.actors.get(Diary, "1")
    node.actors.put(Diary, "1", stored.state, version=0, if_tag=stored.tag)
    node.actors.put(Diary, "3", stored.state, version=0, types=stored.types)
    assert repr([node.query(Diary.all, id) for id in "123"]) == repr([NOTED, NOTED, (*NOTED[:2], None)])


def test_a_state_that_is_put_keeps_its_own_types(posthorn_node):
    @posthorn.actor("offer")
    class Offer:
        price: Any = None
        due: Any = None

        def touch(self) -> None: ...

    def put(make):
        stored = node.actors.get(Offer, "1")
        node.actors.put(Offer, "1", make(stored.state), version=0, if_tag=stored.tag)
        return repr(node.state(Offer, "1"))

    node = posthorn_node([Offer])
    node.actors.put(Offer, "1", {"price": PRICE}, version=0)
    assert put(lambda state: state | {"due": SECOND_TIME}) == repr(Offer(price=PRICE, due=SECOND_TIME))
    assert put(lambda _: Offer(price="12")) == repr(Offer(price="12"))


def test_the_start_of_a_run_keeps_the_types(posthorn_node):
    signal = posthorn.Signal("priced", Any)

    def fetch():
        return b"\0"

    @posthorn.workflow("remind", signals=[signal], updates=[])
    async def remind(w: posthorn.WorkflowContext, at: datetime):
        return at, await w.signal(signal), await w.step(fetch)

    run = posthorn_node([remind]).signal_with_start(remind, "1", signal, PRICE, SECOND_TIME)
    assert repr(run.result()) == repr((SECOND_TIME, PRICE, b"\0"))


def test_a_schedule_refuses_an_input_that_needs_a_trailer(posthorn_node):
    schedules = posthorn_node([Diary]).schedules
    with pytest.raises(posthorn.EncodeError, match="stored as plain JSON"):
        schedules.set("daily", cron="0 0 * * *", to="diary/1", input=posthorn.message(Diary.note, SUMMER, {}))


@pytest.mark.parametrize("item", ["lamp", 2**60, PRICE, SUMMER, SECOND_LOCAL_TIME, b"a", timedelta(1)])
def test_a_tuple_in_a_sequence_of_a_model_stays_a_tuple(item):
    model = pytest.importorskip("pydantic", minversion="2").create_model("Order", items=(Sequence[type(item)], ...))
    codec = codec_of(model)
    assert repr(codec.decode(codec.encode(model(items=(item,)), "value"), "value").items) == repr((item,))


def test_a_tuple_of_models_stays_a_tuple_unless_the_reader_has_a_list():
    create_model = pytest.importorskip("pydantic", minversion="2").create_model
    line = create_model("Line", count=(int, 0))
    order, listed = (create_model("Order", lines=(cls[line] | None, ...)) for cls in (Sequence, list))
    body = codec_of(order).encode(order(lines=(line(),)), "value")
    assert [codec_of(cls).decode(body, "value").lines for cls in (order, listed)] == [(line(),), [line()]]
