"""The tests that a short run leaves to a long one. long_only.txt lists them."""
import pathlib
from collections.abc import Collection

from runner.needs import bare

REASON = "long forms; ./bootstrap.sh test system runs them"
_LIST = pathlib.Path(__file__).with_name("long_only.txt").read_text(encoding="utf-8")
PREFIXES = tuple(word for line in _LIST.splitlines() for word in line.partition("#")[0].split())
REPEATED_CPU_MAX = 2.0  # A short run repeats a test of one node on several nodes only if it needs fewer CPU seconds.


def has_dashboard_changed(changed: Collection[str]) -> bool:
    return any(path.startswith("dashboard/") and not path.endswith(".md") for path in changed)


def is_deferred(name: str, cpu_alone: float, changed: Collection[str]) -> bool:
    """`cpu_alone` is the test's CPU time on one node. A listed test still runs if its own module is among the changed paths."""
    if name != bare(name):
        return cpu_alone >= REPEATED_CPU_MAX or bare(name).startswith(PREFIXES)
    if name.startswith("browser."):
        return name.startswith(PREFIXES) and not has_dashboard_changed(changed)
    module = f"/{name.partition('.')[0]}.py"
    return name.startswith(PREFIXES) and not any(path.startswith("tests/e2e/") and path.endswith(module) for path in changed)
