"""Scaling workloads. Each prepares a broker, and yields a function that measures one round on it."""
import contextlib
import json
import mmap
import os
import pathlib
import random
import shutil
import signal
import struct
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import raw_load
from launcher import Broker, run_load, wait_for
from raw_load import amqp_raw, batches, consumer, delivery_size, message, pipelined, publisher

MIB = 1 << 20
Rounds = Iterator[Callable[[], float]]


def bare_syncs(count: int, pause: float = 0) -> list[float]:
    """Writes and syncs as the store's log does, and gives the microseconds of each time, sorted."""
    size = 1536
    with tempfile.NamedTemporaryFile() as file, mmap.mmap(-1, size) as entry:
        file.write(bytes(size * count))
        file.flush()
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        direct, times = os.open(file.name, os.O_WRONLY | os.O_DIRECT), []
        for number in range(count):
            begin = time.perf_counter()
            os.pwrite(direct, entry, number * size)
            os.fdatasync(direct)
            times.append((time.perf_counter() - begin) * 1e6)
            if pause:
                time.sleep(pause)
        os.close(direct)
    return sorted(times)


def synced_bytes_per_second(seconds: float) -> float:
    """Appends to a new file, and syncs after every 4 MiB."""
    block, size, began = os.urandom(4 * MIB), 0, time.monotonic()
    with tempfile.TemporaryFile(buffering=0) as file:
        while time.monotonic() - began < seconds:
            size += os.write(file.fileno(), block)
            os.fdatasync(file.fileno())
        return size / (time.monotonic() - began)


def ask(broker: Broker, method: str, requests: list[dict[str, Any]]) -> None:
    with broker.node.connect() as connection:
        pipelined(connection.channel(), method, requests)


@contextlib.contextmanager
def queues_of(broker: Broker, names: Sequence[str], arguments: dict[str, Any] | None = None) -> Iterator[None]:
    """Only a broker that outlives the row has its queues deleted."""
    wanted = {"x-queue-type": broker.queue_type} | (arguments or {})
    ask(broker, "queue.declare", [{"queue": name, "durable": True, "arguments": wanted} for name in names])
    try:
        yield
    finally:
        if broker.node.process is None:
            ask(broker, "queue.delete", [{"queue": name} for name in names])


def numbered(count: int) -> list[str]:
    return [f"q{n:07d}" for n in range(count)]


def flows(broker: Broker, frames: list[bytes], readers: list[consumer], count: int, *, copies: int = 1, per_batch: int = 100,
          window: int = 5000, size: int = 0) -> Rounds:
    """Rounds of `count` messages. Each gives microseconds for a delivery or, if the `size` of the bodies is told, MiB per second."""
    def measure(total: int = max(4, int(count * broker.share))) -> float:
        sender = publisher(broker.node.port, batches(frames, total, per_batch), window)
        wanted = sum(each.count for each in readers) + total * copies
        with sender.sock:
            if size:
                return total * size / MIB / raw_load.run([sender], readers, wanted)
            return broker.cost(lambda: raw_load.run([sender], readers, wanted), total * copies)

    try:
        measure(max(2, len(frames), int(count * broker.share) // 5))
        yield measure
    finally:
        for each in readers:
            each.sock.close()


def spread(broker: Broker, count: int) -> Rounds:
    names = numbered(count)
    frames = [message(name, 100) for name in names]
    random.Random(7).shuffle(frames)
    with queues_of(broker, names):
        yield from flows(broker, frames, [consumer(broker.node.port, names, delivery_size(8, 8, 100))], 200_000)


def slow_connections(broker: Broker) -> Rounds:
    """Each message is read, routed to no queue, and confirmed on its own."""
    frame = message("unbound0", 100, "amq.direct")
    senders = [publisher(broker.node.port, []) for _ in range(1000)]
    yield lambda: broker.cost(lambda: raw_load.run_paced(senders, 5000, 10_000, frame), 10_000)
    for each in senders:
        each.sock.close()


def many_consumers(broker: Broker) -> Rounds:
    names, size = numbered(1), delivery_size(8, 8, 100)
    with queues_of(broker, names):
        readers = [consumer(broker.node.port, names, size, prefetch=100, ack_every=10) for _ in range(1000)]
        yield from flows(broker, [message(names[0], 100)], readers, 200_000)


def bodies(broker: Broker, size: int) -> Rounds:
    names = numbered(1)
    with queues_of(broker, names):
        reader = consumer(broker.node.port, names, delivery_size(8, 8, size), ack_every=1)
        yield from flows(broker, [message(names[0], size)], [reader], 512 * MIB // size, per_batch=1, window=64 * MIB // size, size=size)


def topic_fan_out(broker: Broker) -> Rounds:
    names = numbered(1000)
    with queues_of(broker, names):
        ask(broker, "queue.bind", [{"queue": name, "exchange": "amq.topic", "routing_key": "news.*"} for name in names])
        reader = consumer(broker.node.port, names, delivery_size(8, 8, 100, len("amq.topic")), ack_every=200)
        yield from flows(broker, [message("news.all", 100, "amq.topic")], [reader], 1000, copies=1000, per_batch=1, window=1000)


def until_interrupted(command: list[str], meanwhile: Callable[[], object]) -> dict[str, Any]:
    """Runs `posthorn bench` as long as something else takes, and gives its report."""
    with subprocess.Popen([*command, "--seconds", "3600"], stdout=subprocess.PIPE, text=True) as load:
        try:
            meanwhile()
        finally:
            load.send_signal(signal.SIGINT)
        return json.loads(load.communicate()[0])


def beside_a_backup(broker: Broker) -> Rounds:
    """Gives by how many milliseconds the p99 of confirms is above that of the idle disk's syncs."""
    with queues_of(broker, ["deep0000"]):
        raw_load.run([publisher(broker.node.port, batches([message("deep0000", 100)], 5_000_000), 10_000)])
    copy = pathlib.Path(broker.node.data_dir).with_name("copy")

    def measure() -> float:
        own = bare_syncs(2000, pause=0.001)
        backup = [broker.program, "--quiet", "backup", broker.node.data_dir, str(copy)]
        found = until_interrupted(broker.bench("--queue-type", broker.queue_type, "--rate", 1000, "--consumers", 0),
                                  lambda: subprocess.run(backup, capture_output=True, check=True))
        shutil.rmtree(copy)
        os.sync()
        return (found["confirm_us"]["p99"] - own[len(own) * 99 // 100]) / 1000
    yield measure


class stream_reader(consumer):
    """Reads from the first offset. Its deliveries begin at once, and the first one tells the size of all."""

    def __init__(self, port: int, queue: str) -> None:
        connection = amqp_raw.connection(port, timeout=raw_load.SILENCE_MAX).open()
        channel = connection.channel()
        channel.call("basic.qos", prefetch_count=5000)
        channel.send("basic.consume", queue=queue, consumer_tag="t", nowait=True, arguments={"x-stream-offset": "first"})
        self.sock, self.size, self.ack_every, self.acknowledged, self.out = connection.sock, 0, 1000, 0, b""
        with self.sock.makefile("rb", buffering=0) as frames:
            for _ in range(3):
                length = struct.unpack(">xxxI", frames.read(7))[0]
                self.size += 7 + len(frames.read(length + 1))
        self.bytes = self.size
        self.sock.setblocking(False)


def drop_store_from_memory(broker: Broker) -> None:
    """Pages that a running node has read stay."""
    with open(os.path.join(broker.node.data_dir, "data.mdb"), "rb") as store:
        os.posix_fadvise(store.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def replays(broker: Broker, is_cold: bool = False) -> Rounds:
    """Gives deliveries per second, for ten readers of the first third of a stream, while a producer adds 1,000 messages a second."""
    count, load = int(10_000_000 * broker.share ** 2), broker.bench("--queue-type", "stream", "--name", "stream", "--consumers", 0, "--size", 100)
    with queues_of(broker, ["stream-0"], {"x-queue-type": "stream"}):
        subprocess.run([*load, "--count", str(count), "--confirm", "10000"], capture_output=True, check=True)

        def measure() -> float:
            if is_cold:
                drop_store_from_memory(broker)
            wanted = 10 * count // 3
            readers, took = [stream_reader(broker.node.port, "stream-0") for _ in range(10)], []
            until_interrupted([*load, "--rate", "1000"], lambda: took.append(raw_load.run([], readers, wanted, whole=False)))
            for each in readers:
                each.sock.close()
            return wanted / took[0]
        yield measure


def starts(broker: Broker) -> Iterator[Callable[[bool], float]]:
    """Gives the seconds from the start of the process until a client has a message of the last queue."""
    names, node, depth = numbered(20_000), broker.node, round(1500 * broker.share ** 2)

    def restart(is_cold: bool) -> float:
        if broker.restart:
            subprocess.run(broker.restart, shell=True, check=True)
            began = time.monotonic()
            wait_for(node.port, 1800)
            return began
        node.terminate(60)
        if is_cold:
            drop_store_from_memory(broker)
        node.start(600)
        return node.started_at

    def measure(is_cold: bool) -> float:
        began = restart(is_cold)
        with node.connect() as connection:
            if connection.channel().get(names[-1]).name != "basic.get-ok":
                raise raw_load.wrong("the last queue is empty after the start")
            return time.monotonic() - began

    with queues_of(broker, names):
        raw_load.run([publisher(node.port, ((message(name, 100) * depth, depth) for name in names), 15_000)])
        yield measure


# The sizes of the mix's bodies: of 100, 90 are up to a kilobyte, and one is 100 KiB.
MIX_SIZES = ",".join(map(str, random.Random(7).sample([1] * 5 + [200] * 55 + [1000] * 30 + [10_000] * 9 + [102_400], 100)))


def mix(broker: Broker) -> Iterator[Callable[[int], dict[str, float]]]:
    """One of 100 deliveries is rejected, and expires in a queue of dead letters. A rate of 0 is as many as go."""
    rules: dict[str, Any] = {"x-message-ttl": 600_000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "mix-dead"}
    if broker.queue_type == "classic":
        rules["x-max-priority"] = 3
    options = ["--name", "mix", "--queues", "2000", "--producers", "250", "--consumers", "250", "--threads", "1", "--size", MIX_SIZES,
               "--queue-type", broker.queue_type, "--priorities", "4", "--reject-every", "100", "--confirm", "10", "--timeout", "120",
               "--keep", *(word for name, value in rules.items() for word in ("--queue-argument", f"{name}={value}"))]

    def run(rate: int, seconds: int) -> tuple[float, dict[str, Any]]:
        before = broker.cpu_at_rest()
        found = run_load(broker.program, broker.node.port, *options, "--rate", str(rate), "--seconds", str(seconds))
        return broker.cpu_at_rest() - before, found

    def measure(rate: int) -> dict[str, float]:
        # A short run has the same cost of connecting and subscribing, which is no message's.
        (first, short), (second, long) = run(rate, 1), run(rate, 7)
        return {"cost": (second - first) / (long["total"]["consumed"] - short["total"]["consumed"]),
                "p99": long["confirm_us"]["p99"] / 1000, "rate": long["per_second"]["consumed"]}

    with queues_of(broker, ["mix-dead"], {"x-message-ttl": 1000}), queues_of(broker, [f"mix-{n}" for n in range(2000)], rules):
        run(5000, 1)
        yield measure
