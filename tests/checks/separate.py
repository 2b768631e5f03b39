#!/usr/bin/env python3
"""Helps the stage `separate`, which compiles each source on its own.

usage: separate.py targets BUILD_DIR            the object files of all our sources
       separate.py targets BUILD_DIR --changed  those of the sources that changed since the stage last passed
       separate.py --self-test

A changed header is compiled through the source of its name, or else through the nearest source that includes it.
A file has not changed if it was only moved, or names other files by their new paths.
"""
import json
import os
import pathlib
import re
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


def comparable(text: str, old_paths: dict[str, str]) -> tuple[list[str], list[str]]:
    """Returns the sorted includes and the other lines, with the former path of each moved file."""
    lines = re.sub(r"\w+/[\w/]+\.(?:hpp|cpp|capnp)", lambda found: old_paths.get(found[0], found[0]), text).splitlines()
    return sorted(line for line in lines if line.startswith("#include")), [line for line in lines if not line.startswith("#include")]


def changed_files(repository: Repository, base: str, texts: dict[str, str]) -> list[str]:
    origins = repository.origins(base)
    paths = [path for path in repository.changed_paths(base) if path in texts]
    before = repository.read(base, [origins[path] for path in paths if path in origins])
    return [path for path in paths if path not in origins or comparable(texts[path], origins) != comparable(before[origins[path]], {})]


def self_test() -> int:
    texts = {"a.hpp": "", "a.cpp": '#include "a.hpp"', "b.hpp": "", "c.cpp": '#include "a.hpp"\n#include "b.hpp"'}

    def chosen(*changed: str) -> set[str]:
        return sources_for(changed, texts, {"a.cpp", "c.cpp"})

    def is_same(text: str) -> bool:
        return comparable(text, {"z/a.hpp": "x/a.hpp"}) == comparable('#include "x/a.hpp"\n#include "y/b.hpp"', {})

    return report([("an include follows a move", is_same('#include "y/b.hpp"\n#include "z/a.hpp"'), True),
                   ("an include is removed", is_same('#include "z/a.hpp"'), False),
                   ("a source", chosen("c.cpp"), {"c.cpp"}), ("a header", chosen("a.hpp"), {"a.cpp"}),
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
        sources = sources_for(changed_files(repository, last_pass.commit, texts), texts, objects)
    for source in sorted(sources):
        print(objects[source])
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
