#!/usr/bin/env python3
"""Runs three nodes with a booking service and its clients on loopback, in a temporary folder. Ctrl+C removes everything."""
import argparse
import contextlib
import ctypes
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time
import types
from typing import NamedTuple

PR_SET_PDEATHSIG = 1
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)
START_SECONDS, STOP_SECONDS = 120, 20
NODE_LINE = re.compile(r"^(mq\d) +amqp://(\S+) +(http://\S+) +(\d+)", re.MULTILINE)

GUIDE = """
The demo is running at {url}  (user guest, password guest)

Five things to try:

  1. Open {url}/flow to see where messages pile up: the invoice printer is too slow.
  2. Open {url}/supervision and click the card of the failing customers. Park their poison messages.
  3. Open {url}/workflows/booking/1, which waits for a signal, and send it Approve.
     booking/3 met the flaky payment provider, and booking/7 was declined and compensated.
  4. Kill a node: kill -9 {victim}
     The others take over its shards and queues. It starts again after {pause:g} seconds.
  5. Book a ticket yourself:
     curl -u guest:guest -d '{{"show": "carmen", "cents": 4500}}' {url}/actors/booking/mine/Book

The nodes log to {log}. Ctrl+C stops the demo and removes its data.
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


def is_running(pid: int) -> bool:
    return os.path.exists(f"/proc/{pid}")


class Demo:
    def __init__(self, build: pathlib.Path, folder: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.build, self.folder, self.stack = build, folder, stack
        self.log = folder / "demo.log"

    def start(self, *command: str | pathlib.Path) -> subprocess.Popen[bytes]:
        """The process gets no signal from the terminal, and ends with this script."""
        # `posthorn cluster start-local` looks for posthornd on the PATH.
        environment = {name: value for name, value in os.environ.items() if not name.startswith(("POSTHORN_", "RABBITMQ_"))}
        environment["PATH"] = f"{self.folder}:{os.environ['PATH']}"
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
        program, data = self.folder / "posthornd", self.folder / "data"
        program.symlink_to(self.build / "examples/demo/demo_node")
        cluster = self.start(self.build / "cli/posthorn", "cluster", "start-local", "3", "--data-dir", data, "--port", str(port))
        nodes = [Node(name, amqp, url, int(pid)) for name, amqp, url, pid in NODE_LINE.findall(self.wait_for("Try ", cluster))]
        traffic = self.start(self.build / "examples/demo/demo_traffic", "900", *(node.amqp for node in nodes))
        self.wait_for("ready", traffic)
        print(GUIDE.format(url=nodes[0].url, victim=nodes[-1].pid, pause=pause, log=self.log), flush=True)

        restarted: dict[str, subprocess.Popen[bytes]] = {}
        down_since: dict[str, float] = {}
        while True:
            time.sleep(0.2)
            for node in nodes:
                if restarted[node.name].poll() is None if node.name in restarted else is_running(node.pid):
                    continue
                if node.name not in down_since:
                    print(f"{node.name} is down", flush=True)
                if time.monotonic() - down_since.setdefault(node.name, time.monotonic()) >= pause:
                    del down_since[node.name]
                    restarted[node.name] = self.start(program, "--config", data / f"{node.name}.toml")
                    print(f"{node.name} starts again, as process {restarted[node.name].pid}", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(prog="./bootstrap.sh demo", description=__doc__)
    parser.add_argument("--build", type=pathlib.Path, required=True, help=argparse.SUPPRESS)
    parser.add_argument("--port", type=int, default=5701, help="the first AMQP port; HTTP is 10000 higher (default: 5701, or the next free)")
    parser.add_argument("--restart-after", type=float, default=30, metavar="SECONDS", help="until a killed node starts again (default: 30)")
    options = parser.parse_args()
    for each in STOP_SIGNALS:
        signal.signal(each, stop_on_signal)
    with contextlib.suppress(KeyboardInterrupt), contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="posthorn-demo.")))
        Demo(options.build.resolve(), folder, stack).run(options.port, options.restart_after)
    print("\nThe demo has stopped, and its data is removed.")


if __name__ == "__main__":
    main()
