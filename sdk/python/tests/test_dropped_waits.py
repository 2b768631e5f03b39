"""Waits that lack their `await`."""

from typing import Any

import pytest

import posthorn
from posthorn import WorkflowContext
from scripted_run import BEGUN, line_of, named, words

go, ask = posthorn.Signal("go"), posthorn.Update("ask")


async def sleep(w: WorkflowContext) -> None:
    w.sleep(1)  # sleep
    await named(w, "pay")


async def sleep_until(w: WorkflowContext) -> None:
    w.sleep_until(w.now())  # sleep_until
    await named(w, "pay")


async def signal(w: WorkflowContext) -> None:
    w.signal(  # signal
        go,
        timeout=1,
    )
    await named(w, "pay")


async def update(w: WorkflowContext) -> None:
    w.update(*[ask])  # update
    await named(w, "pay")


async def race(w: WorkflowContext) -> None:
    w.any(w.signal(go), w.sleep(1))  # race
    await named(w, "pay")


@pytest.mark.parametrize("code", [sleep, sleep_until, signal, update, race])
def test_it_stops_a_strict_run_before_the_next_step_and_any_other_warns(
    code: Any, scripted_run: Any, caplog: Any
) -> None:
    line = line_of(__file__, code.__name__)
    lenient = scripted_run(code, strict=False)
    assert words(lenient.start())[-1] == "function pay"
    assert "add `await`" in caplog.text and line in caplog.text
    run = scripted_run(code, strict=True)
    for _ in range(2):
        result = run.start()
        assert result["verdict"] == "stopped" and "function pay" not in words(result)
        assert "add `await`" in result["reason"] and line in result["reason"]


def test_a_history_of_version_0_4_only_warns(scripted_run: Any, caplog: Any) -> None:
    async def awaiting_later(w: WorkflowContext) -> None:
        pause = w.sleep(1)
        await named(w, "pay")
        await pause

    run = scripted_run(sleep, strict=True)
    _, *entries = scripted_run(awaiting_later).history_after()
    assert run.start([BEGUN, *entries])["verdict"] == "waiting"
    assert "add `await`" in caplog.text


def test_a_wait_that_is_kept_need_not_be_awaited(scripted_run: Any) -> None:
    async def code(w: WorkflowContext) -> None:
        _deadline = w.sleep(1)
        waits: list[object] = []
        waits.append(w.signal(go))
        waits.extend(map(w.sleep, [1, 2]))
        w.sleep(1).cancel()

    assert scripted_run(code, strict=True).start()["verdict"] == "done"
