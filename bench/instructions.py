#!/usr/bin/env python3
"""Counts the instructions that one build of Posthorn runs for each message, beside those of another. Needs valgrind.

    bench/instructions.py --old PATH --new PATH --bench build/cli/posthorn [--only TEXT]

The two paths are programs `posthornd`. What the kernel does for them is not counted. The result depends on the sizes of
batches and on how many messages are acked before their commit, so compare several runs on an idle machine. A second run with half as
many messages subtracts the fixed costs. The cases named "lockstep" send one batch at a time, so their results vary less.
"""
import argparse
import functools
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Callable

import raw_load
from compare import Bench, free_port, wait_for
from versions import CASES

COUNT = 100_000


Load = Callable[[int, int], object]  # gets the port and the number of messages


def lockstep(port: int, count: int, *, batch: int, is_stored: bool, queue_count: int = 1) -> None:
    """Publishes 100 bytes with confirms: persistent messages without a consumer, or transient ones that a consumer acks."""
    names = [f"q{number:07}" for number in range(queue_count)]
    channel = raw_load.amqp_raw.connection(port, timeout=raw_load.SILENCE_MAX).open().channel()
    raw_load.pipelined(channel, "queue.declare", [{"queue": name, "durable": True} for name in names])
    properties = {"delivery_mode": 2 if is_stored else 1}
    frames = b"".join(raw_load.message(names[at % queue_count], 100, properties=properties) for at in range(batch))
    readers = [] if is_stored else [raw_load.consumer(port, names, raw_load.delivery_size(8, 8, 100), ack_every=batch)]
    sender = raw_load.publisher(port, [])
    for sent in range(batch, count + 1, batch):
        sender.next = frames, batch
        raw_load.run([sender], readers, 0 if is_stored else sent)


LOCKSTEP_CASES: list[tuple[str, int, Load]] = [
    ("lockstep: 100 at a time, stored", COUNT, functools.partial(lockstep, batch=100, is_stored=True)),
    ("lockstep: 100 at a time, consumed", COUNT, functools.partial(lockstep, batch=100, is_stored=False)),
    ("lockstep: 100 at a time to 10 queues, consumed", COUNT, functools.partial(lockstep, batch=100, is_stored=False, queue_count=10)),
    ("lockstep: one at a time, consumed", 6000, functools.partial(lockstep, batch=1, is_stored=False)),
]


def instructions(posthornd: str, load: Load, count: int) -> int:
    """All that the node runs, from after the first login to its end."""
    with tempfile.TemporaryDirectory(prefix="posthorn-instructions-") as directory:
        port, plain = free_port(), os.path.join(directory, "posthornd")
        subprocess.run(["strip", "-g", "-o", plain, posthornd], check=True)  # valgrind does not read all debug information
        command = ["valgrind", "--tool=callgrind", "--callgrind-out-file=/dev/null", "--instr-atstart=no", plain,
                   "--amqp", f"127.0.0.1:{port}", "--http", f"127.0.0.1:{free_port()}", "--data-dir", os.path.join(directory, "data"),
                   "--store-map-size", "2GiB", "--log-level", "error"]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as node:
            try:
                wait_for(port)
                raw_load.amqp_raw.connection(port, timeout=raw_load.SILENCE_MAX).open()
                subprocess.run(["callgrind_control", "--instr=on", str(node.pid)], capture_output=True, check=True)
                load(port, count)
            finally:
                node.terminate()
            told = node.communicate()[1]
    found = re.search(r"Collected : (\d+)", told)
    if found is None:
        raise SystemExit(f"valgrind said nothing of instructions: {told[-500:]}")
    return int(found[1])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--old", required=True, metavar="PATH")
    parser.add_argument("--new", required=True, metavar="PATH")
    parser.add_argument("--bench", required=True, metavar="PATH", help="the program `posthorn`")
    parser.add_argument("--only", default="", metavar="TEXT", help="cases with this in their names")
    chosen = parser.parse_args()

    def free_running(options: list[str], port: int, count: int) -> None:
        Bench(chosen.bench).run(port, "--count", str(count), *options)

    # A case that waits for the clock or the disk says nothing here.
    cases = LOCKSTEP_CASES + [(name, COUNT, functools.partial(free_running, options)) for name, _, options in CASES
                              if "--rate" not in options and "one at a time" not in name]
    print("| case | old | new | new / old |\n| --- | --- | --- | --- |", flush=True)
    for name, total, load in cases:
        if chosen.only not in name:
            continue
        old, new = ((instructions(program, load, total) - instructions(program, load, total // 2)) / (total / 2)
                    for program in (chosen.old, chosen.new))
        print(f"| {name} | {old:,.0f} | {new:,.0f} | {new / old:.3f} |", flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
