"""Clean-up in `finally`, `except` and `async with`, and the handlers of updates, at each end of a run."""

import asyncio
from contextlib import asynccontextmanager, suppress

import pytest

import posthorn
from scripted_run import named, words

add, close = posthorn.Update("add", int, int), posthorn.Signal("close")
other = posthorn.Update("other", int, int)


async def with_finally(w):
    try:
        await w.sleep(1)
    finally:
        await named(w, "unlock")


async def with_except(w):
    try:
        await w.sleep(1)
    except posthorn.StepError:
        pass
    except (KeyError, asyncio.CancelledError):
        await named(w, "unlock")
        raise


async def with_swallowed_error(w):
    with suppress(asyncio.CancelledError):
        await w.sleep(1)
    await named(w, "unlock")


async def with_inner_except(w):
    try:
        try:
            await asyncio.sleep(1)
        except Exception:
            return
    finally:
        await named(w, "unlock")


@asynccontextmanager
async def lock(w):
    try:
        yield
    finally:
        await named(w, "unlock")


async def with_context_manager(w):
    async with lock(w):
        await w.any(w.sleep(1))


async def with_generator(w):
    async def rounds():
        yield await with_finally(w)

    async for _ in rounds():
        pass


async def in_gather(w):
    await asyncio.gather(asyncio.Event().wait(), with_finally(w))


async def in_group(w):
    async with asyncio.TaskGroup() as group:
        group.create_task(with_finally(w))


async def in_background(w):
    task = asyncio.create_task(with_finally(w))
    await asyncio.Event().wait()
    await task


async def cancelled_by_its_owner(w):
    task = asyncio.create_task(with_finally(w))
    try:
        await asyncio.Event().wait()
    finally:
        await asyncio.sleep(0)
        task.cancel()
        await task


CLEANING = [
    with_finally,
    with_except,
    with_swallowed_error,
    with_inner_except,
    with_context_manager,
    with_generator,
    in_gather,
    in_group,
    in_background,
    cancelled_by_its_owner,
]


@pytest.mark.parametrize("code", CLEANING)
@pytest.mark.parametrize("end", ["done", "failed"])
def test_a_cancellation_runs_the_clean_up_with_its_steps(scripted_run, code, end):
    run = scripted_run(code, rules=1)
    assert words(run.start()) == ["sleep 1000"]
    result = run.cancel()
    assert (words(result), result["verdict"]) == (["function unlock"], "waiting")
    assert run.one(do="step", step=2, key="k", attempts=0, history=run.history)["body"] == "unlock"
    assert run.end(2, end=end)["verdict"] == end


def test_code_without_clean_up_does_not_ask_for_the_cancellation(scripted_run):
    async def code(w):
        try:
            await asyncio.gather(asyncio.sleep(1), asyncio.wait([w.sleep(2)]))
        except (posthorn.StepError, TimeoutError):
            await w.sleep(3)
        except Exception:
            return

    run = scripted_run(code, rules=1)
    results = [run.start(), run.end(1, end="done")]
    assert [one.get("unwinds") for result in results for one in result["entries"]] == [None, None]


def test_a_cancellation_that_was_recorded_by_older_rules_does_not_resume_the_code(scripted_run):
    async def code(w):
        w.on_cancel(lambda _: w.send("desk/1", "note"))
        await with_finally(w)

    run = scripted_run(code)
    run.start()
    run.rules = 1
    result = run.cancel()
    assert (words(result), result["verdict"]) == (["send desk/1"], "done")


def test_the_handlers_of_on_cancel_run_first_and_their_failure_skips_nothing(scripted_run):
    async def code(w):
        with w.on_cancel(lambda _: named(w, "notify")):
            try:
                await w.sleep(1)
            finally:
                with w.on_cancel(print):
                    await named(w, "unlock")

    run = scripted_run(code, rules=1)
    run.start()
    assert words(run.cancel()) == ["function notify"]
    assert words(run.end(3, end="failed", reason="no mail")) == ["function unlock"]
    assert run.end(4)["reason"] == "no mail"


def test_a_wait_without_a_new_step_asks_for_the_cancellation_and_a_deploy_may_remove_its_try(scripted_run):
    async def code(w, is_locking=True):
        w.on_signal(close, lambda: None)
        await named(w, "lock")
        if not is_locking:
            await asyncio.Event().wait()
        async with lock(w):
            await asyncio.Event().wait()

    run = scripted_run(code, rules=1)
    run.start()
    assert words(run.end(2)) == ["on_cancel None"]
    deployed = scripted_run(lambda w: code(w, False), rules=1)
    assert deployed.start([{"e": "begun", "at": 1000, "body": {}}, *run.history[1:]])["verdict"] == "waiting"
    assert words(run.cancel()) == ["function unlock"]


@pytest.mark.parametrize("code", [with_finally, with_context_manager])
def test_a_cancellation_in_the_middle_of_clean_up_is_reported(scripted_run, code):
    run = scripted_run(code, rules=1)
    run.history_after(1)
    result = run.cancel()
    assert result["verdict"] == "failed" and "has interrupted a `finally` block" in result["reason"]


def test_a_timeout_works_in_clean_up_and_a_bug_there_stops_the_run(scripted_run):
    async def code(w):
        try:
            await w.sleep(1)
        finally:
            with suppress(TimeoutError):
                async with asyncio.timeout(5):
                    await named(w, "unlock")
            raise KeyError("bug")

    run = scripted_run(code, rules=1)
    run.start()
    assert words(run.cancel()) == ["sleep 5000", "function unlock"]
    result = run.end(2)
    assert (words(result), result["verdict"]) == (["withdrawn 3"], "stopped")
    assert "KeyError" in result["reason"]


def fail():
    raise posthorn.Reject("no")


ENDS = {"done": lambda w: None, "continued": lambda w: w.continue_as_new(), "failed": lambda w: fail()}


@pytest.mark.parametrize("verdict", ENDS)
@pytest.mark.parametrize("state", ["waiting", "cancelled", "cleaning"])
def test_the_end_of_the_code_runs_the_clean_up_of_its_tasks(scripted_run, verdict, state):
    async def code(w):
        task = asyncio.create_task(with_finally(w))
        await w.signal(close)
        if state == "cancelled":
            task.cancel()
        ENDS[verdict](w)

    run = scripted_run(code, rules=1)
    run.start()
    if state == "cleaning":
        assert (words(run.end(2)), words(run.end(1))) == (["function unlock"], [])
    else:
        assert words(run.end(1)) == ["withdrawn 2", "function unlock"]
    assert run.end(3)["verdict"] == verdict

    old = scripted_run(code)
    old.start()
    assert old.end(1)["verdict"] == verdict


def test_that_end_still_finds_a_forgotten_task(scripted_run):
    async def code(w):
        tasks = [asyncio.create_task(with_finally(w))]
        await w.signal(close)
        tasks.append(asyncio.create_task(receipt(w)))

    async def receipt(w):
        await named(w, "receipt")

    run = scripted_run(code, rules=1)
    run.start()
    assert "without awaiting a task" in run.end(1)["reason"]


def subscription(end, wait=lambda w: w.sleep(1)):
    async def code(w, seats: list[int] | None = None):
        seats = []

        async def on_add(count):
            await wait(w)
            seats.append(count)
            return len(seats)

        w.on_update(add, on_add)
        w.on_update(other, abs)
        await w.signal(close)
        return end(w, seats)

    return code


@pytest.mark.parametrize(
    ("end", "verdict", "body"),
    [(lambda w, seats: seats, "done", [7]), (lambda w, seats: w.continue_as_new(seats), "continued", {"seats": [7]})],
)
def test_a_run_waits_for_a_handler_and_takes_no_further_update(scripted_run, end, verdict, body):
    run = scripted_run(subscription(end), rules=1)
    run.start()
    run.end(1, body=7)
    result = run.end(3)
    assert (words(result), result["verdict"]) == (["withdrawn 2"], "waiting")
    result = run.end(4)
    assert (words(result), result["verdict"], result["body"]) == (["answer add"], verdict, body)


@pytest.mark.parametrize(("rules", "end", "verdict"), [(None, print, "done"), (1, lambda *_: fail(), "failed")])
def test_a_failure_and_an_update_of_older_rules_do_not_wait(scripted_run, rules, end, verdict):
    run = scripted_run(subscription(end), rules=rules)
    run.start()
    run.rules = 1
    run.end(1, body=7)
    assert run.end(3)["verdict"] == verdict


def test_a_handler_that_nothing_can_wake_stops_the_run(scripted_run):
    run = scripted_run(subscription(print, lambda w: w.condition(bool)), rules=1)
    run.start()
    run.end(1, body=7)
    assert "the handler of an update waits" in run.end(3)["reason"]


@pytest.mark.parametrize("has_ended", [False, True])
def test_a_cancellation_unwinds_a_handler(scripted_run, has_ended):
    run = scripted_run(subscription(print, with_finally), rules=1)
    run.start()
    run.end(1, body=7)
    if has_ended:
        run.end(3)
    assert words(run.cancel()) == ["function unlock"]
    result = run.end(5)
    assert (words(result), result["verdict"]) == ([], "done")


def test_a_handler_may_continue_as_new(scripted_run):
    run = scripted_run(subscription(print, lambda w: w.continue_as_new()), rules=1)
    run.start()
    assert run.end(1, body=7)["verdict"] == "continued"


def test_reconciles_is_sent_with_its_step_and_needs_an_undo(scripted_run):
    result = scripted_run(lambda w: w.with_options(undo=print, reconciles=True).step(print)).start()
    assert [one.get("reconciles") for one in result["entries"]] == [True, None]
    assert "needs an 'undo'" in scripted_run(lambda w: w.with_options(reconciles=True).step(print)).start()["reason"]


def test_on_a_node_finally_runs_after_a_crash_and_before_the_undos(posthorn_node):
    done = []

    @posthorn.workflow("meeting")
    async def meeting(w):
        await w.with_options(undo=lambda: done.append("undo")).step(done.append, "lock")
        try:
            await w.signal(close)
        finally:
            await w.step(done.append, "unlock")

    node = posthorn_node([meeting])
    run = node.start(meeting, "1")
    node.crash()
    run.cancel()
    node.advance(60)
    assert (done, run.describe().state, node.problems()) == (["lock", "unlock", "undo"], "cancelled", [])


@pytest.mark.parametrize(("reconciles", "effects"), [(False, ["refund", "caught"]), (True, ["caught"])])
def test_on_a_node_a_failed_step_is_undone_before_the_code_sees_that(posthorn_node, reconciles, effects):
    done = []

    def charge():
        raise ConnectionError

    @posthorn.workflow("order")
    async def order(w):
        try:
            await w.with_options(attempts=1, undo=lambda: done.append("refund"), reconciles=reconciles).step(charge)
        except posthorn.StepError:
            await w.step(done.append, "caught")

    node = posthorn_node([order])
    run = node.start(order, "1")
    node.advance(120)
    assert (done, run.describe().state) == (effects, "completed")


def test_on_a_node_a_run_completes_after_its_handler(posthorn_node):
    flow = posthorn.workflow("subscription")(subscription(lambda _, seats: seats, lambda w: w.sleep(60)))
    node = posthorn_node([flow], cached_runs=0)
    run = node.start(flow, "1")
    node.send("subscription/1", "add", 7)
    run.signal(close)
    assert run.describe().state == "running"
    node.advance(60)
    assert run.result() == [7]
