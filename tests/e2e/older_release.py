"""The node of an earlier release. A test that takes the second parameter `older` gets one, and belongs to the kind `upgrades`."""
import inspect
import os
import re
import subprocess

from harness import skip


def _numbers(version):
    return tuple(map(int, re.search(r"(\d+)\.(\d+)\.(\d+)", version).groups()))


class OlderRelease:
    def __init__(self, program):
        self.program = os.path.abspath(program)
        self.version = _numbers(subprocess.run([self.program, "--version"], capture_output=True, text=True, check=True).stdout)

    def is_before(self, version):
        """The release 0.2.0 reports 0.1.0."""
        return self.version < _numbers(version)

    def ledger_node(self):
        program = os.path.normpath(os.path.join(self.program, "../../tests/ledger_node/ledger_node"))
        if not os.path.exists(program):
            raise skip("needs --older-node in a build directory that also has the program ledger_node")
        return program


def _parameter(test):
    return inspect.signature(test).parameters.get("older")


def is_used_by(test):
    return _parameter(test) is not None


def is_required_by(test):
    """A test with `older=None` also runs without an earlier release."""
    return is_used_by(test) and _parameter(test).default is inspect.Parameter.empty


def arguments_for(test, program):
    if is_required_by(test) and not program:
        raise skip("needs --older-node")
    return {"older": OlderRelease(program)} if program and is_used_by(test) else {}


def upgrade(t, group, node, program=None):
    """Restarts a member with this tree's posthornd, or with another of its programs."""
    node.terminate(60)
    node.binary = program or t.suite.posthornd
    group.start()
