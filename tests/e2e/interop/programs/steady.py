"""usage: steady.py QUEUE   (see tests/e2e/cluster/replication/cluster_failover.py)"""
import os
import sys

import pika

HELD = 5


def main(queue):
    connection = pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"]))
    channel = connection.channel()
    channel.confirm_delivery()
    channel.basic_qos(prefetch_count=2 * HELD)
    persistent, due = pika.BasicProperties(delivery_mode=2), 0
    channel.basic_publish("", queue, "0", persistent)
    is_last = False
    for method, _, body in channel.consume(queue):
        if body == b"end":
            is_last = True
            continue
        if int(body) != due:
            sys.exit(f"message {int(body)} came where {due} was due")
        if is_last:
            channel.basic_ack(method.delivery_tag, multiple=True)
            connection.close()
            return
        if due >= HELD:
            channel.basic_ack(method.delivery_tag)
        due += 1
        connection.sleep(0.005)
        channel.basic_publish("", queue, str(due), persistent)
        print("confirmed", flush=True)
    sys.exit("the consumer was cancelled")


if __name__ == "__main__":
    main(sys.argv[1])
