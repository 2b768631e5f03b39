"""Starts a node with many queues, connections and actors that do nothing, for the benchmarks of those who look at it."""
import contextlib
import ctypes
import http.client
import json
import resource
import subprocess
import tempfile
import time

from compare import free_port


class Node:
    def __init__(self):
        self.port, self.http_port, self.pid = free_port(), free_port(), 0

    def get(self, path: str) -> bytes:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.http_port, timeout=120)) as client:
            client.request("GET", path, headers={"Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q="})
            answer = client.getresponse()
            if answer.status != 200:
                raise RuntimeError(f"{path}: {answer.status} {answer.read()[:200]!r}")
            return answer.read()


def processor_time(pid: int) -> float:
    """Returns seconds, to the nanosecond: the ticks of /proc are as coarse as what is to be measured."""
    clock = ctypes.c_int()
    if ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) != 0:
        raise RuntimeError("a process that is measured has ended")
    return time.clock_gettime(clock.value)


def add_options(parser, queues: int, connections: int) -> None:
    program = parser.add_mutually_exclusive_group(required=True)
    program.add_argument("--posthornd", metavar="PATH")
    program.add_argument("--shop", metavar="PATH", help="build/tests/dashboard/dashboard_shop, a node that has durable actors")
    parser.add_argument("--bench", required=True, metavar="PATH", help="the program `posthorn`")
    parser.add_argument("--actors", type=int, default=50_000, help="durable actors that are awake, with --shop")
    parser.add_argument("--queues", type=int, default=queues, help="queues that nobody uses")
    parser.add_argument("--connections", type=int, default=connections, help="connections that do nothing")


@contextlib.contextmanager
def crowded(chosen):
    """Yields the node when all that the options ask for is there."""
    files_max = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    node = Node()
    with tempfile.TemporaryDirectory(prefix="posthorn-crowded-") as directory, contextlib.ExitStack() as running:
        def start(*words):
            process = running.enter_context(subprocess.Popen([str(word) for word in words], stdin=subprocess.PIPE, stdout=subprocess.PIPE))
            running.callback(process.kill)
            return process

        if chosen.shop:
            process = start(chosen.shop, directory, node.http_port, node.port, chosen.actors)
        else:
            process = start(chosen.posthornd, "--amqp", f"127.0.0.1:{node.port}", "--http", f"127.0.0.1:{node.http_port}", "--metrics", "none",
                            "--data-dir", directory, "--log-level", "error")
        node.pid = process.pid
        if b"ready" not in process.stdout.readline():
            raise SystemExit("the node has not started")
        idle = start(chosen.bench, "--json", "bench", "--uri", f"amqp://127.0.0.1:{node.port}", "--name", "crowd", "--producers", 0,
                     "--consumers", 0, "--idle-connections", chosen.connections, "--idle-queues", chosen.queues, "--seconds", 3600)
        while True:
            totals = json.loads(node.get("/api/overview"))["object_totals"]
            if totals["queues"] >= chosen.queues and totals["channels"] >= chosen.connections:
                break
            if idle.poll() is not None:
                raise SystemExit(f"posthorn bench ended with {idle.returncode}")
            time.sleep(0.2)
        actors = json.loads(node.get("/api/queues?page=1&name=order/"))["filtered_count"]
        print(f"{totals['queues']:,} queues, {totals['connections']:,} connections, {actors:,} durable actors awake", flush=True)
        yield node
        if idle.poll() is not None:
            raise SystemExit("the idle connections have gone meanwhile: the figures do not count")
