"""The queue of kept messages in a cluster."""
from typing import Any

import amqp10_raw
from behaviours_stage import confirming
from cluster_harness import cluster
from harness import equal, poll
from kept_messages import KEPT, send, take_kept, wait_kept
from older_release import upgrade
from replicas import leader_of, wait_whole


def test_kept_messages_survive_the_loss_of_their_node(t: Any) -> None:
    group = cluster(t)
    group[0].api("PUT", "policies/%2F/single", {"pattern": "", "definition": {"ha-mode": "exactly", "ha-params": 1}}, 201)
    equal(send(confirming(group[0].connect().channel()), "missing", b"published"), ["ack"])
    channel = group[1].connect().channel()
    channel.call("tx.select")
    channel.publish("", "missing", b"committed", delivery_mode=2)
    channel.call("tx.commit")
    equal(send(confirming(group[2].connect().channel()), "missing", b"scheduled", headers={"x-scheduled-delay": 1}), ["ack"])
    wait_kept(group[0], 3)
    wait_whole(group)
    lost = leader_of(group, KEPT)
    lost.kill()
    other = next(each for each in group if each is not lost)
    poll("another node leads", lambda: leader_of(group, KEPT, other) is not lost, 30)
    wait_kept(other, 3)
    equal(sorted(take_kept(other)), [(body, "no_queue", "missing") for body in (b"committed", b"published", b"scheduled")])


def test_a_mixed_cluster_refuses_what_it_cannot_keep_yet(t: Any, older: Any) -> None:
    group = cluster(t, start=False)
    older.start_mixed(group, group[2])
    equal(send(confirming(group[0].connect().channel()), "missing", b"refused"), ["nack"])
    equal(group[0].api("GET", "queues"), [])
    upgrade(t, group, group[2])
    channel = confirming(group[0].connect().channel())
    poll("the upgraded cluster keeps it", lambda: send(channel, "missing", b"kept") == ["ack"], 60, 0.2)
    equal(take_kept(group[2]), [(b"kept", "no_queue", "missing")])


def test_a_mixed_cluster_requeues_a_rejection_that_it_cannot_keep_yet(t: Any, older: Any) -> None:
    group = cluster(t, start=False)
    older.start_mixed(group, group[2])
    channel = confirming(group[2].connect().channel())
    channel.queue("jobs", durable=True)
    equal(send(channel, "jobs", b"rejected", b"accepted"), ["ack"] * 2)
    link = amqp10_raw.connect(group[0].port).session().receiver("/queues/jobs", 2)
    first, second = link.take(2)
    first.settle("rejected")
    second.settle()

    def counts() -> tuple[Any, Any]:
        queue = group[2].api("GET", "queues/%2F/jobs")
        return queue.get("messages"), queue.get("messages_unacknowledged")
    poll("the rejected message waits in its queue", lambda: counts() == (1, 0), 30)
