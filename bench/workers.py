#!/usr/bin/env python3
"""Measures actors and workflows in a TypeScript worker, through the SDK's client in a third process.

    bench/workers.py --posthornd build/node/posthornd --counter-node build/bench/actors/counter_node [--peer COMMAND]

    counter    64 callers add to 1,000 counters            hot       the same with one counter
    single     one caller                                  large     100 counters with a state of 100 kB each
    workflow   64 callers await runs of three steps        memory    the worker's peak memory with many open runs
    overhead   a single call in a worker against one in process, on one node and with one client
    cpp_calls  `counter` in a C++ worker against the same service in process
    cpp_ring   the same comparison for 10,000 messages that 1,000 actors pass on, so that no client limits the rate
    py_CASE    `counter`, `hot`, `single` or `workflow` in a Python worker against the TypeScript worker, with the same callers

Each run has a new store. The systems alternate, and the results are medians of the rounds. The exit code is 1 if a target is missed.
"""
import argparse
import functools
import json
import pathlib
import re
import shlex
import statistics
import subprocess
import sys

import launcher

import cpp_worker  # type: ignore[import]  # launcher.py puts these on the import path.
import harness  # type: ignore[import]
import python_sdk  # type: ignore[import]
import typescript_sdk  # type: ignore[import]

SCRIPT = pathlib.Path(__file__).resolve().with_suffix(".mjs")
PEER_CASES = ("counter", "hot", "single", "workflow")
CPP_CASES, CPP_SHARE_MIN = ("cpp_calls", "cpp_ring"), 0.5
PYTHON_CASES, PYTHON_RATE_MIN, PYTHON_SHARE_MIN = tuple(f"py_{case}" for case in PEER_CASES), 10_000, 1 / 3
CASES = (*PEER_CASES, *CPP_CASES, *PYTHON_CASES, "large", "overhead", "memory")
RATIO_MIN, OVERHEAD_MS_MAX = 8, 0.3
Results = dict[str, float]


def measure(case: str, options: argparse.Namespace, in_python: bool = False) -> Results:
    program = options.counter_node if case == "overhead" else options.posthornd
    with launcher.node(program) as node, launcher.scenario(program) as context:
        if in_python:
            worker = python_sdk.program(context, node, SCRIPT.with_name("workers_app.py")).wait_for("serving")
        else:
            worker = typescript_sdk.worker(context, node, SCRIPT, "serve", options.cached_runs)
        amount = options.open_runs if case == "memory" else options.seconds
        callers = typescript_sdk.script(context, node, SCRIPT, case, amount, node.process.pid, worker.process.pid)
        return dict(json.loads(callers.finish(600 + options.seconds).splitlines()[-1]))


def measure_peer(case: str, command: str) -> Results:
    done = subprocess.run([*shlex.split(command), case], stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode != 0:
        raise SystemExit(f"the peer ended with {done.returncode}: {done.stdout}")
    return {name: float(value) for name, value in re.findall(r"(\w+)=([\d.]+)", done.stdout)}


def line_of(results: Results) -> str:
    return " ".join(f"{name}={value:.0f}" if value >= 100 else f"{name}={value:.3g}" for name, value in results.items())


def medians_of(case: str, options: argparse.Namespace) -> list[Results]:
    """Returns Posthorn's results, and then those of each peer."""
    peers = options.peer if case in PEER_CASES else []
    rounds = []
    for _ in range(options.rounds):
        rounds.append([measure(case, options), *(measure_peer(case, command) for command in peers)])
        print(f"  {case}:", " | ".join(map(line_of, rounds[-1])), file=sys.stderr, flush=True)
    return medians_in(rounds)


def medians_in(rounds: list[list[Results]]) -> list[Results]:
    return [{name: statistics.median(one[name] for one in runs) for name in runs[0]} for runs in zip(*rounds)]


def report(case: str, options: argparse.Namespace) -> bool:
    """Returns False if the case misses its target."""
    own, *peers = medians_of(case, options)
    if peers:
        own["times_fastest_peer"] = own["per_s"] / max(one["per_s"] for one in peers)
    for number, results in enumerate([own, *peers]):
        print(f"{case:9} {f'peer {number}' if number else 'Posthorn':9} {line_of(results)}", flush=True)
    if case == "counter" and peers:
        return own["times_fastest_peer"] >= RATIO_MIN
    return bool(own.get("overhead_ms", 0) <= OVERHEAD_MS_MAX and own.get("cached_runs", 0) <= options.cached_runs)


def measure_cpp(case: str, options: argparse.Namespace, in_worker: bool) -> Results:
    program = options.counter_node
    kind = functools.partial(harness.node, environment={"COUNTER_IN_WORKER": "1"} if in_worker else {})
    with launcher.node(program, kind=kind) as node, launcher.scenario(program) as context:
        app = cpp_worker.cpp_worker(context, node, "serve", program=program).serving() if in_worker else node
        callers = typescript_sdk.script(context, node, SCRIPT, case, options.seconds, node.process.pid, app.process.pid)
        results = json.loads(callers.finish(600 + options.seconds).splitlines()[-1])
        return {name: value for name, value in results.items() if in_worker or name != "app_cpu_us"}


def report_cpp(case: str, options: argparse.Namespace) -> bool:
    """Returns False if the worker misses its share of the rate in process."""
    native, worker = medians_in([[measure_cpp(case, options, in_worker) for in_worker in (False, True)] for _ in range(options.rounds)])
    worker["share"] = worker["per_s"] / native["per_s"]
    print(f"{case:9} in node   {line_of(native)}\n{case:9} worker    {line_of(worker)}", flush=True)
    return worker["share"] >= CPP_SHARE_MIN


def report_python(case: str, options: argparse.Namespace) -> bool:
    """Returns False if the counters miss both the rate and the share of TypeScript's rate."""
    load = case.removeprefix("py_")
    typescript, python = medians_in([[measure(load, options, in_python) for in_python in (False, True)] for _ in range(options.rounds)])
    python["share"] = python["per_s"] / typescript["per_s"]
    print(f"{case:11} TypeScript {line_of(typescript)}\n{case:11} Python     {line_of(python)}", flush=True)
    return load != "counter" or python["per_s"] >= PYTHON_RATE_MIN or python["share"] >= PYTHON_SHARE_MIN


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--posthornd", required=True)
    parser.add_argument("--counter-node", help="`overhead` and the C++ cases need it")
    parser.add_argument("--peer", action="append", default=[], metavar="COMMAND",
                        help=f"runs another system. It gets one of {', '.join(PEER_CASES)}, and prints per_s=N. Repeat it for further settings")
    parser.add_argument("--only", nargs="+", choices=CASES, default=CASES)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=5)
    parser.add_argument("--open-runs", type=int, default=100_000)
    parser.add_argument("--cached-runs", type=int, default=10_000)
    options = parser.parse_args()
    if {"overhead", *CPP_CASES} & set(options.only) and not options.counter_node:
        parser.error("`overhead` and the C++ cases need --counter-node")
    reports = dict.fromkeys(CPP_CASES, report_cpp) | dict.fromkeys(PYTHON_CASES, report_python)
    missed = [case for case in options.only if not reports.get(case, report)(case, options)]
    if missed:
        print("missed targets:", ", ".join(missed))
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
