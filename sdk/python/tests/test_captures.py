"""The variables that steps and compensations take from the workflow's code."""

import asyncio
from dataclasses import dataclass, field
from functools import lru_cache, partial
from types import SimpleNamespace
from typing import Any

import pytest

import posthorn
from posthorn import WorkflowContext
from scripted_run import line_of

line = partial(line_of, __file__)


@dataclass
class Booking:
    name: str = ""
    receipt: str | None = None
    calls: list[object] = field(default_factory=list)

    def refund(self) -> None:
        self.calls.append(self.receipt)


gateway = SimpleNamespace(booking=Booking(calls=[posthorn]))
services = SimpleNamespace(bookings={"first": Booking()})


@lru_cache
def cached_booking() -> Booking:
    return Booking()


def use(*_: object) -> str:
    return "ch_1"


class Saga:
    receipt: str | None = None
    connection: str | None = None

    def refund(self) -> None:
        self.connection = self.connection or "open"
        use(self.receipt)


def to_the_end(run: Any) -> Any:
    result = run.start()
    while result["verdict"] == "waiting":
        step = next(one["step"] for one in result["entries"] if one["kind"] == "function")
        result = run.end(step, since=1000, body="ch_1")
    return result


def test_a_compensation_may_use_the_variables_of_a_loop_and_of_the_program(scripted_run: Any) -> None:
    log: list[object] = []

    async def code(w: WorkflowContext) -> None:
        alias = log
        for coupon in (None, "", "WELCOME"):
            seats = [] if coupon is None else [coupon]
            await w.with_options(undo=lambda: use(coupon, seats, log, alias, ready)).step(use)  # noqa: B023
            log.append(coupon)

    ready = None
    assert to_the_end(scripted_run(code))["verdict"] == "done"


def tool(w: WorkflowContext) -> posthorn.Steps:
    return w.with_options(name="tool")


async def steps_in_loop(w: WorkflowContext) -> object:
    return await asyncio.gather(*[tool(w).step(lambda: n) for n in range(2)])  # noqa: B023


async def objects_in_loop(w: WorkflowContext) -> object:
    def number() -> object:
        return shop.number

    steps = []
    for shop in (SimpleNamespace(number=0), SimpleNamespace(number=1)):  # noqa: B007
        steps.append(tool(w).step(lambda: number()))
    return await asyncio.gather(*steps)


async def counter(w: WorkflowContext) -> object:
    page = 0
    step = tool(w).step(lambda: page)
    page += 1
    return [await step, page]


async def assigned_below(w: WorkflowContext) -> object:
    step = tool(w).step(lambda: pages)
    pages = [0, 1]
    return await step


@pytest.mark.parametrize("code", [steps_in_loop, objects_in_loop, counter, assigned_below])
@pytest.mark.parametrize("options", [{}, {"check_replay": False}, {"check_replay": False, "cached_runs": 0}])
def test_a_step_sees_the_values_that_its_variables_had_at_its_start(
    posthorn_node: Any, code: Any, options: Any
) -> None:
    flow = posthorn.workflow("flow")(code)
    assert posthorn_node([flow], **options).call(flow, "1") == [0, 1]


@pytest.mark.parametrize("count", [3, 12])
def test_the_compensations_of_a_loop_see_their_own_round_and_other_variables_as_at_the_next_wait(
    posthorn_node: Any, count: int
) -> None:
    undone = []

    @posthorn.workflow("flow")
    async def flow(w: WorkflowContext) -> None:
        cents = 1
        for seat in range(count):
            tool(w).on_failure(lambda: undone.append((seat // 2, cents)))  # noqa: B023
        cents = 2
        await w.sleep(1)
        raise posthorn.Reject("sold out")

    with pytest.raises(posthorn.RejectedError):
        posthorn_node([flow], check_replay=False).call(flow, "1")
    assert undone == [(seat // 2, 2) for seat in reversed(range(count))]


def test_a_compensation_that_is_a_generator_stops_the_run(scripted_run: Any) -> None:
    reason = scripted_run(lambda w: tool(w).on_failure(lambda: (yield))).start()["reason"]
    assert "is a generator function" in reason


def test_correct_uses_of_loops_and_of_later_values_are_not_reported(posthorn_node: Any) -> None:
    @posthorn.workflow("flow")
    async def flow(w: WorkflowContext) -> None:
        steps = tool(w)
        await asyncio.gather(*[steps.step(lambda s=s: use(s)) for s in "xy"])  # type: ignore[misc]
        for item, booking in [({}, Booking()), ({"coupon": "A"}, Booking(receipt="r"))]:
            undo = lambda: use(item.get("coupon"), booking.receipt)  # noqa: B023, E731
            await steps.with_options(undo=undo).step(lambda: use(item))  # noqa: B023
        count, data, saga = 1, {"order": "1"}, Saga()
        steps.on_failure(lambda: use(count, data["order"], "receipt"))
        count = 2
        await w.with_options(undo=saga.refund).step(saga.refund)
        data["receipt"] = await w.step(use)

    for check_replay in (False, True):
        posthorn_node([flow], check_replay=check_replay).call(flow, "1")


def test_a_compensation_that_returns_a_message_does_not_pass_in_silence(posthorn_node: Any) -> None:
    @posthorn.actor("stock")
    class Stock:
        def add(self) -> None: ...

    @posthorn.workflow("flow")
    async def flow(w: WorkflowContext) -> None:
        await w.with_options(undo=lambda: posthorn.message(Stock.add)).step(use)
        raise posthorn.Reject("sold out")

    node = posthorn_node([Stock, flow])
    node.start(flow, "1")
    node.advance(60)
    (problem,) = node.problems()
    assert problem.kind == "compensation_failed" and "is not sent" in problem.reason


def by_method(w: WorkflowContext, name: str) -> Any:
    return w.step(Booking(name).refund)


def by_closure(w: WorkflowContext, name: str) -> Any:
    return w.with_options(name="tool").step(lambda: use(name))


def by_default(w: WorkflowContext, name: str) -> Any:
    return w.with_options(name="tool").step(lambda given=name: use(given))


def by_wider_closure(w: WorkflowContext, name: str, note: str = "new") -> Any:
    return w.with_options(name="tool").step(lambda: use(name, note))


def by_dictionary(w: WorkflowContext, name: str) -> Any:
    row = {"name": name}
    return tool(w).step(lambda: use(row))


def by_name_beside_a_list(w: WorkflowContext, name: str) -> Any:
    rows = [1]
    return tool(w).step(lambda: use(name, rows))


@pytest.mark.parametrize("step", [by_closure, by_default, by_name_beside_a_list])
def test_a_replay_compares_captured_values_that_cannot_change(scripted_run: Any, step: Any) -> None:
    history = scripted_run(lambda w: step(w, "ann")).history_after()
    assert scripted_run(lambda w: step(w, "ann")).start(history)["verdict"] == "waiting"
    assert "other data" in scripted_run(lambda w: step(w, "bob")).start(history)["reason"]


@pytest.mark.parametrize("step", [by_method, by_closure, by_default, by_dictionary, by_name_beside_a_list])
def test_a_deploy_that_sorts_a_loop_stops_the_run(scripted_run: Any, step: Any) -> None:
    def release(order: Any, **options: Any) -> Any:
        async def code(w: WorkflowContext) -> None:
            for name in order(["zoe", "max", "ann"]):
                await step(w, name)

        return scripted_run(code, **options)

    run = release(sorted, release="2")
    result = run.start(release(list).history_after(1))
    assert result["verdict"] == "stopped" or "swapped places" in run.end(2)["reason"]


def test_the_body_of_a_step_may_come_to_use_other_variables(scripted_run: Any) -> None:
    history = scripted_run(lambda w: by_closure(w, "ann")).history_after()
    for step in (by_wider_closure, by_name_beside_a_list):
        assert scripted_run(partial(step, name="ann"), release="2").start(history)["verdict"] == "waiting"


def test_the_cost_of_a_step_does_not_grow_with_a_list_that_it_captures(scripted_run: Any) -> None:
    reads = []

    @dataclass
    class Row:
        id: int

        def __getattribute__(self, name: str) -> Any:
            reads.append(name)
            return super().__getattribute__(name)

    async def code(w: WorkflowContext) -> None:
        rows = [Row(n) for n in range(300)]
        await asyncio.gather(*[tool(w).step(lambda: rows[n].id) for n in range(300)])  # noqa: B023

    run = scripted_run(code, check_replay=False)
    run.start()
    for step in range(1, 301):
        assert run.one(do="step", step=step, previous=run.previous)["body"] == step - 1
        run.end(step)
    assert len(reads) < 300 * 30


@pytest.mark.parametrize("find", [lambda: services.bookings["first"], lambda: cached_booking()])
def test_steps_may_change_an_object_that_the_program_holds_indirectly(scripted_run: Any, find: Any) -> None:
    async def code(w: WorkflowContext) -> None:
        booking = find()
        await w.step(booking.refund)
        await tool(w).step(lambda: booking.refund())
        await w.step(Booking.refund, gateway.booking)

    run = scripted_run(code)
    run.start()
    for step in (1, 2, 3):
        assert run.one(do="step", step=step, previous=run.previous)["verdict"] == "done"
        run.end(step, since=1000)
    assert run.start()["verdict"] == "done"


async def changes_meanwhile(w: WorkflowContext) -> None:
    cents = [10]
    step = tool(w).step(lambda: cents[0])  # meanwhile
    await w.sleep(1)
    cents[0] = 20
    await step


def test_each_attempt_sees_the_variables_that_it_would_see_after_a_restart(scripted_run: Any) -> None:
    run = scripted_run(changes_meanwhile, check_replay=False)
    history = [*run.history_after()]
    run.end(2, since=1000)
    assert run.one(do="step", step=1, previous=run.previous)["t"] == "miss"
    assert run.one(do="step", step=1, previous=run.previous, history=history)["body"] == 10


def test_the_replay_check_finds_a_variable_that_changes_while_its_step_is_open(scripted_run: Any) -> None:
    run = scripted_run(changes_meanwhile)
    run.history_after(2)
    reason = run.one(do="step", step=1, previous=run.previous)["reason"]
    assert "changes while the step is open" in reason and reason.endswith(line("meanwhile"))


def test_the_replay_check_finds_a_change_of_an_argument_that_is_not_copied(scripted_run: Any) -> None:
    run = scripted_run(lambda w: w.step(Booking.refund, Booking(calls=[posthorn])))
    assert "a step changes its argument 1" in run.one(do="step", step=1, previous=run.start()["grant"])["reason"]
