"""The store of a member has its replicas: in a backup, after a stop, and when all stores of a group are full."""
from behaviours_stage import bodies, got, open_channel, publish
from cluster_harness import cluster
from disk import QUEUE, drain, fill, is_full, metric, writer_of
from harness import equal, poll, require
from replicas import declare


def alone_with_copy_of(t, member):
    copy = t.node(f"copy-of-{member}", start=False)
    made = t.posthorn("backup", member.data_dir, copy.data_dir)
    equal(made.returncode, 0, made.stderr)
    copy.start()
    return copy


def test_the_copy_of_a_replica_has_all_that_was_confirmed_and_is_an_ordinary_queue(t):
    group = cluster(t)
    leader, follower, _ = group
    declare(group, QUEUE, leader)
    channel = open_channel(t, leader)
    publish(channel, QUEUE, b"first", b"second")
    copy = alone_with_copy_of(t, follower)
    publish(open_channel(t, copy), QUEUE, b"alone")
    equal(bodies(got(open_channel(t, copy), QUEUE)), [b"first", b"second", b"alone"], "the copy of a running follower")
    equal(copy.terminate()[0], 0)
    copy.start()
    equal(got(open_channel(t, copy), QUEUE), [], "what is left in the copy")

    publish(channel, QUEUE, b"third")
    equal(leader.terminate()[0], 0)
    copy = alone_with_copy_of(t, leader)
    equal(bodies(got(open_channel(t, copy), QUEUE)), [b"first", b"second", b"third"], "the copy of a stopped leader")


def test_full_stores_stop_publishers_until_a_consumer_has_made_room(t):
    group = cluster(t, options=["--store-map-size", "32 MiB"])
    node = group[0]
    declare(group, QUEUE, node)
    writer, seen = writer_of(node, 50_000, declared=True), set()
    t.on_exit(writer.stop)
    fill(node, writer)
    goal = len(writer.confirmed) + 2 * writer.window

    def is_empty():
        is_full(node, writer)
        if len(writer.confirmed) >= goal:
            writer.wanted = 0
        return writer.wanted == 0 and not writer.waiting and not writer.confirmed - seen
    drain(node, seen, is_empty, 60)
    for each in group:
        poll(f"{each} has written all, and has room",
             lambda n=each: metric(n, "posthorn_store_replicas_waiting_bytes") == metric(n, "posthorn_disk_alarm") == 0)
        require(metric(each, "posthorn_store_replicas_written_total") > 0, f"messages have reached the tables of {each}")
    for each in group:
        equal(each.terminate()[0], 0)
        verified = t.posthorn("verify", each.data_dir)
        equal(verified.returncode, 0, verified.stdout + verified.stderr)
