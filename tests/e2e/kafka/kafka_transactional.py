"""A transactional producer and a read_committed reader on bare sockets.

    p = producer(s).write(topic, [b"a"]).write_offset("g", topic, 7).commit()    # These require success.
    p.add(topic); p.produce(topic, [b"b"]); p.end(True)                          # These return the error code.
    settled(s, topic) == [b"a", b"b"]
"""
import collections

from harness import equal, poll
from kafka_batches import CONTROL, TRANSACTIONAL, build_batch, parse_batches
from kafka_codec import errors_in
from kafka_raw import DEADLINE, EARLIEST, one_partition, only_partition
from kafka_stage import COORDINATOR_UNAVAILABLE, NOT_LEADER

UNKNOWN_TOPIC, OLD_EPOCH, INVALID_STATE, UNKNOWN_PRODUCER, CONCURRENT, UNAUTHORIZED, UNSTABLE, FENCED = 3, 47, 48, 49, 51, 53, 88, 90
ABORT_KEY, COMMIT_KEY = b"\0\0\0\0", b"\0\0\0\1"
TIMEOUT_MAX = 900_000


def partitions(topic, *indexes):
    return [{"name": topic, "partitions": list(indexes or [0])}]


def first_error(response):
    return next(iter(errors_in(response)), 0)


class producer:
    """It keeps its connections until they fail, follows leaders, and repeats a request after error 51."""

    def __init__(self, s, name="tx", timeout=TIMEOUT_MAX):
        self.s, self.name, self.connections = s, name, {}
        self.identity, self.sequences = {}, collections.Counter()
        equal(self.init(timeout), 0, "InitProducerId")

    @property
    def sender(self):
        return {"transactional_id": self.name, **self.identity}

    def _ask(self, place, request, retried):
        """`place` is a group, a transactional id, or a topic and a partition."""
        def attempt():
            if place not in self.connections:
                self.connections[place] = self.s.at_coordinator(place) if isinstance(place, str) else self.s.at_leader(*place)
            try:
                error = first_error(response := request(self.connections[place]))
            except ConnectionError:
                error = response = None
            if error in (None, *NOT_LEADER, *COORDINATOR_UNAVAILABLE):
                self.connections.pop(place).close()
                return None
            return error not in retried and response
        return poll(f"{self.name} gets a final response from {place}", attempt, DEADLINE)

    def call(self, api, version=None, **fields):
        return self._ask(self.name, lambda at: at.call(api, version, **self.sender | fields), [CONCURRENT])

    def init(self, timeout=TIMEOUT_MAX):
        given = self.call("InitProducerId", transaction_timeout_ms=timeout)
        if not given.error:
            self.identity, self.sequences = {"producer_id": given.producer_id, "producer_epoch": given.producer_epoch}, collections.Counter()
        return given.error

    def add(self, topic, *indexes, **fields):
        return first_error(self.call("AddPartitionsToTxn", topics=partitions(topic, *indexes), **fields))

    def produce(self, topic, records, partition=0):
        batch = build_batch(records, flags=TRANSACTIONAL, base_sequence=self.sequences[topic, partition], **self.identity)
        error = self._ask((topic, partition), lambda at: at.produce(topic, batch, partition, transactional_id=self.name), [7, 19]).error
        self.sequences[topic, partition] += 0 if error else len(records)
        return error

    def send_offset(self, group, topic, offset, **fields):
        request = {**self.sender, "group_id": group, "topics": one_partition(topic, 0, offset=offset), **fields}
        return first_error(self._ask(group, lambda at: at.call("TxnOffsetCommit", **request), [UNKNOWN_TOPIC]))

    def end(self, commits, **fields):
        return self.call("EndTxn", committed=commits, **fields).error

    def write(self, topic, records, *indexes):
        equal(self.add(topic, *indexes), 0, "AddPartitionsToTxn")
        for each in indexes or [0]:
            equal(self.produce(topic, records, each), 0, "Produce")
        return self

    def write_offset(self, group, topic, offset):
        equal(self.call("AddOffsetsToTxn", group_id=group).error, 0, "AddOffsetsToTxn")
        equal(self.send_offset(group, topic, offset), 0, "TxnOffsetCommit")
        return self

    def describe(self):
        return self._ask(self.name, lambda at: at.call("DescribeTransactions", transactional_ids=[self.name]), []).transactions[0]

    def wait_state(self, state):
        poll(f"{self.name} is in the state {state}", lambda: self.describe().state == state, DEADLINE, 0.005)
        return self

    def commit(self):
        """Also waits for the markers, as `abort` does."""
        equal(self.end(True), 0, "the commit")
        return self.wait_state("CompleteCommit")

    def abort(self):
        equal(self.end(False), 0, "the abort")
        return self.wait_state("CompleteAbort")


def visible_records(fetched):
    """Drops markers and aborted batches by the rules of Kafka's protocol."""
    pending, aborting, records = list(fetched.aborted_transactions or ()), set(), []
    for batch in parse_batches(fetched.records):
        aborting |= {each.producer_id for each in pending if each.first_offset < batch.next_offset}
        pending = [each for each in pending if each.first_offset >= batch.next_offset]
        if batch.attributes & CONTROL:
            if batch.records[0].key == ABORT_KEY:
                aborting.discard(batch.producer_id)
        elif not (batch.attributes & TRANSACTIONAL and batch.producer_id in aborting):
            records += batch.records
    return records


def read_committed(s, topic, partition=0, offset=None, **fields):
    """Returns the values up to the last stable offset."""
    offset, values = s.offset(topic, EARLIEST, partition) if offset is None else offset, []
    while (fetched := s.fetch(topic, offset, partition, isolation_level=1, **fields)).records:
        values += [each.value for each in visible_records(fetched) if each.offset >= offset]
        offset = parse_batches(fetched.records)[-1].next_offset
    equal(offset, fetched.last_stable_offset, "the offset at which fetches are empty")
    return values


def settled(s, topic, partition=0):
    """Waits until no open transaction has records in the partition, and returns the committed values."""
    def is_settled():
        fetched = s.fetch(topic, s.offset(topic, partition=partition), partition)
        return fetched.last_stable_offset == fetched.high_watermark
    poll(f"the transactions of {topic}-{partition} have ended", is_settled, DEADLINE)
    return read_committed(s, topic, partition)


def fetch_stable_offset(s, group, topic):
    with s.at_coordinator(group) as asked:
        return asked.call("OffsetFetch", 7, group_id=group, topics=partitions(topic), require_stable=True)


def settled_offset(s, group, topic):
    def stable():
        response = fetch_stable_offset(s, group, topic)
        return not errors_in(response) and only_partition(response)
    return poll(f"the offset of {group} is stable", stable, DEADLINE).offset
