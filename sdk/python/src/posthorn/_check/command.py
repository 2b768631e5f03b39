"""The command `check` runs the user's program up to the start of its worker."""

import argparse
import json
import os
import subprocess
import sys
from collections.abc import Sequence

from .checked_program import CHECK_VARIABLE, FAILED, PASSED

SUMMARY = (
    "List the runs that a deploy of this code would stop, and the stored states that it would misread. "
    "No step and no handler runs."
)


def main(words: Sequence[str]) -> int:
    parser = argparse.ArgumentParser("python -m posthorn check", description=SUMMARY)
    parser.add_argument(
        "file", nargs="?", default="app.py", metavar="FILE", help="the program that calls serve() (app.py)"
    )
    parser.add_argument(
        "arguments", nargs="*", default=[], metavar="ARGUMENT", help="for the program. Its options must follow --"
    )
    parser.add_argument("-m", action="store_true", help="FILE is the name of a module")
    parser.add_argument("--url", help="check the open runs and the states of this node, not the program's")
    parser.add_argument("--runs", metavar="EXPORT", help="check a file of `workflows export`, or - for stdin")
    parser.add_argument("--states", metavar="EXPORT", help="check a file of `actors export`, or - for stdin")
    parser.add_argument("--no-states", action="store_true", help="check only the runs")
    end = words.index("--") if "--" in words else len(words)
    given = parser.parse_args(words[:end])
    if given.url is not None and (given.runs, given.states) != (None, None):
        parser.error("--url is not allowed with --runs or --states")
    if given.states is not None and (given.no_states or given.runs == given.states == "-"):
        parser.error("--states is not allowed with --no-states, and only one export can come from stdin")
    if not given.m and not os.path.isfile(given.file):
        parser.error(f"there is no file '{given.file}': name your program")

    request = {"file": given.runs, "states": given.states, "skipsStates": given.no_states, "url": given.url}
    environment = {**os.environ, CHECK_VARIABLE: json.dumps(request)}
    program = [given.file, *given.arguments, *words[end + 1 :]]
    code = subprocess.call([sys.executable, "-m" if given.m else "--", *program], env=environment)
    if code not in (PASSED, FAILED):
        how = "without a call of serve()" if code == 0 else "before the check was complete"
        print(f"'{given.file}' ended {how}", file=sys.stderr)
    return 0 if code == PASSED else 1
