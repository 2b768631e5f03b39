#!/usr/bin/env python3
"""Sends numbers through a quorum queue with pika, and goes on at another node when its own fails.

usage: steady.py COUNT HOST:PORT...      the login is in AMQP_USER and AMQP_PASSWORD (guest)
"""
import os
import sys
import time

import pika

QUEUE = "steady-python"
ROUNDS_MAX = 60


class progress:
    """This outlives a connection."""

    def __init__(self) -> None:
        self.confirmed = 0
        self.received = 0


def work(connection: pika.BlockingConnection, count: int, done: progress) -> None:
    channel = connection.channel()
    channel.queue_declare(QUEUE, durable=True, arguments={"x-queue-type": "quorum"})
    channel.confirm_delivery()
    channel.basic_qos(prefetch_count=10)
    deliveries = channel.consume(QUEUE)
    while done.received < count:
        if done.confirmed <= done.received:
            # A publish without a confirm is sent again, although it may have arrived.
            channel.basic_publish("", QUEUE, str(done.confirmed).encode(), pika.BasicProperties(delivery_mode=2))
            done.confirmed += 1
        method, _, body = next(deliveries)
        # So a number may come twice, and is handled once.
        if int(body) == done.received:
            print("received", done.received, flush=True)
            done.received += 1
        channel.basic_ack(method.delivery_tag)


def main(count: int, addresses: list[str]) -> None:
    login = pika.PlainCredentials(os.environ.get("AMQP_USER", "guest"), os.environ.get("AMQP_PASSWORD", "guest"))
    # Only heartbeats and deadlines find a node that is frozen or cut off.
    nodes = [pika.ConnectionParameters(host, int(port), credentials=login, heartbeat=2, socket_timeout=2, stack_timeout=4)
             for host, port in (each.rsplit(":", 1) for each in addresses)]
    done = progress()
    for _ in range(ROUNDS_MAX):
        try:
            with pika.BlockingConnection(nodes) as connection:  # pika takes the first of the list that answers.
                work(connection, count, done)
            return
        except pika.exceptions.ProbableAuthenticationError as error:
            sys.exit(f"the login is refused: {error}")
        except (pika.exceptions.AMQPError, pika.adapters.utils.connection_workflow.AMQPConnectorException, OSError, StopIteration) as error:
            print(f"going on at another node: {error!r}", flush=True)
            nodes.append(nodes.pop(0))  # A node that refuses publishes still answers, so it is asked last.
            time.sleep(0.5)
    sys.exit("no node serves")


if __name__ == "__main__":
    if "--help" in sys.argv:
        print(__doc__)
        sys.exit()
    if len(sys.argv) < 3 or not sys.argv[1].isdigit():
        sys.exit(__doc__)
    main(int(sys.argv[1]), sys.argv[2:])
