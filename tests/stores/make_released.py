#!/usr/bin/env python3
"""Writes the samples that are made once for a release, with its programs. `stored` and `cluster_stored` in ../e2e open them.

usage: /usr/bin/python3 tests/stores/make_released.py BUILD_DIR

cluster_content.py and upgraded_content.py describe the samples. One that exists is kept.
"""
import os
import sys
import tarfile
import tempfile
from collections.abc import Callable
from types import SimpleNamespace
from typing import Any

import cluster_content
import upgraded_content
from cluster_harness import cluster
from harness import equal, node
from make import format_of, pack
from stored import RELEASED_FORMATS, STORES


def make_cluster(program: str, directory: str, target: str) -> None:
    group = cluster(SimpleNamespace(suite=SimpleNamespace(peer=None, posthornd=program), directory=directory, nodes=[]), start=False)
    # The members' logs keep these addresses, and the tests' nodes dial them. So no other test may listen there.
    addresses = [f"127.77.0.{number}:25672" for number in (1, 2, 3)]
    for each, address in zip(group, addresses):
        each.address, each.listen, each.listed = address, address, addresses
    try:
        group.start()
        cluster_content.fill(group, directory)
        for each in group:
            each.freeze()
    finally:
        group.stop()
    with tarfile.open(target, "w:gz", compresslevel=9) as out:
        for each in group:
            for name in sorted({"cluster", "data.mdb", "recent.log"} & set(os.listdir(each.data_dir))):
                out.add(os.path.join(each.data_dir, name), f"{each.name}/{name}")


def make_upgraded(program: str, directory: str, source: str, target: str, use: Callable[[Any], None]) -> None:
    running = node(program, directory)
    with tarfile.open(source) as packed:
        packed.extractall(running.data_dir)
    running.start()
    try:
        use(running)
    finally:
        equal(running.terminate()[0], 0, "an orderly stop")
    pack(running.data_dir, target)


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    build = os.path.abspath(sys.argv[1])
    program, formats = os.path.join(build, "node", "posthornd"), list(RELEASED_FORMATS.values())
    with tempfile.TemporaryDirectory(prefix="posthorn-store-") as directory:
        number = format_of(build, os.path.join(directory, "empty"))
        if number not in formats:
            sys.exit(f"format {number} is not released: add it to RELEASED_FORMATS first")
        previous = formats[formats.index(number) - 1]
        os.chdir(STORES)
        if not os.path.exists(target := f"cluster-{number}.tar.gz"):
            make_cluster(program, directory, target)
        for kind, source, use in (("upgraded", "format", upgraded_content.add_messages),
                                  ("upgraded_workers", "workers", upgraded_content.continue_service)):
            if os.path.exists(f"{source}-{previous}.tar.gz") and not os.path.exists(target := f"{kind}-{number}.tar.gz"):
                make_upgraded(program, os.path.join(directory, kind), f"{source}-{previous}.tar.gz", target, use)


if __name__ == "__main__":
    main()
