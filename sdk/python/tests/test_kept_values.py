"""Values that would change in silence. Each gets the right result, or else a refusal with its line."""

import decimal
import inspect
import itertools
import json
import logging
from collections import defaultdict, deque
from collections.abc import Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta, tzinfo
from decimal import Decimal
from enum import StrEnum
from functools import cached_property
from http import HTTPStatus
from importlib import import_module
from typing import Annotated, Any, Literal, NamedTuple, TypedDict
from zoneinfo import ZoneInfo

import pytest

import posthorn
from posthorn._actors import maps
from posthorn._codec import Signature, codec_of, is_past, keep_unset


@dataclass
class Line:
    count: int = 0


class Refund(Line):
    pass


@dataclass(frozen=True)
class Contact:
    emails: list[str] = field(default_factory=list)


@contextmanager
def in_the_past():
    token = is_past.set(lambda _: True)
    try:
        yield
    finally:
        is_past.reset(token)


def line_of(function, offset=0):
    return f"at {__file__}:{inspect.getsourcelines(function)[1] + offset}"


@pytest.fixture
def pydantic():
    return pytest.importorskip("pydantic", minversion="2")


def test_the_option_strict_has_no_effect_and_cannot_be_turned_off(posthorn_node):
    makers = [
        lambda **options: posthorn.Worker("bank", [Account], **options),
        lambda **options: posthorn_node([Account], **options),
        lambda **options: posthorn.check_actors([Account], [], **options),
        posthorn.Client,
    ]
    for make in makers:
        make(strict=True)
        with pytest.raises(ValueError, match="every service is strict: remove the option"):
            make(strict=False)


def test_no_default_is_shared_between_actors(posthorn_node):
    everyone = Contact()

    class Pair(NamedTuple):
        emails: list[str] = []

    @dataclass
    class Account:
        contact: Contact = Contact()

    @posthorn.actor("customer")
    class Customer:
        contact: Contact = Contact()
        pairs: tuple[list[str]] = ([],)
        account: Account = field(default_factory=Account)
        made: Contact = field(default_factory=lambda: everyone)
        late: Contact = field(default=Contact(), init=False)

        def add(self, email: str, pair: Pair, account: Account, more: list[str] = []) -> list[list[str]]:  # noqa: B006
            contacts = [self.contact, self.account.contact, self.made, self.late, pair, account.contact]
            lists = [more, self.pairs[0], *(one.emails for one in contacts)]
            for emails in lists:
                emails.append(email)
            return lists

    node = posthorn_node([Customer])
    for name in ("ann", "bob"):
        assert node.call(f"customer/{name}", "add", {"email": name, "pair": {}, "account": {}}) == [[name]] * 8


def test_a_shared_object_that_is_not_a_field_or_that_code_has_changed_is_refused(posthorn_node):
    @posthorn.actor("customer")
    class Customer:
        contact = Contact()

    @dataclass
    class Account:
        contact: Contact = Contact()

    with pytest.raises(TypeError, match=r"all actors would share Customer\.contact"):
        posthorn_node([Customer])
    codec, account = codec_of(Account), Account()
    account.contact.emails.append("ann")
    with pytest.raises(posthorn.EncodeError, match=r"changed the default of Account\.contact"):
        codec.encode(account, "state")
    assert codec.decode(b"{}", "state") == Account(Contact())


@posthorn.actor("account", attempts=1)
class Account:
    lines: dict[str, Line] = {}

    def refund(self, customer: str) -> None:
        self.lines[customer] = Refund()

    def take(self, line: Line) -> None: ...


def test_a_turn_fails_with_its_line_and_without_the_data(posthorn_node):
    text = "the state would change: lines[]: a Refund would come back as a Line object"
    with pytest.raises(posthorn.RejectedError) as raised:
        posthorn_node([Account]).call(Account.refund, "1", "ann")
    assert text in str(raised.value) and line_of(Account.refund) in str(raised.value)


def test_a_client_refuses_at_the_line_of_its_call(posthorn_node):
    def call(node):
        node.call(Account.take, "1", Refund())

    for client in (posthorn_node([Account]), posthorn.Client()):
        with pytest.raises(posthorn.EncodeError, match=f"{line_of(call, 1)}$"):
            call(client)


def test_the_past_of_a_run_converts_what_would_be_refused():
    with in_the_past():
        assert codec_of(Line).encode(Refund(), "message") == codec_of(Any).encode(Line(), "message") == b'{"count":0}'


def test_ordinary_values_are_not_refused(posthorn_node):
    @dataclass
    class Price:
        cents: int

        def __post_init__(self):
            self.cents = abs(self.cents)
            self.euros = self.cents / 100
            self.log = logging.getLogger("price")

        @cached_property
        def text(self):
            return str(self.euros)

    price = Price(5)
    assert price.text
    single = NamedTuple("Single", [("count", int)])(1)
    cases = [
        (tuple[int], single),
        (Price, price),
        (float, 1),
        (int, HTTPStatus.OK),
        (Sequence[int], (1,)),
        (set[int], frozenset([1])),
        (list[Size] | list[str], [Size.SMALL]),
        (list[float] | list[str], [1]),
        (list[float] | list[int], []),
    ]
    for hint, value in [*cases, (Any, {"a": [1, 2.5, None, True]}), (date | str, "2030-01-02")]:
        codec_of(hint).encode(value, "state")
    # The receiver of a message by name has hints of its own.
    posthorn_node([Account]).call("account/1", "take", {"line": Line(), "day": date.min})


class SortedList(list):
    def append(self, item):
        self[:] = sorted([*self, item])


class Summer(tzinfo):
    def utcoffset(self, value):
        return value and timedelta(hours=2)


class Size(StrEnum):
    SMALL = "small"


class Flagged(TypedDict):
    emails: bool


IN_BERLIN = datetime(2030, 7, 1, tzinfo=ZoneInfo("Europe/Berlin"))
SECOND_LOCAL_TIME = datetime(2030, 10, 27, 2, 30, fold=1)


@pytest.mark.parametrize(
    ("hint", "value", "text"),
    [
        (Mapping[str, int], defaultdict(lambda: 1), "defaultdict would come back as dict"),
        (Any, defaultdict(lambda: 1), "defaultdict would come back as dict"),
        (list[int], SortedList(), "SortedList would come back as list"),
        (list[int], (1,), "tuple would come back as list"),
        (Any, deque(maxlen=1), "deque would come back as list"),
        (Any, [Line()], "Line has no type hint here"),
        (Any, HTTPStatus.OK, "HTTPStatus has no type hint here"),
        (Any, {date.min: 1}, "give the keys a hint"),
        (dict[datetime, int], {IN_BERLIN: 1}, "a key would lose"),
        (dict[datetime, int], {SECOND_LOCAL_TIME: 1}, "astimezone"),
        (Contact | Flagged, {"emails": True}, "give them a Literal field"),
        (list[str] | list[Size], [Size.SMALL], "use one member"),
        (dict[str, int] | dict[Size, int], {Size.SMALL: 1}, "use one member"),
        (list[float] | list[int], [1], "use one member"),
        (datetime | None, IN_BERLIN.replace(tzinfo=Summer()), "astimezone"),
    ],
)
def test_a_value_that_cannot_come_back_is_refused_with_a_remedy(hint, value, text):
    with pytest.raises(posthorn.EncodeError, match=text):
        codec_of(hint).encode(value, "state")


def test_a_time_zone_that_a_model_would_lose_is_refused(pydantic):
    fields = {"at": (list[datetime], []), "days": (set[datetime], set()), "fees": (dict[datetime, int], {})}
    model = pydantic.create_model("Renewal", **fields)
    values = [model(days={IN_BERLIN}), model(days={SECOND_LOCAL_TIME}), model(fees={IN_BERLIN: 1})]
    for value in (model(at=[IN_BERLIN.replace(tzinfo=Summer())]), *values):
        with pytest.raises(posthorn.EncodeError, match="would lose its zone"):
            codec_of(model).encode(value, "message")


def test_a_value_without_a_hint_keeps_its_class_in_a_record_of_a_model_or_is_refused(pydantic):
    @dataclass
    class Note:
        details: Any

    entry = import_module("typing_extensions").TypedDict("Entry", {"details": Any})
    details = defaultdict(list)
    for cls in (Note, NamedTuple("Pair", [("details", Any)]), entry, dict):
        model = pydantic.create_model("Order", note=(cls, ...))
        codec, value = codec_of(model), model(note=cls(details=details))
        if cls in (entry, dict):
            assert repr(codec.decode(codec.encode(value, "state"), "state")) == repr(value)
        else:
            with pytest.raises(posthorn.EncodeError, match="defaultdict would come back as dict: name it in the hint"):
                codec.encode(value, "state")


def test_a_json_name_that_pydantic_would_ignore_is_refused(pydantic):
    hint = Annotated[int, posthorn.JsonName("discount")]
    inner = pydantic.create_model("Inner", rebate=(hint, 0))
    outer = pydantic.create_model("Outer", lines=(list[inner], []))
    aliased = pydantic.create_model("Aliased", rebate=(hint, pydantic.Field(0, alias="discount")))
    assert codec_of(aliased).decode(b'{"discount": 5}', "message").rebate == 5
    for use in (lambda one: one.decode(b"{}", "message"), lambda one: one.encode(outer(), "message")):
        with pytest.raises(TypeError, match=r"Inner\.rebate: use pydantic\.Field\(alias='discount'\)"):
            use(codec_of(outer))


def test_a_field_of_pydantic_as_a_default_is_refused_where_it_would_be_ignored(pydantic):
    positive = pydantic.Field(gt=0)

    @dataclass
    class Payment:
        cents: int = positive

    def withdraw(self, cents: int = positive): ...
    def pay(self, payment: Payment): ...

    for use in (Signature(withdraw).form, Signature(pay).form, lambda: codec_of(Payment).decode(b"{}", "result")):
        with pytest.raises(TypeError, match=r"cents.* has a pydantic\.Field as its default"):
            use()


def test_a_union_does_not_drop_a_field_that_is_invalid_for_another_member():
    @dataclass
    class Full:
        order: str

    @dataclass
    class Part:
        order: str
        cents: int

    @dataclass
    class Tagged:
        kind: Literal["tagged"]
        cents: int

    invalid = b'{"order": "1", "cents": 5.5}'
    with pytest.raises(posthorn.DecodeError, match="'cents' is invalid for a Part object"):
        codec_of(Full | Part).decode(invalid, "message")
    assert codec_of(Full | Part).decode(b'{"order": "1", "note": ""}', "message") == Full("1")
    assert codec_of(Full | Tagged).decode(invalid, "message") == Full("1")
    with in_the_past():
        assert codec_of(Full | Part).decode(invalid, "message") == Full("1")


def test_the_replay_check_finds_one_object_in_two_places_of_a_state(posthorn_node):
    @posthorn.actor("ledger", attempts=1)
    class Ledger:
        lines: list[Line] = []
        current: Line | None = None
        days: list[tuple[date, ...]] = []

        def open(self, is_shared: bool) -> None:
            self.days += [(date.min,)] * 2
            self.current = Line()
            self.lines.append(self.current if is_shared else Line())

    node = posthorn_node([Ledger])
    node.call(Ledger.open, "1", False)
    with pytest.raises(posthorn.RejectedError, match=r"both in self\.current and in self\.lines\[\]"):
        node.call(Ledger.open, "1", True)


def test_an_integer_is_an_exact_decimal_or_float():
    forms = [codec_of(hint).encode(sum([]), "result") for hint in (Decimal, float, Decimal | float)]
    assert forms == [b'"0"', b"0.0", b"0.0"]
    for value in (True, 0.5):
        with pytest.raises(posthorn.EncodeError, match="expected Decimal"):
            codec_of(Decimal).encode(value, "result")


def test_a_decimal_keeps_the_digits_of_a_number():
    body = b'{"exact": [99999999999999.99, 19.90, 1e400], "other": 0.10}'

    def add(self, exact: list[Decimal], other): ...

    arguments = Signature(add).decode(body)[1]
    assert list(map(str, arguments["exact"])) == ["99999999999999.99", "19.90", "1E+400"]
    assert (type(arguments["other"]), arguments["other"]) == (float, 0.1)
    with decimal.localcontext(traps=[]), pytest.raises(posthorn.DecodeError):
        codec_of(Decimal).decode(b'"much"', "message")


def test_a_decimal_in_a_model_keeps_the_digits_of_a_number(pydantic):
    model = pydantic.create_model("Payment", amount=(Decimal, ...), other=(Any, ...))
    read = codec_of(model).decode(b'{"amount": 1.123456789012345678, "other": 0.10000000000000001}', "message")
    assert (read.amount, read.other) == (Decimal("1.123456789012345678"), 0.1)


def test_each_handler_has_its_own_copy_of_the_decimal_context(posthorn_node):
    def round_and_spoil() -> int:
        rounded = int(Decimal("2.5").quantize(1))
        decimal.getcontext().rounding = decimal.ROUND_DOWN
        return rounded

    @posthorn.actor("till")
    class Till:
        seen: list[int] = []

        def blocking(self) -> None:
            self.seen.append(round_and_spoil())

        async def awaiting(self) -> None:
            self.seen.append(round_and_spoil())

    @posthorn.workflow("bill", signals=[], updates=[])
    async def bill(w: posthorn.WorkflowContext) -> list[int]:
        return [await w.step(round_and_spoil) for _ in range(2)]

    with decimal.localcontext(rounding=decimal.ROUND_HALF_UP):
        node = posthorn_node([Till, bill])
    node.stop_worker()
    for handler in (Till.blocking, Till.blocking, Till.awaiting, Till.awaiting):
        node.send(handler, "1")
    node.start_worker()
    assert node.call(bill, "1") + node.state(Till, "1").seen == [3] * 6


def test_a_missing_message_takes_the_default():
    def hinted(self, by: int = 1, /): ...
    def untyped(self, by=1, /): ...
    def nullable(self, coupon: str | None = "WELCOME", /): ...

    assert [Signature(hinted).decode(body)[0] for body in (None, b"{}")] == [(1,), (1,)]
    assert Signature(untyped).decode(b"{}")[0] == (1,)
    assert Signature(nullable).decode(None)[0] == ("WELCOME",)
    assert Signature(nullable).decode(b"null")[0] == (None,)


_stamps = itertools.count()


@dataclass
class Stamped:
    count: int = 0
    stamp: int = field(default_factory=lambda: next(_stamps))


@posthorn.actor("cart", attempts=1)
class Cart:
    current: Stamped | None = None
    lines = posthorn.Map[Stamped]()

    def fill(self, count: int) -> None:
        line = Stamped()
        for key in ["a", *map(str, range(count))]:
            line.count += 1
            self.lines[key] = line

    def change_a_read(self) -> None:
        self.lines["a"].count += 10
        assert self.lines["a"] is self.lines.page(after="9")["a"]

    def change_after_the_assignment(self) -> None:
        self.lines["a"] = line = Stamped()
        line.count += 10

    async def change_one_of_many(self) -> None:
        async for key, line in self.lines.aitems():
            line.count += 10 * (key == "0")

    def change_and_copy(self) -> None:
        self.lines["a"] = self.lines["b"] = line = self.lines["a"]
        line.count += 10

    def change_under_two_keys(self) -> None:
        self.lines["a"] = self.lines["b"] = line = Stamped()
        line.count += 10

    def change_and_delete(self) -> None:
        line = self.lines["a"]
        del self.lines["a"]
        line.count += 10

    def change_and_replace(self) -> None:
        self.lines["a"].count += 10
        self.lines["a"] = Stamped(5)

    def change_late(self) -> None:
        first = self.lines["0"]
        self.lines["99"].count += 10
        for key, line in self.lines.items():
            line.count += 10 * (key in ("1", "99"))
            assert len(self.lines._writes.held) < 500
        first.count += 10

    def change_the_state_after_the_assignment(self) -> None:
        self.lines["a"] = self.current = Stamped(5)
        self.current.count += 10

    def change_wrongly(self) -> None:
        self.lines["a"].note = "late"

    @posthorn.query
    def counts(self) -> dict[str, int]:
        self.lines.get("a", Stamped()).count += 100
        return {key: line.count for key, line in self.lines.items()}


@pytest.mark.parametrize(
    ("handler", "changes"),
    [
        (Cart.change_a_read, {"a": 11}),
        (Cart.change_after_the_assignment, {"a": 10}),
        (Cart.change_one_of_many, {"0": 12}),
        (Cart.change_and_copy, {"a": 11, "b": 11}),
        (Cart.change_under_two_keys, {"a": 10, "b": 10}),
        (Cart.change_and_delete, {"a": None}),
        (Cart.change_and_replace, {"a": 5}),
        (Cart.change_the_state_after_the_assignment, {"a": 5}),
    ],
)
def test_a_change_to_the_value_of_a_map_is_stored(handler, changes, posthorn_node):
    node, count = posthorn_node([Cart]), 250 if handler is Cart.change_one_of_many else 2
    node.call(Cart.fill, "1", count)
    node.call(handler, "1")
    expected = {"a": 1} | {str(number): number + 2 for number in range(count)} | changes
    assert node.query(Cart.counts, "1") == {key: count for key, count in expected.items() if count}


def test_a_turn_fails_if_it_cannot_store_a_changed_value_of_its_map(posthorn_node):
    node = posthorn_node([Cart])
    node.call(Cart.fill, "1", 2)
    with pytest.raises(posthorn.RejectedError, match="'note' would be lost"):
        node.call(Cart.change_wrongly, "1")


def test_a_scan_releases_the_values_that_the_handler_has_dropped_and_loses_no_change(posthorn_node, monkeypatch):
    node = posthorn_node([Cart])
    node.call(Cart.fill, "1", 1000)
    monkeypatch.setattr(maps, "_HELD_SIZE_MAX", 1000)
    node.call(Cart.change_late, "1")
    unchanged = {"a": 1} | {str(number): number + 2 for number in range(1000)}
    assert node.query(Cart.counts, "1") == unchanged | {"0": 12, "1": 13, "99": 121}


@posthorn.actor("archive", attempts=1)
class Archive:
    skus: list[str] = []
    orders = posthorn.Map[dict[str, list[str]]]()

    def close(self, id: str, is_noted: bool = False) -> None:
        self.skus.append("lamp")
        self.orders[id] = order = {"skus": self.skus, "notes": []}
        self.skus.clear()
        order["notes"] += ["late"] * is_noted

    def note_first(self) -> None:
        notes = self.orders["a"]["notes"]
        for id in "bcd":
            self.orders.get(id)
        notes.append("late")

    @posthorn.query
    def order(self, id: str) -> dict[str, list[str]]:
        return self.orders[id]


def test_a_map_keeps_an_earlier_version_of_a_part_of_the_state(posthorn_node):
    node = posthorn_node([Archive])
    node.call(Archive.close, "1", "a")
    assert node.query(Archive.order, "1", "a") == {"skus": ["lamp"], "notes": []}
    with pytest.raises(posthorn.RejectedError, match="shares an object with the state"):
        node.call(Archive.close, "1", "b", True)


def test_a_value_stays_while_the_handler_has_a_part_of_it(posthorn_node, monkeypatch):
    node = posthorn_node([Archive])
    for id in "abcd":
        node.call(Archive.close, "1", id)
    monkeypatch.setattr(maps, "_HELD_SIZE_MAX", 0)
    node.call(Archive.note_first, "1")
    assert node.query(Archive.order, "1", "a")["notes"] == ["late"]


@pytest.mark.parametrize("what", ["field", "map", "value", "reminder"])
def test_a_write_after_forget_is_not_lost_in_silence(what, posthorn_node):
    @posthorn.actor("session", attempts=1)
    class Session:
        count: int = 0
        items = posthorn.Map[list[int]]()

        def end(self, is_late: bool) -> int:
            self.items["b"] = value = []
            if is_late:
                posthorn.turn().forget()
            if what == "field":
                self.count += 1
            elif what == "map":
                self.items["a"] = []
            elif what == "value":
                value.append(1)
            else:
                posthorn.turn().remind("again", posthorn.message(Session.end, False), after=1)
            posthorn.turn().forget()
            return self.count

    node = posthorn_node([Session])
    node.call(Session.end, "1", False)
    with pytest.raises(posthorn.RejectedError, match=r"after forget\(\)"):
        node.call(Session.end, "1", True)


def test_a_new_field_in_the_value_of_a_map_is_not_a_change(posthorn_node):
    @posthorn.actor("cart")
    class Older:
        lines = posthorn.Map[dict[str, int]]()

        def put(self) -> None:
            self.lines["a"] = {}

    node = posthorn_node([Older])
    node.call(Older.put, "1")

    @posthorn.actor("cart", attempts=1)
    class Newer:
        lines = posthorn.Map[Line]()

        def add(self, count: int) -> None:
            self.lines["a"].count += count

    node.deploy([Newer])
    for count, stored in (0, {}), (1, {"count": 1}):
        node.call(Newer.add, "1", count)
        assert json.loads(next(node.actors.export(Newer)))["maps"] == {"lines": {"a": stored}}


@pytest.fixture
def patch_model(pydantic):
    class Address(pydantic.BaseModel):
        city: str | None = None

    class Patch(pydantic.BaseModel):
        kind: Literal["patch"] = "patch"
        email: str | None = None
        phone: str | None = None
        tax: float = 10.5
        tags: list[str] = pydantic.Field(default_factory=list)
        address: Address = pydantic.Field(default_factory=Address)
        stamp: int = pydantic.Field(default_factory=lambda: next(_stamps))

    return Patch


def test_a_message_leaves_out_the_unset_fields_that_have_constant_defaults(patch_model):
    patch, codec = patch_model(phone=None), codec_of(list[patch_model])
    body, whole = codec.encode([patch], "message"), codec.with_defaults([patch], "message")
    assert json.loads(body) == [{"kind": "patch", "phone": None, "stamp": patch.stamp}]
    assert json.loads(codec_of(list[patch_model], use="reply").encode([patch], "reply")) == whole
    assert whole[0].keys() - json.loads(codec.for_remote().encode([patch], "message"))[0].keys() == {"email"}
    recorded = codec.from_json(whole, "message")
    keep_unset(recorded, codec.decode(body, "message"))
    assert recorded[0].model_fields_set == {"kind", "phone", "stamp"}
    patch.tags.append("changed in place")
    assert codec.decode(codec.encode([patch], "message"), "message") == [patch]


def test_a_stored_model_has_all_fields_and_knows_the_unset_ones(patch_model):
    patch, codec = patch_model(phone="2", address={}), codec_of(patch_model, keeps_unknown=True)
    body = codec.encode(patch, "state")
    assert json.loads(body).items() >= patch.model_dump().items()
    given = codec.decode(body, "state").model_dump(exclude_unset=True)
    assert given == {"phone": "2", "address": {}}


def test_a_model_is_written_so_that_it_can_be_read(pydantic):
    class Terms(pydantic.BaseModel):
        discount: int = pydantic.Field(0, validation_alias="discountPercent")
        tags: set[str] = set()

    terms = Terms(discountPercent=15, tags=set("dcbaefg"))
    data = codec_of(Terms).to_json(terms, "reply")
    lower = codec_of(Annotated[str, pydantic.StringConstraints(to_lower=True)])
    assert lower.decode(lower.encode("A", "message"), "message") == "a"
    assert data == {"discount": 15, "discountPercent": 15, "tags": list("abcdefg")}


def test_a_model_that_would_lose_data_is_refused(pydantic):
    class Terms(pydantic.BaseModel):
        iban: str = pydantic.Field("", exclude=True)
        cents: Annotated[int, pydantic.AfterValidator(lambda euros: euros * 100)] = 0
        _balance: int = 0
        line: Line | None = None
        status: Any = None

    private = Terms()
    private._balance = 5
    noted = Terms(line=Line())
    noted.line.note = "late"
    cases = [(Terms(iban="X"), "exclude=True"), (Terms(cents=1), "validators and serializers"), (private, "'_balance'")]
    for value, text in [*cases, (noted, "'note'"), (Terms(status=HTTPStatus.OK), "would come back as int")]:
        with pytest.raises(posthorn.EncodeError, match=text):
            codec_of(Terms).encode(value, "state")
