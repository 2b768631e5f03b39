#!/usr/bin/env python3
"""Measures messages that go through a link, beside a node alone: 1 KiB, persistent, with confirms.

    bench/across.py --posthornd PATH --bench build/cli/posthorn [--rounds 3] [--seconds 10] [--only TEXT]

Clients are on one node of two, the front, and the queue is on the other, its home: a consumed message crosses the link twice.
All figures are medians of rounds in which the two sides take turns. The stores lie in the temporary directory.
"""
import argparse
import pathlib
import statistics
import sys
import tempfile

from compare import Bench, processor_time

sys.path.append(str(pathlib.Path(__file__).resolve().parent.parent / "tests" / "e2e"))
import harness  # noqa: E402
from pairs import pair  # noqa: E402

RATE_MIN, P99_MAX_MS = 150_000, 1.5
CASES = {
    "published and consumed, window 1,000": ["--confirm", "1000"],
    "published and consumed, window 10,000": ["--confirm", "10000", "--prefetch", "10000"],
    "published only, window 10,000": ["--confirm", "10000", "--consumers", "0"],
    "latency at 1,000/s": ["--rate", "1000", "--ack-every", "1"],
}


def measure(chosen, kind, options):
    with tempfile.TemporaryDirectory(prefix="posthorn-across-") as directory:
        node = kind(chosen.posthornd, directory)
        try:
            node.start()
            processes = {"front": node.front, "home": node.home} if kind is pair else {"node": node}
            before = {name: processor_time(each.process.pid) for name, each in processes.items()}
            found = Bench(chosen.bench).run(node.port, "--size", "1024", "--seconds", str(chosen.seconds), "--keep", *options)
            figures = {name: (processor_time(each.process.pid) - before[name]) / found["total"]["confirmed"] * 1e6
                       for name, each in processes.items()}
            node.check()
        finally:
            node.stop()
    if "--rate" in options:
        return figures | {"confirm": found["confirm_us"]["p99"] / 1000, "delivery": found["latency_us"]["p99"] / 1000}
    rates = found["per_second"]
    return figures | {"rate": rates["confirmed"] if "--consumers" in options else min(rates["confirmed"], rates["consumed"])}


def line_of(rounds):
    found = {name: statistics.median(each[name] for each in rounds) for name in rounds[0]}
    if "rate" in found:
        text, bar, is_met = f"{found['rate']:,.0f}/s", f"{RATE_MIN:,}/s", found["rate"] >= RATE_MIN
    else:
        text = f"p99 of confirms {found['confirm']:.2f} ms, of deliveries {found['delivery']:.2f} ms"
        bar, is_met = f"{P99_MAX_MS} ms", max(found["confirm"], found["delivery"]) < P99_MAX_MS
    costs = ", ".join(f"{name} {found[name]:.1f} µs" for name in ("node", "front", "home") if name in found)
    verdict = f" ({'meets' if is_met else 'MISSES'} the bar of {bar})" if "home" in found else ""
    return f"{text}{verdict}; processor time for each message: {costs}"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--posthornd", required=True, metavar="PATH")
    parser.add_argument("--bench", required=True, metavar="PATH", help="the program `posthorn`")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=int, default=10)
    parser.add_argument("--only", default="", metavar="TEXT", help="cases with this in their names")
    chosen = parser.parse_args()
    for name, options in CASES.items():
        if chosen.only in name:
            alone, across = zip(*([measure(chosen, kind, options) for kind in (harness.node, pair)] for _ in range(chosen.rounds)))
            print(f"{name}\n  alone   {line_of(alone)}\n  across  {line_of(across)}", flush=True)


if __name__ == "__main__":
    main()
