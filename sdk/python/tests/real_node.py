"""A `posthornd` process on loopback, for tests of sockets, signals and deploys in real time."""

import json
import os
import runpy
import shutil
import subprocess
import sys
import textwrap
import time
from base64 import b64encode
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import posthorn
from posthorn._binaries import find_binary

PYTHONPATH = os.pathsep.join([str(Path(posthorn.__file__).parent.parent), str(Path(__file__).parent)])
# No other test run and no outgoing connection takes such a port, even while its node is down.
free_port: Callable[[], int] = runpy.run_path(str(Path(__file__).parents[3] / "tests/e2e/ports.py"))["free_port"]


def until(holds: Callable[[], object]) -> None:
    deadline = time.monotonic() + 60
    while not holds():
        assert time.monotonic() < deadline, "the condition has not come true"
        time.sleep(0.01)


class RealNode:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.port = free_port()
        self.url = f"ws://127.0.0.1:{self.port}"
        self._process: subprocess.Popen[bytes] | None = None

    def start(self, *options: str) -> None:
        settings = ["--amqp", f"127.0.0.1:{self.port}", "--data-dir", str(self.folder / "data"), "--log-level", "error"]
        settings += ["--workers-silence-timeout", "600 s"]
        unused = ["--http", f"127.0.0.1:{free_port()}", "--mqtt", "none", "--stomp", "none"]
        self._process = subprocess.Popen([find_binary("posthornd"), *settings, *unused, *options])
        until(self._is_healthy)

    def kill(self) -> None:
        if self._process:
            self._process.kill()
            self._process.wait()

    def remove(self) -> None:
        self.kill()
        shutil.rmtree(self.folder)

    def http(self, path: str, body: object = None, method: str | None = None) -> tuple[int, Any]:
        """Returns the status, and the body as parsed JSON or else as text."""
        headers = {"authorization": f"Basic {b64encode(b'guest:guest').decode()}", "content-type": "application/json"}
        data = None if body is None else json.dumps(body)
        with closing(HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
            connection.request(method or ("POST" if data else "GET"), path, data, headers)
            response = connection.getresponse()
            text = response.read().decode()
        is_json = text and response.headers.get_content_type() == "application/json"
        return response.status, json.loads(text) if is_json else text

    def wait_for_kind(self, kind: str) -> None:
        """Returns when the node accepts calls for a kind that a new worker serves."""

        def is_known() -> bool:
            with suppress(posthorn.NotFoundError):
                client.find(kind)
                return True
            return False

        with posthorn.Client(url=self.url, connect_timeout=60) as client:
            until(is_known)

    @contextmanager
    def spawn(self, source: str, **variables: str) -> Iterator[subprocess.Popen[str]]:
        """Runs a program that connects to this node, with pipes for its input and output. It is killed at the end."""
        environment = {**os.environ, "POSTHORN_URL": self.url, "PYTHONPATH": PYTHONPATH, **variables}
        command = [sys.executable, "-u", "-c", textwrap.dedent(source)]
        with subprocess.Popen(
            command, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        ) as program:
            try:
                yield program
            finally:
                program.kill()

    def _is_healthy(self) -> bool:
        assert self._process and self._process.poll() is None, "the node has ended"
        try:
            return self.http("/healthz")[0] == 200
        except ConnectionError:
            return False
