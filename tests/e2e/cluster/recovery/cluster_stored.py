"""A store of each released format starts alone, then founds a cluster of three, and is whole through another node.

The stored cluster of 0.5.0 opens whole. That of 0.4.0 has to go through 0.5.0.
"""
import json
import pathlib
import re
import shutil

from behaviours_stage import bodies, got, open_channel, publish
from cluster_harness import cluster
from flow import declare
from harness import equal, require
from older_release import upgrade
from replicas import wait_replicated
from stored import cluster_content, content, each_store, each_store_for_a_cluster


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
        wait_replicated(first, *content.QUEUES)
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
    wait_replicated(first, *content.QUEUES)
    for node in group:
        equal(node.terminate()[0], 0)
    group.start()
    content.check(group[0].posthorn, group[0], queues=content.MARKED_QUEUES)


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


def stored_cluster(t, number):
    """Returns the members of cluster-NUMBER.tar.gz, with new addresses. They do not run yet."""
    name, directory = next(each_store(t, "cluster", number))
    group = cluster(t, start=False, label=f"{name}-members")
    for node in group:
        shutil.move(pathlib.Path(directory, node.name), node.data_dir)
    return group


def require_refusal(node, others):
    def files():
        return {path: path.read_bytes() for path in pathlib.Path(node.data_dir).rglob("*") if path.is_file()}

    before = files()
    require(node.spawn().process.wait(30) != 0, f"{node} exits with 0")
    named = re.search(r"members that are older than 0\.5\.0 \((.*?)\)", node.log())
    require(named, node.log())
    equal(sorted(named[1].split(", ")), [f"'{name}'" for name in others])
    after = files()
    equal([path.name for path, data in before.items() if after.get(path) != data], [], "changed files")


def test_the_stored_cluster_of_0_5_0_opens_whole(t):
    group = stored_cluster(t, "25")
    group.start()
    cluster_content.check(t, group)


def test_a_member_of_a_cluster_before_0_5_0_refuses_to_start_and_changes_nothing(t):
    require_refusal(stored_cluster(t, "24")[1], ["mq1", "mq3"])


def test_a_cluster_before_0_5_0_upgrades_through_it(t, older):
    group = stored_cluster(t, "24")
    require_refusal(group[0], ["mq2", "mq3"])
    older.found(group)
    for node in group:
        upgrade(t, group, node)
    cluster_content.check(t, group)
