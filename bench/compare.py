#!/usr/bin/env python3
"""Measures Posthorn, a peer and this machine's ceiling with the same load, in turn, prints a table, and writes it
into a page, with the machine, the versions and the command, if --document is given.

    bench/compare.py --posthornd PATH --bench PATH [--limit PATH] [--peer PORT [--peer-pid PID]] [--rounds 3] [--seconds 4]
    bench/compare.py --posthornd PATH --amqpload PATH ...

Posthorn and the ceiling are started on empty directories for every run; the peer has to run already. `--bench` takes the
program `posthorn` as load generator, and measures memory and declarations, too; the memory of the peer only if its process
is named and on this machine. `--amqpload` takes another load generator, which is not part of this repository: any program
with the options and the result line below serves. Neither is the ceiling: any AMQP broker with its port and directory as
arguments.
"""
import argparse
import pathlib
import re
import shlex
import statistics
import subprocess
import sys

import launcher
from cases import options_of
from document import machine, put_between, read_page
from launcher import cpu_seconds as processor_time, version_of
from launcher import free_port, wait_for  # pylint: disable=unused-import  # instructions.py imports these from here.

CASES = [
    ("1 KiB, confirm window 1,000", options_of("1k"), "cons"),
    ("1 KiB, window 10,000", options_of("1k-wide"), "cons"),
    ("100 B, window 10,000", options_of("100b-wide"), "cons"),
    ("1 KiB, no consumer", options_of("no-consumer"), "conf"),
    ("1 KiB transient, auto-ack, no confirms", options_of("transient"), "cons"),
    ("1 KiB, no consumer, one at a time (confirm window 1)", options_of("one-at-a-time"), "conf"),
    ("latency at 2,000/s, ack each", options_of("latency"), "latency"),
]
# With `posthorn bench` only: 200 publishers, consumers and queues, 4,000 messages a second together.
ORDINARY_DAY = ("an ordinary day: processor time for each message, p99 of confirms", options_of("slow-publishers"))
# With `posthorn bench` only. What is measured takes a broker of its own, without what a load left behind.
MORE_CASES = [
    ("resident, empty node", "resident"),
    ("per idle connection with a channel", "connection"),
    ("per idle durable queue", "queue"),
    ("declare durable queue, one by one", "one_by_one"),
    ("declare durable queue, pipelined", "pipelined"),
]
# The names that --amqpload has for the options of `posthorn bench`.
AMQPLOAD_OPTIONS = {"--consumers": "-c", "--auto-ack": "--autoack", "--ack-every": "--ackevery"}
RESULT = re.compile(r"pub/s=(\d+) conf/s=(\d+) cons/s=(\d+) \| latency us (?:p50=(\d+) p99=(\d+))?")


class Amqpload:
    def __init__(self, program):
        self.program = program

    def measure(self, port, options, seconds):
        options = [AMQPLOAD_OPTIONS.get(each, each) for each in options]
        out = subprocess.run([self.program, "--port", str(port), "--seconds", str(seconds), *options],
                             capture_output=True, text=True, timeout=120, check=False)
        found = RESULT.search(out.stdout)
        if not found:
            raise SystemExit(f"no result from the load generator: {out.stdout}{out.stderr}")
        pub, conf, cons, p50, p99 = found.groups()
        return {"pub": int(pub), "conf": int(conf), "cons": int(cons), "p50": int(p50 or 0), "p99": int(p99 or 0)}


class Bench:
    """`posthorn bench`."""

    def __init__(self, program):
        self.program = program

    def run(self, port, *options):
        return launcher.run_load(self.program, port, *options)

    def measure(self, port, options, seconds):
        found = self.run(port, "--seconds", str(seconds), *options)
        rates, latency = found["per_second"], found["latency_us"]
        return {"pub": rates["published"], "conf": rates["confirmed"], "cons": rates["consumed"],
                "p50": latency["p50"], "p99": latency["p99"]}

    def measure_day(self, port, pid, seconds):
        """Gives microseconds of processor time for each message, and of the slowest confirms. The broker's process is known."""
        before = processor_time(pid)
        found = self.run(port, "--seconds", str(seconds), *ORDINARY_DAY[1])
        return (processor_time(pid) - before) / found["total"]["consumed"] * 1e6, found["confirm_us"]["p99"]

    def measure_more(self, port, pid):
        """Measures the broker's memory, and what declarations take. Without a process id, the memory is not known."""
        memory = ["--broker-pid", str(pid)] if pid else []
        idle = self.run(port, "--producers", "0", "--consumers", "0", "--idle-connections", "900", "--idle-queues", "10000",
                        *memory)["idle"]
        declared = self.run(port, "declare", "--queues", "2000")
        out = {name: declared[name]["per_second"] for name in ("one_by_one", "pipelined")}
        if memory:
            held = idle["memory_bytes"]
            out |= {"resident": held["before"]["resident"], "connection": held["per_connection"]["resident"],
                    "queue": held["per_queue"]["resident"]}
        return out


class System:
    def __init__(self, name, launch=None, port=None, pid=None):
        self.name, self.launch, self.port, self.pid = name, launch, port, pid
        self.version = None

    def run(self, measure):
        """Gives what `measure(port, pid)` says of it."""
        if self.launch is None:
            self.version = self.version or version_of(self.port)
            return measure(self.port, self.pid)
        with self.launch() as broker:
            self.version = self.version or version_of(broker.node.port)
            return measure(broker.node.port, broker.pids[0])


def more_cell(what, values):
    if not values:
        return "", None
    median = statistics.median(values)
    if what in ("one_by_one", "pipelined"):
        return f"{median:,.0f}/s", median
    return (f"{median / 1e6:.0f} MB" if what == "resident" else f"{median / 1e3:.1f} KB"), median


def compare_day(say, load, systems, seconds, rounds, has_peer):
    found = {s.name: [] for s in systems}
    for _ in range(rounds):
        for s in systems:
            if s.launch or s.pid:
                found[s.name].append(s.run(lambda port, pid: load.measure_day(port, pid, seconds)))
    medians = {name: [statistics.median(each) for each in zip(*values)] for name, values in found.items()}
    cells = [f"{m[0]:.0f} µs, {m[1] / 1000:.1f} ms" if m else "" for m in medians.values()]
    if has_peer:
        cells.append(f"{medians['peer'][0] / medians['Posthorn'][0]:.1f} ×" if medians["peer"] else "")
    say(f"| {ORDINARY_DAY[0]} | " + " | ".join(cells) + " |")


def compare_more(say, load, systems, columns, has_peer, rounds):
    """A ceiling has no connections and queues to speak of: its cells stay empty."""
    results = {s.name: [s.run(load.measure_more) for _ in range(rounds)] for s in systems}
    for name, what in MORE_CASES:
        found = {s.name: more_cell(what, [r[what] for r in results[s.name] if what in r]) for s in systems}
        cells = [found[s.name][0] for s in systems] + [""] * (columns - len(systems))
        if has_peer:
            ours, theirs = found["Posthorn"][1], found["peer"][1]
            is_rate = what in ("one_by_one", "pipelined")
            better = None if not ours or not theirs else ours / theirs if is_rate else theirs / ours
            cells.append("" if better is None else f"{better:.1f} ×")
        say(f"| {name} | " + " | ".join(cells) + " |")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--posthornd", required=True)
    generator = parser.add_mutually_exclusive_group(required=True)
    generator.add_argument("--bench", metavar="PATH", help="the program `posthorn`")
    generator.add_argument("--amqpload", metavar="PATH")
    parser.add_argument("--limit")
    parser.add_argument("--peer", type=int, metavar="PORT")
    parser.add_argument("--peer-pid", type=int, metavar="PID")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=4)
    parser.add_argument("--document", type=pathlib.Path, help="has the table between its markers")
    chosen = parser.parse_args()
    lines = []

    def say(line):
        print(line, flush=True)
        lines.append(line)

    load = Bench(chosen.bench) if chosen.bench else Amqpload(chosen.amqpload)
    systems = [System("Posthorn", lambda: launcher.standalone(chosen.posthornd, chosen.bench))]
    if chosen.peer:
        systems.append(System("peer", port=chosen.peer, pid=chosen.peer_pid))
    if chosen.limit:
        systems.append(System("ceiling", lambda: launcher.other_program(lambda port, d: [chosen.limit, port, d])))
        systems.append(System("ceiling, sparing", lambda: launcher.other_program(lambda port, d: [chosen.limit, port, d, "elide"])))
    say("| case | " + " | ".join(s.name for s in systems) + (" | ratio to peer |" if chosen.peer else " |"))
    say("| --- " * (len(systems) + 1 + bool(chosen.peer)) + "|")
    for name, options, what in CASES:
        results = {s.name: [] for s in systems}
        for _ in range(chosen.rounds):
            for s in systems:
                results[s.name].append(s.run(lambda port, _: load.measure(port, options, chosen.seconds)))
        cells = []
        for s in systems:
            if what == "latency":
                p50 = statistics.median(r["p50"] for r in results[s.name])
                p99 = statistics.median(r["p99"] for r in results[s.name])
                cells.append(f"{p50 / 1000:.2f} / {p99 / 1000:.2f} ms")
            else:
                cells.append(f"{statistics.median(r[what] for r in results[s.name]):,.0f}/s")
        if chosen.peer:
            key = "p50" if what == "latency" else what
            ours = statistics.median(r[key] for r in results["Posthorn"])
            theirs = statistics.median(r[key] for r in results["peer"])
            ratio = theirs / ours if what == "latency" else ours / theirs
            cells.append(f"{ratio:.1f} ×")
        say(f"| {name} | " + " | ".join(cells) + " |")
    if chosen.bench:
        compare_day(say, load, systems, chosen.seconds, chosen.rounds, bool(chosen.peer))
        compare_more(say, load, [s for s in systems if not s.name.startswith("ceiling")], len(systems), bool(chosen.peer), chosen.rounds)
    if chosen.document:
        # Programs by their names: where they stood on the machine tells nobody anything.
        words = [pathlib.Path(word).name if "/" in word else word for word in sys.argv]
        command = " ".join(shlex.quote(word) for word in words)
        who = ", ".join(f"{'the peer: ' if s.name == 'peer' else ''}{s.version}" for s in systems if not s.name.startswith("ceiling"))
        about = (f"{machine()}; {who}. Medians of {chosen.rounds} rounds of {chosen.seconds:g} seconds, in which the systems took "
                 f"turns.\n\n```sh\n{command}\n```")
        text = read_page(chosen.document)
        chosen.document.write_text(put_between(text, "comparison", "bench/compare.py", about + "\n\n" + "\n".join(lines)))


if __name__ == "__main__":
    main()
