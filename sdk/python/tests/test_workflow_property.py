"""For generated workflows, restarts, outages and deploys do not change what happens.

The long form: POSTHORN_TEST_EXAMPLES=1000 POSTHORN_TEST_SEED=2 pytest tests/test_workflow_property.py
"""

import os
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest

pytest.importorskip("hypothesis")

import hypothesis
from hypothesis import strategies as st

import posthorn
from generated_runs import (
    LAST_MINUTE,
    MINUTES,
    WITH_ANY_DEADLINES,
    WITH_FIRST_DEADLINES,
    Case,
    Operation,
    Play,
    Schema,
    cases,
    charged,
    workflow_of,
)
from posthorn._workflows.replay.execution import Execution
from posthorn._workflows.replay.notes import Notes
from posthorn._workflows.steps.step import Sleep
from posthorn.testing import TestNode

EXAMPLES = int(os.environ.get("POSTHORN_TEST_EXAMPLES", "10"))
SEED = int(os.environ.get("POSTHORN_TEST_SEED", "1"))
ALL_MINUTES = range(1, LAST_MINUTE + 1)
SCHEMAS = [
    Schema(further=(("currency", str),)),
    Schema(further=(("currency", str, "EUR"),)),
    Schema(cents=("cents", int, 9)),
    Schema(cents=("cents", str)),
    Schema(cents=("cents", int | str)),
    Schema(discount=("discount", int)),
    Schema(discount=("discount", int, 5)),
    Schema(discount=("rebate", int, 0)),
]


def holds(check: Callable[..., None], *strategies: Any, is_planted: bool = False) -> None:
    """The search for a planted defect goes on until it finds one, and does not shrink that."""
    phases = [hypothesis.Phase.generate, *([] if is_planted else [hypothesis.Phase.shrink])]
    settings = hypothesis.settings(
        max_examples=500 if is_planted else EXAMPLES,
        phases=phases,
        deadline=None,
        database=None,
        report_multiple_bugs=False,
        suppress_health_check=list(hypothesis.HealthCheck),
    )

    def example(arguments: tuple[Any, ...]) -> None:
        check(*arguments)

    hypothesis.seed(SEED)(settings(hypothesis.given(st.tuples(*strategies))(example)))()


def result_of(case: Case, before_minute: Callable[[Play, int], object] | None = None, **options: Any) -> list[Any]:
    with TestNode([workflow_of(case)], check_replay=False, **options) as node:
        play = Play(node, case)
        for minute in ALL_MINUTES:
            if before_minute:
                before_minute(play, minute)
            play.send_signals(minute)
        if before_minute:
            before_minute(play, LAST_MINUTE + 1)
        result = play.result()
        assert result is not None, play.run.describe().problem
        assert ["same reference", False] not in result
        return result


def check_restarts(case: Case, faults: dict[int, str], cached_runs: int) -> None:
    def inject(play: Play, minute: int) -> None:
        if minute in faults:
            play.advance_to(minute)
            getattr(play.node, faults[minute])()

    assert result_of(case, inject, cached_runs=cached_runs) == result_of(case)


def check_outage(case: Case, first: int, length: int, cached_runs: int) -> None:
    def inject(play: Play, minute: int) -> None:
        if minute == first:
            play.node.stop_worker()
        elif minute == min(first + length, LAST_MINUTE + 1):
            play.advance_to(minute - 0.1)
            play.node.start_worker()

    assert result_of(case, inject, cached_runs=cached_runs) == result_of(case)


def changed(case: Case, change: Schema | tuple[str, int]) -> Case:
    if isinstance(change, Schema):
        return replace(case, schema=change)
    operations = list(case.operations)
    index = change[1] % len(operations)
    if change[0] == "insert":
        operations.insert(index, Operation("charge", 9))
    elif change[0] == "remove":
        del operations[index]
    else:
        numbers = (1, 0) if change[0] == "swap" else (5, 6)
        operations = [one._replace(number=numbers[one.number]) if one.name == "charge" else one for one in operations]
    return replace(case, operations=operations)


def check_deploy(case: Case, minute: int, change: Schema | tuple[str, int]) -> None:
    newer = workflow_of(changed(case, change))
    charged.clear()
    with TestNode([workflow_of(case)], check_replay=False) as node:
        play = Play(node, case)
        for earlier in range(1, minute + 1):
            play.send_signals(earlier)
        past, report = play.run.progress() or [], posthorn.check_runs([newer], node)
        node.deploy([newer])
        result = play.result()
        # The check cannot see a later step that repeats a changed one, but it warns of the change.
        is_warned = result is None and "other data" in str(report) and "swapped" in str(play.run.describe().problem)
        assert is_warned or report.passed == (result is not None), str(report)
        for number in "01":
            counts = (references_of(one).count(number) for one in (case, changed(case, change)))
            assert charged.count(number) <= max(counts)
        if result is not None and isinstance(change, Schema):
            assert result[: len(past)] == past
        elif result is not None:
            assert facts_of(result)[: len(facts_of(past))] == facts_of(past)


def references_of(case: Case) -> list[str]:
    return [str(one.number) for one in case.operations if one.name == "charge"]


def facts_of(log: list[Any]) -> list[Any]:
    """An operation that finds its deadline over has no step, so the code may add or remove it."""
    return [entry[1:] for entry in log if entry[0] != "deadline" and entry[1] is not None]


FAULTS = st.dictionaries(MINUTES, st.sampled_from(["kill_worker", "crash", "restart"]), max_size=3)
CACHES = st.sampled_from([0, 10])
STEP_CHANGES = st.tuples(st.sampled_from(["cents", "swap", "insert", "remove"]), st.integers(0, 4))
PROPERTIES: dict[str, tuple[Any, ...]] = {
    "restarts": (check_restarts, cases(WITH_ANY_DEADLINES), FAULTS, CACHES),
    "outage": (check_outage, cases(WITH_FIRST_DEADLINES), MINUTES, MINUTES, CACHES),
    "schema": (check_deploy, cases(WITH_ANY_DEADLINES), MINUTES, st.sampled_from(SCHEMAS)),
    "steps": (check_deploy, cases(["charge", "first", "collect_and_charge"]), MINUTES, STEP_CHANGES),
}


def test_evictions_and_restarts_do_not_change_the_result() -> None:
    holds(*PROPERTIES["restarts"])


def test_an_absent_worker_does_not_change_the_result_if_the_deadlines_were_set_before() -> None:
    holds(*PROPERTIES["outage"])


@pytest.mark.parametrize("change", ["schema", "steps"])
def test_after_a_change_a_run_has_the_same_past_or_stops_as_the_check_has_said(change: str) -> None:
    holds(*PROPERTIES[change])


# Each example starts a node, so the search for a planted defect draws only from the part that can show it.
LAST = st.just(LAST_MINUTE)
TWO_CHARGES = Case([Operation("charge", 0), Operation("collect"), Operation("charge", 1)], (2, 2), [])
SEARCHES: dict[str, tuple[Any, ...]] = {
    "restarts": (check_restarts, cases(["collect_and_charge"]), FAULTS, st.just(0)),
    "outage": (check_outage, cases(["collect_and_charge"]), st.just(1), LAST, CACHES),
    "schema": (check_deploy, cases(["collect"]), LAST, st.just(SCHEMAS[-1])),
    "steps": (check_deploy, st.just(TWO_CHARGES), st.just(1), st.just(("swap", 0))),
}


def end_at_once(sleep: Sleep) -> None:
    if sleep.is_withdrawn and not sleep.done() and sleep.execution.now >= (sleep.due_at or 0):
        sleep.on_event(sleep.start)


@pytest.mark.parametrize(
    ("name", "owner", "method", "defect"),
    [
        ("restarts", Notes, "for_result", lambda *_: []),
        ("outage", Sleep, "end_if_overdue", end_at_once),
        ("schema", Execution, "overrule", lambda *_, **__: None),
        ("steps", Execution, "compare_digests", lambda *_: None),
    ],
)
def test_each_property_catches_a_planted_defect(
    monkeypatch: pytest.MonkeyPatch, name: str, owner: type, method: str, defect: object
) -> None:
    monkeypatch.setattr(owner, method, defect)
    with pytest.raises(AssertionError):
        holds(*SEARCHES[name], is_planted=True)
