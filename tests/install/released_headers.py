#!/usr/bin/env python3
"""Checks that an installed tree has every header and schema that a released version installed, and all that these include.

usage: released_headers.py INCLUDEDIR/posthorn | --self-test

deploy/released_headers.txt lists the paths of all releases. To fix a missing one, add a line to deploy/moved_headers.txt.
The self-test also checks that deploy/install_headers.py omits a new internal header.
"""
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

DEPLOY = Path(__file__).resolve().parents[2] / "deploy"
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


def test_installer() -> None:
    wanted = {"posthorn/api.hpp": '#include "base/direct.hpp"', "base/direct.hpp": "#include <base/indirect.hpp>",
              "base/indirect.hpp": "", "base/moved.hpp": "", "base/released.capnp": 'using B = import "beside.capnp";',
              "base/beside.capnp": ""}
    others = {"base/internal.hpp": '#include "base/direct.hpp"', "base/internal.capnp": "",
              "deploy/released_headers.txt": "base/old.hpp base/released.capnp", "deploy/moved_headers.txt": "base/old.hpp base/moved.hpp"}
    with tempfile.TemporaryDirectory() as root:
        for name, text in (wanted | others).items():
            Path(root, name).parent.mkdir(exist_ok=True)
            Path(root, name).write_text(text, encoding="utf-8")
        subprocess.run([DEPLOY / "install_headers.py", "include", root, "base", "posthorn"], check=True,
                       env={**os.environ, "MESON_INSTALL_DESTDIR_PREFIX": root, "MESON_INSTALL_QUIET": "1"})
        installed = {f"{path.parent.name}/{path.name}" for path in Path(root, "include/posthorn").glob("*/*")}
    if wrong := installed ^ {*wanted, "base/old.hpp"}:
        sys.exit(f"wrongly installed or omitted: {sorted(wrong)}")


def main():
    if sys.argv[1] == "--self-test":
        self_test()
        test_installer()
    elif found := missing(Path(sys.argv[1]), (DEPLOY / "released_headers.txt").read_text(encoding="utf-8").split()):
        sys.exit("\n".join(found))


if __name__ == "__main__":
    main()
