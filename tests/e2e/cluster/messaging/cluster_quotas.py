"""Quotas count over all nodes of a cluster. quotas.py has those of a node alone."""
from cluster_care import command, formed, wait_for
from harness import equal, require
from quotas import COST, FULL, KEPT, MIB, add_vhost, fill_until_blocked, publisher, seconds_for, used
from replicas import QUORUM, wait_whole


def test_bytes_count_once_wherever_they_are_and_after_a_failover(t):
    mq1, mq2, mq3 = group = formed(t)
    add_vhost(mq1, "team", bytes=102400)
    equal(fill_until_blocked(publisher(mq1, "team", **QUORUM), 10240 - COST, 10), (10, None))
    wait_whole(group)
    wait_for("all nodes count the leader's messages", lambda: [used(node) for node in group], [used(mq1)] * 3)
    before = used(mq1)
    require(102400 <= before < 103000, f"three replicas count once, with their properties: {before}")
    channel = publisher(mq2, "team", **QUORUM)
    equal(fill_until_blocked(channel, 1, 1), (0, FULL))
    command(mq1, "drain")
    mq1.kill()
    wait_for("the next leader counts them", lambda: min(used(mq2), used(mq3)) in range(before, before + 300), True)
    mq3.connect(vhost="team").channel().call("queue.purge", queue="q")
    channel.confirm()


def test_room_is_kept_on_the_node_that_has_the_queue(t):
    mq1, mq2 = formed(t, 2, options=["--store-map-size", "96 MiB"])
    add_vhost(mq1, "team", bytes=12 * MIB)
    team = publisher(mq1, "team")
    publisher(mq1, "/")
    equal(fill_until_blocked(publisher(mq2, "/"), MIB // 8, 1000)[1], KEPT)
    equal(fill_until_blocked(team, MIB // 8 - COST, 96), (96, None))


def test_a_rate_is_one_for_all_nodes(t):
    group = formed(t)
    add_vhost(group[0], "team", rate=1000)
    took = seconds_for([(publisher(node, "team"), 1000) for node in group])
    t.note(f"3,000 publishes at three nodes took {took:.2f} s at 1,000 a second")
    require(took > 1.6, f"each node by itself would take a second, and they took {took:.2f} s")
