"""Defaults and limits that an operator sets, for a node or a topic."""
import time

from harness import equal, poll, require
from kafka_admin import BROKER, DELETE, SET, TOPIC, alter, describe, settings_of, topics_of
from kafka_batches import build_batch, record
from kafka_log import segment_files
from kafka_raw import DEADLINE
from kafka_stage import one_node


def test_topics_get_the_defaults_of_the_node(t):
    s = one_node(t, "--kafka-num-partitions", "3", "--kafka-topic-defaults", '{ "retention.ms" = "-1" }')
    client, default = s.connect(), {"retention.ms": "-1"}
    client.metadata("used", create=True)
    equal(client.create_topic("created", -1).partition_count, 3)
    s.api("PUT", "topics/%2F/http", {}, 201)
    equal({name: (count, settings_of(client, name)) for name, count in topics_of(client).items()},
          dict.fromkeys(("used", "created", "http"), (3, default)))
    for reset in (lambda name: alter(client, name, (DELETE, "retention.ms", None)),
                  lambda name: client.call("AlterConfigs", resources=[{"type": TOPIC, "name": name, "configs": []}]),
                  lambda name: s.api("PUT", f"topics/%2F/{name}", {"config": {"retention.ms": None}}, 204)):
        topic = s.topic(configs={"retention.ms": 5})
        equal((topics_of(client)[topic], settings_of(client, topic)), (1, {"retention.ms": "5"}))
        reset(topic)
        equal(settings_of(client, topic), default)
    equal([each.value for each in describe(client, "0", BROKER, keys=["num.partitions", "log.retention.ms"]).configs], ["3", "-1"])


def test_the_limits_of_session_timeouts(t):
    client = one_node(t, "--kafka-min-session-timeout", "1s", "--kafka-max-session-timeout", "2h").at_coordinator("g")
    join = {"group_id": "g", "protocol_type": "consumer", "protocols": [{"name": "range", "metadata": b""}]}
    equal([client.call("JoinGroup", session_timeout_ms=each, **join).error for each in (999, 1000, 7_200_000, 7_200_001)], [26, 79, 79, 26])


def test_invalid_settings_stop_the_start(t):
    for option, value, text in (("--kafka-topic-defaults", "retention=1", "unknown topic setting 'retention'"),
                                ("--kafka-min-session-timeout", "1h", "must not exceed kafka.max_session_timeout")):
        node = t.node(t.unique("node"), start=False, options=[option, value])
        node.spawn()
        require(node.process.wait(60) != 0 and text in node.log_tail(), node.log_tail())


def test_the_internal_topics_of_kafka_are_not_created_by_use(t):
    client = one_node(t).connect()
    equal([client.metadata(each, create=True).error for each in ("__consumer_offsets", "__transaction_state", "__mine")], [3, 3, 0])


def rejected(result):
    return result.error, [each.index for each in result.record_errors]


def test_each_record_without_a_key_is_named(t):
    s = one_node(t)
    topic, client = s.topic(configs={"cleanup.policy": "compact"}), s.connect()
    for codec in ("none", "gzip"):
        equal(rejected(client.produce(topic, build_batch([record(b"v", key) for key in (None, b"k", None)], codec))), (87, [0, 2]))
    equal((rejected(client.produce(topic, [b""] * 10_001)), s.offset(topic)), ((87, list(range(10_000))), 0))


def test_the_limits_of_timestamps(t):
    s = one_node(t)
    client, now, hour = s.connect(), int(time.time() * 1000), 3_600_000
    records = [record(b"v", timestamp=each) for each in (now, now - 2 * hour, now + 2 * hour, -1)]
    for limits, expected in (({}, (0, [])), ({"before.max.ms": hour}, (32, [1])), ({"after.max.ms": hour}, (32, [2])),
                             ({"difference.max.ms": hour}, (32, [1, 2])), ({"difference.max.ms": hour, "before.max.ms": 3 * hour}, (32, [2])),
                             ({"difference.max.ms": hour, "type": "LogAppendTime"}, (0, []))):
        topic = s.topic(configs={f"message.timestamp.{name}": value for name, value in limits.items()})
        equal(rejected(client.produce(topic, records)), expected, str(limits))


def test_the_compaction_lag_erases_a_value_from_an_idle_topic(t):
    s = one_node(t)
    topic = s.topic(configs={"cleanup.policy": "compact", "min.cleanable.dirty.ratio": 1})
    s.produce(topic, [record(b"old", b"a"), record(b"personal", b"a"), record(b"kept", b"b")])
    equal(alter(s.connect(), topic, (SET, "max.compaction.lag.ms", "200")), 0)
    poll("the open segment is compacted", lambda: s.values(topic) == [b"personal", b"kept"], DEADLINE, 0.1)
    s.produce(topic, [record(None, b"a")])
    poll("the dirty ratio does not count", lambda: s.values(topic) == [b"kept", None], DEADLINE, 0.1)
    poll("the old files are deleted", lambda: len(segment_files(s.node)) == 1, DEADLINE)
    require(b"personal" not in segment_files(s.node)[0].read_bytes(), "the value has left the disk")


def ineffective(s):
    return {each["reason"].split()[0]: each["count"] for each in s.api("GET", "problems") if each["code"] == "topic_setting"}


def test_a_setting_without_effect_is_a_problem(t):
    s = one_node(t)
    s.topic(configs={"compression.type": "producer", "min.insync.replicas": 1, "flush.ms": 1, "remote.storage.enable": "False"})
    equal(ineffective(s), {})
    ignored = {"compression.type": "gzip", "min.insync.replicas": 2, "remote.storage.enable": "true", "local.retention.ms": 5,
               "unclean.leader.election.enable": "true", "max.compaction.lag.ms": 1000, "message.format.version": "0.10.2"}
    first, second = s.topic(configs=ignored), s.topic(configs={"compression.type": "lz4"})
    equal(ineffective(s), dict.fromkeys(ignored, 1) | {"compression.type": 2})
    require(s.node.healthy(), "the node stays healthy")
    client = s.connect()
    equal((client.delete_topic(first).error, alter(client, second, (DELETE, "compression.type", None)), ineffective(s)), (0, 0, {}))
