"""Delayed sends and starts, and detached children. The shared scenarios have their ordinary uses."""

from datetime import timedelta

import pytest

import posthorn

wake = posthorn.Signal("wake_up")
rename = posthorn.Update("rename_run")


@posthorn.actor("bell")
class Bell:
    def ring(self) -> None:
        posthorn.turn().with_options(delay=5).send("audit", "rung")

    @posthorn.query
    def read(self) -> None:
        pass


@posthorn.workflow("nap")
async def nap(w) -> None:
    await w.signal(wake)


def test_a_delayed_run_shows_its_beginning_and_a_signal_can_be_delayed(posthorn_node):
    node = posthorn_node([nap])
    begins_at = node.now + timedelta(hours=1)
    run = node.with_options(delay=timedelta(hours=1)).start(nap, "1")
    assert abs(run.describe().begins_at - begins_at) < timedelta(seconds=1)
    run.with_options(delay=timedelta(hours=2)).signal(wake)
    node.advance(timedelta(minutes=119))
    assert (run.describe().state, run.describe().begins_at) == ("running", None)
    node.advance(timedelta(minutes=2))
    assert run.describe().state == "completed"


@pytest.mark.parametrize(
    "use",
    [
        lambda client: client.call(Bell.ring, "1"),
        lambda client: client.call(nap, "1"),
        lambda client: client.query(Bell.read, "1"),
        lambda client: client.publish("amq.topic", "key", {}),
        lambda client: client.update_with_start(nap, "1", rename, None),
        lambda client: client.run(nap, "1").cancel(),
    ],
)
def test_a_call_that_cannot_have_a_delay_refuses_it(posthorn_node, use):
    with pytest.raises(TypeError, match="'delay' does not apply"):
        use(posthorn_node([Bell, nap]).with_options(delay=5))


@pytest.mark.parametrize("delay", [-1, timedelta(days=3651), "5"])
def test_an_invalid_delay_is_refused(delay):
    with pytest.raises((TypeError, ValueError), match="invalid"):
        posthorn.AsyncClient().with_options(delay=delay)


async def delayed(w):
    w.with_options(delay=5).send("audit", "rung")
    w.with_options(delay=0).send("audit", "rung")


async def detached(w):
    w.with_options(detached=True).child(nap, "1")
    w.with_options(detached=False).child(nap, "2").cancel()


@pytest.mark.parametrize(("code", "field", "value"), [(delayed, "delay", 5000), (detached, "detached", True)])
def test_a_run_records_the_option_and_replays_a_history_without_it(scripted_run, code, field, value):
    run = scripted_run(code)
    result = run.start()
    assert (result["verdict"], [entry.get(field) for entry in result["entries"][:2]]) == ("done", [value, None])
    without_option = [{name: one for name, one in entry.items() if name != field} for entry in run.history]
    assert scripted_run(code).start(without_option)["verdict"] == "done"


def test_the_failure_of_a_detached_child_need_not_be_read(scripted_run):
    async def code(w):
        w.with_options(detached=True).child(nap, "1")
        await w.sleep(1)

    run = scripted_run(code)
    run.start()
    run.end(1, end="failed", reason="no")
    assert run.end(2)["verdict"] == "done"


@pytest.mark.parametrize(
    ("code", "reason"),
    [
        (lambda w: w.with_options(delay=5).call(Bell.ring, "1"), "`w.call` has no option 'delay'"),
        (lambda w: w.with_options(delay=5).child(nap, "1"), "`w.child` has no option 'delay'"),
        (lambda w: w.with_options(detached=True).send(nap, "1"), "`w.send` has no option 'detached'"),
        (lambda w: w.with_options(detached="no").child(nap, "1"), "'detached' must be True or False"),
    ],
)
def test_a_step_refuses_an_option_that_it_cannot_have(scripted_run, code, reason):
    assert reason in scripted_run(code).start()["reason"]
