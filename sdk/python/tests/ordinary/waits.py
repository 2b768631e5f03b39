"""Workflows that wait for signals, updates and time."""

import asyncio
from collections import deque
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta

import pytest

import posthorn

from .scenario import effects, finish, request, scenario

decide = posthorn.Signal("decide", str)
enqueue = posthorn.Signal("enqueue", str)
stop = posthorn.Signal("stop")


@posthorn.workflow("expense")
async def expense(w: posthorn.WorkflowContext) -> str:
    decision = w.signal(decide)
    done, _ = await asyncio.wait([decision], timeout=3600)
    if not done:
        await w.step(request, "remind")
    try:
        return f"approved by {await asyncio.wait_for(decision, 3600)}"
    except TimeoutError:
        return "expired"


@scenario(expense)
def an_approval_races_a_timer_with_one_reminder(node):
    late, never = node.start(expense, "late"), node.start(expense, "never")
    node.advance(timedelta(minutes=90))
    node.kill_worker()
    late.signal(decide, "ann")
    node.advance(timedelta(hours=1))
    assert (late.result(), never.result()) == ("approved by ann", "expired")
    assert effects == ["remind", "remind"]


@posthorn.workflow("quorum")
async def quorum(w: posthorn.WorkflowContext) -> str:
    approvers: set[str] = set()
    is_withdrawn = False

    def withdraw() -> None:
        nonlocal is_withdrawn
        is_withdrawn = True

    def publish() -> str:
        return request(" and ".join(sorted(approvers)))

    w.on_signal(decide, approvers.add)
    w.on_signal(stop, withdraw)
    is_decided = await w.condition(lambda: is_withdrawn or len(approvers) >= 2, timeout=timedelta(days=3))
    return await w.step(publish) if is_decided and not is_withdrawn else "dropped"


@scenario(quorum)
def a_condition_waits_for_two_approvers(node):
    run = node.start(quorum, "1")
    for name in ("ann", "ann", "bob"):
        run.signal(decide, name)
    assert finish(run, 0.5) == "ann and bob"


@posthorn.workflow("printer")
async def printer(w: posthorn.WorkflowContext, pages: list[str], printed: int = 0) -> int:
    waiting = deque(pages)
    w.on_signal(enqueue, waiting.append)
    for _ in range(2):
        if not await w.condition(lambda: waiting, timeout=60):
            return printed
        await w.step(request, waiting.popleft())
        printed += 1
    return w.continue_as_new(list(waiting), printed)


@scenario(printer)
def a_handler_fills_a_queue_that_goes_to_the_next_history(node):
    run = node.start(printer, "1", [])
    for page in "abcde":
        run.signal(enqueue, page)
    assert finish(run) == 5
    assert effects == list("abcde")


@posthorn.workflow("membership")
async def membership(w: posthorn.WorkflowContext, month: int = 0) -> int:
    stopped = w.signal(stop)
    if await w.any(stopped, w.sleep(timedelta(days=30))) is stopped:
        return month
    await w.step(request, f"bill {month}")
    return w.continue_as_new(month=month + 1)


@scenario(membership)
def a_subscription_continues_as_new_each_month(node):
    run = node.start(membership, "1")
    node.advance(timedelta(days=45))
    node.kill_worker()
    node.advance(timedelta(days=20))
    run.signal(stop)
    assert (run.result(), effects) == (2, ["bill 0", "bill 1"])


@posthorn.workflow("video")
async def video(w: posthorn.WorkflowContext) -> int:
    polls = 0
    async with asyncio.timeout(60):
        while await w.with_options(name="poll").step(lambda: request(str(polls))) != "2":  # noqa: B023
            polls += 1
            w.report({"polls": polls})
            await asyncio.sleep(10)
    return polls


@scenario(video)
def a_loop_polls_until_a_deadline(node):
    assert finish(node.start(video, "1"), 15) == 2


@dataclass
class Line:
    sku: str
    count: int = 1

    def __post_init__(self) -> None:
        if self.count < 1:
            raise ValueError("the count must be positive")


add = posthorn.Update("add", Line, int)


@posthorn.workflow("basket")
async def basket(w: posthorn.WorkflowContext) -> dict[str, Line]:
    lines: dict[str, Line] = {}
    total = 0
    closed = asyncio.Event()

    async def on_add(line: Line) -> int:
        nonlocal total
        if line.sku in lines:
            raise posthorn.Reject("already in the basket")
        total += len(await w.step(request, line.sku)) * line.count
        lines[line.sku] = line
        return total

    w.on_update(add, on_add)
    w.on_signal(stop, closed.set)
    await closed.wait()
    return lines


@scenario(basket)
def an_update_is_validated_runs_a_step_and_replies(node):
    run = node.start(basket, "1")
    assert run.update(add, Line("lamp", 2)) == 8
    with pytest.raises(posthorn.RejectedError, match="already"):
        run.update(add, Line("lamp"))
    node.kill_worker()
    assert run.update(add, Line("mug")) == 11
    run.signal(stop)
    assert run.result() == {"lamp": Line("lamp", 2), "mug": Line("mug")}


@posthorn.workflow("signature")
async def signature(w: posthorn.WorkflowContext) -> str:
    async def remind() -> None:
        while True:
            await w.sleep(timedelta(days=1))
            await w.step(request, "remind")

    reminders = asyncio.create_task(remind())
    try:
        name = await w.signal(decide)
    finally:
        reminders.cancel()
        with suppress(asyncio.CancelledError):
            await reminders
    return await w.step(request, f"signed by {name}")


@scenario(signature)
def a_background_task_sends_reminders_until_it_is_cancelled(node):
    run = node.start(signature, "1")
    node.advance(timedelta(hours=60))
    run.signal(decide, "ann")
    assert finish(run, 0.5) == "signed by ann"
    assert effects == ["remind", "remind", "signed by ann"]


@posthorn.workflow("digest")
async def digest(w: posthorn.WorkflowContext) -> str:
    inbox: asyncio.Queue[str] = asyncio.Queue()
    w.on_signal(enqueue, inbox.put_nowait)
    pages = []
    with suppress(TimeoutError):
        while True:
            pages.append(await asyncio.wait_for(inbox.get(), timeout=300))
    return await w.step(request, ",".join(sorted(pages)))


@scenario(digest)
def signals_are_collected_until_a_quiet_period(node):
    run = node.start(digest, "1")
    for page in "cab":
        run.signal(enqueue, page)
        node.advance(240)
    assert finish(run) == "a,b,c"


@posthorn.workflow("upload")
async def upload(w: posthorn.WorkflowContext) -> str:
    async def copy() -> None:
        for part in "abc":
            await w.step(request, part, 10)

    copying = asyncio.create_task(copy())
    w.on_signal(stop, lambda: copying.cancel())
    try:
        await copying
    except asyncio.CancelledError:
        return "cancelled"
    return "copied"


@scenario(upload)
def a_signal_cancels_the_work(node):
    run = node.start(upload, "1")
    node.advance(15)
    node.kill_worker()
    run.signal(stop)
    assert run.result() == "cancelled"
    assert finish(node.start(upload, "2")) == "copied"
