"""Returns the table to the states of a restored node. The worker and the follower must be running."""

import sys
import time

if "--help" in sys.argv:
    print(__doc__)
    sys.exit()

from follow import QUEUE, connect_to_database, connect_to_posthorn

import posthorn

MARK_DELETED = """
    update orders set is_deleted = true, customer = null, placed_at = null, cents = null
    where revision <= %s and not is_deleted
"""


def waiting_changes():
    with connect_to_posthorn() as connection:
        return connection.channel().queue_declare(QUEUE, passive=True).method.message_count


with posthorn.Client() as client, connect_to_database() as database:
    (last_old,) = database.execute("select coalesce(max(revision), 0) from orders").fetchone()

    republished = client.actors.republish("order")
    if republished.failed:
        sys.exit(f"no row was marked, because these orders were not republished: {republished.failed}")

    while True:
        (written,) = database.execute("select count(*) from orders where revision > %s", [last_old]).fetchone()
        if written >= republished.done and waiting_changes() == 0:
            break
        print(f"waiting for the follower: {written} of {republished.done} orders")
        time.sleep(1)

    deleted = database.execute(MARK_DELETED, [last_old]).rowcount
    print(f"{republished.done} orders republished, {deleted} rows marked as deleted")
