"""Messages and records that become turns of a worker's actors: docs/operating/workers.md."""
import json

import amqp10_raw
import mqtt_stage
import stomp_clients
import typescript_sdk
from applications import GUEST, request
from discards import listed
from harness import equal, poll, require
from kafka_batches import record
from kafka_log import crash
from kafka_stage import one_node
from mqtt_exactly_once import faults, sender
from mqtt_raw import will_of
from worker_client import TIMEOUT, actor, caller, manifest, worker

RECORDS = {"topic": "records", "message": "add"}


def on(pattern, message="add", exchange="amq.topic"):
    return {"exchange": exchange, "pattern": pattern, "message": message}


def shop(*subscriptions, release="1", **options):
    kind = actor("stock", "add", "take", "relay", queries=["seen"], subscriptions=list(subscriptions), options=options)
    return manifest("shop", kind, release=release, shards=3)


def remember(_, state, message):
    """The state is the list of all messages."""
    if message["type"] == "seen":
        return {"reply": state or []}
    if message["type"] == "relay":
        return {"effects": [{"do": "publish", "exchange": "amq.topic", "routingKey": "in.a", "type": "take", "body": message["body"]}]}
    return {"state": [*(state or []), {**message, "body": message["body"].decode()}]}


def deploy(t, node, *subscriptions, **more):
    return worker(t, node, shop(*subscriptions, **more)).serve(remember)


def seen(t, node, count, name="a"):
    client = caller(t, node)

    def query():
        reply = client.call("request", to="stock/" + name, type="seen", body=b"{}", within=0)
        return reply.get("type") == "posthorn.result" and len(found := client.request("stock/" + name, "seen")) >= count and found
    return poll(f"stock/{name} has had {count} turns", query, TIMEOUT)


def expect_turns(t, node, *wanted, name="a"):
    equal([f"{each['type']} {each['body']}" for each in seen(t, node, len(wanted), name)], list(wanted))


def confirming(node, **login):
    channel = node.connect(**login).channel()
    channel.call("confirm.select")
    return channel


def publish(channel, key, body, exchange="amq.topic", **properties):
    """Returns false if the message is unroutable."""
    channel.publish(exchange, key, str(body).encode(), mandatory=True, **properties)
    if channel.wait("basic.ack", "basic.return").name == "basic.ack":
        return True
    channel.wait("basic.ack")
    return False


def publish_in_each_protocol(t, s, node):
    """Returns the bodies. No message asks to be persistent."""
    devices = mqtt_stage.stage(t, [node])
    require(publish(confirming(node), "in.a", 0), "the message is routed")
    amqp10_raw.connect(node.port).session().sender("/exchanges/amq.topic/in.a").send("1")
    stomp_clients.client(node.port).send("/topic/in.a", "2").close()
    device = devices.connect(4)
    for qos in range(3):
        device.publish("in/a", 3 + qos, qos)
    devices.persistent().publish("in/a", 6, 2)
    s.api("POST", "exchanges/%2F/amq.topic/publish", {"routing_key": "in.a", "payload": "7", "payload_encoding": "string", "properties": {}})
    equal(caller(t, node).call("publish", exchange="amq.topic", routingKey="in.a", body=b"8").get("error"), None)
    caller(t, node).tell("stock/b", "relay", 9)
    s.produce("records", [record(b"10", b"a")])
    return list(range(11))


def expect_once(t, node, numbers):
    found = seen(t, node, len(numbers))
    equal(sorted(int(each["body"]) for each in found), sorted(numbers))
    equal({(each["type"], each.get("contentType")) for each in found}, {("add", None)})


def test_a_confirmed_message_of_each_protocol_is_one_turn_after_a_kill(t):
    s = one_node(t)
    s.topic("records")
    worker(t, s.node, shop(on("in.{id}"), RECORDS)).close()
    numbers = publish_in_each_protocol(t, s, s.node)
    crash(s.node)
    require(publish(confirming(s.node), "in.a", 20), "the subscription needs no worker")
    mqtt_stage.stage(t, [s.node]).connect(will=will_of("in/a", 21, 0)).drop()
    deploy(t, s.node, on("in.{id}"), RECORDS)
    expect_once(t, s.node, [*numbers, 20, 21])


def test_a_publisher_controls_neither_the_handler_nor_the_request(t):
    s = one_node(t)
    s.topic("records")
    deploy(t, s.node, on("in.{id}"), RECORDS)
    channel, types = confirming(s.node), ("take", "seen", "posthorn.cancel")
    headers = {"x-idempotency-key": "k", "x-once-sender": "s", "x-once-number": 1, "x-reply-only": True, "site": "north"}
    for exchange, key in (("amq.topic", "in.a"), ("records", "a")):
        for name in types:
            publish(channel, key, name, exchange, type=name, reply_to="stock/b", correlation_id="ask-1", headers=headers)
    expect_turns(t, s.node, *[f"add {name}" for name in types * 2])
    first = seen(t, s.node, 1)[0]
    equal([first.get(field) for field in ("exchange", "routingKey", "headers", "contentType", "caller", "answers")],
          ["amq.topic", "in.a", {"site": "north"}, "", None, None])
    require("\nposthorn_subscribed_messages_total 6" in s.node.http_get("/metrics")[1], "the messages are counted")


def test_each_actor_gets_a_message_once_and_in_order(t):
    node = one_node(t).node
    deploy(t, node, on("out.{id}.#", "take"), on("#.{id}"))
    channel = confirming(node)
    channel.bind("stock/a", "amq.topic", "#")
    for number in range(100):
        channel.publish("amq.topic", ("in.a", "out.a")[number % 2], b"%d" % number)
    channel.publish("amq.topic", "out.a.b", b"both")
    expect_turns(t, node, *[f"{('add', 'take')[number % 2]} {number}" for number in range(100)], "take both")
    expect_turns(t, node, "add both", name="b")


def test_subscriptions_follow_deploys_rollbacks_and_deletion(t):
    s = one_node(t)
    s.topic("records")
    channel = confirming(s.node)

    def publish_both(number):
        s.produce("records", [record(b"%d" % number, b"k")])
        poll("the feed has no lag", lambda: all(each["lag"] == 0 for each in s.api("GET", "topics/%2F/records")["feeds"]), TIMEOUT)
        return publish(channel, "in.a", number)
    equal(publish_both(0), False)
    workers = [deploy(t, s.node, on("in.{id}"), RECORDS)]
    publish_both(1)
    workers.append(deploy(t, s.node, on("in.{id}", "take"), {**RECORDS, "message": "take"}, release="2"))
    publish_both(2)
    workers.append(deploy(t, s.node, release="3"))
    equal(publish_both(3), False)
    s.api("POST", "services/shop/use", {"release": "1"}, 204)
    publish_both(4)
    expect_turns(t, s.node, "add 1", "take 2", "add 4")
    # The topic's subscription has kept its position during the release without it.
    expect_turns(t, s.node, "add 1", "take 2", "add 3", "add 4", name="k")
    for each in workers:
        each.close()
    poll("the service is deleted", lambda: request(s.node, "DELETE", "/api/services/shop", user=GUEST).status == 204, TIMEOUT)
    equal((publish_both(5), s.api("GET", "topics/%2F/records")["feeds"]), (False, []))


def test_a_subscription_continues_an_operators_feed(t):
    s = one_node(t)
    s.produce(s.topic("records"), [record(b"{}", b"a"), record(b"stops the feed"), record(b"2", b"a")])
    deploy(t, s.node)
    confirming(s.node).bind("stock/", "records", **{"x-stream-offset": "first", "x-type": "take"})
    expect_turns(t, s.node, "take {}")
    deploy(t, s.node, RECORDS, release="2")
    expect_turns(t, s.node, "take {}", "add 2")


def test_missing_sources_and_invalid_ids_are_reported(t):
    s = one_node(t)
    deploy(t, s.node, on("in.{id}", exchange="later"), RECORDS)
    channel = confirming(s.node)
    for number in range(2):
        poll("the problem is listed", lambda: "there is no exchange 'later'" in str(s.api("GET", "problems")), TIMEOUT)
        channel.exchange("later", "direct")
        s.topic("records")
        poll("the problem has ended", lambda: not listed(s.node, "subscription_refused"), TIMEOUT)
        ids = ("", "two words", "a/b", "k" * 250, "k" * 249)
        equal([publish(channel, "in." + each, number, "later") for each in ids], [True] * 5)
        s.produce("records", [record(b"%d" % number, each.encode()) for each in ids])
        seen(t, s.node, 2 * number + 2, ids[-1])
        for name in ("later", "records"):
            channel.call("exchange.delete", exchange=name)
    poll("all invalid ids are kept", lambda: s.api("GET", "queues/%2F/amq.kept").get("messages") == 16, TIMEOUT)
    headers = s.node.connect().channel().get("amq.kept").properties["headers"]
    require("cannot be the id of an actor" in headers["x-last-death-text"], headers)


def publish_indirectly(s):
    """Returns the bodies."""
    channel = confirming(s.node)
    channel.queue("expiring", durable=True, arguments={"x-message-ttl": 0, "x-dead-letter-exchange": "amq.topic", "x-dead-letter-routing-key": "in.a"})
    channel.call("exchange.bind", destination="amq.topic", source="amq.fanout", routing_key="")
    for number, queue in enumerate(("moved", "shovelled"), 30):
        channel.queue(queue, durable=True)
        publish(channel, queue, number, "")
    s.api("POST", "queues/%2F/moved/move", {"exchange": "amq.topic", "routing_key": "in.a"})
    shovel = {"src-uri": "amqp://", "src-queue": "shovelled", "dest-uri": "amqp://", "dest-exchange": "amq.topic", "dest-exchange-key": "in.a"}
    s.api("PUT", "parameters/shovel/%2F/in", {"value": shovel}, 201)
    publish(channel, "expiring", 32, "")
    publish(channel, "in.a", 33, "amq.fanout")
    publish(channel, "in.a", 34, headers={"x-scheduled-delay": 1})
    channel = s.node.connect().channel()
    channel.call("tx.select")
    channel.publish("amq.topic", "in.a", b"35")
    channel.call("tx.commit")
    return list(range(30, 36))


def test_messages_that_the_broker_passes_on_are_turns(t):
    s = one_node(t)
    deploy(t, s.node, on("in.{id}"))
    expect_once(t, s.node, publish_indirectly(s))


def test_an_invalid_id_that_the_broker_passes_on_is_kept(t):
    s = one_node(t)
    deploy(t, s.node, on("in.{id}"))
    channel = confirming(s.node)
    channel.queue("expiring", durable=True, arguments={"x-message-ttl": 0, "x-dead-letter-exchange": "amq.topic", "x-dead-letter-routing-key": "in.a b"})
    publish(channel, "in.a b", 1)
    publish(channel, "expiring", 2, "")
    publish(channel, "in.a b", 3, headers={"x-scheduled-delay": 1})
    poll("all three are kept", lambda: s.api("GET", "queues/%2F/amq.kept").get("messages") == 3, TIMEOUT)
    for _ in range(3):
        headers = channel.get("amq.kept").properties["headers"]
        require("cannot be the id of an actor" in headers["x-last-death-text"], headers)


def test_a_full_mailbox_rejects_the_publish(t):
    node = one_node(t).node
    worker(t, node, shop(on("in.{id}"), maxLength=2)).close()
    device = mqtt_stage.stage(t, [node]).connect()
    poll("a publish is rejected", lambda: device.try_publish("in/a", 0) == 0x97, TIMEOUT, 0)
    equal(mqtt_stage.stage(t, [node]).persistent().try_publish("in/a", 0, 2), 0x97)


METER = """
import { actor, serve } from 'posthorn';
await serve('meters', [actor('meter', {
  state: { count: 0 },
  subscriptions: [{ exchange: 'amq.topic', pattern: '{id}', message: 'read' }],
  on: { read(turn, number) { turn.publish('amq.fanout', turn.id, [number, turn.state.count++]); } },
})]);
"""


def test_mqtt_changes_a_typescript_actor_that_publishes_to_amqp_once_across_kills(t):
    s = mqtt_stage.own_stage(t)
    channel = confirming(s.node)
    channel.queue("readings", durable=True)
    channel.bind("readings", "amq.fanout")
    typescript_sdk.worker(t, s.node, METER)
    device = sender(s)
    t.on_exit(lambda: setattr(device, "is_stopping", True))
    device.start()

    def consume(count):
        """It acknowledges nothing, so each consumer gets all that the actor has ever published."""
        consumer = s.node.connect().channel()
        consumer.consume("readings")
        return [json.loads(each.body) for each in consumer.deliveries(count, 60)]
    for _ in range(t.rounds(2)):
        goal = device.count + t.random.randrange(20, 100)
        device.limit = 1_000_000
        consume(goal)
        crash(s.node)
    device.limit = device.count + 50
    poll("all publishes are complete", lambda: device.failure or (device.count == device.limit and not device.in_flight), 60)
    equal(device.failure, None)
    s.connect().publish(s.root, device.limit)  # A duplicate would come before this one.
    numbers, counts = zip(*consume(device.limit + 1))
    equal((faults(numbers, device.limit + 1), counts), ({}, numbers))
    t.note(f"{len(numbers)} messages arrived exactly once")
