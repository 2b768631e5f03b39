"""Handlers of signals, and conditions. The shared scenarios have their ordinary uses."""

import asyncio

import pytest

import posthorn
from scripted_run import words

vote = posthorn.Signal("vote", int)
nudge = posthorn.Signal("nudge")
borrow = posthorn.Update("borrow", None, int)


def test_a_condition_has_steps_only_for_a_new_handler_and_for_its_timeout(scripted_run):
    async def code(w):
        votes = []
        assert await w.condition(lambda: "at once", timeout=5) is True
        w.on_signal(vote, votes.append)
        await w.condition(lambda: votes)
        return [await w.condition(lambda: len(votes) > 1, timeout=5), votes]

    run = scripted_run(code)
    assert words(run.start()) == ["signal vote", "sleep 0"]
    assert words(run.end(2)) == []
    assert words(run.end(1, body=7)) == ["signal vote", "sleep 5000"]
    assert words(run.end(3, body="invalid")) == ["signal vote"]
    last = run.end(5, body=8)
    assert (words(last), last["verdict"], last["body"]) == (["signal vote", "withdrawn 4"], "done", [True, [7, 8]])


def test_one_token_releases_one_waiter_and_the_oldest_first(scripted_run):
    async def code(w):
        tokens, served = [], []

        async def wait(name):
            await w.condition(lambda: tokens)
            served.append([name, tokens.pop()])
            w.report(served)

        w.on_signal(vote, tokens.append)
        await asyncio.gather(wait("a"), wait("b"))

    run = scripted_run(code)
    run.start()
    run.end(2)
    assert run.end(1, body=1)["progress"] == [["a", 1]]
    assert run.end(3, body=2)["progress"] == [["a", 1], ["b", 2]]


def test_the_code_of_one_condition_releases_an_older_one(scripted_run):
    async def code(w):
        seen = []

        async def first():
            await w.condition(lambda: "second" in seen)
            return seen

        async def second():
            await w.condition(lambda: seen)
            seen.append("second")

        w.on_signal(nudge, lambda: seen.append("nudge"))
        return (await asyncio.gather(first(), second()))[0]

    run = scripted_run(code)
    run.start()
    run.end(2)
    assert run.end(1)["body"] == ["nudge", "second"]


def test_the_timeout_evaluates_the_predicate_once_more(scripted_run):
    async def code(w):
        begun = w.now()
        return await w.condition(lambda: w.now() > begun, timeout=-1)

    run = scripted_run(code)
    assert words(run.start()) == ["sleep 0"]
    assert run.end(1, at=2000)["body"] is True


def test_an_exception_of_the_predicate_is_raised_at_the_await(scripted_run):
    async def code(w):
        votes = [1]
        w.on_signal(vote, votes.append)
        try:
            await w.condition(lambda: 1 / votes[-1] > 1, timeout=5)
        except ZeroDivisionError:
            return "caught"

    run = scripted_run(code)
    run.start()
    run.end(2)
    result = run.end(1, body=0)
    assert (words(result), result["body"]) == (["signal vote", "withdrawn 3"], "caught")


def test_a_cancelled_condition_withdraws_its_timeout(scripted_run):
    async def code(w):
        waiting = w.condition(lambda: False, timeout=5)
        await asyncio.wait([waiting, w.sleep(1)], return_when=asyncio.FIRST_COMPLETED)
        waiting.cancel()

    run = scripted_run(code)
    run.start()
    assert words(run.end(1)) == ["withdrawn 2"]


def test_a_handler_may_remove_itself_fail_the_run_or_continue_as_new(scripted_run):
    async def code(w):
        def handle(value):
            if value == 0:
                raise posthorn.Reject("vetoed", code="veto")
            (remove if value == 1 else w.continue_as_new)()

        remove = w.on_signal(vote, handle)
        await w.sleep(5)

    results = []
    for value in range(3):
        run = scripted_run(code)
        run.start()
        result = run.end(1, body=value)
        results.append((result["verdict"], result.get("reason"), words(result)))
    assert results == [("failed", "error-code=veto | vetoed", []), ("waiting", None, []), ("continued", None, [])]


async def async_handler(w):
    w.on_signal(vote, asyncio.sleep)


async def handler_that_returns_a_coroutine(w):
    w.on_signal(vote, lambda value: asyncio.sleep(value))
    await w.condition(bool)


async def handler_with_a_bug(w):
    w.on_signal(vote, lambda value: value.name)
    await w.condition(bool)


async def two_handlers(w):
    w.on_signal(vote, print)
    w.on_signal(vote, print)


async def wait_beside_a_handler(w):
    w.on_signal(vote, print)
    await w.signal(vote)


async def handler_beside_a_wait(w):
    waiting = w.signal(vote)
    w.on_signal(vote, print)
    await waiting


async def withdrawn_wait_beside_a_handler(w):
    await w.any(w.sleep(1), waiting := w.signal(vote))
    w.on_signal(vote, print)
    await waiting


async def predicate_with_a_step(w):
    await w.condition(lambda: w.random() > 2, timeout=1)


async def async_predicate(w):
    await w.condition(lambda: asyncio.sleep(0))


async def condition_as_a_truth_value(w):
    if w.condition(bool, timeout=1):
        return "approved"
    return "refused"


async def signal_as_a_truth_value(w):
    return "refused" if not w.signal(nudge, timeout=1) else "approved"


async def endless_condition(w):
    w.on_cancel(print)
    await w.condition(bool)


@pytest.mark.parametrize(
    ("code", "reason"),
    [
        (async_handler, "store the signal in a variable"),
        (handler_that_returns_a_coroutine, "store the signal in a variable"),
        (handler_with_a_bug, "AttributeError"),
        (two_handlers, "a second handler for the signal 'vote'"),
        (wait_beside_a_handler, "the signal 'vote', which has a handler"),
        (handler_beside_a_wait, "while `w.signal` waits for it"),
        (withdrawn_wait_beside_a_handler, "the signal 'vote', which has a handler"),
        (predicate_with_a_step, "the predicate of `w.condition` uses `w`"),
        (async_predicate, "the predicate of `w.condition` cannot wait"),
        (condition_as_a_truth_value, "as a truth value"),
        (signal_as_a_truth_value, "as a truth value"),
        (endless_condition, "a condition that nothing can change"),
    ],
)
def test_a_mistake_stops_the_run(scripted_run, code, reason):
    run = scripted_run(code)
    if (result := run.start())["verdict"] == "waiting":
        result = run.end(1, body=1)
    assert result["verdict"] == "stopped" and reason in result["reason"] and __file__ in result["reason"]


def test_one_free_seat_goes_to_one_of_the_tasks_that_race_a_condition(scripted_run):
    async def code(w):
        free, got = [1], []

        async def take(name):
            await asyncio.wait([w.condition(lambda: free)])
            got.append(name)
            free.clear()

        await asyncio.wait([asyncio.create_task(take(name)) for name in "abc"], return_when=asyncio.FIRST_COMPLETED)
        return got

    assert scripted_run(code).start()["body"] == ["a"]


def test_a_condition_that_has_lost_its_timeout_stops_the_run_with_the_remedy(scripted_run):
    def run_with(timeout):
        return scripted_run(lambda w: w.condition(bool, timeout=timeout))

    reason = run_with(None).start(run_with(5).history_after())["reason"]
    assert "The timeout of a condition is a sleep" in reason and "`w.version`" in reason


def test_conditions_work_in_update_handlers_and_in_clean_up_code(posthorn_node):
    @posthorn.workflow("pool")
    async def pool(w) -> None:
        tokens = []

        async def lend() -> int:
            await w.condition(lambda: tokens)
            return tokens.pop()

        async def clean_up(reason):
            tokens.append(0)
            w.on_signal(vote, tokens.append)
            await w.condition(lambda: len(tokens) > 1)
            w.report(tokens)

        w.on_signal(vote, tokens.append)
        w.on_update(borrow, lend)
        with w.on_cancel(clean_up):
            await w.condition(lambda: 0 in tokens)
            tokens.append("the abandoned code has resumed")

    node = posthorn_node([pool])
    run = node.start(pool, "1")
    lent = node.submit(run.update, borrow)
    node.advance(1)
    run.signal(vote, 7)
    assert lent.result() == 7
    run.cancel()
    run.signal(vote, 8)
    node.advance(1)
    assert (run.describe().state, run.progress()) == ("cancelled", [0, 8])
