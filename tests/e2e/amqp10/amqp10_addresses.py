"""AMQP 1.0 addresses, dynamic nodes and their permissions."""
from amqp10_raw import bodies, connect, ends
from amqp10_wire import byte, described, symbol, ulong
from applications import count_of, theatre
from harness import equal, poll, require
from management import door

ANN = ("ann", "secret")
VOLATILE = {"dynamic": True, "capabilities": "rabbitmq:volatile-queue"}


def session_of(node, **arguments):
    return connect(node.port, **arguments).session()


def queues_of(node):
    return sorted(each["name"] for each in door(node).ask("GET", "queues"))


def selector(text):
    return {"jms-selector": described(ulong(0x468c00000004), text)}


def send_all(one, target, *texts, **sections):
    link = one.sender(target)
    equal([link.send(text, header={"durable": True}, **sections).kind for text in texts], ["accepted"] * len(texts))
    link.detach()


def consumed(link):
    return bodies([each.settle() for each in link.drain()])


def add_ann(node, configure, write, read):
    door(node).ask("PUT", "users/ann", {"password": ANN[1], "tags": ""}, 201)
    door(node).ask("PUT", "permissions/%2F/ann", {"configure": configure, "write": write, "read": read}, 201)
    return session_of(node, login=ANN)


def test_every_form_reaches_its_node(t):
    one = session_of(t.node())
    for source, targets in (
            ("a/b ü%", ["/queues/a%2Fb%20%C3%BC%25", "/queue/a/b ü%", "/amq/queue/a%2fb ü%25", "queue://a/b ü%", "any::a/b ü%"]),
            ("topic://a.>", ["/topic/a.b.c", "/exchanges/amq.topic/a.%2F", "/exchange/amq.topic/a.b/c", "topic://a.b"]),
            ("/exchange/amq.fanout", ["/exchanges/amq.fanout", "/exchanges/amq.fanout/"]),
            ("Consumer.A.VirtualTopic.>", ["topic://VirtualTopic.orders"]),
            ({"address": "news::mine", "capabilities": "topic"}, ["topic://news", "mine"])):
        reader, relay = one.receiver(source), one.sender(None)
        for target in targets:
            send_all(one, target, "by link")
            equal(relay.send("by to", properties={"to": target}).kind, "accepted", target)
            equal(consumed(reader), ["by link", "by to"], target)
    equal([one.sender(target).send("x").kind for target in ("topic://unheard", "/topic/unheard")], ["accepted", "released"])


def test_a_bad_address_detaches_its_link_and_creates_nothing(t):
    """[amqp10 9]"""
    node = t.node()
    one = session_of(node)
    invalid = ["/", "/queues/", "/queues/a/b", "/queues/%zz", "/exchanges//k", "/exchanges/x/a/b", "/topic/", "queue://", "a::", "a\nb",
               "x" * 256, "/" + "ü" * 9000, {"address": "q", "dynamic": True}]
    missing = ["/queues/q", "/queues/%FF", "/amq/queue/q", "/exchange/x/k", "amq.mine", "a,b", "a.>", "*.a", "temp-topic://gone",
               "/queues/amq.mqtt%2Fx", {"address": "gone", "capabilities": "temporary-queue"}]
    for condition, addresses in (("amqp:invalid-field", invalid), ("amqp:not-found", missing)):
        for address in addresses:
            for attach in (one.sender, one.receiver):
                with ends("detach", condition):
                    attach(address)
    for source, fields in (("/exchanges/amq.topic/k", {}), ({"address": "q", "filter": selector("a =")}, {}),
                           ("q", {"properties": {"rabbitmq:priority": "high"}}), (VOLATILE, {"snd_settle_mode": 0})):
        with ends("detach", "amqp:invalid-field"):
            one.receiver(source, **fields)
    with ends("detach", "amqp:precondition-failed"):
        one.receiver("topic://t", properties={"rabbitmq:consumer-timeout": -1}).expect("flow")
    poll("no queue is left", lambda: not queues_of(node))
    send_all(one, "x" * 255, "still works")


def test_a_durable_actor_is_only_a_target(t):
    node = theatre(t)
    one = session_of(node)
    for address in ("/queues/counter%2Fa", "counter/a"):
        send_all(one, address, '{"amount": 2}', annotations={"x-basic-type": "Add"}, properties={"content_type": "application/json"})
        with ends("detach", "amqp:not-allowed"):
            one.receiver(address)
    equal(int(count_of(node, "a")), 4)
    equal(one.manage("GET", "/queues/counter%2Fa")[0], 200)


def test_the_anonymous_relay_reads_the_jms_destination_type(t):
    one = session_of(t.node())
    relay, topic = one.sender(None), one.receiver("topic://same")
    marks = [{"x-opt-jms-dest": byte(1)}, {"x-opt-jms-dest": byte(0)}, {"x-opt-to-type": "topic"}, {}]
    for number, annotations in enumerate(marks):
        equal(relay.send(str(number), annotations=annotations, properties={"to": "same"}).kind, "accepted")
    equal((consumed(topic), consumed(one.receiver("/queues/same"))), (["0", "2"], ["1", "3"]))
    for to, condition in ((None, "precondition-failed"), ("/bad", "precondition-failed"), ("/exchanges/x", "not-found"), ("temp-topic://x", "not-found")):
        equal(relay.send("x", properties={"to": to}).error.condition, "amqp:" + condition)
    equal(relay.send("x", properties={"to": "/queues/missing"}).kind, "released")


def test_temporary_destinations_belong_to_their_connection(t):
    node = t.node()
    owner, other = session_of(node), session_of(node)
    everything = other.receiver("topic://#")
    for kind, copies in (("temporary-queue", 1), ("temporary-topic", 2)):
        creator = owner.sender({"dynamic": True, "capabilities": kind})
        made = {"address": creator.remote.target.address, "capabilities": kind}
        readers = [owner.receiver(made) for _ in range(copies)]
        send_all(other, made, "reply")
        equal([consumed(each) for each in readers], [["reply"]] * copies)
        with ends("detach", "amqp:resource-locked"):
            other.receiver(made)
        for each in (*readers, creator):
            each.detach()
        with ends("detach", "amqp:not-found"):
            other.sender(made)
        reader = owner.receiver({"dynamic": True, "capabilities": kind})
        send_all(other, reader.remote.source.address, "direct")
        equal(consumed(reader), ["direct"])
    equal(consumed(everything), [])
    everything.detach()
    lasting = owner.sender({"dynamic": True, "dynamic_node_properties": {"lifetime-policy": described(symbol("amqp:delete-on-no-links:list"), [])}})
    owner.end()
    poll("the session's other nodes are deleted", lambda: ["/queues/" + name for name in queues_of(node)] == [lasting.remote.target.address])
    owner.connection.drop()
    poll("the last node is deleted", lambda: not queues_of(node))


def test_direct_replies_cross_protocols(t):
    node = t.node()
    one, channel = session_of(node), node.connect().channel()
    replies = one.receiver(VOLATILE, credit=5, snd_settle_mode=1)
    address = replies.remote.source.address
    send_all(one, "rpc", "ping", properties={"reply_to": address})
    channel.publish("", channel.get("rpc", no_ack=True).properties["reply_to"], "pong")
    equal(replies.one().body, b"pong")
    equal(one.manage("GET", address)[1]["consumer_count"], 1)
    replies.detach()
    equal(one.manage("GET", address)[0], 404)
    channel.consume("amq.rabbitmq.reply-to", no_ack=True)
    channel.publish("", "rpc", "ping", reply_to="amq.rabbitmq.reply-to")
    send_all(one, one.receiver("rpc", credit=1).one().properties.reply_to, "pong")
    equal(channel.deliveries(1)[0].body, b"pong")


def test_browsing_with_a_selector_and_no_local(t):
    """[amqp10 13]"""
    node = t.node()
    one, other = session_of(node), session_of(node)
    filters = {**selector("n = 1 OR n = 3"), "no-local": described(ulong(0x468c00000003), "NoLocalFilter{}")}
    for address in ("q", "topic://t"):
        reader = one.receiver({"address": address, "distribution_mode": "copy", "capabilities": "unknown",
                               "filter": {**filters, "odd": described(symbol("odd"), 1)}})
        echoed = reader.remote.source
        equal((echoed.filter, echoed.distribution_mode, echoed.capabilities), (filters, "copy", None))
        for number, sender in enumerate((one, other, other), 1):
            send_all(sender, address, str(number), application={"n": number})
        equal(bodies(reader.drain()), ["3"])
    equal(consumed(one.receiver("q")), ["1", "2", "3"])


def test_a_refused_link_changes_nothing(t):
    """[amqp10 9]"""
    node = t.node()
    guest, ann = session_of(node), add_ann(node, "^(amqp10-|unreadable|Consumer)", r"^(amqp10-|amq\.topic)", r"^(amqp10-|amq\.topic|Consumer|new)")
    door(node).ask("PUT", "topic-permissions/%2F/ann", {"exchange": "amq.topic", "write": "^mine", "read": "^mine"}, 201)
    virtual = "Consumer.A.VirtualTopic.T"
    guest.receiver(virtual).detach()
    for address in ("unreadable", "new", "/queues/missing", "topic://theirs", "/exchange/amq.direct/k", "Consumer.B.VirtualTopic.T", {"dynamic": True}):
        for attach in (ann.sender, ann.receiver):
            with ends("detach", "amqp:unauthorized-access"):
                attach(address)
        if isinstance(address, str):
            equal(ann.sender(None).send("x", properties={"to": address}).error.condition, "amqp:unauthorized-access")
    equal(queues_of(node), [virtual])
    ann.receiver(virtual)
    mine = ann.receiver({"address": "topic://mine", "durable": 2}, name="s")
    send_all(ann, "topic://mine", "kept")
    mine.detach(closed=False)
    with ends("detach", "amqp:unauthorized-access"):
        ann.receiver({"address": "topic://theirs", "durable": 2}, name="s")
    door(node).ask("PUT", "permissions/%2F/ann", {"configure": "", "write": "", "read": ".*"}, 204)
    require("configure" in ann.receiver(None, name="s").detach().error.description, "deleting needs the permission")
    equal(consumed(ann.receiver(None, name="s")), ["kept"])
