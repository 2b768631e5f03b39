"""Step results that only a strict service refuses."""

import asyncio
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

import pytest

import posthorn
from posthorn import WorkflowContext

pytestmark = pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")


@dataclass
class Receipt:
    cents: int


@dataclass
class CardReceipt(Receipt):
    pass


def unhinted():  # type: ignore[no-untyped-def]
    return Decimal(1)


def subclass() -> Receipt:
    return CardReceipt(1)


async def forgetful() -> None:
    asyncio.sleep(0)  # type: ignore[unused-coroutine]


def unstorable() -> Any:
    return object()


def attempt(run: Any) -> Any:
    run.start()
    return run.one(do="step", step=1, history=run.history)


@pytest.mark.parametrize("function", [unhinted, subclass, forgetful])
def test_it_stops_the_run_unless_the_step_has_one_attempt(function: Any, scripted_run: Any) -> None:
    result = attempt(scripted_run(lambda w: w.step(function), strict=True))
    assert (result["verdict"], result["started"]) == ("stopped", True)
    assert "step 1 has had its effect" in result["reason"] and result["reason"].count(__file__) == 1
    result = attempt(scripted_run(lambda w: w.with_options(attempts=1).step(function), strict=True))
    assert (result["verdict"], result["final"]) == ("failed", True)
    assert attempt(scripted_run(lambda w: w.step(function), strict=False))["verdict"] == "done"


@pytest.mark.parametrize("function", [unstorable, lambda: [Decimal(1), "x" * 100_000]])
def test_a_result_that_no_service_stores_fails(function: Any, scripted_run: Any) -> None:
    result = attempt(scripted_run(lambda w: w.with_options(name="charge").step(function), strict=True))
    assert (result["verdict"], result["final"]) == ("failed", True)


def test_the_result_of_a_compensation_is_not_refused(scripted_run: Any) -> None:
    assert attempt(scripted_run(lambda w: w.on_failure(unhinted) or w.sleep(1), strict=True))["verdict"] == "done"


def test_an_activity_fails(posthorn_node: Any) -> None:
    charge = posthorn.activity("charge")(unhinted)

    @posthorn.workflow("order", signals=[], updates=[])
    async def order(w: WorkflowContext) -> None:
        await w.activity(charge)

    with pytest.raises(posthorn.RejectedError, match="cannot be stored"):
        posthorn_node([order, charge], strict=True).call(order, "1")


def test_a_deploy_repeats_the_step_with_its_key(posthorn_node: Any) -> None:
    keys, results = [], [Decimal(1), 0]

    def charge() -> Any:
        keys.append(posthorn.attempt().key)
        return results[0]

    @posthorn.workflow("order", signals=[], updates=[])
    async def order(w: WorkflowContext) -> str:
        try:
            await w.step(charge)
        except posthorn.StepError:
            return "declined"
        return "paid"

    node = posthorn_node([order], strict=True)
    run = node.start(order, "1")
    node.advance(1)
    assert "has had its effect" in str(run.describe())
    del results[0]
    node.deploy([order])
    assert run.result() == "paid"
    assert len(keys) > 1 and len(set(keys)) == 1
