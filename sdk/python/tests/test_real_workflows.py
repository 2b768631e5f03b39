"""Workflows on a real node, with real threads. `POSTHORN_TEST_STEPS` sets the size of the large runs."""

import asyncio
import os
import re
import threading

import pytest

import posthorn
from real_node import until

NUMBERS = list(range(int(os.environ.get("POSTHORN_TEST_STEPS", 150))))
proceed = posthorn.Signal("proceed")
number = posthorn.Signal("number", int)


@pytest.fixture(scope="module")
def client(real_node):
    with posthorn.Client(url=real_node.url, connect_timeout=60) as connected:
        yield connected.with_options(timeout=120)


@pytest.fixture
def serve(real_node):
    """Starts a worker in a thread, and returns the function that stops it."""
    loop, stops = asyncio.new_event_loop(), []
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()

    def start(*kinds, release="1", **options):
        worker = posthorn.Worker(kinds[0].name, kinds, url=real_node.url, release=release, drain_timeout=0, **options)
        stops.append(lambda: asyncio.run_coroutine_threadsafe(worker.close(), loop).result(60))
        asyncio.run_coroutine_threadsafe(worker.start(), loop).result(60)
        return stops[-1]

    yield start
    for stop in stops:
        stop()
    loop.call_soon_threadsafe(loop.stop)
    thread.join()
    loop.close()


def reaches(run, state):
    until(lambda: run.describe().state == state)


def waits_for_signal(run):
    until(lambda: [step.kind for step in run.describe().waits_for] == ["signal"])


def fails(run, reason):
    with pytest.raises(posthorn.RejectedError, match=reason):
        run.result()


def test_a_run_is_cancelled_without_a_worker_and_compensates_when_one_connects(client, serve):
    charged = set()

    def charge() -> None:
        charged.add(posthorn.attempt().key)

    @posthorn.workflow("saga")
    async def saga(w):
        await w.with_options(undo=lambda: charged.discard(posthorn.attempt().step_key)).step(charge)
        await w.signal(proceed)

    stop = serve(saga, check_replay=True)
    waits_for_signal(run := client.start(saga, "1"))
    stop()
    run.cancel("a duplicate")
    reaches(run, "compensating")
    assert len(charged) == 1
    serve(saga)
    fails(run, "a duplicate")
    assert not charged


def test_a_cancellation_aborts_a_step_and_its_undo_follows_unless_the_step_rejects(client, serve):
    started, undone = set(), {}

    def slow(id) -> str:
        aborted = threading.Event()
        posthorn.attempt().on_abort(aborted.set)
        started.add(id)
        assert aborted.wait(120)
        if id != "succeeds":
            raise posthorn.Reject("nothing done") if id == "rejects" else OSError()
        return "late"

    @posthorn.workflow("aborted")
    async def flow(w):
        await w.with_options(undo=lambda: undone.update({w.id: posthorn.attempt().step_result})).step(slow, w.id)

    serve(flow)
    runs = [client.start(flow, id) for id in ("succeeds", "raises", "rejects")]
    until(lambda: len(started) == 3)
    for run in runs:
        run.cancel()
        fails(run, "cancelled")
    assert undone == {"succeeds": "late", "raises": None}


def test_a_call_that_succeeds_after_its_timeout_is_undone(client, serve):
    gate = threading.Event()

    @posthorn.actor("seat", timeout=600)
    class Seat:
        moves: list[int] = []

        def move(self, by: int) -> list[int]:
            assert gate.wait(120)
            self.moves.append(by)
            return self.moves

    @posthorn.workflow("booking")
    async def flow(w):
        steps = w.with_options(timeout=0.01, undo=posthorn.message(Seat.move, by=-1), reconciles=True)
        await steps.call(Seat.move, "a", by=1)

    serve(flow, Seat)
    reaches(run := client.start(flow, "1"), "compensating")
    gate.set()
    fails(run, "no reply")
    assert client.call(Seat.move, "a", 0) == [1, -1, 0]


def test_a_failed_run_is_retried_at_its_step_and_a_failed_compensation_is_skipped(client, serve):
    keys = []

    def flaky():
        keys.append(posthorn.attempt().key)
        assert len(keys) > 2, "outage"

    @posthorn.workflow("retried")
    async def flow(w):
        await w.with_options(attempts=2, retry_min=0.001).step(flaky)
        w.with_options(attempts=1).on_failure(divmod, 1, 0)
        raise posthorn.Reject("the end")

    serve(flow)
    fails(run := client.start(flow, "1"), "outage")
    run.retry()
    reaches(run, "compensation_failed")
    run.skip()
    reaches(run, "failed")
    assert keys == [keys[0]] * 3


def test_a_step_that_uses_w_stops_its_run_and_is_still_undone(client, serve):
    undone = threading.Event()

    @posthorn.workflow("misused")
    async def flow(w):
        await w.with_options(name="outer", undo=undone.set).step(lambda: w.sleep(1))

    serve(flow)
    reaches(run := client.start(flow, "1"), "stopped")
    run.cancel()
    reaches(run, "cancelled")
    assert undone.is_set()


def test_a_run_stays_with_its_release_stops_under_other_steps_and_is_adopted_by_matching_code(client, serve):
    def deploy(step, release):
        @posthorn.workflow("changed")
        async def flow(w):
            await w.with_options(name=step).step(str)
            await w.signal(proceed)
            return release

        return serve(flow, release=release)

    stop = deploy("a", "first")
    waits_for_signal(stays := client.start("changed", "1"))
    waits_for_signal(moves := client.start("changed", "2"))
    deploy("b", "second")
    stays.signal(proceed)
    assert stays.result() == "first"
    stop()
    moves.signal(proceed)
    reaches(moves, "stopped")
    assert "function 'a' as step 1, where the code has function 'b'" in moves.describe().problem
    deploy("a", "third")
    assert moves.result() == "third"


def test_a_step_is_repeated_with_its_key_after_sigkill_and_ends_before_the_exit_after_sigterm(real_node, client):
    source = """
        import posthorn

        def work() -> str:
            return input(posthorn.attempt().key + "\\n")

        @posthorn.workflow("killed")
        async def killed(w):
            return await w.with_options(attempts=1).step(work)

        posthorn.serve("killed", [killed], release="1")"""
    with real_node.spawn(source) as first:
        until(lambda: "killed" in str(real_node.http("/api/workers")))
        run = client.start("killed", "1")
        key = first.stdout.readline()
    with real_node.spawn(source) as second:
        assert second.stdout.readline() == key
        second.terminate()
        until(lambda: re.search(r"'draining'(: True|[,}])", str(real_node.http("/api/workers"))))
        second.communicate("finished\n", timeout=60)
        assert second.returncode == 0
    with real_node.spawn(source):
        assert run.result() == "finished"


def test_many_parallel_steps_move_to_another_worker_with_few_replays(client, serve):
    started, replays = set(), []

    async def part(index: int) -> int:
        if index not in started:
            started.add(index)
            await asyncio.Event().wait()
        return index

    @posthorn.workflow("parallel")
    async def flow(w):
        replays.append(w.id)
        return await asyncio.gather(*(w.step(part, index) for index in NUMBERS))

    stop = serve(flow, concurrent_steps=len(NUMBERS))
    run = client.start(flow, "1")
    until(lambda: len(started) == len(NUMBERS))
    stop()
    serve(flow)
    assert run.result() == NUMBERS
    assert len(replays) < 10


def test_early_signals_keep_their_order_and_a_long_history_is_replayed_in_pages(client, serve):
    @posthorn.workflow("long")
    async def flow(w):
        for index in NUMBERS:
            w.send(w.name, number, index)
        await w.signal(proceed)
        got = [await w.signal(number) for _ in NUMBERS]
        w.report(len(got))
        await w.signal(proceed)
        return got

    stop = serve(flow)
    run = client.signal_with_start(flow, "1", proceed, None)
    until(lambda: run.progress() == len(NUMBERS))
    stop()
    serve(flow)
    run.signal(proceed)
    assert run.result() == NUMBERS


def test_every_kind_of_entry_replays_from_the_store_in_a_worker_without_a_cache(client, serve):
    @posthorn.workflow("doubled")
    async def doubled(w, n: int) -> int:
        return n * 2

    @posthorn.workflow("uncached")
    async def flow(w, n: int) -> int:
        w.run("nothing", lambda: None)
        w.publish("amq.topic", w.uuid().hex, w.version("change", 1))
        w.on_failure(doubled, "never", n)
        w.send(w.name, proceed)
        assert (await w.any(w.sleep(3600), w.signal(proceed), w.step(asyncio.sleep, 3600))).result() is True
        assert await asyncio.gather(w.sleep(0), w.signal(proceed, timeout=0), w.step(asyncio.sleep, 0)) == [
            None,
            False,
            None,
        ]
        n = await w.child(doubled, str(n), n)
        return w.continue_as_new(n) if n < 4 else await doubled(w, n)

    serve(flow, doubled, cached_runs=0, check_replay=True)
    assert client.call(flow, "1", 1) == 8
