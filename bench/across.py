#!/usr/bin/env python3
"""Measures messages that go through a link, beside a node alone: 1 KiB, persistent, with confirms.

    bench/across.py --posthornd PATH --bench build/cli/posthorn [--rounds 3] [--seconds 10] [--only TEXT]

Clients are on one node of two, the front, and the queue is on the other, its home: a consumed message crosses the link twice.
All figures are medians of rounds in which the two sides take turns. The stores lie in the temporary directory.
"""
import argparse
import statistics

import launcher
from cases import options_of

RATE_MIN, P99_MAX_MS = 150_000, 1.5
CASES = {
    "published and consumed, window 1,000": options_of("link"),
    "published and consumed, window 10,000": options_of("link-wide"),
    "published only, window 10,000": options_of("link-no-consumer"),
    "latency at 1,000/s": options_of("link-latency"),
}


def measure(chosen, launch, options):
    with launch(chosen.posthornd, chosen.bench) as broker:
        pids = dict(zip(("front", "home") if launch is launcher.linked else ("node",), broker.pids))
        before = {name: launcher.cpu_seconds(pid) for name, pid in pids.items()}
        found = launcher.run_load(chosen.bench, broker.node.port, "--seconds", chosen.seconds, "--keep", *options)
        figures = {name: (launcher.cpu_seconds(pid) - before[name]) / found["total"]["confirmed"] * 1e6 for name, pid in pids.items()}
        broker.node.check()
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
            alone, across = zip(*([measure(chosen, launch, options) for launch in (launcher.standalone, launcher.linked)]
                                  for _ in range(chosen.rounds)))
            print(f"{name}\n  alone   {line_of(alone)}\n  across  {line_of(across)}", flush=True)


if __name__ == "__main__":
    main()
