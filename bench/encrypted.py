#!/usr/bin/env python3
"""Measures how much of the message rate encryption at rest costs.

    bench/encrypted.py --posthornd build/node/posthornd --bench build/cli/posthorn

Runs with and without a master key alternate, each on an empty store. The cost is the median over all pairs. A quick consumer
saves many writes; without one, every message is encrypted and written. Exits with 1 if a case costs more than `--cost-max`.
"""
import argparse
import contextlib
import secrets
import statistics
import sys
import tempfile

import cases
import launcher

from harness import poll  # type: ignore[import]  # launcher.py puts it on the import path.

NAMES = ("1k", "no-consumer", "replicated")


def measure(chosen: argparse.Namespace, name: str, options: list[str]) -> cases.Sample:
    with contextlib.ExitStack() as stack:
        if name == "replicated":
            broker = stack.enter_context(launcher.replicated(chosen.posthornd, chosen.bench, options))
            poll("the cluster encrypts", lambda: not options or broker.node.api("GET", "vhosts/%2F")["encrypted"])
        else:
            node = stack.enter_context(launcher.node(chosen.posthornd, *options))
            broker = launcher.Broker(node, [node.process.pid], chosen.bench)
        return cases.traffic(cases.Run(broker, cases.options_of(name), chosen.seconds, None))


def compare(chosen: argparse.Namespace, name: str, key_file: str) -> float:
    """Prints one row, and returns the cost in percent."""
    clear: list[cases.Sample] = []
    encrypted: list[cases.Sample] = []
    for pair in range(chosen.pairs):
        runs = [(clear, []), (encrypted, ["--store-key-file", key_file])]
        for samples, options in runs if pair % 2 == 0 else reversed(runs):
            samples.append(measure(chosen, name, options))
    costs = [100 * (1 - on["rate"] / off["rate"]) for off, on in zip(clear, encrypted)]
    cells = [f"{statistics.median(each['rate'] for each in samples):,.0f}/s, {statistics.median(each['cpu'] for each in samples):.1f} µs"
             for samples in (clear, encrypted)]
    print(f"| {name} | {' | '.join(cells)} | {statistics.median(costs):.0f} % | {min(costs):.0f} to {max(costs):.0f} % |", flush=True)
    return statistics.median(costs)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--posthornd", required=True, metavar="PATH")
    parser.add_argument("--bench", required=True, metavar="PATH", help="the program `posthorn`")
    parser.add_argument("--pairs", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=2, help="of each run")
    parser.add_argument("--only", action="append", choices=NAMES)
    parser.add_argument("--cost-max", type=float, default=25, metavar="PERCENT")
    chosen = parser.parse_args()
    if chosen.pairs < 1:
        parser.error("--pairs is 1 or more")
    print("| case, at 1 KiB | clear: rate, CPU time | encrypted | cost | all pairs |\n| --- | --- | --- | --- | --- |", flush=True)
    with tempfile.NamedTemporaryFile("w", encoding="ascii") as key:
        print(secrets.token_hex(32), file=key, flush=True)
        return int(max(compare(chosen, name, key.name) for name in chosen.only or NAMES) > chosen.cost_max)


if __name__ == "__main__":
    sys.exit(main())
