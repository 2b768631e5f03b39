"""An outage changes when things happen, not what happens."""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import pytest

import posthorn
from posthorn import WorkflowContext
from posthorn.testing import TestNode
from scripted_run import named

Nodes = Callable[..., TestNode]
offer = posthorn.Signal("offer", int)
pause, resume = posthorn.Signal("pause"), posthorn.Signal("resume")
CLOSING = 100


async def with_any(w: WorkflowContext, bids: list[int]) -> None:
    closing = w.sleep(CLOSING)
    while await w.any(closing, bid := w.signal(offer)) is bid:
        bids.append(bid.result())


async def with_any_and_a_step(w: WorkflowContext, bids: list[int]) -> None:
    closing = w.sleep(CLOSING)
    while await w.any(bid := w.signal(offer), closing) is bid:
        bids.append(await w.step(int, bid.result()))


async def with_wait(w: WorkflowContext, bids: list[int]) -> None:
    closing = w.sleep(CLOSING)
    while (bid := w.signal(offer)) in (await asyncio.wait([bid, closing], return_when=asyncio.FIRST_COMPLETED))[0]:
        bids.append(bid.result())


async def with_wait_and_a_step(w: WorkflowContext, bids: list[int]) -> None:
    closing = w.sleep(CLOSING)
    while True:
        done, pending = await asyncio.wait([bid := w.signal(offer), closing], return_when=asyncio.FIRST_COMPLETED)
        if closing in done:
            return
        assert (done, pending) == ({bid}, {closing})
        bids.append(await w.step(int, bid.result()))


async def collect(w: WorkflowContext, bids: list[int]) -> None:
    while True:
        bids.append(await w.signal(offer))


async def with_wait_for(w: WorkflowContext, bids: list[int]) -> None:
    await asyncio.wait_for(collect(w, bids), CLOSING)


async def with_timeout(w: WorkflowContext, bids: list[int]) -> None:
    async with asyncio.timeout(CLOSING):
        await collect(w, bids)


async def with_timeout_at(w: WorkflowContext, bids: list[int]) -> None:
    closing = asyncio.get_running_loop().time() + CLOSING
    while True:
        async with asyncio.timeout_at(closing):
            bids.append(await w.signal(offer))


async def with_a_task(w: WorkflowContext, bids: list[int]) -> None:
    task = asyncio.create_task(collect(w, bids))
    await asyncio.sleep(CLOSING)
    task.cancel()


@pytest.mark.parametrize("cached_runs", [0, 10])
@pytest.mark.parametrize(
    "code",
    [
        with_any,
        with_any_and_a_step,
        with_wait,
        with_wait_and_a_step,
        with_wait_for,
        with_timeout,
        with_timeout_at,
        with_a_task,
    ],
)
def test_after_an_outage_only_the_bids_that_were_stored_in_time_count(
    posthorn_node: Nodes, code: Any, cached_runs: int
) -> None:
    @posthorn.workflow("auction")
    async def auction(w: WorkflowContext) -> list[int]:
        bids: list[int] = []
        with suppress(TimeoutError):
            await code(w, bids)
        return bids

    node = posthorn_node([auction], cached_runs=cached_runs)
    run = node.start(auction, "1")
    node.stop_worker()
    for second in range(15, 160, 15):
        node.advance(15)
        run.signal(offer, second)
    node.start_worker()
    assert run.result() == [15, 30, 45, 60, 75, 90]


@pytest.mark.parametrize("is_open", [True, False])
def test_a_slow_step_in_a_loop_loses_no_bid_that_was_in_time(posthorn_node: Nodes, is_open: bool) -> None:
    def verify(cents: int) -> int:
        node.sleep(70)
        return cents

    @posthorn.workflow("auction")
    async def auction(w: WorkflowContext) -> list[int]:
        closing, bids = w.sleep(CLOSING), []
        if is_open:
            # No `any` withdraws a sleep that other code awaits, so it ends during a step.
            asyncio.gather(closing)
        while await w.any(bid := w.signal(offer), closing) is bid:
            bids.append(await w.step(verify, bid.result()))
        return bids

    node = posthorn_node([auction])
    run = node.start(auction, "1")
    for second in range(15, 160, 15):
        node.advance(15)
        run.signal(offer, second)
    assert run.result() == [15, 30, 45, 60, 75, 90]


async def within_any(w: WorkflowContext) -> int | None:
    return (await w.any(w.signal(offer), w.sleep(CLOSING))).result()  # type: ignore[no-any-return]


async def within_timeout(w: WorkflowContext) -> int:
    async with asyncio.timeout(CLOSING):
        return await w.signal(offer)


@pytest.mark.parametrize(
    "code",
    [
        within_any,
        within_timeout,
        lambda w: w.signal(offer, timeout=CLOSING),
        lambda w: asyncio.wait_for(w.signal(offer), CLOSING),
    ],
)
def test_a_deadline_that_is_set_after_an_outage_gets_its_whole_time(posthorn_node: Nodes, code: Any) -> None:
    @posthorn.workflow("question")
    async def question(w: WorkflowContext) -> Any:
        began = w.now()
        await w.signal(resume)
        return [round((w.now() - began).total_seconds()), await code(w)]

    node = posthorn_node([question])
    run = node.start(question, "1")
    node.stop_worker()
    node.advance(10)
    run.signal(resume)
    node.advance(3 * CLOSING)
    node.start_worker()
    node.advance(CLOSING - 5)
    run.signal(offer, 7)
    assert run.result() == [10, 7]


def test_any_takes_waiting_signals_in_the_order_of_their_arrival(posthorn_node: Nodes) -> None:
    @posthorn.workflow("plan")
    async def plan(w: WorkflowContext) -> list[int]:
        await w.sleep(5)
        seen = []
        for _ in range(4):
            steps = [w.signal(pause), w.signal(resume)]
            seen.append(steps.index(await w.any(*steps)))
        return seen

    run = posthorn_node([plan]).start(plan, "1")
    for signal in (resume, pause, resume, pause):
        run.signal(signal)
    assert run.result() == [1, 0, 1, 0]


@pytest.mark.parametrize("in_order", [True, None])
def test_a_step_that_advances_its_run_confirms_the_order_only_if_the_node_asks(
    scripted_run: Any, monkeypatch: pytest.MonkeyPatch, in_order: bool | None
) -> None:
    async def code(w: WorkflowContext) -> None:
        await named(w, "a")
        await w.sleep(5)

    monkeypatch.setattr("posthorn._workflows.tasks.step_task._ADVANCE_MILLISECONDS_MAX", 10**9)
    run = scripted_run(code, check_replay=False)
    result = run.one(do="step", step=1, previous=run.start()["grant"], mayAdvance=True, inOrder=in_order, now=9000)
    at = result["advanced"]["at"]
    assert (result.get("since"), result["entries"][0]["due"]) == (at if in_order else None, at + 5000)
