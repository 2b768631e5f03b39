#!/usr/bin/env python3
"""Measures calls and workflows in each language, over HTTP and through the SDKs' clients, beside peers.

    bench/calls.py --posthornd build/node/posthornd --counter-node build/bench/actors/counter_node [--peer NAME COMMAND]

    counter    64 callers add to 1,000 counters
    single     the same with one caller
    workflow   64 callers await runs of three steps; the memory is read afterwards
    sync       strace delays each sync by 100 ms, so the duration of a run tells how many it waits for in a row

Each run has a new store. The systems alternate, and the table has the medians of the rounds. The targets refer to the best peer of
each column. The exit code is 1 if one is missed.
"""
import argparse
import contextlib
import dataclasses
import functools
import json
import math
import shutil
import statistics
import subprocess
import sys
from collections.abc import Callable, Iterator

import launcher
from results_page import markdown, three_digits
from workers import SCRIPT, Results, line_of, measure_peer

import python_sdk  # type: ignore[import]  # launcher.py puts these on the import path.
import typescript_sdk  # type: ignore[import]

PYTHON_APP = SCRIPT.with_name("workers_app.py")
CASES = ("counter", "single", "workflow", "sync")
SYNC_DELAY_MS = 100
SYSTEMS = {
    "cpp-http": "C++ in process, HTTP",
    "ts-http": "TypeScript worker, HTTP",
    "ts-client": "TypeScript worker and client",
    "py-http": "Python worker, HTTP",
    "py-client": "Python worker and client",
}


@dataclasses.dataclass(frozen=True)
class Column:
    title: str
    case: str
    read: Callable[[Results], float]
    show: Callable[[float], str]


CALLS = Column("Calls", "counter", lambda one: one["per_s"], lambda value: f"{three_digits(value)}/s")
LATENCY = Column("One caller, p50", "single", lambda one: one["p50_ms"], lambda value: f"{three_digits(value)} ms")
RUNS = Column("Runs of three steps", "workflow", CALLS.read, CALLS.show)
SYNCS = Column("Syncs in a row per run", "sync", lambda one: math.floor(one["run_p50_ms"] / SYNC_DELAY_MS), "{:.0f}".format)
MEMORY = Column("Server memory after the runs", "workflow", lambda one: one["server_mb"], "{:.0f} MB".format)
RATIOS_MIN = (("cpp-http", CALLS, 10), ("cpp-http", LATENCY, 10), ("cpp-http", RUNS, 5), ("ts-http", RUNS, 3), ("ts-client", RUNS, 3))
VALUES_MAX = (("cpp-http", SYNCS, 5), ("cpp-http", MEMORY, 150))
Table = dict[str, dict[Column, float]]


@contextlib.contextmanager
def delayed_syncs(pid: int) -> Iterator[None]:
    command = ["strace", "-f", "-o", "/dev/null", "-e", "trace=fsync,fdatasync",
               "-e", f"inject=fsync,fdatasync:delay_enter={SYNC_DELAY_MS * 1000}", "-p", str(pid)]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as tracer:
        try:
            assert tracer.stderr
            if "attached" not in (line := tracer.stderr.readline()):
                raise SystemExit(f"cannot delay the node's syncs: {line}")
            yield
        finally:
            tracer.terminate()


def megabytes(pid: int) -> float:
    with open(f"/proc/{pid}/smaps_rollup", encoding="ascii") as lines:
        return next(int(line.split()[1]) for line in lines if line.startswith("Pss:")) / 1024


def measure(case: str, system: str, options: argparse.Namespace) -> Results:
    language, way = system.split("-")
    program = options.counter_node if language == "cpp" else options.posthornd
    with launcher.node(program) as node, launcher.scenario(program) as context:
        app = node
        if language == "ts":
            app = typescript_sdk.worker(context, node, SCRIPT, "serve", 10_000)
        elif language == "py":
            app = python_sdk.program(context, node, PYTHON_APP).wait_for("serving")
        with delayed_syncs(node.process.pid) if case == "sync" else contextlib.nullcontext():
            if system == "py-client":
                callers = python_sdk.program(context, node, PYTHON_APP, case, options.seconds)
            else:
                environment = {"BENCH_HTTP_PORT": str(node.http_port) if way == "http" else "", "BENCH_LANGUAGE": language}
                callers = typescript_sdk.script(context, node, SCRIPT, case, options.seconds, node.process.pid, app.process.pid,
                                                environment=environment)
            results = dict(json.loads(callers.finish(120 + options.seconds).splitlines()[-1]))
        if app is node:
            results.pop("app_cpu_us", None)
        return results | {"server_mb": megabytes(node.process.pid)}


def measure_all(options: argparse.Namespace) -> Table:
    systems = {system: functools.partial(measure, system=system, options=options) for system in options.systems}
    systems |= {name: functools.partial(measure_peer, command=command) for name, command in options.peer}
    samples: dict[tuple[str, str], list[Results]] = {}
    for case in options.only:
        for _ in range(1 if case == "sync" else options.rounds):
            for name, run in systems.items():
                results = run(case)
                samples.setdefault((name, case), []).append(results)
                print(f"  {case} {name}: {line_of(results)}", file=sys.stderr, flush=True)
    columns = [column for column in (CALLS, LATENCY, RUNS, SYNCS, MEMORY) if column.case in options.only]
    return {name: {column: statistics.median(map(column.read, samples[name, column.case])) for column in columns} for name in systems}


def check_targets(table: Table) -> Iterator[tuple[bool, str]]:
    """Yields for each measured target whether it is met, and a line that describes it."""
    peers = [row for name, row in table.items() if name not in SYSTEMS]
    for system, column, least in RATIOS_MIN:
        if peers and column in table.get(system, {}):
            own = table[system][column]
            ratio = min(peer[column] / own if column is LATENCY else own / peer[column] for peer in peers)
            yield ratio >= least, f"{system}, {column.title}: {ratio:.1f} times as fast as the best peer; the target is {least}"
    for system, column, most in VALUES_MAX:
        if column in table.get(system, {}):
            own = table[system][column]
            yield own <= most, f"{system}, {column.title}: {column.show(own)}; the target is {column.show(most)}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--posthornd", required=True)
    parser.add_argument("--counter-node", help="cpp-http needs it")
    parser.add_argument("--peer", action="append", default=[], nargs=2, metavar=("NAME", "COMMAND"),
                        help="runs another system. The command gets the case, and prints per_s=N p50_ms=N server_mb=N, or run_p50_ms=N for sync")
    parser.add_argument("--systems", nargs="+", choices=SYSTEMS, default=list(SYSTEMS))
    parser.add_argument("--only", nargs="+", choices=CASES, default=CASES)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=10, help="measured, after a warm-up of 3 s")
    options = parser.parse_args()
    if "cpp-http" in options.systems and not options.counter_node:
        parser.error("cpp-http needs --counter-node")
    if "sync" in options.only and not shutil.which("strace"):
        parser.error("the case sync needs strace")
    if options.rounds < 1 or options.seconds <= 0:
        parser.error("--rounds and --seconds must be positive")
    table = measure_all(options)
    columns = list(table[options.systems[0]])
    print(markdown([["System", *(column.title for column in columns)], ["---", *["---:"] * len(columns)],
                    *([SYSTEMS.get(name, name), *(column.show(row[column]) for column in columns)] for name, row in table.items())]))
    targets = list(check_targets(table))
    for is_met, line in targets:
        print("met:   " if is_met else "missed:", line)
    return 0 if all(is_met for is_met, _ in targets) else 1


if __name__ == "__main__":
    sys.exit(main())
