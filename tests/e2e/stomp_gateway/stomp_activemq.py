"""ActiveMQ's headers and its dialect. These tests speak only STOMP, so they also run against ActiveMQ."""
import time

from harness import equal
from stomp_clients import bodies, broker, client, drain, fails, name

DIALECT = ("--stomp-dialect", "activemq")


def test_the_host_is_ignored_and_a_bare_name_is_a_queue(t):
    port, queue = broker(t, *DIALECT), name(t, "")
    client(port, host="anything").send(queue, "x")
    equal(drain(port, "/queue/" + queue), ["x"])


def test_a_bare_name_can_be_multicast(t):
    port, topic = broker(t, *DIALECT), name(t, "")
    readers = [client(port).subscribe(topic, subscription_type="MULTICAST") for _ in range(2)]
    client(port).send(topic, *"ab", destination_type="MULTICAST")
    equal([each.one().body for each in readers], [b"a", b"a"])


def test_the_wildcard_matches_the_rest_of_a_topic(t):
    topic = name(t, "/topic/")
    one = client(broker(t, *DIALECT)).subscribe(topic + ".>").send(topic + "x.a", "no").send(topic + ".a.b", "yes")
    equal(one.rest(topic + ".c"), ["yes"])


def test_nack_discards_and_unsubscribe_requeues(t):
    """[stomp 6]"""
    port, queue = broker(t, *DIALECT), name(t)
    one = client(port).subscribe(queue, id="s", ack="client-individual").send(queue, *"ab")
    one.ack(one.take(2)[0], "NACK").call("UNSUBSCRIBE", id="s")
    equal(drain(port, queue), ["b"])


def test_a_text_message_has_no_content_length(t):
    queue = name(t)
    one = client(broker(t, *DIALECT)).subscribe(queue).call("SEND", "text", destination=queue).send(queue, "bytes")
    equal([each.headers.get("content-length") for each in one.take(2)], [None, "5"])


def test_each_consumer_queue_of_a_virtual_topic_gets_a_copy(t):
    port, topic = broker(t, *DIALECT), name(t, "VirtualTopic.")
    online = client(port).subscribe(f"/queue/Consumer.A.{topic}")
    client(port).subscribe(f"/queue/Consumer.B.{topic}").close()
    equal(online.send("/topic/" + topic, "x").one().headers["destination"], f"/queue/Consumer.A.{topic}")
    equal(drain(port, f"/queue/Consumer.B.{topic}"), ["x"])


def test_clients_subscribe_to_their_temporary_queues(t):
    port, queue = broker(t, *DIALECT), name(t)
    caller = client(port).subscribe("/temp-queue/t", id="replies").send(queue, "ping", reply_to="/temp-queue/t")
    server = client(port).subscribe(queue)
    server.send(server.one().headers["reply-to"], "pong")
    reply = caller.one()
    equal((reply.body, reply.headers["subscription"], reply.headers["destination"]), (b"pong", "replies", "/temp-queue/t"))


def test_a_named_durable_subscription_is_resumed_changed_and_deleted(t):
    """[stomp 9]"""
    port, topic, other, me = broker(t), name(t, "/topic/"), name(t, "/topic/"), name(t, "")
    named, sender = {"id": "s", "activemq_subscriptionName": "news"}, client(port)
    one = client(port, client_id=me).subscribe(topic, **named).call("UNSUBSCRIBE", id="s")
    sender.send(topic, "kept")
    equal(one.subscribe(topic, **named).rest(topic), ["kept"])
    one.call("UNSUBSCRIBE", id="s").subscribe(other, **named).send(topic, "of the old topic")
    equal(one.rest(other), [])
    one.call("UNSUBSCRIBE", id="s").call("UNSUBSCRIBE", **named).send(other, "dropped")
    equal(one.subscribe(other, **named).rest(other), [])


def test_no_local_leaves_out_the_connections_own_messages(t):
    port, topic = broker(t), name(t, "/topic/")
    first, second = (client(port).subscribe(topic, activemq_noLocal="true") for _ in range(2))
    first.send(topic, "from first")
    second.send(topic, "from second")
    client(port).send(topic, "from third")
    equal((bodies(first.take(2)), bodies(second.take(2))), (["from second", "from third"], ["from first", "from third"]))


def test_an_exclusive_consumer_gets_everything_until_it_leaves(t):
    port, queue = broker(t), name(t)
    first, second = (client(port).subscribe(queue, activemq_exclusive="true") for _ in range(2))
    equal(first.send(queue, *"abc").rest(queue), list("abc"))
    first.close()
    equal(second.rest(queue), [])


def test_the_higher_priority_is_served_up_to_its_prefetch(t):
    """[stomp 10]"""
    port, queue = broker(t), name(t)
    low, high = client(port).subscribe(queue), client(port).subscribe(queue, ack="client", activemq_priority=5, activemq_prefetchSize=2)
    client(port).send(queue, *"abc")
    equal((bodies(high.take(2)), low.rest(queue)), (["a", "b"], ["c"]))


def test_expires_is_an_absolute_time(t):
    port, queue, now = broker(t), name(t), int(time.time() * 1000)
    client(port).send(queue, "past", expires=now - 1000).send(queue, "future", expires=now + 600_000).send(queue, "never", expires=0)
    equal(drain(port, queue), ["future", "never"])


def test_a_scheduled_message_waits_for_its_delay(t):
    port, queue = broker(t), name(t)
    one = client(port).subscribe(queue).send(queue, "late", AMQ_SCHEDULED_DELAY=600_000).send(queue, "soon", AMQ_SCHEDULED_DELAY=100)
    equal((one.one().body, one.rest(queue)), (b"soon", []))


def test_a_repeating_schedule_is_refused(t):
    with fails("not supported"):
        client(broker(t)).send(name(t), "x", AMQ_SCHEDULED_REPEAT=3, AMQ_SCHEDULED_PERIOD=1000)
