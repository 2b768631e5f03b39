"""Compares the results of one run of bench/run.py with the speed targets, and with an older build."""
import dataclasses
import statistics

import results_page
from results_page import BASELINE, OLD, OWN, PEER, Results, Row

WORSE_MAX = 0.05


@dataclasses.dataclass(frozen=True)
class Target:
    """A bound for Posthorn's result divided by another. It is a minimum for rates, and a maximum for everything else."""
    case: str
    metric: str
    bound: float
    side: str = OWN
    other: tuple[str, str] | None = None  # the case and metric of the divisor, if they differ


TARGETS = [
    Target("turns", "rate", 0.4, other=("100b-stored", "rate")),
    Target("turns-replicated", "rate", 0.4, other=("turns", "rate")),
    Target("ask", "reply p50", 1.5, other=("one-at-a-time", "confirm p50")),
    Target("ask-replicated", "reply p50", 2.5, other=("replicated-one", "confirm p50")),
    Target("created", "rate", 1 / 3, other=("turns", "rate")),
    Target("1k", "rate", 20, PEER),
    Target("1k", "rate", 0.95, BASELINE),
    Target("no-consumer", "rate", 7, PEER),
    Target("no-consumer", "rate", 0.8, other=("disk-stream", "rate")),
    Target("200-clients", "cpu", 1 / 6, PEER),
    *(Target(case, "cpu", 0.5, OLD) for case in ("cpu-1000-queues", "cpu-10000-queues", "cpu-topic")),
    Target("replicated", "rate", 12, PEER),
    *(Target(case, f"{thread} share", 0.2) for case in ("replicated-links", "turns-replicated")
      for thread in ("cluster", "cluster-log", "follower cluster", "follower cluster-log")),
]


def median(results: Results, case: str, side: str, metric: str) -> float | None:
    values = results.values(case, side, metric)
    return statistics.median(values) if values else None


def verdict(results: Results, target: Target) -> list[str]:
    case, metric = target.other or (target.case, target.metric)
    is_share = target.metric.endswith("share")
    own, divisor = median(results, target.case, OWN, target.metric), 1 if is_share else median(results, case, target.side, metric)
    wanted = f"{'≥' if target.metric == 'rate' else '≤'} {target.bound:.3g}"
    if own is None or not divisor:
        return ["", wanted, "not measured"]
    ratio = own / divisor
    is_met = ratio >= target.bound if target.metric == "rate" else ratio <= target.bound
    return [f"{ratio:.3g} × {'node' if is_share else case if target.other else target.side}", wanted, "met" if is_met else "MISSED"]


def regressions(results: Results) -> list[str]:
    """Lists the results of the manual that are more than WORSE_MAX worse than those of the older build."""
    found = []
    for row in (row for rows in results_page.TABLES.values() for row in rows):
        for metric in row.metrics:
            own, old = (median(results, row.case, side, metric) for side in (OWN, OLD))
            if own and old and old > 0 and (worse := 1 - own / old if metric == "rate" else own / old - 1) > WORSE_MAX:
                found.append(f"{row.case}, {metric}: {results_page.formatted(metric, own)} is {worse:.0%} worse than "
                             f"{results_page.formatted(metric, old)}")
    return found


def report(results: Results) -> str:
    sides = (OWN, OLD, PEER)
    lines = [["Case", *(results.versions.get(side, side) for side in sides), "Ratio", "Target", ""], ["---"] * 7]
    for target in (each for each in TARGETS if each.case in results.samples):
        row = Row(f"{target.case}: {target.metric}", target.case, (target.metric,))
        lines.append([row.label, *(results_page.cell(results, row, side) for side in sides), *verdict(results, target)])
    parts = [results_page.markdown(lines)] if len(lines) > 2 else []
    if any(OLD in sides for sides in results.samples.values()):
        parts.append("\n".join(regressions(results)) or f"No result of the manual is more than {WORSE_MAX:.0%} worse than the old build's.")
    return "\n\n".join(parts)
