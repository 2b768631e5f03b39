"""The data of steps: its copies, its digests, and the variables that a step shares with its workflow."""

import asyncio
import copy
import itertools
import threading
import uuid
from collections import Counter, defaultdict, deque
from dataclasses import dataclass, field, make_dataclass
from datetime import UTC, datetime
from decimal import Decimal
from enum import Enum
from functools import partial
from ipaddress import ip_network
from typing import Annotated, Any, NamedTuple
from unittest.mock import MagicMock
from zoneinfo import ZoneInfo

import pytest

import posthorn
from posthorn._workflows.data.history import Entry
from posthorn._workflows.data.plain_data import Arguments, digest_of_message, digest_of_value
from posthorn._workflows.replay.digests import Digests
from posthorn._workflows.tasks.replay_check import Replica
from scripted_run import as_of_0_5, line_of, words

line = partial(line_of, __file__)
ask = posthorn.Update("quote", None, int)
global_calls: list[int] = []


class Colour(Enum):
    RED = "red"


class Pair(NamedTuple):
    name: str
    items: list[int]


@dataclass
class Order:
    sku: str
    lines: list[Any] = field(default_factory=list)


@dataclass
class Gateway:
    lock: Any = field(default_factory=threading.Lock)
    charges: list[int] = field(default_factory=list)


def charge(*_: object, **__: object) -> None:
    pass


@posthorn.activity("card")
def card(cents: int) -> None:
    pass


@posthorn.workflow("refund")
async def refund(w: posthorn.WorkflowContext, cents: int) -> None:
    pass


@posthorn.actor("till")
class Till:
    def ring(self, cents: int) -> None:
        pass


def copied(*args: object, **kwargs: object) -> Arguments:
    return Arguments.copied(None, args, kwargs, {}, ())


def test_digests_never_change_because_histories_store_them() -> None:
    scalars = (None, True, 7, 1.5, "ä", b"x", Decimal("1.50"), uuid.UUID(int=1), datetime(2030, 1, 1, tzinfo=UTC))
    assert copied(*scalars, colour=Colour.RED).digest == 1012843809
    assert copied([1, (2,)], {"a": {3, 4}}, Order("lamp"), Pair("a", [])).digest == 1934377928
    assert Arguments.copied(None, [1], {}, {"name": "ann"}, ()).digest == 3764450572
    assert Arguments.copied(None, [1], {}, {"rows": [1]}, ()).digest == 2622208690
    assert digest_of_message('{"b":[1,"ä"],"a":null}'.encode(), "key") == 3629726863


def test_a_digest_ignores_the_order_of_keys_and_of_sets_and_leaves_out_other_objects() -> None:
    assert list({0, 8}) != list({8, 0})
    assert copied({0, 8}, {"a": 1, "b": 2}, x=1, y=2).digest == copied({8, 0}, {"b": 2, "a": 1}, y=2, x=1).digest
    assert copied(threading.Lock(), {"cents": 1, "done": print}).digest == copied({"cents": 1}).digest
    assert digest_of_message(b'{"a":1,"b":2}') == digest_of_message(b'{"b":2,"a":1}')
    assert copied(MagicMock(spec=list)).digest is None


def test_other_values_have_other_digests() -> None:
    values: list[object] = [None, 0, "0", b"0", False, Decimal(0), [], {}, set(), [1, 2], [2, 1], [[1], 2], [1, [2]]]
    values += ["a,b", ["a", "b"], {"a": "b"}, {"b": "a"}, Order("a"), Order("b"), Order("a", [1]), "\ud800"]
    assert len({digest_of_value(value) for value in values}) == len(values)


def test_a_copy_keeps_the_classes_and_shares_nothing_that_can_change() -> None:
    items = [1]
    given = [Order("a", items), Pair("a", items), deque([items], 3), defaultdict(list, a=items), Counter("aa"), {1}]
    before, (after,) = copy.deepcopy(given), copied(given).args
    items.append(2)
    assert (after, [type(one) for one in after], after[2].maxlen) == (before, [type(one) for one in given], 3)
    assert after[0].lines is after[1].items
    assert not {id(one) for one in after} & {id(one) for one in given}


def test_a_model_of_pydantic_is_plain_data() -> None:
    pydantic = pytest.importorskip("pydantic", minversion="2")
    model = pydantic.create_model("Patch", tags=(list[str], ...), name=(str, "none"))(tags=["a"])
    before = copied(model)
    model.tags.append("b")
    assert (before.args[0].tags, before.args[0].model_fields_set) == (["a"], {"tags"})
    assert before.digest not in (None, copied(model).digest)


@pytest.mark.parametrize("value", [ZoneInfo("Europe/Berlin"), UTC, ip_network("10.0.0.0/8"), range(3)])
def test_zones_and_the_like_are_plain_data(value: object) -> None:
    order = Order("lamp", [value])
    assert copied(order).args[0] is not order
    assert copied(order).digest != copied(Order("lamp")).digest


def test_a_url_of_pydantic_is_plain_data() -> None:
    adapter = (pydantic := pytest.importorskip("pydantic", minversion="2")).TypeAdapter(pydantic.HttpUrl)
    assert len({copied(adapter.validate_python(f"http://localhost/{path}")).digest for path in "aab"}) == 2


def test_the_plain_fields_of_a_record_with_a_connection_count() -> None:
    gateway = Gateway(charges=[1])
    assert copied(gateway).args[0] is gateway
    assert copied(gateway).digest == copied(Gateway(charges=[1])).digest != copied(Gateway()).digest


def test_an_object_of_attrs_is_plain_data() -> None:
    cls = pytest.importorskip("attrs").make_class("Cart", ["items"], slots=True, frozen=True)
    cart = cls([1])
    assert copied(cart).digest == copied({"items": [1]}).digest
    assert copied(cart).args[0] == cart and copied(cart).args[0].items is not cart.items


def test_a_value_that_contains_itself_or_is_endless_as_a_tree_costs_little() -> None:
    cycle: list[object] = []
    cycle += [cycle, cycle]
    doubled: list[object] = []
    for _ in range(50):
        doubled = [doubled, doubled]
    arguments = copied(cycle, doubled, 10**5000)
    assert (arguments.args[0] is cycle, arguments.args[1] is doubled) == (True, False)
    assert arguments.digest == copied(doubled).digest


@pytest.mark.parametrize("check_replay", [True, False])
def test_each_attempt_gets_the_arguments_as_they_were_at_the_call(scripted_run: Any, check_replay: bool) -> None:
    def send(letter: dict[str, str]) -> str:
        return letter.pop("to")

    async def code(w: posthorn.WorkflowContext) -> None:
        letter = {"to": "ann"}
        first = w.step(send, letter)
        letter["to"] = "bob"
        w.on_failure(partial(send, letter))
        second = w.step(partial(send, letter=letter))
        letter.clear()
        await first
        await second

    run = scripted_run(code, check_replay=check_replay)
    run.start()
    results = [run.one(do="step", step=step, previous=run.previous) for step in (1, 1, 3, 2, 2)]
    assert [one.get("body", one["verdict"]) for one in results] == ["ann", "ann", "bob", "done", "done"]


def test_connections_mocks_and_objects_of_the_program_are_passed_as_they_are(scripted_run: Any) -> None:
    outer: list[int] = []
    others = {"gateway": Gateway(), "mock": MagicMock()}

    def use(lists: list[list[int]], gateway: Gateway, mock: MagicMock) -> None:
        for one in (*lists, gateway.charges):
            one.append(1)
        mock.charge(1)

    async def code(w: posthorn.WorkflowContext) -> None:
        await w.step(use, [outer, global_calls], **others)  # type: ignore[arg-type]

    global_calls.clear()
    run = scripted_run(code)
    run.start()
    run.one(do="step", step=1, previous=run.previous)
    assert run.end(1)["verdict"] == run.start()["verdict"] == "done"
    assert outer == global_calls == others["gateway"].charges == [1]  # type: ignore[attr-defined]
    others["mock"].charge.assert_called_once_with(1)  # type: ignore[attr-defined]


async def answer(w: posthorn.WorkflowContext, cents: int) -> None:
    (await w.update(ask)).reply(cents)


STEPS: list[tuple[str, Any]] = [
    ("charge", lambda w, cents: w.step(charge, Order("lamp", [cents]))),
    ("charge", lambda w, cents: w.on_failure(charge, cents=cents)),
    ("charge", lambda w, cents: w.with_options(undo=partial(charge, cents)).step(charge)),
    ("card", lambda w, cents: w.activity(card, cents)),
    ("card", lambda w, cents: w.on_failure(card, cents)),
    ("refund", lambda w, cents: w.child(refund, "1", cents)),
    ("ring", lambda w, cents: w.call(Till.ring, "1", cents)),
    ("ring", lambda w, cents: w.send(Till.ring, "1", cents)),
    ("ring", lambda w, cents: w.with_options(undo=posthorn.message(Till.ring, cents)).call("till/1", "open")),
    ("paid", lambda w, cents: w.publish("amq.topic", f"paid.{cents}", type="paid")),
    ("quote", answer),
]


@pytest.mark.parametrize(("name", "step"), STEPS)
def test_other_data_stops_a_run_only_within_a_release_or_if_its_function_may_still_run(
    scripted_run: Any, caplog: pytest.LogCaptureFixture, name: str, step: Any
) -> None:
    def release(cents: int, **options: Any) -> Any:
        async def code(w: posthorn.WorkflowContext) -> None:
            if started := step(w, cents):
                await started
            await w.sleep(1)

        return scripted_run(code, **options)

    history = release(100).history_after(*([1] if step is answer else []))
    assert release(100).start(history)["verdict"] == "waiting"
    assert release(200, revisions={name: 1}).start(history)["verdict"] == "waiting"
    without_digests = [{**entry, "digest": None} for entry in history]
    assert release(200).start(without_digests)["verdict"] == "waiting"
    assert release(200).start(as_of_0_5(history))["verdict"] == "waiting"
    assert not caplog.messages
    assert release(200, release="2").start(history)["verdict"] == ("stopped" if name == "charge" else "waiting")
    stopped = release(200).start(history)
    assert (stopped["verdict"], stopped["entries"]) == ("stopped", [])
    assert f"revisions={{'{name}': 1}}\n    at {__file__}:" in stopped["reason"]


def test_a_step_task_judges_only_its_own_function(scripted_run: Any) -> None:
    def release(first: int, **options: Any) -> Any:
        return scripted_run(lambda w: asyncio.gather(w.step(charge, first), w.step(charge, 2)), **options)

    history, run = release(1).history_after(), release(3, release="2")
    assert [run.one(do="step", step=step, history=history)["verdict"] for step in (1, 2)] == ["stopped", "done"]
    shared = release(3, release="2", check_replay=False)
    task = {"do": "step", "history": [], "more": True, "historyId": "1"}
    results = [shared.one(lambda _: {"history": history}, step=step, **task) for step in (2, 1)]
    assert [one["verdict"] for one in results] == ["done", "stopped"]


def test_a_cancellation_ends_a_function_whose_arguments_have_changed(scripted_run: Any) -> None:
    def release(cents: int, **options: Any) -> Any:
        return scripted_run(lambda w: w.on_cancel(lambda _: None) and w.step(charge, cents), **options)

    history = [*release(1).history_after(), {"e": "ended", "step": 1, "at": 1000, "end": "done"}]
    assert release(2, release="2").start(history)["verdict"] == "done"


def test_the_deploy_check_lists_changed_data_as_a_warning(posthorn_node: Any) -> None:
    def release(text: str) -> Any:
        @posthorn.workflow("flow")
        async def flow(w: posthorn.WorkflowContext) -> None:
            await w.step(charge, text)
            await w.sleep(100)

        return flow

    node = posthorn_node([release("Helo")])
    run = node.start("flow", "1")
    report = posthorn.check_runs([release("Hello")], node)
    assert report.passed and "flow/1 has a warning: its code gives 'charge' other data" in str(report)
    node.deploy([release("Hello")])
    run.result()


def new_id() -> uuid.UUID:
    """The check at the start does not look into this function."""
    return uuid.uuid4()


def invoice(cents: int, note: str | None = None, *, copies: int = 1) -> None:
    pass


def test_arguments_may_be_named_and_a_function_may_gain_parameters(scripted_run: Any) -> None:
    def verdict(*args: Any, **kwargs: Any) -> Any:
        return scripted_run(lambda w: w.step(invoice, *args, **kwargs), release="2").start(history)["verdict"]

    history = scripted_run(lambda w: w.step(invoice, 5)).history_after()
    assert {verdict(cents=5), verdict(5, None), verdict(copies=1, cents=5)} == {"waiting"}
    assert {verdict(cents=6), verdict(5, copies=2)} == {"stopped"}
    history = scripted_run(lambda w: w.step(invoice, 5, "a")).history_after()
    assert verdict(note="a", cents=5) == "waiting"


def test_a_record_may_gain_fields_at_their_defaults_and_change_its_defaults(scripted_run: Any) -> None:
    def release(*fields: Any, **values: object) -> Any:
        value = make_dataclass("Line", fields)(**values)
        return scripted_run(lambda w: w.step(charge, [value]), release=str(next(releases)))

    releases = itertools.count()
    cents, currency, tags = ("cents", int, 0), ("currency", str, "EUR"), ("tags", list, field(default_factory=list))
    history = release(cents).history_after()
    renamed = ("amount", Annotated[int, posthorn.JsonName("cents")], 0)
    for same in (release(currency, cents, tags), release(("cents", int, 9), cents=0), release(renamed)):
        assert same.start(history)["verdict"] == "waiting"
    for other in (release(cents, currency, currency="USD"), release(("cents", int, 9))):
        assert other.start(history)["verdict"] == "stopped"


def test_a_model_that_a_run_passes_on_may_change_its_defaults(posthorn_node: Any) -> None:
    pydantic = pytest.importorskip("pydantic", minversion="2")

    def release(fee: int) -> list[Any]:
        model = pydantic.create_model("Quote", fee=(int, fee))

        @posthorn.activity("book")
        def book(quote: model) -> None: ...  # type: ignore[valid-type]

        @posthorn.workflow("flow")
        async def flow(w: posthorn.WorkflowContext, quote: model) -> int:  # type: ignore[valid-type]
            await w.activity(book, quote)
            await w.sleep(50)
            return int(vars(quote)["fee"])

        return [flow, book]

    node = posthorn_node(release(5))
    run = node.start("flow", "1", {"quote": {}})
    node.deploy(release(9))
    node.advance(100)
    assert (node.problems(), run.result()) == ([], 5)


def test_a_step_whose_data_differs_does_not_run_after_a_replay(scripted_run: Any) -> None:
    history = scripted_run(lambda w: w.step(charge, "ann")).history_after()
    result = scripted_run(lambda w: w.step(charge, "bob")).one(do="step", step=1, history=history)
    assert result["verdict"] == "stopped"


def test_the_words_of_a_refusal_may_change_but_it_may_not_become_a_reply(scripted_run: Any) -> None:
    def release(reason: str | None) -> Any:
        async def code(w: posthorn.WorkflowContext) -> None:
            request = await w.update(ask)
            request.refuse(reason) if reason else request.reply(1)

        return scripted_run(code)

    history = release("no").history_after(1)
    assert [release(reason).start(history)["verdict"] for reason in ("never", None)] == ["done", "stopped"]


def test_the_revisions_of_a_workflow_hold_when_another_calls_it_directly(scripted_run: Any) -> None:
    @posthorn.workflow("part", revisions={"charge": 2})
    async def part(w: posthorn.WorkflowContext) -> None:
        await w.step(charge, 1)

    assert scripted_run(lambda w: part(w)).start()["entries"][0]["revision"] == 2


@pytest.mark.parametrize("revisions", [["charge"], {"charge": -1}, {"charge": 65_536}, {"charge": "1"}, {charge: 1}])
def test_invalid_revisions_are_refused(revisions: Any) -> None:
    with pytest.raises((TypeError, ValueError), match="revision"):
        posthorn.workflow("revised", revisions=revisions)(answer)


def test_the_replay_check_finds_a_random_argument(scripted_run: Any) -> None:
    result = scripted_run(lambda w: w.step(charge, new_id())).start()  # random
    assert (result["verdict"], words(result)) == ("stopped", [])
    assert "not deterministic" in result["reason"]
    assert line("random") in result["reason"]


async def appends(w: posthorn.WorkflowContext) -> int:
    items: list[int] = []
    await w.with_options(name="tool").step(lambda: items.append(1))  # appends
    return len(items)


async def binds(w: posthorn.WorkflowContext) -> int:
    items: list[int] = []
    await w.step(items.append, 1)  # binds
    return len(items)


async def assigns(w: posthorn.WorkflowContext) -> int:
    def tool() -> None:
        nonlocal count
        count += 1

    count = 0
    await w.step(tool)  # assigns
    return count


async def reads(w: posthorn.WorkflowContext) -> int:
    reference = [new_id()]
    await w.with_options(name="tool").step(lambda: charge(reference))  # reads
    return 0


@pytest.mark.parametrize("code", [appends, binds, assigns, reads])
def test_the_replay_check_finds_variables_that_a_step_changes_or_that_differ(scripted_run: Any, code: Any) -> None:
    run = scripted_run(lambda w: [code][0](w))
    result = run.one(do="step", step=1, previous=run.start()["grant"])
    assert (result["verdict"], result.get("started", False)) == ("stopped", code is not reads)
    assert result["reason"].endswith(line(code.__name__))


def test_an_assignment_of_a_step_reaches_the_variable_of_the_workflow(scripted_run: Any) -> None:
    run = scripted_run(lambda w: [assigns][0](w), check_replay=False)
    run.one(do="step", step=1, previous=run.start()["grant"])
    assert run.end(1)["body"] == 1


def test_a_step_may_change_the_variables_of_its_program(scripted_run: Any) -> None:
    count, outer = 0, list[int]()

    async def code(w: posthorn.WorkflowContext) -> None:
        def tool() -> None:
            nonlocal count
            count += 1
            alias.append(cents)

        alias, cents = outer, 5
        await w.step(tool)

    run = scripted_run(code)
    assert run.one(do="step", step=1, previous=run.start()["grant"])["verdict"] == "done"
    assert (count, outer) == (1, [5])


def test_only_some_steps_of_a_long_history_get_a_replay(scripted_run: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    async def code(w: posthorn.WorkflowContext) -> None:
        for step in [w.step(charge) for _ in range(639)]:
            await step

    run, replays = scripted_run(code), itertools.count()
    run.start()
    monkeypatch.setattr("posthorn._workflows.tasks.step_task.Replica", lambda *one: [next(replays), Replica(*one)][1])
    assert {run.one(do="step", step=step, previous=run.previous)["verdict"] for step in range(1, 201)} == {"done"}
    assert next(replays) == 5


@pytest.mark.parametrize("wrap", [str, lambda text: {"text": text}], ids=["fixed", "not copied"])
def test_thousands_of_changed_steps_do_not_look_like_a_swap(wrap: Any) -> None:
    def start(digests: Digests, step: int, text: str) -> Entry:
        arguments = Arguments.copied(
            None, [], {}, {"mail": wrap(f"{text} {uuid.uuid5(uuid.UUID(int=0), str(step))}")}, ()
        )
        entry = Entry(kind="function", name="send", step=step, digest=arguments.digest)
        entry.is_loose, entry.extra = arguments.is_loose, arguments.extra
        entry.release = digests.release_for(entry)
        return entry

    before, after = Digests([], 1), Digests([], 2)
    after.own_step = 0
    for step in range(1, 4000):
        assert after.compare(start(after, step, "Hello"), start(before, step, "Helo")) is None
    assert "swapped places" in str(after.check_new(start(after, 7, "Helo")))


def test_other_arguments_stop_an_open_function_that_also_has_data_that_is_not_copied(scripted_run: Any) -> None:
    def release(cents: int, sku: str = "lamp", **options: Any) -> Any:
        async def code(w: posthorn.WorkflowContext) -> None:
            order = Order(sku)
            await w.with_options(name="charge").step(lambda cents: charge(order, cents), cents)

        return scripted_run(code, **options)

    history = release(100).history_after()
    assert "may still run" in release(200, release="2").start(history)["reason"]
    assert release(100, "sofa", release="2").start(history)["verdict"] == "waiting"


@pytest.mark.parametrize(("names", "verdict"), [(["zoe", "max", "ann"], "waiting"), (["max", "zoe", "ann"], "stopped")])
def test_steps_of_0_5_that_capture_a_record_cannot_swap_places(scripted_run: Any, names: Any, verdict: str) -> None:
    async def code(w: posthorn.WorkflowContext) -> None:
        for order in map(Order, names):
            await w.with_options(name="pay").step(lambda: charge(order))  # noqa: B023

    begun, start, end, _ = as_of_0_5(scripted_run(code).history_after(1))
    run = scripted_run(code)
    # Version 0.5 has recorded this digest for zoe.
    assert run.start([begun, {**start, "digest": 3112928378}, end])["verdict"] == verdict
