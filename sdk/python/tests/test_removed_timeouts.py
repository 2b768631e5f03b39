"""Open waits whose timeout a deploy has removed."""

from typing import Any

import pytest

import posthorn
from posthorn import WorkflowContext
from scripted_run import words

WAITS = {
    "signal consent": lambda w, **options: w.signal(consent, **options),
    "signal amount": lambda w, **options: w.signal(amount, **options),
    "update counterbid": lambda w, **options: w.update(counterbid, **options),
}
consent, amount, counterbid = (
    posthorn.Signal("consent"),
    posthorn.Signal("amount", int),
    posthorn.Update("counterbid", int),
)
pytestmark = pytest.mark.parametrize("wait", WAITS)


def payout(wait: str, **options: Any) -> Any:
    async def code(w: WorkflowContext) -> None:
        w.report(bool(await WAITS[wait](w, **options)))
        await w.sleep(1)

    return code


def test_the_wait_goes_on_after_the_recorded_timeout(wait: str, scripted_run: Any) -> None:
    run = scripted_run(payout(wait))
    run.start(scripted_run(payout(wait, timeout=5)).history_after())
    result = run.end(1, end="timed_out", at=6000, since=6000)
    assert words(result) == [wait] and "due" not in result["entries"][0] and "progress" not in result
    assert run.start()["verdict"] == "waiting"
    assert run.end(2, body=7, at=7000, since=7000)["progress"] is True


def test_a_run_that_has_gone_on_from_the_timeout_stops(wait: str, scripted_run: Any) -> None:
    old = scripted_run(payout(wait, timeout=5))
    old.start()
    assert old.end(1, end="timed_out")["progress"] is False
    result = scripted_run(payout(wait)).start(old.history)
    assert result["verdict"] == "stopped"
    assert "gone on after a timeout" in result["reason"] and __file__ in result["reason"]
