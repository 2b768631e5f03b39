#!/usr/bin/env python3
"""Counts the instructions that one build of Posthorn runs for each message, beside those of another. Needs valgrind.

    bench/instructions.py --old PATH --new PATH --bench build/cli/posthorn [--only TEXT]

The two paths are programs `posthornd`. What the kernel does for them is not counted. The result depends on the sizes of
batches and on how many messages are acked before their commit, so compare several runs on an idle machine. A second run with half as
many messages subtracts the start and the login.
"""
import argparse
import os
import re
import subprocess
import sys
import tempfile

from compare import Bench, free_port, wait_for
from versions import CASES

COUNT = 100_000


def instructions(posthornd: str, load: Bench, count: int, options: list[str]) -> int:
    """All that the node runs, from its start to its end."""
    with tempfile.TemporaryDirectory(prefix="posthorn-instructions-") as directory:
        port, plain = free_port(), os.path.join(directory, "posthornd")
        subprocess.run(["strip", "-g", "-o", plain, posthornd], check=True)  # valgrind does not read all debug information
        command = ["valgrind", "--tool=callgrind", "--callgrind-out-file=/dev/null", plain, "--amqp", f"127.0.0.1:{port}", "--http",
                   f"127.0.0.1:{free_port()}", "--data-dir", os.path.join(directory, "data"), "--store-map-size", "2GiB",
                   "--log-level", "error"]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as node:
            try:
                wait_for(port)
                load.run(port, "--count", str(count), *options)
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
    load = Bench(chosen.bench)
    print("| case | old | new | new / old |\n| --- | --- | --- | --- |", flush=True)
    for name, _, options in CASES:
        # A case that waits for the clock or the disk says nothing here.
        if chosen.only not in name or "--rate" in options or "one at a time" in name:
            continue
        old, new = ((instructions(program, load, COUNT, options) - instructions(program, load, COUNT // 2, options)) / (COUNT / 2)
                    for program in (chosen.old, chosen.new))
        print(f"| {name} | {old:,.0f} | {new:,.0f} | {new / old:.3f} |", flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())
