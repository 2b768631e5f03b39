"""Kafka's administrative requests, raw and from real clients."""
import json
import sys

from harness import equal, library, poll, require, run_program, skip
from kafka_codec import errors_in
from kafka_stage import current_python, one_node

TOPIC, BROKER = 2, 4
SET, DELETE, APPEND, SUBTRACT = range(4)


def describe(client, name, kind=TOPIC, **fields):
    return client.call("DescribeConfigs", resources=[{"type": kind, "name": name, **fields}]).resources[0]


def settings_of(client, topic):
    """Returns the settings that are not defaults."""
    found = describe(client, topic)
    equal(found.error, 0, f"describing {topic}")
    return {each.name: each.value for each in found.configs if each.source == 1}


def alter(client, name, *changes, kind=TOPIC, **fields):
    configs = [dict(zip(("operation", "name", "value"), each)) for each in changes]
    return client.call("IncrementalAlterConfigs", resources=[{"type": kind, "name": name, "configs": configs}], **fields).resources[0].error


def grow(client, topic, count, assignments=None, **fields):
    return client.call("CreatePartitions", topics=[{"name": topic, "count": count, "assignments": assignments}], **fields).topics[0].error


def topics_of(client):
    return {each.name: len(each.partitions) for each in client.call("Metadata", topics=None).topics}


def test_a_recreated_topic_has_a_new_id_and_no_offsets(t):
    """[kafka 18]"""
    s = one_node(t)
    client = s.connect()
    old = client.metadata(s.topic("t")).id
    s.produce("t", [b"a", b"b"])
    s.commit("g", "t", 2)
    equal(s.committed("g", "t"), 2)
    by_id = {"topics": [{"name": None, "id": old}]}
    deleted = client.call("DeleteTopics", **by_id).topics[0]
    equal((deleted.error, deleted.name, client.delete_topic("t").error), (0, "t", 3))
    new = client.create_topic("t").id
    require(new not in (old, bytes(16)), "the id is new")
    equal((errors_in(client.call("DeleteTopics", **by_id)), client.fetch(old, 0).error, s.committed("g", "t")), ([100], 100, -1))
    s.node.kill()
    s.node.start()
    equal((s.connect().metadata("t").id, s.committed("g", "t"), s.produce("t", [b"c"]), s.values("t")), (new, -1, 0, [b"c"]))


def test_invalid_topics_are_refused_and_leave_nothing(t):
    """[kafka 26]"""
    s = one_node(t)
    client = s.connect()
    s.topic("t")
    s.api("PUT", "exchanges/%2F/exchange", {"type": "direct"}, 201)
    for queue in ("queue-1", "t-2"):
        s.api("PUT", f"queues/%2F/{queue}", {"durable": True}, 201)
    s.api("PUT", "vhost-limits/%2F/max-queues", {"value": 5}, 204)
    s.coordinator("g")
    wrong_settings = ({"nonsense": 1}, {"n" * 300: 1}, {"x-partitions": 2}, {"retention.ms": "soon"}, {"retention.ms": 2**63},
                      {"segment.bytes": 1023}, {"cleanup.policy": "compact,keep"}, {"cleanup.policy": ""},
                      {"min.cleanable.dirty.ratio": "nan"}, {"preallocate": "yes"}, {"message.timestamp.type": "Now"})
    cases = [*((17, name, 2) for name in ("", ".", "..", "a b", "ä", "n" * 250, "amq.x", "amq.groups", "exchange", "queue")),
             (36, "t"), (37, "u", 0), (37, "u", -2), (37, "u", 10001), (38, "u", 1, None, 0), (44, "u", 3),
             *((40, "u", 1, each) for each in wrong_settings)]
    for dry in (True, False):
        for code, *arguments in cases:
            refused = client.create_topic(*arguments, validate_only=dry)
            equal((refused.error, bool(refused.error_message)), (code, True), f"{arguments}: {refused.error_message}")
        equal([grow(client, *each, validate_only=dry) for each in (("u", 2), ("t", 1), ("t", 10001), ("t", 3), ("t", 2, [{"brokers": [0]}]))],
              [3, 37, 37, 17, 39])
    several = [{"name": "u", "assignments": [{"index": 0, "brokers": [0]}]}, {"name": "twice"}, {"name": "twice"}]
    equal(errors_in(client.call("CreateTopics", topics=several)), [39, 42, 42])
    equal([client.delete_topic(each).error for each in ("exchange", "amq.groups")], [3, 3])
    equal((client.create_topic("u", 2, validate_only=True).error, grow(client, "t", 2, validate_only=True)), (0, 0))
    equal((topics_of(client), len(s.api("GET", "queues"))), ({"t": 1}, 3))
    s.topic("n" * 249, partitions=2)
    equal(grow(client, "t", 2), 44)
    s.api("DELETE", "vhost-limits/%2F/max-queues", status=204)
    too_many = [{"name": "u"}, {"name": "v", "partition_count": 10000}]
    equal([each.error for each in client.call("CreateTopics", topics=too_many).topics], [0, 44])


def test_changes_take_effect_and_survive_a_restart(t):
    """[kafka 3] [kafka 26]"""
    s = one_node(t)
    client = s.connect()
    created = client.create_topic("t", -1, {"flush.ms": 7})
    listed = {each.name: (each.value, each.source) for each in created.configs}
    equal((created.partition_count, created.replication_factor, listed["flush.ms"], listed["cleanup.policy"]), (1, 3, ("7", 1), ("delete", 5)))
    s.produce("t", [bytes(500)])
    equal(alter(client, "t", (SET, "max.message.bytes", "200")), 0)
    equal(client.produce("t", [bytes(500)]).error, 10)
    equal(alter(client, "t", (DELETE, "max.message.bytes", None), (APPEND, "cleanup.policy", "compact,delete")), 0)
    equal(alter(client, "t", (SET, "flush.ms", "8"), validate_only=True), 0)
    for code, change in ((40, (APPEND, "segment.ms", "1")), (40, (SUBTRACT, "cleanup.policy", "compact,delete")), (40, (DELETE, "x", None)),
                         (42, (SET, "segment.ms", None)), (42, (4, "segment.ms", "1")), (42, (SET, "flush.ms", "9"))):
        equal(alter(client, "t", (SET, "flush.ms", "8"), change), code, str(change))
    equal(settings_of(client, "t"), {"flush.ms": "7", "cleanup.policy": "delete,compact"})
    equal((alter(client, "t", (SUBTRACT, "cleanup.policy", "compact")), grow(client, "t", 3)), (0, 0))
    s.produce("t", [b"new"], 2)
    s.node.kill()
    s.node.start()
    client = s.connect()
    equal(settings_of(client, "t"), {"flush.ms": "7", "cleanup.policy": "delete"})
    equal([s.values("t", each) for each in range(3)], [[bytes(500)], [], [b"new"]])
    equal(errors_in(client.call("AlterConfigs", resources=[{"type": TOPIC, "name": "t", "configs": [{"name": "retention.ms", "value": "1"}]}])), [])
    equal((settings_of(client, "t"), topics_of(client)), ({"retention.ms": "1"}, {"t": 3}))
    poll("the running partition applies the new retention", lambda: client.list_offset("t", -2).offset == 1, 60)


def test_brokers_are_described_but_not_changed(t):
    s = one_node(t)
    client = s.connect()
    found = describe(client, "0", BROKER, keys=["num.partitions", "unknown"]).configs
    equal([(each.name, each.value, each.read_only) for each in found], [("num.partitions", "1", True)])
    equal([describe(client, "x", kind).error for kind in (TOPIC, BROKER, 99)], [3, 42, 42])
    equal(errors_in(client.call("DescribeConfigs", resources=[{"type": BROKER, "name": "0"}] * 2)), [42])
    equal(alter(client, "0", (SET, "num.partitions", "2"), kind=BROKER), 42)
    s.produce(s.topic("t", 2), [bytes(1000)], 1)
    s.coordinator("g")

    def sizes(topics):
        return [(topic.name, each.index, each.size // 1000)
                for topic in client.call("DescribeLogDirs", topics=topics).directories[0].topics for each in topic.partitions]
    poll("the sizes are reported", lambda: sizes(None) == [("t", 0, 0), ("t", 1, 1)])
    equal(sizes([{"name": "t", "partitions": [1, 1, 2, -1]}]), [("t", 1, 1)])
    equal(client.call("ListPartitionReassignments").topics, [])
    equal(errors_in([client.call("DescribeAcls"), client.call("CreateAcls", acls=[{}]), client.call("DeleteAcls", filters=[{}])]), [54] * 3)


# Each program gets an address and a topic's name, and prints the error of a repeated creation and a changed setting.
LIBRDKAFKA = """
import sys
from confluent_kafka.admin import AdminClient, ConfigResource, NewPartitions, NewTopic
admin, name = AdminClient({"bootstrap.servers": sys.argv[1]}), sys.argv[2]
def only(futures):
    return next(iter(futures.values()))
only(admin.create_topics([NewTopic(name, 2, 1, config={"flush.ms": "1"})])).result()
print(only(admin.create_topics([NewTopic(name, 2, 1)])).exception().args[0].code())
only(admin.create_partitions([NewPartitions(name, 3)])).result()
only(admin.alter_configs([ConfigResource("topic", name, {"retention.ms": "60000"})])).result()
print(only(admin.describe_configs([ConfigResource("topic", name)])).result()["retention.ms"].value)
assert only(admin.describe_configs([ConfigResource("broker", "0")])).result()["num.partitions"].is_read_only
only(admin.delete_topics(["old"])).result()
"""
KAFKA_PYTHON = """
import sys
from kafka.admin import ConfigResource, KafkaAdminClient, NewPartitions, NewTopic
from kafka.errors import KafkaError
admin, name = KafkaAdminClient(bootstrap_servers=sys.argv[1]), sys.argv[2]
admin.create_topics([NewTopic(name, 2, 1, topic_configs={"flush.ms": "1"})])
try:
    admin.create_topics([NewTopic(name, 2, 1)])
except KafkaError as refused:
    print(refused.errno)
admin.create_partitions({name: NewPartitions(3)})
admin.alter_configs([ConfigResource("topic", name, {"retention.ms": "60000"})])
print(admin.describe_configs([ConfigResource("topic", name, {"retention.ms": None})])[0].resources[0][4][0][1])
admin.delete_topics(["old"])
"""
KAFKAJS = """
const topics = [{topic: 'js', numPartitions: 2, configEntries: [{name: 'flush.ms', value: '1'}]}], resource = {type: 2, name: 'js'};
await admin.createTopics({topics});
console.log(await admin.createTopics({topics}));
await admin.createPartitions({topicPartitions: [{topic: 'js', count: 3}]});
await admin.alterConfigs({resources: [{...resource, configEntries: [{name: 'retention.ms', value: '60000'}]}]});
const {resources} = await admin.describeConfigs({includeSynonyms: true, resources: [resource]});
console.log(resources[0].configEntries.filter(each => !each.isDefault).map(each => each.configValue).join());
await admin.deleteTopics({topics: ['old']});
"""


def with_kafkajs_admin(s, program, **options):
    if not (modules := s.t.suite.options.node_modules):
        raise skip("needs --node-modules")
    options = json.dumps({"brokers": [s.bootstrap], "logLevel": 0, **options})
    return run_program("node", "-e", f"""const admin = new (require(require('path').resolve(process.argv[1], 'kafkajs')).Kafka)({options}).admin();
        admin.connect().then(async () => {{ {program}; await admin.disconnect(); }});""", modules)


def check_administered(s, name):
    client = s.connect()
    equal((topics_of(client), settings_of(client, name)), ({name: 3}, {"retention.ms": "60000"}))
    equal(client.delete_topic(name).error, 0)


def administer_with(t, python):
    s = one_node(t)
    for program in (LIBRDKAFKA, KAFKA_PYTHON):
        s.topic("old")
        equal(run_program(python, "-c", program, s.bootstrap, "t"), ["36", "60000"])
        check_administered(s, "t")


def test_older_python_clients_administer_topics(t):
    library("confluent_kafka")
    library("kafka")
    administer_with(t, sys.executable)


def test_current_python_clients_administer_topics(t):
    administer_with(t, current_python())


def test_kafkajs_administers_topics(t):
    s = one_node(t)
    s.topic("old")
    equal(with_kafkajs_admin(s, KAFKAJS), ["false", "60000"])
    check_administered(s, "js")
