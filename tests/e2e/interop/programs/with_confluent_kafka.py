"""A client for tests/e2e/kafka/kafka_clients.py. usage: with_confluent_kafka.py produce|consume|delete <JOB"""
import json
import os
import sys

from confluent_kafka import Consumer, Producer
from confluent_kafka.admin import AdminClient, NewTopic

JOB = json.load(sys.stdin)
TOPIC, COMMON = JOB["topic"], {"bootstrap.servers": JOB["address"]}


def produce():
    admin = AdminClient(COMMON)
    admin.create_topics([NewTopic(TOPIC, 2, 1)])[TOPIC].result()
    errors = []
    for codec in JOB["codecs"]:
        producer = Producer({**COMMON, "compression.type": codec, "enable.idempotence": True})
        for key, value in JOB["pairs"]:
            producer.produce(TOPIC, value, key, 0, lambda error, _: errors.append(error), headers=list(map(tuple, JOB["headers"])))
        if producer.flush(60) or any(errors):
            sys.exit(f"not delivered with {codec}: {errors}")


def consume():
    consumer = Consumer({**COMMON, "group.id": JOB["group"], "auto.offset.reset": "earliest", "enable.auto.commit": False, "check.crcs": True})
    consumer.subscribe([TOPIC])
    for _ in range(JOB["count"]):
        message = consumer.poll(60)
        if message is None or message.error():
            sys.exit("no record arrived" if message is None else str(message.error()))
        print(json.dumps([message.offset(), message.key(), message.value(), message.headers()], default=bytes.decode))
    consumer.commit(asynchronous=False)
    consumer.close()


def delete():
    admin = AdminClient(COMMON)
    if delete_groups := getattr(admin, "delete_consumer_groups", None):  # since release 2.0
        delete_groups([JOB["group"]])[JOB["group"]].result()  # pylint: disable=not-callable  # Debian 12's release lacks it.
    admin.delete_topics([TOPIC])[TOPIC].result()


{"produce": produce, "consume": consume, "delete": delete}[sys.argv[1]]()
# Release 1.7 drops a reference to None for each null header, which aborts the interpreter in a normal exit.
sys.stdout.flush()
os._exit(0)
