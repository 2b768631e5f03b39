"""Topics follow their mailboxes: into a cluster, through backups and a recovery, and over full disks."""
import json
import os

from cluster_backup import backup_command, found_with, wait_replicated
from cluster_groups import shown
from cluster_harness import cluster
from cluster_recover import contents, names, recoveries, wait_all_reported, wait_in_step, wait_online, wait_standing
from disk import mount
from harness import equal, poll, require
from kafka_raw import DEADLINE
from kafka_stage import stage, three_nodes
from kafka_storage import LARGE, SHORT_SEGMENTS, SMALL, delete_before, fill, history, require_new_epoch, restored, segment_files, verified
from replicas import wait_whole

SIZES = [LARGE, SMALL] * 5


def test_the_topics_of_a_standalone_node_get_replicas(t):
    s = three_nodes(t, start=False)
    first = s.node
    first.is_clustered = False
    first.start()
    log = history(s, s.topic(configs=SHORT_SEGMENTS)).produce(SIZES)
    s.commit("readers", log.topic, 7)
    first.kill()
    first.is_clustered = True
    first.spawn()
    poll("the node waits", lambda: "the node waits for its cluster" in first.log(), DEADLINE)
    s.cluster.start()
    poll("the partition has three replicas", lambda: len(shown(first, f"{log.topic}-0").get("online", [])) == 3, DEADLINE)
    wait_whole(s.cluster)
    log.produce(SIZES)
    first.kill()
    log.produce([SMALL]).check()
    equal(s.committed("readers", log.topic), 7)
    equal(len({each.leader_epoch for each in s.batches(log.topic)}), 1, "leader epochs")


def test_backups_of_a_cluster_and_of_a_member_restore_topics(t):
    """[kafka 20]"""
    s = three_nodes(t)
    topic = s.topic(partitions=3, configs=SHORT_SEGMENTS)
    logs = [history(s, topic, partition).produce(SIZES) for partition in range(3)]
    s.commit("readers", topic, 7)
    wait_whole(s.cluster)
    single = history(s, s.topic(factor=1)).produce(SIZES * 4)
    wait_in_step(s.node)
    directory, archive, of_member = (os.path.join(t.directory, name) for name in ("all", "all.posthorn", "member"))
    with logs[0].producing():
        for command in (backup_command(s.node, directory), backup_command(s.node, archive), ["backup", s.node.data_dir, of_member]):
            done = t.posthorn(*command)
            equal(done.returncode, 0, done.stderr)
    s.cluster.stop()
    equal(sorted(os.listdir(directory)), ["backup.txt", "data.mdb", "partitions", "restored"])
    require(not os.path.exists(archive + ".parts"), "the parts of the archive remain")
    verified(t, directory)
    new = three_nodes(t, start=False, label="new")
    found_with(t, directory, new.cluster)
    for copy, expected in ((restored(t, archive, "alone"), [*logs, single]), (restored(t, of_member, "one"), logs), (new, [*logs, single])):
        for log in expected:
            require_new_epoch(copy, log, len(SIZES) if log is logs[0] else None)
        equal(copy.committed("readers", topic), 7)


def test_a_topic_is_recovered_from_one_replica(t):
    settings = {"POSTHORN_CLUSTER_GROUPS_PER_NODE": "1", "POSTHORN_CLUSTER_SPREAD": "false"}
    s = stage(t, cluster(t, 5, ["--password-hash", "sha256"], settings, listeners=["kafka"]))
    log = history(s, s.topic("orders", configs=SHORT_SEGMENTS))
    groups = [f"readers{number}" for number in range(16)]
    for group in groups:
        s.commit(group, "orders", 7)
    wait_online(s.node, "orders-0")
    wait_replicated(s.cluster)
    survivor = s.leader("orders")
    lost = [each for each in s.nodes if each.name in shown(s.node, "orders-0")["members"] and each is not survivor]
    log.produce(SIZES)
    for each in lost:
        each.kill()
    wait_standing(survivor, "orders-0")
    done = survivor.posthorn("--json", "cluster", "recover", "orders", "--from", survivor.name)
    equal((done.returncode, json.loads(done.stdout)), (0, {"recovered": ["orders-0"]}), done.stderr)
    require_new_epoch(s, log)
    require(any(each.stat().st_nlink == 2 for each in segment_files(survivor.data_dir)), "no file is linked")

    def recover_coordinators():
        standing = recoveries(survivor)["standing"]
        for node in {each["survivors"][0] for each in standing}:
            survivor.posthorn("cluster", "recover", "amq.groups", "--from", node)
        return not standing
    poll("all coordinators have leaders", recover_coordinators, DEADLINE, 0.5)
    equal({s.committed(group, "orders") for group in groups}, {7})
    s.cluster.start()
    wait_all_reported(survivor)
    require("orders-0.recovered" not in names(survivor), "records that the survivor had are kept again")
    poll("the old files are removed", lambda: len({each.parent for each in segment_files(survivor.data_dir)}) == 1, DEADLINE)
    log.produce(SIZES).check()
    survivor.terminate()
    verified(t, survivor.data_dir)


def test_records_that_only_a_returning_node_has_are_kept(t):
    settings = {"POSTHORN_CLUSTER_GROUPS_PER_NODE": "1", "POSTHORN_CLUSTER_SPREAD": "false"}
    s = stage(t, cluster(t, 5, ["--password-hash", "sha256"], settings, listeners=["kafka"]))
    s.produce(s.topic("orders", configs=SHORT_SEGMENTS), [b"0"])
    wait_online(s.node, "orders-0")
    wait_replicated(s.cluster)
    leader = s.leader("orders")
    survivor, follower = [each for each in s.nodes if each.name in shown(s.node, "orders-0")["members"] and each is not leader]
    s.produce("orders", [b"1"])
    wait_in_step(leader)
    survivor.terminate()
    missed = [letter * 3000 for letter in "abcde"]
    for value in missed:
        s.produce("orders", [value.encode()])
    leader.kill()
    follower.kill()
    survivor.start()
    wait_standing(survivor, "orders-0")
    done = survivor.posthorn("cluster", "recover", "orders", "--from", survivor.name)
    require(done.returncode == 0 and "PARTITION.recovered" in done.stdout, done.stdout + done.stderr)
    equal(s.produce("orders", [b"new"]), 2)

    follower.start()
    poll("the records are kept", lambda: "orders-0.recovered" in names(survivor), DEADLINE)
    leader.start()
    wait_all_reported(survivor)
    kept = [value for name in names(survivor) if name.startswith("orders-0.recovered") for value in contents(survivor, name)]
    # A record is kept again if the node that had it did not know that it was committed.
    require(list(dict.fromkeys(kept)) in (missed, ["1", *missed]), [each[0] for each in kept])
    equal(s.values("orders"), [b"0", b"1", b"new"])


def test_replicas_with_full_disks_reject_producers_and_recover(t):
    """[kafka 21]"""
    s = three_nodes(t, "--store-disk-free-min", "0", start=False)
    for each in s.nodes:
        mount(t, each, "tmpfs", 80)
    s.cluster.start()
    log = history(s, s.topic(configs={"segment.bytes": 1 << 20}))
    fill(log)
    log.check()
    delete_before(s.at_leader(log.topic), log.topic, start := max(log.values))
    for size in SIZES:  # Each replica frees its space after the commit, and until then the error is retriable.
        poll("the replicas have space again", lambda size=size: log.offer(size) == 0, DEADLINE)
    log.check(start=start)
