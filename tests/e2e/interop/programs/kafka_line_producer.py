"""Produces a record for each line of JSON on its input, and prints each delivery report as such a line.

usage: kafka_line_producer.py SETTINGS TOPIC
"""
import json
import sys
import threading

import confluent_kafka

PADDING = [("padding", bytes(500))]  # It makes the partitions close segments.


def on_delivery(error, message):
    print(json.dumps([error and str(error), message.partition(), message.offset(), message.value().decode()]), flush=True)


def produce_input(producer, topic):
    for key, value, partition in map(json.loads, sys.stdin):
        producer.produce(topic, value, key, partition, on_delivery, headers=PADDING)


def main():
    producer = confluent_kafka.Producer(json.loads(sys.argv[1]))
    reader = threading.Thread(target=produce_input, args=(producer, sys.argv[2]), daemon=True)
    reader.start()
    while reader.is_alive() or len(producer) > 0:
        producer.poll(0.1)


main()
