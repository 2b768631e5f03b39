"""The outcome of a check."""

import re
from dataclasses import dataclass, field


@dataclass(frozen=True)
class Finding:
    """A run, as `kind/id`, with the reason why it has not passed, or with a warning."""

    run: str
    reason: str


@dataclass(frozen=True)
class VersionUse:
    """The number of open runs that have one version of a `w.version` guard."""

    workflow: str
    change: str
    version: int
    runs: int

    def __str__(self) -> str:
        runs = f"{self.runs} open {'run' if self.runs == 1 else 'runs'}"
        return f"{self.workflow}: version {self.version} of '{self.change}' is used by {runs}"


@dataclass
class DeployReport:
    """The outcome of `check_runs`. As a string, it has a line for each finding and each guard, and a summary.

    Attributes:
        refused: The mistakes for which a worker would refuse the code.
        stopping: The runs that would stop, at once or when they compensate.
        unchecked: The runs that could not be read, or whose workflow the code lacks.
        failure: The reason if the check could not be completed.
        warnings: The runs that would go on, but may give a wrong result. They do not fail the check.
    """

    passed_count: int = 0
    stopping: list[Finding] = field(default_factory=list)
    unchecked: list[Finding] = field(default_factory=list)
    versions: list[VersionUse] = field(default_factory=list)
    failure: str | None = None
    warnings: list[Finding] = field(default_factory=list)
    refused: list[str] = field(default_factory=list)

    @property
    def passed(self) -> bool:
        """Is true if a worker accepts the code, all runs were read, and none would stop."""
        return not self.refused and not self.stopping and not self.unchecked and self.failure is None

    def __bool__(self) -> bool:
        return self.passed

    def __str__(self) -> str:
        lines = [
            *(f"refused: {text}" for text in self.refused),
            *(f"{one.run} would stop: {one.reason}" for one in self.stopping),
            *(f"{one.run} was not checked: {one.reason}" for one in self.unchecked),
            *(f"{one.run} has a warning: {one.reason}" for one in self.warnings),
            *map(str, self.versions),
            f"{self.passed_count} passed, {len(self.stopping)} would stop, {len(self.unchecked)} not checked",
            *([] if self.failure is None else [f"the check has failed: {self.failure}"]),
        ]
        return "\n".join(map(one_line, lines))


def one_line(text: str) -> str:
    return re.sub(r"[\x00-\x1f\x7f-\x9f]\s*", " ", text.replace("\n    at ", " | at "))
