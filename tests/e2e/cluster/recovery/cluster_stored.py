"""A store of each released format starts alone, then founds a cluster of three, and is whole through another node."""
import json
import shutil

from behaviours_stage import bodies, got, open_channel, publish
from cluster_harness import cluster
from flow import declare
from harness import equal
from stored import content, each_store, each_store_for_a_cluster


def around(t, name, directory, at=0):
    """Returns three nodes that do not run yet, and the one of them that has the store."""
    group = cluster(t, start=False, label=f"{name}-cluster")
    shutil.move(directory, group[at].data_dir)
    return group, group[at]


def test_an_old_store_starts_alone_and_then_founds_a_cluster(t):
    for name, directory in each_store_for_a_cluster(t):
        group, first = around(t, name, directory)
        first.is_clustered = False
        first.start()
        content.check_definitions(json.loads(first.posthorn("definitions", "export").stdout))
        equal(first.terminate()[0], 0)
        first.is_clustered = True
        group.start()
        content.check(group[2].posthorn, group[2], is_clustered=True)
        equal({each["node"] for each in group[1].api("GET", "queues")}, {first.name}, "the homes of its queues")
        for node in group:
            equal(node.terminate()[0], 0)
            verified = t.posthorn("verify", node.data_dir)
            equal(verified.returncode, 0, verified.stdout + verified.stderr)


def test_an_old_store_founds_a_cluster_of_one_that_others_join(t):
    name, directory = next(each_store(t))
    group, first = around(t, name, directory, at=2)
    first.listed = []
    first.start()
    group.start()
    for node in group:
        equal(node.terminate()[0], 0)
    group.start()
    content.check(group[0].posthorn, group[0], is_clustered=True)


def test_what_a_killed_node_had_in_its_log_is_there_in_the_cluster(t):
    for name, directory in each_store(t, "killed"):
        group, _ = around(t, name, directory)
        group.start()
        content.check_log(group[1])


def test_the_backup_of_a_member_starts_alone_and_founds_a_cluster(t):
    one, two = cluster(t, 2)
    for node in (one, two):
        publish(open_channel(t, one), declare(node.name, node), b"kept", delivery_mode=2)
    copy = cluster(t, 1, start=False, label="copy")[0]
    made = t.posthorn("backup", two.data_dir, copy.data_dir)
    equal(made.returncode, 0, made.stderr)
    for copy.is_clustered in (False, True):
        copy.restart()
        channel = open_channel(t, copy)
        equal([channel.count(node.name)[0] for node in (one, two)], [0, 1])
    equal([bodies(got(channel, node.name)) for node in (one, two)], [[], [b"kept"]])
