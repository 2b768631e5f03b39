"""Runs the program `bench_actors`, as a standalone node or as the leader in a cluster of three."""
import contextlib
import re
import subprocess
import tempfile
import time
from collections.abc import Sequence

import launcher
import threads

import cluster_harness  # type: ignore[import]  # launcher.py puts these on the import path.
import harness  # type: ignore[import]

WARM_UP_SECONDS = 1  # as in bench/actors/actors.cpp


def sample_in(printed: str) -> dict[str, float]:
    if rate := re.search(r"\| (\d+)/s \|", printed):
        return {"rate": float(rate[1])}
    if times := re.search(r"\| (\d+) us median, (\d+) us p99 \|", printed):
        return {"reply p50": float(times[1]), "reply p99": float(times[2])}
    raise RuntimeError(f"bench_actors printed no result: {printed!r}")


def standalone(command: Sequence[str]) -> dict[str, float]:
    with tempfile.TemporaryDirectory(prefix="posthorn-bench-") as directory:
        return sample_in(subprocess.run([*command, "--data-dir", directory], stdout=subprocess.PIPE, text=True, check=True).stdout)


def replicated(command: Sequence[str], posthornd: str) -> dict[str, float]:
    """The two other nodes are plain brokers, so they keep replicas of the actors and never lead them."""
    with launcher.scenario(posthornd) as context, contextlib.ExitStack() as running:
        followers = cluster_harness.cluster(context, 2, launcher.QUIET, start=False)
        address = f"127.0.0.1:{launcher.free_port()}"
        for each in followers:
            each.listed.append(address)
            each.spawn()
        leader = running.enter_context(subprocess.Popen(
            [*command, "--data-dir", followers.directory, "--cluster", address, "--cluster-nodes", ",".join(followers[0].listed),
             "--cluster-secret-file", followers.secret_file], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        running.callback(leader.kill)
        assert leader.stdin and leader.stdout
        followers[0].wait_ready()
        harness.poll("the actors have three replicas", lambda: any(
            group["leader"] == "actors" and sum(each["votes"] for each in group["replicas"]) == 3
            for group in followers[0].api("GET", "cluster")["groups"]), 30, 0.1)
        print(file=leader.stdin, flush=True)
        time.sleep(WARM_UP_SECONDS)
        meter, began = threads.Meter([leader.pid, *(each.process.pid for each in followers)]), time.monotonic()
        sample = sample_in(leader.stdout.readline())
        return sample | (meter.per_message(sample["rate"] * (time.monotonic() - began)) if "rate" in sample else {})
