"""Measures the CPU time and the wake-ups of a node's threads."""
import collections
import contextlib
import pathlib
from collections.abc import Sequence

import launcher

SINGLE_THREADS = ("committer", "cluster", "cluster-log")
ALL = "all"


def microseconds_by_thread(pid: int) -> dict[str, float]:
    used: dict[str, float] = collections.defaultdict(float, {ALL: launcher.cpu_seconds(pid) * 1e6})
    for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # The thread has just ended.
            used[(task / "comm").read_text().strip()] += int((task / "schedstat").read_text().split()[0]) / 1e3
    return used


def wakeups_by_thread(pid: int) -> dict[str, int]:
    counts: dict[str, int] = collections.defaultdict(int)
    for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            status = dict(line.split(":", 1) for line in (task / "status").read_text().splitlines())
            counts[status["Name"].strip()] += int(status["voluntary_ctxt_switches"])
    return {ALL: sum(counts.values()), **counts}


class Meter:
    """Counts from its construction. The first process is the leader or the only node, and the last is a follower."""

    def __init__(self, pids: Sequence[int]) -> None:
        self.before = {pid: microseconds_by_thread(pid) for pid in pids}

    def per_message(self, count: float) -> dict[str, float]:
        nodes = [{name: now - before[name] for name, now in microseconds_by_thread(pid).items()} for pid, before in self.before.items()]
        if not nodes:
            return {}
        sample = {"cpu": sum(each[ALL] for each in nodes) / count}
        for prefix, used in zip(("", "follower "), nodes[:1] + nodes[1:][-1:]):
            for name in (name for name in SINGLE_THREADS if name in used):
                sample |= {f"{prefix}{name} cpu": used[name] / count, f"{prefix}{name} share": used[name] / used[ALL]}
        return sample
