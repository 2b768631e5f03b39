"""Exceptions, failures and steps that workflow code does not await."""

import asyncio
from contextlib import suppress
from functools import partial
from typing import Any

import pytest

import posthorn
from posthorn import WorkflowContext
from scripted_run import BEGUN, as_of_0_5, line_of, named, words

line = partial(line_of, __file__)
approved = posthorn.Signal("approved")
asked = posthorn.Update("asked", int)
FAILED = {"end": "failed", "reason": "no"}


def receipt() -> None:
    pass


async def faulty() -> None:
    raise KeyError("unseen")  # bug


async def bug_in_task(w: WorkflowContext) -> None:
    asyncio.ensure_future(faulty())  # noqa: RUF006
    await w.sleep(1)


async def bug_in_gather(w: WorkflowContext) -> None:
    asyncio.gather(faulty())
    await w.sleep(1)


async def bug_at_the_end(w: WorkflowContext) -> None:
    asyncio.ensure_future(faulty())  # noqa: RUF006
    await asyncio.sleep(0)


async def function(w: WorkflowContext) -> None:
    w.step(receipt)  # function


async def call(w: WorkflowContext) -> None:
    w.call("mailer/secret", "receipt")  # call
    w.continue_as_new()


async def in_task(w: WorkflowContext) -> None:
    asyncio.create_task(w.activity("mailer", "receipt"))  # noqa: RUF006  # in_task


async def failure(w: WorkflowContext) -> None:
    await asyncio.wait([w.step(receipt)])  # failure


async def rejection(w: WorkflowContext) -> None:
    async def background() -> None:
        raise posthorn.Reject("secret")  # rejection

    await asyncio.wait([asyncio.create_task(background())])


async def bug_in_other_branch(w: WorkflowContext) -> None:
    async def declined() -> None:
        raise posthorn.Reject("no")

    with suppress(posthorn.Reject):
        await asyncio.gather(declined(), faulty())
    await w.sleep(1)


async def settle(w: WorkflowContext) -> None:
    await w.step(receipt)  # settle


async def unstarted_task(w: WorkflowContext) -> None:
    asyncio.create_task(settle(w))  # noqa: RUF006


async def started_task(w: WorkflowContext) -> None:
    asyncio.create_task(settle(w))  # noqa: RUF006
    await asyncio.sleep(0)


async def in_handler(w: WorkflowContext) -> None:
    try:
        await named(w, "charge")
    except posthorn.StepError:
        w.step(receipt)  # in_handler


def last_result(run: Any, code: Any) -> Any:
    result = run.start()
    return run.end(1, since=1000, **FAILED) if code is failure else result


@pytest.mark.parametrize(
    ("code", "mark", "text"),
    [
        (bug_in_task, "bug", "a task that no code awaits has raised KeyError"),
        (bug_in_gather, "bug", "a task that no code awaits has raised KeyError"),
        (bug_at_the_end, "bug", "a task that no code awaits has raised KeyError"),
        (bug_in_other_branch, "bug", "a task that no code awaits has raised KeyError"),
        (unstarted_task, "settle", "the function 'receipt' of that task never runs"),
        (started_task, "settle", "the function 'receipt' of that task never runs"),
        (failure, "failure", "without reading the failure of the function 'receipt'"),
        (rejection, "rejection", "without reading the failure of a task"),
    ],
)
def test_a_lost_step_or_error_stops_the_run(scripted_run: Any, code: Any, mark: str, text: str) -> None:
    run = scripted_run(code)
    for result in (last_result(run, code), run.start()):
        assert result["verdict"] == "stopped" and text in result["reason"]
        assert result["reason"].endswith(line(mark))


def test_a_mistake_in_the_past_stops_nothing(scripted_run: Any, caplog: pytest.LogCaptureFixture) -> None:
    run = scripted_run(bug_in_task)
    assert run.start(as_of_0_5(scripted_run(lambda w: w.sleep(1)).history_after()))["verdict"] == "waiting"
    assert (run.end(1)["verdict"], caplog.messages) == ("done", [])


@pytest.mark.parametrize("code", [function, call, in_task, in_handler])
@pytest.mark.parametrize("fails", [False, True])
def test_the_run_waits_for_a_step_that_no_code_awaits(scripted_run: Any, code: Any, fails: bool) -> None:
    run = scripted_run(code)
    step = run.history_after()[-1]["step"]
    if code is in_handler:
        step = run.end(1, since=1000, **FAILED)["entries"][0]["step"]
    assert run.start()["verdict"] == "waiting"
    for result in (run.end(step, since=1000, **(FAILED if fails else {})), run.start()):
        assert result["verdict"] == ("stopped" if fails else "continued" if code is call else "done")
        assert not fails or result["reason"].endswith(line(code.__name__))


def test_a_run_takes_no_signals_while_it_waits_for_such_a_step(scripted_run: Any) -> None:
    async def code(w: WorkflowContext) -> int:
        w.on_signal(approved, lambda: None)
        _deadline = w.sleep(1)
        w.step(receipt)
        return 7

    run = scripted_run(code)
    assert words(run.start()) == ["signal approved", "sleep 1000", "function receipt", "withdrawn 1"]
    assert [(one["verdict"], one["entries"]) for one in (run.start(), run.end(2))] == [("waiting", [])] * 2
    assert run.one(do="step", step=3, previous=run.previous)["verdict"] == "done"
    assert run.end(3)["body"] == run.start()["body"] == 7


@pytest.mark.parametrize("cached_runs", [0, 10])
@pytest.mark.parametrize("is_cancelled", [False, True])
def test_a_node_runs_such_a_step_or_cancels_its_run(posthorn_node: Any, cached_runs: int, is_cancelled: bool) -> None:
    sent = []

    def mail() -> None:
        node.sleep(10)
        sent.append(1)

    @posthorn.workflow("flow")
    async def flow(w: WorkflowContext) -> None:
        w.on_cancel(lambda _: None)
        w.on_signal(approved, lambda: None)
        w.step(mail)

    node = posthorn_node([flow], cached_runs=cached_runs)
    run = node.start(flow, "1")
    if is_cancelled:
        run.cancel()
    node.advance(20)
    assert (run.describe().state, node.problems()) == ("cancelled" if is_cancelled else "completed", [])
    assert is_cancelled or sent == [1]


async def cancelled(w: WorkflowContext) -> None:
    w.step(receipt).cancel()
    asyncio.create_task(w.step(receipt)).cancel()


async def cancelled_too_late(w: WorkflowContext) -> None:
    step = w.step(receipt)
    await w.sleep(1)
    step.cancel()


async def raced(w: WorkflowContext) -> None:
    first, second = named(w, "a"), named(w, "b")
    await w.sleep(1)
    with suppress(posthorn.StepError):
        await w.any(first, second, named(w, "c"))


async def gathered(w: WorkflowContext) -> None:
    with suppress(posthorn.StepError):
        await asyncio.gather(named(w, "a"), named(w, "b"), named(w, "c"))


async def polled(w: WorkflowContext) -> None:
    step = w.step(receipt)
    await w.sleep(1)
    assert step.exception()


async def caught(w: WorkflowContext) -> None:
    with suppress(KeyError):
        await asyncio.wait_for(faulty(), 5)
    await asyncio.gather(faulty(), faulty(), return_exceptions=True)


async def left_waiting(w: WorkflowContext) -> None:
    async def remind() -> None:
        await w.sleep(5)

    _deadline = w.sleep(1)
    asyncio.create_task(remind())  # noqa: RUF006
    w.send("queue", "note")


async def skipped_by_a_failure(w: WorkflowContext) -> None:
    early, first, late = named(w, "early"), named(w, "first"), named(w, "late")
    with suppress(posthorn.StepError):
        await first
        await early
        await late


async def tasks_skipped_by_a_failure(w: WorkflowContext) -> None:
    early, first = asyncio.create_task(settle(w)), asyncio.create_task(settle(w))
    with suppress(posthorn.StepError):
        await first
        await early


async def gathered_tasks(w: WorkflowContext) -> None:
    with suppress(posthorn.StepError):
        await asyncio.gather(settle(w), settle(w))
    await w.sleep(0)


@pytest.mark.parametrize(
    "code",
    [
        cancelled,
        cancelled_too_late,
        raced,
        gathered,
        polled,
        caught,
        left_waiting,
        skipped_by_a_failure,
        tasks_skipped_by_a_failure,
    ],
)
def test_correct_code_neither_stops_nor_warns(scripted_run: Any, caplog: pytest.LogCaptureFixture, code: Any) -> None:
    run = scripted_run(code)
    result = run.start()
    for entry in result["entries"]:
        if result["verdict"] == "waiting":
            result = run.end(entry["step"], since=1000, **(FAILED if entry["kind"] == "function" else {}))
    assert (result["verdict"], caplog.messages) == ("done", [])


@pytest.mark.parametrize("outcome", [{}, FAILED])
def test_the_run_waits_for_a_step_from_before_a_caught_failure(scripted_run: Any, outcome: Any) -> None:
    async def code(w: WorkflowContext) -> None:
        w.step(receipt)
        with suppress(posthorn.StepError):
            await w.step(receipt)

    run = scripted_run(code)
    run.start()
    assert run.end(2, since=1000, **FAILED)["verdict"] == "waiting"
    assert run.end(1, since=1000, **outcome)["verdict"] == "done"


def test_the_second_failure_in_a_gather_is_not_a_mistake(scripted_run: Any) -> None:
    run = scripted_run(gathered_tasks)
    run.start()
    assert [run.end(step, since=1000, **FAILED)["verdict"] for step in (1, 2)] == ["waiting", "waiting"]
    assert run.end(3, since=1000)["verdict"] == "done"


@pytest.mark.parametrize("wrap", [lambda step: step, asyncio.create_task])
@pytest.mark.parametrize("look", [None, lambda step: step.result(), lambda step: step.done()])
def test_a_signal_that_a_loser_of_wait_has_taken_must_be_read(scripted_run: Any, wrap: Any, look: Any) -> None:
    async def code(w: WorkflowContext) -> None:
        steps = [wrap(w.signal(approved)), wrap(w.signal(approved))]  # loser
        await asyncio.wait(steps, return_when=asyncio.FIRST_COMPLETED)
        await w.sleep(1)
        if look:
            look(steps[1])

    run = scripted_run(code)
    run.start()
    result = [run.end(step, since=1000) for step in (1, 2, 3)][-1]
    assert result["verdict"] == ("done" if look else "stopped")
    assert look or ("without reading the signal" in result["reason"] and result["reason"].endswith(line("loser")))


@pytest.mark.parametrize("wrap", [lambda step: step, asyncio.create_task])
@pytest.mark.parametrize("continues", [False, True])
@pytest.mark.parametrize("reads", [False, True])
def test_an_update_that_a_loser_of_wait_has_taken_must_be_read(
    scripted_run: Any, wrap: Any, continues: bool, reads: bool
) -> None:
    async def code(w: WorkflowContext) -> None:
        loser = wrap(w.update(asked))
        await asyncio.wait([loser, w.sleep(1)], return_when=asyncio.FIRST_COMPLETED)
        await w.sleep(1)
        if reads:
            (await loser).reply(None)
        if continues:
            w.continue_as_new()

    run = scripted_run(code)
    run.start()
    result = [run.end(step, since=1000, body=1) for step in (2, 1, 3)][-1]
    assert (result["verdict"] == "stopped") != reads
    assert reads or "without reading the update" in result["reason"]


@pytest.mark.parametrize("then", ["ends", "continues"])
@pytest.mark.parametrize("use", ["none", "reads", "stores", "gathers"])
def test_a_losing_coroutine_whose_signal_is_dropped_is_listed(
    scripted_run: Any, caplog: pytest.LogCaptureFixture, then: str, use: str
) -> None:
    async def code(w: WorkflowContext) -> None:
        stored = []

        async def approval() -> object:
            signal = await w.signal(approved)
            return stored.append(signal) if use == "stores" else [signal]

        loser = asyncio.create_task(approval())
        await asyncio.wait([loser, w.sleep(1)], return_when=asyncio.FIRST_COMPLETED)
        await w.sleep(1)
        if use == "reads":
            await loser
        if use == "gathers":
            await asyncio.gather(loser, w.signal(approved))
        if then == "continues":
            w.continue_as_new()

    run = scripted_run(code)
    run.start()
    assert [run.end(step, since=1000) for step in (1, 2, 3)][-1]["verdict"] != "stopped"
    assert len(caplog.messages) == (use == "none")
    assert use != "none" or ("its result is unread" in caplog.text)


def test_a_run_that_fails_or_is_cancelled_need_not_await_its_steps(scripted_run: Any) -> None:
    async def code(w: WorkflowContext, is_valid: bool = True) -> None:
        w.on_cancel(lambda _: None)
        w.step(receipt)
        if not is_valid:
            raise posthorn.Reject("invalid")
        await w.sleep(1)

    run = scripted_run(code)
    assert run.start([*run.history_after(), {"e": "ended", "step": 1, "at": 1000, "end": "done"}])["verdict"] == "done"
    assert run.start([{**BEGUN, "body": {"is_valid": False}}])["verdict"] == "failed"


def test_the_run_waits_for_a_step_that_its_clean_up_code_does_not_await(scripted_run: Any) -> None:
    async def code(w: WorkflowContext) -> None:
        w.on_cancel(lambda _: function(w))
        await w.sleep(1)

    run = scripted_run(code)
    result = run.start([*run.history_after(), {"e": "ended", "step": 1, "at": 1000, "end": "done"}])
    assert (result["verdict"], run.end(3)["verdict"]) == ("waiting", "done")
