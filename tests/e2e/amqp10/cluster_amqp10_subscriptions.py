"""AMQP 1.0 subscriptions and temporary destinations on three nodes."""
import replicas
from amqp10_addresses import VOLATILE, selector, send_all, session_of
from amqp10_raw import ends
from amqp10_subscriptions import durable
from cluster_harness import cluster
from harness import equal


def test_a_subscription_keeps_its_one_consumer_through_a_failover(t):
    """[amqp10 10] [amqp10 14]"""
    group = cluster(t, 3, one_replica="^classic$")
    mq1, mq2, mq3 = group
    queue = "/queues/" + replicas.declare(group, "amqp10-durable-shop:s", mq1)
    one, twin = session_of(mq2, container_id="shop"), session_of(mq3, container_id="shop")
    shown = twin.manage("GET", queue)[1]
    equal((shown["leader"], sorted(shown["replicas"])), (mq1.name, sorted(each.name for each in group)))
    equal(one.manage("PUT", "/queues/classic", {})[1]["replicas"], [mq2.name])
    for source in (VOLATILE, {"dynamic": True}, {"dynamic": True, "capabilities": "temporary-topic"}):
        replies = one.receiver(source, credit=1, snd_settle_mode=1)
        one.manage("GET", queue)  # The credit has arrived, without which a direct reply is dropped.
        send_all(twin, replies.remote.source.address, "reply")
        equal(replies.one().body, "reply")

    subscriber = one.receiver(durable("t", filter=selector("n = 1")), credit=5, name="s")
    mq1.kill()
    for number in (0, 1):
        send_all(twin, "topic://t", str(number), application={"n": number})
    equal(subscriber.one().body, "1")
    for source in (None, durable("other")):
        with ends("detach", "amqp:resource-locked"):
            twin.receiver(source, name="s")
    subscriber.detach(closed=False)
    equal(twin.receiver(None, name="s").detach().error, None)
    equal(one.manage("GET", queue)[0], 404)
