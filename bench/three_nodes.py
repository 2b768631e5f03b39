#!/usr/bin/env python3
"""Measures calls and workflows of a TypeScript or Python worker on three nodes and on one, over HTTP or through the SDK's client.

    bench/three_nodes.py --posthornd build/node/posthornd [--systems NAME...] [--old PATH] [--peer NAME COMMAND]

    workflow   64 callers await runs of three steps
    fresh      64 callers call a new actor each time
    counter    64 callers add to 1,000 counters
    single     the same with one caller

A cluster has three shards, and each node leads one. The callers connect to the first node, and the worker gets all URLs. Each run has new stores.
The systems alternate, and the table has the medians of the rounds. For each call or run, it shows the CPU time of all nodes, and the bytes
that one node writes to files. Python's client measures neither.
"""
import argparse
import functools
import json
import statistics
import sys

import launcher
from calls import PYTHON_APP, SYSTEMS
from results_page import markdown, three_digits
from shards import is_spread
from workers import SCRIPT, Results, line_of, measure_peer

import cluster_harness  # type: ignore[import]  # launcher.py puts these on the import path.
import harness  # type: ignore[import]
import python_sdk  # type: ignore[import]
import typescript_sdk  # type: ignore[import]

CASES = ("workflow", "fresh", "counter", "single")


def measure(case: str, node_count: int, system: str, program: str, seconds: float) -> Results:
    with launcher.scenario(program) as context:
        if node_count == 1:
            nodes = [context.node(options=list(launcher.QUIET))]
        else:
            nodes = list(cluster_harness.cluster(context, node_count, [*launcher.QUIET, "--cluster-spread-after", "300ms"]))
        shards = {"BENCH_SHARDS": str(node_count)} if node_count > 1 else {}
        if system.startswith("py-"):
            worker = python_sdk.program(context, nodes, PYTHON_APP, environment=shards).wait_for("serving")
        else:
            worker = typescript_sdk.worker(context, nodes, SCRIPT, "serve", 10_000, environment=shards)
        if shards:
            harness.poll("the shards are spread", lambda: is_spread(nodes), 120, 0.2)
        if system == "py-client":
            callers = python_sdk.program(context, nodes[0], PYTHON_APP, case, seconds)
        else:
            environment = {"BENCH_HTTP_PORT": str(nodes[0].http_port) if system.endswith("-http") else ""}
            callers = typescript_sdk.script(context, nodes[0], SCRIPT, case, seconds, ",".join(str(each.process.pid) for each in nodes),
                                            worker.process.pid, environment=environment)
        return dict(json.loads(callers.finish(120 + seconds).splitlines()[-1]))


def cell_of(runs: list[Results]) -> str:
    rate = f"{three_digits(statistics.median(run['per_s'] for run in runs))}/s"
    if "written_bytes" not in runs[0]:
        return rate
    cpu_time, written = (statistics.median(run[name] for run in runs) for name in ("server_cpu_us", "written_bytes"))
    return f"{rate}, {three_digits(cpu_time)} µs, {three_digits(written / 1000)} kB"


def measure_row(case: str, node_count: int, options: argparse.Namespace) -> dict[str, str]:
    programs = {"": options.posthornd} | ({", old build": options.old} if options.old else {})
    systems = {SYSTEMS[system] + suffix: functools.partial(measure, case, node_count, system, program, options.seconds)
               for system in options.systems for suffix, program in programs.items()}
    systems |= {name: functools.partial(measure_peer, case, f"{command} {node_count}") for name, command in options.peer}
    runs: dict[str, list[Results]] = {name: [] for name in systems}
    for _ in range(options.rounds):
        for name, run in systems.items():
            runs[name].append(run())
            print(f"  {case} on {node_count}, {name}: {line_of(runs[name][-1])}", file=sys.stderr, flush=True)
    return {"Case": case, "Nodes": str(node_count)} | {name: cell_of(own) for name, own in runs.items()}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--posthornd", required=True)
    parser.add_argument("--old", metavar="PATH", help="another build of posthornd")
    parser.add_argument("--peer", action="append", default=[], nargs=2, metavar=("NAME", "COMMAND"),
                        help="runs another system. The command gets the number of nodes and the case, and prints per_s=N")
    parser.add_argument("--systems", nargs="+", choices=[name for name in SYSTEMS if not name.startswith("cpp-")], default=["ts-http"])
    parser.add_argument("--only", nargs="+", choices=CASES, default=CASES)
    parser.add_argument("--nodes", type=int, nargs="+", choices=(1, 3), default=(3, 1))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=8, help="measured, after a warm-up of 3 s")
    options = parser.parse_args()
    if options.rounds < 1 or options.seconds <= 0:
        parser.error("--rounds and --seconds must be positive")
    rows = [measure_row(case, count, options) for count in options.nodes for case in options.only]
    print(markdown([list(rows[0]), ["---", *["---:"] * (len(rows[0]) - 1)], *(list(row.values()) for row in rows)]))


if __name__ == "__main__":
    main()
