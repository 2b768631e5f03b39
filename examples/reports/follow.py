"""Keeps the table `orders` equal to the states of the actors."""

import json
import os
import sys
import time

if "--help" in sys.argv:
    print(__doc__)
    sys.exit()

import pika
import psycopg

QUEUE = "order-changes"
TABLE = """
    create table if not exists orders (
        id text primary key, revision bigint not null, is_deleted boolean not null,
        customer text, placed_at timestamptz, cents numeric)
"""
# A message may come again after a failure. The condition makes that harmless.
WRITE = """
    insert into orders values (%s, %s, %s, %s, %s, %s)
    on conflict (id) do update
    set (revision, is_deleted, customer, placed_at, cents) =
        (excluded.revision, excluded.is_deleted, excluded.customer, excluded.placed_at, excluded.cents)
    where orders.revision < excluded.revision
"""


def connect_to_posthorn():
    urls = os.environ.get("AMQP_URL", "amqp://127.0.0.1").split(",")
    return pika.BlockingConnection([pika.URLParameters(url) for url in urls])


def connect_to_database():
    return psycopg.connect(os.environ.get("DATABASE_URL", ""), autocommit=True)


def row_of(headers, body):
    key = headers["x-actor"].partition("/")[2], headers["x-revision"]
    if headers.get("x-forgotten"):
        # The row keeps its revision, so that an older message cannot bring the order back.
        return *key, True, None, None, None
    # Once the kind has migrations, the header `x-version` says which form the state has.
    state = json.loads(body)
    # PostgreSQL has no NUL in its strings.
    return *key, False, state["customer"].replace("\0", "\ufffd"), state["placed_at"], state["cents"]


def follow():
    with connect_to_database() as database, connect_to_posthorn() as connection:
        database.execute(TABLE)
        channel = connection.channel()
        channel.queue_declare(QUEUE, durable=True, arguments={"x-queue-type": "quorum"})
        channel.basic_qos(prefetch_count=100)
        for delivery, properties, body in channel.consume(QUEUE):
            database.execute(WRITE, row_of(properties.headers, body))
            channel.basic_ack(delivery.delivery_tag)


if __name__ == "__main__":
    while True:
        try:
            follow()
        except (pika.exceptions.AMQPError, psycopg.OperationalError, OSError) as error:
            print(f"connecting again after {error!r}", file=sys.stderr)
        time.sleep(1)
