"""The main loop of `dev`."""

import os
import signal
import time
from argparse import Namespace
from pathlib import Path

from .node import DevNode
from .terminal import restored_terminal
from .worker import DevWorker

_POLL_SECONDS = 0.1
_KILL_WORKER_AFTER = 1
_KILL_NODE_AFTER = 10


class _Interrupted(Exception):
    pass


def run(posthornd: str, options: Namespace) -> None:
    """Returns after a signal. Raises `OSError` if the node cannot start, or ends."""
    signals: list[int] = []
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda received, _: signals.append(received))
    is_new = not os.path.exists(options.data_dir)
    node = DevNode(posthornd, options)
    try:
        while not node.is_in_service():
            _pause(node, signals)
        if is_new:
            Path(options.data_dir, ".gitignore").write_bytes(b"*\n")
        _say(f"""the node is ready; Ctrl+C stops it
  Dashboard  http://{node.http_address} (guest, password guest)
  Calls      curl -u guest:guest http://{node.http_address}/actors/KIND/ID/MESSAGE -d '{{}}'
  Clients    POSTHORN_URL=ws://{node.address}
  Data       {options.data_dir}""")
        while True:
            with restored_terminal():
                _run_until_change(options, node, signals)
    except _Interrupted:
        pass
    finally:
        node.stop(_KILL_NODE_AFTER)


def _run_until_change(options: Namespace, node: DevNode, signals: list[int]) -> None:
    worker = DevWorker(options, f"ws://{node.address}")
    file = ending = None
    try:
        while not file:
            _pause(node, signals)
            while worker.served:
                _use_release(node, *worker.served.popleft())
            if not ending and (ending := worker.poll()):
                _say(f"the worker has ended with {ending}. Messages wait until you save a file.")
            file = worker.changed_file()
        _say(f"{os.path.relpath(file)} has changed")
    finally:
        worker.stop(_KILL_WORKER_AFTER)


def _use_release(node: DevNode, service: str, release: str) -> None:
    # After an edit is undone, the release is a known one, which does not become current by connecting.
    try:
        node.use_release(service, release)
    except OSError as error:
        _say(f"cannot make {release} the current release of {service}: {error}")
    else:
        _say(f"serving {service}, release {release}")


def _pause(node: DevNode, signals: list[int]) -> None:
    time.sleep(_POLL_SECONDS)
    if signals:
        raise _Interrupted
    if ending := node.poll():
        raise ChildProcessError(f"the node has ended with {ending}")


def _say(text: str) -> None:
    print(f"posthorn dev: {text}\n", end="", flush=True)
