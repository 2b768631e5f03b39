"""The runs and actors of a 0.5.0 service that was not strict go on after the upgrade, whatever mistakes their past has.

The programs are in tests/mistaken_service. Deploys 1 and 2 use the SDKs of 0.5.0, and deploys 3 and 4 those of this tree.
"""
import re
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import python_sdk
from harness import equal, poll
from languages import wait_for_workers
from older_release import OlderRelease
from released_sdks import RELEASES, released_sdk, with_sdk
from service_api import request
from subjects import ROOT
from typescript_sdk import built_sdk, script
from worker_client import caller

PROGRAMS = ROOT / "tests/mistaken_service"
RUNS = ("date", "number", "subclass", "arguments", "background", "undone")
INPUT = {"id": 2**53 + 1}
EFFECTS = ["arguments", "background", "date after", "date before", "do", "gift", "open", "price", "undo"]
SHARED_RESULTS = {"arguments": "1 late", "background": "done"}


class Service:
    def __init__(self, t: Any, node: Any, worker_for: Callable[[Path], script]) -> None:
        self.node = node
        self._t = t
        self._worker_for = worker_for
        self._workers: list[script] = []

    def deploy(self, sdk: Path) -> None:
        """Replaces the worker, so that each run is replayed at its next event."""
        earlier, worker = self._workers[-1:], self._worker_for(sdk)
        wait_for_workers(self.node, len(earlier))
        self._workers.append(worker)
        worker.environment["POSTHORN_RELEASE"] = str(len(self._workers))
        worker.start()
        wait_for_workers(self.node, len(earlier) + 1)
        for each in earlier:
            equal(each.terminate(), 0)

    def wait_for_pause(self, number: int) -> None:
        client = caller(self._t, self.node)

        def have_paused() -> bool:
            equal(self.stopped_runs(), [])
            return bool(client.request(f"box/paused-{number}", "show")[0] == len(RUNS))
        poll("all runs pause", have_paused, 60)

    def stopped_runs(self) -> list[str]:
        return [line for worker in self._workers for line in worker.output().splitlines() if re.search("has stopped|refused", line)]

    def effects(self) -> list[str]:
        return sorted(name for worker in self._workers for name in re.findall(r"(?m)^ran (.*)", worker.output()))


def make_mistakes(t: Any, service: Service, released: Path) -> None:
    service.deploy(released)
    client = caller(t, service.node)
    for name in RUNS:
        client.tell(f"{name}/1", "start", INPUT)
    for actor, message in (("full", "fill"), ("full", "append"), ("gone", "fill"), ("gone", "leave")):
        client.request(f"box/{actor}", message)
    service.wait_for_pause(1)
    # A signal makes 0.5.0 itself replay each run, which it does with other arguments.
    service.deploy(released)
    for name in RUNS:
        client.tell(f"{name}/1", "go")
    service.wait_for_pause(2)


def upgrade(t: Any, older: OlderRelease, language: str, current: Path, worker_for: Callable[[Any, Path], script]) -> tuple[Any, ...]:
    """Returns the results of the runs, and what the actors show: one as it was stored, a forgotten one, and the first after new turns."""
    node = t.node(start=False)
    node.binary = older.program
    node.start()
    service = Service(t, node, lambda sdk: worker_for(node, sdk))
    make_mistakes(t, service, released_sdk(t, RELEASES[-1], language))
    equal(node.terminate()[0], 0)

    node.binary = t.suite.posthornd
    node.start()
    client = caller(t, node)
    service.deploy(current)
    for name in RUNS:
        client.tell(f"{name}/1", "go")
    service.wait_for_pause(3)
    shown = [client.request(f"box/{actor}", "show") for actor in ("full", "gone")]
    client.request("box/full", "append")
    client.request("box/full", "stamp")

    service.deploy(current)
    for name in RUNS:
        client.tell(f"{name}/1", "go")
    ends = {name: "completed" for name in RUNS} | {"undone": "failed"}

    def have_ended() -> bool:
        equal(service.stopped_runs(), [])
        return all(request(node.http_port, f"/api/workflows/{name}/1")[1]["state"] == end for name, end in ends.items())
    poll("all runs end", have_ended, 60)
    equal(service.effects(), EFFECTS, "each effect happens once")
    equal([client.request(f"box/{name}", "show")[0] for name in RUNS[:4]], [1] * 4, "each call arrives once")
    results = {name: client.request(f"{name}/1", "start", INPUT) for name in RUNS if name != "undone"}
    return results, *shown, client.request("box/full", "show")


def test_python_runs_and_actors_go_on(t: Any, older: OlderRelease) -> None:
    def worker_for(node: Any, sdk: Path) -> script:
        worker = script(t, node, "", environment={"PYTHONPATH": str(sdk / "src")}, start=False)
        worker.command = [sys.executable, str(PROGRAMS / "app.py")]
        return worker

    results, stored, forgotten, changed = upgrade(t, older, "python", python_sdk.SDK, worker_for)
    equal(results, SHARED_RESULTS | {"date": "UTC+02:00 Europe/Berlin", "number": "str str str", "subclass": "lamp True"})
    equal(stored, [0, "UTC+02:00", ["9.95", str(2**60 + 1)], "lamp", []])
    equal(forgotten, [0, None, None, "", None])
    equal(changed, [0, "Europe/Berlin", ["9.95", str(2**60 + 1)], "lamp", ["3"]])


def test_typescript_runs_and_actors_go_on(t: Any, older: OlderRelease) -> None:
    def worker_for(node: Any, sdk: Path) -> script:
        return with_sdk(script(t, node, PROGRAMS / "app.mjs", start=False), sdk)

    results, stored, forgotten, changed = upgrade(t, older, "typescript", built_sdk(), worker_for)
    equal(results, SHARED_RESULTS | {"date": "String Date", "number": "Number String", "subclass": "lamp Object"})
    equal(stored, [0, "String", "lamp", []])
    equal(forgotten, [0, None, "", None])
    equal(changed, [0, "Date", "lamp", ["3"]])
