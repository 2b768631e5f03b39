"""`python -m posthorn dev`."""

import os
import re
import signal
import socket
import subprocess
import sys
import termios
from contextlib import suppress
from pathlib import Path

import pytest

import posthorn
from real_node import PYTHONPATH, free_port, until

APP = "import posthorn\nfrom counter import Counter\nposthorn.serve('shop', [Counter])\n"
COUNTER = """\
import posthorn
@posthorn.actor("counter", timeout=0.01)
class Counter:
    total: int = 0
    def add(self) -> int:
        self.total += 1
        return self.total
"""


class Dev:
    def __init__(self, folder):
        self.folder, self.port, self.process = folder, free_port(), None
        self.write("app.py", APP)
        self.write("counter.py", COUNTER)

    def start(self, *options, prefix=(), stdin=subprocess.DEVNULL):
        http_port = free_port()
        command = [sys.executable, "-m", "posthorn", "dev", f"--port={self.port}", f"--http-port={http_port}", *options]
        # Bytecode is cached as it is for users, but outside of the source tree.
        cache = {"PYTHONDONTWRITEBYTECODE": "", "PYTHONPYCACHEPREFIX": str(self.folder.parent / "bytecode")}
        environment = {
            **os.environ,
            **cache,
            "PYTHONPATH": PYTHONPATH,
            "POSTHORN_MQTT": "none",
            "POSTHORN_STOMP": "none",
        }
        with open(self.folder / "log", "wb") as log:
            self.process = subprocess.Popen(
                [*prefix, *command], cwd=self.folder, env=environment, stdin=stdin, stdout=log, stderr=log
            )
        return self

    def output(self):
        return (self.folder / "log").read_text()

    def wait_for(self, text, after=0):
        until(lambda: text in self.output()[after:] or self.process.poll() is not None)
        assert text in self.output()[after:]
        return self.output()[after:]

    def write(self, name, text):
        """Replaces the file as an editor does. All versions have the same time, as quick edits do."""
        saved = self.folder / ".saved"
        saved.write_text(text)
        os.utime(saved, (1, 1))
        saved.rename(self.folder / name)

    def save(self, name, text, expected="serving shop"):
        before = len(self.output())
        self.write(name, text)
        return self.wait_for(expected, before)

    def client(self):
        return posthorn.Client(url=f"ws://127.0.0.1:{self.port}", connect_timeout=60)

    def processes(self):
        """Returns the id and the name of each process that runs in the folder."""
        found = {}
        for process in Path("/proc").glob("[0-9]*"):
            with suppress(OSError):
                if self.folder.samefile(process / "cwd"):
                    found[int(process.name)] = (process / "exe").readlink().name
        return found


@pytest.fixture
def dev(tmp_path):
    """Also checks that no process is left."""
    running = Dev(tmp_path)
    yield running
    running.process.kill()
    running.process.wait()
    print(running.output())
    until(lambda: not running.processes())


def test_edits_mistakes_and_their_undoing(dev):
    dev.start().wait_for("serving shop")
    with dev.client() as client:
        assert client.call("counter/a", "add") == 1
        dev.save("counter.py", COUNTER.replace("+= 1", "+= 2"))
        assert client.call("counter/a", "add") == 3

        output = dev.save("counter.py", COUNTER.replace("+= 1", "+="), "has ended with exit code 1")
        assert re.findall(r'(\w+)(?:\.py|>)", line (\d+)', output) == [("app", "2"), ("counter", "6")]
        client.send("counter/a", "add")
        assert "'step'" in dev.save("counter.py", "import step\n" + COUNTER.replace("+= 1", "+= step.N"), "has ended")
        dev.save("step.py", "import os\nN = 10 * int(os.environ['POSTHORN_DEV'])")
        assert client.call("counter/a", "add") == 23

        dev.save("counter.py", COUNTER)
        assert client.call("counter/a", "add") == 24
    first, *_, last = re.findall(r"serving shop, release (\S+)", dev.output())
    assert last == first
    assert (dev.folder / ".posthorn/.gitignore").read_text() == "*\n"


def test_a_breakpoint_outlasts_the_timeout_and_ctrl_c_restores_the_terminal(dev):
    # The worker changes the terminal's modes, as readline does at a prompt.
    dev.write("app.py", "import tty\ntty.setcbreak(0)\n" + APP)
    dev.write("counter.py", COUNTER.replace("self.total += 1", "breakpoint()"))
    master, slave = os.openpty()
    with open(master, "wb", buffering=0) as keyboard, open(slave, "rb") as terminal:
        modes = termios.tcgetattr(terminal)
        dev.start(prefix=["setsid", "--ctty"], stdin=terminal).wait_for("serving shop")
        with dev.client() as client:
            keyboard.write(b"!import time; time.sleep(0.1); self.total = 42\ncontinue\n")
            assert client.call("counter/a", "add") == 42
            before = len(dev.output())
            client.send("counter/a", "add")
        dev.wait_for("(Pdb)", before)
        assert termios.tcgetattr(terminal) != modes
        keyboard.write(b"\x03")
        assert dev.process.wait(60) == 0
        assert termios.tcgetattr(terminal) == modes
    assert "Traceback" not in dev.output()


def test_kill_9_leaves_no_process_even_if_the_worker_hangs(dev):
    dev.write("app.py", "def")
    assert "SyntaxError" in dev.start().wait_for("has ended")
    dev.write("app.py", "import os\nos.system('sleep 600')")
    until(lambda: {"posthornd", "sleep"} <= set(dev.processes().values()))
    dev.process.kill()
    until(lambda: not dev.processes())


def test_a_package_is_reloaded_until_the_node_ends(dev):
    (dev.folder / "shop").mkdir()
    dev.write("shop/counter.py", COUNTER)
    dev.write("shop/__main__.py", "import sys\nprint(__name__, sys.argv[1:])")
    assert "__main__ []" in dev.start("-m", "shop").wait_for("has ended with exit code 0")
    dev.save("shop/__main__.py", APP.replace("from counter", "from .counter"))
    os.kill(next(number for number, name in dev.processes().items() if name == "posthornd"), signal.SIGKILL)
    assert dev.process.wait(60) == 1
    assert "the node has ended with signal 9" in dev.output()


@pytest.mark.parametrize(
    ("options", "code", "text"),
    [
        ("--http-port {}", 1, "port {} is in use"),
        ("--port 65536", 2, "must be a number"),
        ("none.py", 2, "no file 'none.py'"),
        ("-- --x", 1, "the node has ended with exit code 64"),
    ],
)
def test_a_failed_start_is_explained(dev, options, code, text):
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        assert dev.start(*options.format(port).split()).process.wait(60) == code
    assert text.format(port) in dev.output()
    assert "Traceback" not in dev.output()
