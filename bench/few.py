#!/usr/bin/env python3
"""Measures what messages cost that come one at a time, beside what this disk takes by itself.

    bench/few.py --posthornd PATH --bench build/cli/posthorn [--peer PORT --peer-pid PID] [--rounds 3] [--only TEXT]

All figures are medians of rounds in which the two sides take turns. The stores lie in the temporary directory.
"""
import argparse
import statistics
from collections.abc import Callable

import launcher
from cases import options_of
from compare import Bench
from loads import bare_syncs

Figures = tuple[float, ...]


def medians(rounds: int, measure: Callable[[], Figures]) -> Figures:
    return tuple(statistics.median(each) for each in zip(*(measure() for _ in range(rounds))))


def ordinary_day(chosen: argparse.Namespace, load: Bench) -> str:
    def measure() -> Figures:
        with launcher.node(chosen.posthornd) as node:
            own = load.measure_day(node.port, node.process.pid, 10)
        return own + (load.measure_day(chosen.peer, chosen.peer_pid, 10) if chosen.peer else ())

    found = medians(chosen.rounds, measure)
    return "; the peer: ".join(f"{cost:.0f} µs for each message, p99 of confirms {p99 / 1000:.1f} ms"
                               for cost, p99 in zip(found[::2], found[1::2]))


def one_at_a_time(chosen: argparse.Namespace, load: Bench) -> str:
    with launcher.node(chosen.posthornd) as node:
        def measure() -> Figures:
            confirm = load.run(node.port, "--count", "3000", *options_of("one-at-a-time"))["confirm_us"]["p50"]
            sync = statistics.median(bare_syncs(3000))
            return confirm, sync, confirm - sync

        confirm, sync, more = medians(chosen.rounds * 3, measure)
    return f"a confirm after {confirm:.0f} µs; a sync alone {sync:.0f} µs; the difference {more:.0f} µs"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--posthornd", required=True, metavar="PATH")
    parser.add_argument("--bench", required=True, metavar="PATH", help="the program `posthorn`")
    parser.add_argument("--peer", type=int, metavar="PORT", help="another broker on this machine")
    parser.add_argument("--peer-pid", type=int, metavar="PID")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--only", default="", metavar="TEXT", help="cases with this in their names")
    chosen = parser.parse_args()
    if bool(chosen.peer) != bool(chosen.peer_pid):
        parser.error("--peer and --peer-pid go together")
    for case in (ordinary_day, one_at_a_time):
        name = case.__name__.replace("_", " ")
        if chosen.only in name:
            print(f"{name}: {case(chosen, Bench(chosen.bench))}", flush=True)


if __name__ == "__main__":
    main()
