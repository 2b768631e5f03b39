"""A confirm needs a majority of the intended replicas, and a replica counts only when it has the records."""
from applications import request
from behaviours_stage import confirming
from cluster_groups import CRITICAL, QUORUM, shown
from cluster_management import columns, declare_on, fill, formed, metric
from cluster_recover import contents, numbers
from harness import equal, poll, require
from kafka_stage import three_nodes
from replicas import WITHIN, wait_whole


def test_two_of_three_founders_confirm_from_both_disks(t):
    mq1, mq2, mq3 = group = formed(t, start=False)
    mq1.spawn()
    mq2.spawn()
    group.wait_formed()
    declare_on(mq1, "orders", QUORUM)
    fill(mq1.connect().channel(), "orders", 20)
    poll("both nodes vote", lambda: shown(mq1, "orders")["members"] == ["mq1", "mq2"], WITHIN)

    mq2.freeze()
    channel = confirming(mq1.connect().channel())
    channel.publish("", "orders", "20", delivery_mode=2)
    equal(channel.wait("basic.ack", "basic.nack", timeout=WITHIN).name, "basic.nack")
    mq2.thaw()

    mq3.spawn()
    wait_whole(group)
    mq1.kill()
    poll("another node leads", lambda: shown(mq2, "orders")["leader"] in ("mq2", "mq3"), WITHIN)
    equal(contents(mq2, "orders")[:20], numbers(0, 20))


def test_a_cluster_of_two_confirms_and_lists_its_single_replica(t):
    mq1, mq2 = group = formed(t, 2)
    declare_on(mq1, "orders", QUORUM)
    declare_on(mq1, "chosen", {**QUORUM, "x-quorum-initial-group-size": 1})
    fill(mq2.connect().channel(), "orders", 5)
    for node in group:
        poll("the problem is listed", lambda at=node: columns(at, "problems", "code", "count") == [("one_replica", 1)], WITHIN)
    equal(metric(mq2, "posthorn_cluster_groups_with_one_replica"), 1)
    group.add()
    group.start()
    poll("the problem ends", lambda: mq1.api("GET", "problems") == [], WITHIN)


def test_a_node_that_returns_is_in_sync_only_with_the_records(t):
    s = three_nodes(t, "--cluster-spread", "false", relayed=True)
    topic = s.topic()
    leader = s.leader(topic)
    other, late = [each for each in s.nodes if each is not leader]
    late.kill()
    for _ in range(12):
        s.produce(topic, [bytes(1 << 19)])
    clients = [s.connect(leader), s.connect(other)]

    def counts_on_it():
        return [*(len(each.metadata(topic).partitions[0].in_sync_replicas) == 3 for each in clients),
                *(request(each, "GET", "/api/" + CRITICAL, user="guest:guest")[0] == 200 for each in (leader, other))]

    def replica():
        group = shown(leader, topic + "-0")["group"]
        replicas, = [each["replicas"] for each in leader.api("GET", "cluster")["groups"] if each["id"] == group]
        return next(each for each in replicas if each["node"] == late.name)
    poll("the node is missed", lambda: not any(counts_on_it()), WITHIN)
    require(not replica()["in_sync"], "a node that is down is in sync")
    s.cluster.relays.delay(leader, late, 0.1)
    late.spawn()
    poll("the node counts", lambda: any(counts_on_it()), WITHIN, 0.005)
    equal((replica()["lag"], replica()["in_sync"]), (0, True))
    poll("it counts everywhere", lambda: all(counts_on_it()), WITHIN)
