#!/usr/bin/env python3
"""Prints `TEST TARGET` for each of Meson's tests in a suite that runs one of the programs, such as `mailbox` for mailbox_test.

usage: unit_programs.py BUILD_DIR SUITE [PROGRAM...]     without programs, all tests of the suite
"""
import json
import os
import pathlib
import sys


def main() -> int:
    build_dir, suite, *programs = sys.argv[1:]
    tests = json.loads(pathlib.Path(build_dir, "meson-info", "intro-tests.json").read_text(encoding="utf-8"))
    tests = [test for test in tests if f"posthorn:{suite}" in test["suite"]]
    for program in programs or [""]:
        found = [test for test in tests if not program or os.path.basename(test["cmd"][0]) == f"{program}_test"]
        if not found:
            print(f"the suite {suite} has no {program}_test: tests/checks/plan.py and tests/meson.build disagree", file=sys.stderr)
            return 1
        for test in found:
            print(test["name"], os.path.relpath(os.path.realpath(test["cmd"][0]), os.path.realpath(build_dir)))
    return 0


if __name__ == "__main__":
    sys.exit(main())
