"""Each key of a shovel, and the kinds of queues and messages that it moves."""
import time

from amqp_raw import typed
from applications import count_of, theatre
from behaviours_stage import bodies, long
from harness import equal, free_port, require
from link_stage import STREAM, WITHIN, eventually, numbers, posthorn_site, scenario, site, two_sites
from mqtt_stage import stage
from replicas import QUORUM

ACK_MODES = ("on-confirm", "on-publish", "no-ack")
PROPERTIES = {"content_type": "text/plain", "content_encoding": "utf-8", "delivery_mode": 2, "priority": 3, "correlation_id": "c",
              "reply_to": "r", "expiration": "600000", "message_id": "m", "timestamp": 7, "type": "t", "user_id": "guest", "app_id": "a",
              "headers": {"text": "é", "long": long(-1), "bytes": typed("x", b"\0\xff"), "nested": {"list": [True, typed("d", 0.5)]}}}


@scenario
def test_it_pushes_and_pulls_in_each_ack_mode(here, there):
    for mode in ACK_MODES:
        here.declare(f"in-{mode}", messages=numbers(50))
        keys = {"ack_mode": mode, "src_prefetch_count": 7}
        here.shovel(f"push-{mode}", src_queue=f"in-{mode}", dest_uri=there.uri(), dest_queue=mode, **keys)
        here.shovel(f"pull-{mode}", src_uri=there.uri(), src_queue=mode, dest_queue=f"out-{mode}", **keys)
    for mode in ACK_MODES:
        here.expect(f"out-{mode}", numbers(50))
        here.publish(f"in-{mode}", [b""], **PROPERTIES)
        equal(here.expect(f"out-{mode}", [b""])[0].properties, PROPERTIES, mode)
        here.publish(f"in-{mode}", [b"transient"], delivery_mode=1)
        equal(here.expect(f"out-{mode}", [b"transient"])[0].properties["delivery_mode"], 1)
    for mode in ACK_MODES if here.is_posthorn else ():
        for name in (f"push-{mode}", f"pull-{mode}"):
            here.wait_link(name, exactly_once=there.is_posthorn and mode == "on-confirm", forwarded=52, pending=0, lag=0, last_error=None)
        here.wait_stored(f"in-{mode}", 0)


@scenario
def test_exchanges_as_source_and_destination(here, there):
    here.subscribe("out", "x", "#")
    here.channel.bind("out", "amq.topic", "#")
    routes = {"same": ({}, ("amq.topic", "same.1")), "exchange": ({"dest_exchange": "x"}, ("x", "exchange.1")),
              "both": ({"dest_exchange": "x", "dest_exchange_key": "k"}, ("x", "k"))}
    for name, (keys, _) in routes.items():
        here.shovel(name, src_uri=there.uri(), src_queue=None, src_exchange="amq.topic", src_exchange_key=f"{name}.*", dest_queue=None, **keys)
    for name, (_, route) in routes.items():
        here.wait_link(name)
        there.publish("other.1", [b"unwanted"], "amq.topic")
        there.publish(f"{name}.1", [b"wanted"], "amq.topic")
        message, = here.expect("out", [b"wanted"])
        equal((message.exchange, message.routing_key), route)
        here.delete_shovel(name)
    eventually("the shovels' own queues", lambda: there.names("queues"), [])


@scenario
def test_added_headers_and_replaced_properties(here, there):
    began = int(time.time())
    there.declare("in")
    there.publish("in", [b"m"], app_id="old", type="kept", headers={"h": "kept", "x-shovelled": [{"shovel-name": "earlier"}]})
    here.shovel(src_uri=there.uri(), dest_add_forward_headers=True, dest_add_timestamp_header=True, dest_publish_properties={"app_id": "new"})
    properties = here.expect("out", [b"m"])[0].properties
    stamp = properties["headers"].pop("x-shovelled-timestamp")
    require(stamp.letter == "l" and began <= stamp.value <= time.time(), f"the timestamp is {stamp}")
    hop = {"shovelled-by": here.cluster_name(), "shovel-type": "dynamic", "shovel-name": "s", "shovel-vhost": here.vhost,
           "src-uri": there.shown(), "dest-uri": here.shown(is_local=True), "src-queue": "in", "dest-queue": "out"}
    equal(properties, {"app_id": "new", "type": "kept", "delivery_mode": 2,
                       "headers": {"h": "kept", "x-shovelled": [hop, {"shovel-name": "earlier"}]}})


@scenario
def test_it_declares_only_missing_queues(here, there):
    there.declare("existing", {"x-max-length": 5})
    here.shovel(src_queue_args={"x-max-length": 9}, dest_uri=there.uri(), dest_queue_args=QUORUM)
    here.shovel("other", src_uri=there.uri(), src_queue="existing", src_queue_args={"x-max-length": 6})
    here.wait_link()
    here.wait_link("other")
    for where, name, arguments in ((here, "in", {"x-max-length": 9}), (there, "out", QUORUM), (there, "existing", {"x-max-length": 5})):
        queue = where.api("GET", f"queues/~/{name}")
        require(queue["durable"] and arguments.items() <= queue["arguments"].items(), f"{name} is {queue}")


@scenario
def test_delete_after_a_count_and_the_queue_length(here, there):
    for limit, moved in ((13, 13), ("queue-length", 30)):
        there.declare("in", messages=numbers(30))
        here.shovel(f"after-{limit}", src_uri=there.uri(), src_delete_after=limit, src_prefetch_count=5)
        eventually("shovels", lambda: here.names("parameters/shovel"), [])
        there.wait_ready("in", 30 - moved)
        here.expect("out", numbers(moved))
        there.expect("in", numbers(moved, 30))


def test_delete_after_nothing_and_after_a_duration(t):
    here = posthorn_site(t)
    here.declare("in", messages=numbers(3))
    here.shovel("zero", src_delete_after=0)
    here.shovel("empty", src_queue="empty", src_delete_after="queue-length")
    here.shovel("duration", src_queue="idle", src_delete_after_duration=1)
    here.shovel("never", src_queue="idle", src_delete_after="never")
    eventually("shovels", lambda: here.names("parameters/shovel"), ["never"])
    here.expect("in", numbers(3))


def test_predeclared_queues_are_awaited(t):
    here, there = two_sites(t)
    there.declare("out")
    here.shovel(src_predeclared=True, dest_uri=there.uri(), dest_predeclared=True)
    here.wait_problem("s", "'in'")
    there.channel.call("queue.delete", queue="out")
    equal(here.names("queues"), [])
    here.declare("in", messages=numbers(3))
    here.wait_problem("s", "'out'")
    equal(there.names("queues"), [])
    there.declare("out")
    there.expect("out", numbers(3))


def test_its_consumer_and_connection_are_named(t):
    here, there = two_sites(t)
    here.shovel(src_uri=there.uri(), src_consumer_name="mover", src_consumer_args={"x-priority": 4}, src_prefetch_count=17, ack_mode="on-publish")
    there.wait_consumers("in", 1)
    consumer, = there.api("GET", "consumers/~")
    equal((consumer["consumer_tag"], consumer["arguments"], consumer["prefetch_count"]), ("mover", {"x-priority": 4}, 17))
    for where in (here, there):
        equal([each["client_properties"].get("connection_name") for each in where.api("GET", "connections")].count("Shovel s"), 1)


def test_lists_of_uris_and_two_remote_ends(t):
    here, there = two_sites(t)
    there.declare("in", messages=numbers(3))
    uris = [there.uri(free_port()), there.uri()]
    here.shovel(src_uri=uris, dest_uri=uris[::-1])
    there.expect("out", numbers(3))
    here.wait_link(src_uri=there.shown(), dest_uri=there.shown(), exactly_once=True)


def test_local_ends_and_a_changed_definition(t):
    here = posthorn_site(t)
    other = here.neighbour()
    here.declare("in", messages=numbers(3))
    here.shovel(src_protocol="local", src_uri="amqp://", dest_protocol="local", dest_uri=other.local)
    other.expect("out", numbers(3))
    here.wait_link(exactly_once=True, pending=0)
    here.shovel(dest_queue="changed")
    here.wait_link(dest_queue="changed")
    here.publish("in", numbers(3, 6))
    here.expect("changed", numbers(3, 6))
    equal(other.ready("out"), 0)


def test_keep_routing_delivers_to_one_queue_with_the_original_route(t):
    here, there = two_sites(t)
    there.subscribe("in", "x", "k")
    here.subscribe("bystander", "x", "k")
    for mode in ACK_MODES[:2]:
        there.publish("k", [b"m"], "x", headers={"CC": ["bystander"]})
        here.shovel(mode, src_uri=there.uri(), keep_routing=True, ack_mode=mode, src_delete_after=1)
        message, = here.expect("out", [b"m"])
        equal((message.exchange, message.routing_key, here.ready("bystander")), ("x", "k", 0))
        eventually("shovels", lambda: here.names("parameters/shovel"), [])


def test_priority_queues(t):
    here, there = two_sites(t)
    here.declare("in", {"x-max-priority": 5})
    for priority in (1, 5, 3):
        here.publish("in", numbers(priority * 10, priority * 10 + 10), priority=priority)
    here.shovel(dest_uri=there.uri(), src_prefetch_count=7)
    there.expect("out", numbers(50, 60) + numbers(30, 40) + numbers(10, 20))


def test_a_stream_is_copied_once_across_restarts(t):
    here, there = two_sites(t)
    there.declare("in", STREAM, numbers(30))
    here.shovel(src_uri=there.uri(), src_consumer_args={"x-stream-offset": "first"}, src_prefetch_count=7, dest_queue_args=STREAM)
    for count, victim in ((30, here), (40, there)):
        here.wait_ready("out", count)
        victim.restart()
        there.publish("in", numbers(count, count + 10))
    here.channel.call("basic.qos", prefetch_count=100)
    here.channel.consume("out", arguments={"x-stream-offset": "first"})
    equal(bodies(here.channel.deliveries(50, WITHIN)), numbers(50))
    equal(there.ready("in"), 50)


def test_a_stream_that_is_declared_again_is_copied_from_its_start(t):
    here = posthorn_site(t)
    here.declare("in", STREAM, numbers(10))
    here.shovel(src_consumer_args={"x-stream-offset": "first"}, src_predeclared=True)
    here.expect("out", numbers(10))
    here.channel.call("queue.delete", queue="in")
    here.declare("in", STREAM, numbers(10, 30))
    here.expect("out", numbers(10, 30))


def test_messages_at_the_size_limit(t):
    here, there = two_sites(t)
    large = t.random.randbytes(16 << 20)
    messages = [large[:(4 << 20) - 1000], large, b"small"]
    for mode in ACK_MODES[:2]:
        here.declare(mode, messages=messages)
        here.shovel(mode, src_queue=mode, dest_uri=there.uri(), ack_mode=mode)
        require(bodies(there.take("out", 3)) == messages, f"the bodies differ with {mode}")


def test_a_durable_actor_as_destination(t):
    here, there = posthorn_site(t), site(t, theatre(t))
    here.declare("in")
    here.publish("in", [b'{"amount": %d}' % number for number in range(100)], type="Add", content_type="application/json")
    here.shovel(dest_uri=there.uri(), dest_queue="counter/a", src_prefetch_count=7)
    here.wait_link(exactly_once=True, forwarded=100)
    eventually("the actor's sum", lambda: int(count_of(there.node, "a")), sum(range(100)))


def test_mqtt_5_properties_cross_an_exactly_once_link(t):
    here, there = two_sites(t)
    here.subscribe("in", "amq.topic", "#")
    here.shovel(dest_uri=there.uri(), dest_queue=None)
    clients = stage(t, [here.node])
    t.on_exit(clients.close)
    subscribers = [connect(node=there.node).subscribe("a/+", 2) for connect in (clients.connect, clients.persistent)]
    properties = {"content_type": "text/plain", "correlation_data": b"\xff\0", "response_topic": "r/s", "payload_format": 1,
                  "user_properties": [("k", "first"), ("a", "b"), ("k", "second")]}
    clients.connect().publish("a/b.c", "m", 2, **properties)
    for each in subscribers:
        message, = each.expect("m")
        equal((message.topic, message.qos, message.properties), ("a/b.c", 2, properties))
