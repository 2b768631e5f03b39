"""The command `check` runs the user's program up to the start of its worker."""

import argparse
import json
import os
import subprocess
import sys
from collections.abc import Sequence

from .checked_program import CHECK_VARIABLE, FAILED, PASSED

SUMMARY = "List the runs that a deploy of this code would stop. It is strict if the service is. No step runs."


def main(words: Sequence[str]) -> int:
    parser = argparse.ArgumentParser("python -m posthorn check", description=SUMMARY)
    parser.add_argument(
        "file", nargs="?", default="app.py", metavar="FILE", help="the program that calls serve() (app.py)"
    )
    parser.add_argument("-m", action="store_true", help="FILE is the name of a module")
    source = parser.add_mutually_exclusive_group()
    source.add_argument("--url", help="check the open runs of this node, not the program's")
    source.add_argument("--runs", metavar="EXPORT", help="check a file of `workflows export`, or - for stdin")
    given = parser.parse_args(words)
    if not given.m and not os.path.isfile(given.file):
        parser.error(f"there is no file '{given.file}': name your program")

    environment = {**os.environ, CHECK_VARIABLE: json.dumps({"file": given.runs, "url": given.url})}
    code = subprocess.call([sys.executable, "-m" if given.m else "--", given.file], env=environment)
    if code not in (PASSED, FAILED):
        how = "without a call of serve()" if code == 0 else "before the check was complete"
        print(f"'{given.file}' ended {how}", file=sys.stderr)
    return 0 if code == PASSED else 1
