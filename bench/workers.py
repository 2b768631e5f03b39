#!/usr/bin/env python3
"""Measures actors and workflows in a TypeScript worker, through the SDK's client in a third process.

    bench/workers.py --posthornd build/node/posthornd --counter-node build/bench/actors/counter_node [--peer COMMAND]

    counter    64 callers add to 1,000 counters            hot       the same with one counter
    single     one caller                                  large     100 counters with a state of 100 kB each
    workflow   64 callers await runs of three steps        memory    the worker's peak memory with many open runs
    overhead   a single call in a worker against one in process, on one node and with one client

Each run has a new store. The systems alternate, and the results are medians of the rounds. The exit code is 1 if a target is missed.
"""
import argparse
import json
import pathlib
import re
import shlex
import statistics
import subprocess
import sys

import launcher

import typescript_sdk  # type: ignore[import]  # launcher.py puts it on the import path.

SCRIPT = pathlib.Path(__file__).resolve().with_suffix(".mjs")
PEER_CASES = ("counter", "hot", "single", "workflow")
CASES = (*PEER_CASES, "large", "overhead", "memory")
RATIO_MIN, OVERHEAD_MS_MAX = 8, 0.3
Results = dict[str, float]


def measure(case: str, options: argparse.Namespace) -> Results:
    program = options.counter_node if case == "overhead" else options.posthornd
    with launcher.node(program) as node, launcher.scenario(program) as context:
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


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--posthornd", required=True)
    parser.add_argument("--counter-node", help="the case `overhead` needs it")
    parser.add_argument("--peer", action="append", default=[], metavar="COMMAND",
                        help=f"runs another system. It gets one of {', '.join(PEER_CASES)}, and prints per_s=N. Repeat it for further settings")
    parser.add_argument("--only", nargs="+", choices=CASES, default=CASES)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=5)
    parser.add_argument("--open-runs", type=int, default=100_000)
    parser.add_argument("--cached-runs", type=int, default=10_000)
    options = parser.parse_args()
    if "overhead" in options.only and not options.counter_node:
        parser.error("the case `overhead` needs --counter-node")
    missed = [case for case in options.only if not report(case, options)]
    if missed:
        print("missed targets:", ", ".join(missed))
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
