"""A publish-and-consume load over several queues and exchanges, and the ledger that knows what must be there afterwards.

The ledger stands outside of the broker. It counts a message as promised when its confirm was read, and as settled when
its acknowledgement had been handed to the kernel. Times are of the monotonic clock.
"""
import json
import math
import os
import random
import shutil
import struct
import threading
import time
import zlib

import amqp_raw
from harness import require
from ledger import ledger

MAGIC = b"PHrn"
HEADER = struct.Struct(">4sIQI")  # magic, producer, number, checksum of the rest
SETTLED_SAFELY = 0.2  # an acknowledgement this old at the kill must hold
# It waits for the commit that is under way and for its own. A disk that takes as long as this for one sync leaves the
# broker no way to keep that time, nor does a machine that stands still: such a round says nothing of late acknowledgements, and another one is run for it.
DISK_STOOD_STILL = SETTLED_SAFELY / 2
# Shorter stalls add up: if its mailbox already has a batch waiting, an acknowledgement is in the third commit, and a commit
# into the tables syncs twice. A sync or a delay of the probe counts as a stall from this length on.
STALL_MIN = SETTLED_SAFELY / 10
POOL = random.Random(7).randbytes(1 << 20)

QUEUES = ["plain", "direct", "topic", "headers", "backlog"]
SINGLE_CONSUMER = {"direct", "topic", "headers"}  # "plain" has two, "backlog" none
# exchange, key, headers -> queues
ROUTES = [
    ("", "plain", None, ("plain",)),
    ("", "backlog", None, ("backlog",)),
    ("load.direct", "d", None, ("direct",)),
    ("load.direct", "b", None, ("backlog",)),
    ("load.topic", "a.b", None, ("topic",)),
    ("load.topic", "x.c", None, ("headers",)),
    ("load.topic", "a.c", None, ("topic", "headers")),
    ("load.fanout", "", None, ("direct", "topic", "headers", "backlog")),
    ("load.headers", "", {"kind": "x"}, ("headers",)),
    ("load.headers", "", {"kind": "y"}, ("headers", "direct")),
]


def declare(connection):
    channel = connection.channel()
    for queue in QUEUES:
        channel.queue(queue, durable=True)
    for kind in ("direct", "topic", "fanout", "headers"):
        channel.exchange("load." + kind, kind, durable=True)
    channel.bind("direct", "load.direct", "d")
    channel.bind("backlog", "load.direct", "b")
    channel.bind("topic", "load.topic", "a.#")
    channel.bind("headers", "load.topic", "*.c")
    for queue in ("direct", "topic", "headers", "backlog"):
        channel.bind(queue, "load.fanout")
    channel.bind("headers", "load.headers", "", kind="x")
    channel.bind("headers", "load.headers", "", **{"x-match": "any", "kind": "y"})
    channel.bind("direct", "load.headers", "", kind="y")


def make_body(producer, number, chance):
    kind = chance.random()
    size = chance.randrange(1500) if kind < 0.97 else chance.randrange(20_000) if kind < 0.998 else 300_000
    at = chance.randrange(len(POOL) - size) if size < len(POOL) else 0
    rest = POOL[at:at + size]
    return HEADER.pack(MAGIC, producer, number, zlib.crc32(rest)) + rest


def read_body(body):
    """The message's (producer, number), or None if it is not as it was published."""
    if len(body) < HEADER.size:
        return None
    magic, producer, number, checksum = HEADER.unpack_from(body)
    return (producer, number) if magic == MAGIC and zlib.crc32(memoryview(body)[HEADER.size:]) == checksum else None


class crash_rules(ledger):
    """All that was ever promised, and the problems found. Producers and consumers write only what is their own."""

    def __init__(self):
        super().__init__()
        self.settled = {queue: {} for queue in QUEUES}  # queue -> id -> when
        # An acknowledgement that was tried when the broker died may have arrived: its message may be there, or not.
        self.tried = {queue: set() for queue in QUEUES}
        self.survived = {queue: {} for queue in QUEUES}  # queue -> id: seen after a restart, so it is on disk
        self.dropped = {queue: set() for queue in QUEUES}  # promised to nobody, and not there after a restart
        self.delivered = {queue: set() for queue in QUEUES}
        self.undecided = 0  # messages that only the note of a tried acknowledgement excuses
        self.late = []  # acknowledgements that should have held, of the check under way: their times, and descriptions
        self.logged = 0  # commits in the logs that were damaged on purpose
        self.repeated = 0  # rounds with late acknowledgements in which the disk stood still
        self.stop_asked_at = math.inf  # when SIGTERM was sent in the round under way
        self.problems = []
        self.lock = threading.Lock()

    def problem(self, text):
        with self.lock:
            self.problems.append(text)

    def on_broken(self, rule, evidence):
        self.problem(f"{rule}: {evidence}")

    def confirmed_count(self, of=None):
        """Counts those of one producer, or of all."""
        if of is None:
            return self.counts["confirmed"]
        return sum(bool(each.is_confirmed) for each in list(self.messages.values()) if each.publisher == of)

    def settled_count(self):
        return sum(len(each) for each in self.settled.values())


class producer(threading.Thread):
    """Publishes on one channel with confirms, until the connection ends or it is told to stop."""

    def __init__(self, book, connection, number, chance, window=400, batch=40, routes=None, transient=0.1, on_confirm=None):
        super().__init__(daemon=True)
        self.book, self.connection, self.number, self.chance = book, connection, number, chance
        self.window, self.batch, self.routes, self.transient = window, batch, routes or ROUTES, transient
        self.on_confirm = on_confirm or (lambda: None)
        self.count = 0
        self.waiting = set()
        self.stopping = False
        self.blocked = False

    def run(self):
        try:
            channel = self.connection.channel()
            channel.call("confirm.select")
            while not self.stopping:
                room = self.window - len(self.waiting)
                if room > 0:
                    self.connection.send_raw(b"".join(self.next() for _ in range(min(room, self.chance.randint(1, self.batch)))))
                self.read_confirms(0 if room > self.batch else 0.05)
        except (amqp_raw.gone, TimeoutError, OSError):
            pass
        except amqp_raw.closed as close:
            self.book.problem(f"a producer was closed: {close}")
        self.read_rest()

    def next(self):
        number, self.count = self.count, self.count + 1
        exchange, key, headers, queues = self.routes[self.chance.randrange(len(self.routes))]
        persistent = self.chance.random() >= self.transient
        body = make_body(self.number, number, self.chance)
        # It is in the ledger before it is on the wire.
        self.book.enter(self.number, number, to=queues, is_persistent=persistent)
        self.waiting.add(number)
        return amqp_raw.publish_frames(exchange, key, body, {"delivery_mode": 2 if persistent else 1, "headers": headers})

    def read_confirms(self, timeout):
        connection = self.connection
        try:
            connection.read_some(timeout)
        except TimeoutError:
            return
        self.take_confirms()

    def take_confirms(self):
        connection, any_came = self.connection, False
        while len(connection.buffer) >= 7 and len(connection.buffer) >= struct.unpack_from(">I", connection.buffer, 3)[0] + 8:
            connection.pump(0)
        while connection.inbox[1]:
            answer = connection.inbox[1].popleft()
            if answer.name not in ("basic.ack", "basic.nack"):
                self.book.problem(f"a producer got {answer}")
                self.stopping = True
                continue
            tag = answer.delivery_tag - 1
            if tag >= self.count:
                self.book.problem(f"confirm {tag + 1} of {self.count} publishes")
            for number in [n for n in self.waiting if n <= tag] if answer.multiple else [tag]:
                self.waiting.discard(number)
                self.book.answer(self.number, number, answer.name == "basic.ack", time.monotonic())
                any_came = True
        for answer in connection.inbox[0]:
            if answer.name == "connection.blocked":
                self.blocked = True
            elif answer.name == "connection.unblocked":
                self.blocked = False
            else:
                if answer.reply_code != 320:
                    self.book.problem(f"a producer was closed: {answer}")
                self.stopping = True
        connection.inbox[0].clear()
        if any_came:
            self.on_confirm()

    def read_rest(self):
        """What the broker had written before it died counts: it was promised."""
        deadline = time.monotonic() + 5
        try:
            while time.monotonic() < deadline and not (self.stopping and not self.waiting):
                self.read_confirms(0.2)
        except (amqp_raw.gone, OSError, ValueError):
            pass


class consumer(threading.Thread):
    """Consumes one queue with manual acknowledgements: mostly acks, often of several, now and then a nack or a reject."""

    def __init__(self, book, connection, queue, chance, prefetch=60, alone=False):
        super().__init__(daemon=True)
        self.book, self.connection, self.queue, self.chance = book, connection, queue, chance
        self.prefetch, self.alone = prefetch, alone
        self.seen = []  # ids in the order of first delivery
        self.stopping = False

    def run(self):
        try:
            channel = self.connection.channel()
            channel.call("basic.qos", prefetch_count=self.prefetch)
            channel.consume(self.queue)
            pending, last, limit = [], {}, self.chance.randint(1, 25)
            while not self.stopping:
                try:
                    message = channel.wait("basic.deliver", timeout=0.05)
                except TimeoutError:
                    message = None
                if message is not None:
                    pending.append((message.delivery_tag, self.check(message, last)))
                if pending and (message is None or len(pending) >= limit):
                    self.settle(channel, pending)
                    pending, limit = [], self.chance.randint(1, 25)
        except (amqp_raw.gone, TimeoutError, OSError):
            pass
        except amqp_raw.closed as close:
            if close.code != 320:
                self.book.problem(f"a consumer of {self.queue} was closed: {close}")

    def check(self, message, last):
        name = read_body(message.body)
        book, queue = self.book, self.queue
        if name is None:
            book.problem(f"{queue}: a corrupt body of {len(message.body)} octets was delivered")
            return None
        origin, number = name
        if name not in book.messages:
            book.problem(f"{queue}: {name} was delivered but never published")
        elif queue not in book.messages[name].to:
            book.problem(f"{queue}: {name} was delivered but not routed there")
        book.delivered[queue].add(name)
        settled_at = book.settled[queue].get(name)
        # A node that stops closes its connections one by one, and drops an acknowledgement that crosses the close.
        if settled_at is not None and not (message.redelivered and settled_at > book.stop_asked_at - SETTLED_SAFELY):
            book.problem(f"{queue}: {name} was delivered again after it had been acknowledged")
        if not message.redelivered:
            if number <= last.get(origin, -1):
                book.problem(f"{queue}: {name} was first delivered after {(origin, last[origin])}")
            last[origin] = number
            self.seen.append(name)
        return name

    def settle(self, channel, pending):
        kind = self.chance.random()
        if kind < 0.02:
            channel.send("basic.nack", delivery_tag=pending[-1][0], multiple=True, requeue=True)
        elif kind < 0.85:
            self.settle_some(channel, pending, "basic.ack", multiple=True)
        elif kind < 0.9:
            self.settle_some(channel, pending, "basic.nack", multiple=True)
        else:
            for each in pending:
                self.settle_some(channel, [each], "basic.ack" if kind < 0.95 else "basic.reject")

    def settle_some(self, channel, some, how, **arguments):
        """Notes each acknowledgement twice: before it is tried, and when the kernel has taken it."""
        names = [name for _, name in some]
        self.book.tried[self.queue].update(names)
        channel.send(how, delivery_tag=some[-1][0], **arguments)
        now = time.monotonic()
        self.book.settled[self.queue].update((name, now) for name in names)


def last_commit(book, killed_at):
    """Seconds from the last confirm that only a commit can have caused, to the kill: nobody consumes the backlog."""
    times = [each.answered for each in book.messages.values()
             if each.is_confirmed and each.is_persistent and "backlog" in each.to and each.answered <= killed_at]
    return killed_at - max(times) if times else float("inf")


class disk_probe(threading.Thread):
    """Syncs a small file of its own beside the store, over and over: how long the disk or the whole machine stands still."""

    def __init__(self, directory):
        super().__init__(daemon=True)
        self.path, self.syncs, self.stopping = os.path.join(directory, "probe"), [], threading.Event()
        self.delays = []  # from when each pause should have ended until it did
        self.start()

    def _pause(self, seconds):
        """False: the probe is to stop."""
        due = time.monotonic() + seconds
        goes_on = not self.stopping.wait(seconds)
        self.delays.append((due, max(due, time.monotonic())))
        return goes_on

    def run(self):
        file = os.open(self.path, os.O_RDWR | os.O_CREAT, 0o600)
        while self._pause(0.02):
            began = time.monotonic()
            os.pwrite(file, b"x" * 4096, 0)
            os.fdatasync(file)
            self.syncs.append((began, time.monotonic()))
        os.close(file)

    def finish(self, killed_at):
        """Returns the begin and end of each sync and delay before the kill; what one took after the kill does not count."""
        self.stopping.set()
        self.join(30)
        return [(began, min(ended, killed_at)) for began, ended in self.syncs + self.delays if began < killed_at]


def describe(book, queue, lost, found, killed_at):
    """Tells what is known of lost messages: a loss at the end tells of another defect than one in the midst."""
    ages = [killed_at - book.messages[name].answered for name in lost]
    last = {}
    for origin, number in found:
        last[origin] = max(number, last.get(origin, -1))
    at_end = sum(number > last.get(origin, -1) for origin, number in lost)
    before = {}
    for origin, number in found:
        before[origin] = min(number, before.get(origin, number))
    at_start = sum(number < before.get(origin, number + 1) for origin, number in lost)
    return (f"{sum(name in book.delivered[queue] for name in lost)} had been delivered, "
            f"{sum(name in book.survived[queue] for name in lost)} had survived an earlier restart, {at_start} stood before "
            f"and {at_end} behind all that is left, confirmed {min(ages):.3f} to {max(ages):.3f} s before the end")


def check_queue(book, connection, channel_id, queue, killed_at, order_seen=(), empty=False):
    """After a restart: reads all that is in the queue, and holds it against the ledger. Empties it if asked to."""
    channel = connection.channel(channel_id)
    ready = channel.count(queue)[0]
    tag = channel.consume(queue)
    found, problem = [], book.problem
    for _ in range(ready):
        message = channel.wait("basic.deliver", timeout=20)
        name = read_body(message.body)
        if name is None:
            problem(f"{queue}: a corrupt body of {len(message.body)} octets came back")
        else:
            found.append(name)
    names = set(found)
    if len(names) != len(found):
        problem(f"{queue}: {len(found) - len(names)} messages came back twice")
    for name in found:
        if name not in book.messages or queue not in book.messages[name].to:
            problem(f"{queue}: {name} was never published there")
        settled_at = book.settled[queue].get(name)
        if settled_at is not None and settled_at < killed_at - SETTLED_SAFELY:
            book.late.append((settled_at, f"{queue}: {name} came back, acknowledged {killed_at - settled_at:.3f} s before the end"))
        if name in book.dropped[queue]:
            problem(f"{queue}: {name} was gone after an earlier restart and is there again")
    lost = []
    for name, each in book.messages.items():
        if queue not in each.to or name in names or name in book.settled[queue] or name in book.dropped[queue]:
            continue
        if each.is_persistent and (each.is_confirmed or name in book.survived[queue]):
            if name in book.tried[queue]:
                book.undecided += 1
            else:
                lost.append(name)
        book.dropped[queue].add(name)
    if lost:
        problem(f"{queue}: lost {len(lost)} of {len(lost) + len(found)} confirmed and unacknowledged messages, "
                f"the first {lost[:5]}; {describe(book, queue, lost, found, killed_at)}; "
                f"{channel.count(queue)[0]} more became ready since")
    last = {}
    for origin, number in found:
        if number < last.get(origin, -1):
            problem(f"{queue}: after the restart {(origin, number)} stands behind {(origin, last[origin])}")
        last[origin] = number
    if order_seen:  # a lone consumer saw the order of all producers together
        position = {name: at for at, name in enumerate(order_seen)}
        positions = [position[name] for name in found if name in position]
        if positions != sorted(positions):
            problem(f"{queue}: after the restart messages stand in another order than they were delivered in")
    for name in found:
        book.survived[queue][name] = True
        # It came back although it had been acknowledged just before the end: that acknowledgement did not happen.
        book.settled[queue].pop(name, None)
        book.tried[queue].discard(name)
    # Cancelled first: what is given back would come at once again.
    channel.call("basic.cancel", consumer_tag=tag)
    if empty and found:
        channel.send("basic.ack", delivery_tag=0, multiple=True)
        now = time.monotonic()
        book.settled[queue].update((name, now) for name in found)
    else:
        channel.send("basic.nack", delivery_tag=0, multiple=True, requeue=True)
    channel.call("channel.close", reply_code=200)
    return len(found)


class run_of_load:
    """Producers and consumers together, from their start to the broker's end."""

    def __init__(self, book, node, chance, round_number, producers=3, consume=True, on_confirm=None, **options):
        self.book, book.stop_asked_at = book, math.inf
        self.producers = [producer(book, node.connect(), round_number * 10 + n, random.Random(chance.random()),
                                   on_confirm=on_confirm, **options) for n in range(producers)]
        self.consumers = []
        if consume:
            for queue, count in (("plain", 2), ("direct", 1), ("topic", 1), ("headers", 1)):
                self.consumers += [consumer(book, node.connect(), queue, random.Random(chance.random()), alone=count == 1)
                                   for _ in range(count)]
        for each in self.consumers + self.producers:
            each.start()

    def finish(self):
        for each in self.producers + self.consumers:
            each.stopping = True
        for each in self.producers + self.consumers:
            each.join(30)
            if each.is_alive():
                raise AssertionError("a load thread hangs")
            each.connection.drop()

    def order_seen(self):
        return {each.queue: each.seen for each in self.consumers if each.alone}


def judge_late(book, killed_at, waits):
    """Late acknowledgements are problems, unless the probe's `waits` show that the disk delayed them: then the round is repeated."""
    late, book.late = book.late, []
    if not late:
        return
    oldest = min(at for at, _ in late)
    slowest = max((ended - began for began, ended in waits if ended > killed_at - 1), default=0.0)
    stalled = sum(ended - max(began, oldest) for began, ended in waits if ended > oldest and ended - began >= STALL_MIN)
    if slowest >= DISK_STOOD_STILL or killed_at - oldest - stalled <= SETTLED_SAFELY:
        book.repeated += 1
        return
    book.problems.append(f"(the last commit that a producer saw was {last_commit(book, killed_at):.3f} s before the end; the disk "
                         f"took up to {slowest:.3f} s to sync 4 KiB beside the store, and stalled for {stalled:.3f} s in total)")
    book.problems += [text for _, text in late]


LOG_ENTRY, SECTOR = struct.Struct("<QQII"), 512  # checksum, epoch, number and size: persist/store/commit_log.cpp


def damaged_logs(t, node, into):
    """A copy of the store whose log is damaged in front of a sound entry must be refused; one with a torn end is whole.

    Says how many entries the log had that count."""
    shutil.rmtree(into, ignore_errors=True)
    shutil.copytree(node.data_dir, into)
    entries = json.loads(t.posthorn("--json", "verify", into).stdout)["logged"]
    places = []
    with open(os.path.join(into, "recent.log"), "r+b") as log:
        for number in range(1, entries + 1):
            _, _, found, size = LOG_ENTRY.unpack(log.read(LOG_ENTRY.size))
            require(found == number, f"entry {number} of the log calls itself {found}")
            places.append(log.tell())
            log.seek(-(-(places[-1] + size) // SECTOR) * SECTOR)
        for place, is_last in [(places[-1], True), (places[0], False)] if len(places) > 1 else []:
            log.seek(place)
            octet = log.read(1)[0]
            log.seek(place)
            log.write(bytes([octet ^ 1]))
            log.flush()
            said = t.posthorn("verify", into)
            if is_last:
                require(said.returncode == 0, f"a torn end of the log counts as damage: {said.stdout}{said.stderr}")
            elif len(places) > 2:
                require(said.returncode == 65 and "recent.log" in said.stderr, f"damage in the log was not seen: {said.stdout}")
    return entries


def check_all(book, node, killed_at, order_seen=None, empty=False, waits=()):
    """Checks all queues. `waits` is the result of a disk probe, if there was one."""
    with node.connect() as connection:
        found = sum(check_queue(book, connection, 1 + at, queue, killed_at, (order_seen or {}).get(queue, ()), empty)
                    for at, queue in enumerate(QUEUES))
    judge_late(book, killed_at, waits)
    return found


def judged_rounds(book, count):
    """The numbers of rounds to run until `count` of them were judged in full. A disk that keeps standing still ends the test."""
    number, before = 0, book.repeated
    while number - (book.repeated - before) < count:
        if book.repeated > 2 + count // 4:
            raise AssertionError(f"the disk stalled in {book.repeated} rounds in which "
                                 "acknowledgements were late: they cannot be judged on it")
        number += 1
        yield number
