"""A job is what the scheduler runs in one process: a test, a client's suite, or a file of browser tests."""
import dataclasses
from collections.abc import Callable

REASON_LENGTH = 400  # The summary of a run shows this many characters from the end of a failure's reason.


@dataclasses.dataclass
class report:
    """What a job returns. An outcome is `pass`, `FAIL`, `skip`, `deferred` or `known` (a listed failure of a suite)."""

    outcomes: dict[str, str]
    unreaped_cpu: float = 0.0  # CPU seconds of processes that the job cannot wait for.
    reasons: dict[str, str] = dataclasses.field(default_factory=dict)  # Why each test failed, or was skipped or deferred.


@dataclasses.dataclass(frozen=True, eq=False)
class job:
    name: str
    run: Callable[[], report]
    seconds: float  # The expected wall time.
    share: float  # The expected number of busy CPUs.
    exclusive: frozenset[str] = frozenset()  # Locks that no other running job may hold.
    shared: frozenset[str] = frozenset()  # Locks that no other running job may hold exclusively.

    def conflicts_with(self, other: "job") -> bool:
        return bool(self.exclusive & (other.exclusive | other.shared) or self.shared & other.exclusive)
