"""Under the command `check`, the start of a worker checks its kinds instead, and ends the process."""

import asyncio
import json
import os
import sys
from collections.abc import Iterable
from typing import NamedTuple

from .._client.client import Client
from .._code_check import texts_of_refusals
from .._kind import kind_of
from .._wire.settings import ConnectionOptions
from .._workflows.workflow import Workflow
from ..errors import PosthornError
from .actors_report import ActorsReport
from .check_actors import actors_among, check_actors
from .check_runs import check_runs
from .report import DeployReport, one_line

CHECK_VARIABLE = "POSTHORN_CHECK"
"""This variable contains a JSON object with the `url` to check, or the `file` of runs and that of `states`."""

# These exit codes are unusual, so that a program that ends by itself does not seem to have passed.
PASSED = 90
FAILED = 91

_checks: list[asyncio.Task[bool]] = []


class _Outcome(NamedTuple):
    """A part that was not checked is None."""

    runs: DeployReport | None
    states: ActorsReport | None
    note: str | None = None

    @property
    def passed(self) -> bool:
        """A node that refuses the export does not fail the check."""
        runs, states, _ = self
        are_states_right = states is None or states.passed or (states.is_refused and not states.has_findings)
        return are_states_right and (runs is None or runs.passed)


async def check_instead_of_serving(service: str, kinds: Iterable[object], connection: ConnectionOptions) -> None:
    """Never returns. The process ends when all workers that have started together are checked."""

    async def check() -> bool:
        outcome = await asyncio.to_thread(_check, list(kinds), connection)
        # The report on runs has these lines, too.
        refused = texts_of_refusals(map(kind_of, kinds)) if outcome.runs is None else []
        lines = [*(one_line(f"refused: {text}") for text in refused), *(one for one in outcome if one is not None)]
        print(f"service {service}", *lines, sep="\n", flush=True)
        return outcome.passed and not refused

    _checks.append(asyncio.create_task(check()))
    passes = [await one for one in _checks]
    # The program could catch `SystemExit`, and its other threads would keep it alive.
    os._exit(PASSED if all(passes) else FAILED)


def _check(kinds: list[object], connection: ConnectionOptions) -> _Outcome:
    request = json.loads(os.environ[CHECK_VARIABLE])
    actors = [] if request.get("skipsStates") else list(actors_among(kinds).values())
    runs, states = request.get("file"), request.get("states")
    if (runs, states) != (None, None):
        return _check_files(kinds, runs, states)
    try:
        with Client(**connection) if request.get("url") is None else Client(url=request["url"]) as client:
            of_states = check_actors(actors, client) if actors else None
            # Without a workflow, the check of runs fails. That is right only if nothing else was checked.
            checks_runs = _has_workflow(kinds) or of_states is None or of_states.is_refused
            return _Outcome(check_runs(kinds, client) if checks_runs else None, of_states)
    except (PosthornError, ValueError) as error:
        return _Outcome(DeployReport(failure=str(error)), None)


def _check_files(kinds: list[object], runs: str | None, states: str | None) -> _Outcome:
    note = None
    if runs is None and _has_workflow(kinds):
        note = "runs were not checked: add --runs"
    elif states is None and actors_among(kinds):
        note = "states were not checked: add --states"
    return _Outcome(
        None if runs is None else check_runs(kinds, sys.stdin if runs == "-" else runs),
        None if states is None else check_actors(kinds, sys.stdin.buffer if states == "-" else states),
        note,
    )


def _has_workflow(kinds: list[object]) -> bool:
    return any(isinstance(kind_of(kind), Workflow) for kind in kinds)
