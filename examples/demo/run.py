#!/usr/bin/env python3
"""Runs three nodes with a booking service, a worker and clients on loopback, in a temporary folder. Ctrl+C removes everything."""
import argparse
import contextlib
import ctypes
import dataclasses
import functools
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time
import types
from collections.abc import Callable
from typing import NamedTuple

HERE = pathlib.Path(__file__).resolve().parent
SDK = HERE.parents[1] / "sdk/python/src"
PR_SET_PDEATHSIG = 1
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
START_SECONDS, STOP_SECONDS = 120, 20
NODE_LINE = re.compile(r"^(mq\d) +amqp://(\S+) +(http://\S+) +(\d+)", re.MULTILINE)

GUIDE = """
The demo is running at {url}  (user guest, password guest)

Six things to try:

  1. Open {url}/flow to see where messages pile up: the invoice printer is too slow.
  2. Open {url}/supervision and click the card of the failing customers. Park their poison messages.
  3. Open {url}/workflows/booking/1, which waits for a signal, and send it Approve.
     booking/3 met the flaky payment provider, and booking/7 was declined and compensated.
  4. Watch {url}/flow and kill the Python worker: kill -9 {worker}
     Reviews pile up in the actors "rating". The worker starts again after {pause:g} seconds, and catches up.
  5. Kill a node: kill -9 {victim}
     The others take over its shards and queues. It starts again after {pause:g} seconds.
  6. Book a ticket yourself:
     curl -u guest:guest -d '{{"show": "carmen", "cents": 4500}}' {url}/actors/booking/mine/Book

All processes log to {log}. Ctrl+C stops the demo and removes its data.
"""


class Node(NamedTuple):
    name: str
    amqp: str
    url: str
    pid: int


def stop_on_signal(_number: int, _frame: types.FrameType | None) -> None:
    """A second signal must not interrupt the clean-up."""
    for each in STOP_SIGNALS:
        signal.signal(each, signal.SIG_IGN)
    raise KeyboardInterrupt


@dataclasses.dataclass
class Revived:
    """A process that the user may kill."""
    name: str
    start: Callable[[], subprocess.Popen[bytes]]
    process: subprocess.Popen[bytes] | int  # At first, a node is not a child of this script, so only its id is known.
    down_since: float | None = None

    def check(self, pause: float) -> None:
        if os.path.exists(f"/proc/{self.process}") if isinstance(self.process, int) else self.process.poll() is None:
            return
        if self.down_since is None:
            self.down_since = time.monotonic()
            print(f"{self.name} is down", flush=True)
        if time.monotonic() - self.down_since >= pause:
            self.down_since = None
            self.process = self.start()
            print(f"{self.name} starts again, as process {self.process.pid}", flush=True)


def find_python() -> str:
    """Returns an interpreter that can run the worker. The first on the PATH may not see the system's packages."""
    check = "import sys, websockets; sys.exit(sys.version_info < (3, 11))"
    for python in (sys.executable, "/usr/bin/python3"):
        if os.path.exists(python) and subprocess.run([python, "-c", check], capture_output=True, check=False).returncode == 0:
            return python
    sys.exit("The demo's worker needs Python 3.11 or later with the package websockets. Install them, and run the demo again.")


class Demo:
    def __init__(self, build: pathlib.Path, folder: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.build, self.folder, self.stack = build, folder, stack
        self.log = folder / "demo.log"

    def start(self, *command: str | pathlib.Path, **variables: str) -> subprocess.Popen[bytes]:
        """The process gets no signal from the terminal, and ends with this script."""
        # `posthorn cluster start-local` looks for posthornd on the PATH.
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("POSTHORN_", "RABBITMQ_"))}
        environment.update(variables, PATH=f"{self.folder}:{os.environ['PATH']}")
        with self.log.open("ab") as log:
            # pylint: disable-next=consider-using-with,subprocess-popen-preexec-fn
            process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment, start_new_session=True,
                                       preexec_fn=lambda: ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGTERM))
        self.stack.callback(self.stop, process)
        return process

    @staticmethod
    def stop(process: subprocess.Popen[bytes]) -> None:
        process.terminate()
        process.send_signal(signal.SIGCONT)
        try:
            process.wait(STOP_SECONDS)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()

    def wait_for(self, line: str, process: subprocess.Popen[bytes]) -> str:
        """Returns the log once a line of it starts with `line`."""
        deadline = time.monotonic() + START_SECONDS
        while f"\n{line}" not in (text := self.log.read_text(errors="replace")):
            if process.poll() is not None or time.monotonic() > deadline:
                sys.exit("The demo could not start. The end of its log:\n" + "\n".join(text.splitlines()[-20:]))
            time.sleep(0.1)
        return text

    def run(self, port: int, pause: float) -> None:
        python = find_python()
        program, data = self.folder / "posthornd", self.folder / "data"
        program.symlink_to(self.build / "examples/demo/demo_node")
        cluster = self.start(self.build / "cli/posthorn", "cluster", "start-local", "3", "--data-dir", data, "--port", str(port))
        nodes = [Node(name, amqp, url, int(pid)) for name, amqp, url, pid in NODE_LINE.findall(self.wait_for("Try ", cluster))]
        traffic = self.start(self.build / "examples/demo/demo_traffic", "900", *(node.amqp for node in nodes))
        self.wait_for("ready", traffic)
        start_worker = functools.partial(self.start, python, "-B", HERE / "worker.py", PYTHONPATH=str(SDK),
                                         POSTHORN_URL=",".join(f"ws://{node.amqp}" for node in nodes))
        worker = start_worker()
        self.wait_for("serving ", worker)
        print(GUIDE.format(url=nodes[0].url, victim=nodes[-1].pid, worker=worker.pid, pause=pause, log=self.log), flush=True)

        watched = [Revived(node.name, functools.partial(self.start, program, "--config", data / f"{node.name}.toml"), node.pid) for node in nodes]
        watched.append(Revived("The worker", start_worker, worker))
        while True:
            time.sleep(0.2)
            for each in watched:
                each.check(pause)


def main() -> None:
    parser = argparse.ArgumentParser(prog="./bootstrap.sh demo", description=__doc__)
    parser.add_argument("--build", type=pathlib.Path, required=True, help=argparse.SUPPRESS)
    parser.add_argument("--port", type=int, default=5701, help="the first AMQP port; HTTP is 10000 higher (default: 5701, or the next free)")
    parser.add_argument("--restart-after", type=float, default=30, metavar="SECONDS", help="until a killed process starts again (default: 30)")
    options = parser.parse_args()
    for each in STOP_SIGNALS:
        signal.signal(each, stop_on_signal)
    with contextlib.suppress(KeyboardInterrupt), contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="posthorn-demo.")))
        Demo(options.build.resolve(), folder, stack).run(options.port, options.restart_after)
    print("\nThe demo has stopped, and its data is removed.")


if __name__ == "__main__":
    main()
