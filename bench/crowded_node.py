"""Starts a node with many queues, connections and actors that do nothing, for the benchmarks of those who look at it."""
import contextlib
import http.client
import json
import subprocess
import tempfile
import time

import launcher


class Node:
    def __init__(self, port: int, http_port: int, pid: int):
        self.port, self.http_port, self.pid = port, http_port, pid

    def get(self, path: str) -> bytes:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.http_port, timeout=120)) as client:
            client.request("GET", path, headers={"Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q="})
            answer = client.getresponse()
            if answer.status != 200:
                raise RuntimeError(f"{path}: {answer.status} {answer.read()[:200]!r}")
            return answer.read()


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
    launcher.raise_file_limit()
    with contextlib.ExitStack() as running:
        def start(*words):
            process = running.enter_context(subprocess.Popen([str(word) for word in words], stdin=subprocess.PIPE, stdout=subprocess.PIPE))
            running.callback(process.kill)
            return process

        if chosen.shop:
            directory = running.enter_context(tempfile.TemporaryDirectory(prefix="posthorn-bench-"))
            port, http_port = launcher.free_port(), launcher.free_port()
            shop = start(chosen.shop, directory, http_port, port, chosen.actors)
            if b"ready" not in shop.stdout.readline():
                raise SystemExit("the node has not started")
            node = Node(port, http_port, shop.pid)
        else:
            started = running.enter_context(launcher.node(chosen.posthornd, "--metrics", "none"))
            node = Node(started.port, started.http_port, started.process.pid)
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
