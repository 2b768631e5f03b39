"""Executions against a scripted node: entries, replays, changed code, and the diagnosis of mistakes."""

import asyncio
import itertools
import re
import sys
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import partial

import pytest

import posthorn
from scripted_run import BEGUN, line_of, named, words


@dataclass
class Bid:
    cents: int


bid = posthorn.Signal("bid", Bid)
ask = posthorn.Update("ask")
line = partial(line_of, __file__)

SLEPT = [BEGUN, {"e": "started", "step": 1, "kind": "sleep", "within": 5000}]
WOKE = {"e": "ended", "step": 1, "at": 6000, "end": "done"}
CANCELLED = [BEGUN, {"e": "started", "step": 1, "kind": "on_cancel"}, {**WOKE, "reason": "ill"}]


def bug(*_):
    raise KeyError("bug")  # bug


def test_code_that_has_ended_ignores_the_outcomes_that_were_recorded_while_its_sends_waited(scripted_run):
    @scripted_run
    async def run(w):
        w.sleep(1)
        w.send("missing", "note")
        return 7

    run.start()
    assert run.start([*run.history, WOKE])["body"] == 7


def test_a_step_records_its_undo_at_once_and_its_function_runs_only_on_a_task(scripted_run):
    seen = []

    def charge(cents) -> Bid:
        seen.append(posthorn.attempt().key)
        return Bid(cents)

    async def refund():
        seen.append((posthorn.attempt().step_key, posthorn.attempt().step_result))
        return object()

    @scripted_run
    async def run(w):
        return (await w.with_options(attempts=5, undo=lambda: refund()).step(charge, 7)).cents

    assert run.start()["entries"] == [
        {
            "e": "started",
            "step": 1,
            "kind": "function",
            "name": "charge",
            "policy": {"attempts": 5},
            "digest": 1790921346,
            "release": 2212294583,
        },
        {"e": "started", "step": 2, "kind": "on_failure", "name": "charge", "undoes": 1},
    ]
    paid = run.one(do="step", step=1, key="k", previous=run.previous)["body"]
    assert run.one(do="step", step=2, stepKey="k", stepResult=paid, history=run.history)["verdict"] == "done"
    assert seen == ["k", ("k", Bid(7))]
    assert scripted_run(lambda w: None).one(do="step", step=2, history=run.history)["verdict"] == "stopped"
    assert (
        "cannot read the result of function 'charge'"
        in run.one(history=run.history, event={**WOKE, "body": 1}, probe=True)["reason"]
    )
    assert run.end(1, body=paid)["body"] == 7


def test_a_step_finds_its_function_after_later_events_but_a_run_continues_only_from_the_last_grant(scripted_run):
    run = scripted_run(lambda w: asyncio.gather(named(w, "found"), w.sleep(1)))
    previous = run.start()["grant"]
    run.end(2)
    assert run.one(do="step", step=1, previous=previous)["body"] == "found"
    assert run.one(do="step", step=1, previous="other")["t"] == "miss"
    assert run.one(previous=previous, event=run.history[-1])["t"] == "miss"


def test_a_replay_in_pages_gets_the_recorded_values_order_and_times(scripted_run):
    @scripted_run
    async def run(w):
        values = [w.run("flag", lambda: True), w.random(), w.uuid()]
        return [(await w.any(named(w, "a"), named(w, "b"))).result(), w.now().timestamp(), *values]

    run.start()
    body = run.end(5, body="b", at=5000)["body"]
    assert body[:3] == ["b", 5, True]
    pages = ({"history": [entry], "more": entry is not run.history[-1]} for entry in run.history)
    assert run.one(lambda _: next(pages), **next(pages))["body"] == body


def test_a_history_of_several_slices_replays(scripted_run):
    @scripted_run
    async def run(w):
        while True:
            await w.sleep(5)

    history = [BEGUN, *({**entry, "step": step} for step in range(1, 1501) for entry in (SLEPT[1], WOKE))]
    assert [entry["step"] for entry in run.start(history)["entries"]] == [1501]


def test_a_step_or_a_task_may_fail_before_it_is_awaited(scripted_run, caplog):
    @scripted_run
    async def run(w):
        async def nested():
            await w.sleep(1)
            raise posthorn.Reject("nested")

        direct, task = named(w, "a"), asyncio.create_task(nested())
        await w.sleep(2)
        try:
            await direct
        except posthorn.StepRejectedError as error:
            w.report([error.step, str(error)])
        await task

    run.start()
    run.end(1, end="failed", reason="no", rejected=True)
    run.end(3)
    result = run.end(2)
    assert (result["verdict"], result["reason"], result["progress"]) == ("failed", "nested", ["a", "no"])
    assert not caplog.messages


def test_any_withdraws_its_losers_and_a_sleep_keeps_its_deadline(scripted_run):
    @scripted_run
    async def run(w):
        closed, total = w.sleep(0.1), 0
        while await w.any(offer := w.signal(bid), closed) is offer:
            total += offer.result().cents
        return total

    run.start()
    assert words(run.end(2, at=1030, body={"cents": 1})) == ["withdrawn 1", "signal bid", "sleep 70"]
    overdue = run.end(3, at=1200, body={"cents": 2})
    assert (words(overdue), overdue["body"]) == (["withdrawn 4", "signal bid", "withdrawn 5"], 3)


def test_any_leaves_a_step_that_other_code_awaits_and_a_withdrawn_function_cannot_be_awaited(scripted_run):
    @scripted_run
    async def run(w):
        shared, loser = w.sleep(9), named(w, "slow")
        asyncio.gather(shared)
        await w.any(shared, loser, w.sleep(1))
        await loser  # loser

    run.start()
    result = run.end(3)
    assert words(result) == ["withdrawn 2"]
    assert "awaits function 'slow', which `w.any` has withdrawn" in result["reason"]
    assert line("loser") in result["reason"]


def test_an_invalid_signal_is_skipped_and_logged_once_and_the_deadline_stays(scripted_run, caplog):
    run = scripted_run(lambda w: w.signal(bid, timeout=0.1))
    run.start()
    assert words(run.end(1, at=1040, body={"cents": "x"})) == ["signal 60"]
    assert run.end(2, end="timed_out")["verdict"] == "done"
    run.start()
    message, problem = caplog.messages
    assert message.startswith("flow/1: skipped a signal 'bid': invalid signal: cents")
    assert problem.startswith("flow: in the run 'flow/1', its code has skipped the signal 'bid'")


def test_an_invalid_input_fails_a_new_run_and_stops_one_that_has_steps(scripted_run):
    @scripted_run
    async def run(w, count: int):
        await w.sleep(count)

    assert [run.start(history)["verdict"] for history in ([BEGUN], SLEPT)] == ["failed", "stopped"]


def test_changed_code_stops_with_both_sides_and_an_unknown_entry_is_not_skipped(scripted_run):
    changed = scripted_run(lambda w: w.step(bug)).start(SLEPT)  # differs
    assert (changed["verdict"], changed["matched"], changed["entries"]) == ("stopped", 1, [])
    assert "has sleep as step 1, where the code has function 'bug'" in changed["reason"]
    assert line("differs") in changed["reason"]
    assert scripted_run(lambda w: None).start(SLEPT)["ended"]
    assert "unknown entry 'update'" in scripted_run(lambda w: w.sleep(5)).start([*SLEPT, {"e": "update"}])["reason"]


def test_a_withdrawal_may_move_between_two_events_but_must_not_be_missing(scripted_run):
    def release(*order):
        async def code(w):
            actions = {"cancel": w.sleep(1).cancel, "send": lambda: w.send("queue", "note")}
            last = w.sleep(2)
            for name in order:
                actions[name]()
            await last

        return scripted_run(code)

    early, late, never = release("cancel", "send"), release("send", "cancel"), release("send")
    for run in (early, late, never):
        run.start()
    stopped = never.one(history=late.history, probe=True)
    assert (stopped["matched"], stopped["entries"]) == (4, [])
    assert "has the withdrawal of step 1, where the code waits for sleep" in stopped["reason"]
    assert "where the code withdraws sleep" in early.one(history=never.history)["reason"]
    for run, other in ((early, late), (late, early)):
        assert run.one(history=other.history, event={**WOKE, "step": 2})["verdict"] == "done"


def test_code_that_goes_beyond_its_history_misses_the_event_and_a_probe_is_not_kept(scripted_run):
    run = scripted_run(lambda w: asyncio.gather(w.sleep(5), w.sleep(6)))
    assert run.one(history=SLEPT, event=WOKE)["t"] == "miss"
    assert words(run.one(history=SLEPT, probe=True)) == ["sleep 6000"]
    assert run.cache.runs == 0


def test_version_is_0_for_an_old_run_and_the_newest_known_one_after_a_rollback(scripted_run):
    def at(newest):
        return scripted_run(lambda w: w.report([w.version("mail", newest), w.version("mail", newest)]) or w.sleep(5))

    assert at(2).start(SLEPT)["progress"] == [0, 0]
    history = at(2).history_after()
    assert at(3).start(history)["progress"] == [2, 2]
    assert at(1).start(history)["progress"] == [1, 1]


async def guarded(w):
    if w.version("mail", 1) >= 1:
        await named(w, "mail")
    w.report(w.uuid())
    await w.sleep(5)


async def reordered(w):
    await w.sleep(5)
    await named(w, "mail")


async def unguarded(w):
    await named(w, "mail")
    await w.sleep(5)


def test_a_rollback_passes_added_steps_that_have_ended_and_keeps_their_numbers(scripted_run):
    @scripted_run
    async def run(w):
        w.report([w.uuid(), w.version("mail", 1), w.version("other", 1)])
        await w.sleep(5)
        await w.sleep(6)

    history = scripted_run(guarded).history_after(2)
    assert run.start(history)["progress"] == [history[4]["body"], 1, 0]
    assert run.end(4)["entries"][0]["step"] == 5


@pytest.mark.parametrize(
    ("newer", "ended", "older", "reason"),
    [
        (guarded, [], lambda w: w.sleep(5), "has version 'mail' as step 1, where the code has sleep"),
        (guarded, [2, 4], lambda w: named(w, "letter"), "where the code has function 'letter'"),
        (guarded, [2, 4], reordered, "function 'mail' as step 2, where the code would repeat it"),
        (unguarded, [1], lambda w: w.sleep(5), "function 'mail' as step 1, where the code has sleep"),
    ],
)
def test_a_rollback_stops_where_it_is_not_safe(scripted_run, newer, ended, older, reason):
    assert reason in scripted_run(older).start(scripted_run(newer).history_after(*ended))["reason"]


def test_steps_carry_only_the_options_that_they_were_given(scripted_run):
    @scripted_run
    async def run(w):
        w.with_options(attempts=2, timeout=5).with_options(limit_key="acme", total_timeout=60).activity("card", "Pay")
        w.activity("card", "Pay")
        w.with_options(heartbeat_timeout=timedelta(seconds=2), limit="scanner", attempts=None).step(partial(bug))
        w.with_options(timeout=0).call("queue", "job")

    assert [(entry.get("policy"), entry.get("within")) for entry in run.start()["entries"]] == [
        ({"attempts": 2, "timeout": 5000, "limitKey": "acme"}, 60_000),
        (None, None),
        ({"heartbeatTimeout": 2000, "limit": "scanner"}, None),
        (None, 1),
    ]


def test_a_second_answer_or_a_bug_in_the_handler_of_an_update_stops_the_run(scripted_run):
    async def twice(w):
        request = await w.update(ask)
        request.reply(None)
        request.refuse("no")  # twice

    for mark, code in {"twice": twice, "bug": lambda w: w.on_update(ask, bug) or w.sleep(1)}.items():
        run = scripted_run(code)
        run.start()
        result = run.end(1)
        assert result["verdict"] == "stopped"
        assert line(mark) in result["reason"]


@pytest.mark.parametrize(("waits", "entries"), [(True, ["send ill"]), (False, [])])
def test_a_cancellation_ignores_the_steps_that_were_not_recorded_before_it(scripted_run, waits, entries):
    @scripted_run
    async def run(w):
        w.on_cancel(lambda reason: w.send(reason, "note"))
        if waits:
            await w.with_options(name=w.uuid().hex, undo=bug).step(bug)

    result = run.start(CANCELLED)
    assert (result["verdict"], words(result)) == ("done", entries)


@pytest.mark.parametrize(
    ("reason", "handler"),
    [
        ("uses `w.on_cancel`", lambda w, _: w.on_cancel(print)),
        ("uses `w.continue_as_new`", lambda w, _: w.continue_as_new()),
        ("raised an exception", bug),
        ("awaits sleep, which the cancellation has withdrawn", lambda _, old: old),
    ],
)
def test_a_mistake_in_clean_up_code_stops_the_run(scripted_run, reason, handler):
    @scripted_run
    async def run(w):
        w.on_cancel(lambda _: handler(w, old))
        await (old := w.sleep(1))

    result = run.start(CANCELLED)
    assert result["verdict"] == "stopped"
    assert reason in result["reason"]


def test_an_exception_stops_the_run_and_keeps_the_compensations_before_it(scripted_run):
    result = scripted_run(lambda w: w.on_failure(print) or bug()).start()
    assert (result["verdict"], result["ended"], words(result)) == ("stopped", True, ["on_failure print"])
    assert "matched" not in result
    assert line("bug") in result["reason"]


def test_a_wait_that_no_step_can_end_stops_the_run_and_names_its_line(scripted_run, caplog):
    @scripted_run
    async def run(w):
        w.on_cancel(print)
        await w.sleep(1)
        await asyncio.Event().wait()  # stalls

    run.start()
    assert run.end(2)["reason"].endswith(f"could wake it\n    at {line('stalls')}")
    assert line("stalls") in caplog.text


def test_a_step_that_starts_between_two_events_stops_the_run_at_the_next_one(scripted_run):
    leaked = []
    run = scripted_run(lambda w: leaked.append(w) or w.sleep(1))
    run.start()
    with pytest.raises(RuntimeError, match="from another thread"):
        leaked[0].sleep(2)  # late
    result = run.end(1)
    assert (result["verdict"], result["matched"]) == ("stopped", 2)
    assert line("late") in result["reason"]


def test_a_step_inside_a_step_stops_the_run(scripted_run):
    def blocking(w):
        w.sleep(1)  # blocking

    async def awaiting(w):
        await w.sleep(1)  # awaiting

    for function in (blocking, awaiting):
        run = scripted_run(lambda w, function=function: w.step(function, w))
        run.start()
        result = run.one(do="step", step=1, previous=run.previous)
        assert (result["verdict"], result["started"]) == ("stopped", True)
        assert line(function.__name__) in result["reason"]


@pytest.mark.parametrize(
    ("reason", "code"),
    [
        ("result", lambda w: object()),
        ("SystemExit", lambda w: sys.exit(1)),
        ("accepts at most", lambda w: w.send("queue", "big", "x" * 200_000)),
        ("accepts at most", lambda w: w.report("x" * 200_000)),
        ("`w.run` uses `w`", lambda w: w.run("outer", w.uuid)),
        ("KeyError", lambda w: w.run("faulty", bug)),
        ("no option 'retries'", lambda w: w.with_options(retries=1)),
        ("no option 'limit_key'", lambda w: w.with_options(limit_key="a").call("queue", "job")),
        ("has no name", lambda w: w.step(lambda: 1)),
        ("is not a function", lambda w: w.step("name", bug)),
        ("undo of a step cannot be called", lambda w: w.with_options(undo=lambda paid: 1).step(bug)),
        ("must be a posthorn.message", lambda w: w.with_options(undo=bug).call("queue", "job")),
        ("needs one or more steps", lambda w: w.any(asyncio.Future())),
        ("does not accept the update 'later'", lambda w: w.on_update(posthorn.Update("later"), bug)),
        ("does not accept the signal 'late'", lambda w: w.signal(posthorn.Signal("late"))),
        ("is not a posthorn.Signal", lambda w: w.signal(ask)),
        ("has no time zone", lambda w: w.sleep_until(datetime(2030, 1, 1))),
        ("invalid duration", lambda w: w.sleep(datetime(2030, 1, 1, tzinfo=UTC))),
        ("invalid attribute name 'a b'", lambda w: w.set_attributes(**{"a b": ""})),
        ("the attribute 'name' has 202 bytes", lambda w: w.set_attributes(name="ä" * 101)),
        ("works only in the function of a step", lambda w: posthorn.attempt()),
    ],
)
def test_other_mistakes_stop_the_run_with_a_line(scripted_run, reason, code):
    result = scripted_run(code).start()
    assert (result["verdict"], result["entries"]) == ("stopped", [])
    assert reason in result["reason"]
    assert re.search(r"(test_replay|scripted_run)\.py:\d+", result["reason"])


@pytest.mark.parametrize("check_replay", [True, False])
def test_the_replay_check_finds_a_clock(scripted_run, check_replay):
    clock = itertools.count()
    result = scripted_run(lambda w: w.send("queue", "time", next(clock)), check_replay=check_replay).start()
    assert "not deterministic" in result["reason"] if check_replay else result["verdict"] == "done"


@pytest.mark.parametrize("limit", [{"cached_runs": 2}, {"cached_bytes": 25_000}])
def test_the_cache_evicts_the_least_recently_used_runs(scripted_run, limit):
    run = scripted_run(lambda w: w.sleep(1), **limit)
    grants = {id: run.one(actor=f"flow/{id}", history=[{**BEGUN, "body": "x" * 10_000}])["grant"] for id in "abc"}
    answers = [run.one(actor=f"flow/{id}", previous=grant, event=WOKE)["t"] for id, grant in grants.items()]
    assert (answers, run.cache.runs, run.cache.size) == (["miss", "result", "result"], 0, 0)


def test_the_logger_is_silent_in_replays(scripted_run, caplog):
    async def code(w):
        for number in (1, 2):
            w.logger.warning("round %d", number)
            await w.sleep(1)

    run = scripted_run(code, cached_runs=0)
    run.start()
    run.one(history=run.history, event=WOKE, actor="flow/5%")
    assert caplog.messages == ["flow/1: round 1", "flow/5%: round 2"]
    assert (caplog.records[0].run, caplog.records[0].funcName) == ("flow/1", "code")


def test_a_workflow_without_its_context_is_refused():
    async def code(first: Bid) -> None: ...

    with pytest.raises(TypeError, match="first parameter is its context"):
        posthorn.workflow("careless")(code)


@pytest.mark.parametrize("hint", [int, object])
def test_a_missing_await_is_named(posthorn_node, hint):
    @posthorn.workflow("careless")
    async def careless(w) -> hint:
        return w.sleep(1)

    with pytest.raises(posthorn.CallTimeoutError, match="is `await` missing"):
        posthorn_node([careless]).call(careless, "1")


def test_a_step_advances_its_run_unless_another_is_open_and_a_finished_run_leaves_the_cache(scripted_run, monkeypatch):
    async def flow(w):
        await asyncio.gather(named(w, "a"), named(w, "b"))
        return [await named(w, "c")]

    monkeypatch.setattr("posthorn._workflows.tasks.step_task._ADVANCE_MILLISECONDS_MAX", sys.maxsize)
    run = scripted_run(flow, check_replay=False)
    attempt = partial(run.one, do="step", mayAdvance=True)
    run.start()
    first = attempt(step=1, previous=run.previous)
    assert (first["body"], first.get("advanced")) == ("a", None)
    run.end(1)
    second = attempt(step=2, previous=run.previous)
    assert (second["advanced"]["body"], words(second)) == ("b", ["function c"])
    assert run.one(previous=run.previous)["t"] == "miss"
    third = attempt(step=3, previous=second["grant"])
    assert (third["advanced"]["body"], third["verdict"], third["body"]) == ("c", "done", ["c"])
    assert (run.cache.runs, run.cache.size) == (0, 0)


def test_the_node_drops_an_execution_by_its_grant(scripted_run):
    run = scripted_run(lambda w: named(w, "a"))
    run.start()
    run.drop("other")
    assert run.cache.runs == 1
    run.drop(run.previous)
    assert run.cache.runs == 0
