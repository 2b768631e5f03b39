"""A shovel's messages stay at their source while the destination has no route for them: docs/broker/links.md."""
import time

from behaviours_stage import bodies
from discards import wait_counted
from harness import equal, poll, require
from link_amqp10 import destination, source, uri10
from link_returns import NO_RETURNS, strict_source
from link_stage import WITHIN, eventually, numbers, posthorn_site, two_sites


def to_exchange(key=None, exchange="amq.direct"):
    return {"dest_queue": None, "dest_exchange": exchange, "dest_exchange_key": key}


def wait_blocked(here, name, reason, **fields):
    error = here.wait_link(name, blocked_status="blocked", **fields)["last_error"]
    require(reason in error and here.problems(), f"{name} is no listed problem, or says: {error}")


def test_every_kind_of_shovel_waits_for_a_route(t):
    """[link 7] [link 12] A single return would use up the delivery limit of the sources."""
    here, there = two_sites(t)
    plain = here.uri(strict_source(t, here.node).port)
    kinds = {"once": {"dest_uri": there.uri(), **to_exchange("once")},
             "plain": {"src_uri": plain, "dest_uri": there.uri(), **to_exchange("plain")},
             "from10": {**source(uri10(here), "/queues/from10"), "dest_uri": there.uri(), **to_exchange("from10")},
             "to10": destination(uri10(there), "/exchanges/amq.direct/to10")}
    messages = [b"", b"x" * 300_000, *numbers(20)]
    for name, keys in kinds.items():
        here.declare(name, NO_RETURNS, messages)
        here.shovel(name, **{"src_queue": name, **keys})
    for name in kinds:
        reason = "no queue may be bound" if name == "to10" else f"no route for exchange 'amq.direct', routing key '{name}'"
        wait_blocked(here, name, reason, forwarded=0, exactly_once=name == "once")
        here.wait_stored(name, len(messages))
    for name in kinds:
        there.declare(name)
        there.channel.bind(name, "amq.direct", name)
    for name in kinds:
        there.expect(name, messages)
        here.wait_link(name, blocked_status="running", forwarded=len(messages), returned=0, failures=0)
        here.wait_stored(name, 0)
    eventually("problems", here.problems, {})


def test_only_the_unroutable_messages_of_a_plain_shovel_are_sent_again(t):
    """[link 12] All messages have one routing key, so only a return's content tells which of them it means."""
    here = posthorn_site(t)
    here.declare("in")
    for number, body in enumerate(numbers(40)):
        here.channel.publish("", "in", body, delivery_mode=2, headers={"to": "odd" if number % 2 else "even"})
    here.channel.confirm(timeout=WITHIN)
    here.declare("even")
    here.channel.bind("even", "amq.headers", to="even")
    here.shovel(src_uri=here.uri(strict_source(t, here.node).port), **to_exchange(exchange="amq.headers"))
    wait_blocked(here, "s", "no route for exchange 'amq.headers'", forwarded=1)
    here.declare("odd")
    here.channel.bind("odd", "amq.headers", to="odd")
    here.wait_stored("in", 0)
    here.expect("even", numbers(0, 40, 2))
    here.expect("odd", numbers(1, 40, 2))


def test_a_waiting_shovel_survives_a_kill_and_returns_its_messages_when_it_is_deleted(t):
    """[link 12]"""
    here = posthorn_site(t)
    here.declare("in", NO_RETURNS)
    here.subscribe("out", "x", "known")
    here.channel.bind("in", "amq.topic", "#")
    for key, body in (("known", b"first"), ("unknown", b"second"), ("known", b"third")):
        here.publish(key, [body], "amq.topic")
    here.shovel(**to_exchange(exchange="x"))
    wait_blocked(here, "s", "routing key 'unknown'")
    here.restart()
    wait_blocked(here, "s", "routing key 'unknown'")
    here.delete_shovel()
    equal(bodies(here.take("in", 2)), [b"second", b"third"])
    here.expect("out", [b"first"])


def test_a_shovel_waits_for_the_queue_that_its_messages_name(t):
    """[link 12] Their own route is the default exchange."""
    here, there = two_sites(t)
    for name, uri in (("once", here.local), ("plain", here.uri(strict_source(t, here.node).port))):
        here.declare(name, NO_RETURNS, numbers(5))
        here.shovel(name, src_uri=uri, src_queue=name, dest_uri=there.uri(), dest_queue=None)
        here.wait_problem(name, f"'{name}'")
        equal(there.names("queues"), ["once"] if name == "plain" else [])
        there.declare(name)
        there.expect(name, numbers(5))


def test_a_shovel_from_an_exchange_does_not_wait_for_a_subscriber(t):
    """[link 12]"""
    here = posthorn_site(t)
    here.subscribe("out", "x", "wanted")
    here.shovel(src_queue=None, src_exchange="amq.topic", src_exchange_key="#", **to_exchange(exchange="x"))
    here.wait_link()
    for key in ("unwanted", "wanted"):
        here.publish(key, [key.encode()], "amq.topic")
    here.expect("out", [b"wanted"])
    wait_counted(here.node, "link_unroutable", 1)


def test_a_shovel_from_an_exchange_waits_for_the_queue_that_it_names(t):
    """[link 12]"""
    here = posthorn_site(t)
    here.shovel(src_queue=None, src_exchange="amq.topic", src_exchange_key="#", **to_exchange("jobs", exchange=""))
    here.wait_link()
    here.publish("key", numbers(3), "amq.topic")
    here.wait_problem("s", "'jobs'")
    here.declare("jobs")
    here.expect("jobs", numbers(3))


def test_a_waiting_shovel_asks_rarely(t):
    """[link 12] It backs off to one message a second. Without that, these retries would take milliseconds."""
    here = posthorn_site(t)
    here.declare("in", messages=numbers(100))
    here.shovel(src_uri=here.uri(strict_source(t, here.node).port), **to_exchange())
    wait_blocked(here, "s", "no route")

    def returns():
        return here.api("GET", "overview")["message_stats"]["return_unroutable"]
    before, began = poll("all messages have been tried", lambda: (count := returns()) >= 100 and count, WITHIN), time.monotonic()
    after = poll("it tries again", lambda: (count := returns()) >= before + 2 and count, WITHIN)
    require(after - before <= 8 + 2 * (time.monotonic() - began), f"{after - before} retries")
