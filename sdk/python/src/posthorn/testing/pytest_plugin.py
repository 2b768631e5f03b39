"""The fixture `posthorn_node`. Pytest loads this module when the package is installed."""

from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from typing import Protocol, Unpack

import pytest

from . import TestNode, TestOptions


class NodeFactory(Protocol):
    """The type of the fixture `posthorn_node`."""

    def __call__(self, kinds: Iterable[object], **options: Unpack[TestOptions]) -> TestNode: ...


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.getgroup("posthorn").addoption(
        "--posthorn-seed", type=int, default=1, metavar="N", help="the seed of each test node that sets none"
    )


@pytest.fixture
def posthorn_node(request: pytest.FixtureRequest) -> Iterator[NodeFactory]:
    """Starts test nodes, as in `node = posthorn_node([Stock, order])`, and closes them after the test."""
    with ExitStack() as nodes:

        def start(kinds: Iterable[object], **options: Unpack[TestOptions]) -> TestNode:
            options.setdefault("seed", request.config.getoption("--posthorn-seed", 1))
            return nodes.enter_context(TestNode(kinds, **options))

        yield start
