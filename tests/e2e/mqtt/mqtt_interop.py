"""MQTT together with AMQP, STOMP, the management API, metrics and the firehose."""
import urllib.parse

from behaviours_stage import confirming
from harness import equal, poll, require
from mqtt_raw import tcp, will_of
from mqtt_stage import own_stage, scenario_for_both_sessions


def amqp_subscriber(s, key, exchange="amq.topic"):
    channel = confirming(s.node.connect().channel())
    queue = channel.queue(exclusive=True).queue
    channel.bind(queue, exchange, key)
    channel.consume(queue, no_ack=True)
    return channel


@scenario_for_both_sessions
def test_amqp_consumers_get_publishes_and_wills(s):
    channel, publisher = amqp_subscriber(s, s.root + ".*"), s.client(will=will_of(s.topic("will")))
    for qos in range(3):
        publisher.publish(s.topic("a.b"), qos, qos, content_type="text/plain", correlation_data="c", response_topic="r/s",
                          message_expiry=60, user_properties=[("k", "first"), ("k", "second")])
        got = channel.wait("basic.deliver")
        equal((got.exchange, got.routing_key, int(got.body)), ("amq.topic", s.root + ".a/b", qos))
        equal(got.properties, {"content_type": "text/plain", "correlation_id": "c", "expiration": "60000", "delivery_mode": 2 if qos else 1,
                               "headers": {"k": "first", "x-reply-to-topic": "r.s"}})
    publisher.publish(s.topic("x" * 300), "A long topic reaches only MQTT subscribers.")
    publisher.drop()
    equal(channel.wait("basic.deliver").body, b"gone")


@scenario_for_both_sessions
def test_subscribers_get_amqp_and_http_publishes(s):
    channel, key = confirming(s.node.connect().channel()), s.root + ".a"
    channel.publish("amq.topic", key, "early", mandatory=True)
    channel.wait("basic.return")
    subscriber = s.client().subscribe(s.topic("+"), 2)
    channel.publish("amq.topic", s.root + ".#", "not a topic", delivery_mode=2)
    for mode in (1, 2):
        channel.publish("amq.topic", key, "x", delivery_mode=mode, correlation_id="c", headers={"n": 5, "list": [1], "x-reply-to-topic": "r.s"})
        got = subscriber.expect("x")[0]
        equal((got.topic, got.qos), (s.topic("a"), mode - 1))
        equal(got.properties, {"correlation_data": b"c", "response_topic": "r/s", "user_properties": [("n", "5")]})
    channel.confirm()
    message = {"properties": {}, "routing_key": key, "payload": "from HTTP", "payload_encoding": "string"}
    equal(s.api("POST", "exchanges/%2F/amq.topic/publish", message)["routed"], True)
    subscriber.expect("from HTTP")


@scenario_for_both_sessions
def test_a_dead_letter_keeps_its_properties_under_its_new_topic(s):
    channel = s.node.connect().channel()
    channel.queue(s.root, durable=True, arguments={"x-message-ttl": 0, "x-dead-letter-exchange": "amq.topic", "x-dead-letter-routing-key": s.root + ".dead"})
    channel.bind(s.root, "amq.topic", s.root)
    subscriber, sent = s.client().subscribe(s.topic("dead")), [("k", "1"), ("k", "2")]
    s.connect().publish(s.root, "x", user_properties=sent)
    got = subscriber.expect("x")[0].properties["user_properties"]
    equal((got[:2], dict(got)["x-first-death-reason"]), (sent, "expired"))


def test_stomp_clients_exchange_messages_with_devices(t):
    s = own_stage(t)
    device, sock = s.connect().subscribe("to/device"), tcp(s.node.port)
    sock.sendall(b"CONNECT\naccept-version:1.2\nhost:/\nlogin:guest\npasscode:guest\n\n\0SUBSCRIBE\nid:1\ndestination:/topic/from.*\n\n\0"
                 b"SEND\ndestination:/topic/to.device\nunit:K\n\ncommand\0")
    equal(device.expect("command")[0].properties["user_properties"], [("unit", "K")])
    device.publish("from/device", "reading", user_properties=[("unit", "C")])
    frames = [b"".join(iter(lambda: sock.recv(1) or b"\0", b"\0")) for _ in range(2)]
    require({b"MESSAGE", b"destination:/topic/from.device", b"unit:C", b"reading"} <= set(frames[1].split(b"\n")), frames)


def test_another_exchange_can_serve_mqtt(t):
    s = own_stage(t, "--mqtt-exchange", "devices")
    s.api("PUT", "exchanges/%2F/devices", {"type": "topic", "durable": True}, 201)
    channel, subscribers = amqp_subscriber(s, "t", "devices"), [s.connect().subscribe("t"), s.persistent().subscribe("t")]
    channel.publish("amq.topic", "t", "elsewhere", delivery_mode=2)
    s.connect().publish("t", "x")
    equal(channel.wait("basic.deliver").body, b"x")
    for each in subscribers:
        each.expect("x")


def test_the_firehose_shows_publishes_and_deliveries(t):
    s = own_stage(t)
    s.api("PUT", "vhosts/%2F", {"tracing": True}, 204)
    channel = amqp_subscriber(s, "#", "amq.rabbitmq.trace")
    for client, qos in ((s.connect(), 0), (s.persistent(), 1), (s.persistent(), 2)):
        client.subscribe(s.topic(qos), qos).publish(s.topic(qos), qos, qos)
        client.expect(qos)
        equal(sorted((each.routing_key.split(".")[0], int(each.body)) for each in channel.deliveries(2)), [("deliver", qos), ("publish", qos)])


def test_the_firehose_and_the_tracer_show_a_will(t):
    s = own_stage(t)
    s.api("PUT", "vhosts/%2F", {"tracing": True}, 204)
    channel = amqp_subscriber(s, "publish.#", "amq.rabbitmq.trace")
    s.api("POST", "trace", {"exchange": "amq.topic"}, 201)
    device = s.connect(will=will_of("gone", "bye"))
    device.disconnect(0x04)
    copy, = channel.deliveries(1)
    equal((copy.routing_key, copy.body, copy.properties["headers"]["connection"]), ("publish.amq.topic", b"bye", f"the will of {device.id}"))
    equal([each["routing_key"] for each in s.api("GET", "trace")["messages"]], ["gone"])


def test_operators_see_count_and_close_connections(t):
    s = own_stage(t)
    witness = s.connect(4, s.connect().id).subscribe("will").subscribe("other", 0)
    device = s.persistent(will=will_of("will")).subscribe("t")
    equal([s.metric(f"posthorn_mqtt_{name}") for name in ("subscriptions", "takeovers_total")], [3, 1])
    poll("the replaced connection ends", lambda: len(s.api("GET", "connections")) == 2)
    listed = {each["protocol"]: each for each in s.api("GET", "connections")}
    equal({name: each["client_properties"]["client_id"] for name, each in listed.items()}, {"MQTT 3.1.1": witness.id, "MQTT 5.0": device.id})
    equal(s.queues(""), [f"mqtt-subscription-{device.id}qos1"])
    s.api("DELETE", "connections/" + urllib.parse.quote(listed["MQTT 5.0"]["name"], safe=""), status=204)
    device.closed_with(0x98)
    witness.expect("gone")
    s.connect(client_id=device.id)
    witness.disconnect()
    poll("nothing is left", lambda: not s.queues("") and s.metric("posthorn_mqtt_subscriptions") == 0)


def test_a_client_recovers_when_an_operator_deletes_its_queue(t):
    s = own_stage(t)
    device = s.persistent().subscribe("t", 2)
    s.connect().publish("t", "before", 2)
    device.expect("before")
    s.api("DELETE", f"queues/%2F/mqtt-subscription-{device.id}qos1", status=204)
    device.wait_gone()
    device = s.persistent(client_id=device.id)
    if not device.connack.session_present:
        device.subscribe("t", 2)
    s.connect().publish("t", "after", 2)
    device.expect("after")
