"""No node routes by outdated metadata, and the restart or death of one node leaves the others' routes intact."""
import urllib.request

from behaviours_stage import asker, bodies, confirming, got, open_channel, outcome, publish
from cluster_harness import cluster
from cluster_schema import agree, names, send
from harness import closes, equal, poll, require

QUORUM = {"x-queue-type": "quorum"}


def has_lease(node):
    with urllib.request.urlopen(f"http://127.0.0.1:{node.http_port}/metrics", timeout=30) as answer:
        return "\nposthorn_cluster_metadata_lease 1" in answer.read().decode()


def test_a_node_that_was_frozen_routes_by_what_was_declared_meanwhile(t):
    mq1, _, mq3 = cluster(t)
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
    mq1, _, mq3 = group = cluster(t, relayed=True)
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


def test_the_new_rules_begin_when_all_members_are_upgraded(t, older):
    mq1, mq2, mq3 = group = cluster(t, down_after=2, start=False)
    mq3.binary = older.program
    group.start()

    def outlives_a_restart(exchange):
        open_channel(t, mq1).exchange(exchange, "fanout")
        mq1.restart()
        group.wait_formed()
        agree(group)
        return exchange in names(mq3, "exchanges")

    equal(outlives_a_restart("before"), not older.is_before("0.3.0"), "the rule of the older member holds")
    open_channel(t, mq2).queue("orders", durable=True, arguments=QUORUM)
    send(open_channel(t, mq3), "", b"mixed", "orders")
    mq3.binary = t.suite.posthornd
    mq3.restart()
    group.wait_formed()
    require(outlives_a_restart("after"), "the new rule holds")
    require_refusals(t, group, older)
    equal(bodies(got(open_channel(t, mq3), "orders")), [b"mixed"])


def require_refusals(t, group, older):
    mq3 = group[2]

    def is_refused(node, words):
        node.binary = older.program
        node.spawn()
        poll(f"{node} ends", node.exited, 30)
        # A release with an older store format stops at the store, before it meets the cluster.
        require(any(each in node.log()[-2000:] for each in (words, "start a newer Posthorn")), node.log()[-2000:])

    is_refused(group.add(), "upgrade this node")
    group.nodes.pop()
    mq3.stop()
    is_refused(mq3, "this node may need the version that the others run")
    mq3.binary = t.suite.posthornd
    group.start()
    channel = open_channel(t, mq3)
    for _ in range(100):  # The log is compacted, and the older node meets a snapshot.
        channel.exchange("brief", "direct", arguments={"ballast": "x" * 8192})
        channel.call("exchange.delete", exchange="brief")
    mq3.stop()
    is_refused(mq3, "upgrade this node")
    mq3.binary = t.suite.posthornd
    group.start()
