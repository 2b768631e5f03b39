"""Heartbeats and limits of steps."""

from datetime import timedelta

import pytest

import posthorn


class Import:
    """A run with one step, which imports a row each second, and records where each attempt began."""

    def __init__(self, posthorn_node, rows, node_options=None, **options):
        @posthorn.workflow("job")
        async def job(w):
            await w.with_options(**options).step(self.work, rows)

        self.starts = []
        self.node = posthorn_node([job], **(node_options or {}))
        self.run = self.node.start(job, "1")

    def work(self, rows):
        attempt = posthorn.attempt()
        self.starts.append(attempt.progress)
        for row in range(attempt.progress or 0, rows):
            self.node.advance(1)
            attempt.heartbeat(row + 1)


def test_heartbeats_keep_an_attempt_alive_and_its_run_shows_the_last(posthorn_node):
    job = Import(posthorn_node, 20, heartbeat_timeout=2)
    job.node.advance(10.5)
    beat = job.run.describe().steps[0].heartbeat
    assert (job.node.now - beat.at, beat.attempt, beat.progress) == (timedelta(seconds=0.5), 1, 10)
    job.run.result()
    assert job.starts == [None]


def test_a_missed_heartbeat_fails_the_attempt_and_the_next_gets_its_progress(posthorn_node):
    class Hanging(Import):
        async def work(self, rows):
            attempt = posthorn.attempt()
            self.starts.append(attempt.progress)
            attempt.heartbeat({"row": rows} if attempt.attempts == 0 else None)
            await self.node.aio.sleep(3600)

    job = Hanging(posthorn_node, 7, heartbeat_timeout=0.5, attempts=3)
    with pytest.raises(posthorn.RejectedError, match="no heartbeat for 500 ms"):
        job.run.result()
    assert job.starts == [None, {"row": 7}, {"row": 7}]


@pytest.mark.parametrize("fault", ["kill_worker", "crash"])
def test_the_progress_outlives_a_fault(posthorn_node, fault):
    job = Import(posthorn_node, 20)
    job.node.advance(10.5)
    getattr(job.node, fault)()
    job.run.result()
    assert job.starts == [None, 10]


def test_the_progress_outlives_the_loss_of_each_node_of_a_cluster(posthorn_node):
    job = Import(posthorn_node, 100, {"nodes": 3})
    for lost in (1, 2, 3):
        job.node.advance(20)
        job.node.crash(lost, down_for=10)
    job.run.result()
    assert min(job.starts[1:]) >= 18


def test_a_heartbeat_ends_a_blocking_function_after_a_cancellation(posthorn_node):
    job = Import(posthorn_node, 1000)
    job.node.advance(3.5)
    job.run.cancel()
    job.node.advance(2)
    described = job.run.describe()
    assert (described.state, described.steps[0].heartbeat.progress) == ("cancelled", 3)


def test_a_new_limit_also_holds_the_calls_that_already_wait_for_a_busy_worker(posthorn_node):
    job = Import(posthorn_node, 10, {"concurrent_steps": 1}, limit="import")
    second = job.node.start("job", "2")
    job.node.advance(1)
    job.node.limits.pause("import")
    job.node.advance(300)
    assert len(job.starts) == 1
    job.node.limits.resume("import")
    second.result()


def test_heartbeats_are_throttled_and_the_last_progress_precedes_the_result(scripted_run):
    async def work():
        for progress in (*range(100), None, "x" * 4096):
            posthorn.attempt().heartbeat(progress)

    run = scripted_run(lambda w: w.step(work))
    run.start()
    *beats, result = run.items(do="step", step=1, previous=run.previous, heartbeatTimeout=0)
    assert [beat["body"] for beat in beats] == [0, 99]
    assert "at most 4096" in result["reason"]
    assert "until all nodes" in run.one(do="step", step=1, previous=run.previous)["reason"]
