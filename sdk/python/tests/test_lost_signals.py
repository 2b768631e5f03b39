"""A signal that a run's release cannot read, or reads only in part, is a listed problem."""

from dataclasses import dataclass
from typing import Any, Literal

import pytest

import posthorn


@dataclass
class Narrow:
    how: Literal["card"]


@dataclass
class Wide:
    how: Literal["card", "cash"]


@dataclass
class Tipped:
    how: Literal["card"]
    tip: int


def release(hint: Any) -> Any:
    pay, change = posthorn.Signal("pay", hint), posthorn.Update("change", hint)

    @posthorn.workflow("order", signals=[pay], updates=[change])
    async def order(w: posthorn.WorkflowContext) -> str:
        w.on_update(change, lambda _: None)
        while (payment := await w.signal(pay, timeout=3600)) is None:
            pass
        return str(payment.how)

    return order


def send(run: Any, value: object) -> None:
    run.signal(posthorn.Signal.remote("pay", type(value)), value)


def reasons_in(node: Any) -> list[str]:
    """Leaves out the dead letters, which the skipped signals have become."""
    assert {problem.kind for problem in node.problems()} <= {"unread_signal", "dead_letters"}
    return [problem.reason for problem in node.problems() if problem.kind == "unread_signal"]


def test_a_signal_that_only_the_new_release_can_read_is_listed_by_both(posthorn_node: Any) -> None:
    old, new = release(Narrow), release(Wide)
    node = posthorn_node([old])
    run = node.start(old, "1")
    node.deploy([new], keep_old=True)
    send(run, Wide("cash"))
    node.advance(1)
    assert len(node.dead_letters("order")) == 1
    (reason,) = reasons_in(node)
    assert "'order/1', its code has skipped the signal 'pay': invalid signal: how: expected 'card'" in reason

    report = posthorn.check_runs([new], node)
    assert report.passed and "order/1 has a warning: earlier code has skipped the signal 'pay'" in str(report)
    assert not posthorn.check_runs([old], node).warnings

    node.deploy([new])
    node.advance(4000)
    (reason,) = reasons_in(node)
    assert "'order/1', earlier code has skipped the signal 'pay', which this code can read" in reason
    send(run, Wide("cash"))
    assert run.result() == "cash"


def test_a_reset_gives_a_skipped_signal_to_the_current_release(posthorn_node: Any) -> None:
    old = release(Narrow)
    node = posthorn_node([old])
    run = node.start(old, "1")
    node.deploy([release(Wide)], keep_old=True)
    send(run, Wide("cash"))
    run.reset(run.plan_reset(next(step.number for step in run.describe().steps if step.kind == "signal")))
    assert run.result() == "cash"


@pytest.mark.parametrize("message", ["signal 'pay'", "update 'change'"])
def test_a_field_that_the_release_lacks_is_listed_for_the_first_run(posthorn_node: Any, message: str) -> None:
    order = release(Narrow)
    node = posthorn_node([order])
    for id in "12":
        run = node.start(order, id)
        if message.startswith("signal"):
            send(run, Tipped("card", 5))
        else:
            run.update(posthorn.Update.remote("change", Tipped), Tipped("card", 5))
    (problem,) = node.problems()
    assert f"'order/1', its code has taken the {message} without the field 'tip'" in problem.reason


def test_a_model_may_ignore_fields_on_purpose_or_read_them_by_an_alias(posthorn_node: Any) -> None:
    pydantic = pytest.importorskip("pydantic", minversion="2")
    tolerant = pydantic.create_model("Tolerant", how=(str, ...), __config__=pydantic.ConfigDict(extra="ignore"))
    alias = pydantic.Field(validation_alias=pydantic.AliasChoices("bonus", "tip"))
    for hint in (tolerant, pydantic.create_model("Renamed", how=(str, ...), bonus=(int, alias))):
        order = release(hint)
        node = posthorn_node([order])
        run = node.start(order, "1")
        send(run, Tipped("card", 5))
        assert (run.result(), node.problems()) == ("card", [])


def test_senders_cannot_fill_the_list_of_problems(posthorn_node: Any, caplog: pytest.LogCaptureFixture) -> None:
    order = release(Narrow)
    node = posthorn_node([order])
    for id in range(12):
        run = node.start(order, str(id))
        send(run, Wide("cash"))
        send(run, Wide("cash"))
    reasons = reasons_in(node)
    assert (len(reasons), sum("lists no further such runs" in reason for reason in reasons)) == (8, 1)
    assert sum("skipped a signal 'pay'" in message for message in caplog.messages) == 24
