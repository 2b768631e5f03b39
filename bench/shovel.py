#!/usr/bin/env python3
"""Measures how fast a shovel moves a backlog, against RabbitMQ's shovel.

    bench/run.py shovel --posthornd PATH --loader build/tests/e2e/loader [--rabbitmq AMQP_PORT,HTTP_PORT]

Posthorn is started for each run. RabbitMQ must be running on 127.0.0.1, with the user guest and the management and shovel plugins.
The shovel reads a local classic queue, and publishes over TCP to another queue of the same broker. Messages are persistent, and
the shovel has its defaults: on-confirm and a prefetch of 1,000. The two sides alternate, and each figure is the median of the rounds.
"""
import argparse
import contextlib
import statistics
import subprocess
import sys
import time
from typing import Any

import launcher
import harness
import rabbitmq_peer

OWN, RABBITMQ = "Posthorn", "RabbitMQ"
SIZES, TARGET = (100, 1024), 5
SOURCE, DESTINATION, PARAMETER = "bench-shovel-in", "bench-shovel-out", "parameters/shovel/%2F/bench"


def rate_of(broker: Any, loader: str, count: int, size: int) -> float:
    """Returns messages per second, from setting the parameter until the destination has them all."""
    def load(action: str, queue: str) -> None:
        subprocess.run([loader, action, str(broker.port), queue, str(count), str(size)], stdout=subprocess.DEVNULL, check=True)

    with broker.connect() as connection, contextlib.ExitStack() as cleanup:
        channel = connection.channel()
        for queue in (SOURCE, DESTINATION):
            channel.queue(queue, durable=True)
            cleanup.callback(channel.call, "queue.delete", queue=queue)
        load("fill", SOURCE)
        began = time.monotonic()
        rabbitmq_peer.request(broker.http_port, "PUT", PARAMETER, {"value": {
            "src-uri": "amqp://", "src-queue": SOURCE, "dest-uri": f"amqp://guest:guest@127.0.0.1:{broker.port}", "dest-queue": DESTINATION}})
        cleanup.callback(rabbitmq_peer.request, broker.http_port, "DELETE", PARAMETER)
        harness.poll("the shovel has moved the backlog", lambda: channel.count(DESTINATION)[0] >= count, 900)
        seconds = time.monotonic() - began
        load("drain", DESTINATION)  # It checks the count, the order and the bodies.
    return count / seconds


def measure(chosen: argparse.Namespace, side: str, size: int) -> float:
    if side == RABBITMQ:
        return rate_of(rabbitmq_peer.rabbitmq(*map(int, chosen.rabbitmq.split(","))), chosen.loader, chosen.count, size)
    with launcher.node(chosen.posthornd) as node:
        return rate_of(node, chosen.loader, chosen.count, size)


def compare(chosen: argparse.Namespace, size: int) -> str:
    rates: dict[str, list[float]] = {OWN: [], RABBITMQ: []} if chosen.rabbitmq else {OWN: []}
    for number in range(chosen.rounds):
        for side in reversed(rates) if number % 2 else rates:
            rates[side].append(measure(chosen, side, size))
            print(f"{size} bytes, {side}: {rates[side][-1]:,.0f}/s", file=sys.stderr)
    medians = {side: statistics.median(found) for side, found in rates.items()}
    line = f"{size} bytes: " + ", ".join(f"{side} {rate:,.0f}/s" for side, rate in medians.items())
    if chosen.rabbitmq:
        ratio = medians[OWN] / medians[RABBITMQ]
        line += f"; {ratio:.1f} times as fast, the target of {TARGET} is {'met' if ratio >= TARGET else 'MISSED'}"
    return line


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--posthornd", required=True, metavar="PATH")
    add("--loader", required=True, metavar="PATH", help="the program built from tests/e2e/loader.cpp")
    add("--rabbitmq", metavar="AMQP_PORT,HTTP_PORT")
    add("--rounds", type=int, default=3, help="runs of each size and side (default: 3)")
    add("--count", type=int, default=100_000, help="messages in the backlog (default: 100000)")
    chosen = parser.parse_args()
    if chosen.rounds < 1 or chosen.count < 1:
        parser.error("--rounds and --count are 1 or more")
    for size in SIZES:
        print(compare(chosen, size), flush=True)


if __name__ == "__main__":
    main()
