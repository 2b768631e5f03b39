"""Transfers that librdkafka books in transactions, and their audit. The nodes run tests/ledger_node.

Each input becomes a debit and a credit on two accounts. An account is a partition, and an actor behind a feed. Each booking has a
unique number. An aborted attempt writes the same numbers as the commit after it, so a reader that gets it sees a duplicate.
"""
import json
import subprocess
import threading

import turn_ledger
from harness import equal, library, poll, require
from kafka_batches import record
from kafka_clients import PROGRAMS
from kafka_traffic import IMPATIENT, WITHIN, number_in
from kafka_transactional import settled_offset

INPUT, OUTPUT, GROUP, TRANSACTIONAL_ID, ACCOUNTS = "transfers", "bookings", "tellers", "teller", 3
INPUT_AHEAD = 5000


def bookings_of(transfer):
    """Returns the account and the number of the debit and of the credit."""
    return [((transfer + side) % ACCOUNTS, 2 * transfer + side) for side in range(2)]


class loop_process:
    def __init__(self, t, python, settings):
        self.committed, self.state = [], "running"
        self.process = subprocess.Popen([python, PROGRAMS / "kafka_transfer_loop.py", json.dumps(settings)],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        t.on_exit(self.kill)
        self.reader = threading.Thread(target=self._read, daemon=True)
        self.reader.start()

    def _read(self):
        for line in map(str.strip, self.process.stdout):
            if line.isdigit():
                self.committed.append(int(line))
            else:
                self.state = line

    def wait(self, what, condition):
        poll(what, lambda: condition() or not self.reader.is_alive(), WITHIN)
        require(condition(), f"the loop has ended before {what}: {self.state}")

    def stall(self):
        print(file=self.process.stdin, flush=True)
        self.wait("it stalls", lambda: self.state == "stalled")

    def finish(self, state):
        self.process.stdin.close()
        self.wait(f"it is {state}", lambda: self.state == state)
        self.kill()

    def kill(self):
        self.process.kill()
        self.process.wait()


class transfers:
    def __init__(self, s, python):
        kafka = library("confluent_kafka")
        self.s, self.python, self.supplied = s, python, 0
        self.settings = {**IMPATIENT, "bootstrap.servers": s.bootstrap, "reconnect.backoff.max.ms": 100, "socket.nagle.disable": True}
        turn_ledger.declare_turns(s.node)
        s.coordinator(GROUP)
        s.topic(INPUT)
        s.topic(OUTPUT, ACCOUNTS)
        s.api("POST", f"bindings/%2F/e/{OUTPUT}/q/first%2F", {"arguments": {"x-type": "Add", "x-stream-offset": "first"}}, 201)
        # librdkafka fetches in the background, so this consumer reads during the faults.
        self.consumer = kafka.Consumer({**self.settings, "group.id": "audit", "enable.auto.commit": False, "isolation.level": "read_committed"})
        s.t.on_exit(self.consumer.close)
        self.consumer.assign([kafka.TopicPartition(OUTPUT, each, 0) for each in range(ACCOUNTS)])
        self.loops = [loop_process(s.t, python, self.settings)]
        self.go_on()

    def committed(self):
        return [number for each in self.loops for number in each.committed]

    def go_on(self):
        """Waits for a transaction that begins after this call."""
        if self.supplied < len(self.committed()) + INPUT_AHEAD:
            self.s.produce(INPUT, [json.dumps(bookings_of(self.supplied + each)) for each in range(INPUT_AHEAD)])
            self.supplied += INPUT_AHEAD
        loop = self.loops[-1]
        count = len(loop.committed) + 2
        loop.wait("it commits", lambda: len(loop.committed) >= count)

    def make_zombie(self):
        """Returns the old loop, which has written its records and offset. It tries to commit them in `finish`."""
        self.loops[-1].stall()
        self.loops.append(loop_process(self.s.t, self.python, self.settings))
        self.go_on()
        return self.loops[-2]

    def audit(self):
        """Stops the loop, and returns the number of transfers."""
        self.loops[-1].finish("stopped")
        count = settled_offset(self.s, GROUP, INPUT)
        equal(self.committed(), list(range(count)), "the confirmed commits")
        last = [(account, 2 * count + account) for account in range(ACCOUNTS)]  # A reader that has these has all.
        for account, number in last:
            self.s.produce(OUTPUT, [record(json.dumps({"number": number}), str(account))], account)
        expected = sorted([each for transfer in range(count) for each in bookings_of(transfer)] + last)
        for name, source in (("the consumer", self._consumed()), ("the actors", self._turns())):
            seen, awaited = [], set(last)
            while awaited:
                seen.append(next(source))
                awaited.discard(seen[-1])
            seen.sort(key=lambda booking: booking[0])
            equal((len(seen), [pair for pair in zip(seen, expected) if pair[0] != pair[1]][:5]), (len(expected), []), f"the bookings of {name}")
        return count

    def _consumed(self):
        while True:
            found = poll("the consumer gets a record", lambda: [each for each in self.consumer.consume(1000, 0.05) if not each.error()], WITHIN)
            yield from ((each.partition(), number_in(each.value())) for each in found)

    def _turns(self):
        connection = self.s.node.connect()
        self.s.t.on_exit(connection.drop)
        channel = connection.channel()
        channel.consume(turn_ledger.QUEUE, no_ack=True)
        while True:
            line = json.loads(channel.wait("basic.deliver", timeout=WITHIN).body)
            yield int(line["actor"]), line["number"]
