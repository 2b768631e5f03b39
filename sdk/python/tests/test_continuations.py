"""The steps, exceptions and signals that `w.continue_as_new` leaves behind."""

import asyncio
from functools import partial
from typing import Any

import pytest

import posthorn
from posthorn import WorkflowContext
from scripted_run import line_of

line = partial(line_of, __file__)
left, right = posthorn.Signal("left"), posthorn.Signal("right")


def release() -> None:
    pass


async def step(w: WorkflowContext) -> None:
    try:
        w.continue_as_new()
    finally:
        await w.step(release)  # step


async def send(w: WorkflowContext) -> None:
    try:
        w.continue_as_new()
    finally:
        w.send("lock/1", "release")  # send


async def exception(w: WorkflowContext) -> None:
    try:
        w.continue_as_new()
    finally:
        raise KeyError("secret")  # exception


@pytest.mark.parametrize("code", [step, send, exception])
def test_work_after_the_call_stops_the_run(scripted_run: Any, code: Any) -> None:
    run = scripted_run(code)
    for result in (run.start(), run.start()):
        assert result["verdict"] == "stopped" and "after `w.continue_as_new`" in result["reason"]
        assert result["reason"].endswith(line(code.__name__))


def test_the_call_may_leave_a_task_group_and_a_timeout(scripted_run: Any) -> None:
    async def code(w: WorkflowContext) -> None:
        async with asyncio.timeout(5), asyncio.TaskGroup():
            w.continue_as_new()

    assert scripted_run(code).start()["verdict"] == "continued"


@pytest.mark.parametrize(("reads_loser", "unread"), [(False, [{"step": 2}]), (True, None)])
def test_the_signal_of_a_loser_goes_to_the_new_history_unless_it_is_read(
    scripted_run: Any, reads_loser: bool, unread: Any
) -> None:
    async def code(w: WorkflowContext) -> None:
        first, second = w.signal(left), w.signal(right)
        assert not second.done()
        await w.sleep(1)
        await w.any(first, second)
        if reads_loser:
            await second
        w.continue_as_new()

    run = scripted_run(code)
    run.start()
    result = [run.end(number, since=1000) for number in (1, 2, 3)][-1]
    assert (result["verdict"], result.get("unread")) == ("continued", unread)
