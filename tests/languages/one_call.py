"""A client of tests/e2e/workers/cluster_entrances.py.

It connects, waits for a line, calls `add` once, and prints the count or "timeout".

usage: one_call.py ACTOR SECONDS
"""

import sys

import posthorn

with posthorn.Client() as client:
    input("ready\n")
    try:
        print(client.with_options(timeout=float(sys.argv[2])).call(sys.argv[1], "add", {})["count"])
    except posthorn.CallTimeoutError:
        print("timeout")
