"""No node routes by outdated metadata, and the restart or death of one node leaves the others' routes intact."""
import urllib.request

from behaviours_stage import asker, bodies, confirming, got, open_channel, outcome, publish
from cluster_harness import cluster
from cluster_schema import agree, names, send
from harness import closes, equal, poll, require
from older_release import upgrade

QUORUM = {"x-queue-type": "quorum"}


def has_lease(node):
    with urllib.request.urlopen(f"http://127.0.0.1:{node.http_port}/metrics", timeout=30) as answer:
        return "\nposthorn_cluster_metadata_lease 1" in answer.read().decode()


def test_a_node_that_was_frozen_routes_by_what_was_declared_meanwhile(t):
    mq1, _, mq3 = cluster(t, one_replica=".*")
    channel, late = open_channel(t, mq1), confirming(open_channel(t, mq3))
    late.queue("local", durable=True)
    for turn in range(t.rounds(1)):
        mq3.freeze()
        channel.queue(f"q{turn}", durable=True)
        channel.bind(f"q{turn}", "amq.direct", str(turn))
        channel.bind("local", "amq.direct", str(turn))
        for _ in range(20):
            late.publish("amq.direct", str(turn), b"x", delivery_mode=2)
        mq3.thaw()
        late.confirm()
        equal(channel.count(f"q{turn}"), (20, 0))
    send(late, "amq.direct", b"has no queue, and is confirmed", "unbound")


def test_a_node_without_a_lease_rejects_what_it_cannot_route(t):
    mq1, _, mq3 = group = cluster(t, relayed=True, one_replica=".*")
    alone, transaction = open_channel(t, mq3), open_channel(t, mq3)
    alone.queue("local", durable=True)
    transaction.call("tx.select")
    group.relays.isolate(mq3, "reset")
    open_channel(t, mq1).queue("new", durable=True)
    for key in "new", "local", "new":
        confirming(alone).publish("", key, b"x", delivery_mode=2)
    answers = outcome(alone, 3)
    require(not has_lease(mq3), "the metric shows that the lease is lost")
    equal(answers, ["nack", "ack", "nack"])
    transaction.publish("", "new", b"x")
    with closes(406, "PRECONDITION_FAILED - partial tx completion"):
        transaction.call("tx.commit")
    message = {"properties": {}, "routing_key": "new", "payload": "x", "payload_encoding": "string"}
    reason = mq3.api("POST", "exchanges/%2F/amq.default/publish", message, 503)["reason"]
    require("may not know all queues" in reason, reason)
    group.relays.mend()
    poll("the node has a lease again", lambda: has_lease(mq3), 30)
    equal(mq3.api("POST", "exchanges/%2F/amq.default/publish", {**message, "routing_key": "none"}), {"routed": False})


def test_non_durable_exchanges_outlive_a_rolling_restart(t):
    group = cluster(t)
    channel = open_channel(t, group[0])
    channel.exchange("events", "fanout")
    channel.exchange("unbound", "fanout")
    channel.queue("orders", durable=True)
    channel.bind("orders", "events")
    for node in group:
        node.restart()
        group.wait_formed()
    for node in group[0], group[1]:  # One node that keeps running is enough.
        node.kill()
    group.start()
    agree(group)
    equal(names(group[0], "exchanges"), ["events", "unbound"])
    send(open_channel(t, group[1]), "events", b"routed")
    equal(bodies(got(open_channel(t, group[2]), "orders")), [b"routed"])


def with_queues_of_each_lifetime(t, node):
    """Returns a channel that consumes from the queues that end with the node."""
    channel = open_channel(t, node)
    channel.queue("exclusive", exclusive=True, durable=True)
    channel.queue("transient")
    channel.queue("auto-delete", auto_delete=True)
    channel.queue("durable-auto-delete", auto_delete=True, durable=True)
    for name in "exclusive", "transient", "auto-delete":
        channel.bind(name, "amq.fanout")
        channel.consume(name, name)
    return channel


def queues_at(node):
    return sorted(each["name"] for each in node.api("GET", "queues"))


def test_the_majority_removes_the_exclusive_and_non_durable_queues_of_a_dead_node(t):
    mq1, mq2, mq3 = group = cluster(t, down_after=2)
    with_queues_of_each_lifetime(t, mq1)
    channel = open_channel(t, mq2)
    channel.queue("orders")
    channel.bind("orders", "amq.fanout")
    mq1.kill()
    poll("the queues are gone", lambda: queues_at(mq2) == queues_at(mq3) == ["durable-auto-delete", "orders"], 30)
    send(channel, "amq.fanout", b"confirmed")
    open_channel(t, mq3).queue("exclusive", exclusive=True)
    group.start()
    equal(queues_at(mq1), ["durable-auto-delete", "exclusive", "orders"])


def test_a_node_that_is_cut_off_closes_these_queues_and_cancels_their_consumers(t):
    mq1, mq2, mq3 = group = cluster(t, down_after=2, relayed=True)
    channel = with_queues_of_each_lifetime(t, mq1)
    group.relays.isolate(mq1)
    group.relays.isolate(mq2)  # No majority removes the queues, so the node has to do that when it is back.
    equal(sorted(channel.wait("basic.cancel", timeout=30).consumer_tag for _ in range(3)), ["auto-delete", "exclusive", "transient"])
    equal(asker(t, mq1)("queue.declare", queue="transient", passive=True)[:17], "channel.close 404")
    group.relays.mend()
    group.wait_formed()
    poll("the queues are gone everywhere", lambda: all(queues_at(each) == ["durable-auto-delete"] for each in group), 30)
    channel.queue("transient")
    publish(open_channel(t, mq3), "transient", b"new")
    equal(bodies(got(channel, "transient")), [b"new"])


def test_an_upgraded_cluster_keeps_its_metadata_and_admits_no_older_node(t, older):
    mq1, mq2, mq3 = group = cluster(t, down_after=2, start=False)
    older.start_mixed(group, mq3)
    open_channel(t, mq1).exchange("transient", "fanout")
    open_channel(t, mq2).queue("orders", durable=True, arguments=QUORUM)
    send(open_channel(t, mq3), "", b"mixed", "orders")
    upgrade(t, group, mq3)
    # A member becomes ready only after the cluster has committed the protocol that all members know.
    mq1.restart()
    group.wait_formed()
    agree(group)
    require("transient" in names(mq3, "exchanges"), "a transient exchange is lost")

    def require_refused(node, words):
        node.binary = older.program
        node.spawn()
        poll(f"{node} ends", node.exited, 30)
        require(words in node.log()[-2000:], node.log()[-2000:])

    require_refused(group.add(), "upgrade this node")
    group.nodes.pop()
    mq3.terminate(60)
    require_refused(mq3, "start a newer Posthorn")
    mq3.binary = t.suite.posthornd
    group.start()
    equal(bodies(got(open_channel(t, mq3), "orders")), [b"mixed"])
