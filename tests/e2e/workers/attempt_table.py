"""One table of failures for all carriers of attempts, in each language: docs/services/activities.md. Each test is a column.

A row has a script of the words in attempt_scripts.py, and the ledger that the bank must have after it. `call a after=1` is an
attempt with the first idempotency key, whose `attempts` is 1. A call has one attempt unless its row says otherwise, so a
loss that used one up would fail the run. cluster_attempt_table.py has the rows that need three nodes.
"""
import attempt_carriers as columns
from attempt_scripts import check_column, row
from harness import context

CONNECTED = "activity amqp step"
# The threads of a node have no connection, so they are lost with their process.
LOSS = f"threads: kill_process, {CONNECTED}: cut_connection, {CONNECTED}: sees_stop, {CONNECTED}: throws"
# The `attempts` that a step sees includes the lost ones. That of an activity counts only failures.
REPEAT = "threads activity amqp: call a, step: call a after=1"
# These activities take no `undo`, and their `on_failure` always runs.
WITHOUT_UNDO = "typescript_activity python_activity"

ROWS = (
    row("crash",
        "start, attempt, crashes, attempt, charge, returns, completed",
        f"call a, {REPEAT}, charge a"),
    # The C++ activity has three slots, and leaves one of them to other calls.
    row("hang",
        "start, attempt, attempt, typescript python amqp step: attempt, failed, healthy_run_completes",
        "call a, call a after=1, typescript python amqp step: call a after=2", attempts=3, timeout=1500),
    row("lost reply, with the process",
        "start, attempt, charge, kill_process, attempt, charge, returns, completed",
        f"call a, charge a, {REPEAT}, charge a"),
    # Workers in TypeScript and Python keep the result, and send it after the reconnect.
    row("lost reply, with the connection",
        "start, attempt, charge, returns_into_a_cut, cpp amqp: attempt, cpp amqp: returns, completed",
        "call a, charge a, cpp_activity amqp: call a, cpp_step: call a after=1", only=CONNECTED),
    row("rejection after a loss runs the undo",
        f"start, attempt, charge, {LOSS}, attempt, rejects, activity step: no_undo_within_stop_time, undo, failed_by_rejection",
        f"call a, charge a, {REPEAT}, undo", attempts=3, undo=True),
    row("rejection after a loss keeps the key",
        f"start, attempt, charge, {LOSS}, attempt, rejects, failed_by_rejection, retry, attempt, returns, completed",
        f"call a, charge a, {REPEAT}, call a", attempts=3),
    row("first rejection skips the undo",
        f"start, attempt, rejects, {WITHOUT_UNDO}: undo, failed_by_rejection, outcome_known",
        f"call a, {WITHOUT_UNDO}: undo", attempts=3, undo=True),
    row("first rejection changes the key",
        "start, attempt, rejects, failed_by_rejection, retry, attempt, charge, returns, completed",
        "call a, call b, charge b", attempts=3),
    row("timeout",
        "start, attempt, sees_stop, throws, attempt, charge, returns, completed",
        "call a, call a after=1, charge a", attempts=2, timeout=2000),
    row("timeout of the last attempt",
        "start, attempt, sees_stop, no_undo_yet, charge, throws, undo, failed, outcome_known",
        "call a, charge a, undo", timeout=1500, undo=True),
    row("missed heartbeat",
        "start, attempt, heartbeat, attempt, charge, returns, completed, sees_stop, throws",
        "call a, call a after=1 from=half, charge a", attempts=2, heartbeat=2000),
    row("cancel",
        "start, attempt, cancel, sees_stop, no_undo_yet, charge, throws, undo, cancelled, outcome_known",
        "call a, charge a, undo", attempts=3, undo=True),
    row("success after a cancel",
        "start, attempt, cancel, sees_stop, charge, returns, undo, cancelled, outcome_known",
        "call a, charge a, undo", attempts=3, undo=True),
    # Threads have certainly ended with their process. An AMQP consumer has no stop time: it must stop when its connection ends.
    row("cancel after a loss",
        f"start, attempt, charge, {LOSS}, attempt, cancel, sees_stop, throws, activity step: no_undo_within_stop_time, undo, cancelled,"
        f"threads: outcome_known, {CONNECTED}: outcome_unknown",
        f"call a, charge a, {REPEAT}, undo", attempts=3, undo=True),
    # This row is the last, because it leaves the worker without a valid token.
    row("expiry of a token",
        f"use_short_tokens, threads: caller_expires, {CONNECTED}: start, attempt, threads: caller_expires, {CONNECTED}: two_tokens_expire,"
        "charge, returns, completed",
        "call a, charge a"),
)


def test_threads(t: context) -> None:
    check_column(t, columns.THREADS, ROWS)


def test_cpp_activity(t: context) -> None:
    check_column(t, columns.CPP_ACTIVITY, ROWS)


def test_typescript_activity(t: context) -> None:
    check_column(t, columns.TYPESCRIPT_ACTIVITY, ROWS)


def test_python_activity(t: context) -> None:
    check_column(t, columns.PYTHON_ACTIVITY, ROWS)


def test_amqp_consumer(t: context) -> None:
    check_column(t, columns.AMQP, ROWS)


def test_cpp_step(t: context) -> None:
    check_column(t, columns.CPP_STEP, ROWS)


def test_typescript_step(t: context) -> None:
    check_column(t, columns.TYPESCRIPT_STEP, ROWS)


def test_python_step(t: context) -> None:
    check_column(t, columns.PYTHON_STEP, ROWS)
