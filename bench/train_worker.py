"""The worker of train.py. It uses no SDK, because the build of the packages has neither Node.js nor Python's `websockets`."""
import contextlib
import threading
from typing import Any

import launcher  # noqa: F401  # pylint: disable=unused-import

from worker_client import actor, body, manifest, results_of, worker, workflow  # type: ignore[import]  # launcher.py puts it on the import path.

Item = dict[str, Any]
SERVICE = manifest("training", actor("counter", "add"), workflow("three"), shards=3)
STEP_COUNT, VALUE = 3, body({"n": 1})


def add(_actor: str, state: Item | None, _message: Item) -> Item:
    total = {"count": state["count"] + 1 if state else 1}
    return {"state": total, "reply": total}


def after_step(step: int) -> Item:
    """Returns what the run does after this step. Step 0 is its start."""
    if step == STEP_COUNT:
        return {"body": VALUE}
    return {"verdict": "waiting", "entries": [{"e": "started", "step": step + 1, "kind": "function", "name": "step"}]}


def run_task(connection: Any, task: Item) -> None:
    if task["do"] == "run":
        connection.result(task, **after_step(task.get("event", {}).get("step", 0)))
    elif task["do"] != "step":
        connection.send(*results_of(task, add), {"t": "end", "grant": task["grant"]})
    elif task.get("mayAdvance"):
        connection.result(task, advanced={"at": task["now"], "body": VALUE}, **after_step(task["step"]))
    else:
        connection.result(task, body=VALUE)


def start(context: Any, node: Any) -> None:
    """Serves on a thread until the context is closed."""
    connection = worker(context, node, SERVICE)

    def serve() -> None:
        with contextlib.suppress(OSError):
            while (item := connection.receive(None))["t"] != "closed":
                if item["t"] == "task":
                    run_task(connection, item)
    threading.Thread(target=serve, daemon=True).start()
