"""Schedules in a cluster, through kills, a backup and an upgrade: docs/services/schedules.md."""
import collections
import time

from clocks import HOUR, clocks
from cluster_backup import back_up, found_with
from cluster_harness import cluster
from cluster_shards import NO_SPREAD
from harness import equal, poll, require
from older_release import upgrade
from replicas import WITHIN, wait_whole
from schedules import DIARY, EACH_SECOND, NOTES, RARE
from service_api import request
from typescript_sdk import worker


def violations(times, count):
    """The diary must have `count` consecutive seconds, each of them once."""
    seen, wanted = collections.Counter(times), collections.Counter(range(min(times), min(times) + count))
    return [f"{at} is missing" for at in wanted - seen] + [f"{at} is too many" for at in seen - wanted]


def diary(node, name):
    status, times = request(node.http_port, f"/actors/diary/{name}/times?wait=1", {})
    return times if status == 200 else []


def wait_fired(node):
    before = len(poll("the diary replies", lambda: diary(node, "messages"), WITHIN, 0.1))
    poll("the schedule fires again", lambda: len(diary(node, "messages")) > before, WITHIN, 0.1)


def check_each_time_once(node, name):
    status = node.api("POST", f"schedules/{name}/pause")
    times = poll("all firings have arrived", lambda: len(seen := diary(node, name)) >= status["fired"] and seen, WITHIN, 0.1)
    equal((violations(times, status["fired"]), max(times) * 1000), ([], status["recent"][0]["time"]), name)
    poll("all outcomes are known", lambda: node.api("GET", f"schedules/{name}")["running"] == 0, WITHIN, 0.1)
    return len(times)


def test_the_check_finds_lost_and_repeated_times(_):
    equal([violations(times, 3) for times in ([2, 1, 3], [1, 3], [1, 2, 2, 3])], [[], ["2 is missing"], ["2 is too many"]])


def test_each_time_fires_once_through_kills(t):
    """A round kills the leader of the schedules, and every other one kills all nodes. `--rounds 100` is the long form."""
    group = cluster(t, options=NO_SPREAD)
    worker(t, group, DIARY)
    group[0].api("PUT", "schedules/messages", NOTES, 201)
    group[1].api("PUT", "schedules/runs", {**EACH_SECOND, "workflow": "job"}, 201)
    wait_whole(group)
    for at in range(t.rounds(2)):
        wait_fired(group[0])
        name = poll("the schedules have a leader", lambda: group[0].api("GET", "actors/shards?name=posthorn.schedule")[0]["leader"], WITHIN)
        leader, *others = sorted(group, key=lambda each, name=name: each.name != name)
        leader.kill()
        if at % 2 == 0:
            wait_fired(others[0])
            leader.start()
        else:
            for each in others:
                each.kill()
            group.start()
        wait_whole(group)
    wait_fired(group[2])
    t.note(f"{check_each_time_once(group[2], 'messages')} messages and {check_each_time_once(group[2], 'runs')} runs")


def test_a_leader_with_a_wrong_clock_fires_by_the_date_of_the_majority(t):
    odd, other, _ = group = cluster(t, options=NO_SPREAD, start=False)
    odd.environment = {}
    moved = clocks(t, odd)
    group.start()
    worker(t, other, DIARY)
    other.api("PUT", "schedules/messages", NOTES, 201)

    def check_as_leader():
        wait_whole(group)
        order = {"group": other.api("GET", "actors/shards?name=posthorn.schedule")[0]["id"], "to": odd.name}
        poll("the node leads the schedules", lambda: request(odd.http_port, "/api/cluster/transfer", order)[0] == 204, WITHIN, 0.1)
        wait_fired(other)
        wait_fired(other)
        require(other.api("GET", "schedules/messages")["recent"][0]["at"] < time.time() * 1000 + HOUR, "a time has fired early")

    moved.change(by=24 * HOUR)
    check_as_leader()
    odd.kill()
    odd.start()
    check_as_leader()
    moved.change(by=-48 * HOUR)
    check_as_leader()
    check_each_time_once(other, "messages")


def test_a_schedule_goes_on_after_all_clocks_were_ahead(t):
    one, two = group = cluster(t, 2, start=False)
    one.environment = two.environment = {}
    moved = clocks(t, one)
    group.start()
    worker(t, group, DIARY)
    one.api("PUT", "schedules/messages", {**NOTES, "missed": "latest", "grace": 1000}, 201)
    for change, is_ahead in ((2 * HOUR, True), (-2 * HOUR, False)):
        wait_fired(one)
        moved.change(by=change)
        poll("the schedule fires by the new date", lambda is_ahead=is_ahead: any(
            (last > time.time() + 3600) == is_ahead for last in diary(one, "messages")[-1:]), WITHIN, 0.1)


def test_a_schedule_moves_from_one_node_to_a_cluster_and_through_a_backup(t):
    one, two = group = cluster(t, 2, start=False)
    one.is_clustered = False
    one.start()
    worker(t, one, DIARY)
    one.api("PUT", "schedules/messages", NOTES, 201)
    one.kill()
    one.is_clustered = True
    group.start()
    wait_fired(two)
    backup = back_up(t, two)["path"]
    group.stop()
    new = cluster(t, 2, start=False, label="new")
    found_with(t, backup, new)
    worker(t, new, DIARY)
    new[1].api("POST", "activate", None, 204)
    wait_fired(new[1])
    check_each_time_once(new[1], "messages")


def test_an_upgrade_keeps_an_imported_schedule(t, older):
    one, _, three = group = cluster(t, down_after=2, start=False)
    older.start_mixed(group, three)
    file = {"posthorn_schedules": [{"name": "a", **RARE}]}
    poll("the import succeeds", lambda: request(one.http_port, "/api/definitions", file)[0] == 204, WITHIN, 0.1)
    upgrade(t, group, three)
    poll("the schedule has times", lambda: request(three.http_port, "/api/schedules/a")[1].get("next_times"), WITHIN, 0.1)
