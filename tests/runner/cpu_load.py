"""Measures how many CPUs are busy, without background work such as a build under `chrt --idle` or `nice`."""
import os
import time

TICKS = os.sysconf("SC_CLK_TCK")
UTIME, STIME, NICE, POLICY = 11, 12, 16, 38  # Fields of /proc/PID/stat, counted from the one after the name.


def _busy_ticks() -> int:
    ours = {f"cpu{number}" for number in os.sched_getaffinity(0)}
    with open("/proc/stat", encoding="ascii") as lines:
        rows = [[int(word) for word in line.split()[1:9]] for line in lines if line.split()[0] in ours]
    return sum(sum(row) - row[3] - row[4] for row in rows)  # All but idle and iowait.


def _background_ticks() -> dict[str, int]:
    found, own_nice = {}, os.nice(0)
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            with open(f"/proc/{pid}/stat", "rb", buffering=0) as file:
                fields = file.read().rpartition(b")")[2].split()
        except OSError:
            continue  # It has ended.
        if fields and (int(fields[POLICY]) == os.SCHED_IDLE or int(fields[NICE]) >= own_nice + 10):
            found[pid] = int(fields[UTIME]) + int(fields[STIME])
    return found


class load_meter:
    def __init__(self) -> None:
        self.since, self.busy, self.background = time.monotonic(), _busy_ticks(), _background_ticks()

    def read(self) -> float:
        """Returns the mean number of busy CPUs since the last call."""
        now, busy, background = time.monotonic(), _busy_ticks(), _background_ticks()
        ticks = busy - self.busy - sum(used - self.background.get(pid, 0) for pid, used in background.items())
        load = max(0.0, ticks / TICKS / (now - self.since))
        self.since, self.busy, self.background = now, busy, background
        return load
