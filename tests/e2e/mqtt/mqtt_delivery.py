"""MQTT publishing and subscribing: QoS, filters, properties and flow control."""
import itertools

from harness import equal, require
from mqtt_raw import NO_LOCAL, VERSIONS, connect_frame, frame, payloads, publish_frame, subscribe_frame
from mqtt_stage import scenario, scenario_for_both_sessions


@scenario_for_both_sessions
def test_all_versions_exchange_messages_at_the_lower_qos(s):
    """[mqtt 1]"""
    subscribers = [(s.client(version).subscribe(s.topic("#"), qos), qos) for version in VERSIONS for qos in range(3)]
    for version, qos in itertools.product(VERSIONS, range(3)):
        topic = s.topic(version, qos)
        s.client(version).publish_all([(topic, n) for n in range(4)], qos)
        for each, granted in subscribers:
            got = [each.take() for _ in range(4)]
            equal([(m.topic, int(m.payload), m.qos, m.dup) for m in got], [(topic, n, min(qos, granted), False) for n in range(4)])
    for each, _ in subscribers:
        each.ping()
        equal(each.inbox, [])


@scenario_for_both_sessions
def test_a_backlog_and_large_payloads_arrive_whole_and_in_order(s):
    """[mqtt 1]"""
    subscriber = s.client(4).subscribe(s.root)
    bodies = [b"", *(s.t.random.randbytes(size) for size in (1_000_000, 16_384, *range(250)))]
    s.client().publish_all([(s.root, each) for each in bodies])
    require([subscriber.take().payload for _ in bodies] == bodies, "the payloads differ")


@scenario_for_both_sessions
def test_a_repeated_qos_2_publish_is_delivered_once(s):
    """[mqtt 1]"""
    subscriber, publisher = s.client().subscribe(s.root, 2), s.client()
    for payload in ("first", "same identifier"):
        publisher.send(publish_frame(5, s.root, payload, 2, 7) + publish_frame(5, s.root, payload, 2, 7, dup=True))
        equal([publisher.wait("pubrec").code for _ in range(2)], [0, 0])
        equal(publisher.release(7), 0)
    subscriber.expect("first", "same identifier")
    require(publisher.release(7) in (0, 0x92), "a repeated PUBREL gets its PUBCOMP")


@scenario_for_both_sessions
def test_packets_may_be_pipelined_or_split_anywhere(s):
    for piece_size in (1000, 1):
        raw, topic = s.raw(4), s.topic(piece_size)
        data = connect_frame(4, s.new_id(), not s.is_persistent) + subscribe_frame(4, {topic: 1}) + publish_frame(4, topic, "x" * 200, 1, 2)
        for at in range(0, len(data), piece_size):
            raw.send(data[at:at + piece_size])
        equal([raw.wait("connack", "suback", "puback").kind for _ in range(3)], ["connack", "suback", "puback"])
        raw.expect("x" * 200)


@scenario_for_both_sessions
def test_a_publish_directly_before_the_close_is_delivered(s):
    subscriber = s.client().subscribe(s.root)
    for qos, retain in itertools.product((0, 1), (False, True)):
        publisher = s.client(4)
        publisher.send(publish_frame(4, s.root, qos, qos, retain=retain) + frame("disconnect"))
        publisher.drop()
        subscriber.expect(qos)


@scenario_for_both_sessions
def test_acknowledgements_keep_the_order_of_the_publishes(s):
    """[mqtt 5]"""
    s.persistent().subscribe(s.topic(0))
    publisher = s.client()
    publisher.send(b"".join(publish_frame(5, s.topic(n % 2), "x", 1, n) for n in range(2, 12)))
    answers = [publisher.wait("puback") for _ in range(10)]
    equal([(each.id, each.code) for each in answers], [(n, 0x10 * (n % 2)) for n in range(2, 12)])


@scenario_for_both_sessions
def test_a_subscription_is_replaced_and_removed(s):
    subscriber, publisher = s.client().subscribe(s.topic("*")), s.connect()
    for qos in (1, 0, 1):
        subscriber.subscribe(s.topic("+"), qos)
        publisher.publish(s.topic("a"), qos)
        equal(subscriber.expect(qos)[0].qos, qos)
    equal(subscriber.unsubscribe(s.topic("+"), s.topic("#")), [0, 0x11])
    publisher.publish_all([(s.topic("a"), "removed"), (s.topic("*"), "kept")])
    subscriber.expect("kept")


@scenario_for_both_sessions
def test_no_local_skips_the_clients_own_messages(s):
    """[mqtt 13]"""
    own, other = s.client(), s.connect()
    for qos in (0, 1):
        own.subscribe(s.root, qos | NO_LOCAL)
        own.publish(s.root, "own", qos)
        other.publish(s.root, "other", qos)
        own.expect("other")
    own.subscribe(s.topic("#"), 0).publish(s.root, "through the other filter")
    equal(own.expect("through the other filter")[0].qos, 0)


@scenario_for_both_sessions
def test_overlapping_filters_yield_one_copy(s):
    """[mqtt 14]"""
    subscribers, publisher = [(s.client(), {}), (s.client(), {"subscription_ids": [268_435_455]})], s.connect()
    for levels, qos in (("#", 0), ("a/+", 1), ("+/b", 1)):
        for subscriber, identifier in subscribers:
            subscriber.subscribe(s.topic(levels), qos, **identifier)
    for levels, qos, expected in (("a/b", 1, 1), ("a/c", 0, 0), ("c", 1, 0)):
        publisher.publish(s.topic(levels), levels, qos)
        for subscriber, identifier in subscribers:
            got = subscriber.expect(levels)[0]
            equal((got.qos, got.properties), (expected, identifier))


@scenario_for_both_sessions
def test_filters_match_by_levels(s):
    """[mqtt 15] In this table, @ is the test's own level."""
    table = {"@/a/#": ["@/a", "@/a/", "@/a/b", "@/a/*", "@/a//c"], "@/a/+": ["@/a/", "@/a/b", "@/a/*"], "@/a/*": ["@/a/*"],
             "@/a.b": ["@/a.b"], "@/a/b": ["@/a/b"], "@/+": ["@/a", "@/a.b", "@/größe m²"], "@/+/+/c": ["@/a//c"],
             "+/@": ["/@", "x/@"], "$x/@/#": ["$x/@"]}
    subscribers = {each: s.client().subscribe(each.replace("@", s.root)) for each in table}
    topics = dict.fromkeys(itertools.chain(*table.values()))
    s.connect().publish_all([(each.replace("@", s.root), each) for each in topics])
    for topic_filter, expected in table.items():
        got = subscribers[topic_filter].expect(*expected)
        equal([each.topic.replace(s.root, "@") for each in got], expected)


@scenario_for_both_sessions
def test_topics_longer_than_a_routing_key_are_matched_in_full(s):
    """[mqtt 15]"""
    topic = s.topic("é" * 2040, "end")
    equal(len(topic.encode()), 4096)
    subscribers = [s.client().subscribe(each) for each in (topic, s.topic("+/end"))]
    for qos in (0, 1, 2):
        s.client().publish_all([(topic[:-1], "other"), (topic, "wanted")], qos)
        for each in subscribers:
            equal(each.expect("wanted")[0].topic, topic)


@scenario_for_both_sessions
def test_properties_reach_subscribers_unchanged(s):
    sent = {"payload_format": 1, "content_type": "c" * 300, "response_topic": "a.b/c", "correlation_data": b"\0\xff",
            "user_properties": [("b", "1"), ("a", ""), ("b", "2"), ("CC", "x")]}
    new, old = s.client().subscribe(s.root), s.client(4).subscribe(s.root)
    s.client().publish(s.root, "größe", message_expiry=1000, **sent)
    got = new.expect("größe")[0].properties
    require(900 < got.pop("message_expiry") <= 1000, "the expiry is the remainder")
    equal(got, sent)
    old.expect("größe")


@scenario_for_both_sessions
def test_the_server_respects_the_receive_maximum(s):
    """[mqtt 17]"""
    subscriber = s.client(receive_maximum=2).subscribe(s.root, 2)
    s.connect().publish_all([(s.root, n) for n in range(5)], 2)
    first, second = subscriber.wait("publish"), subscriber.wait("publish")
    subscriber.ack("pubrec", first.id)
    subscriber.wait("pubrel")
    subscriber.silent()
    subscriber.ack("pubcomp", first.id)
    equal(payloads([first, second, subscriber.wait("publish")]), ["0", "1", "2"])
    subscriber.silent()
    subscriber.ack("pubrec", second.id, 0x80)  # A rejection ends the exchange, without PUBREL.
    subscriber.expect(3, 4)


@scenario_for_both_sessions
def test_a_message_over_the_clients_maximum_packet_size_is_skipped(s):
    """[mqtt 17]"""
    small, large = s.client(maximum_packet_size=100, receive_maximum=1).subscribe(s.root), s.client().subscribe(s.root)
    for qos in (0, 1):
        fitting = "x" * (100 - len(publish_frame(5, s.root, "", qos)))
        s.connect().publish_all([(s.root, fitting + "x"), (s.root, fitting)], qos)
        small.expect(fitting)
        large.expect(fitting + "x", fitting)


@scenario
def test_a_client_sets_and_replaces_topic_aliases(s):
    """[mqtt 17]"""
    subscriber, publisher = s.connect().subscribe(s.topic("#")), s.persistent()
    highest = publisher.connack.properties["topic_alias_maximum"]
    for topic in (s.topic("a"), "", s.topic("b"), ""):
        publisher.publish(topic, "x", topic_alias=highest)
    equal([(each.topic, each.properties) for each in subscriber.expect(*"xxxx")], [(s.topic(each), {}) for each in "aabb"])
    publisher.start_publish(s.root, "x", topic_alias=highest + 1)
    publisher.closed_with(0x94)
    publisher = s.resume(publisher)
    publisher.start_publish("", "x", topic_alias=highest)
    publisher.closed_with(0x82, "for an alias of the previous connection")


@scenario_for_both_sessions
def test_the_server_uses_topic_aliases_within_the_clients_maximum(s):
    """[mqtt 17] The first message is too large for the client, so it must not define an alias."""
    subscriber = s.client(topic_alias_maximum=2, maximum_packet_size=200).subscribe(s.topic("#"))
    topics, known = [s.topic(each) for each in "aabcabc"], {}
    s.connect().publish_all([(topics[0], "x" * 200), *zip(topics, topics)])
    got = subscriber.expect(*topics)
    for message, topic in zip(got, topics):
        alias = message.properties.get("topic_alias")
        require(alias in (1, 2) or (alias is None and message.topic), f"the alias {alias} is invalid")
        known[alias] = message.topic or known.get(alias)
        equal(known[alias], topic)
    require(not all(each.topic for each in got), "no alias was used")
