"""usage: client.py publish QUEUE COUNT | consume QUEUE COUNT SECONDS | check QUEUE   (see ../client_languages.py)"""
import datetime
import decimal
import os
import ssl
import sys
import time

import pika
from pika.exceptions import AMQPConnectionError, ChannelClosedByBroker, UnroutableError


def connect(**options):
    parameters = pika.URLParameters(os.environ["AMQP_URL"])
    if "AMQP_CA" in os.environ:
        context = ssl.create_default_context(cafile=os.environ["AMQP_CA"])
        parameters.ssl_options = pika.SSLOptions(context, parameters.host)
    for name, value in options.items():
        setattr(parameters, name, value)
    return pika.BlockingConnection(parameters)


def publish(queue, count):
    with connect() as connection:
        channel = connection.channel()
        channel.queue_declare(queue, durable=True)
        channel.confirm_delivery()  # from here on, basic_publish returns when its message is confirmed, and raises if it is refused
        for number in range(count):
            channel.basic_publish("", queue, str(number).encode(), pika.BasicProperties(delivery_mode=2))
    print(f"confirmed {count}")


def consume(queue, count, seconds):
    """A connection that is lost is opened anew; what was not acknowledged on the old one comes again."""
    due, deadline = 0, time.monotonic() + seconds
    while due < count:
        try:
            channel = connect(heartbeat=1).channel()
            channel.queue_declare(queue, durable=True)
            channel.basic_qos(prefetch_count=50)
            for method, _, body in channel.consume(queue, inactivity_timeout=seconds):
                if method is None:
                    raise SystemExit(f"only {due} of {count} messages came")
                channel.basic_ack(method.delivery_tag)
                if method.redelivered and int(body) < due:
                    continue
                if int(body) != due:
                    raise SystemExit(f"message {int(body)} came where {due} was due")
                due, deadline = due + 1, time.monotonic() + seconds
                if due % 100 == 0:
                    print(f"received {due}", flush=True)
                if due == count:
                    channel.connection.close()
                    break
        except AMQPConnectionError as lost:
            print(f"lost the connection: {lost!r}", flush=True)
            if time.monotonic() > deadline:
                raise
            time.sleep(0.1)


def check(queue):
    with connect() as connection:
        channel = connection.channel()
        channel.queue_declare(queue, durable=True)
        channel.confirm_delivery()

        headers = {"text": "Grüße", "bytes": b"\0\xff", "int": -70000, "long": 5_000_000_000, "yes": True, "no": False,
                   "nothing": None, "decimal": decimal.Decimal("123.45"), "list": [1, "two", [3]],
                   "time": datetime.datetime(2024, 2, 29, 12, 30), "table": {"a": {"b": "deep"}}}
        channel.basic_publish("", queue, b"with headers", pika.BasicProperties(headers=headers))
        _, properties, _ = channel.basic_get(queue, auto_ack=True)
        if properties.headers != headers:
            raise SystemExit(f"the headers {headers} came back as {properties.headers}")

        returned = []
        try:
            channel.basic_publish("", queue + " that is not there", b"lost", mandatory=True)
        except UnroutableError as error:
            returned = [(message.method.reply_code, message.body) for message in error.messages]
        if returned != [(312, b"lost")]:
            raise SystemExit(f"returned was {returned}")

        try:
            connection.channel().queue_declare(queue, durable=False)
            raise SystemExit("a queue was declared again with other arguments")
        except ChannelClosedByBroker as error:
            if error.reply_code != 406:
                raise
        channel.queue_declare(queue, passive=True)  # the connection and its other channels live on


if __name__ == "__main__":
    {"publish": publish, "consume": consume, "check": check}[sys.argv[1]](sys.argv[2], *map(int, sys.argv[3:]))
