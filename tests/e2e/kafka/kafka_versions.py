"""Sends every advertised version of every request to a node, checks its effect, and has tshark decode both directions."""
import struct

from harness import equal, poll, require
from kafka_batches import TRANSACTIONAL, build_batch, record, records_of
from kafka_codec import APIS, errors_in
from kafka_raw import DEADLINE, client, one_partition, only_partition
from kafka_stage import one_node
from kafka_tshark import dissect

ALL_VERSIONS = {(api.name, version) for api in APIS.values() for version in api.versions}
UNSUPPORTED_VERSION, SECURITY_DISABLED, MEMBER_ID_REQUIRED, TOPIC_RESOURCE = 35, 54, 79, 2
UNKNOWN_TAG = b"\x01\x63\x03abc"

# tshark 4.4 does not know these, but decodes them, because they have the layout of the version before.
SAME_AS_BEFORE = {("ApiVersions", 4), ("DescribeAcls", 3), ("CreateAcls", 3), ("DeleteAcls", 3), ("CreatePartitions", 3),
                  ("AddPartitionsToTxn", 2), ("AddOffsetsToTxn", 2), ("EndTxn", 2)}
NEWER_VERSION = {"kafka.unsupported_api_version", "kafka.assumed_api_version", "kafka.unknown_api_key"}
# tshark 4.4 cannot decode these.
BEYOND_TSHARK = {
    # It does not know the version.
    ("ListGroups", 4), ("DeleteRecords", 2), ("OffsetForLeaderEpoch", 4), ("AlterConfigs", 2),
    ("DescribeLogDirs", 2), ("DescribeLogDirs", 3), ("DescribeLogDirs", 4),
    ("AddPartitionsToTxn", 3), ("AddOffsetsToTxn", 3), ("EndTxn", 3), ("WriteTxnMarkers", 1),
    ("DescribeProducers", 0), ("DescribeTransactions", 0), ("ListTransactions", 0), ("ListTransactions", 1),
    ("FindCoordinator", 0),  # It reads the key twice.
    ("DeleteTopics", 1), ("DeleteTopics", 2),  # It expects the throttle time only from version 3.
    ("DeleteAcls", 0), ("DeleteAcls", 1),  # It expects a compact array.
}


class recording_client(client):
    sent = received = b""

    def write(self, data):
        self.sent = data
        super().write(data)

    def read_frame(self):
        data = super().read_frame()
        self.received = struct.pack(">i", len(data)) + data
        return data


class tour:
    """Takes a topic and a group through all requests. Each request has the version that is nearest to `number`."""

    def __init__(self, s, number, tags=b"\0"):
        self.s, self.number, self.port, self.exchanges = s, number, s.node.ports["kafka"], []
        self.topic, self.group = f"topic-{number}", f"group-{number}"
        with recording_client(self.port) as self.client:
            self.client.tags = tags
            self.log_in()
            topic_id = self.create()
            self.configure()
            self.write_and_read(topic_id)
            member = self.join()
            self.commit_and_leave(member)
            self.commit_a_transaction()
            self.abort_as_operator()
            self.ask_for_missing_features()
            self.delete()

    def version(self, api):
        return min(APIS[api].versions, key=lambda each: abs(each - self.number))

    def call(self, api, errors=(), through=None, **fields):
        through = through or self.client
        response = through.call(api, self.version(api), **fields)
        equal(errors_in(response), list(errors), f"errors of {api} {self.version(api)} in {response}")
        self.exchanges.append(((api, self.version(api)), through.sent, through.received))
        return response

    def log_in(self):
        table = self.call("ApiVersions", client_software_name="tour", client_software_version="1").apis
        equal({each.key: range(each.min_version, each.max_version + 1) for each in table}, {api.key: api.versions for api in APIS.values()})
        with recording_client(self.port) as other:
            require("PLAIN" in self.call("SaslHandshake", through=other, mechanism="PLAIN").mechanisms, "PLAIN is not offered")
        self.client.call("SaslHandshake", 1, mechanism="PLAIN")
        self.call("SaslAuthenticate", token="\0guest\0guest")
        equal([each.port for each in self.call("DescribeCluster").brokers], [self.port])

    def create(self):
        equal(self.call("CreateTopics", topics=[{"name": self.topic, "partition_count": 1, "replication_factor": 1}]).topics[0].name, self.topic)
        self.call("CreatePartitions", topics=[{"name": self.topic, "count": 2}], timeout_ms=30000)
        for partition in range(2):
            self.s.leader(self.topic, partition)
        shown = self.call("Metadata", topics=[{"name": self.topic}])
        equal([(each.host, each.port) for each in shown.brokers], [("127.0.0.1", self.port)])
        equal([each.leader_id for each in shown.topics[0].partitions], [shown.brokers[0].node_id] * 2)
        return self.client.metadata(self.topic).id

    def configure(self):
        resource, wanted = {"type": TOPIC_RESOURCE, "name": self.topic}, {"retention.ms": "7654321", "segment.ms": "1234567"}
        for api, name in zip(("AlterConfigs", "IncrementalAlterConfigs"), wanted):
            self.call(api, resources=[{**resource, "configs": [{"name": name, "value": wanted[name]}]}])
        # tshark misreads the synonyms of version 4.
        shown = self.call("DescribeConfigs", resources=[{**resource, "keys": list(wanted)}], include_synonyms=self.number < 4)
        equal({each.name: each.value for each in shown.resources[0].configs}, wanted)

    def write_and_read(self, topic_id):
        producer = self.call("InitProducerId", transaction_timeout_ms=1000)
        records = [record(b"value", b"key", [("name", b"header")], 1000 + offset, offset) for offset in range(3)]
        batch = build_batch(records, producer_id=producer.producer_id, producer_epoch=producer.producer_epoch, base_sequence=0)
        is_refused = self.version("Produce") < 3
        written = self.call("Produce", [UNSUPPORTED_VERSION] * is_refused, acks=-1, timeout_ms=30000, topics=one_partition(self.topic, 1, records=batch))
        equal(only_partition(written).base_offset, -1 if is_refused else 0)
        if is_refused:
            self.s.produce(self.topic, batch, 1)
        named = topic_id if self.version("Fetch") >= 13 else self.topic
        fetched = only_partition(self.call("Fetch", topics=one_partition(named, 1, offset=0, max_bytes=4096)))
        equal((fetched.high_watermark, records_of(fetched.records)), (3, records))
        equal(only_partition(self.call("ListOffsets", topics=one_partition(self.topic, 1, timestamp=1002))).offset, 2)
        epoch = self.client.metadata(self.topic).partitions[1].leader_epoch
        equal(only_partition(self.call("OffsetForLeaderEpoch", topics=one_partition(self.topic, 1, leader_epoch=epoch))).end_offset, 3)
        stored = only_partition(self.call("DescribeLogDirs", topics=[{"name": self.topic, "partitions": [1]}]).directories[0])
        require(stored.size >= len(batch), f"the partition's size is {stored.size}")
        equal(only_partition(self.call("DeleteRecords", topics=one_partition(self.topic, 1, offset=1), timeout_ms=30000)).low_watermark, 1)

    def join(self):
        self.s.coordinator(self.group)
        found = self.call("FindCoordinator", key=self.group, keys=[self.group])
        equal(getattr(found, "coordinators", [found])[0].port, self.port)
        request = {"group_id": self.group, "session_timeout_ms": 60000, "rebalance_timeout_ms": 60000, "protocol_type": "consumer",
                   "protocols": [{"name": "range", "metadata": b"wishes"}]}
        if self.version("JoinGroup") >= 4:
            request["member_id"] = self.call("JoinGroup", [MEMBER_ID_REQUIRED], **request).member_id
        joined = self.call("JoinGroup", **request)
        equal((joined.leader, joined.protocol_name, [each.metadata for each in joined.members]), (joined.member_id, "range", [b"wishes"]))
        member = {"group_id": self.group, "generation_id": joined.generation_id, "member_id": joined.member_id}
        equal(self.call("SyncGroup", **member, protocol_type="consumer", protocol_name="range",
                        assignments=[{"member_id": joined.member_id, "assignment": b"share"}]).assignment, b"share")
        self.call("Heartbeat", **member)
        shown = self.call("DescribeGroups", groups=[self.group]).groups[0]
        equal((shown.state, [(each.client_id, each.assignment) for each in shown.members]), ("Stable", [("test", b"share")]))
        equal([each.group_id for each in self.call("ListGroups", states=["Stable"]).groups], [self.group])
        return member

    def commit_and_leave(self, member):
        for partition in range(2):
            self.call("OffsetCommit", **member, topics=one_partition(self.topic, partition, offset=2, metadata="note"))
        asked = {"group_id": self.group, "topics": [{"name": self.topic, "partitions": [1]}]}
        response = self.call("OffsetFetch", **asked, groups=[asked])
        committed = only_partition(getattr(response, "groups", [response])[0])
        equal((committed.offset, committed.metadata), (2, "note"))
        self.call("LeaveGroup", group_id=self.group, member_id=member["member_id"], members=[{"member_id": member["member_id"]}])
        self.call("OffsetDelete", **asked)
        equal([self.client.committed(self.group, self.topic, each).offset for each in range(2)], [2, -1])

    def open_transaction(self):
        """Writes one record to partition 0, and returns the fields that name the producer."""
        self.call("FindCoordinator", key=self.group, keys=[self.group], key_type=1)
        given = self.call("InitProducerId", transactional_id=self.group, transaction_timeout_ms=600_000)
        producer = {"producer_id": given.producer_id, "producer_epoch": given.producer_epoch}
        self.call("AddPartitionsToTxn", transactional_id=self.group, **producer, topics=[{"name": self.topic, "partitions": [0]}])
        batch = build_batch([b"x"], flags=TRANSACTIONAL, base_sequence=0, **producer)
        equal(self.client.produce(self.topic, batch, transactional_id=self.group).error, 0)
        return producer

    def commit_a_transaction(self):
        sender = {"transactional_id": self.group, **self.open_transaction()}
        equal([each.transactional_id for each in self.call("ListTransactions", states=["Ongoing"]).transactions], [self.group])
        equal(self.call("DescribeTransactions", transactional_ids=[self.group]).transactions[0].producer_id, sender["producer_id"])
        shown = only_partition(self.call("DescribeProducers", topics=[{"name": self.topic, "partitions": [0]}]))
        equal([each.transaction_start_offset for each in shown.producers], [0])
        self.call("AddOffsetsToTxn", **sender, group_id=self.group)
        self.call("TxnOffsetCommit", **sender, group_id=self.group, topics=one_partition(self.topic, 1, offset=3, metadata="note"))
        self.call("EndTxn", **sender, committed=True)
        poll("the offset is committed", lambda: self.client.committed(self.group, self.topic, 1).offset == 3, DEADLINE)

    def abort_as_operator(self):
        producer = self.open_transaction()
        self.call("WriteTxnMarkers", markers=[{**producer, "topics": [{"name": self.topic, "partitions": [0]}]}])
        poll("the marker is written", lambda: self.client.list_offset(self.topic).offset == 4, DEADLINE)
        fetched = self.client.fetch(self.topic, 0, version=min(self.version("Fetch"), 12), isolation_level=1)
        equal([(each.producer_id, each.first_offset) for each in fetched.aborted_transactions], [(producer["producer_id"], 2)])

    def ask_for_missing_features(self):
        acl = {"resource_type": TOPIC_RESOURCE, "resource_name": self.topic, "principal": "User:guest", "host": "*", "operation": 3, "permission_type": 3}
        self.call("DescribeAcls", [SECURITY_DISABLED], **acl)
        self.call("CreateAcls", [SECURITY_DISABLED], acls=[acl])
        self.call("DeleteAcls", [SECURITY_DISABLED], filters=[acl])
        equal(self.call("ListPartitionReassignments").topics, [])

    def delete(self):
        self.call("DeleteGroups", groups=[self.group])
        equal(self.client.call("ListGroups").groups, [])
        self.call("DeleteTopics", names=[self.topic], topics=[{"name": self.topic}], timeout_ms=30000)
        equal(self.client.call("Metadata").topics, [])


def all_tours(t, **arguments):
    s, highest = one_node(t), max(version for _, version in ALL_VERSIONS)
    exchanges = [each for number in range(highest + 1) for each in tour(s, number, **arguments).exchanges]
    equal({name for name, _, _ in exchanges}, ALL_VERSIONS)
    return exchanges


def test_every_version_round_trips_and_skips_unknown_tags(t):
    """[kafka 1]"""
    all_tours(t, tags=UNKNOWN_TAG)


def test_tshark_decodes_every_version_that_it_knows(t):
    """[kafka 1]"""
    exchanges = [each for each in all_tours(t) if each[0] not in BEYOND_TSHARK]
    failures = {}
    for (name, _, _), (request, response) in zip(exchanges, dissect(t, [each[1:] for each in exchanges])):
        # It also warns about the newer versions that ApiVersions lists.
        expected = NEWER_VERSION if name in SAME_AS_BEFORE or name[0] == "ApiVersions" else set()
        if complaints := (request.complaints | response.complaints) - expected:
            failures[name] = complaints
        # These values are near the end of the most deeply nested responses.
        if deepest := {"Fetch": "name", "OffsetFetch": "note", "DescribeConfigs": "1234567", "DescribeGroups": "test"}.get(name[0]):
            require(deepest in response.shown, f"tshark does not find {deepest!r} in {name}")
    equal(failures, {})
    t.note(f"tshark decoded {len(ALL_VERSIONS - BEYOND_TSHARK)} of {len(ALL_VERSIONS)} versions")


def test_tshark_notices_a_missing_or_a_surplus_byte(t):
    exchanges = [each for each in tour(one_node(t), 9).exchanges if each[0] not in BEYOND_TSHARK]
    for change in (lambda body: body[:-1], lambda body: body + b"\0"):
        damaged = [(request, struct.pack(">i", len(body := change(response[4:]))) + body) for _, request, response in exchanges]
        equal([each[0] for each, (_, response) in zip(exchanges, dissect(t, damaged)) if not response.complaints - NEWER_VERSION], [])
