#!/usr/bin/env python3
"""Measures MQTT, STOMP and AMQP 1.0 against Mosquitto and RabbitMQ, and ZeroMQ alone.

    bench/run.py protocols --posthornd PATH --bench PATH [--mosquitto COMMAND] [--rabbitmq-{mqtt,stomp,amqp10} PORT]

Posthorn and Mosquitto are started for each run. RabbitMQ must be running on 127.0.0.1, with the user guest.
The two sides alternate, and each figure is the median of the rounds.
"""
import argparse
import contextlib
import dataclasses
import json
import shlex
import statistics
import subprocess
import sys
from collections.abc import Iterator

import launcher

OWN, MOSQUITTO, RABBITMQ = "Posthorn", "Mosquitto", "RabbitMQ"
Sample = dict[str, float]  # The first entry is the one that is compared.


@dataclasses.dataclass(frozen=True)
class Case:
    scheme: str
    peer: str  # empty if there is none
    target: float  # how many times better than the peer; 0 if there is none
    options: str
    is_idle: bool = False


QOS_0 = "--confirm 0 --auto-ack --transient"
CASES = {
    "mqtt-qos0-fan-out": Case("mqtt", MOSQUITTO, 1, f"{QOS_0} --consumers 50 --size 100"),
    "mqtt-qos1-persistent": Case("mqtt", RABBITMQ, 5, "--producers 10 --consumers 10 --queues 10 --confirm 100 --prefetch 100 --size 100"),
    "stomp-receipts": Case("stomp", RABBITMQ, 5, "--size 1024"),
    "amqp10-settled": Case("amqp10", RABBITMQ, 10, "--size 1024"),
    "amqp10-no-consumer": Case("amqp10", RABBITMQ, 0, "--size 1024 --consumers 0"),
    "zmtp-confirms": Case("zmtp", "", 0, "--size 1024"),
    "mqtt-idle": Case("mqtt", MOSQUITTO, 1, f"{QOS_0} --producers 0 --consumers 0", is_idle=True),
}


@contextlib.contextmanager
def running(chosen: argparse.Namespace, case: Case, side: str) -> Iterator[tuple[int, launcher.Broker]]:
    """Yields the port and the broker."""
    if side == RABBITMQ:
        port = getattr(chosen, f"rabbitmq_{case.scheme}")
        yield port, launcher.peer(port, [chosen.rabbitmq_pid] if chosen.rabbitmq_pid else [], chosen.bench)
    elif side == MOSQUITTO:
        # Without a configuration file, Mosquitto 2 listens on loopback only. It logs each connection to standard error.
        quietly = ["sh", "-c", 'exec "$@" 2>/dev/null', "sh", *shlex.split(chosen.mosquitto)]
        with launcher.other_program(lambda free, _: [*quietly, "-p", free]) as broker:
            yield broker.node.port, broker
    elif case.scheme == "amqp10":
        with launcher.standalone(chosen.posthornd, chosen.bench) as broker:
            yield broker.node.port, broker
    else:
        port = launcher.free_port()
        with launcher.node(chosen.posthornd, f"--{case.scheme}", f"127.0.0.1:{port}") as node:
            yield port, launcher.Broker(node, [node.process.pid], chosen.bench)


def measure(chosen: argparse.Namespace, case: Case, side: str) -> Sample:
    with running(chosen, case, side) as (port, broker):
        def run(*options: object) -> str:
            command = [chosen.bench, "--json", "bench", "--uri", f"{case.scheme}://127.0.0.1:{port}", "--threads", "1", *case.options.split()]
            return subprocess.run([*command, *map(str, options)], stdout=subprocess.PIPE, text=True, timeout=300, check=True).stdout

        run("--idle-connections" if case.is_idle else "--count", 20)  # The first login and the first message have costs of their own.
        if case.is_idle:
            idle = json.loads(run("--idle-connections", chosen.connections, "--broker-pid", broker.pids[0]))["idle"]
            return {"bytes per connection": idle["memory_bytes"]["per_connection"]["anonymous"]}
        before = broker.cpu()
        report = json.loads(run("--seconds", chosen.seconds))
        consumed = report["total"]["consumed"]
        sample = {"confirms/s": report["per_second"]["confirmed"]}
        if consumed:
            sample = {"deliveries/s": report["per_second"]["consumed"], **sample,
                      "% dropped": 100 * report["missing"] / (consumed + report["missing"])}
        if broker.pids:
            unit = "ns of CPU per delivery" if consumed else "ns of CPU per publish"
            sample[unit] = 1000 * (broker.cpu_at_rest() - before) / (consumed or report["total"]["published"])
        return sample


def described(sample: Sample) -> str:
    return ", ".join(f"{value:,.0f} {unit}" for unit, value in sample.items())


def compare(chosen: argparse.Namespace, name: str, case: Case) -> str:
    has_peer = chosen.mosquitto if case.peer == MOSQUITTO else getattr(chosen, f"rabbitmq_{case.scheme}", None)
    samples: dict[str, list[Sample]] = {OWN: [], case.peer: []} if has_peer else {OWN: []}
    for number in range(chosen.rounds):
        for side in reversed(samples) if number % 2 else samples:
            samples[side].append(measure(chosen, case, side))
            print(f"{name}, {side}: {described(samples[side][-1])}", file=sys.stderr)
    medians = {side: {unit: statistics.median(each[unit] for each in found) for unit in found[0]} for side, found in samples.items()}
    lines = [f"{name} ({case.options})", *(f"  {side:10} {described(sample)}" for side, sample in medians.items())]
    if has_peer:
        own, other = (max(1.0, next(iter(sample.values()))) for sample in medians.values())
        ratio = other / own if case.is_idle else own / other
        verdict = f"; the target of {case.target:g} is {'met' if ratio >= case.target else 'MISSED'}" if case.target else ""
        lines.append(f"  {ratio:.2f} times as good{verdict}")
    return "\n".join(lines)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--posthornd", required=True, metavar="PATH")
    add("--bench", required=True, metavar="PATH", help="the program `posthorn`")
    add("--mosquitto", metavar="COMMAND", help="starts Mosquitto 2 in the foreground; `-p PORT` is appended")
    add("--rabbitmq-mqtt", type=int, metavar="PORT")
    add("--rabbitmq-stomp", type=int, metavar="PORT")
    add("--rabbitmq-amqp10", type=int, metavar="PORT")
    add("--rabbitmq-pid", type=int, metavar="PID", help="to measure its CPU time")
    add("--rounds", type=int, default=3, help="runs of each case and side (default: 3)")
    add("--seconds", type=float, default=3, help="length of a timed run (default: 3)")
    add("--connections", type=int, default=15_000, help="idle connections (default: 15000)")
    add("--only", default="", metavar="TEXT,...", help=f"cases with one of these in their names: {', '.join(CASES)}")
    chosen = parser.parse_args()
    launcher.raise_file_limit()
    has_failed = False
    for name, case in CASES.items():
        try:
            if any(part in name for part in chosen.only.split(",")):
                print(compare(chosen, name, case), flush=True)
        except subprocess.SubprocessError as error:
            print(f"{name} FAILED: {error}", flush=True)
            has_failed = True
    sys.exit(int(has_failed))


if __name__ == "__main__":
    main()
