"""The tools of asyncio in workflow code. A scripted run also replays its code at every event.

The long form replays the histories of another interpreter:
POSTHORN_TEST_PYTHON=python3.14 POSTHORN_TEST_HISTORIES=500 pytest -k another_process
"""

import asyncio
import gc
import io
import logging
import os
import socket
import sqlite3
import subprocess
import sys
import warnings
from contextlib import asynccontextmanager, suppress
from contextvars import ContextVar
from pathlib import Path

import pytest

import posthorn
import random_workflows
from scripted_run import line_of, named, words

put = posthorn.Update("put", int, int)


async def part(w, name):
    return await named(w, name)


def test_generated_workflows_replay_in_another_process():
    count = os.environ.get("POSTHORN_TEST_HISTORIES", "200")
    command = [os.environ.get("POSTHORN_TEST_PYTHON", sys.executable), random_workflows.__file__, count]
    environment = {**os.environ, "PYTHONPATH": str(Path(posthorn.__file__).parents[1])}
    export = subprocess.check_output(command, env=environment, text=True, timeout=600)
    report = posthorn.check_runs([random_workflows.generated], io.StringIO(export))
    assert (report.passed_count, report.stopping, report.unchecked) == (int(count), [], [])


def test_wait_for_has_the_same_entries_in_every_version_of_python(scripted_run):
    @scripted_run
    async def run(w):
        results = await asyncio.gather(*(asyncio.wait_for(part(w, name), 0.3) for name in "ab"), return_exceptions=True)
        return [type(result).__name__ for result in results]

    assert words(run.start()) == ["sleep 300", "function a", "sleep 300", "function b"]
    assert words(run.end(4, body="b")) == ["withdrawn 3"]
    result = run.end(1)
    assert (words(result), result["body"]) == (["withdrawn 2"], ["TimeoutError", "str"])


def test_a_timeout_can_move_and_fails_the_run_unless_it_is_caught(scripted_run):
    @scripted_run
    async def run(w):
        async with asyncio.timeout(10) as limit:
            await asyncio.sleep(1)
            limit.reschedule(limit.when() + 5)
            await w.any(named(w, "a"), named(w, "b"))

    run.start()
    assert words(run.end(2, at=2000)) == ["withdrawn 1", "sleep 14000", "function a", "function b"]
    result = run.end(3)
    assert (words(result), result["verdict"]) == (["withdrawn 4", "withdrawn 5"], "failed")


def test_the_sets_of_wait_have_a_fixed_order(scripted_run):
    @scripted_run
    async def run(w):
        tasks = [asyncio.create_task(part(w, name), name=name) for name in "abcdefgh"]
        _, pending = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        return "".join(task.get_name() for task in pending)

    run.start()
    assert run.end(3)["body"] == "abdefgh"


def test_gathers_shields_and_the_futures_of_the_loop_have_a_fixed_order_too(scripted_run):
    @scripted_run
    async def run(w):
        futures = [asyncio.gather(named(w, name)) for name in "abcdefgh"]
        futures += [asyncio.shield(futures[0]), asyncio.get_running_loop().create_future()]
        _, pending = await asyncio.wait(futures, return_when=asyncio.FIRST_COMPLETED)
        futures[1].cancel()
        return [futures.index(one) for one in pending]

    run.start()
    result = run.end(3)
    assert (words(result), result["body"]) == (["withdrawn 2"], [0, 1, 3, 4, 5, 6, 7, 8, 9])


def test_wait_warns_of_a_future_that_has_no_fixed_place(scripted_run):
    @scripted_run
    async def run(w):
        await asyncio.wait([asyncio.Future(), w.sleep(1)])  # unordered

    with pytest.warns(RuntimeWarning, match="create_future") as warned:
        assert run.start()["verdict"] == "waiting"
    assert line_of(__file__, "unordered") in [f"{one.filename}:{one.lineno}" for one in warned]


def test_a_timer_beyond_the_limit_of_durations_stops_only_its_run(posthorn_node):
    @posthorn.workflow("endless")
    async def endless(w):
        await asyncio.sleep(sys.maxsize)

    assert "from 0 to 100 years" in posthorn_node([endless]).start(endless, "1").describe().problem


def test_as_completed_starts_coroutines_in_the_order_of_their_list(scripted_run):
    @scripted_run
    async def run(w):
        return [await one for one in asyncio.as_completed([part(w, name) for name in "abcdef"])]

    assert words(run.start()) == [f"function {name}" for name in "abcdef"]
    order = [3, 1, 6, 2, 5, 4]
    assert [run.end(step, body=step) for step in order][-1]["body"] == order


@pytest.mark.filterwarnings("ignore:coroutine 'part' was never awaited")
def test_as_completed_refuses_coroutines_without_an_order(scripted_run):
    run = scripted_run(lambda w: next(asyncio.as_completed({part(w, name) for name in "ab"})))
    assert "needs its coroutines in a list" in run.start()["reason"]
    gc.collect()


@pytest.mark.parametrize(("divisor", "verdict", "reason"), [(1, "failed", "no"), (0, "stopped", "ZeroDivisionError")])
def test_a_task_group_withdraws_its_other_steps_and_hides_no_bug(scripted_run, divisor, verdict, reason):
    @scripted_run
    async def run(w):
        async def careful():
            try:
                await named(w, "b")
            finally:
                await named(w, "tidy")
                w.report(1 / divisor)

        async with asyncio.TaskGroup() as group:
            group.create_task(named(w, "a"))
            group.create_task(careful())

    run.start()
    assert words(run.end(1, end="failed", reason="no")) == ["withdrawn 2", "function tidy"]
    result = run.end(3)
    assert result["verdict"] == verdict
    assert reason in result["reason"]


def test_cancelling_withdraws_a_step_unless_it_is_shielded(scripted_run):
    @scripted_run
    async def run(w):
        asyncio.create_task(named(w, "a")).cancel()
        asyncio.shield(kept := named(w, "b")).cancel()
        return await kept

    assert words(run.start()) == ["function a", "function b", "withdrawn 1"]
    assert run.one(do="step", step=1, previous=run.previous)["t"] == "miss"
    assert run.end(2, body=5)["body"] == 5


def test_an_update_is_answered_before_the_code_that_it_wakes_ends_the_run(scripted_run):
    @scripted_run
    async def run(w):
        queue, full = asyncio.Queue(), asyncio.Event()

        async def on_put(number):
            await queue.put(number)
            if queue.qsize() == 2:
                full.set()
            return queue.qsize()

        w.on_update(put, on_put)
        await full.wait()
        return [await queue.get(), await queue.get()]

    run.start()
    run.end(1, body=7)
    result = run.end(3, body=8)
    assert (result["entries"][0]["body"], result["body"]) == (2, [7, 8])


@pytest.mark.parametrize(
    ("call", "do_io"),
    [
        ("run_in_executor", lambda _: asyncio.to_thread(print)),
        ("create_connection", lambda address: asyncio.open_connection(*address)),
        ("socket.getaddrinfo", socket.create_connection),
        ("subprocess.Popen", lambda _: subprocess.run([sys.executable, "-V"])),
    ],
)
def test_io_stops_the_run_even_if_the_code_catches_it(scripted_run, call, do_io):
    @scripted_run
    async def run(w):
        with suppress(BaseException):
            await do_io(server.getsockname())

    with socket.create_server(("127.0.0.1", 0)) as server:
        reason = run.start()["reason"]
    assert reason.startswith(f"its code calls `{call}`")
    assert f"do I/O in `w.step`, and wait with `w.sleep`\n    at {__file__}:" in reason


def test_log_handlers_and_recorded_values_may_do_io(scripted_run):
    def store(*_):
        sqlite3.connect(":memory:").close()

    logger, handler = logging.Logger("stored"), logging.Handler()
    handler.emit = store
    logger.addHandler(handler)
    assert scripted_run(lambda w: logger.error("text") or w.run("stored", store)).start()["verdict"] == "done"
    assert scripted_run(store).start()["verdict"] == "stopped"


def test_polling_stops_the_run(scripted_run, monkeypatch):
    @scripted_run
    async def run(w):
        step = w.sleep(1)
        while not step.done():
            await asyncio.sleep(0)  # polls

    monkeypatch.setattr("posthorn._workflows.event_loop.loop.CALLBACKS_MAX", 100)
    result = run.start()
    assert result["hung"]
    assert result["reason"].endswith(f"without waiting for a step\n    at {line_of(__file__, 'polls')}")


def test_an_evicted_execution_leaves_no_entry_warning_or_log(scripted_run, caplog, monkeypatch):
    variable, unwound, unraisable = ContextVar("variable"), [], []

    @asynccontextmanager
    async def reserved(w):
        token = variable.set(1)
        try:
            yield
        finally:
            unwound.append(w.id)
            w.logger.error("released")
            w.send("queue", "released")
            with suppress(BaseException):
                await asyncio.gather(part(w, "release"), asyncio.sleep(1))
            variable.reset(token)

    async def code(w):
        later = [part(w, "later")]
        asyncio.Future().set_exception(KeyError())
        async with reserved(w), asyncio.TaskGroup() as group, asyncio.timeout(1):
            group.create_task(asyncio.wait_for(part(w, "a"), 2))
            await asyncio.sleep(3)
        await later[0]

    run = scripted_run(code, cached_runs=1, check_replay=False)
    gc.collect()
    monkeypatch.setattr(sys, "unraisablehook", unraisable.append)
    with warnings.catch_warnings(record=True) as warned:
        warnings.simplefilter("always")
        for id in "ab":
            assert words(run.one(actor=f"flow/{id}", history=run.history)) == [
                "sleep 1000",
                "sleep 3000",
                "sleep 2000",
                "function a",
            ]
        run.close()
        assert unwound == ["a", "b"]
        gc.collect()
    assert (warned, unraisable, caplog.messages) == ([], [], [])


def test_an_execution_is_not_unwound_while_one_of_its_functions_runs(scripted_run):
    async def code(w):
        async def count():
            run.cache.close()
            return len(items)

        items = [1, 2]
        try:
            await w.step(count)
        finally:
            items.clear()

    run = scripted_run(code, check_replay=False)
    run.start()
    assert run.one(do="step", step=1, previous=run.previous)["body"] == 2
    assert run.one(do="step", step=1, history=run.history)["body"] == 2
