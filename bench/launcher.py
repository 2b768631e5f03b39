"""Starts the brokers that the benchmarks measure, and reads their CPU time.

Every process gets loopback ports and an empty temporary directory, and ends with its `with` block.
"""
import contextlib
import ctypes
import dataclasses
import json
import pathlib
import re
import resource
import socket
import subprocess
import sys
import tempfile
import time
import types
from collections.abc import Callable, Iterator, Sequence
from typing import Any

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "tests" / "e2e"))
import harness  # type: ignore[import]
import cluster_harness  # type: ignore[import]
import pairs  # type: ignore[import]

QUIET = ("--log-level", "error")


def free_port() -> int:
    return int(harness.free_port())


def wait_for(port: int, seconds: float = 90) -> None:
    """Waits until the port accepts connections. Under valgrind on a busy machine, a node needs more than 20 seconds."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with socket.socket() as probe:
            if probe.connect_ex(("127.0.0.1", port)) == 0:
                return
        time.sleep(0.05)
    raise SystemExit(f"nothing listens on port {port}")


def raise_file_limit() -> None:
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))


def cpu_seconds(pid: int) -> float:
    """Returns the user and system time of all threads of a process. The ticks in /proc are too coarse for short runs."""
    clock = ctypes.c_int()
    if ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) != 0:
        raise RuntimeError(f"cannot read the CPU time of process {pid}: it has ended")
    return time.clock_gettime(clock.value)


def version_of(port: int) -> str:
    """Reads a broker's name and version from its connection.start. Posthorn sends its own as the platform."""
    with socket.create_connection(("127.0.0.1", port), timeout=10) as connection:
        connection.sendall(b"AMQP\0\0\x09\x01")
        frame = connection.recv(65536)
    texts = {}
    for name in ("product", "version", "platform"):
        if found := re.search(name.encode() + rb"S(.{4})", frame, re.DOTALL):
            texts[name] = frame[found.end():found.end() + int.from_bytes(found[1], "big")].decode()
    if texts.get("platform", "").startswith("Posthorn"):
        return texts["platform"]
    return " ".join(texts[name] for name in ("product", "version") if name in texts) or "unknown"


def run_load(program: str, port: int, *options: object) -> Any:
    """Runs `posthorn bench`, and returns its JSON report."""
    done = subprocess.run([program, "--json", "bench", *map(str, options), "--uri", f"amqp://127.0.0.1:{port}"],
                          capture_output=True, text=True, timeout=600, check=False)
    if done.returncode != 0:
        raise SystemExit(f"posthorn bench ended with {done.returncode}: {done.stdout}{done.stderr}")
    return json.loads(done.stdout)


@dataclasses.dataclass
class Broker:
    """A running broker. Clients connect to `node`; its CPU time is that of all `pids`."""
    node: Any
    pids: list[int]
    program: str  # `posthorn`
    queue_type: str = "classic"
    share: float = 1  # Scales the message counts of loads.py, so that a slower broker takes about as long.
    restart: str | None = None  # the shell command that restarts a peer
    cluster: Any = None

    def cpu(self) -> float:
        """Returns the microseconds of CPU time so far."""
        return sum(map(cpu_seconds, self.pids)) * 1e6

    def cpu_at_rest(self) -> float:
        """Waits up to a second for the broker to become idle, then returns `cpu()`."""
        now = self.cpu()
        for _ in range(20):
            time.sleep(0.05)
            before, now = now, self.cpu()
            if now - before < 1000 * len(self.pids):
                break
        return now

    def cost(self, what: Callable[[], object], count: int) -> float:
        before = self.cpu_at_rest()
        what()
        return (self.cpu_at_rest() - before) / count

    def bench(self, *options: object) -> list[str]:
        return [self.program, "--json", "bench", "--uri", f"amqp://127.0.0.1:{self.node.port}", "--keep", *map(str, options)]


@contextlib.contextmanager
def scenario(posthornd: str, posthorn: str = "") -> Iterator[Any]:
    """Yields the context of an end-to-end test, for benchmarks that reuse a test's scenario."""
    suite = types.SimpleNamespace(seed=0, peer=None, node_type=harness.node, posthornd=posthornd, posthorn=posthorn)
    with contextlib.closing(harness.context(suite, "bench")) as context:
        yield context


@contextlib.contextmanager
def node(posthornd: str, *options: str, kind: Any = harness.node, scratch: str | None = None) -> Iterator[Any]:
    """Yields a node that is ready. `kind` is a subclass of the end-to-end tests' node."""
    with tempfile.TemporaryDirectory(prefix="posthorn-bench-", dir=scratch) as directory:
        started = kind(posthornd, directory, options=[*QUIET, *options])
        try:
            started.start(60)
            yield started
        finally:
            started.stop()


@contextlib.contextmanager
def standalone(posthornd: str, posthorn: str) -> Iterator[Broker]:
    with node(posthornd) as started:
        yield Broker(started, [started.process.pid], posthorn)


@contextlib.contextmanager
def linked(posthornd: str, posthorn: str) -> Iterator[Broker]:
    """Yields two nodes: clients connect to the first, and the second owns all queues."""
    with node(posthornd, kind=pairs.pair) as started:
        yield Broker(started, [each.process.pid for each in started.all], posthorn)


@contextlib.contextmanager
def replicated(posthornd: str, posthorn: str, options: Sequence[str] = (), queue_type: str = "quorum") -> Iterator[Broker]:
    """Yields a cluster of three nodes."""
    with scenario(posthornd) as context:
        cluster = cluster_harness.cluster(context, 3, options)
        yield Broker(cluster[0], [each.process.pid for each in cluster], posthorn, queue_type, cluster=cluster)


def peer(port: int, pids: Sequence[int], posthorn: str) -> Broker:
    """Describes a broker that already runs on this machine."""
    return Broker(harness.peer(port), list(pids), posthorn)


@contextlib.contextmanager
def other_program(command: Callable[[int, str], Sequence[object]], posthorn: str = "") -> Iterator[Broker]:
    """Yields a broker that is not posthornd. `command` builds its command line from an AMQP port and a directory."""
    port = free_port()
    with tempfile.TemporaryDirectory(prefix="posthorn-bench-") as directory, \
            subprocess.Popen([str(word) for word in command(port, directory)], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as process:
        try:
            wait_for(port)
            broker = peer(port, [process.pid], posthorn)
            broker.node.process = process
            yield broker
        finally:
            process.kill()
