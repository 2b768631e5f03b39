"""A stored message that cannot go on is kept, or waits where it is: docs/broker/queues.md#kept-messages."""
import contextlib

import amqp10_raw
import pika
import stomp_clients
from behaviours_stage import bodies
from harness import equal, poll, require
from link_stage import WITHIN, eventually, numbers, posthorn_site, rejecting
from migration import operator
from replicas import QUORUM
from subscriptions import shop
from worker_client import worker

KEPT = "amq.kept"
TO_DEAD = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}


def take_kept(here, count):
    """Returns the body, the reason and the origin of each kept message."""
    deaths = [(each.body, each.properties["headers"]["x-death"][0]) for each in here.take(KEPT, count)]
    return [(body, death["reason"], death["queue"]) for body, death in deaths]


def reject(here, queue, count):
    for _ in range(count):
        here.channel.send("basic.reject", delivery_tag=here.channel.get(queue).delivery_tag)


def wait_removed(here, reason, count):
    line = f'posthorn_messages_removed_total{{reason="{reason}"}} {count}\n'
    poll(line, lambda: line in here.node.home.http_get("/metrics")[1], WITHIN)


def drops_its_connection(here):
    channel = here.new_channel()
    channel.consume("jobs")
    channel.deliveries(10)
    channel.owner.drop()


def fails_in_pika(here):
    """As examples/reports does when its database refuses a write. On closing, pika rejects all that it has prefetched."""
    with contextlib.suppress(KeyError), pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", here.node.port)) as connection:
        channel = connection.channel()
        for _ in channel.consume("jobs"):
            poll("all are prefetched", lambda: connection.process_data_events() or channel.get_waiting_message_count() == 9, WITHIN)
            raise KeyError


def fails_its_link(here):
    link = amqp10_raw.connect(here.node.port).session().receiver("/queues/jobs", 10)
    for each in link.take(10)[1:]:
        each.settle("modified", delivery_failed=True)
    link.session.connection.drop()


def test_a_consumer_that_fails_at_the_first_message_uses_up_only_its_limit(t):
    here = posthorn_site(t)
    for fail in (drops_its_connection, fails_in_pika, fails_its_link):
        for kind in ("quorum", "classic"):
            here.declare("jobs", {"x-queue-type": kind, "x-delivery-limit": 2}, numbers(10))
            # A quorum queue puts the rejected messages in front, so that another one is the first each time.
            stopped = 0 if kind == "quorum" and fail is not drops_its_connection else 1
            for left in (10, 10, 10 - stopped):
                fail(here)
                eventually(f"{kind} after {fail.__name__}", lambda: here.counts("jobs"), (left, 0))
            equal(take_kept(here, stopped), [(b"0", "delivery_limit", "jobs")] * stopped)
            equal(sorted(bodies(here.take("jobs", 10 - stopped))), numbers(stopped, 10))
            here.channel.call("queue.delete", queue="jobs")


def test_dead_letters_without_a_route_are_kept_and_can_be_sent_back(t):
    here = posthorn_site(t)
    for queue, exchange in (("missing", "nowhere"), ("unbound", "amq.direct")):
        here.declare(queue, {"x-dead-letter-exchange": exchange}, [queue.encode()])
        reject(here, queue, 1)
        here.wait_stored(queue, 0)
    here.wait_ready(KEPT, 2)
    here.restart()
    operator(t, here.node).run("messages", "send-back", KEPT)
    for queue in ("missing", "unbound"):
        here.expect(queue, [queue.encode()])
    here.declare("old", {"x-message-ttl": 0, **TO_DEAD}, [b"old"])
    equal(take_kept(here, 1), [(b"old", "no_route", "old")])


def test_dead_letters_for_a_full_queue_are_kept_unless_its_consumer_takes_them(t):
    here = posthorn_site(t)
    here.declare("dead", rejecting(3))
    here.declare("jobs", {"x-max-length": 0, **TO_DEAD}, numbers(10))
    equal(take_kept(here, 7), [(body, "queue_full", "dead") for body in numbers(3, 10)])
    consumer = here.new_channel()
    consumer.consume("dead", no_ack=True)
    here.publish("jobs", numbers(3, 50))
    equal(bodies(consumer.deliveries(50)), numbers(50))
    equal(here.ready(KEPT), 0)


def test_what_the_owner_has_asked_to_erase_is_only_counted(t):
    here = posthorn_site(t)
    here.declare("rejected", QUORUM, numbers(1))
    reject(here, "rejected", 1)
    here.declare("short", {"x-max-length": 1}, numbers(3))
    here.declare("old", {"x-message-ttl": 0}, numbers(2))
    here.declare("dead", {"x-message-ttl": 0, **TO_DEAD}, numbers(1))  # a cycle
    here.declare("purged", messages=numbers(4))
    here.channel.call("queue.purge", queue="purged")
    for reason, count in (("rejected", 1), ("maxlen", 2), ("expired", 3), ("purged", 4), ("dead_lettered", 0)):
        wait_removed(here, reason, count)
    require(KEPT not in here.names("queues"), "nothing is kept")


def test_rejections_of_amqp_10_and_of_activemq_clients_are_kept(t):
    here = posthorn_site(t, options=["--stomp-dialect", "activemq"])
    here.declare("jobs", QUORUM, numbers(5))
    session = amqp10_raw.connect(here.node.port).session()
    first, second = session.receiver("/queues/jobs", 2).take(2)
    first.settle("rejected")
    second.settle("modified", undeliverable_here=True)
    equal(take_kept(here, 2), [(body, "rejected", "jobs") for body in numbers(2)])
    wire = stomp_clients.wire(here.node.port).connect()
    wire.write(b"SUBSCRIBE\ndestination:/amq/queue/jobs\nid:s\nack:client-individual\n\n\0")
    erased, kept, committed = [wire.expect("MESSAGE").headers["ack"] for _ in range(3)]
    wire.write(f"NACK\nid:{erased}\nrequeue:false\n\n\0NACK\nid:{kept}\n\n\0".encode())
    wire.write(f"BEGIN\ntransaction:t\n\n\0NACK\nid:{committed}\ntransaction:t\n\n\0COMMIT\ntransaction:t\n\n\0".encode())
    equal(take_kept(here, 2), [(body, "rejected", "jobs") for body in numbers(3, 5)])
    wait_removed(here, "rejected", 1)


def test_without_room_dead_letters_wait_and_block_nothing(t):
    here = posthorn_site(t, options=["--amqp-kept-size-max", "1MiB", "--amqp-dead-letter-retry", "100ms"])
    large = [body * 600_000 for body in numbers(5)]
    here.declare("jobs", {**QUORUM, **rejecting(1), "x-dead-letter-exchange": "nowhere"})
    for body in large:
        here.publish("jobs", [body])
        reject(here, "jobs", 1)
    here.wait_ready(KEPT, 2)
    here.publish("jobs", [b"next"])
    here.expect("jobs", [b"next"])
    waiting = f"3 messages wait for room in queue '{KEPT}'"
    poll("it is listed", lambda: waiting in [each["reason"] for each in here.api("GET", "problems")], WITHIN)
    equal(sorted(bodies(here.take(KEPT, 5))), large)
    here.wait_stored("jobs", 0)


def test_a_queue_refuses_publishes_when_too_many_of_its_letters_wait(t):
    here = posthorn_site(t, options=["--amqp-kept-size-max", "1KiB"])
    here.declare("jobs", {"x-max-length": 1, "x-dead-letter-exchange": "nowhere"}, [b"x" * 2000, b"first"])
    here.wait_ready(KEPT, 1)
    here.publish("jobs", numbers(10_000))
    here.channel.publish("", "jobs", b"refused", delivery_mode=2)
    here.channel.wait("basic.nack")
    here.expect("jobs", [b"9999"])
    here.wait_stored("jobs", 10_000)


def test_an_actor_loses_neither_its_dead_letters_nor_its_publishes(t):
    def handle(_, __, message):
        if message["type"] == "take":
            return {"verdict": "failed", "reason": "no"}
        return {"effects": [{"do": "publish", "exchange": "", "routingKey": "missing", "type": "add", "body": message["body"]}]}
    here = posthorn_site(t)
    worker(t, here.node, shop(attempts=1, deadLetterExchange="nowhere")).serve(handle)
    for kind, expected in (("relay", ("no_queue", "missing")), ("take", ("no_route", "stock/a"))):
        here.publish("stock/a", [b"{}"], type=kind, content_type="application/json")
        equal(take_kept(here, 1), [(b"{}", *expected)])


def test_a_reply_for_a_missing_queue_is_kept_unless_the_broker_has_named_it(t):
    here = posthorn_site(t)
    worker(t, here.node, shop(attempts=1)).serve(lambda _, state, __: {"state": (state or 0) + 1, "reply": (state or 0) + 1})
    for address in ("amq.gen-gone", "answers"):
        here.publish("stock/a", [b"{}"], type="add", content_type="application/json", reply_to=address)
    equal(take_kept(here, 1), [(b"2", "no_queue", "answers")])
