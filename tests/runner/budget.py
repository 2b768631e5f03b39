"""Chooses the jobs that a run defers when not all of them fit into its time."""
import random
from collections.abc import Sequence

from runner.job import job

BUSY = 0.8  # The share of all CPUs that a run uses.
CHEAP = 5.0  # A job that needs fewer CPU seconds is never deferred.


def _cpu(each: job) -> float:
    return each.seconds * each.share


def deferred(jobs: Sequence[job], seconds: float, cpus: int, seed: int) -> list[job]:
    """Expensive jobs are admitted in random order, while they fit the CPUs and the jobs of each exclusive lock fit one after another."""
    expensive = [each for each in jobs if _cpu(each) >= CHEAP]
    random.Random(seed).shuffle(expensive)
    admitted, left = [each for each in jobs if _cpu(each) < CHEAP], []
    for candidate in expensive:
        together = [*admitted, candidate]
        times = [sum(map(_cpu, together)) / (cpus * BUSY), candidate.seconds,
                 *(sum(each.seconds for each in together if lock in each.exclusive) for lock in candidate.exclusive)]
        (admitted if max(times) <= seconds else left).append(candidate)
    return left
