"""Decides which job starts next. It reads no clock and starts nothing."""
import dataclasses
from collections.abc import Sequence

from runner.job import job

LIGHT = 0.15  # A job with a smaller CPU share mostly waits.
HEADROOM = 0.5  # This much free CPU is enough to start any job. Otherwise small jobs would keep a large one out forever.
SATURATED, IDLE = 0.92, 0.6  # Measured load, as a fraction of all CPUs.
OVERBOOKING = 1.6  # On an idle machine, the expected shares may add up to this many times the CPUs.


@dataclasses.dataclass(frozen=True)
class machine:
    cpus: int
    jobs_max: int
    load: float  # The measured number of busy CPUs.
    is_load_current: bool  # No job has started since the measurement began.


def has_room(candidate: job, running: Sequence[job], now: machine) -> bool:
    expected = sum(each.share for each in running) + min(candidate.share, HEADROOM)
    if expected > now.cpus:
        return now.is_load_current and now.load < IDLE * now.cpus and expected <= OVERBOOKING * now.cpus
    # Shares that were measured under load are too low, so the measured load can overrule them.
    has_enough = sum(each.share >= LIGHT for each in running) >= now.cpus or len(running) >= 2 * now.cpus
    return bool(candidate.exclusive) or not (has_enough and now.load > SATURATED * now.cpus)


def next_job(waiting: Sequence[job], running: Sequence[job], now: machine) -> job | None:
    """Returns the first waiting job that may start now. A job may overtake the first one only if it takes none of its locks."""
    if len(running) >= now.jobs_max or not waiting:
        return None
    if not running:
        return waiting[0]
    light_share = sum(each.share for each in running if each.share < LIGHT)
    is_cpu_reserved = False
    for each in waiting:
        if is_cpu_reserved and (each.share >= LIGHT or light_share + each.share > HEADROOM):
            continue
        if any(map(each.conflicts_with, running)) or (each is not waiting[0] and each.conflicts_with(waiting[0])):
            continue
        if has_room(each, running, now):
            return each
        is_cpu_reserved = True
    return None
