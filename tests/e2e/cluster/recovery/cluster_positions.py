"""A partition and a stream return shorter or empty. No stored position skips a new message, or repeats a surviving one."""
import os
import shutil
import time

from cluster_backup import found_with, wait_replicated
from cluster_commands import says
from cluster_groups import shown
from cluster_harness import cluster
from cluster_offsets import read
from cluster_recover import recoveries, wait_in_step, wait_online, wait_standing
from cluster_standby import add_standbys, promote, start_following, wait_followed
from harness import equal, poll
from kafka_stage import one_node, stage, three_nodes
from link_federation import federated_exchange
from link_stage import FAST_LOGINS, STREAM, WITHIN, eventually, numbers, posthorn_site, site, two_sites

SOURCES = ("orders-0", "log")


def let_seconds_begin(count):
    """Positions are dated in whole seconds, and a test is faster than any operator."""
    due = int(time.time()) + count + 0.1
    poll("the clock advances", lambda: time.time() > due, WITHIN, 0.05)


class readers:
    """Another broker has a shovel from the topic `orders` and one from the stream `log`."""

    def __init__(self, t, s):
        self.t, self.s, self.far = t, s, posthorn_site(t, "copies")
        for name in SOURCES:
            self.far.declare(name)

    def source(self):
        return site(self.t, self.s.running()[0])

    def create(self):
        self.s.topic("orders")
        self.source().declare("log", STREAM)
        return self

    def write(self, *limits):
        self.s.produce("orders", numbers(*limits))
        self.source().publish("log", numbers(*limits))

    def point_at(self, uri):
        for name in SOURCES:
            self.far.shovel(name, src_uri=uri, src_queue=name, dest_queue=name, src_predeclared=True,
                            src_consumer_args={"x-stream-offset": "first"})

    def copy(self, *limits):
        """Writes messages while the shovels cannot log in, and then requires that they forward exactly those."""
        self.write(*limits)
        self.point_at(self.source().uri())
        for name in SOURCES:
            self.far.expect(name, numbers(*limits))
        self.point_at(self.source().uri(login="nobody:wrong@"))
        for name in SOURCES:
            self.far.wait_problem(name, "ACCESS_REFUSED")

    def commit(self):
        self.s.commit("ahead", "orders", 10)
        self.s.commit("behind", "orders", 3)
        let_seconds_begin(1)

    def check(self, surviving):
        """The shovels, the group `ahead` and a consumer of the stream had read ten messages."""
        self.copy(100, 120)
        equal(list(read(self.s.running()[0], 10, b"119").values()), numbers(100, 120), "the stream after offset 9")
        equal([self.s.committed(group, "orders") for group in ("ahead", "behind")], [surviving, min(surviving, 3)])
        eventually("the lag", lambda: self.s.api("GET", "consumer-groups/%2F/ahead")["lag"], 20)
        self.s.commit("ahead", "orders", 12)
        equal(self.s.committed("ahead", "orders"), 12, "a later commit")
        self.copy(120, 122)


def back_up(t, node):
    says(t.posthorn("backup", node.data_dir, os.path.join(t.directory, "backup")), 0)


def wipe(node):
    node.stop()
    shutil.rmtree(node.data_dir)


def restore(t, node):
    wipe(node)
    says(t.posthorn("restore", os.path.join(t.directory, "backup"), node.data_dir), 0)
    node.start()


def test_a_node_is_restored_twice(t):
    r = readers(t, one_node(t)).create()
    r.source().declare("fed")
    r.source().channel.bind("fed", "orders", **{"x-stream-offset": "first"})
    r.copy(5)
    r.commit()
    back_up(t, r.s.node)
    r.copy(5, 10)
    for _ in range(2):
        let_seconds_begin(1)
        restore(t, r.s.node)
        r.check(surviving=5)
        r.source().expect("fed", numbers(5) + numbers(100, 122))


def test_a_cluster_is_restored(t):
    r = readers(t, stage(t, cluster(t, 1, FAST_LOGINS, listeners=["kafka"]))).create()
    r.copy(5)
    r.commit()
    says(r.s.node.posthorn("backup", "--cluster", backup := os.path.join(t.directory, "backup")), 0)
    r.copy(5, 10)
    r.s.cluster.stop()
    r.s = stage(t, cluster(t, 1, FAST_LOGINS, listeners=["kafka"], start=False, label="new"))
    found_with(t, backup, r.s.cluster)
    r.check(surviving=5)


def test_a_standby_is_promoted(t):
    r = readers(t, stage(t, cluster(t, 1, FAST_LOGINS, listeners=["kafka"]))).create()
    r.copy(5)
    r.commit()
    standby, = add_standbys(r.s.cluster)
    start_following(standby)
    wait_followed(r.s.node, standby)
    standby.terminate()
    r.copy(5, 10)
    r.s.node.kill()
    standby.start(WITHIN)
    promote(standby, "--force")
    r.check(surviving=5)


def recover_lagging_replica(t, victim, other):
    settings = {"POSTHORN_CLUSTER_GROUPS_PER_NODE": "1", "POSTHORN_CLUSTER_SPREAD": "false"}
    s = stage(t, cluster(t, 5, FAST_LOGINS, settings, listeners=["kafka"]))
    r = readers(t, s).create()
    r.commit()
    for name in SOURCES:
        wait_online(s.node, name)
    wait_replicated(s.cluster)
    members = {name: [each for each in s.nodes if each.name in shown(s.node, name)["members"]] for name in SOURCES}
    *lost, survivor = sorted(members[victim], key=lambda node: node in members[other])
    unavailable = [name for name in SOURCES if all(each in members[name] for each in lost)]
    r.copy(5)
    wait_in_step(s.node)
    survivor.terminate()
    r.copy(5, 10)
    for each in lost:
        each.kill()
    survivor.start(WITHIN)
    for name in unavailable:
        wait_standing(survivor, name)
        says(survivor.posthorn("cluster", "recover", name, "--from", survivor.name), 0)

    def recover_coordinators():
        standing = recoveries(survivor)["standing"]
        for node in {each["survivors"][0] for each in standing}:
            survivor.posthorn("cluster", "recover", "amq.groups", "--from", node)
        return not standing
    poll("all coordinators have leaders", recover_coordinators, WITHIN, 0.5)
    r.check(surviving=5 if "orders-0" in unavailable else 10)


def test_a_lagging_partition_is_recovered(t):
    recover_lagging_replica(t, "orders-0", "log")


def test_a_lagging_stream_is_recovered(t):
    recover_lagging_replica(t, "log", "orders-0")


def with_one_replica(t):
    """Returns readers that have ten messages, and the only node that stores those. A feed began at offset 8."""
    r = readers(t, three_nodes(t))
    owner = r.s.leader(r.s.topic("orders", factor=1))
    site(t, owner).declare("log", {**STREAM, "x-initial-cluster-size": 1, "x-queue-leader-locator": "client-local"})
    other = site(t, next(each for each in r.s.nodes if each is not owner))
    other.declare("fed", {"x-queue-type": "quorum"})
    other.channel.bind("fed", "orders", **{"x-stream-offset": 8})
    r.copy(10)
    other.wait_ready("fed", 2)
    r.commit()
    eventually("groups that lack replicas", lambda: [each for each in other.api("GET", "cluster")["groups"]
                                                     if any(one["lag"] != 0 for one in each["replicas"])], [])
    return r, owner


def test_a_disk_is_replaced(t):
    r, owner = with_one_replica(t)
    owner.wipe()
    owner.start(WITHIN)
    r.check(surviving=0)
    r.source().expect("fed", numbers(8, 10) + numbers(100, 122))


def test_a_node_is_forgotten(t):
    r, owner = with_one_replica(t)
    owner.kill()
    asked = r.s.running()[0]
    asked.wait_down(owner)
    says(asked.posthorn("cluster", "forget", owner.name, "--force"), 0)
    eventually("the stream is deleted", lambda: r.source().names("queues", "log"), [])
    r.source().declare("log", STREAM)
    r.copy(100, 120)
    equal(r.s.committed("ahead", "orders"), 0)
    r.source().expect("fed", numbers(8, 10) + numbers(100, 120))


def test_the_disk_of_a_standalone_node_is_replaced(t):
    """The new store gives out the same mailbox ids."""
    r = readers(t, one_node(t)).create()
    r.copy(10)
    wipe(r.s.node)
    let_seconds_begin(2)
    r.s.node.start()
    r.create().copy(100, 120)


def test_both_are_deleted_and_created_again(t):
    r = readers(t, one_node(t)).create()
    r.copy(10)
    r.s.commit("ahead", "orders", 10)
    for path in ("topics/~/orders", "queues/~/log"):
        r.source().api("DELETE", path)
    r.create().copy(100, 120)
    equal(r.s.committed("ahead", "orders"), -1)


def test_the_upstream_of_a_federation_is_restored(t):
    here, there = two_sites(t)
    name, _ = federated_exchange(here, there)
    back_up(t, there.node)
    there.publish("k", numbers(10), "x")
    here.expect("out", numbers(10))
    here.node.terminate()  # A kill could lose the acknowledgements of these ten.
    restore(t, there.node)
    there.publish("k", numbers(100, 120), "x")
    here.node.start()
    here.upstream(there.uri(), name)
    here.expect("out", numbers(100, 120))
