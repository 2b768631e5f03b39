"""The steps, exceptions and signals that `w.continue_as_new` leaves behind."""

import asyncio
from functools import partial
from typing import Any

import pytest

import posthorn
from posthorn import WorkflowContext
from scripted_run import line_of, words

line = partial(line_of, __file__)
left, right = posthorn.Signal("left"), posthorn.Signal("right")


def release() -> None:
    pass


async def step(w: WorkflowContext) -> None:
    try:
        w.continue_as_new()
    finally:
        await w.step(release)


async def send(w: WorkflowContext) -> None:
    try:
        w.continue_as_new()
    finally:
        w.send("lock/1", "release")


async def exception(w: WorkflowContext) -> None:
    try:
        w.continue_as_new()
    finally:
        raise KeyError("secret")  # exception


def test_a_finally_block_runs_before_the_run_continues(scripted_run: Any) -> None:
    run = scripted_run(step)
    assert (words(run.start()), run.end(1)["verdict"]) == (["function release"], "continued")
    result = scripted_run(send).start()
    assert (words(result), result["verdict"]) == (["send lock/1"], "continued")


def test_an_error_in_that_block_counts_instead(scripted_run: Any) -> None:
    result = scripted_run(exception).start()
    assert result["verdict"] == "stopped" and line("exception") in result["reason"]
    run = scripted_run(step)
    run.start()
    assert run.end(1, end="failed")["verdict"] == "failed"


@pytest.mark.parametrize("how", ["await", "gather", "group", "background"])
def test_a_task_that_continues_unwinds_itself_and_the_workflow(scripted_run: Any, how: str) -> None:
    async def code(w: WorkflowContext) -> None:
        try:
            if how == "group":
                async with asyncio.TaskGroup() as group:
                    group.create_task(step(w))
            task = asyncio.create_task(step(w))
            await {"await": lambda: task, "gather": lambda: asyncio.gather(task)}.get(how, asyncio.Event().wait)()
        finally:
            w.send("lock/1", "release")

    run = scripted_run(code)
    first, second = run.start(), run.end(1)
    assert (words(first) + words(second), second["verdict"]) == (["function release", "send lock/1"], "continued")


def test_a_signal_handler_that_continues_unwinds_the_workflow_and_takes_no_more_signals(scripted_run: Any) -> None:
    async def code(w: WorkflowContext) -> None:
        w.on_signal(left, lambda: w.continue_as_new())
        w.on_signal(right, lambda: None)
        try:
            await w.sleep(1)
        finally:
            await w.step(release)

    run = scripted_run(code, rules=1)
    run.start()
    assert words(run.end(1)) == ["withdrawn 2", "withdrawn 3", "function release"]
    assert run.end(4)["verdict"] == "continued"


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
