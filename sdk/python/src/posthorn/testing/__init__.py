"""Runs actors and workflows on the real engine, in virtual time."""

from ._async_node import AsyncTestNode, TakenMessage
from ._network import Problem
from ._node import TestNode
from ._options import TestOptions
from ._server import SimulationError

__all__ = ["AsyncTestNode", "Problem", "SimulationError", "TakenMessage", "TestNode", "TestOptions"]
