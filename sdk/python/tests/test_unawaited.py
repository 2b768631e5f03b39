"""Exceptions, failures and steps that workflow code does not await."""

import asyncio
import warnings
from collections.abc import Iterator
from contextlib import suppress
from functools import partial
from typing import Any

import pytest

import posthorn
from posthorn import WorkflowContext
from scripted_run import BEGUN, line_of, named

line = partial(line_of, __file__)
approved = posthorn.Signal("approved")
asked = posthorn.Update("asked", int)
FAILED = {"end": "failed", "reason": "no"}


@pytest.fixture(autouse=True)
def no_warning_of_python() -> Iterator[None]:
    with warnings.catch_warnings():
        warnings.filterwarnings("ignore", "coroutine .* was never awaited")
        yield


def receipt() -> None:
    pass


async def faulty() -> None:
    raise KeyError("secret")  # bug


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


async def coroutine(w: WorkflowContext) -> None:
    function(w)  # type: ignore[unused-coroutine]  # coroutine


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
    return run.end(1, since=1000, **FAILED) if code in (failure, in_handler) else result


@pytest.mark.parametrize(
    ("code", "mark", "text"),
    [
        (bug_in_task, "bug", "a task that no code awaits has raised KeyError"),
        (bug_in_gather, "bug", "a task that no code awaits has raised KeyError"),
        (bug_at_the_end, "bug", "a task that no code awaits has raised KeyError"),
        (bug_in_other_branch, "bug", "a task that no code awaits has raised KeyError"),
        (unstarted_task, "settle", "the function 'receipt' of that task never runs"),
        (started_task, "settle", "the function 'receipt' of that task never runs"),
        (in_handler, "in_handler", "without awaiting the function 'receipt'"),
        (function, "function", "without awaiting the function 'receipt'"),
        (call, "call", "without awaiting the ask 'receipt'"),
        (in_task, "in_task", "without awaiting the call 'mailer'"),
        (failure, "failure", "without reading the failure of the function 'receipt'"),
        (rejection, "rejection", "without reading the failure of a task"),
        (coroutine, "coroutine", "function() was never awaited"),
    ],
)
def test_a_lost_step_or_error_stops_a_strict_run_and_warns_once_in_any_other(
    scripted_run: Any, caplog: pytest.LogCaptureFixture, code: Any, mark: str, text: str
) -> None:
    lenient = scripted_run(code, strict=False)
    assert "stopped" not in (last_result(lenient, code)["verdict"], lenient.start()["verdict"])
    (warning,) = (record.message for record in caplog.records if record.levelname == "WARNING")
    assert text in warning
    assert warning.endswith(line(mark))
    assert "secret" not in warning
    strict = scripted_run(code, strict=True)
    for result in (last_result(strict, code), strict.start()):
        assert (result["verdict"], f"flow: {result['reason']}") == ("stopped", warning)


@pytest.mark.parametrize("code", [bug_in_task, function, failure])
def test_the_replay_of_a_history_of_0_4_only_warns(
    scripted_run: Any, caplog: pytest.LogCaptureFixture, code: Any
) -> None:
    run = scripted_run(code, strict=False)
    last_result(run, code)
    history = [{name: one for name, one in entry.items() if name not in ("note", "since")} for entry in run.history]
    caplog.clear()
    assert scripted_run(code, strict=True).start(history)["verdict"] != "stopped"
    assert [record.levelname for record in caplog.records].count("WARNING") == 1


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
    run = scripted_run(code, strict=True)
    result = run.start()
    for entry in result["entries"]:
        if result["verdict"] == "waiting":
            result = run.end(entry["step"], since=1000, **(FAILED if entry["kind"] == "function" else {}))
    assert (result["verdict"], caplog.messages) == ("done", [])


def test_the_second_failure_in_a_gather_is_not_a_mistake(scripted_run: Any) -> None:
    run = scripted_run(gathered_tasks, strict=True)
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

    run = scripted_run(code, strict=True)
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

    run = scripted_run(code, strict=True)
    run.start()
    result = [run.end(step, since=1000, body=1) for step in (2, 1, 3)][-1]
    assert (result["verdict"] == "stopped") != reads
    assert reads or "without reading the update" in result["reason"]


@pytest.mark.parametrize("wrap", [lambda step: step, asyncio.create_task])
@pytest.mark.parametrize("ends", [(2, 1, 3), (2, 3, 1)])
@pytest.mark.parametrize("reads", [False, True])
def test_a_loser_of_wait_that_takes_the_signal_of_a_later_wait_gets_a_warning(
    scripted_run: Any, caplog: pytest.LogCaptureFixture, wrap: Any, ends: tuple[int, ...], reads: bool
) -> None:
    async def code(w: WorkflowContext) -> None:
        loser = wrap(w.signal(approved))  # earlier
        await asyncio.wait([loser, w.sleep(1)], return_when=asyncio.FIRST_COMPLETED)
        await w.sleep(1)
        await asyncio.gather(w.signal(approved), *([loser] if reads else []))

    run = scripted_run(code, strict=True)
    run.start()
    assert [run.end(step, since=1000) for step in ends][-1]["verdict"] == "waiting"
    assert len(caplog.messages) == (0 if reads else 1)
    assert reads or ("waits again for the signal" in caplog.text and line("earlier") in caplog.text)


@pytest.mark.parametrize("then", ["ends", "continues", "waits again"])
@pytest.mark.parametrize("use", ["none", "reads", "stores", "gathers"])
def test_a_losing_coroutine_whose_signal_is_dropped_gets_a_warning(
    scripted_run: Any, caplog: pytest.LogCaptureFixture, then: str, use: str
) -> None:
    async def code(w: WorkflowContext) -> None:
        stored = []

        async def approval() -> object:
            signal = await w.signal(approved)  # in a coroutine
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
        if then == "waits again":
            await w.signal(approved)

    run = scripted_run(code, strict=True)
    run.start()
    assert [run.end(step, since=1000) for step in (1, 2, 3)][-1]["verdict"] != "stopped"
    assert len(caplog.messages) == (use == "none")
    assert use != "none" or ("its result is unread" in caplog.text and line("in a coroutine") in caplog.text)


def test_a_run_that_fails_or_is_cancelled_need_not_await_its_steps(scripted_run: Any) -> None:
    async def code(w: WorkflowContext, is_valid: bool = True) -> None:
        w.on_cancel(lambda _: None)
        w.step(receipt)
        if not is_valid:
            raise posthorn.Reject("invalid")
        await w.sleep(1)

    run = scripted_run(code, strict=True)
    assert run.start([*run.history_after(), {"e": "ended", "step": 1, "at": 1000, "end": "done"}])["verdict"] == "done"
    assert run.start([{**BEGUN, "body": {"is_valid": False}}])["verdict"] == "failed"


def test_clean_up_code_that_does_not_await_a_step_stops_a_strict_run(scripted_run: Any) -> None:
    async def code(w: WorkflowContext) -> None:
        async def clean_up(_: str) -> None:
            w.step(receipt)  # clean_up

        w.on_cancel(clean_up)
        await w.sleep(1)

    run = scripted_run(code, strict=True)
    result = run.start([*run.history_after(), {"e": "ended", "step": 1, "at": 1000, "end": "done"}])
    assert result["verdict"] == "stopped"
    assert result["reason"].endswith(line("clean_up"))


@pytest.mark.parametrize(("strict", "verdict"), [(True, "stopped"), (False, "done")])
def test_a_step_that_forgets_an_await_stops_a_strict_run(
    scripted_run: Any, caplog: pytest.LogCaptureFixture, strict: bool, verdict: str
) -> None:
    async def careless() -> None:
        faulty()  # type: ignore[unused-coroutine]  # careless

    run = scripted_run(lambda w: w.step(careless), strict=strict)
    result = run.one(do="step", step=1, previous=run.start()["grant"])
    assert (result["verdict"], result.get("started", False)) == (verdict, strict)
    assert line("careless") in caplog.text
