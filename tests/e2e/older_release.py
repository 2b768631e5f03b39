"""The programs of the latest release. A test that takes the second parameter `older` gets them, and belongs to the kind `upgrades`."""
import contextlib
import inspect
import os
from typing import Any

from harness import poll, skip


def _has_all_features(node: Any) -> bool:
    """A new cluster of 0.5.0 rejects this request with 400 until its members have agreed on their protocol."""
    with contextlib.suppress(AssertionError):
        return "there is no kind" in str(node.api("GET", "states/count?kind=none", status=404))
    return False


class OlderRelease:
    """The release may report the same version as this tree, so only a node's `binary` says which of the two it runs."""

    def __init__(self, program: str) -> None:
        self.program = os.path.abspath(program)

    def ledger_node(self) -> str:
        program = os.path.normpath(os.path.join(self.program, "../../tests/ledger_node/ledger_node"))
        if not os.path.exists(program):
            raise skip("needs --older-node in a build directory that also has the program ledger_node")
        return program

    def found(self, group: Any, program: str | None = None) -> None:
        """Starts a new cluster with the release's posthornd, or with another of its programs."""
        for node in group:
            node.binary = program or self.program
        group.start()
        poll("all members have the features of their release", lambda: all(map(_has_all_features, group)), 60)

    def start_mixed(self, group: Any, *staying: Any, program: str | None = None) -> None:
        """Founds the cluster with the release, and upgrades all members but `staying` to the programs that they had before.

        A cluster that this tree's nodes have founded admits no member of the release.
        """
        upgraded = {node: node.binary for node in group if node not in staying}
        self.found(group, program)
        for node, binary in upgraded.items():
            upgrade(group.t, group, node, binary)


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
