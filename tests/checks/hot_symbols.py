#!/usr/bin/env python3
"""Checks that posthornd of a quick build took no inline function from an unoptimized object if an optimized object has it, too.

usage: hot_symbols.py BUILD_DIR | --self-test

Copies are told apart by their size. The exit code is 77 if the node has no unoptimized objects, or no optimized ones.
"""
import collections
import json
import os
import pathlib
import subprocess
import sys
from collections.abc import Iterable

from history import report

SKIPPED = 77
NODE = "node/posthornd"
NOT_IN_THE_NODE = ("tests/", "examples/", "bench/", "cli/", "client/", "posthorn/", "node/faulty_node", "cluster/libcluster_simulator")
Sizes = dict[str, set[str]]


def weak_functions(build_dir: str, files: Iterable[str]) -> Sizes:
    listed = subprocess.run(["nm", "--defined-only", "--print-size", "--no-sort", *files], cwd=build_dir, capture_output=True, text=True,
                            check=True).stdout
    found: Sizes = collections.defaultdict(set)
    for words in map(str.split, listed.splitlines()):
        if len(words) == 4 and words[2] == "W":
            found[words[3]].add(words[1])
    return found


def unoptimized(linked: Sizes, hot: Sizes) -> list[str]:
    return sorted(name for name, sizes in linked.items() if name in hot and not sizes <= hot[name])


def main(build_dir: str) -> int:
    if build_dir == "--self-test":
        return report([("the wrong copy", unoptimized({"a": {"9"}, "b": {"2"}, "c": {"7"}}, {"a": {"1"}, "b": {"2", "3"}}), ["a"])])
    entries = json.loads(pathlib.Path(build_dir, "compile_commands.json").read_text(encoding="utf-8"))
    entries = [each for each in entries if each["output"].endswith(".o") and not each["output"].startswith(NOT_IN_THE_NODE)
               and os.path.exists(os.path.join(build_dir, each["output"]))]
    hot = [each["output"] for each in entries if " -O0 " not in each["command"]]
    if len(hot) in (0, len(entries)):
        return SKIPPED
    wrong = unoptimized(weak_functions(build_dir, [NODE]), weak_functions(build_dir, hot))
    if wrong:
        print(f"{NODE} has unoptimized copies of {len(wrong)} functions; see hot_libraries in management/meson.build:", *wrong[:10], sep="\n")
    return bool(wrong)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]) if len(sys.argv) == 2 else __doc__)
