"""AMQP 1.0 filters: every type of value, messages of other protocols, and invalid filters."""
from amqp10_messages import ID, stage
from amqp10_raw import bodies, ends
from amqp10_wire import char, described, float32, symbol, timestamp, ubyte, ulong
from harness import equal

JMS, SQL, PROPERTIES, APPLICATION = 0x468c00000004, 0x120, 0x173, 0x174
VALUES = {"it's [a]": "50%_'!", "symbol": symbol("&p:"), "amp": "&x", "id": ID, "raw": b"\0\xff", "empty": b"", "small": ubyte(3), "low": -2**63,
          "high": ulong(2**64 - 1), "real": -1e-30, "single": float32(0.1), "no": False, "at": timestamp(1001), "char": char(65)}


def source(address, filters, **more):
    return {"address": address, "filter": {f"f{kind}": described(kind, value) for kind, value in filters.items()}, **more}


def test_filters_read_the_original_sections_on_queues_and_topics(t):
    """[amqp10 12]"""
    s = stage(t)
    topic = "/topic/" + s.queue
    s.channel.queue_bind(s.queue, "amq.topic", s.queue)
    s.channel.confirm_delivery()
    cases = (({APPLICATION: {**VALUES, "amp": "&&x"}}, "a"), ({APPLICATION: {"it's [a]": "&p:50%"}}, "a"), ({APPLICATION: {"it's [a]": "&s:'!"}}, "ab"),
             ({APPLICATION: {"small": 3}}, "ac"), ({JMS: "small = 3"}, "abc"), ({APPLICATION: {"at": timestamp(1000)}}, "b"),
             ({PROPERTIES: {"message-id": ID, "to": None}}, "a"), ({PROPERTIES: {"group-id": "g"}}, "bc"), ({JMS: " ", PROPERTIES: {}}, "abc"),
             ({JMS: "JMSType = 's'"}, "ac"), ({JMS: "JMSTimestamp = 2001 AND JMSXGroupID = 'g'"}, "b"), ({SQL: "p.creation_time < UTC()"}, "bc"),
             ({JMS: "JMSType = 's' OR FALSE", SQL: "FALSE OR m.[x-a] != 2"}, "c"))
    subscribers = [s.session.receiver(source(topic, filters)) for filters, _ in cases]
    s.sender = s.session.sender(topic)
    s.send(b"a", properties={"subject": "s", "message_id": ID}, application=VALUES)
    s.send(b"b", properties={"group_id": "g", "creation_time": 2001}, annotations={"x-a": 1},
           application={"it's [a]": "500'!", "small": "3", "at": timestamp(1000)})
    s.publish(b"c", "amq.topic", type="s", app_id="g", timestamp=2, headers={"small": "3", "x-a": 1})
    for (filters, expected), subscriber in zip(cases, subscribers):
        for link in (subscriber, s.session.receiver(source(s.address, filters, distribution_mode="copy"))):
            equal(b"".join(bodies(link.drain())).decode(), expected, str(filters))
            equal(len(link.remote.source.filter), len(filters))


def test_a_selector_finds_an_id_in_the_form_that_jms_shows(t):
    """[amqp10 12]"""
    s = stage(t)
    s.sender = s.session.sender(s.address)
    ids = {f"ID:AMQP_UUID:{ID}": ID, "ID:AMQP_ULONG:7": ulong(7), "ID:AMQP_BINARY:0AFF": b"\n\xff", "ID:AMQP_NO_PREFIX:x": "x",
           "ID:AMQP_STRING:ID:AMQP_ULONG:8": "ID:AMQP_ULONG:8"}
    for shown, value in ids.items():
        s.send(shown.encode(), properties={"message_id": value, "correlation_id": value}, application={"other": "x"})

    def selected(text):
        return [each.decode() for each in bodies(s.session.receiver(source(s.address, {JMS: text}, distribution_mode="copy")).drain())]
    for shown in ids:
        for text in (f"JMSMessageID = '{shown}'", f"'{shown}' = JMSCorrelationID", f"JMSCorrelationID IN ('none', '{shown}')"):
            equal(selected(text), [shown], text)
        equal(selected(f"JMSMessageID <> '{shown}'"), [each for each in ids if each != shown])
    equal(selected(f"JMSMessageID IN ('urn:uuid:{ID}', '7', 'x', 'ID:AMQP_ULONG:8')"), [each for each in ids if "BINARY" not in each])
    equal(selected("other = 'ID:AMQP_NO_PREFIX:x' OR JMSMessageID IN ('ID:AMQP_BINARY:0AFE', 'ID:AMQP_BINARY:0A', 'ID:AMQP_UUID:x')"), [])


def test_an_invalid_filter_refuses_the_link(t):
    """[amqp10 11] [amqp10 12]"""
    s, stream = stage(t), t.unique("s")
    s.channel.queue_declare(stream, durable=True, arguments={"x-queue-type": "stream"})
    for filters, reason in (({JMS: "a ="}, "at byte 4"), ({SQL: "a) OR (b"}, "at byte 2"), ({SQL: "p.colour = 1"}, "p.colour"), ({JMS: 1}, "a string"),
                            ({PROPERTIES: {"colour": 1}}, "'colour'"), ({APPLICATION: {"a": [1]}}, "simple type"), ({APPLICATION: {"a": "&x"}}, "modifier"),
                            ({JMS: "a" * 3000, SQL: "a" * 3000}, "4096"), ({"rabbitmq:stream-offset-spec": "middle"}, "first, last"),
                            ({"rabbitmq:stream-filter": ["a", 1]}, "strings"), ({"rabbitmq:stream-match-unfiltered": 1}, "boolean")):
        with ends("detach", "amqp:invalid-field", reason):
            s.session.receiver(source("/queues/" + stream, filters))
    equal(s.session.receiver(source(s.address, {"rabbitmq:stream-offset-spec": "first", 0x999: 1})).remote.source.filter, None)
