"""The subscriptions of a worker's kind on three nodes."""
from kafka_batches import record
from kafka_stage import three_nodes
from replicas import wait_whole
from subscriptions import RECORDS, confirming, deploy, expect_once, expect_turns, on, publish, publish_in_each_protocol, publish_indirectly


def test_every_node_routes_to_the_actor_also_after_a_failover(t):
    s = three_nodes(t)
    s.topic("records")
    lost = s.leader("records")
    staying = next(node for node in s.nodes if node is not lost)
    channels = [confirming(node) for node in s.nodes]
    deploy(t, staying, on("in.{id}"), RECORDS)
    for number, channel in enumerate(channels):
        publish(channel, "in.first", number)
    expect_turns(t, staying, "add 0", "add 1", "add 2", name="first")
    wait_whole(s.cluster)
    numbers = publish_indirectly(s) + [each for node in s.nodes for each in publish_in_each_protocol(t, s, node)]
    expect_once(t, staying, numbers)
    lost.kill()
    s.produce("records", [record(b"40", b"a")])
    lost.start()
    publish(confirming(lost), "in.a", 41)
    expect_once(t, staying, [*numbers, 40, 41])
