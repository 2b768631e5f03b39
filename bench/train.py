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
from collections.abc import Iterable
from typing import Any

import actor_loads
import cases
import launcher

CALLERS, RUNS_EACH, CALLS_PER_RUN = 16, 100, 10
HEADERS = {"Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q=", "Content-Type": "application/json"}  # guest:guest


def call_actors(port: int, caller: int) -> None:
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
        for number in range(RUNS_EACH):
            for path in [f"native_three/{caller}-{number}/Job", *[f"native/{caller}/Ask"] * CALLS_PER_RUN]:
                connection.request("POST", f"/actors/{path}", b"{}", HEADERS)
                response = connection.getresponse()
                body = response.read()
                if response.status != 200:
                    raise SystemExit(f"{path} returned {response.status}: {body!r}")


def load(node: Any, posthorn: str, queue_type: str) -> None:
    for case in ("1k", "100b-stored", "one-at-a-time", "100-queues"):
        launcher.run_load(posthorn, node.port, "--seconds", 2, "--queue-type", queue_type, *cases.options_of(case))
    with concurrent.futures.ThreadPoolExecutor(CALLERS) as threads:
        list(threads.map(functools.partial(call_actors, node.http_port), range(CALLERS)))


def stop(nodes: Iterable[Any]) -> None:
    """A process writes its profile only at a normal exit."""
    for node in nodes:
        if (code := node.terminate(60)[0]) != 0:
            raise SystemExit(f"a node ended with {code}:\n{node.log_tail()}")


def train(build: pathlib.Path) -> None:
    program, posthorn = str(build / "bench/actors/counter_node"), str(build / "cli/posthorn")
    with launcher.node(program) as node:
        load(node, posthorn, "classic")
        stop([node])
    with launcher.replicated(program, posthorn) as broker:
        load(broker.node, posthorn, "quorum")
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
