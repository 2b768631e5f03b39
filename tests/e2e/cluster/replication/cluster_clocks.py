"""The wall clock of one member is wrong, and no replicated message expires early: docs/reference/clocks.md."""
import contextlib

from clocks import HOUR, clocks
from cluster_harness import cluster
from cluster_standby import content, metric, numbers, send
from harness import equal, poll
from replicas import QUORUM, WITHIN, declare, lead_from, transfer, wait_whole

LIMITED = {"orders": {**QUORUM, "x-message-ttl": HOUR},
           "stream": {"x-queue-type": "stream", "x-max-age": "1h", "x-stream-max-segment-size-bytes": 100}}


def with_wrong_follower(t):
    """Returns a cluster whose first node leads, and the clocks of its second node."""
    group = cluster(t, 3, start=False)
    group[1].environment = {}
    moved = clocks(t, group[1])
    group.start()
    for name, arguments in LIMITED.items():
        declare(group, name, group[0], arguments)
    return group, moved


def send_to_both(node, bodies):
    for name in LIMITED:
        send(node, name, bodies)
    poll("the followers have all entries", lambda: all(
        one["lag"] == 0 for each in node.api("GET", "cluster")["groups"] for one in each["replicas"]), WITHIN)


def skews(node):
    return [(each["path"], each["reason"]) for each in node.api("GET", "problems") if each["code"] == "clock_skew"]


def check_under_each_leader(group, leaders, expected):
    for leader in leaders:
        for name in LIMITED:
            lead_from(group, name, leader)
            equal(content(leader, name), expected, f"{name} while {leader} leads")


def test_a_follower_whose_clock_is_set_forward_for_a_while_expires_nothing(t):
    group, moved = with_wrong_follower(t)
    mq1, mq2, _ = group
    moved.change(by=2 * HOUR)
    poll("the follower has noticed", lambda: "the wall clock was set forward" in mq2.log(), WITHIN)
    send_to_both(mq1, numbers(20))
    poll("the skew is a problem", lambda: skews(mq1) == [("mq2", "its wall clock is 7200 s ahead of this node's")], WITHIN)
    equal(round(metric(mq1, 'posthorn_cluster_clock_skew_seconds{member="mq2"}') / 3600), 2)
    moved.change(by=-2 * HOUR)
    poll("the problem is over", lambda: not skews(mq1), WITHIN)
    check_under_each_leader(group, (mq2, mq1), numbers(20))


def test_a_member_that_starts_with_a_wrong_clock_takes_the_time_of_the_others(t):
    group, moved = with_wrong_follower(t)
    mq1, mq2, _ = group
    expected = []
    for change in (2 * HOUR, -6 * HOUR):
        send_to_both(mq1, numbers(10, len(expected)))
        equal(mq2.terminate()[0], 0)
        moved.change(by=change)
        mq2.start()
        wait_whole(group)
        send_to_both(mq1, numbers(10, len(expected) + 10))
        lead_from(group, "orders", mq2)
        lead_from(group, "stream", mq2)
        send_to_both(mq2, numbers(10, len(expected) + 20))
        expected = numbers(len(expected) + 30)
        check_under_each_leader(group, (mq2, mq1), expected)


def test_a_new_member_leaves_out_the_time_in_which_the_cluster_was_stopped(t):
    group = cluster(t, 3, start=False)
    mq1 = group[0]
    mq1.environment = {}
    moved = clocks(t, mq1)
    group.environment = mq1.environment
    for each in group:
        each.environment = mq1.environment
    group.start()
    declare(group, "stream", mq1, LIMITED["stream"])
    send(mq1, "stream", numbers(20))
    moved.change(sleep=HOUR // 2)
    for each in group:
        equal(each.terminate()[0], 0)
    moved.change(by=720 * HOUR)
    group.start()
    wait_whole(group)
    equal(content(mq1, "stream"), numbers(20), "after the start with a wrong clock")

    mq4 = group.add()
    group.start()
    mq1.api("POST", "queues/quorum/%2F/stream/replicas/add", {"node": mq4.name}, 204)

    def leads():
        with contextlib.suppress(AssertionError):  # The new replica may still be catching up.
            transfer("stream", mq4)
        return mq4.api("GET", "queues/%2F/stream").get("leader") == mq4.name
    poll("the new member leads", leads, WITHIN, 0.2)
    equal(content(mq4, "stream"), numbers(20), "under the new member")
    moved.change(sleep=HOUR // 2 + 60_000)
    poll("an hour of running ends the first messages", lambda: mq4.api("GET", "queues/%2F/stream")["messages"] < 10, WITHIN)


def test_a_message_expires_under_a_leader_whose_clock_is_behind(t):
    group, moved = with_wrong_follower(t)
    mq1, mq2, _ = group
    moved.change(by=-2 * HOUR)
    poll("the follower has noticed", lambda: "the wall clock was set back" in mq2.log(), WITHIN)
    declare(group, "brief", mq1, {**QUORUM, "x-message-ttl": 1000})
    send(mq1, "brief", numbers(5))
    lead_from(group, "brief", mq2)
    channel = mq2.connect().channel()
    poll("the messages have expired", lambda: channel.count("brief")[0] == 0, WITHIN)
