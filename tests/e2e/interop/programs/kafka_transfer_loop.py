"""A consume-transform-produce loop for tests/e2e/kafka/kafka_transfers.py. usage: kafka_transfer_loop.py SETTINGS

It prints the offset of each input that it has committed, and ends with its standard input. After a line there, it prints "stalled"
just before its next commit, and waits for the end of the input.
"""
import json
import select
import sys

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

SETTINGS, PAUSE, ABORT_EVERY = json.loads(sys.argv[1]), 0.02, 4


def retrying(call, *arguments):
    while True:
        try:
            return call(*arguments)
        except KafkaException as failure:
            if not failure.args[0].retriable():
                raise


def attempt(producer, consumer, message, commits, stalls=False):
    """Returns whether the transaction has committed."""
    producer.begin_transaction()
    try:
        for account, number in json.loads(message.value()):
            producer.produce("bookings", json.dumps({"number": number}), str(account), account)
        offsets = [TopicPartition(message.topic(), 0, message.offset() + 1)]
        retrying(producer.send_offsets_to_transaction, offsets, consumer.consumer_group_metadata())
        producer.flush()
        if stalls:
            print("stalled", flush=True)
            sys.stdin.read()
        if commits:
            retrying(producer.commit_transaction)
            return True
    except KafkaException as failure:
        if not failure.args[0].txn_requires_abort():
            raise
    retrying(producer.abort_transaction)
    return False


def run(producer, consumer):
    retrying(producer.init_transactions)
    consumer.assign([TopicPartition("transfers", 0)])
    while True:
        if (message := consumer.poll(1)) is None or message.error():
            continue
        if (stalls := bool(select.select([sys.stdin], [], [], PAUSE)[0])) and not sys.stdin.readline():
            return
        if message.offset() % ABORT_EVERY == 0:
            attempt(producer, consumer, message, commits=False)
        while not attempt(producer, consumer, message, True, stalls):
            pass
        print(message.offset(), flush=True)


def main():
    # Closing an idle connection ends the hang of https://github.com/confluentinc/librdkafka/issues/5511.
    producer = Producer({**SETTINGS, "transactional.id": "teller", "transaction.timeout.ms": 900_000, "linger.ms": 0, "request.timeout.ms": 2000,
                         "connections.max.idle.ms": 2000})
    consumer = Consumer({**SETTINGS, "group.id": "tellers", "enable.auto.commit": False, "auto.offset.reset": "earliest"})
    try:
        run(producer, consumer)
        print("stopped", flush=True)
    except KafkaException as failure:
        print("fenced" if failure.args[0].name() == "_FENCED" else failure, flush=True)


main()
