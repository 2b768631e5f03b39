"""One run: chooses the jobs, prints their results as they end, and sums them up."""
import argparse
import collections
import contextlib
import gc
import importlib.util
import os
import signal
import sys
import tempfile
import time
from collections.abc import Sequence

import pairs
import trios
from runner import catalog, long_forms, needs, options as command_line, pool, times
from runner.job import REASON_LENGTH

DEBIAN_PYTHON = "/usr/bin/python3"


def _use_debian_python() -> None:
    """It is the one that has Debian's python3-pika, kombu and Celery."""
    if sys.executable != DEBIAN_PYTHON and not all(map(importlib.util.find_spec, ("pika", "kombu", "celery"))):
        os.execv(DEBIAN_PYTHON, [DEBIAN_PYTHON, *sys.argv])


def _run(options: argparse.Namespace, names: Sequence[str]) -> list[pool.result]:
    results, table = [], times.read_table()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="posthorn-run-", ignore_cleanup_errors=True) as directory:
        jobs = [catalog.job_named(name, argparse.Namespace(**vars(options), directory=directory), table) for name in names]
        if options.jobs > 1:
            jobs.sort(key=needs.rank)
        gc.freeze()  # Otherwise the collector of each forked job copies every page of this process.
        with contextlib.closing(pool.run_jobs(jobs, options.jobs, command_line.time_limit(options))) as ended:
            for each in ended:
                results.append(each)
                print(each.output, end="", flush=True)
                if options.times:
                    times.record(options.times, each.name, times.timing(each.wall, each.cpu), each.outcome)
    return results


def omissions(results: Sequence[pool.result], deferred: Sequence[str]) -> collections.Counter[tuple[str, str]]:
    """Counts the tests that proved nothing, by `skipped` or `deferred` and their reason."""
    found = collections.Counter(("deferred", long_forms.REASON) for _ in deferred)
    for each in results:
        for name, outcome in each.outcomes.items():
            if outcome == "known":
                found["skipped", "known to fail, for the reasons in tests/suites/exceptions"] += 1
            elif outcome in ("skip", "deferred"):
                reason = " ".join(each.reasons.get(name, "").split()) or "no reason given"
                found["skipped" if outcome == "skip" else outcome, reason] += 1
    return found


def _summarize(options: argparse.Namespace, results: Sequence[pool.result], deferred: Sequence[str], wall: float) -> int:
    counts = collections.Counter(outcome for each in results for outcome in each.outcomes.values())
    print(f"{len(results)} jobs in {wall:.0f} s, with {sum(each.cpu for each in results):.0f} s of CPU time")
    for each in results:
        for name in (name for name, outcome in each.outcomes.items() if outcome == "FAIL"):
            print(f"failed: {name}", *each.reasons.get(name, "")[-REASON_LENGTH:].split())
    if failed := [each.name for each in results if each.outcome == "FAIL"]:
        print(f"to run them again: {command_line.rerun_command(options, failed)}")
    for (kind, reason), count in sorted(omissions(results, deferred).items()):
        print(f"{count} {kind}: {reason}")
    print(f"{counts['pass']} passed, {counts['FAIL']} failed")
    return 1 if counts["FAIL"] or not counts["pass"] else 0


def main(kinds: Sequence[str] = catalog.DEFAULT_KINDS, **defaults: object) -> int:
    _use_debian_python()
    options = command_line.parse(kinds, **defaults)
    try:
        if options.update_times:
            table = times.update_table(options.update_times, catalog.all_names())
            print(f"{times.TABLE} has {len(table)} jobs")
            return 0
        names, deferred = catalog.choose(options)
    except catalog.unknown_name as error:
        print(error, file=sys.stderr)
        return 2
    if options.list:
        print("\n".join(names))
        return 0
    print(f"seed {options.seed}, {len(names)} jobs", flush=True)
    if options.across or options.replicated:
        (pairs if options.across else trios).prove(os.path.join(os.path.abspath(options.prefix), "bin", "posthornd"))
    since = time.monotonic()
    try:
        return _summarize(options, _run(options, names), deferred, time.monotonic() - since)
    except KeyboardInterrupt:
        print("interrupted", file=sys.stderr)
        return 130
