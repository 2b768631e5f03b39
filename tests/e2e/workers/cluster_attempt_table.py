"""The rows of attempt_table.py that need three nodes. Each test is a column."""
import attempt_carriers as columns
from attempt_scripts import check_column, row
from harness import context

WORKERS = "activity step"
FAILOVER = (f"start, attempt, charge, kill_leader, {WORKERS}: sees_stop, {WORKERS}: throws, threads {WORKERS}: attempt,"
            f"threads {WORKERS}: returns, amqp: any_attempt_returns, completed")
LEDGER = f"call a, charge a, threads {WORKERS}: call a"

ROWS = (
    row("failover", f"{WORKERS} amqp: connect_to_leader, {FAILOVER}", LEDGER),
    row("failover, with the worker at another node", f"connect_to_follower, {FAILOVER}", LEDGER, only=f"{WORKERS} amqp"),
)


def test_threads(t: context) -> None:
    check_column(t, columns.THREADS, ROWS, node_count=3)


def test_cpp_activity(t: context) -> None:
    check_column(t, columns.CPP_ACTIVITY, ROWS, node_count=3)


def test_typescript_activity(t: context) -> None:
    check_column(t, columns.TYPESCRIPT_ACTIVITY, ROWS, node_count=3)


def test_python_activity(t: context) -> None:
    check_column(t, columns.PYTHON_ACTIVITY, ROWS, node_count=3)


def test_amqp_consumer(t: context) -> None:
    check_column(t, columns.AMQP, ROWS, node_count=3)


def test_cpp_step(t: context) -> None:
    check_column(t, columns.CPP_STEP, ROWS, node_count=3)


def test_cpp_step_on_threads(t: context) -> None:
    check_column(t, columns.STEP_ON_THREADS, ROWS, node_count=3)


def test_typescript_step(t: context) -> None:
    check_column(t, columns.TYPESCRIPT_STEP, ROWS, node_count=3)


def test_python_step(t: context) -> None:
    check_column(t, columns.PYTHON_STEP, ROWS, node_count=3)
