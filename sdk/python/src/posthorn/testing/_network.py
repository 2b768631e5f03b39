"""The nodes of a test, their faults, and the connections to them."""

import logging
from collections import deque
from collections.abc import Callable
from concurrent.futures import Future
from dataclasses import dataclass

from .._arguments import check_integer
from .._client.records import record
from .._duration import milliseconds, seconds
from .._wire.items import Item
from ._environment import simulated_environment
from ._options import TestOptions
from ._simulation import Simulation

_REMEDIES = {"crash": "start", "stop": "start", "pause": "resume", "isolate": "heal"}

logger = logging.getLogger("posthorn.node")


@dataclass(frozen=True)
class Problem:
    """A problem of a node, with a `kind` such as `no_worker`, `failing` or `workflow_stopped`."""

    kind: str
    path: str
    reason: str


class Network:
    """Nodes count from 1."""

    def __init__(self, options: TestOptions) -> None:
        seed = check_integer(options.get("seed", 1), "'seed'", 0)
        patience = options.get("patience", 30)
        self._nodes = check_integer(options.get("nodes", 1), "'nodes'")
        self.simulation = Simulation(
            milliseconds(options.get("wait_max", 600)), None if patience is None else seconds(patience), self._receive
        )
        self.simulation.send({"t": "begin", "seed": seed, "nodes": self._nodes, "defect": options.get("defect")})
        self.environment = simulated_environment(self.simulation, seed)
        self.connections: dict[int, Callable[[Item], None]] = {}
        self.on_recovery: list[Callable[[], None]] = []
        self.fault_points_reached = 0
        self._faults: dict[int, tuple[str, Callable[[], object]]] = {}
        self._reports: deque[Future[Item]] = deque()
        self._last_connection = 0

    def next_connection(self) -> Item | None:
        """Returns the fields that open a new connection, or None if all nodes have a fault."""
        healthy = [node for node in range(1, self._nodes + 1) if node not in self._faults]
        self._last_connection += 1
        return {"c": self._last_connection, "node": healthy[self._last_connection % len(healthy)]} if healthy else None

    def inject(self, fault: str, node: int, time: int) -> None:
        """The fault replaces an earlier one of this node."""
        if check_integer(node, "'node'") > self._nodes:
            raise ValueError(f"'node' must be from 1 to {self._nodes}")
        if node in self._faults:
            self._recover(node)
        self.simulation.send({"t": fault, "node": node})
        self._faults[node] = (fault, self.simulation.clock.after(time, lambda: self._recover(node)))

    async def report(self) -> Item:
        with self.simulation.exclusive():
            self._reports.append(Future())
            self.simulation.send({"t": "report"})
            return await self.simulation.wait(self._reports[-1])

    async def problems(self) -> list[Problem]:
        return [record(Problem, fields) for fields in (await self.report())["problems"]]

    def _recover(self, node: int) -> None:
        ended, cancel_timer = self._faults.pop(node)
        cancel_timer()
        self.simulation.send({"t": _REMEDIES[ended], "node": node})
        # A `heal` restores the links of all nodes.
        for other, (fault, _) in self._faults.items():
            if fault == "isolate":
                self.simulation.send({"t": fault, "node": other})
        for connect in self.on_recovery:
            self.simulation.clock.after(0, connect)
        self.on_recovery.clear()

    def _receive(self, item: Item) -> None:
        if item.get("c") in self.connections:
            self.connections[item["c"]](item)
        elif item["t"] == "report":
            self._reports.popleft().set_result(item)
        elif item["t"] == "log":
            logger.warning("%s", item["text"])
        elif item["t"] == "crashed":
            self.fault_points_reached += 1
            self.inject("crash", 1, 0)
