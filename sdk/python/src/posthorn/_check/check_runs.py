"""Lists the runs that new code would stop."""

import os
from collections import Counter
from collections.abc import Iterable, Iterator
from typing import TextIO, TypeAlias

from .._arguments import check_strict
from .._client.client import Client
from .._code_check import texts_of_refusals
from .._kind import kind_of
from .._workflows.workflow import Workflow
from .exported_runs import ExportedRun, read_export
from .open_runs import open_runs
from .replay import replay_run
from .report import DeployReport, Finding, VersionUse, one_line

RunSource: TypeAlias = Client | str | os.PathLike[str] | TextIO


def check_runs(kinds: Iterable[object], source: RunSource, *, strict: bool | None = None) -> DeployReport:
    """Replays runs against the workflows among `kinds`. It runs no step, and registers no release.

    Args:
        kinds: The definitions, as for `serve`.
        source: A blocking client or a test node for its open runs; or an export, as a path or an open text file.
        strict: `True` has no effect, and `False` is an error.

    Example:
        report = posthorn.check_runs([order], "runs.jsonl")
        assert report.passed, str(report)
    """
    check_strict(strict)
    checker = _Checker(kinds)
    try:
        if not checker.workflows:
            raise ValueError("the code has no workflow to check")
        for run in _runs_of(source, checker.workflows):
            checker.add(run)
    except Exception as error:
        checker.report.failure = str(error)
    checker.report.versions = [VersionUse(*guard, runs) for guard, runs in sorted(checker.versions.items())]
    return checker.report


def _runs_of(source: RunSource, workflows: Iterable[str]) -> Iterator[ExportedRun | Finding]:
    if isinstance(source, Client):
        yield from open_runs(source, workflows)
    elif isinstance(source, str | os.PathLike):
        with open(source, encoding="utf-8") as file:
            yield from read_export(file)
    else:
        yield from read_export(source)


class _Checker:
    def __init__(self, kinds: Iterable[object]) -> None:
        served = [one for one in map(kind_of, kinds) if not one.is_remote]
        self.workflows = {one.name: one for one in served if isinstance(one, Workflow)}
        self.report = DeployReport(refused=texts_of_refusals(served))
        self.versions: Counter[tuple[str, str, int]] = Counter()

    def add(self, run: ExportedRun | Finding) -> None:
        if isinstance(run, Finding):
            self.report.unchecked.append(run)
        elif (kind := run.name.partition("/")[0]) not in self.workflows:
            self.report.unchecked.append(Finding(run.name, f"the code has no workflow '{kind}'"))
        elif not isinstance(run.entries[0].get("json"), str):
            self.report.unchecked.append(Finding(run.name, "it is a run of a C++ program: check it with that program"))
        else:
            self._replay(kind, run)

    def _replay(self, kind: str, run: ExportedRun) -> None:
        reason, warnings, versions = replay_run(self.workflows[kind], run)
        self.report.warnings += (Finding(run.name, one_line(text)) for text in warnings)
        if run.is_open:
            self.versions.update((kind, change, version) for change, version in versions.items())
        if reason is None:
            self.report.passed_count += 1
        else:
            self.report.stopping.append(Finding(run.name, one_line(reason)))
