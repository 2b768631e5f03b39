#!/usr/bin/env python3
"""Checks that an installed tree has every header and schema that a released version installed, and all that these include.

usage: released_headers.py INCLUDEDIR/posthorn | --self-test

released_headers.txt lists the paths of 5f52802, 113004a and 45b50b7f. To fix a missing one, add a line to deploy/moved_headers.txt.
"""
import re
import sys
import tempfile
from pathlib import Path

INCLUDE = re.compile(r'^#include "([^"]+)"', re.MULTILINE)


def missing(folder, paths):
    """Returns one line for each file that is not in `folder`, but is in `paths` or is included from there."""
    found, seen = [], set(paths)
    waiting = [(path, "a released version has it") for path in paths]
    while waiting:
        path, why = waiting.pop()
        if not (folder / path).is_file():
            found.append(f"{path} is not installed, and {why}")
        elif path.endswith((".hpp", ".h")):
            for name in INCLUDE.findall((folder / path).read_text(encoding="utf-8")):
                beside = Path(path).parent / name
                target = str(beside) if (folder / beside).is_file() else name
                if target not in seen:
                    seen.add(target)
                    waiting.append((target, f"{path} includes it"))
    return sorted(found)


def self_test():
    with tempfile.TemporaryDirectory() as scratch:
        folder = Path(scratch)
        for name, text in {"old.hpp": '#include "new.hpp"', "new.hpp": "", "dangling.hpp": '#include "lost.hpp"'}.items():
            (folder / name).write_text(text, encoding="utf-8")
        found = missing(folder, ["old.hpp", "dangling.hpp", "gone.capnp"])
    expected = ["gone.capnp is not installed, and a released version has it",
                "lost.hpp is not installed, and dangling.hpp includes it"]
    if found != expected:
        sys.exit(f"expected {expected}, found {found}")


def main():
    if sys.argv[1] == "--self-test":
        self_test()
    elif found := missing(Path(sys.argv[1]), Path(__file__).with_suffix(".txt").read_text(encoding="utf-8").split()):
        sys.exit("\n".join(found))


if __name__ == "__main__":
    main()
