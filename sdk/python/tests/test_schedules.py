"""Virtual time begins at midnight UTC on 1 January 2030."""

from datetime import UTC, datetime, timedelta
from typing import Any
from zoneinfo import ZoneInfo

import pytest

import posthorn

MINUTE = timedelta(minutes=1)
ring = posthorn.Signal("ring", dict[str, str])


@posthorn.actor("diary")
class Diary:
    times: list[Any] = []

    def note(self, at: Any) -> None:
        self.times.append(at)


@posthorn.workflow("job")
async def job(w, at: datetime, minutes: int) -> None:
    w.send(Diary.note, "a", at=at.isoformat())
    await w.sleep(minutes * MINUTE)


@posthorn.workflow("sleeper")
async def sleeper(w) -> str:
    return (await w.signal(ring))["at"]


@pytest.fixture
def node(posthorn_node):
    return posthorn_node([Diary, job, sleeper])


def schedule(node, minutes=1, cron="@hourly", **options):
    return node.schedules.set("s", cron=cron, workflow=job, input={"minutes": minutes}, time_field="at", **options)


def hours(node):
    return [datetime.fromisoformat(at).hour for at in node.state(Diary, "a").times]


def test_the_input_gets_the_local_time_and_the_run_id_has_utc(node):
    schedule(node, cron="0 9 L * *", time_zone=ZoneInfo("Asia/Kolkata"))
    node.advance(timedelta(days=60))
    assert node.state(Diary, "a").times == ["2030-01-31T09:00:00+05:30", "2030-02-28T09:00:00+05:30"]
    [status] = node.schedules.list()
    assert (status.recent[0].to, status.recent[0].outcome) == ("job/s-20300228T033000Z", "completed")
    assert (status.next_times[0], status.grace) == (datetime(2030, 3, 31, 3, 30, tzinfo=UTC), MINUTE)


@pytest.mark.parametrize(
    ("overlap", "missed", "expected", "outcomes"),
    [
        ("skip", "latest", [1, 4], "skipped running skipped completed"),
        ("allow", "latest", [1, 2, 3, 4, 5], "running running completed completed completed"),
        ("queue", "latest", [1, 3], "missed running missed completed"),
        ("queue", "all", [1, 2], "running completed"),
        ("cancel", "latest", [1, 2, 3, 4, 5], "running failed failed failed failed"),
    ],
)
def test_slow_runs_follow_the_policies(node, overlap, missed, expected, outcomes):
    schedule(node, 140, overlap=overlap, missed=missed)
    node.advance(330 * MINUTE)
    assert hours(node) == expected
    assert [one.outcome for one in node.schedules.get("s").recent] == outcomes.split()


@pytest.mark.parametrize(
    ("missed", "grace", "expected"),
    [("latest", 1, [3, 4]), ("all", 1, [1, 2, 3, 4]), ("skip", 1, [4]), ("skip", 120, [2, 3, 4])],
)
def test_the_times_of_an_outage_follow_the_policy(node, missed, grace, expected):
    schedule(node, missed=missed, grace=grace * MINUTE)
    node.crash(down_for=210 * MINUTE)
    node.advance(270 * MINUTE)
    assert hours(node) == expected
    assert node.schedules.get("s").missed_count == 4 - len(expected)


def test_a_schedule_is_paused_run_changed_deleted_and_created_again(node):
    schedules, keyed = node.schedules, node.with_options(key="k").schedules
    schedule(node, missed="all")
    schedules.pause("s")
    assert schedule(node, missed="all").paused
    assert keyed.run_now("s") == keyed.run_now("s")
    schedules.run_now("s")
    node.advance(150 * MINUTE)
    schedules.resume("s")
    node.advance(60 * MINUTE)
    schedule(node, missed="all", cron="15 3,5,6 * * *")
    node.advance(120 * MINUTE)
    schedules.delete("s")
    schedules.delete("s")
    with pytest.raises(posthorn.NotFoundError):
        schedules.run_now("s")
    assert schedules.list() == []
    node.advance(120 * MINUTE)
    assert schedule(node, missed="all").fired == 0
    keyed.run_now("s")
    node.advance(60 * MINUTE)
    assert hours(node) == [0, 0, 3, 5, 7, 8]


def test_a_signal_reaches_its_run_and_is_a_problem_once_the_run_has_ended(node):
    run = node.start(sleeper, "a")
    node.schedules.set("s", cron="@hourly", to=run.name, type=ring, time_field="at")
    node.advance(90 * MINUTE)
    assert (run.result(), node.problems()) == ("2030-01-01T01:00:00+00:00", [])
    node.advance(60 * MINUTE)
    assert "the run has ended" in node.schedules.get("s").problem
    assert [one.kind for one in node.problems()] == ["schedule_failing"]
    node.schedules.delete("s")
    assert node.problems() == []


def test_the_numbers_of_a_typed_message_arrive_unchanged(node):
    numbers = [0.1, 19.99, 0.30000000000000004, 1e21, 5e-324, 1 - 2**53]
    node.schedules.set("s", cron="@hourly", to="diary/a", input=posthorn.message(Diary.note, at=numbers))
    node.crash()
    node.advance(90 * MINUTE)
    assert node.state(Diary, "a").times == [numbers]
