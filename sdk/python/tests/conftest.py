"""The fixtures of all tests. They also work if the package, and so its plugin, is not installed."""

from collections.abc import Iterator

import pytest

from posthorn.testing.pytest_plugin import posthorn_node as posthorn_node
from real_node import RealNode
from scripted_run import scripted_run as scripted_run


@pytest.fixture(scope="module")
def real_node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[RealNode]:
    """The tests of one file share this node. A test that kills it starts it again."""
    node = RealNode(tmp_path_factory.mktemp("node"))
    try:
        node.start()
        yield node
    finally:
        node.remove()
