"""Attempts of a worker whose connection is silent, paused or lost, and results that cannot be stored."""

import asyncio
import functools
import threading
import time
from collections.abc import Awaitable, Callable
from contextlib import suppress
from datetime import timedelta
from types import SimpleNamespace
from typing import Any

import pytest

import posthorn
from mock_node import MockConnection, MockNode, mock_node
from posthorn._wire import connection, silence
from posthorn._wire.items import Item
from posthorn._worker import kept_results, threads
from posthorn._workflows.attempts import call_slots
from real_node import until

LIMIT = 1000


class Rig:
    """A worker whose activity calls `function`. The test can move the clock of its connection."""

    link: MockConnection

    def __init__(self, node: MockNode) -> None:
        @posthorn.activity("work")
        def work() -> Any:
            self.starts += 1
            return self.function()

        @posthorn.activity("single", concurrency=1)
        def single() -> Any:
            return work()

        self.function: Callable[[], Any] = lambda: self.starts
        self.starts = self.skipped_seconds = 0
        self.node = node
        self.worker = posthorn.Worker("test", [work, single], url=node.url, release="1", drain_timeout=0)

    async def accept(self) -> None:
        self.link = await self.node.accept()
        await self.link.welcome(silenceMax=LIMIT * 1000)

    async def begin(self, grant: str, **fields: object) -> None:
        task = {"t": "task", "do": "call", "grant": grant, "actor": "work", "body": 0, "b": [b"{}"]}
        await self.link.send(task | fields)

    async def next(self) -> Item:
        return await self.link.items.get()

    async def body(self) -> bytes:
        result = await self.next()
        assert result["verdict"] == "done", result
        return result["b"][0]

    async def handle_input(self) -> None:
        """Returns when the worker has begun all earlier tasks."""
        await self.begin("marker", actor="unknown")
        assert (await self.next())["grant"] == "marker"

    async def run_until(self, holds: Callable[[], object]) -> None:
        await asyncio.to_thread(until, holds)


def with_rig(test: Callable[..., Awaitable[None]]) -> Callable[..., None]:
    async def main(monkeypatch: Any, *arguments: object) -> None:
        async with mock_node() as node:
            rig = Rig(node)
            for module in (connection, silence):
                monkeypatch.setattr(module, "now", lambda: time.monotonic() + rig.skipped_seconds)
            await asyncio.gather(rig.worker.start(), rig.accept())
            try:
                await test(rig, *arguments)
            finally:
                await rig.worker.close()

    return lambda monkeypatch: asyncio.run(main(monkeypatch))


def hold_jobs(rig: Rig) -> list[Callable[[], None]]:
    """Returns the queue of the pool for steps, which then starts no thread."""
    jobs: list[Callable[[], None]] = []
    rig.worker._dispatcher._threads._pools["steps"].submit = jobs.append
    return jobs


@with_rig
async def test_a_task_lowers_the_silence_after_which_attempts_are_aborted(rig: Rig) -> None:
    aborted = threading.Event()
    rig.function = lambda: (posthorn.attempt().on_abort(aborted.set), aborted.wait(60))
    await rig.begin("1", silenceMax=500)
    assert await rig.next() == {"t": "closed"}
    await rig.run_until(lambda: aborted.is_set() or not rig.starts)


@with_rig
async def test_a_worker_that_wakes_too_late_starts_no_task_from_its_socket(rig: Rig) -> None:
    for pause, fields in ((LIMIT + 1, {}), (LIMIT / 2, {"silenceMax": LIMIT * 1000 // 4})):
        await rig.handle_input()
        rig.skipped_seconds += pause
        await rig.begin("1", **fields)
        assert await rig.next() == {"t": "closed"}
        await rig.accept()
    await rig.begin("2")
    assert await rig.body() == b"1"


@with_rig
async def test_a_worker_that_was_paused_during_its_login_connects_again(rig: Rig) -> None:
    await rig.link.close()
    link = await rig.node.accept()
    rig.skipped_seconds += LIMIT + 1
    await link.welcome(silenceMax=LIMIT * 1000)
    assert await link.items.get() == {"t": "closed"}
    await rig.accept()


@with_rig
async def test_a_thread_that_wakes_too_late_does_not_start_its_function(rig: Rig) -> None:
    jobs = hold_jobs(rig)
    await rig.begin("1")
    await rig.handle_input()
    rig.skipped_seconds += LIMIT + 1
    jobs.pop()()
    assert (rig.starts, await rig.next()) == (0, {"t": "closed"})
    await rig.accept()


@with_rig
async def test_a_busy_worker_reads_its_input_before_it_judges_the_node(rig: Rig) -> None:
    jobs, link = hold_jobs(rig), rig.worker._dispatcher.transport._connection
    await rig.begin("1")
    await rig.handle_input()
    await rig.link.send()
    for _ in range(2):
        rig.skipped_seconds += LIMIT * 0.6
        link._beat()
    jobs.pop()()
    assert rig.starts == 0
    await rig.run_until(lambda: jobs)
    jobs.pop()()
    assert await rig.body() == b"1"


@with_rig
async def test_an_attempt_that_waits_for_a_thread_sends_heartbeats_and_ends_at_its_abort(rig: Rig) -> None:
    jobs = hold_jobs(rig)
    await rig.begin("1", heartbeatTimeout=20)
    assert [await rig.next() for _ in range(2)] == [{"t": "progress", "grant": "1"}] * 2
    await rig.link.send({"t": "abort", "grant": "1"})
    while (item := await rig.next())["t"] == "progress":
        pass
    jobs.pop()()
    assert (item, rig.starts) == ({"t": "end", "grant": "1"}, 0)


async def lose_a_running_attempt(rig: Rig, after_loss: Callable[[], object]) -> bytes:
    """Returns the result of the task that replaces it, which is the number of the start that has produced it."""
    gate = threading.Event()

    def first() -> Any:
        rig.function = lambda: rig.starts
        gate.wait(60)
        return after_loss() or 1

    rig.function, rig.starts = first, 0
    lost = f"lost{id(after_loss)}"
    await rig.begin(lost)
    await rig.run_until(lambda: rig.function is not first)
    await rig.link.close()
    await rig.accept()
    await rig.begin(f"after-{lost}", lost=["unknown", lost])
    await rig.handle_input()
    gate.set()
    return await rig.body()


@with_rig
async def test_a_later_task_waits_for_a_lost_attempt_and_sends_its_result(rig: Rig) -> None:
    assert (await lose_a_running_attempt(rig, lambda: None), rig.starts) == (b"1", 1)


@with_rig
async def test_a_function_that_has_noticed_its_abort_or_failed_runs_again(rig: Rig) -> None:
    def reads() -> None:
        assert posthorn.attempt().is_aborted

    def is_called_back() -> None:
        called = threading.Event()
        posthorn.attempt().on_abort(called.set)
        called.wait(60)

    def beats() -> None:
        with suppress(posthorn.AbortedError):
            posthorn.attempt().heartbeat()

    async def is_cancelled() -> int:
        with suppress(asyncio.CancelledError):
            await asyncio.Event().wait()
        return 1

    for after_loss in (reads, is_called_back, beats, is_cancelled, functools.partial(divmod, 1, 0)):
        assert await lose_a_running_attempt(rig, after_loss) == b"2", after_loss


async def lose_the_only_slot(rig: Rig, gate: threading.Event) -> None:
    rig.function = lambda: rig.starts != 1 or gate.wait(60)
    await rig.begin("1", actor="single")
    await rig.run_until(lambda: rig.starts)
    await rig.link.close()
    await rig.accept()


@with_rig
async def test_a_lost_attempt_counts_for_the_concurrency_of_its_activity(rig: Rig) -> None:
    await lose_the_only_slot(rig, gate := threading.Event())
    for grant in "23":
        await rig.begin(grant, actor="single", heartbeatTimeout=20)
    assert {(await rig.next())["t"] for _ in range(6)} == {"progress"}
    await rig.link.send({"t": "abort", "grant": "2"})
    while (item := await rig.next())["t"] == "progress":
        pass
    assert (item, rig.starts) == ({"t": "end", "grant": "2"}, 1)
    gate.set()
    while (item := await rig.next())["t"] == "progress":
        pass
    assert (item["grant"], item["verdict"], rig.starts) == ("3", "done", 2)


def test_a_worker_warns_when_it_stops_counting_a_lost_attempt(monkeypatch: Any, caplog: Any) -> None:
    async def run(rig: Rig) -> None:
        await lose_the_only_slot(rig, gate := threading.Event())
        await rig.begin("2", actor="single")
        await rig.run_until(lambda: rig.starts == 2)
        gate.set()

    monkeypatch.setattr(call_slots, "_ABORTED_TIME_MAX", 0)
    with_rig(run)(monkeypatch)
    assert "exceeds the activity's concurrency" in caplog.text


@with_rig
async def test_a_result_that_was_sent_but_lost_is_sent_again(rig: Rig) -> None:
    await rig.begin("1")
    await rig.begin("2", lost=["1"])
    assert [await rig.body(), await rig.body()] == [b"1", b"1"]
    await rig.link.close()
    await rig.accept()
    await rig.begin("3", lost=["2"])
    await rig.begin("4", lost=["unknown"])
    assert [await rig.body(), await rig.body()] == [b"1", b"2"]


@with_rig
async def test_a_task_of_a_restarted_node_finds_its_lost_attempt_by_its_key(rig: Rig) -> None:
    gate = threading.Event()
    rig.function = lambda: gate.wait(60) and "first"
    await rig.begin("1", key="a")
    await rig.begin("2", key="timed out")
    await rig.run_until(lambda: rig.starts == 2)
    rig.function = lambda: "again"
    await rig.link.send({"t": "abort", "grant": "2"})
    await rig.handle_input()
    await rig.link.close()
    await rig.accept()
    await rig.begin("3", key="a", lost=[])
    await rig.begin("4", key="timed out", lost=[])
    assert await rig.body() == b'"again"'
    gate.set()
    assert await rig.body() == b'"first"'
    await rig.begin("5", key="a", lost=[])
    assert (await rig.body(), rig.starts) == (b'"first"', 3)


@pytest.mark.parametrize(
    ("limit", "value", "kept"), [("_COUNT_MAX", 2, "bc"), ("_SIZE_MAX", 19, "c"), ("_SECONDS_MAX", 0, "")]
)
def test_kept_results_are_bounded(monkeypatch: Any, limit: str, value: int, kept: str) -> None:
    monkeypatch.setattr(kept_results, limit, value)
    results = kept_results.KeptResults()
    for grant in "abc":
        results.add(grant, {"b": [bytes(10)]})
    assert "".join(grant for grant in "abc" if results.find([grant])) == kept


def test_a_pool_holds_back_jobs_only_while_its_threads_wait_long_for_the_gil(monkeypatch: Any) -> None:
    clock = SimpleNamespace(now=0.0, wait=1.0, probes=0)

    def monotonic() -> float:
        clock.now += clock.wait
        return clock.now

    def probe(_: float) -> None:
        clock.probes += 1
        time.sleep(0)

    monkeypatch.setattr(threads, "time", SimpleNamespace(monotonic=monotonic, sleep=probe))
    pool, started, gate = threads.ThreadPool("test"), [], threading.Semaphore(0)
    for _ in range(100):
        pool.submit(lambda: started.append(True) or gate.acquire(timeout=60))
    until(lambda: clock.probes > 100 and len(started) >= 8)
    assert len(started) < 20
    clock.wait = 0.0001
    until(lambda: len(started) == 100)
    gate.release(100)
    pool.close()


def test_a_rejection_after_a_lost_attempt_is_undone(posthorn_node: Any) -> None:
    effects = []

    def charge() -> None:
        if effects:
            raise posthorn.Reject("a duplicate")
        effects.append("charged")
        node.sleep(10)

    @posthorn.workflow("pay")
    async def pay(w: posthorn.WorkflowContext) -> None:
        try:
            await w.with_options(attempts=1, undo=lambda: effects.append("refunded")).step(charge)
        except posthorn.StepRejectedError:
            raise posthorn.Reject("the code saw a rejection") from None

    node = posthorn_node([pay])
    run = node.start(pay, "1")
    node.kill_worker()
    node.advance(120)
    described = run.describe()
    assert (described.failure, effects) == ("the code saw a rejection", ["charged", "refunded"])
    assert [step.name for step in described.unknown_outcomes] == ["charge"]


class Response:
    pass


@pytest.mark.parametrize(
    ("value", "cause", "remedy"),
    [
        (Response(), "Response has no form", "form in JSON"),
        ("x" * 100_000, "has 100002 bytes", "Store the data elsewhere"),
    ],
    ids=["object", "large"],
)
def test_a_result_that_cannot_be_stored_fails_for_good(
    scripted_run: Any, value: object, cause: str, remedy: str
) -> None:
    def post() -> Any:
        return value

    run = scripted_run(lambda w: (w.on_failure(post), w.step(post))[1], posthorn.activity("post")(post))
    run.start()
    for result in (run.one(do="step", step=2, previous=run.previous), run.one(do="call", actor="post", body={})):
        assert (result["verdict"], result["final"]) == ("failed", True)
        assert all(text in result["reason"] for text in ("cannot be stored", cause, remedy, f"at {__file__}:"))
    # No code reads the result of a compensation.
    assert run.one(do="step", step=1, previous=run.previous)["verdict"] == "done"


def test_only_a_wrong_result_is_final_and_not_the_same_error_from_the_function(scripted_run: Any) -> None:
    def wrong() -> int:
        return "one"

    def raises() -> None:
        raise posthorn.EncodeError("a client's message is invalid")

    run = scripted_run(lambda w: asyncio.gather(w.step(wrong), w.step(raises)))
    run.start()
    assert [run.one(do="step", step=step, previous=run.previous).get("final") for step in (1, 2)] == [True, None]


def test_a_step_with_such_a_result_runs_once_and_is_undone(posthorn_node: Any) -> None:
    effects = []

    def post() -> Any:
        effects.append("posted")
        return Response()

    @posthorn.workflow("publish")
    async def publish(w: posthorn.WorkflowContext) -> None:
        await w.with_options(undo=lambda: effects.append("undone")).step(post)

    with pytest.raises(posthorn.RejectedError, match="cannot be stored"):
        posthorn_node([publish]).call(publish, "1")
    assert effects == ["posted", "undone"]


async def sleep_through_abort(node: Any, seconds: int) -> None:
    end = node.now + timedelta(seconds=seconds)
    with suppress(asyncio.CancelledError):
        await node.aio.sleep(seconds)
    await node.aio.sleep(max(end - node.now, timedelta()))


@pytest.mark.parametrize("is_activity", [False, True])
@pytest.mark.parametrize("fault", ["timeout", "kill_worker", "crash"])
def test_a_compensation_waits_for_an_earlier_attempt_of_a_success(
    posthorn_node: Any, is_activity: bool, fault: str
) -> None:
    effects = []

    async def book() -> None:
        effects.append("started")
        if len(effects) == 1:
            await (sleep_through_abort(node, 18) if fault == "timeout" else node.aio.sleep(18))

    def undo() -> None:
        effects.append("undone")

    booking = posthorn.activity("booking", timeout=2)(book)

    @posthorn.workflow("trip")
    async def trip(w: posthorn.WorkflowContext) -> None:
        w.on_failure(undo)
        await (w.activity(booking) if is_activity else w.with_options(timeout=2).step(book))
        raise posthorn.Reject("refused")

    node = posthorn_node([trip, booking])
    run = node.start(trip, "1")
    if fault != "timeout":
        getattr(node, fault)()
    node.advance(15)
    assert (effects, run.describe().state) == (["started", "started"], "compensating")
    node.advance(15)
    assert (effects[2:], run.describe().state, run.describe().unknown_outcomes) == (["undone"], "failed", [])


def test_a_late_result_reaches_its_undo_although_an_earlier_attempt_hangs(posthorn_node: Any) -> None:
    results = []

    async def book() -> str:
        await sleep_through_abort(node, 4 if posthorn.attempt().attempts else 3600)
        return "booked"

    @posthorn.workflow("trip")
    async def trip(w: posthorn.WorkflowContext) -> None:
        options = w.with_options(timeout=5, retry_min=1, undo=lambda: results.append(posthorn.attempt().step_result))
        await options.step(book)

    node = posthorn_node([trip])
    run = node.start(trip, "1")
    node.advance(7)
    run.cancel()
    node.advance(50)
    assert results == []
    node.advance(20)
    assert (results, [step.name for step in run.describe().unknown_outcomes]) == (["booked"], ["book"])


@pytest.mark.parametrize(
    ("seconds", "beats", "is_listed"), [(3600, False, True), (3600, True, False), (90, False, False)]
)
def test_steps_that_hang_with_all_credit_are_a_problem(
    posthorn_node: Any, seconds: int, beats: bool, is_listed: bool
) -> None:
    async def ask() -> None:
        for _ in range(seconds // 30):
            await node.aio.sleep(30)
            if beats:
                posthorn.attempt().heartbeat()

    @posthorn.workflow("poll")
    async def poll(w: posthorn.WorkflowContext) -> None:
        await w.step(ask)

    node = posthorn_node([poll], concurrent_steps=2)
    for id in "12":
        node.start(poll, id)
    node.advance(150)
    assert node.problems() == []
    for id in "3456789":
        node.start(poll, id)
    node.advance(150)
    listed = [(one.kind, "steps of 'poll' cannot start" in one.reason) for one in node.problems()]
    assert listed == [("worker_stuck", True)] * is_listed
