"""Updates, starts, clean-up code, dates, attributes and resets, on the real engine in virtual time."""

import asyncio
import itertools
from datetime import UTC, datetime, timedelta

import pytest

import posthorn

add = posthorn.Update("add", int, int)
ping = posthorn.Update("ping")
note = posthorn.Signal("note", str)
close = posthorn.Signal("close")


@posthorn.workflow("counter")
async def counter(w: posthorn.WorkflowContext, total: int) -> int:
    async def on_add(amount: int) -> int:
        nonlocal total
        if amount < 0:
            raise posthorn.Reject("too small")
        await w.sleep(1)
        total += amount
        return total

    w.on_update(add, on_add)
    await w.signal(close)
    return total


def rejected(reason):
    return pytest.raises(posthorn.RejectedError, match=reason)


def test_updates_are_answered_in_order_and_once_through_crashes_and_repeated_keys(posthorn_node):
    node = posthorn_node([counter])
    run = node.start(counter, "1", 0)
    keyed = run.with_options(key="first")
    replies = [node.submit(handle.update, add, amount) for handle, amount in ((keyed, 1), (run, 10), (run, 100))]
    node.advance(1.5)
    node.kill_worker()
    node.crash()
    assert [reply.result() for reply in replies] == [1, 11, 111]
    assert keyed.update(add, 1) == 1
    with pytest.raises(posthorn.ConflictError):
        keyed.update(add, 2)
    assert run.update(add, 0) == 111


def test_an_update_that_is_refused_invalid_or_too_late_fails_with_the_reason(posthorn_node):
    node = posthorn_node([counter])
    run = node.start(counter, "1", 5)
    with rejected("^too small$"):
        run.update(add, -1)
    with pytest.raises(posthorn.EncodeError):
        run.update(add, 0.5)
    with rejected("^invalid update: "):
        node.call(run.name, "add", 0.5)
    begun, late = node.submit(run.update, add, 1), node.submit(run.update, add, 1)
    node.advance(0)
    run.signal(close)
    assert begun.result() == 6
    with rejected("before it read"):
        late.result()
    with rejected("has ended"):
        run.update(add, 1)
    assert run.result() == 5


def test_a_workflow_updates_another_and_a_wait_for_an_update_keeps_its_deadline_after_any(posthorn_node):
    @posthorn.workflow("relay")
    async def relay(w):
        begun, none = w.now(), w.update(add, timeout=60)
        (await w.any(none, w.update(ping))).result().reply(None)
        return [await w.call("counter/1", add, 2), await none, (w.now() - begun).seconds]

    node = posthorn_node([counter, relay])
    node.start(counter, "1", 5)
    assert node.update_with_start(relay, "1", ping, None) is None
    assert node.run(relay, "1").result() == [7, None, 60]


def test_a_signal_with_start_begins_a_run_without_a_worker_and_joins_an_open_run(posthorn_node):
    @posthorn.workflow("pair")
    async def pair(w, title: str, /) -> tuple[str, str, str]:
        return title, await w.signal(note), await w.signal(note)

    node = posthorn_node([pair])
    node.stop_worker()
    node.fail_at("commit.done")
    first = node.signal_with_start(pair, "1", note, "a", "first")
    node.start_worker()
    with rejected("another input"):
        node.with_options(reuse="refuse").signal_with_start(pair, "1", note, "x", "other")
    second = node.signal_with_start(pair, "1", note, "b", "other")
    assert (first.started, second.started, first.result()) == (True, False, ("first", "a", "b"))
    with rejected("has ended"):
        node.signal_with_start(pair, "1", note, "c", "first")
    assert node.with_options(reuse="new").signal_with_start(pair, "1", note, "c", "next").started


def test_a_start_refuses_another_input_unless_its_policy_says_otherwise(posthorn_node):
    node = posthorn_node([counter])
    run = node.start(counter, "1", 1)
    assert not node.start(counter, "1", total=1).started
    assert not node.with_options(reuse="join").start(counter, "1", 2).started
    for reuse in (None, "new"):
        with rejected("exists with another input"):
            node.with_options(reuse=reuse).start(counter, "1", 2)
    run.signal(close)
    assert node.with_options(reuse="new").update_with_start(counter, "1", add, 10, total=2) == 12


@pytest.mark.parametrize("commit", range(1, 6))
def test_a_call_that_is_repeated_after_a_crash_does_not_replace_its_own_run(posthorn_node, commit):
    keys = set()

    def work():
        keys.add(posthorn.attempt().key)
        return len(keys)

    @posthorn.workflow("job", reuse="new")
    async def job(w):
        return await w.step(work)

    node = posthorn_node([job])
    node.fail_at("commit.done", commit)
    assert [node.call(job, "1"), node.call(job, "1")] == [1, 2]


def test_after_continue_as_new_the_id_of_a_child_is_refused_unless_it_is_unique_or_may_start_anew(posthorn_node):
    bills = itertools.count(1)

    @posthorn.workflow("bill")
    async def bill(w) -> int:
        return await w.step(next, bills)

    @posthorn.workflow("months")
    async def months(w, billed: list[int]) -> list[int]:
        steps = w.with_options(reuse="new" if w.id == "new" else None)
        billed.append(await steps.child(bill, None if w.id == "unnamed" else w.id))
        return w.continue_as_new(billed) if len(billed) < 3 else billed

    node = posthorn_node([bill, months], cached_runs=0)
    assert [node.call(months, id, []) for id in ("unnamed", "new")] == [[1, 2, 3], [4, 5, 6]]
    with rejected("before its parent continued as new"):
        node.call(months, "same", [])


def test_clean_up_code_runs_last_first_through_a_failure_and_a_crash_and_before_the_compensations(posthorn_node):
    done = []

    @posthorn.workflow("stay")
    async def stay(w):
        async def return_key(_):
            await w.step(done.append, await w.signal(note))
            raise posthorn.Reject("the desk is closed")

        w.on_failure(done.append, "compensated")
        w.on_cancel(lambda reason: w.step(done.append, reason))
        with w.on_cancel(lambda _: w.step(done.append, "removed")):
            w.on_cancel(return_key)
        try:
            await w.signal(note)
        finally:
            await w.step(done.append, "finally")

    node = posthorn_node([stay])
    run = node.start(stay, "1")
    run.cancel("ill")
    node.kill_worker()
    node.crash()
    assert run.describe().cleaning_up
    run.signal(note, "key returned")
    with rejected("ill; its clean-up failed: the desk is closed"):
        run.result()
    assert done == ["key returned", "the run was cancelled: ill", "finally", "compensated"]
    assert run.describe().state == "cancelled"


def test_sleep_until_ends_at_its_date_also_after_any_and_a_crash_and_at_once_for_a_past_date(posthorn_node):
    @posthorn.workflow("alarm")
    async def alarm(w, at: datetime) -> datetime:
        await w.any(due := w.sleep_until(at), w.sleep(timedelta(days=1)))
        await due
        await w.sleep_until(datetime(1960, 1, 1, tzinfo=UTC))
        await w.sleep(timedelta(days=-1))
        return w.now()

    node, at = posthorn_node([alarm]), datetime.fromisoformat("2030-01-05T09:00+02:00")
    run = node.start(alarm, "1", at)
    node.crash(down_for=timedelta(days=2))
    node.advance(timedelta(days=5))
    assert run.result().replace(microsecond=0) == at


def test_attributes_are_merged_and_erased_and_outlive_continue_as_new(posthorn_node):
    @posthorn.workflow("tagged")
    async def tagged(w, is_first: bool = True):
        if is_first:
            w.set_attributes(customer="anna", trial="yes", plan="basic")
            w.continue_as_new(is_first=False)
        w.set_attributes(trial=None, plan="pro")

    run = posthorn_node([tagged]).start(tagged, "1")
    run.result()
    assert run.describe().attributes == {"customer": "anna", "plan": "pro"}


def test_a_reset_names_its_effects_first_refuses_a_stale_plan_and_repeats_them_with_the_fixed_code(posthorn_node):
    effects = {}

    def effect(text):
        effects[posthorn.attempt().key] = text

    def release(price):
        @posthorn.workflow("sale")
        async def sale(w):
            await w.step(effect, "reserved")
            await w.step(effect, price)
            return f"{price} {await w.signal(note)}"

        return [sale]

    node = posthorn_node(release("wrong"))
    run = node.start("sale", "1")
    stale = run.plan_reset(2)
    run.signal(note, "thanks")
    with rejected("has changed since"):
        run.reset(stale)
    node.deploy(release("right"))
    plan = run.plan_reset(2)
    assert ([step.number for step in plan.repeated], plan.redelivered, run.result()) == ([2], 1, "wrong thanks")
    run.reset(plan)
    run.reset(plan)
    assert run.result() == "right thanks"
    assert (list(effects.values()), run.describe().resets) == (["reserved", "wrong", "right"], 1)


def test_runs_go_on_when_a_guard_is_retired_and_when_its_release_is_rolled_back(posthorn_node):
    mails = []

    def release(name):
        @posthorn.workflow("signup")
        async def signup(w):
            await asyncio.wait_for(w.step(str), 60)
            if name == "retired" or (name == "guarded" and w.version("mail", 1) >= 1):
                await asyncio.wait_for(w.step(mails.append, w.id), 60)
            await w.signal(close)
            return await w.step(str, name)

        return [signup]

    node = posthorn_node(release("guarded"))
    for run in [node.start("signup", id) for id in ("retired", "old")]:
        node.deploy(release(run.id))
        run.signal(close)
        assert run.result() == run.id
    assert mails == ["retired", "old"]


def test_a_timeout_of_asyncio_outlives_a_crash_aborts_its_step_and_takes_no_signal(posthorn_node):
    events = []

    async def slow():
        try:
            await node.aio.sleep(timedelta(days=1))
        except asyncio.CancelledError:
            events.append("aborted")
            raise

    @posthorn.workflow("hasty")
    async def hasty(w):
        try:
            async with asyncio.timeout(60):
                await asyncio.sleep(30)
                await asyncio.gather(w.with_options(undo=lambda: events.append("undone")).step(slow), w.signal(note))
        except TimeoutError:
            raise posthorn.Reject(await w.signal(note)) from None

    node = posthorn_node([hasty], cached_runs=0)
    run = node.start(hasty, "1")
    node.crash(down_for=10)
    node.advance(61)
    assert events == ["aborted", "undone"]
    run.signal(note, "too slow")
    with rejected("too slow"):
        run.result()
    assert events == ["aborted", "undone"]


def test_workflow_code_cannot_use_a_client(posthorn_node):
    @posthorn.workflow("direct")
    async def direct(w):
        return node.find("direct") if w.id == "blocking" else await node.aio.find("direct")

    node = posthorn_node([direct])
    for id in ("blocking", "async"):
        assert "cannot use a client" in node.start(direct, id).describe().problem


@pytest.mark.parametrize("trouble", ["failure", "timeout"])
def test_a_retry_resumes_a_run_that_failed_inside_a_timeout_and_a_task_group(posthorn_node, trouble):
    calls = []

    async def flaky() -> str:
        calls.append("flaky")
        if calls.count("flaky") == 1:
            await node.aio.sleep(100 if trouble == "timeout" else 0)
            raise posthorn.Reject("failure")
        return "done"

    @posthorn.workflow("grouped")
    async def grouped(w):
        await w.step(calls.append, "first")
        async with asyncio.timeout(60), asyncio.TaskGroup() as group:
            task = group.create_task(w.step(flaky))
            group.create_task(w.sleep(5))
        return task.result()

    node = posthorn_node([grouped])
    run = node.start(grouped, "1")
    with rejected(trouble):
        run.result()
    run.retry()
    assert (run.result(), calls) == ("done", ["first", "flaky", "flaky"])


@pytest.mark.parametrize("is_cancelled", [False, True])
def test_a_run_does_not_cancel_a_child_that_it_has_only_joined(posthorn_node, is_cancelled):
    @posthorn.workflow("shared")
    async def shared(w) -> str:
        await w.sleep(100)
        return "done"

    @posthorn.workflow("joiner")
    async def joiner(w) -> None:
        await w.with_options(timeout=10).child(shared, "1")

    node = posthorn_node([shared, joiner])
    first, second = node.start(shared, "1"), node.start(joiner, "1")
    node.advance(1)
    if is_cancelled:
        second.cancel()
    node.advance(20)
    assert (first.describe().state, second.describe().state) == ("running", "cancelled" if is_cancelled else "failed")
    assert first.result() == "done"


def test_a_run_that_is_its_own_child_says_so_and_can_be_cancelled(posthorn_node, caplog):
    @posthorn.workflow("pages")
    async def pages(w, page: int) -> object:
        return await w.child(pages, w.id, page=page + 1)

    node = posthorn_node([pages])
    run = node.start(pages, "1", page=1)
    node.advance(60)
    assert run.describe().state == "running"
    assert "a run cannot call itself" in caplog.text
    run.cancel()
    node.advance(1)
    assert run.describe().state == "cancelled"
