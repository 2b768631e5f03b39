#!/usr/bin/env python3
"""Measures what messages cost that come one at a time, beside what this disk takes by itself.

    bench/few.py --posthornd PATH --bench build/cli/posthorn [--peer PORT --peer-pid PID] [--rounds 3] [--only TEXT]

All figures are medians of rounds in which the two sides take turns. The stores lie in the temporary directory.
"""
import argparse
import contextlib
import mmap
import os
import pathlib
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator

from compare import Bench, free_port, wait_for

Figures = tuple[float, ...]


@contextlib.contextmanager
def a_node(posthornd: str) -> Iterator[tuple[int, int]]:
    """Gives its port and its process id."""
    with tempfile.TemporaryDirectory(prefix="posthorn-few-") as directory:
        port, data = free_port(), pathlib.Path(directory, "data")
        with subprocess.Popen([posthornd, "--amqp", f"127.0.0.1:{port}", "--http", f"127.0.0.1:{free_port()}", "--data-dir", data,
                               "--log-level", "error"], stdout=subprocess.DEVNULL) as node:
            try:
                wait_for(port)
                yield port, node.pid
            finally:
                node.terminate()


def bare_syncs(count: int, pause: float = 0) -> list[float]:
    """Writes and syncs as the store's log does, and gives the microseconds of each time, sorted."""
    size = 1536
    with tempfile.NamedTemporaryFile() as file, mmap.mmap(-1, size) as entry:
        file.write(bytes(size * count))
        file.flush()
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        direct, times = os.open(file.name, os.O_WRONLY | os.O_DIRECT), []
        for number in range(count):
            begin = time.perf_counter()
            os.pwrite(direct, entry, number * size)
            os.fdatasync(direct)
            times.append((time.perf_counter() - begin) * 1e6)
            if pause:
                time.sleep(pause)
        os.close(direct)
    return sorted(times)


def medians(rounds: int, measure: Callable[[], Figures]) -> Figures:
    return tuple(statistics.median(each) for each in zip(*(measure() for _ in range(rounds))))


def ordinary_day(chosen: argparse.Namespace, load: Bench) -> str:
    def measure() -> Figures:
        with a_node(chosen.posthornd) as (port, pid):
            own = load.measure_day(port, pid, 10)
        return own + (load.measure_day(chosen.peer, chosen.peer_pid, 10) if chosen.peer else ())

    found = medians(chosen.rounds, measure)
    return "; the peer: ".join(f"{cost:.0f} µs for each message, p99 of confirms {p99 / 1000:.1f} ms"
                               for cost, p99 in zip(found[::2], found[1::2]))


def one_at_a_time(chosen: argparse.Namespace, load: Bench) -> str:
    with a_node(chosen.posthornd) as (port, _):
        def measure() -> Figures:
            confirm = load.run(port, "--count", "3000", "--size", "1024", "--confirm", "1", "--consumers", "0")["confirm_us"]["p50"]
            sync = statistics.median(bare_syncs(3000))
            return confirm, sync, confirm - sync

        confirm, sync, more = medians(chosen.rounds * 3, measure)
    return f"a confirm after {confirm:.0f} µs; a sync alone {sync:.0f} µs; the difference {more:.0f} µs"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--posthornd", required=True, metavar="PATH")
    parser.add_argument("--bench", required=True, metavar="PATH", help="the program `posthorn`")
    parser.add_argument("--peer", type=int, metavar="PORT", help="another broker on this machine")
    parser.add_argument("--peer-pid", type=int, metavar="PID")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--only", default="", metavar="TEXT", help="cases with this in their names")
    chosen = parser.parse_args()
    if bool(chosen.peer) != bool(chosen.peer_pid):
        parser.error("--peer and --peer-pid go together")
    for case in (ordinary_day, one_at_a_time):
        name = case.__name__.replace("_", " ")
        if chosen.only in name:
            print(f"{name}: {case(chosen, Bench(chosen.bench))}", flush=True)


if __name__ == "__main__":
    main()
