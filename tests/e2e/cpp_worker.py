"""Runs a C++ worker, by default that of tests/cpp_worker."""
import os
import pathlib
import tempfile

from harness import skip
from typescript_sdk import script, url_of


def program_of(t):
    """The program is in the same build as the one that --faulty-node names."""
    if not t.suite.options.faulty_node:
        raise skip("no --faulty-node given")
    return os.path.join(t.suite.options.faulty_node, "..", "..", "tests", "cpp_worker", "cpp_worker")


class cpp_worker(script):
    """A process that ends with the test. `login` is USER:PASSWORD."""

    def __init__(self, t, nodes, *arguments, login="", program=None, environment=None):  # pylint: disable=super-init-not-called
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="worker-", dir=t.directory))
        self.log_path = self.folder.with_suffix(".log")
        self.command = [os.path.abspath(program or program_of(t)), *map(str, arguments)]
        self.environment = {**os.environ, "POSTHORN_URL": url_of(nodes, login), **(environment or {})}
        self.start()
        t.on_exit(self.kill)

    def serving(self):
        return self.wait_for("serving the release", 60)
