"""A client for tests/e2e/kafka/kafka_clients.py. usage: with_kafka_python.py produce|consume|delete <JOB"""
import itertools
import json
import sys

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer
from kafka.admin import NewTopic

JOB = json.load(sys.stdin)
TOPIC, COMMON = JOB["topic"], {"bootstrap_servers": JOB["address"]}


def encoded(text):
    return None if text is None else text.encode()


def produce():
    KafkaAdminClient(**COMMON).create_topics([NewTopic(TOPIC, 2, 1)])
    headers = [(name, encoded(value)) for name, value in JOB["headers"]]
    for codec in JOB["codecs"]:
        producer = KafkaProducer(**COMMON, compression_type=None if codec == "none" else codec)
        for sent in [producer.send(TOPIC, encoded(value), encoded(key), headers, 0) for key, value in JOB["pairs"]]:
            sent.get(60)
        producer.close()


def consume():
    consumer = KafkaConsumer(TOPIC, **COMMON, group_id=JOB["group"], auto_offset_reset="earliest", enable_auto_commit=False,
                             consumer_timeout_ms=60000)
    for message in itertools.islice(consumer, JOB["count"]):
        print(json.dumps([message.offset, message.key, message.value, message.headers], default=bytes.decode))
    consumer.commit()
    consumer.close()


def delete():
    admin = KafkaAdminClient(**COMMON)
    (_, error), = admin.delete_consumer_groups([JOB["group"]])
    if error.errno:
        sys.exit(f"the group is not deleted: {error}")
    admin.delete_topics([TOPIC])


{"produce": produce, "consume": consume, "delete": delete}[sys.argv[1]]()
