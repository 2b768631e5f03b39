"""The wall and CPU time of each job: the record of a run, and the committed table that the next runs plan with.

Both have lines of NAME, WALL and CPU (seconds), separated by tabs. A record adds the outcome.
"""
import collections
import pathlib
import statistics
from collections.abc import Collection, Iterable
from typing import NamedTuple

TABLE = pathlib.Path(__file__).with_name("times.tsv")
HEADER = "# Job, wall seconds, CPU seconds. Written by `tests/run.py --update-times FILE`.\n"


class timing(NamedTuple):
    wall: float
    cpu: float


def _rows(path: pathlib.Path) -> list[list[str]]:
    return [line.split("\t") for line in path.read_text(encoding="utf-8").splitlines() if line and not line.startswith("#")]


def read_table(path: pathlib.Path = TABLE) -> dict[str, timing]:
    return {name: timing(float(wall), float(cpu)) for name, wall, cpu in _rows(path)}


def record(path: pathlib.Path, name: str, took: timing, outcome: str) -> None:
    with path.open("a", encoding="utf-8") as out:
        out.write(f"{name}\t{took.wall:.2f}\t{took.cpu:.2f}\t{outcome}\n")


def update_table(records: Iterable[pathlib.Path], names: Collection[str], path: pathlib.Path = TABLE) -> dict[str, timing]:
    """Takes the medians of the jobs that passed, keeps the lines of other jobs, and drops those that are not in `names`."""
    seen = collections.defaultdict(list)
    for name, wall, cpu, outcome in (row for each in records for row in _rows(each)):
        if outcome == "pass":
            seen[name].append((float(wall), float(cpu)))
    table = read_table(path) | {name: timing(*map(statistics.median, zip(*runs))) for name, runs in seen.items()}
    table = {name: table[name] for name in sorted(table) if name in names}
    path.write_text(HEADER + "".join(f"{name}\t{wall:.2f}\t{cpu:.2f}\n" for name, (wall, cpu) in table.items()), encoding="utf-8")
    return table
