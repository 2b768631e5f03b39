#!/usr/bin/env python3
"""Runs Posthorn's benchmarks, and prints the medians. bench/README.md describes the method.

    bench/run.py --list
    bench/run.py --posthornd PATH --bench PATH [--only CASE,CASE] [--old PATH] [--peer PORT --peer-pid PID]
    bench/run.py --manual --posthornd PATH --bench PATH [--actors PATH] [--peer PORT --peer-pid PID]
                 [--peer-cluster PORT] [--old PATH --old-actors PATH] [--baseline PATH]
    bench/run.py STUDY [OPTIONS]

A case that fails is reported, and the others still run. The exit code is then 1.
"""
import argparse
import contextlib
import dataclasses
import json
import math
import pathlib
import runpy
import shlex
import signal
import sys
import time
from collections.abc import Iterator

import launcher
import results_page
import targets
from cases import CASES, Case, Run, Sample, traffic
from results_page import BASELINE, OLD, OWN, PEER, Results

HERE = pathlib.Path(__file__).resolve().parent
MANUAL_SECONDS_MAX = 1800
LONG_CASE_FACTOR = 8
# Longer experiments, each with options and a report of its own. Each is the script of that name in this folder.
STUDIES = ("compare", "versions", "instructions", "steps", "few", "across", "replicated", "shards", "everywhere", "curves", "lists", "watched",
           "answers_under_load", "protocols", "shovel", "topics", "encrypted", "quiet", "calls", "workers", "commits", "regions", "backlog",
           "three_nodes", "beside", "live_updates", "conversion")


class TimeLimitExceeded(Exception):
    """Not a TimeoutError, which the code that polls sockets would catch and ignore."""


@contextlib.contextmanager
def time_limit(seconds: float) -> Iterator[None]:
    def interrupt(*_: object) -> None:
        raise TimeLimitExceeded(f"no result within {seconds:.0f} s")

    signal.signal(signal.SIGALRM, interrupt)
    signal.setitimer(signal.ITIMER_REAL, seconds, 3)  # The timer repeats, because a case's cleanup can hang too.
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)


def measure(chosen: argparse.Namespace, results: Results, case: Case, side: str, seconds_max: float) -> Sample:
    with contextlib.ExitStack() as running, time_limit(seconds_max):
        broker = None
        posthornd, actors = (chosen.old, chosen.old_actors) if side == OLD else (chosen.posthornd, chosen.actors)
        if side == PEER and case.launch is launcher.replicated:
            broker = dataclasses.replace(launcher.peer(chosen.peer_cluster, [], chosen.bench), queue_type="quorum")
        elif side == PEER:
            broker = launcher.peer(chosen.peer, [chosen.peer_pid] if chosen.peer_pid else [], chosen.bench)
        elif side == BASELINE:
            broker = running.enter_context(launcher.other_program(lambda *place: [chosen.baseline, *place, "elide"], chosen.bench))
        elif case.launch:
            broker = running.enter_context(case.launch(posthornd, chosen.bench))
        if broker and side not in (*results.versions, BASELINE):
            results.versions[side] = launcher.version_of(broker.node.port)
        sample = case.measure(Run(broker, case.options.split(), chosen.seconds, actors, posthornd))
        if broker and broker.pids and side == PEER:
            broker.cpu_at_rest()  # Its cleanup must not slow down the next measurement.
    return sample


def schedule(chosen: argparse.Namespace) -> Iterator[tuple[str, str]]:
    """Yields case and side. Each round covers all cases, so a time limit costs repetitions before it costs a case."""
    for number in range(chosen.rounds):
        for name, case in CASES.items():
            if name not in chosen.only or (case.is_long and number > 0):
                continue
            sides = [OWN]
            if chosen.old and not case.skips_old and (case.launch or case.runs_actors and chosen.old_actors):
                sides.append(OLD)
            if chosen.peer and case.runs_on_peer and not (case.needs_fresh_broker and number > 0):
                sides.append(PEER)
            if chosen.peer_cluster and case.launch is launcher.replicated and case.measure is traffic:
                sides.append(PEER)
            if chosen.baseline and name == "1k":
                sides.append(BASELINE)
            yield from ((name, side) for side in (reversed(sides) if number % 2 else sides))


def run_cases(chosen: argparse.Namespace, results: Results) -> None:
    deadline = time.monotonic() + chosen.time_limit
    took: dict[tuple[str, str], float] = {}
    for name, side in schedule(chosen):
        began = time.monotonic()
        if began + 1.2 * took.get((name, side), 5) >= deadline:
            print(f"{name}, {side}: skipped for lack of time", file=sys.stderr)
            continue
        timed_out = False
        try:
            limit = chosen.case_limit * (LONG_CASE_FACTOR if CASES[name].is_long else 1)
            sample = measure(chosen, results, CASES[name], side, min(limit, deadline - began))
            if sample:
                results.samples.setdefault(name, {}).setdefault(side, []).append(sample)
            outcome = ", ".join(f"{metric} {results_page.formatted(metric, value)}" for metric, value in sample.items()) or "not measured"
        except (Exception, SystemExit) as error:  # No failure of one case may cost the results of the others.
            results.failures.setdefault(name, {})[side] = repr(error)
            outcome, timed_out = f"FAILED: {error!r}", isinstance(error, TimeLimitExceeded)
        seconds = time.monotonic() - began
        took[name, side] = math.inf if timed_out else seconds
        print(f"{name}, {side} ({seconds:.1f} s): {outcome}", file=sys.stderr)
        if chosen.save:
            chosen.save.write_text(json.dumps(dataclasses.asdict(results), indent=1) + "\n", encoding="utf-8")


def write_manual(root: pathlib.Path, results: Results) -> bool:
    if not any(OWN in sides for name, sides in results.samples.items() if not name.startswith("disk")):
        print("no case has a result for Posthorn, so the manual is unchanged", file=sys.stderr)
        return False
    try:
        results_page.replace_block(root / "docs/reference/performance.md", results_page.manual_block(results))
    except (OSError, ValueError) as error:
        print(error, file=sys.stderr)
        return False
    return True


def command_line(chosen: argparse.Namespace) -> str:
    """Returns the command that repeats this run, without the paths and process ids of this machine."""
    words = ["bench/run.py", *(["--manual"] if chosen.manual else ["--only", ",".join(chosen.only)])]
    for option in ("posthornd", "bench", "actors", "old", "old_actors", "baseline"):
        if path := getattr(chosen, option):
            words += ["--" + option.replace("_", "-"), ("OLD/" if option.startswith("old") else "") + pathlib.Path(path).name]
    if chosen.peer:
        words += ["--peer", str(chosen.peer), *(["--peer-pid", "PID"] if chosen.peer_pid else [])]
    if chosen.peer_cluster:
        words += ["--peer-cluster", str(chosen.peer_cluster)]
    return shlex.join([*words, "--rounds", str(chosen.rounds), "--seconds", f"{chosen.seconds:g}"])


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--list", action="store_true", help="list the cases and the studies")
    add("--posthornd", metavar="PATH", help="the node to measure")
    add("--bench", metavar="PATH", help="the program `posthorn`, which generates the load")
    add("--actors", metavar="PATH", help="the program `bench_actors`; without it, durable actors are not measured")
    add("--old", metavar="PATH", help="another build of posthornd to compare with")
    add("--old-actors", metavar="PATH", help="`bench_actors` with the library of that build")
    add("--baseline", metavar="PATH", help="a minimal broker for the case 1k, which is started as `PATH PORT DIR elide`")
    add("--peer-cluster", type=int, metavar="PORT", help="one of three nodes of the peer on 127.0.0.1, for the cases with quorum queues")
    add("--peer", type=int, metavar="PORT", help="a freshly started broker on 127.0.0.1 to compare with")
    add("--peer-pid", type=int, metavar="PID", help="the peer's process, to measure its CPU time and memory")
    add("--only", type=lambda text: text.split(","), metavar="CASES", help="comma-separated names from --list (default: all)")
    add("--rounds", type=int, default=3, help="runs of each case (default: 3)")
    add("--seconds", type=float, default=2, help="length of a timed run (default: 2)")
    add("--case-limit", type=float, default=45, metavar="SECONDS", help="fail a run that takes longer (default: 45)")
    add("--time-limit", type=float, metavar="SECONDS", help=f"skip runs that would end later (default: none; --manual: {MANUAL_SECONDS_MAX})")
    add("--manual", action="store_true", help="run the cases of docs/reference/performance.md, and write the results there")
    add("--root", type=pathlib.Path, default=HERE.parent, metavar="DIR", help="the tree that --manual writes to (default: this one)")
    add("--save", type=pathlib.Path, metavar="FILE", help="write every sample to this file, as JSON")
    add("--load", type=pathlib.Path, metavar="FILE", help="report the samples of an earlier --save instead of measuring")
    chosen = parser.parse_args()
    if not (chosen.list or chosen.load or chosen.posthornd and chosen.bench):
        parser.error("--posthornd and --bench are required")
    if chosen.manual and chosen.only:
        parser.error("--manual measures a fixed set of cases: omit --only")
    if chosen.old_actors and not chosen.old:
        parser.error("--old-actors needs --old")
    chosen.only = chosen.only or [name for name in CASES if not chosen.manual or name in results_page.MANUAL_CASES]
    if unknown := [name for name in chosen.only if name not in CASES]:
        parser.error(f"unknown case {', '.join(unknown)}: see --list")
    chosen.time_limit = chosen.time_limit or (MANUAL_SECONDS_MAX if chosen.manual else math.inf)
    return chosen


def main() -> int:
    if len(sys.argv) > 1 and sys.argv[1] in STUDIES:
        del sys.argv[0]
        runpy.run_path(str(HERE / f"{sys.argv[0]}.py"), run_name="__main__")
        return 0
    chosen = parse_options()
    if chosen.list:
        for name, case in CASES.items():
            print(f"{name:20}{'*' if name in results_page.MANUAL_CASES else ' '} {case.about}")
        print(f"\n* is part of --manual.\nStudies (bench/run.py STUDY --help): {', '.join(STUDIES)}")
        return 0
    if chosen.load:
        results = Results(**json.loads(chosen.load.read_text(encoding="utf-8")))
    else:
        results = Results(command_line(chosen), results_page.today(), results_page.this_machine(), chosen.seconds)
        launcher.raise_file_limit()
        signal.signal(signal.SIGTERM, signal.default_int_handler)  # The nodes must stop with the runner.
        try:
            run_cases(chosen, results)
        except KeyboardInterrupt:
            print(results_page.all_metrics(results))
            return 130
    print(results_page.manual_block(results) if chosen.manual else results_page.all_metrics(results))
    print("\n" + targets.report(results))
    is_written = not chosen.manual or write_manual(chosen.root, results)
    return 0 if is_written and not results.failures else 1


if __name__ == "__main__":
    sys.exit(main())
