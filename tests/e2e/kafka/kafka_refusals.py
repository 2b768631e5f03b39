"""Requests that would destroy a topic's records, or send them astray, are refused."""
from harness import closes, equal, poll, require
from kafka_admin import SET, alter
from kafka_amqp import channel_at
from kafka_batches import record
from kafka_log import delete_before
from kafka_raw import DEADLINE
from kafka_stage import one_node

POLICY_VIOLATION = 44


def test_a_topic_is_never_an_unused_exchange(t):
    s = one_node(t)
    s.topic("payments")
    s.produce("payments", [b"kept"])
    with closes(406, "PRECONDITION_FAILED - exchange 'payments' in vhost '/' in use: it is a Kafka topic, whose records would be deleted"):
        channel_at(s).call("exchange.delete", exchange="payments", if_unused=True)
    equal(s.values("payments"), [b"kept"])
    channel_at(s).call("exchange.delete", exchange="payments")
    equal(s.api("GET", "topics"), [])


def test_delete_records_needs_the_cleanup_policy_delete(t):
    s = one_node(t)
    topic = s.topic(configs={"cleanup.policy": "compact"})
    s.produce(topic, [record(b"kept", b"key")])
    equal((delete_before(s, topic, -1).error, s.values(topic)), (POLICY_VIOLATION, [b"kept"]))
    poll("the log names the cause", lambda: "cleanup.policy does not include 'delete'" in s.node.log_tail(50), DEADLINE)
    equal(alter(s.connect(), topic, (SET, "cleanup.policy", "compact,delete")), 0)
    equal((delete_before(s, topic, -1).error, s.values(topic)), (0, []))


def test_an_import_makes_feeds_only_for_the_topics_of_its_file(t):
    s = one_node(t)
    s.topic("orders")

    def left_out(exchanges, source, destination, kind="queue"):
        return s.api("POST", "definitions/%2F?report=true", {
            "exchanges": [{"name": name, "type": its_type} for name, its_type in exchanges.items()], "queues": [{"name": "refunds"}],
            "bindings": [{"source": source, "destination": destination, "destination_type": kind, "routing_key": "cancelled"}]})["left_out"]

    for arguments, count, cause in ((({"orders": "topic"}, "orders", "refunds"), 2, "'orders' is a Kafka topic here"),
                                    (({}, "orders", "refunds"), 1, "'orders' is a Kafka topic here"),
                                    (({"all": "fanout", "orders": "topic"}, "all", "orders", "exchange"), 2, "'orders' is a Kafka topic here"),
                                    (({"all": "x-partitioned"}, "all", "refunds"), 2, "'all' is an exchange here")):
        reasons = left_out(*arguments)
        require(len(reasons) == count and all(cause in each for each in reasons), reasons)
        equal(s.api("GET", "definitions")["bindings"], [], "neither the node nor its export has the binding")
    equal(left_out({"orders": "x-partitioned"}, "orders", "refunds"), [])
    equal([each["destination"] for each in s.api("GET", "topics/%2F/orders")["feeds"]], ["refunds"])
