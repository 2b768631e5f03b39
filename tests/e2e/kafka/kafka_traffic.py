"""A load on one topic: two idempotent producers, a group of three consumers, a reader at each node, and a feed.

The nodes run tests/ledger_node. The feed makes each record a turn of the actor first/KEY, which turn_ledger.py audits.
"""
import collections
import contextlib
import itertools
import json
import subprocess
import threading
import time
import traceback

import turn_ledger
from harness import equal, library, poll, require
from kafka_batches import record, records_of
from kafka_ledger import topic_ledger
from kafka_raw import client, one_partition
from kafka_stage import current_python, stage
from subjects import HERE

TOPIC, GROUP, PARTITIONS, PRODUCERS, MEMBERS, KEYS = "numbers", "readers", 3, 2, 3, 6
WINDOW, WITHIN = 150, 120.0
# These make librdkafka notice a dead or frozen node within seconds.
IMPATIENT = {"socket.timeout.ms": 3000, "socket.connection.setup.timeout.ms": 3000, "api.version.request.timeout.ms": 60000,
             "reconnect.backoff.max.ms": 500, "topic.metadata.refresh.interval.ms": 1000, "metadata.max.age.ms": 900000, "log_level": 2}


def with_actors(t, nodes):
    """Takes nodes that have not been started."""
    for each in nodes:
        each.binary, each.environment = turn_ledger.ledger_node(t), {"LEDGER_SHARDS": "3"}
    return stage(t, nodes)


def number_in(value):
    return json.loads(value)["number"]


class traffic:
    """Each producer sends about `rate` records a second."""

    def __init__(self, s, rate):
        self.s, self.pause, self.book, self.kafka = s, 1 / rate, topic_ledger(), library("confluent_kafka")
        # Before librdkafka 2.3, a timeout during a change of leader can end an idempotent producer (docs/broker/kafka.md).
        self.program = [current_python(), HERE / "interop" / "programs" / "kafka_line_producer.py"]
        self.failures, self.counts = [], collections.Counter()
        self.newest = dict.fromkeys(itertools.product(range(PRODUCERS), range(PARTITIONS)), -1)  # the last acknowledged numbers
        self.is_sent, self.is_over, self.replace_member = threading.Event(), threading.Event(), threading.Event()
        s.t.on_exit(self.is_sent.set)
        s.t.on_exit(self.is_over.set)
        turn_ledger.declare_turns(s.node)
        s.topic(TOPIC, PARTITIONS, {"segment.bytes": 1 << 20})
        s.api("POST", f"bindings/%2F/e/{TOPIC}/q/first%2F", {"arguments": {"x-type": "Add", "x-stream-offset": "first"}}, 201)
        self.producers = [self._start(self._produce, each) for each in range(PRODUCERS)]
        self.readers = [self._start(self._consume, each) for each in range(MEMBERS)] + [self._start(self._watch, each) for each in s.nodes]
        self._wait("each member has read a record", lambda: len({member for member, _ in list(self.book.positions)}) == MEMBERS)

    def _start(self, work, argument):
        def run():
            try:
                work(argument)
            except Exception:  # The test's thread reports it.
                self.failures.append(traceback.format_exc())
        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        return thread

    def _wait(self, what, condition):
        try:
            poll(what, lambda: self.failures or self.book.broken or condition(), WITHIN, 0.05)
        except AssertionError as error:
            raise AssertionError(f"{error}; ends {dict(self.book.ends)}, commits {dict(self.book.commits)}, newest {self.newest}") from None
        require(not self.failures, "\n".join(self.failures[:3]))
        equal({rule: cases[:5] for rule, cases in list(self.book.broken.items())}, {})

    def _produce(self, index):
        def read_reports(lines):
            for error, partition, offset, value in map(json.loads, lines):
                require(not error, f"{value} was not delivered: {error}")
                self.book.acknowledge(partition, offset, number := number_in(value))
                self.newest[index, partition] = number
                unanswered.remove(number)

        settings = {**IMPATIENT, "bootstrap.servers": self.s.bootstrap, "enable.idempotence": True, "linger.ms": 0,
                    "message.timeout.ms": 0, "request.timeout.ms": 2000, "compression.type": ("none", "lz4")[index]}
        keys, unanswered = itertools.cycle(range(KEYS)), set()
        with subprocess.Popen([*self.program, json.dumps(settings), TOPIC], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as producer:
            self.s.t.on_exit(producer.kill)
            reports = self._start(read_reports, producer.stdout)
            while not self.is_sent.wait(self.pause) and reports.is_alive():
                if len(unanswered) < WINDOW:
                    key = next(keys)
                    unanswered.add(number := self.book.send(index, str(key)))
                    print(json.dumps([str(key), json.dumps({"number": number}), key % PARTITIONS]), file=producer.stdin, flush=True)
            producer.stdin.close()
            reports.join()
        equal((producer.returncode, unanswered), (0, set()), "the producer's exit code and its records without a report")

    def _consume(self, member):
        while not self.is_over.is_set():
            settings = {**IMPATIENT, "bootstrap.servers": self.s.bootstrap, "group.id": GROUP, "enable.auto.commit": False, "check.crcs": True,
                        "auto.offset.reset": "earliest", "session.timeout.ms": 6000, "heartbeat.interval.ms": 500, "max.poll.interval.ms": 20000}
            with contextlib.closing(self.kafka.Consumer(settings)) as consumer:
                self._be_member(member, consumer)

    def _be_member(self, member, consumer):
        uncommitted, commit_at = {}, 0.0

        def on_assign(_, partitions):
            self.counts["assignments"] += 1
            for each in partitions:
                self.book.assign(member, each.partition)

        consumer.subscribe([TOPIC], on_assign=on_assign, on_revoke=lambda *_: uncommitted.clear())
        while not self.is_over.is_set():
            if member == 0 and self.replace_member.is_set():
                self.replace_member.clear()
                return
            message = consumer.poll(0.1)
            if message is not None and message.error():
                self.counts[f"consumer errors {message.error().name()}"] += 1
            elif message is not None:
                self.book.consume(member, message.partition(), message.offset(), number_in(message.value()))
                uncommitted[message.partition()] = message.offset() + 1
            if uncommitted and time.monotonic() > commit_at:
                self._commit(consumer, uncommitted)
                commit_at = time.monotonic() + 0.3

    def _commit(self, consumer, uncommitted):
        offsets = [self.kafka.TopicPartition(TOPIC, *each) for each in uncommitted.items()]
        with contextlib.suppress(self.kafka.KafkaException):
            for each in consumer.commit(offsets=offsets, asynchronous=False):
                if not each.error:
                    self.book.commit(each.partition, uncommitted.pop(each.partition))

    def _watch(self, node):
        """Keeps asking one node, whether it leads or not, so a deposed leader is asked, too."""
        while not self.is_over.wait(0.1):
            with contextlib.suppress(OSError), client(node.ports["kafka"]) as asked:
                while not self.is_over.wait(0.2):
                    for partition in range(PARTITIONS):
                        self._read_tail(asked, partition)

    def _read_tail(self, asked, partition):
        known = self.book.ends[partition]
        if not (end := asked.list_offset(TOPIC, partition=partition)).error:
            self.book.see_end(partition, end.offset, known)
        fetched = asked.fetch(TOPIC, max(known - 3, 0), partition)
        require(fetched.error != 1, f"offset {known - 3} of partition {partition} is acknowledged, but out of range")
        for each in records_of(fetched.records):
            self.book.see(partition, each.offset, number_in(each.value))

    def wait_for_producers(self):
        """Waits until each partition has acknowledged a new record of each producer."""
        mark = len(self.book.sent)
        self._wait("all partitions acknowledge new records", lambda: min(self.newest.values()) >= mark)

    def wait_for_group(self):
        ends = dict(self.book.ends)
        self._wait("the group commits all acknowledged records", lambda: all(self.book.commits[each] >= ends[each] for each in ends))

    def stop(self):
        self.is_sent.set()
        self._wait("the producers have flushed", lambda: not any(each.is_alive() for each in self.producers))
        # A commit whose response was lost is not repeated after a rebalance, so the coordinator is asked.
        self._wait("the group commits the end", lambda: all(self.s.committed(GROUP, TOPIC, each) >= end for each, end in self.book.ends.items()))
        self.is_over.set()
        self._wait("the consumers have left", lambda: not any(each.is_alive() for each in self.readers))

    def logs(self):
        return [[(each.offset, number_in(each.value)) for each in self.s.read(TOPIC, partition)] for partition in range(PARTITIONS)]

    def feed_problems(self):
        """Appends a last record for each actor, whose turn follows all others and shows its final sum."""
        turns, last = turn_ledger.turn_rules(), set(range(len(self.book.sent), len(self.book.sent) + KEYS))
        for number, (producer, key) in enumerate([*self.book.sent, *((None, str(key)) for key in range(KEYS))]):
            turns.enter(None, number, to=turn_ledger.publish(key, producer))
            turns.confirmed.add(number)
            if number in last:
                self.s.produce(TOPIC, [record(json.dumps({"number": number}), key)], int(key) % PARTITIONS)
        with self.s.node.connect() as connection, contextlib.suppress(TimeoutError):
            channel = connection.channel()
            channel.consume(turn_ledger.QUEUE, no_ack=True)
            while last:
                turns.lines.append(json.loads(channel.wait("basic.deliver", timeout=WITHIN).body))
                last.discard(turns.lines[-1]["number"])
        self.counts["turns"] = len(turns.lines)
        return turns.problems()


def test_the_audit_notices_a_real_loss_and_a_real_duplicate(t):
    s = with_actors(t, [t.node(start=False, listeners=["kafka"])])
    s.node.start()
    load = traffic(s, 20)
    load.stop()
    equal(load.book.problems(load.logs()), {})
    s.produce(TOPIC, [s.read(TOPIC)[0]._replace(offset=None)])
    s.connect().call("DeleteRecords", topics=one_partition(TOPIC, 1, offset=1), timeout_ms=30000)
    found = load.book.problems(load.logs()) | load.feed_problems()
    require({"lost", "doubled", "a turn took effect twice"} <= found.keys(), f"the audit found only {found}")
