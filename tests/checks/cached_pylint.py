#!/usr/bin/env python3
"""Runs pylint on those of the files that it has not found clean before.

A result depends on the file, on the modules of this tree that it imports directly or indirectly, and on pylint and its configuration.

usage: cached_pylint.py FILE...     from the root of the tree
"""
import hashlib
import pathlib
import re
import subprocess
import sys

from history import ROOT, Repository
from result_cache import ResultCache

IMPORT = re.compile(r"^[ \t]*(?:from[ \t]+\S+[ \t]+import[ \t]*\([^)]*|(?:from|import)[ \t].*)", re.MULTILINE)


def inputs_of(files: list[str]) -> dict[str, str]:
    """Any module of the tree counts as imported if an import statement has its name."""
    repository = Repository()
    texts = repository.read(None, sorted({*files, *(path for path in repository.files() if path.endswith(".py"))}))
    by_name: dict[str, set[str]] = {}
    for path in map(pathlib.PurePath, texts):
        by_name.setdefault(path.parent.name if path.stem == "__init__" else path.stem, set()).add(str(path))
    imports = {path: {module for name in re.findall(r"\w+", " ".join(IMPORT.findall(text))) for module in by_name.get(name, ())}
               for path, text in texts.items()}
    digests = {path: hashlib.sha256(text.encode()).hexdigest() for path, text in texts.items()}
    inputs = {}
    for file in files:
        reached, pending = {file}, [file]
        while pending:
            found = imports[pending.pop()] - reached
            reached |= found
            pending += found
        inputs[file] = " ".join([file, *(digests[path] for path in sorted(reached))])
    return inputs


def main() -> int:
    version = subprocess.run(["pylint", "--version"], stdout=subprocess.PIPE, text=True, check=True).stdout
    cache = ResultCache("pylint", version + (ROOT / ".pylintrc").read_text(encoding="utf-8"))
    pending = {file: inputs for file, inputs in inputs_of(sys.argv[1:]).items() if not cache.is_clean(inputs)}
    if not pending:
        return 0
    status = subprocess.run(["pylint", "--jobs=0", *pending], check=False).returncode
    if status == 0:
        for inputs in pending.values():
            cache.mark_clean(inputs)
    return 1 if status else 0


if __name__ == "__main__":
    sys.exit(main())
