"""The model test of sagas, through a worker: tests/README.md."""

import logging
import os
from collections import Counter
from types import SimpleNamespace

import pytest

import posthorn
from sagas.diary import Note, check_diary, check_locks
from sagas.history import History
from sagas.ledger import Ledger, Request
from sagas.messages import MessageLedger
from sagas.program import Dice, Program, Statement, generate

KINDS_OF_EVENTS = 30


@pytest.fixture(autouse=True)
def quiet_logs(caplog):
    """Pytest would keep the traceback of each failed attempt."""
    if "SAGA_SEED" not in os.environ or "SAGA_COUNT" in os.environ:
        caplog.set_level(logging.CRITICAL, "posthorn")


def play_histories(usual_count, nodes):
    first = int(os.environ.get("SAGA_SEED", 1))
    count = int(os.environ.get("SAGA_COUNT", 1 if "SAGA_SEED" in os.environ else usual_count))
    seen = Counter()
    for seed in range(first, first + count):
        history = History(seed, nodes)
        if broken := history.play():
            pytest.fail("\n".join([f"SAGA_SEED={seed}", *broken, *history.log]), pytrace=False)
        seen += history.seen
    print(f"{len(seen)} kinds of events: {dict(seen)}")
    assert sum(seen[state] for state in ("completed", "failed", "cancelled", "compensation_failed")) == count
    assert count < 200 or len(seen) == KINDS_OF_EVENTS


def test_generated_sagas_keep_their_promises_on_a_node():
    play_histories(15, nodes=1)


@pytest.mark.parametrize("reconciles", [False, True])
def test_a_step_that_a_reset_repeats_is_undone_although_it_has_not_started_again(posthorn_node, reconciles):
    charges, refunds = [], []

    def charge():
        charges.append(posthorn.attempt().key)
        raise ConnectionError("the reply was lost")

    def refund():
        refunds.append(posthorn.attempt().step_key)

    @posthorn.workflow("order")
    async def order(w) -> None:
        charged = w.with_options(undo=refund, reconciles=reconciles, retry_min=60).step(charge)
        await w.sleep(1)
        await w.sleep(1)
        await charged

    node = posthorn_node([order])
    run = node.start(order, "1")
    node.advance(5)
    node.stop_worker()
    plan = run.plan_reset(4)
    assert [(step.number, step.same_key) for step in plan.repeated] == [(1, True)]
    run.reset(plan)
    run.cancel()
    node.start_worker()
    node.advance(120)
    assert run.describe().state == "cancelled"
    assert len(charges) == 1 and refunds == charges


@pytest.mark.parametrize(
    "seed", [14, 92, 98, 583], ids=["a cancelled lock", "a raced update", "a busy handler", "a loser that fails"]
)
def test_rare_histories_keep_their_promises(seed):
    assert History(seed).play() == []


def test_generated_sagas_keep_their_promises_in_a_cluster():
    play_histories(1, nodes=3)


@pytest.mark.parametrize("nodes", [1, 3])
def test_a_seed_repeats_its_history(nodes):
    first, second = History(7, nodes), History(7, nodes)
    assert first.play() == second.play() == []
    assert first.log == second.log


def interrupts_a_slow_step(seed):
    """Few programs begin with a child that times out in a slow step and then cleans up."""
    first, second = generate(Dice(seed), Dice(seed)).statements[1:3]
    return first.op == "child" and first.time and second.op == "slow_step" and second.cleans_up


# To save time, each search starts at a seed that has found the defect before.
@pytest.mark.parametrize(
    ("defect", "promise", "first"),
    [
        ("cancel_forgotten", "neither undone nor named", 60),
        ("child_not_rerun", "the result of an undone round", 112),
        ("failed_undo_counts", "neither undone nor named", 76),
        ("outcome_lost", "neither undone nor named", 4),
        ("update_unanswered", "an update is never answered", 2),
        ("cleanup_early", "a step went on during the clean-up", 17_975),
        ("reuse_joins", "a start has ignored its policy", 1),
        ("reset_drops_signals", "a signal is lost", 53),
        ("retry_overtaken", "a message has overtaken another", 2),
        ("end_drops_signals", "a signal is lost", 1),
        ("failure_not_undone", "a failure before its undo", 51),
        ("loser_not_undone", "neither kept nor undone", 2),
        ("name_not_remembered", "a name has started a second run", 1),
    ],
)
def test_the_model_finds_a_planted_defect(defect, promise, first):
    seeds = range(first, first + 500)
    if defect == "cleanup_early":
        seeds = filter(interrupts_a_slow_step, range(first, first + 200_000))
    for seed in seeds:
        if any(promise in line for line in History(seed, defect=defect).play()):
            print(f"seed {seed} finds {defect}")
            return
    pytest.fail("no history has found it")


def test_the_ledger_finds_wrong_keys_late_attempts_and_double_or_missing_effects():
    ledger = Ledger(Program([Statement("step", end=1), Statement("actor_call", end=2)]))
    step, call = Request(0, 1), Request(1, 1)
    ledger.on_success(step, step)
    for key in "ab":
        ledger.decide(key, step, True)
    ledger.on_attempt("c", step.undo, "d")
    ledger.on_attempt("c", step)
    ledger.on_bank_entries([call.undo, call, call])
    ledger.check_at_end()
    assert ledger.broken == [
        "a step succeeded without an effect (statement 0, round 1)",
        "an effect happened twice (statement 0, round 1)",
        "an undo has the wrong key of its step (statement 0, round 1)",
        "a key is shared (statement 0, round 1)",
        "a call was undone without its effect (statement 1, round 1)",
        "an effect happened twice (statement 1, round 1)",
        "an attempt started after its compensation (statement 0, round 1)",
    ]


def test_the_ledgers_find_wrong_clean_ups_signals_and_replies():
    ledger, body = Ledger(Program([Statement("step", end=1)])), Request(0, 1)
    ledger.check_cleanup(body, True)
    ledger.on_attempt("a", body.undo)
    ledger.on_cleanup(body)
    ledger.check_cleanup(body, False)
    messages = MessageLedger(ledger.broken)
    messages.on_signal(1, False)
    for reply in ("the run has ended", 7):
        messages.on_reply(1, reply)
    result = SimpleNamespace(body={"number": 1})
    steps = [SimpleNamespace(kind=kind, state="done", result=result) for kind in ("update", "update", "answer")]
    run = SimpleNamespace(steps=steps, unread_signals=[result, result])
    messages.check_signals(run)
    messages.check_updates(run, True)
    assert [line.partition(" (")[0] for line in ledger.broken] == [
        "a cancelled run has not cleaned up",
        "a compensation came before the clean-up",
        "a run has cleaned up without a cancellation",
        "an update got two replies",
        "an update got the wrong reply 7",
        "a signal came twice",
        "a refused start has delivered its signal",
        "an update was read twice",
        "a reply contradicts the history",
        "an answer has not reached its caller",
    ]


def test_the_ledgers_find_lost_notes_held_locks_and_unfinished_work():
    ledger, lock = Ledger(Program([])), Note(0, 1, 1, is_release=False)
    check_diary(ledger, [], [lock])
    check_locks(ledger, Request(0, 1), [lock])
    messages = MessageLedger(ledger.broken)
    result = SimpleNamespace(body={"number": 1})
    steps = [SimpleNamespace(kind=kind, state="done", result=result) for kind in ("signal", "update")]
    run = SimpleNamespace(steps=steps, unread_signals=[])
    messages.check_signals(run)
    messages.check_handlers(run)
    assert [line.partition(" (")[0] for line in ledger.broken] == [
        "a message of a run is lost",
        "a run has ended with a lock",
        "a signal has not reached the code",
        "a run has completed before its handler",
    ]
