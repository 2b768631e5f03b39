"""One member of a consumer group. It prints a line of JSON for each event, and leaves on SIGTERM.

usage: group_consumer.py NAME confluent_kafka|kafka TOPIC SETTINGS     The settings are JSON, with librdkafka's names.
"""
import importlib
import json
import os
import signal
import sys
import threading


def report(event, values):
    os.write(1, json.dumps([sys.argv[1], event, values]).encode() + b"\n")


def reporter(event):
    return lambda _, partitions: report(event, [each.partition for each in partitions])


def main():
    library, topic, settings = importlib.import_module(sys.argv[2]), sys.argv[3], json.loads(sys.argv[4])
    stopped = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopped.set())
    if library.__name__ == "confluent_kafka":
        consumer = library.Consumer(settings)
        consumer.subscribe([topic], on_assign=reporter("assigned"), on_revoke=reporter("revoked"))
        while not stopped.is_set():
            if (message := consumer.poll(0.1)) is not None and not message.error():
                report("read", [message.value().decode()])
    else:
        class listener(library.ConsumerRebalanceListener):
            on_partitions_assigned, on_partitions_revoked = reporter("assigned"), reporter("revoked")
        consumer = library.KafkaConsumer(**{key.replace(".", "_"): value for key, value in settings.items()})
        consumer.subscribe([topic], listener=listener())
        while not stopped.is_set():
            for messages in consumer.poll(100).values():
                report("read", [each.value.decode() for each in messages])
    report("stopped", [])
    consumer.close()


if __name__ == "__main__":
    main()
