"""pika and amqp-tools on three nodes. With clients.py, this is the smoke test."""
import pika

import replicas
from clients import open_pika, ran, tool
from cluster_harness import cluster
from harness import equal


def test_amqp_tools_reach_one_queue_through_every_node(t):
    group = cluster(t, 3)
    for node in group:
        ran(tool(node, "amqp-declare-queue", "-d", "-q", "letters"))
    for sender, receiver in zip(group, [*group[1:], group[0]]):
        ran(tool(sender, "amqp-publish", "-p", "-r", "letters", "-b", f"from {sender}"))
        equal(ran(tool(receiver, "amqp-consume", "-q", "letters", "-c", "1", "cat")), f"from {sender}".encode())


def test_pika_loses_no_confirmed_message_when_the_leader_is_killed(t):
    leader, second, third = group = cluster(t, 3)
    queue, bodies = replicas.declare(group, "orders", leader), [b"order %d" % number for number in range(100)]
    with open_pika(second) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for number, body in enumerate(bodies):
            if number == 50:
                leader.kill()
            channel.basic_publish("", queue, body, pika.BasicProperties(delivery_mode=2))
    with open_pika(third) as connection:
        deliveries = connection.channel().consume(queue, auto_ack=True, inactivity_timeout=replicas.WITHIN)
        for body in bodies:
            equal(next(deliveries)[2], body)
