"""Sorted lists, and the revisions and tombstones of the change feed."""

from datetime import UTC, date, datetime
from decimal import Decimal

import pytest

import posthorn
from posthorn import ActorRow, ListEntry


@posthorn.actor("order", attempts=1, changes="changes", changes_tombstones=True)
class Order:
    customer: str = ""
    day: int = 0

    def place(self, customer: str, day: int) -> None:
        self.customer, self.day = customer, day

    def erase(self) -> None:
        posthorn.turn().forget()

    @posthorn.listing
    def of_customer(self) -> ListEntry | None:
        return ListEntry(value=self.customer, sort=self.day, row={"half": 1 / self.day}) if self.customer else None

    @posthorn.index
    def parity(self) -> str:
        return "odd" if self.day % 2 else "even"


def ids(page):
    return [row.id for row in page.rows]


@pytest.fixture
def node(posthorn_node):
    node = posthorn_node([Order], queues=["changes"])
    for id, customer, day in ("a", "anna", 4), ("b", "anna", -1), ("c", "anna", 2), ("d", "ben", 3), ("e", "", 1):
        node.call(Order.place, id, customer, day)
    return node


def test_a_list_has_pages_and_ranges_in_both_directions_and_needs_no_worker(node):
    node.stop_worker()
    first = node.list(Order, Order.of_customer, "anna", count=2)
    assert first.rows == [ActorRow("b", -1, {"half": -1}), ActorRow("c", 2, {"half": 0.5})]
    assert (first.is_rebuilding, first.omitted) == (False, 0)
    last = node.list("order", "of_customer", "anna", count=2, after=first.next)
    assert (ids(last), last.next) == (["a"], None)
    assert ids(node.list(Order, Order.of_customer, "anna", descending=True)) == ["a", "c", "b"]
    assert ids(node.list(Order, Order.of_customer, "anna", sort_from=0, sort_before=4)) == ["c"]
    assert ids(node.list(Order, Order.parity, "even")) == ["a", "c"]
    assert ids(node.list(Order)) == list("abcde")
    assert node.count(Order).count == 5
    assert node.count(Order, Order.of_customer, "anna").count == 3
    assert node.count("order", "of_customer", "anna", sort_from=2).count == 2


def test_a_row_moves_and_goes_with_its_turn(node):
    node.call(Order.place, "a", "ben", 1)
    node.call(Order.erase, "b")
    node.crash()
    assert [ids(node.list(Order, Order.of_customer, name)) for name in ("anna", "ben")] == [["c"], ["a", "d"]]


def test_a_list_that_raises_fails_the_turn(node):
    with pytest.raises(posthorn.RejectedError, match=r"(?s)ZeroDivisionError.*in of_customer"):
        node.call(Order.place, "a", "ben", 0)
    assert node.state(Order, "a") == Order(customer="anna", day=4)
    assert node.count(Order, Order.of_customer, "anna").count == 3


def test_a_new_list_omits_the_actors_on_which_it_raises(node):
    @posthorn.actor("order")
    class Later(Order):
        @posthorn.listing
        def by_rest(self) -> ListEntry:
            return ListEntry(sort=12 // (self.day - 4))

    node.deploy([Later])
    page = node.list(Later, Later.by_rest)
    assert (ids(page), page.omitted) == (["d", "c", "e", "b"], 1)
    assert node.count(Later, Later.by_rest) == posthorn.ActorCount(count=4, is_rebuilding=False, omitted=1)


def test_wrong_arguments_are_refused(node):
    with pytest.raises((posthorn.InvalidError, posthorn.NotFoundError), match="missing"):
        node.list(Order, "missing")
    with pytest.raises(TypeError, match="needs a list"):
        node.list(Order, value="anna")
    with pytest.raises(ValueError, match="no time zone"):
        node.count(Order, Order.of_customer, sort_from=datetime(2030, 1, 1))


def kind_with(entry):
    @posthorn.actor("box")
    class Box:
        def touch(self) -> None: ...

        @posthorn.listing
        def all(self):
            return entry

    return Box


@pytest.mark.parametrize(
    ("key", "number"),
    [(datetime(1970, 1, 1, 0, 0, 1, tzinfo=UTC), 1000), (date(1970, 1, 2), 86_400_000), (Decimal("0.5"), 0.5)],
)
def test_times_and_decimals_are_sort_keys(posthorn_node, key, number):
    node = posthorn_node([kind_with(ListEntry(value="é" * 96, sort=key, row="x" * 1022))])
    node.call("box/1", "touch")
    assert node.list("box", "all", "é" * 96, sort_from=key).rows == [ActorRow("1", number, "x" * 1022)]


@pytest.mark.parametrize(
    ("entry", "reason"),
    [
        ({"sort": 1}, "must return a posthorn.ListEntry or None, not dict"),
        (ListEntry(sort="1"), "must be a number, a datetime or a date, not str"),
        (ListEntry(sort=True), "not bool"),
        (ListEntry(sort=float("nan")), "must be finite"),
        (ListEntry(sort=2**53 + 1), "beyond 2^53"),
        (ListEntry(sort=1, value=7), "the value of the list 'all' must be a string"),
        (ListEntry(sort=1, value="é" * 97), "has 194 bytes"),
        (ListEntry(sort=1, row="x" * 1023), "has 1025 bytes"),
        (ListEntry(sort=1, row=print), "no form in JSON"),
    ],
)
def test_an_invalid_entry_fails(entry, reason):
    assert reason in str(posthorn.check_actors([kind_with(entry)], [{"actor": "box/1", "state": {}}]))


def test_mistakes_in_a_definition_are_found_at_once():
    def define(**members):
        posthorn.actor("box")(type("Box", (), members))

    with pytest.raises(TypeError, match="two methods named 'a'"):
        define(a=posthorn.listing(lambda _: None), b=posthorn.named("a")(posthorn.index(lambda _: None)))
    with pytest.raises(TypeError, match="the list 'a' must be a 'def' method without parameters"):
        define(a=posthorn.listing(lambda _, more: None))
    with pytest.raises(ValueError, match="cannot be the name of a list"):
        define(**{"a" * 32: posthorn.listing(lambda _: None)})
    with pytest.raises(TypeError, match="needs the option 'changes'"):
        posthorn.actor("box", changes_tombstones=True)


def test_an_actor_is_forgotten_once(node):
    assert node.actors.forget(Order, "a", all_traces=True) == 1
    assert node.actors.forget("order", "a") == 0


def test_the_feed_has_revisions_and_tombstones_and_can_be_sent_again(node):
    node.call(Order.erase, "a")
    assert node.actors.republish(Order) == posthorn.SweepReport(4)
    changes = node.take("changes")
    placed, erased = (one for one in changes if one.headers["x-actor"] == "order/a")
    assert (placed.body, placed.headers["x-version"]) == ({"customer": "anna", "day": 4}, 0)
    assert (erased.body, erased.headers["x-forgotten"], erased.headers["x-kafka-tombstone"]) == (None, True, True)
    assert placed.headers["x-revision"] < erased.headers["x-revision"]
    first, again = (one for one in changes if one.headers["x-actor"] == "order/b")
    assert first.body == again.body
    assert first.headers["x-revision"] < again.headers["x-revision"]
