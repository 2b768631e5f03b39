"""The options of a test node."""

from collections.abc import Mapping, Sequence
from typing import cast

from .._duration import Duration
from .._worker.options import WorkerOptions


class TestOptions(WorkerOptions, total=False):
    """The options of a test node, beside those of its worker.

    Here, `check_replay` is true, `exit_on_hang` is false, and `shards` is 2. The client has the `hooks`, too.

    Attributes:
        seed: Determines the order of all events, the keys, `w.random` and `w.uuid`. Default: 1.
        nodes: More than one node form a cluster. Default: 1.
        exchanges: Exchanges to declare, with their types: `{"orders": "topic"}`.
        queues: Queues to declare.
        timeout: The default timeout of a call, in virtual time. Default: 60 s.
        wait_max: How much virtual time may pass while the test waits for anything but `advance`. Default: 10 minutes.
        patience: How much real time a handler may take. `None` sets no limit, as for a debugger. Default: 30 s.
        defect: Plants a defect in the engine. Posthorn's own tests use it to show that they can fail.
    """

    seed: int
    nodes: int
    exchanges: Mapping[str, str]
    queues: Sequence[str]
    timeout: Duration | None
    wait_max: Duration
    patience: Duration | None
    defect: str


# Pytest would collect the class because of its name.
TestOptions.__test__ = False  # type: ignore[attr-defined]


def worker_options(options: TestOptions) -> WorkerOptions:
    given = {name: value for name, value in options.items() if name in WorkerOptions.__annotations__}
    return cast(WorkerOptions, {"shards": 2, "check_replay": True, "exit_on_hang": False, **given})
