#!/usr/bin/env python3
"""Says what it costs a node, by processor time for each message, that somebody watches it.

    bench/watched.py --by polls --posthornd PATH --bench build/cli/posthorn
    bench/watched.py --by dashboard --shop build/tests/dashboard/dashboard_shop --bench build/cli/posthorn

One node runs all the time, under the same load. In turns, nobody looks at it, or a client asks once a second for everything that
monitoring asks for (`polls`; of long lists the first page), or the dashboard's first page is open (`dashboard`: a client takes its live
pictures, and draws nothing), or a live list of queues (`queues`). The figure is the median of the ratios of all pairs.
Ends with 1 from 2 % on, for the dashboard from 3 %.
The speed of a virtual machine drifts by more than that. A second, steadied figure divides each turn by what the load generator took for a
message in the same seconds.

Watching costs the same each second however many messages pass, so its share depends on `--rate`. That cost is told, too, as it is
measured before the load begins.
"""
import argparse
import concurrent.futures
import contextlib
import functools
import json
import select
import statistics
import subprocess
import sys
import threading
import time

from crowded_node import add_options, crowded
from launcher import cpu_seconds

import live  # the WebSocket of the end-to-end tests, which launcher.py puts on the import path

ASKED = ["overview", "nodes", "queues?page=1&page_size=100&sort=messages&sort_reverse=true", "exchanges", "connections?page=1",
         "channels?page=1", "consumers", "vhosts"]
PAGES = {"dashboard": [("health", {}), ("tree", {"path": "/", "cells": 60000}), ("failures", {})],
         "queues": [("health", {}), ("queues", {"count": 40, "sort": "-ready"})]}


def poll_everything(node, begun: threading.Event, enough: threading.Event) -> None:
    begun.set()
    due = time.monotonic() + 0.5
    while not enough.wait(due - time.monotonic()):
        due += 1
        for path in ASKED:
            node.get("/api/" + path)


def keep_page_open(wanted, node, begun: threading.Event, enough: threading.Event) -> None:
    page, seen = live.looking(node), set()
    for number, (what, more) in enumerate(wanted, 1):
        page.want(what, number, **more)
    while not enough.is_set():
        if not page.octets and not select.select([page.socket], [], [], 0.1)[0]:
            continue
        heard = page.hear()
        if heard is None or isinstance(heard, dict) and "error" in heard:
            raise RuntimeError(f"the node sends no pictures: {heard}")
        if isinstance(heard, dict) and "seq" in heard:
            page.say({"op": "got", "id": heard["id"], "seq": heard["seq"]})
            seen.add(heard["id"])
        if len(seen) == len(wanted):
            begun.set()
    page.socket.close()


@contextlib.contextmanager
def watching(node, watch):
    """A watcher that fails ends the benchmark: it would otherwise seem to cost nothing."""
    begun, enough = threading.Event(), threading.Event()
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        watcher = thread.submit(watch, node, begun, enough)
        try:
            if not begun.wait(30):
                raise RuntimeError("the watcher has not begun")
            yield
        finally:
            enough.set()
            watcher.result()


def published(node) -> int:
    return json.loads(node.get("/api/overview"))["message_stats"]["publish"]


def turn(node, watch, seconds: int, load=None) -> list[float]:
    """Returns the node's processor time, its messages, and the processor time of the load, each per second."""
    def counts():
        return cpu_seconds(node.pid), published(node), cpu_seconds(load.pid) if load else 0

    with watching(node, watch) if watch else contextlib.nullcontext():
        before = counts()
        time.sleep(seconds)
        return [(now - then) / seconds for now, then in zip(counts(), before)]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add_options(parser, queues=10_000, connections=1_000)
    parser.add_argument("--by", choices=("polls", *PAGES), default="polls")
    parser.add_argument("--pairs", type=int, default=10)
    parser.add_argument("--seconds", type=int, default=6, help="of each turn")
    parser.add_argument("--rate", type=int, default=4000, help="messages per second; 0: as many as go")
    parser.add_argument("--busy", type=int, default=1, help="queues of the load, each with a producer and a consumer")
    chosen = parser.parse_args()
    watch, percent_max = (poll_everything, 2) if chosen.by == "polls" else (functools.partial(keep_page_open, PAGES[chosen.by]), 3)
    # A watched turn holds one sweep over the largest group of the tree, which comes a second later for each 4,000 actors.
    sweep = chosen.actors // 4000 + 2 if chosen.shop and chosen.by == "dashboard" else 0
    seconds = {None: chosen.seconds, watch: max(chosen.seconds, sweep)}
    with crowded(chosen) as node:
        watched, alone = (turn(node, each, seconds[each])[0] for each in (watch, None))
        print(f"without load: {alone * 1000:.1f} ms of processor time each second, watched {watched * 1000:.1f} ms", flush=True)
        with subprocess.Popen([chosen.bench, "--json", "bench", f"--uri=amqp://127.0.0.1:{node.port}", "--size=100", "--seconds=3600",
                               f"--rate={chosen.rate}", *(f"--{each}={chosen.busy}" for each in ("queues", "producers", "consumers"))],
                              stdout=subprocess.DEVNULL) as load:
            try:
                turn(node, None, chosen.seconds)  # the load warms up
                more, steadied = [], []
                for pair in range(chosen.pairs):
                    turns = {each: turn(node, each, seconds[each], load) for each in ((None, watch) if pair % 2 == 0 else (watch, None))}
                    alone, watched = (turns[each][0] / turns[each][1] * 1e6 for each in (None, watch))
                    more.append((watched / alone - 1) * 100)
                    steadied.append((watched / alone * turns[None][2] / turns[None][1] / (turns[watch][2] / turns[watch][1]) - 1) * 100)
                    print(f"{turns[None][1]:,.0f} messages/s: {alone:.2f} µs, watched {watched:.2f} µs", flush=True)
            finally:
                load.kill()
    for name, ratios in ((f"watched by {chosen.by}", more), ("steadied", steadied)):
        print(f"{name}: {statistics.median(ratios):+.1f} % (pairs from {min(ratios):+.1f} to {max(ratios):+.1f})")
    return 1 if statistics.median(more) >= percent_max else 0


if __name__ == "__main__":
    sys.exit(main())
