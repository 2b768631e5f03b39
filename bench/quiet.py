#!/usr/bin/env python3
"""Measures what a quiet cluster of three nodes costs: CPU time and wake-ups, by thread name.

    bench/run.py quiet --posthornd PATH --bench build/cli/posthorn [--old PATH] [--demo BUILD [--old-demo BUILD]]

The cluster has one quorum queue, one Kafka topic and one MQTT session. It is idle first. Then a client on the queue's leader
publishes and consumes 40 messages per second, each with a confirm and an acknowledgement of its own.
A wake-up is a voluntary context switch. The builds run one after the other.
"""
import argparse
import collections
import contextlib
import pathlib
import socket
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence

import launcher
import threads

import cluster_harness  # type: ignore[import]  # launcher.py puts these on the import path.
import replicas  # type: ignore[import]

NAME, RATE, SETTLING_SECONDS = "quiet", 40, 3
DEMO = pathlib.Path(__file__).resolve().parent.parent / "examples/demo/run.py"
# MQTT 3.1.1: a persistent session without keep-alive, and a subscription with QoS 1. Each packet is followed by its response.
MQTT_DIALOG = ((b"\x10\x1f\0\x04MQTT\x04\xc0\0\0\0\x05quiet\0\x05guest\0\x05guest", b"\x20\x02\0\0"),
               (b"\x82\x0a\0\x01\0\x05quiet\x01", b"\x90\x03\0\x01\x01"))
Usage = dict[str, tuple[float, float]]  # by thread name: percent of a core, and wake-ups per second


def totals(pids: Sequence[int]) -> tuple[collections.Counter[str], collections.Counter[str]]:
    cpu: collections.Counter[str] = collections.Counter()
    wakeups: collections.Counter[str] = collections.Counter()
    for pid in pids:
        cpu.update({name: round(used) for name, used in threads.microseconds_by_thread(pid).items()})
        wakeups.update(threads.wakeups_by_thread(pid))
    return cpu, wakeups


def usage(pids: Sequence[int], seconds: float, divisor: int = 1) -> Usage:
    time.sleep(SETTLING_SECONDS)
    began, (cpu_before, wakeups_before) = time.monotonic(), totals(pids)
    time.sleep(seconds)
    took, (cpu, wakeups) = (time.monotonic() - began) * divisor, totals(pids)
    return {name: (used / took / 1e4, (wakeups[name] - wakeups_before[name]) / took) for name, used in (cpu - cpu_before).most_common()}


@contextlib.contextmanager
def running(*command: object) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen([str(word) for word in command], stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
            if process.poll() is not None:
                raise SystemExit(f"{command[0]} ended during the measurement")
        finally:
            process.terminate()
            process.communicate()


@contextlib.contextmanager
def mqtt_session(port: int) -> Iterator[None]:
    with socket.create_connection(("127.0.0.1", port), timeout=30) as client, client.makefile("rb") as responses:
        for packet, expected in MQTT_DIALOG:
            client.sendall(packet)
            if (response := responses.read(len(expected))) != expected:
                raise SystemExit(f"unexpected MQTT response: {response!r}")
        yield


def measure_cluster(posthornd: str, posthorn: str, seconds: float) -> dict[str, Usage]:
    with launcher.scenario(posthornd) as context:
        nodes = cluster_harness.cluster(context, 3, launcher.QUIET, listeners=("mqtt", "kafka"))
        pids = [each.process.pid for each in nodes]
        nodes[1].api("PUT", "topics/%2F/events", {}, 201)
        with mqtt_session(nodes[2].ports["mqtt"]):
            replicas.declare(nodes, f"{NAME}-0", nodes[0])
            idle = usage(pids, seconds, len(pids))
            with running(posthorn, "--json", "bench", "--uri", f"amqp://127.0.0.1:{nodes[0].port}", "--name", NAME, "--keep",
                         "--queue-type", "quorum", "--rate", RATE, "--ack-every", 1, "--seconds", round(seconds) + 60):
                return {"idle, per member": idle, f"{RATE} messages/s, all members": usage(pids, seconds)}


def descendants(pid: int) -> Iterator[int]:
    for child in subprocess.run(["pgrep", "-P", str(pid)], capture_output=True, text=True, check=False).stdout.split():
        yield int(child)
        yield from descendants(int(child))


def measure_demo(build: str, seconds: float) -> dict[str, Usage]:
    with running(sys.executable, DEMO, "--build", build) as demo:
        if not any("is running" in line for line in demo.stdout or ()):
            raise SystemExit("the demo did not start")
        return {"the demo, all processes": usage([demo.pid, *descendants(demo.pid)], seconds)}


def report(sides: dict[str, dict[str, Usage]]) -> None:
    for case in sides.get("new", ()):
        print(f"\n| {case} |" + "".join(f" {side}: CPU | wake-ups/s |" for side in sides) + "\n| --- |" + " ---: | ---: |" * len(sides))
        for name in dict.fromkeys(name for cases in sides.values() for name in cases[case]):
            cells = (cases[case].get(name, (0, 0)) for cases in sides.values())
            print(f"| {name} |" + "".join(f" {cpu:.2f} % | {wakeups:.0f} |" for cpu, wakeups in cells), flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--posthornd", metavar="PATH", help="the node to measure")
    add("--bench", metavar="PATH", help="the program `posthorn`, which generates the load")
    add("--old", metavar="PATH", help="another build of posthornd to compare with")
    add("--demo", metavar="BUILD", help="a build directory whose demo is measured")
    add("--old-demo", metavar="BUILD", help="another build directory to compare with")
    add("--seconds", type=float, default=8, help="length of each measurement (default: 8)")
    chosen = parser.parse_args()
    if (chosen.posthornd or chosen.old or not chosen.demo) and not (chosen.posthornd and chosen.bench):
        parser.error("--posthornd and --bench are required, unless only the demo is measured")
    if chosen.old_demo and not chosen.demo:
        parser.error("--old-demo needs --demo")
    report({side: measure_cluster(path, chosen.bench, chosen.seconds) for side, path in (("old", chosen.old), ("new", chosen.posthornd)) if path})
    report({side: measure_demo(path, chosen.seconds) for side, path in (("old", chosen.old_demo), ("new", chosen.demo)) if path})


if __name__ == "__main__":
    main()
