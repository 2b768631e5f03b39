#!/usr/bin/env python3
"""Measures what messages cost away from one busy queue: every row against its aim, and in turns with whoever else is named.

    bench/everywhere.py --posthornd PATH --bench build/cli/posthorn [--old PATH] [--peer PORT --peer-pids A] [--relay PATH]
    bench/everywhere.py --replicated --posthornd PATH --bench build/cli/posthorn [--peer PORT --peer-pids A,B,C]

With `--old`, another build of posthornd, it says which rows fell and by how much, and ends with 1 if one fell by more than
`--worse-max` percent. `--relay` is a program that takes `PORT DIRECTORY elide` and only passes messages on, as the ceiling of compare.py.
The peer runs already. It has a part in the rows that take it many minutes with `--patient`, and in the start with `--peer-restart`,
for which RabbitMQ needs more than 20,000 open files. The stores lie in the temporary directory, and need 10 GB.
"""
import argparse
import contextlib
import dataclasses
import functools
import statistics
import sys
from collections.abc import Callable, Iterator
from typing import Any

import launcher
import loads
from document import machine
from launcher import Broker, version_of
from loads import MIB

OWN, OLD, PEER, RELAY = "Posthorn", "old", "peer", "relay"


@dataclasses.dataclass(frozen=True)
class Row:
    name: str
    load: Callable[[Broker], Iterator[Any]]
    unit: str
    aim: float  # of a node alone; of MiB/s, the part of the relay's
    quick_peer_types: tuple[str, ...] = ("classic", "quorum")  # with other queues, the peer takes many minutes
    is_replicated_too: bool = True
    is_for_peer: bool = True
    rounds_max: int = 99


ROWS = [
    Row("1,000 queues", functools.partial(loads.spread, count=1000), "µs", 3, ("classic",)),
    Row("10,000 queues", functools.partial(loads.spread, count=10_000), "µs", 8, ("classic",)),
    Row("100,000 queues", functools.partial(loads.spread, count=100_000), "µs", 8, (), False),
    Row("1,000 connections, 5,000/s", loads.slow_connections, "µs", 8, is_replicated_too=False),
    Row("1,000 consumers of a queue", loads.many_consumers, "µs", 3),
    *(Row(f"bodies of {name}", functools.partial(loads.bodies, size=size), "MiB/s", 0.8)
      for name, size in (("64 KiB", 64 << 10), ("1 MiB", MIB), ("16 MiB", 16 * MIB))),
    Row("beside a backup: p99 above the disk's", loads.beside_a_backup, "ms", 10, is_for_peer=False),
    Row("ten consumers replay a stream", loads.replays, "/s", 1_500_000, rounds_max=1),
    Row("a replay from a cold disk", functools.partial(loads.replays, is_cold=True), "/s", 1_500_000, is_for_peer=False, rounds_max=1),
    Row("topic into 1,000 queues", loads.topic_fan_out, "µs", 0.5, ("classic",)),
]


@contextlib.contextmanager
def a_broker(chosen: argparse.Namespace, side: str) -> Iterator[Broker]:
    queue_type = "quorum" if chosen.replicated else "classic"
    if side == PEER:
        peer = launcher.peer(chosen.peer, chosen.peer_pids, chosen.bench)
        yield dataclasses.replace(peer, queue_type=queue_type, share=0.1, restart=chosen.peer_restart)
    elif side == RELAY:
        with launcher.other_program(lambda port, directory: [chosen.relay, port, directory, "elide"], chosen.bench) as broker:
            yield broker
    else:
        launch = launcher.replicated if chosen.replicated else launcher.standalone
        with launch(chosen.old if side == OLD else chosen.posthornd, chosen.bench) as broker:
            yield dataclasses.replace(broker, share=0.5 if chosen.replicated else 1)


@contextlib.contextmanager
def prepared(chosen: argparse.Namespace, load: Callable[[Broker], Iterator[Any]], sides: list[str]) -> Iterator[dict[str, Any]]:
    """Gives what measures a round, for each side."""
    with contextlib.ExitStack() as stack:
        yield {side: stack.enter_context(contextlib.contextmanager(load)(stack.enter_context(a_broker(chosen, side)))) for side in sides}


class Table:
    def __init__(self, chosen: argparse.Namespace) -> None:
        self.chosen, self.fallen = chosen, []
        self.own = [OWN] + ([OLD] if chosen.old else [])
        self.sides = self.own + ([PEER] if chosen.peer else []) + ([RELAY] if chosen.relay else [])
        heads = [version_of(chosen.peer) if side == PEER else side for side in self.sides] + ([] if chosen.replicated else ["aim"])
        print(f"{machine()}; medians of {chosen.rounds} rounds in turns.\n\n| case | {' | '.join(heads)} |\n{'| --- ' * (len(heads) + 1)}|", flush=True)

    def add(self, name: str, unit: str, found: dict[str, float], aim: float | None) -> None:
        def shown(value: float) -> str:
            return (f"{value:,.0f}" if value >= 100 else f"{value:.1f}" if value >= 10 else f"{value:.2f}") + ("" if unit == "/s" else " ") + unit

        sign = -1 if unit.endswith("/s") else 1
        cells = [shown(found[side]) if side in found else "" for side in self.sides]
        if not self.chosen.replicated:
            cells.append("" if aim is None else shown(aim) + ("" if sign * found[OWN] <= sign * aim else ": **missed**"))
        print(f"| {name} | {' | '.join(cells)} |", flush=True)
        if found.get(OLD, 0) > 0 and (worse := ((found[OWN] / found[OLD]) ** sign - 1) * 100) > 0:
            self.fallen.append((name, worse))

    def medians(self, rounds: int, measures: dict[str, Any], *arguments: object) -> dict[str, float]:
        found = [{side: measure(*arguments) for side, measure in measures.items()} for _ in range(rounds)]
        return {side: statistics.median(each[side] for each in found) for side in measures}

    def measure(self, row: Row) -> None:
        is_quick = ("quorum" if self.chosen.replicated else "classic") in row.quick_peer_types
        has_peer = PEER in self.sides and row.is_for_peer and (is_quick or self.chosen.patient)
        has_relay = RELAY in self.sides and row.unit == "MiB/s"
        with prepared(self.chosen, row.load, self.own + [PEER] * has_peer + [RELAY] * has_relay) as measures:
            found = self.medians(min(row.rounds_max, self.chosen.rounds), measures)
            self.add(row.name, row.unit, found, row.aim if row.unit != "MiB/s" else row.aim * found[RELAY] if has_relay else None)

    def measure_starts(self) -> None:
        with prepared(self.chosen, loads.starts, self.own + [PEER] * bool(self.chosen.peer_restart)) as measures:
            self.add("start with 30 million messages", "s", self.medians(self.chosen.rounds, measures, False), 2)
            measures.pop(PEER, None)
            self.add("the same from a cold disk", "s", self.medians(self.chosen.rounds, measures, True), 2)

    def measure_mix(self) -> None:
        """Each figure is from one round. The peer holds a rate if it delivers 97 % of it."""
        has_peer = PEER in self.sides and (not self.chosen.replicated or self.chosen.patient)
        with prepared(self.chosen, loads.mix, self.own + [PEER] * has_peer) as measures:
            if peer := measures.pop(PEER, None):
                rate = int(peer(0)["rate"])
                while (theirs := peer(rate := rate * 9 // 10))["rate"] < 0.97 * rate:
                    pass
                found = {side: measure(rate) for side, measure in measures.items()} | {PEER: theirs}
                for key, unit, part in (("cost", "µs", 10), ("p99", "ms", 5)):
                    self.add(f"a mix at {rate:,}/s: {key}", unit, {side: its[key] for side, its in found.items()}, theirs[key] / part)
            found = {side: measure(20_000) for side, measure in measures.items()}
            for key, unit, aim in (("rate", "/s", 0.97 * 20_000), ("cost", "µs", None), ("p99", "ms", None)):
                self.add(f"a mix at 20,000/s: {key}", unit, {side: its[key] for side, its in found.items()}, aim)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--posthornd", required=True, metavar="PATH")
    parser.add_argument("--bench", required=True, metavar="PATH", help="the program `posthorn`")
    parser.add_argument("--old", metavar="PATH")
    parser.add_argument("--relay", metavar="PATH")
    parser.add_argument("--peer", type=int, metavar="PORT")
    parser.add_argument("--peer-pids", type=lambda text: [int(each) for each in text.split(",")], metavar="PIDS")
    parser.add_argument("--peer-restart", metavar="COMMAND", help="stops the peer, begins to start it again, and ends")
    parser.add_argument("--patient", action="store_true", help="wait for the peer in all rows")
    parser.add_argument("--replicated", action="store_true", help="three nodes, and quorum queues")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--only", action="append", metavar="TEXT", help="rows with this in their names, or with ^ at their start; may be repeated")
    parser.add_argument("--worse-max", type=float, default=10, metavar="PERCENT", help="three rounds tell no less from chance (10)")
    chosen = parser.parse_args()
    if bool(chosen.peer) != bool(chosen.peer_pids):
        parser.error("--peer and --peer-pids go together")
    if chosen.peer_restart and not chosen.peer:
        parser.error("--peer-restart needs --peer")
    launcher.raise_file_limit()

    def is_chosen(name: str) -> bool:
        return any(text in f"^{name}" for text in chosen.only or [""])

    table = Table(chosen)
    for row in ROWS:
        if is_chosen(row.name) and (row.is_replicated_too or not chosen.replicated):
            table.measure(row)
    if is_chosen("a mix"):
        table.measure_mix()
    # This row comes last, since the peer has another process afterwards.
    if is_chosen("start with 30 million messages") and not chosen.replicated:
        table.measure_starts()
    for name, worse in table.fallen:
        print(f"fell by {worse:.0f} %: {name}")
    return 1 if any(worse > chosen.worse_max for _, worse in table.fallen) else 0


if __name__ == "__main__":
    sys.exit(main())
