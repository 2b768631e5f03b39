#!/usr/bin/env python3
"""Measures time and memory of each list of the management API, on a node with 50,000 queues and 5,000 connections.

    bench/lists.py --posthornd PATH --bench build/cli/posthorn [--document PAGE]

The time is the median of some requests, until the last byte. The memory is how far the node's resident memory rose above what it had
before, by the kernel's high-water mark. Each list gets a node of its own, because it would otherwise live on the memory that the one
before has freed. Ends with 1 if a page of queues takes 50 ms or more.
"""
import argparse
import pathlib
import re
import statistics
import sys
import time

from crowded_node import add_options, crowded
from document import machine, put_between, read_page

# These take next to no memory, and share a node.
SMALL = ["/api/overview", "/api/nodes", "/api/vhosts", "/api/exchanges", "/metrics", "/api/queues?page=1",
         "/api/queues?page=1&sort=messages&sort_reverse=true&name=idle", "/api/queues?page=1&sort=type", "/api/queues?page=1&sort=policy",
         "/api/queues?page=1&sort=message_stats.publish_details.rate&name=[0-4]$&use_regex=true"]
LARGE = ["/api/queues?page=1&sort=state", "/api/queues?columns=name,messages", "/api/queues", "/api/bindings", "/api/connections?page=1",
         "/api/connections?page=1&sort=recv_oct", "/api/connections", "/api/channels?page=1", "/api/channels", "/api/consumers",
         "/api/definitions", "/metrics/detailed?family=queue_coarse_metrics", "/metrics/per-object"]


def megabytes(node, field: str) -> float:
    status = pathlib.Path(f"/proc/{node.pid}/status").read_text(encoding="utf-8")
    return int(re.findall(field + r":\s*(\d+)", status)[0]) * 1024 / 1e6


def measure(node, path: str, runs: int) -> tuple[float, str]:
    pathlib.Path(f"/proc/{node.pid}/clear_refs").write_text("5", encoding="ascii")  # the high-water mark begins anew
    before, times, size = megabytes(node, "VmRSS"), [], 0
    for _ in range(runs):
        since = time.perf_counter()
        size = len(node.get(path))
        times.append((time.perf_counter() - since) * 1000)
    took, more = statistics.median(times), max(0, megabytes(node, "VmHWM") - before)
    return took, f"| `{path.removeprefix('/api/')}` | {took:,.1f} ms | {more:,.1f} MB | {size / 1000:,.0f} kB |"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_options(parser, queues=50_000, connections=5_000)
    parser.add_argument("--runs", type=int, default=5)
    parser.add_argument("--document", type=pathlib.Path, metavar="PATH", help="write the table between the markers `lists` of this page")
    chosen = parser.parse_args()
    rows, slow, at_rest = [], [], 0.0
    for paths in [SMALL, *([each] for each in LARGE)]:
        with crowded(chosen) as node:
            at_rest = megabytes(node, "RssAnon")
            for path in paths:
                took, row = measure(node, path, chosen.runs)
                print(row, flush=True)
                rows.append(row)
                if path.startswith("/api/queues?page") and took >= 50:
                    slow.append(path)
    if chosen.document:
        head = (f"{machine()}: {chosen.queues:,} durable queues, and {chosen.connections:,} connections with a channel each. The node takes "
                f"{at_rest:,.0f} MB.\n\n| answer | time | more memory | size |\n| --- | --- | --- | --- |\n")
        text = read_page(chosen.document)
        chosen.document.write_text(put_between(text, "lists", "bench/lists.py", head + "\n".join(rows)), encoding="utf-8")
    for path in slow:
        print(f"50 ms or more: {path}")
    return 1 if slow else 0


if __name__ == "__main__":
    sys.exit(main())
