"""The setting of a Kafka test: nodes with Kafka listeners, and calls that find the leader and require success.

    s = one_node(t)                  # or three_nodes(t, relayed=True), whose cluster is s.cluster
    topic = s.topic(partitions=2, configs={"segment.bytes": 4096})
    s.produce(topic, [b"a", b"b"]); s.read(topic); s.at_leader(topic).fetch(topic, 7).error
"""
import contextlib
import itertools
import os
import pathlib

from cluster_harness import cluster
from harness import equal, poll, require, run_program, skip
from kafka_batches import parse_batches
from kafka_raw import DEADLINE, EARLIEST, LATEST, client
from management import door
from replicas import wait_whole

CACHE = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache") / "posthorn"
NOT_LEADER, COORDINATOR_UNAVAILABLE = (5, 6), (14, 15, 16)
PROBE_TIMEOUT = 3.0  # A frozen node accepts connections, and never responds.


def current_python():
    """Returns a Python interpreter that has current releases of confluent-kafka and kafka-python."""
    path = os.environ.get("POSTHORN_KAFKA_PYTHON") or CACHE / "kafka-clients" / "bin" / "python"
    if not os.path.exists(path):
        raise skip("current Kafka clients are not installed; see docs/internals/building.md")
    return str(path)


class stage:
    """Every node needs listeners=["kafka"]. Its port is node.ports["kafka"]."""

    def __init__(self, t, nodes):
        self.t, self.cluster = t, nodes if isinstance(nodes, cluster) else None
        self.nodes = nodes.nodes if self.cluster else list(nodes)
        self.node, self.numbers = self.nodes[0], itertools.count()

    @property
    def bootstrap(self):
        return ",".join(f"127.0.0.1:{each.ports['kafka']}" for each in self.nodes)

    def running(self):
        return [each for each in self.nodes if each.process is not None and not each.exited()]

    def connect(self, node=None, **arguments):
        made = client((node or self.running()[0]).ports["kafka"], **arguments)
        self.t.on_exit(made.close)
        return made

    def api(self, method, path, body=None, status=200):
        return door(self.running()[0]).ask(method, path, body, status)

    def kcat(self, *arguments, lines=()):
        """Runs kcat with these lines as its input, and returns the lines that it prints."""
        return run_program("kcat", "-b", self.bootstrap, *arguments, input="".join(f"{each}\n" for each in lines))

    def _find(self, what, serves, among):
        def probe():
            for node in among or self.running():
                with contextlib.suppress(OSError), client(node.ports["kafka"], timeout=PROBE_TIMEOUT) as asked:
                    if serves(asked):
                        return node
            return None
        return poll(what, probe, DEADLINE, 0.05)

    def leader(self, topic, partition=0, among=None):
        """Waits until a node serves the partition, and returns that node."""
        return self._find(f"{topic}-{partition} has a leader", lambda asked: not asked.list_offset(topic, LATEST, partition).error, among)

    def coordinator(self, group, among=None):
        return self._find(f"the group {group} has a coordinator", lambda asked: not (
            asked.call("FindCoordinator", 3, key=group).error or asked.call("OffsetFetch", 7, group_id=group, topics=[]).error), among)

    def at_leader(self, topic, partition=0):
        return self.connect(self.leader(topic, partition))

    def at_coordinator(self, group):
        return self.connect(self.coordinator(group))

    def topic(self, name=None, partitions=1, configs=None, factor=-1):
        """Creates a topic, and returns its name once all partitions have leaders. On three running nodes it also waits for the replicas."""
        name = name or f"topic{next(self.numbers)}"
        with self.connect() as admin:
            created = admin.create_topic(name, partitions, configs, factor)
        equal(created.error, 0, f"creating {name}: {created.error_message}")
        if self.cluster and len(self.nodes) == len(self.running()) == 3 and factor == -1:
            wait_whole(self.cluster)
        for partition in range(partitions):
            self.leader(name, partition)
        return name

    @staticmethod
    def _succeed(connect, request, retried):
        def attempt():
            with connect() as asked:
                response = request(asked)
            require(response.error in (0, *retried), f"the request failed with {response.error}: {getattr(response, 'error_message', '')}")
            return not response.error and response
        return poll("the request succeeds", attempt, DEADLINE, 0.05)

    def _ask_leader(self, topic, partition, request):
        return self._succeed(lambda: self.at_leader(topic, partition), request, NOT_LEADER)

    def _ask_coordinator(self, group, request):
        return self._succeed(lambda: self.at_coordinator(group), request, COORDINATOR_UNAVAILABLE)

    def produce(self, topic, records, partition=0):
        """Appends one batch, and returns its first offset."""
        return self._ask_leader(topic, partition, lambda asked: asked.produce(topic, records, partition)).base_offset

    def offset(self, topic, timestamp=LATEST, partition=0):
        return self._ask_leader(topic, partition, lambda asked: asked.list_offset(topic, timestamp, partition)).offset

    def fetch(self, topic, offset, partition=0, **fields):
        return self._ask_leader(topic, partition, lambda asked: asked.fetch(topic, offset, partition, **fields))

    def batches(self, topic, partition=0, offset=None):
        """Fetches from `offset`, or the log's start, to its present end."""
        offset = self.offset(topic, EARLIEST, partition) if offset is None else offset
        end, found = self.offset(topic, LATEST, partition), []
        while offset < end:
            more = parse_batches(self.fetch(topic, offset, partition).records)
            require(more and more[-1].next_offset > offset, f"a fetch at {offset} makes no progress, and {topic}-{partition} ends at {end}")
            offset = more[-1].next_offset
            found += more
        return found

    def read(self, topic, partition=0, offset=None):
        offset = self.offset(topic, EARLIEST, partition) if offset is None else offset
        return [each for batch in self.batches(topic, partition, offset) for each in batch.records if each.offset >= offset]

    def values(self, topic, partition=0, offset=None):
        return [each.value for each in self.read(topic, partition, offset)]

    def commit(self, group, topic, offset, partition=0):
        self._ask_coordinator(group, lambda asked: asked.commit(group, topic, offset, partition))

    def committed(self, group, topic, partition=0):
        return self._ask_coordinator(group, lambda asked: asked.committed(group, topic, partition)).offset


def one_node(t, *options, listeners=("kafka",), **arguments):
    return stage(t, [t.node(options=["--password-hash", "sha256", *options], listeners=listeners, **arguments)])


def three_nodes(t, *options, listeners=("kafka",), **arguments):
    return stage(t, cluster(t, 3, ["--password-hash", "sha256", *options], listeners=listeners, **arguments))
