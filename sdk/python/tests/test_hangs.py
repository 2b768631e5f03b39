"""Workflow code that does not yield."""

import asyncio
import ctypes
import itertools
import os
import re
import subprocess
import sys
import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from typing import Any

import pytest

import posthorn
from posthorn._worker.options import WorkerSettings
from posthorn._workflows.hangs.watchdog import thread_watchdog, time_to_charge
from real_node import PYTHONPATH
from scripted_run import ScriptedRun, line_of, named

TIMEOUT = 0.4


async def counts() -> None:
    any(number < 0 for number in itertools.count())  # counts


async def blocks() -> None:
    threading.Event().wait()  # blocks


async def backtracks() -> None:
    re.match("(a+)+$", "a" * 100 + "!")  # backtracks


async def polls() -> None:
    [await asyncio.sleep(0) for _ in itertools.count()]  # polls


async def catches_exceptions() -> None:
    while True:
        with suppress(Exception):
            threading.Event().wait()  # catches_exceptions


async def catches_everything() -> None:
    while True:
        try:
            threading.Event().wait()  # catches_everything
        except BaseException:
            continue


async def returns_afterwards() -> None:
    with suppress(BaseException):
        threading.Event().wait()  # returns_afterwards


async def hangs_in_a_task() -> None:
    async def part() -> None:
        threading.Event().wait()  # hangs_in_a_task

    await asyncio.gather(part(), return_exceptions=True)


def compute_for(seconds: float) -> None:
    """Returns when the watchdog has charged the calling workflow code with this time."""
    section = thread_watchdog()._current
    while section.charged < seconds:
        pass


def check_that_it_stops(hang: Callable[[], Any]) -> None:
    async def flow(w: posthorn.WorkflowContext) -> None:
        await named(w, "first")
        named(w, "second")
        await hang()

    tracer = sys.gettrace()
    with closing(ScriptedRun(flow, timeout=TIMEOUT)) as run:
        run.start()
        result = run.end(1)
        assert (result["verdict"], result["hung"], result["entries"]) == ("stopped", True, [])
        assert "did not yield for 0.4 s after step 2 (function 'second')" in result["reason"]
        assert result["reason"].endswith(f"\n    at {line_of(__file__, hang.__name__)}")
        assert "ended" not in result and sys.gettrace() is tracer
        assert run.start(run.history[:1])["verdict"] == "waiting"


@pytest.mark.parametrize(
    "hang",
    [counts, blocks, backtracks, polls, catches_exceptions, catches_everything, returns_afterwards, hangs_in_a_task],
)
def test_code_that_does_not_yield_stops_its_run_and_the_worker_goes_on(hang: Callable[[], Any]) -> None:
    check_that_it_stops(hang)


def test_a_worker_outside_of_the_main_thread_interrupts_python_code() -> None:
    with ThreadPoolExecutor() as threads:
        threads.submit(check_that_it_stops, counts).result()


def test_the_limit_is_below_the_silence_that_would_lose_the_worker(scripted_run: Any) -> None:
    run = scripted_run(lambda w: blocks())
    silence = run._transport.silence
    silence.limit, silence._beat_at = 0.2, float("inf")
    assert "did not yield for 0.15 s before its first step" in run.start()["reason"]


def test_a_hang_in_a_replay_stops_run_and_step_tasks_but_not_earlier_undos(scripted_run: Any) -> None:
    hangs, undone = [], []

    async def flow(w: posthorn.WorkflowContext) -> None:
        w.on_failure(undone.append, "undone")
        await named(w, "first")
        if hangs:
            await blocks()
        await named(w, "second")

    run = scripted_run(flow, timeout=TIMEOUT)
    history = run.history_after(2)
    hangs.append(True)
    event = {"e": "ended", "step": 3, "at": 1000, "end": "done"}
    for task in ({}, {"event": event}, {"do": "step", "step": 3}):
        result = run.one(**{"history": history, **task})
        assert (result["verdict"], result["hung"]) == ("stopped", True)
    assert (run.one(do="step", step=1, history=history)["verdict"], undone) == ("done", ["undone"])


def test_a_replay_that_hangs_beyond_its_history_is_not_a_miss(scripted_run: Any) -> None:
    run = scripted_run(lambda w: (w.sleep(1), w.sleep(2), blocks())[2], timeout=TIMEOUT)
    history = [*run.history, {"e": "started", "step": 1, "kind": "sleep", "within": 1000}]
    result = run.one(history=history, event={"e": "ended", "step": 1, "at": 2000, "end": "done"})
    assert (result.get("hung"), result["entries"], result["matched"]) == (True, [], 2)


def test_a_hang_after_a_step_keeps_the_result_of_that_step(scripted_run: Any, monkeypatch: Any) -> None:
    async def flow(w: posthorn.WorkflowContext) -> None:
        await named(w, "first")
        await blocks()

    monkeypatch.setattr("posthorn._workflows.tasks.step_task._ADVANCE_MILLISECONDS_MAX", sys.maxsize)
    run = scripted_run(flow, timeout=TIMEOUT, check_replay=False)
    run.start()
    result = run.one(do="step", step=1, previous=run.previous, mayAdvance=True)
    assert (result["hung"], result["advanced"]["body"]) == (True, "first")


def test_code_does_not_run_for_a_task_that_was_aborted_while_it_waited(scripted_run: Any) -> None:
    calls = []
    run = scripted_run(lambda w: calls.append(w))
    silence = run._transport.silence
    silence.limit, silence._beat_at = 1000, -1000

    def read_input() -> None:
        run.drop("1")
        silence.on_beat()

    def after_task_has_begun() -> None:
        run._loop.call_soon(read_input if run._worker._running else after_task_has_begun)

    after_task_has_begun()
    assert (run.one(history=run.history)["t"], calls) == ("miss", [])


def test_a_finally_block_cannot_hang_the_worker_when_its_run_leaves_memory(scripted_run: Any, caplog: Any) -> None:
    async def flow(w: posthorn.WorkflowContext) -> None:
        try:
            await w.sleep(1)
        finally:
            await blocks()

    run = scripted_run(flow, timeout=5, check_replay=False)
    run.drop(run.start()["grant"])
    assert "flow/1: a `finally` block was interrupted" in caplog.text


def test_a_replay_that_makes_progress_may_exceed_the_limit(scripted_run: Any) -> None:
    is_slow = []

    async def flow(w: posthorn.WorkflowContext) -> None:
        for _ in range(8):
            await w.sleep(1)
            compute_for(0.1 if is_slow else 0)

    run = scripted_run(flow, timeout=0.75, check_replay=False)
    history = run.history_after(*range(1, 9))
    is_slow.append(True)
    assert run.start(history)["verdict"] == "done"


def test_code_is_not_blamed_while_another_thread_holds_the_gil(scripted_run: Any) -> None:
    def wait_for_gil(_: posthorn.WorkflowContext) -> None:
        compute_for(0.01)
        holder = threading.Thread(target=ctypes.PyDLL(None).sleep, args=[1])
        holder.start()
        holder.join()
        compute_for(thread_watchdog()._current.charged + 0.01)

    assert scripted_run(wait_for_gil, timeout=0.75, check_replay=False).start()["verdict"] == "done"


def test_a_late_tick_counts_only_by_the_cpu_time_of_the_code() -> None:
    assert time_to_charge(0.05, 0) == 0.05
    assert time_to_charge(2, 1) == 2
    assert time_to_charge(2, 0.1) == 0.4
    assert time_to_charge(600, 1) == 0


@pytest.mark.parametrize("debugger", ["node", "tracer"])
def test_debugged_code_is_not_interrupted(scripted_run: Any, debugger: str) -> None:
    run, tracer = (
        scripted_run(lambda w: compute_for(1.5 * TIMEOUT), timeout=TIMEOUT, check_replay=False),
        sys.gettrace(),
    )
    if debugger == "node":
        run.welcome(debug=True)
    else:
        sys.settrace(lambda *_: None)
    try:
        assert run.start()["verdict"] == "done"
    finally:
        sys.settrace(tracer)


UNINTERRUPTIBLE = """
import logging, sys, threading
from posthorn._workflows.hangs import watchdog
from scripted_run import ScriptedRun

watchdog._GRACE_SECONDS = 0.1
reported = threading.Lock()
reported.acquire()
if sys.argv[1] == "returns":
    logging.getLogger("posthorn.worker").addFilter(lambda line: line.levelno < 50 or not reported.release())
async def flow(w):
    reported.acquire()
threading.Thread(target=lambda: print(ScriptedRun(flow, timeout=0.4).start()["hung"])).start()
"""


@pytest.mark.parametrize(
    ("variable", "code", "status", "output"), [("", "hangs", 70, ""), ("0", "returns", 0, "True\n")]
)
def test_a_worker_exits_if_it_cannot_interrupt_the_code(variable: str, code: str, status: int, output: str) -> None:
    environment = {**os.environ, "PYTHONPATH": PYTHONPATH, "POSTHORN_EXIT_ON_HANG": variable}
    command = [sys.executable, "-c", UNINTERRUPTIBLE, code]
    ended = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120)
    assert (ended.returncode, ended.stdout) == (status, output), ended.stderr
    assert "flow/1: workflow code cannot be interrupted" in ended.stderr and "at <string>:12" in ended.stderr


def test_the_option_overrides_the_variable_and_both_are_checked(monkeypatch: Any) -> None:
    assert WorkerSettings({}).exit_on_hang and not WorkerSettings({"exit_on_hang": False}).exit_on_hang
    with pytest.raises(TypeError, match="'exit_on_hang' must be True or False"):
        WorkerSettings({"exit_on_hang": "no"})
    monkeypatch.setenv("POSTHORN_EXIT_ON_HANG", "no")
    with pytest.raises(ValueError, match="POSTHORN_EXIT_ON_HANG must be 0 or 1"):
        WorkerSettings({})
    assert WorkerSettings({"exit_on_hang": True}).exit_on_hang


def test_a_test_node_stops_the_run_and_serves_others(posthorn_node: Any) -> None:
    @posthorn.workflow("plan", timeout=1)
    async def plan(w: posthorn.WorkflowContext) -> None:
        if w.id == "bad":
            await blocks()

    node = posthorn_node([plan])
    node.start(plan, "bad")
    node.call(plan, "good")
    (problem,) = node.problems()
    assert problem.kind == "workflow_stopped" and "did not yield" in problem.reason
