"""The results of steps come back as they were. A step whose result is refused never runs again."""

import asyncio
from contextlib import suppress
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from typing import Any

import pytest

import posthorn
from posthorn import WorkflowContext


@dataclass
class Receipt:
    cents: int


@dataclass
class CardReceipt(Receipt):
    pass


def subclass() -> Receipt:
    return CardReceipt(1)


async def forgetful() -> None:
    asyncio.create_task(asyncio.sleep(0))  # noqa: RUF006


def unstorable() -> Any:
    return object()


def attempt(run: Any) -> Any:
    run.start()
    return run.one(do="step", step=1, history=run.history)


@pytest.mark.parametrize("function", [subclass, forgetful, unstorable, lambda: "x" * 100_001])
def test_the_step_fails_without_another_attempt(function: Any, scripted_run: Any) -> None:
    result = attempt(scripted_run(lambda w: w.with_options(name="charge").step(function)))
    assert (result["verdict"], result["final"]) == ("failed", True)
    assert __file__ in result["reason"]


def test_the_result_of_a_compensation_is_not_refused(scripted_run: Any) -> None:
    assert attempt(scripted_run(lambda w: w.on_failure(unstorable) or w.sleep(1)))["verdict"] == "done"


def test_an_activity_fails(posthorn_node: Any) -> None:
    charge = posthorn.activity("charge")(subclass)

    @posthorn.workflow("order", signals=[], updates=[])
    async def order(w: WorkflowContext) -> None:
        await w.activity(charge)

    with pytest.raises(posthorn.RejectedError, match="cannot be stored"):
        posthorn_node([order, charge]).call(order, "1")


def test_a_new_worker_does_not_repeat_the_effect(posthorn_node: Any) -> None:
    effects = []

    def charge() -> Receipt:
        effects.append(1)
        return subclass()

    @posthorn.workflow("order", signals=[], updates=[])
    async def order(w: WorkflowContext) -> None:
        await w.step(charge)

    node = posthorn_node([order])
    run = node.start(order, "1")
    node.deploy([order])
    node.advance(100)
    assert (run.describe().state, effects) == ("failed", [1])


def test_results_without_a_hint_keep_their_types_in_a_replay(posthorn_node: Any) -> None:
    value = {"at": datetime(2030, 1, 1, tzinfo=UTC), "cents": [Decimal("1.50")], "raw": b"\xff", "id": 2**70}

    @posthorn.workflow("order", signals=[], updates=[])
    async def order(w: WorkflowContext) -> bool:
        results = [await w.with_options(name="read").step(lambda: value), w.run("read", lambda: value)]
        await w.sleep(1)
        return results == [value, value]

    assert posthorn_node([order], cached_runs=0).call(order, "1")


def test_a_refused_value_of_the_code_stops_the_run_even_if_it_is_caught_but_not_in_the_past(scripted_run: Any) -> None:
    paid = posthorn.Signal.remote("paid", Receipt)

    def release(receipt: Receipt) -> Any:
        async def code(w: WorkflowContext) -> None:
            with suppress(posthorn.EncodeError):
                w.send("order/2", paid, receipt)
            await w.sleep(1)

        return scripted_run(code)

    run = release(CardReceipt(1))
    assert ["would change" in run.start()["reason"] for _ in range(2)] == [True, True]
    assert run.start(release(Receipt(1)).history_after())["verdict"] == "waiting"
