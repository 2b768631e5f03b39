"""Reads the open runs of a cluster."""

from collections.abc import Iterable, Iterator

from .._client.client import Client
from ..errors import NotFoundError, PosthornError
from .exported_runs import ExportedRun, read_export, unreadable
from .report import Finding

# Runs move through these in this order. A retry or a reset returns a run to the first.
_OPEN_STATES = [
    ("state", "running"),
    ("state", "compensating"),
    ("problem", "compensation_failed"),
    ("state", "running"),
]


def open_runs(client: Client, workflows: Iterable[str]) -> Iterator[ExportedRun | Finding]:
    """Raises an error if the runs cannot all be listed."""
    for workflow in workflows:
        for id in _open_ids(client, workflow):
            try:
                runs = read_export(client.run(workflow, id).export().split("\n"))
                yield from (run for run in runs if isinstance(run, Finding) or run.is_open)
            except NotFoundError:
                pass  # The run has ended since it was listed.
            except (PosthornError, ValueError) as error:
                yield unreadable(f"{workflow}/{id}", error)


def _open_ids(client: Client, workflow: str) -> Iterable[str]:
    ids: dict[str, None] = {}
    try:
        for index, value in _OPEN_STATES:
            after = None
            while page := client.find(workflow, index, value, after=after, count=1000):
                ids.update(dict.fromkeys(page))
                after = page[-1]
    except NotFoundError:
        # The cluster does not know a workflow that the new code adds.
        if ids:
            raise
    return ids
