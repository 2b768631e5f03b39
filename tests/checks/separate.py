#!/usr/bin/env python3
"""Helps the stage `separate`, which compiles each source on its own.

usage: separate.py targets BUILD_DIR            the object files of all our sources
       separate.py targets BUILD_DIR --changed  those of the sources that changed since the stage last passed
       separate.py --self-test

A changed header is compiled through the source of its name, or else through the nearest source that includes it.
"""
import json
import os
import pathlib
import sys
from collections.abc import Collection

from code_changes import SUFFIXES
from history import Repository, report
from records import Records
from tidy import readers


def objects_of(repository: Repository, build_dir: pathlib.Path) -> dict[str, str]:
    """Maps each of our sources to its object file. A source that is part of several targets is taken from the first."""
    ours = set(repository.files())
    found: dict[str, str] = {}
    for entry in json.loads((build_dir / "compile_commands.json").read_text(encoding="utf-8")):
        path = os.path.relpath(os.path.realpath(os.path.join(entry["directory"], entry["file"])), repository.root)
        if path in ours and path.endswith(".cpp"):
            found.setdefault(path, entry["output"])
    return found


def sources_for(changed: Collection[str], texts: dict[str, str], compiled: Collection[str]) -> set[str]:
    """Unlike other stages, this one counts every change of a file, because a change of its includes is the one that matters."""
    return set(readers([path for path in changed if path in texts], texts, compiled).values())


def self_test() -> int:
    texts = {"a.hpp": "", "a.cpp": '#include "a.hpp"', "b.hpp": "", "c.cpp": '#include "a.hpp"\n#include "b.hpp"'}

    def chosen(*changed: str) -> set[str]:
        return sources_for(changed, texts, {"a.cpp", "c.cpp"})

    return report([("a source", chosen("c.cpp"), {"c.cpp"}), ("a header", chosen("a.hpp"), {"a.cpp"}),
                   ("a header without a source", chosen("b.hpp"), {"c.cpp"}), ("a page and a removed file", chosen("a.md", "d.cpp"), set())])


def main(arguments: list[str]) -> int:
    if arguments == ["--self-test"]:
        return self_test()
    if len(arguments) < 2 or arguments[0] != "targets" or arguments[2:] not in ([], ["--changed"]):
        sys.exit(__doc__)
    repository = Repository()
    objects = objects_of(repository, pathlib.Path(arguments[1]))
    if not objects:
        sys.exit(f"{arguments[1]} compiles none of our sources on its own: is it a unity build?")
    sources = set(objects)
    if arguments[2:] and (last_pass := Records(repository).last_passes().get("separate")):
        texts = repository.read(None, [path for path in repository.files() if path.endswith(SUFFIXES)])
        sources = sources_for(repository.changed_paths(last_pass.commit), texts, objects)
    for source in sorted(sources):
        print(objects[source])
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
