"""The tests that a short run leaves to a long one. long_only.txt lists them."""
import pathlib

REASON = "long forms; ./bootstrap.sh test system runs them"
_LIST = pathlib.Path(__file__).with_name("long_only.txt").read_text(encoding="utf-8")
# Whole names, not prefixes: a new test must not match.
NAMES = frozenset(word for line in _LIST.splitlines() for word in line.partition("#")[0].split())
# A short run repeats only these tests of one node on several nodes.
SHORT_REPEATS = ("across:behaviours_publishing.", "across:deliveries.", "replicated:behaviours_consuming.")


def is_deferred(name: str) -> bool:
    mode, _, test = name.rpartition(":")
    return test in NAMES or (bool(mode) and not name.startswith(SHORT_REPEATS))
