"""What each job needs of the machine: its expected time and CPU share, and its locks. Lists name jobs by prefix."""
import os
from collections.abc import Callable, Mapping

from runner.admission import HEADROOM, LIGHT
from runner.job import job, report
from runner.times import timing

# Their checks depend on prompt scheduling: a deadline of the product, a minimum of load, or a race that they must hit.
# They run one at a time, and only beside jobs that mostly wait.
QUIET = (
    "crash.kill_9_under_load", "crash.the_checker_", "crash.the_faulty_node", "crash.restart_with_100000",
    "powercut.power_cuts_under_load", "powercut.the_checker_", "transactions.the_checker_",
    "fire.random_actors", "fire.kill_9_in", "fire.sigterm_in",
    "bank.kill_9_under", "bank.the_checker_sees", "examples.prices_", "examples.orders_a_commit",
    "pressure.others_are_answered", "cluster_cuts.a_link_is_cut", "cluster_rounds.", "link_management.every_member_lists")
# They write hundreds of megabytes, which delays the syncs of others. They run one at a time, and not beside a cluster.
WRITERS = (
    "memory.", "pressure.others_are_answered", "pressure.transient_", "streams.memory_of", "disk.filled_and_emptied",
    "disk.a_disk_that_grows", "cluster_memory.")
# These are assumed for a job that the table does not have. Three such tests run at a time on two CPUs.
UNKNOWN = {"e2e": timing(2, 1.2), "cluster": timing(10, 6), "suites": timing(60, 30), "browser": timing(60, 72)}
UNKNOWN_HEAVY = timing(20, 26)


def bare(name: str) -> str:
    """The name without `across:` or `replicated:`."""
    return name.rpartition(":")[2]


def _expected(name: str, kind: str, table: Mapping[str, timing]) -> timing:
    if name in table:
        return table[name]
    if alone := table.get(bare(name)):
        return timing(alone.wall + 0.5, 1.5 * alone.cpu + 0.3)  # More nodes take longer to start, and do more.
    return UNKNOWN_HEAVY if bare(name).startswith(QUIET + WRITERS) else UNKNOWN[kind]


def job_for(name: str, kind: str, run: Callable[[], report], table: Mapping[str, timing]) -> job:
    wall, cpu = _expected(name, kind, table)
    share = cpu / max(wall, 0.01)
    is_quiet, is_writer = bare(name).startswith(QUIET), bare(name).startswith(WRITERS)
    if is_quiet:
        share = max(share, len(os.sched_getaffinity(0)) - HEADROOM)
    exclusive = {"cpu": is_quiet, "disk": is_writer, "browser": kind == "browser"}
    shared = {"cpu": share >= LIGHT, "disk": is_quiet or kind == "cluster" or name != bare(name) or name == "browser.cluster"}
    return job(name, run, wall, share, frozenset(filter(exclusive.get, exclusive)), frozenset(filter(shared.get, shared)))


def rank(each: job) -> tuple[bool, bool, bool, float]:
    """Jobs that share an exclusive lock form a long chain, so they start first. Then the longest."""
    return "cpu" not in each.exclusive, "disk" not in each.exclusive, "browser" not in each.exclusive, -each.seconds
