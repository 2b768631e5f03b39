"""A wait for a signal or an update that has lost a race of asyncio takes no message until it is awaited again."""

import asyncio
from datetime import timedelta

import pytest

import posthorn
from scripted_run import named, words

approve, veto = posthorn.Signal("approve", str), posthorn.Signal("veto")


def race(*futures):
    return asyncio.wait(futures, return_when=asyncio.FIRST_COMPLETED)


async def first_completed(w, wait):
    await race(wait, w.sleep(1))


async def with_timeout(w, wait):
    await asyncio.wait([wait], timeout=1)


async def left_loop(w, wait):
    await next(iter(asyncio.as_completed([wait, w.sleep(1)])))


async def loop_with_timeout(w, wait):
    with pytest.raises(TimeoutError):
        await next(iter(asyncio.as_completed([wait], timeout=1)))


@pytest.mark.parametrize("rules", [None, 1])
@pytest.mark.parametrize(
    ("lose", "in_task"),
    [(first_completed, False), (first_completed, True), (with_timeout, False), (left_loop, 0), (loop_with_timeout, 0)],
)
def test_a_loser_is_withdrawn_until_it_is_awaited(scripted_run, lose, in_task, rules):
    async def code(w):
        wait = asyncio.create_task(w.signal(approve)) if in_task else w.signal(approve)
        await lose(w, wait)
        await named(w, "remind")
        return await wait

    run = scripted_run(code, rules=rules)
    run.start()
    run.rules = 1
    assert sorted(words(run.end(2))) == ["function remind", *(["withdrawn 1"] if rules else [])]
    assert words(run.end(3)) == (["signal approve"] if rules else [])
    assert run.end(4 if rules else 1, body="anna")["body"] == "anna"


def test_other_steps_and_a_wait_that_other_code_awaits_go_on(scripted_run):
    async def code(w):
        shared = asyncio.gather(wait := w.signal(approve))
        await race(wait, w.sleep(1), w.sleep(2), named(w, "charge"))
        await shared

    run = scripted_run(code, rules=1)
    run.start()
    assert words(run.end(2)) == []


def test_a_loop_over_the_pending_waits_gets_each_signal_and_its_history_stays_linear(scripted_run):
    async def code(w):
        waits = [w.signal(approve) for _ in range(24)]
        pending = set(waits)
        while pending:
            _, pending = await race(*pending)
        return [wait.result() for wait in waits]

    run = scripted_run(code, rules=1, check_replay=False)
    result = run.start()
    for number in range(24):
        ended = {one["step"] for one in run.history[1:] if one["e"] == "ended"}
        result = run.end(min({one["step"] for one in run.history[1:]} - ended), body=str(number))
    assert result["body"] == [str(number) for number in range(24)]
    assert sum(one["e"] == "started" for one in run.history) == sum(range(8, 25))


def test_a_wait_that_the_code_polls_stays_open(scripted_run):
    async def code(w):
        stop = w.signal(veto)
        while not stop.done():
            await race(stop, w.sleep(1))
            await named(w, "poll")

    run = scripted_run(code, rules=1)
    run.start()
    assert words(run.end(2)) == ["function poll"]
    assert (run.end(1)["verdict"], run.end(3)["verdict"]) == ("waiting", "done")


def test_a_condition_on_a_loser_starts_it_again(scripted_run):
    async def code(w):
        await race(stop := w.signal(veto), w.sleep(1))
        await w.condition(lambda: stop.done())

    run = scripted_run(code, rules=1)
    run.start()
    assert (words(run.end(2)), run.end(3)["verdict"]) == (["withdrawn 1", "signal veto"], "done")


@pytest.mark.parametrize("in_coroutine", [False, True])
def test_on_a_node_an_approval_on_the_second_day_counts(posthorn_node, in_coroutine):
    @posthorn.workflow("claim")
    async def claim(w) -> str:
        async def approver():
            return await w.signal(approve)

        for _ in range(3):
            wait = asyncio.create_task(approver()) if in_coroutine else w.signal(approve)
            if wait in (await race(wait, w.sleep(timedelta(days=1))))[0]:
                return wait.result()
            await named(w, "remind")
        raise posthorn.Reject("nobody approved the claim")

    node = posthorn_node([claim])
    run = node.start(claim, "1")
    node.advance(timedelta(hours=30))
    run.signal(approve, "anna")
    node.advance(timedelta(days=4))
    assert run.result() == "anna"
