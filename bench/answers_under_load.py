#!/usr/bin/env python3
"""Measures the slowest answer to fifty clients that log in, declare and read metrics while a hundred publishers flood the node.

    bench/answers_under_load.py --posthornd PATH --bench PATH [--rounds 5] [--seconds 12]

The load is that of tests/e2e/resilience/pressure.py. The figure is the median of the rounds. Run it on an idle machine.
"""
import argparse
import statistics

import launcher

import pressure  # launcher.py puts it on the import path.

TARGET_SECONDS = 1.0


def slowest_answer(chosen: argparse.Namespace) -> float:
    with launcher.scenario(chosen.posthornd, chosen.bench) as t:
        took = float(pressure.press(t, chosen.seconds))
        print("\n".join(t.notes), flush=True)
        return took


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--posthornd", required=True, metavar="PATH")
    parser.add_argument("--bench", required=True, metavar="PATH", help="the program posthorn")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=12)
    chosen = parser.parse_args()
    median = statistics.median(slowest_answer(chosen) for _ in range(chosen.rounds))
    print(f"slowest answer: {median * 1000:.0f} ms; target {TARGET_SECONDS * 1000:.0f} ms{'' if median < TARGET_SECONDS else ', MISSED'}")


if __name__ == "__main__":
    main()
