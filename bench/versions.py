#!/usr/bin/env python3
"""Says whether one build of Posthorn takes more processor time for each message than another.

    bench/versions.py --old PATH --new PATH --bench build/cli/posthorn [--pairs 10] [--only TEXT] [--worse-max 3]

The two paths are programs `posthornd`. They take turns on one machine, each time with an empty store and the same messages;
what other programs do meanwhile hardly changes processor time, and what it does change meets both. The figure is the median
of the ratios of all pairs. Ends with 1 if a case is more than `--worse-max` percent worse.
"""
import argparse
import statistics
import sys

import launcher
from cases import options_of

# name, number of messages, options of `posthorn bench`
CASES: list[tuple[str, int, list[str]]] = [
    ("1 KiB, confirm window 1,000", 400_000, options_of("1k")),
    ("1 KiB, window 10,000", 400_000, options_of("1k-wide")),
    ("100 B, window 10,000", 1_500_000, options_of("100b-wide")),
    ("1 KiB, no consumer", 300_000, options_of("no-consumer")),
    ("1 KiB transient, auto-ack, no confirms", 1_000_000, options_of("transient")),
    ("one at a time (confirm window 1)", 3_000, options_of("one-at-a-time")),
    ("2,000/s, an acknowledgement for each", 6_000, options_of("latency")),
    ("100 queues, 10 producers, 10 consumers", 400_000, options_of("100-queues")),
    ("an ordinary day: 200 queues, 4,000/s", 40_000, options_of("slow-publishers")),
]


def cost(posthornd: str, posthorn: str, count: int, options: list[str]) -> float:
    """Returns the microseconds of CPU time per message."""
    with launcher.standalone(posthornd, posthorn) as broker:
        before = broker.cpu()
        launcher.run_load(posthorn, broker.node.port, "--count", count, *options)
        return (broker.cpu() - before) / count


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--old", required=True, metavar="PATH")
    parser.add_argument("--new", required=True, metavar="PATH")
    parser.add_argument("--bench", required=True, metavar="PATH", help="the program `posthorn`")
    parser.add_argument("--pairs", type=int, default=10)
    parser.add_argument("--only", default="", metavar="TEXT", help="cases with this in their names")
    parser.add_argument("--worse-max", type=float, default=3, metavar="PERCENT")
    chosen = parser.parse_args()
    too_much = 0
    print("| case | old | new | new / old |\n| --- | --- | --- | --- |", flush=True)
    for name, count, options in CASES:
        if chosen.only not in name:
            continue
        old, new = [], []
        for pair in range(chosen.pairs):
            turns = [(old, chosen.old), (new, chosen.new)]
            for costs, program in turns if pair % 2 == 0 else reversed(turns):
                costs.append(cost(program, chosen.bench, count, options))
        ratio = statistics.median(n / o for o, n in zip(old, new))
        too_much += ratio > 1 + chosen.worse_max / 100
        print(f"| {name} | {statistics.median(old):.2f} µs | {statistics.median(new):.2f} µs | {ratio:.3f} |", flush=True)
    return 1 if too_much else 0


if __name__ == "__main__":
    sys.exit(main())
