"""A Kafka client on one bare socket. It never retries, and returns error codes instead of raising them.

    client.call("ListGroups", 4, states=["Stable"]).groups[0].group_id     # without a version, the highest
    client.send(...); client.send(...); client.receive(); client.receive()
"""
import collections
import contextlib
import select
import socket
import struct

from harness import equal
from kafka_batches import build_batch
from kafka_codec import codec

DEADLINE = 60.0
LATEST, EARLIEST, MAX_TIMESTAMP = -1, -2, -3


def one_partition(topic, index, **fields):
    """Returns the field `topics` of a request for one partition. `topic` is a name, or an id as bytes."""
    return [{"id" if isinstance(topic, bytes) else "name": topic, "partitions": [{"index": index, **fields}]}]


def only_partition(response):
    equal([len(each.partitions) for each in response.topics], [1], f"partitions in {response}")
    return response.topics[0].partitions[0]


class client:
    """Connects to a loopback port, or takes a connected socket, such as one with TLS. A lost connection raises an OSError."""

    def __init__(self, port, client_id="test", timeout=DEADLINE):
        self.sock = socket.create_connection(("127.0.0.1", port), timeout) if isinstance(port, int) else port
        self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.client_id, self.correlation_id, self.pending = client_id, 0, collections.deque()
        self.tags = b"\0"

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        self.sock.close()

    def write(self, data):
        self.sock.sendall(data)

    def _read(self, size):
        data = bytearray()
        while len(data) < size:
            if not (more := self.sock.recv(min(size - len(data), 1 << 20))):
                raise ConnectionError("the node closed the connection")
            data += more
        return bytes(data)

    def read_frame(self):
        return self._read(struct.unpack(">i", self._read(4))[0])

    def is_readable(self, within=0.0):
        return bool(select.select([self.sock], [], [], within)[0])

    def wait_closed(self):
        """Requires that the node closes the connection without another response."""
        with contextlib.suppress(ConnectionError):
            equal(self.sock.recv(256), b"", "bytes instead of the end of the connection")

    def send(self, api, version=None, **fields):
        self.correlation_id += 1
        form = codec(api, version, self.tags)
        self.write(form.request(fields, self.correlation_id, self.client_id))
        if api != "Produce" or fields.get("acks"):
            self.pending.append((form, self.correlation_id))
        return self

    def receive(self):
        data = self.read_frame()
        form, correlation_id = self.pending.popleft()
        return form.response(data, correlation_id)

    def call(self, api, version=None, **fields):
        return self.send(api, version, **fields).receive()

    def send_produce(self, topic, records, partition=0, version=None, **fields):
        """`records` is an encoded batch, or a list for build_batch."""
        topics = one_partition(topic, partition, records=build_batch(records) if isinstance(records, list) else records)
        return self.send("Produce", version, **{"acks": -1, "timeout_ms": 30000, "topics": topics, **fields})

    def send_fetch(self, topic, offset, partition=0, version=None, partition_max_bytes=1 << 20, current_leader_epoch=-1, **fields):
        topics = one_partition(topic, partition, offset=offset, max_bytes=partition_max_bytes, current_leader_epoch=current_leader_epoch)
        return self.send("Fetch", version or (13 if isinstance(topic, bytes) else 12), topics=topics, **fields)

    # Each of the following returns the part of the response that is about its partition or topic.

    def produce(self, *arguments, **fields):
        return only_partition(self.send_produce(*arguments, **fields).receive())

    def fetch(self, *arguments, **fields):
        return only_partition(self.send_fetch(*arguments, **fields).receive())

    def list_offset(self, topic, timestamp=LATEST, partition=0, **fields):
        return only_partition(self.call("ListOffsets", topics=one_partition(topic, partition, timestamp=timestamp, **fields)))

    def metadata(self, topic, create=False):
        return self.call("Metadata", topics=[{"name": topic}], allow_auto_topic_creation=create).topics[0]

    def create_topic(self, name, partitions=1, configs=None, factor=-1, **fields):
        configs = [{"name": key, "value": str(value)} for key, value in (configs or {}).items()]
        topic = {"name": name, "partition_count": partitions, "replication_factor": factor, "configs": configs}
        return self.call("CreateTopics", topics=[topic], **fields).topics[0]

    def delete_topic(self, name):
        return self.call("DeleteTopics", topics=[{"name": name}], timeout_ms=30000).topics[0]

    def commit(self, group, topic, offset, partition=0, **fields):
        return only_partition(self.call("OffsetCommit", group_id=group, topics=one_partition(topic, partition, offset=offset), **fields))

    def committed(self, group, topic, partition=0):
        # Version 1 reports the group's error at the partition.
        return only_partition(self.call("OffsetFetch", 1, group_id=group, topics=[{"name": topic, "partitions": [partition]}]))

    def login(self, user, password):
        equal(self.call("SaslHandshake", mechanism="PLAIN").error, 0, "SaslHandshake")
        return self.call("SaslAuthenticate", token=f"\0{user}\0{password}")
