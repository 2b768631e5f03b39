#!/usr/bin/env python3
"""Counts the instructions that a node runs for each step of a workflow, in two builds. Needs valgrind and the built TypeScript SDK.

    bench/steps.py --old PATH --new PATH

The two paths are programs bench/actors/counter_node. One caller awaits runs of three steps over HTTP, so a step includes a third
of its run's start and end. Workers are not counted. The builds alternate, and the table has the medians of the rounds.
"""
import argparse
import base64
import contextlib
import http.client
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
import types
from collections.abc import Iterator

import launcher
from workers import SCRIPT

import typescript_sdk  # type: ignore[import]  # launcher.py puts it on the import path.

STEPS_PER_RUN = 3
WARM_UP_RUNS = 30
HEADERS = {"Content-Type": "application/json", "Authorization": "Basic " + base64.b64encode(b"guest:guest").decode()}
THREADS, CPP_WORKER, FUNCTION = "an activity on threads", "an activity in a C++ worker", "w.step in TypeScript"


@contextlib.contextmanager
def worker_for(case: str, program: str, port: int) -> Iterator[None]:
    with launcher.scenario(program) as context:
        if case == FUNCTION:
            typescript_sdk.worker(context, types.SimpleNamespace(port=port), SCRIPT, "serve", 10_000)
        elif case == CPP_WORKER:
            environment = {**os.environ, "POSTHORN_URL": f"ws://127.0.0.1:{port}"}
            with subprocess.Popen([program, "serve"], env=environment, stderr=subprocess.PIPE, text=True) as worker:
                try:
                    assert worker.stderr
                    if not any("serving" in line for line in worker.stderr):
                        raise SystemExit("the C++ worker has not started")
                    yield
                finally:
                    worker.kill()
            return
        yield


def await_service(port: int) -> None:
    deadline = time.monotonic() + 90
    launcher.wait_for(port)
    while time.monotonic() < deadline:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=120)) as connection:
            connection.request("GET", "/api/health/checks/is-in-service")
            if connection.getresponse().status == 200:
                return
        time.sleep(0.1)
    raise SystemExit("the node has not started")


def await_runs(case: str, port: int, ids: range) -> None:
    path, body = ("three/{}/start", '{"n":1}') if case == FUNCTION else ("native_three/{}/Job", '{"steps":1}')
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=120)) as connection:
        for number in ids:
            connection.request("POST", "/actors/" + path.format(number), body, HEADERS)
            response = connection.getresponse()
            if b":4}" not in (result := response.read()):
                raise SystemExit(f"run {number} ended with {response.status}: {result!r}")


def instructions_per_step(case: str, program: str, runs: int) -> float:
    with tempfile.TemporaryDirectory(prefix="posthorn-steps-") as directory:
        port, http_port, plain = launcher.free_port(), launcher.free_port(), os.path.join(directory, "counter_node")
        subprocess.run(["strip", "-g", "-o", plain, program], check=True)  # valgrind does not read all debug information
        command = ["valgrind", "--tool=callgrind", "--callgrind-out-file=/dev/null", "--instr-atstart=no", plain,
                   "--amqp", f"127.0.0.1:{port}", "--http", f"127.0.0.1:{http_port}", "--data-dir", os.path.join(directory, "data"),
                   "--store-map-size", "2GiB", *launcher.QUIET]
        environment = {**os.environ, **({"COUNTER_IN_WORKER": "1"} if case == CPP_WORKER else {})}
        with subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as node:
            try:
                await_service(http_port)
                launcher.wait_for(port)
                with worker_for(case, program, port):
                    await_runs(case, http_port, range(WARM_UP_RUNS))
                    subprocess.run(["callgrind_control", "--instr=on", str(node.pid)], capture_output=True, check=True)
                    await_runs(case, http_port, range(WARM_UP_RUNS, WARM_UP_RUNS + runs))
                    subprocess.run(["callgrind_control", "--instr=off", str(node.pid)], capture_output=True, check=True)
            finally:
                node.terminate()
            report = node.communicate()[1]
    if (found := re.search(r"Collected : (\d+)", report)) is None:
        raise SystemExit(f"valgrind has counted no instructions: {report[-500:]}")
    return int(found[1]) / (runs * STEPS_PER_RUN)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--old", required=True, metavar="PATH")
    parser.add_argument("--new", required=True, metavar="PATH")
    parser.add_argument("--runs", type=int, default=300)
    parser.add_argument("--rounds", type=int, default=3)
    options = parser.parse_args()
    print("| case | old | new | new / old |\n| --- | --- | --- | --- |", flush=True)
    for case in THREADS, CPP_WORKER, FUNCTION:
        rounds = [[instructions_per_step(case, program, options.runs) for program in (options.old, options.new)]
                  for _ in range(options.rounds)]
        old, new = map(statistics.median, zip(*rounds))
        print(f"| {case} | {old:,.0f} | {new:,.0f} | {new / old:.3f} |", flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
