#!/usr/bin/env python3
"""Puts typical load on a build with -Dprofile=record, and writes the profile with which the packages are optimized.

    bench/train.py BUILD_DIR PROFILE
"""
import argparse
import concurrent.futures
import contextlib
import functools
import http.client
import os
import pathlib
import subprocess
import tempfile
from collections.abc import Callable, Iterable, Sequence
from typing import Any

import actor_loads
import cases
import launcher
import train_worker

CALLERS, RUNS_EACH, CALLS_PER_RUN, ACTOR_COUNT = 16, 100, 10, 1000
HEADERS = {"Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q=", "Content-Type": "application/json"}  # guest:guest


def native_paths(number: int) -> list[str]:
    return [f"native_three/{number}/Job", *[f"native/{number % CALLERS}/Ask"] * CALLS_PER_RUN]


def worker_paths(number: int) -> list[str]:
    """Returns a run, a call to a new actor, and calls to some of many actors."""
    known = [f"counter/{(number * CALLS_PER_RUN + at) % ACTOR_COUNT}/add" for at in range(CALLS_PER_RUN)]
    return [f"three/{number}/start", f"counter/new-{number}/add", *known]


def post_all(port: int, paths: Iterable[str]) -> None:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        for path in paths:
            connection.request("POST", f"/actors/{path}", b"{}", HEADERS)
            response = connection.getresponse()
            body = response.read()
            if response.status != 200:
                raise SystemExit(f"{path} returned {response.status}: {body!r}")


def call_actors(node: Any, paths_of: Callable[[int], list[str]], numbers: range) -> None:
    shares = [[path for number in numbers[caller::CALLERS] for path in paths_of(number)] for caller in range(CALLERS)]
    with concurrent.futures.ThreadPoolExecutor(CALLERS) as threads:
        list(threads.map(functools.partial(post_all, node.http_port), shares))


def call_workers(nodes: Sequence[Any]) -> None:
    """In a cluster, the first fifth of the load has a worker on one node only, so that it also trains the relay."""
    numbers = range(CALLERS * RUNS_EACH)
    with launcher.scenario(nodes[0].binary) as context:
        train_worker.start(context, nodes[0])
        call_actors(nodes[0], worker_paths, numbers[:len(numbers) // 5])
        for node in nodes[1:]:
            train_worker.start(context, node)
        call_actors(nodes[0], worker_paths, numbers[len(numbers) // 5:])


def load(node: Any, posthorn: str, queue_type: str) -> None:
    for case in ("1k", "100b-stored", "one-at-a-time", "100-queues"):
        launcher.run_load(posthorn, node.port, "--seconds", 2, "--queue-type", queue_type, *cases.options_of(case))
    call_actors(node, native_paths, range(CALLERS * RUNS_EACH))


def stop(nodes: Iterable[Any]) -> None:
    """A process writes its profile only at a normal exit."""
    for node in nodes:
        if (code := node.terminate(60)[0]) != 0:
            raise SystemExit(f"a node ended with {code}:\n{node.log_tail()}")


def train(build: pathlib.Path) -> None:
    program, posthorn = str(build / "bench/actors/counter_node"), str(build / "cli/posthorn")
    with launcher.node(program) as node:
        load(node, posthorn, "classic")
        call_workers([node])
        stop([node])
    with launcher.replicated(program, posthorn) as broker:
        load(broker.node, posthorn, "quorum")
        call_workers(broker.cluster.nodes)
        stop(broker.cluster)
    actor_loads.standalone([str(build / "bench/actors/bench_actors"), "--case", "turns,passed,asks", "--seconds", "2"])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=pathlib.Path, metavar="BUILD_DIR")
    parser.add_argument("profile", metavar="PROFILE")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="posthorn-profiles-") as directory:
        os.environ["LLVM_PROFILE_FILE"] = f"{directory}/%m.profraw"
        train(options.build.resolve())
        if not os.listdir(directory):
            raise SystemExit(f"the programs in {options.build} wrote no profile: configure them with -Dprofile=record")
        # A sparse profile omits the functions that never ran, so the compiler does not treat other protocols as cold.
        subprocess.run(["llvm-profdata", "merge", "--sparse", "-o", options.profile, directory], check=True)


if __name__ == "__main__":
    main()
