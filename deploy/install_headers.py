#!/usr/bin/env python3
"""Installs libposthorn's headers, in their folders, under PREFIX/INCLUDEDIR/posthorn, as Meson's install script.

usage: install_headers.py INCLUDEDIR ROOT FOLDER...

Each FOLDER below ROOT is copied under its own name: "actors" gives posthorn/actors/. Written as ROOT:FOLDER, it comes from
another root. Headers are found, not listed: what a floor declares is what its users may include.
"""
import os
import shutil
import sys

SUFFIXES = (".hpp", ".capnp.h", ".capnp")

# Headers that programs may include by the path that they had in a released version, and where they are now.
MOVED = {
    "actors/history.hpp": "broker/durable/history.hpp",
    "actors/queue.hpp": "broker/queues/queue.hpp",
    "actors/router.hpp": "broker/durable/router.hpp",
    "actors/supervision.hpp": "actors/supervisor_state.hpp",
    "actors/turn.hpp": "broker/durable/turn.hpp",
    "access/directory.hpp": "access/access_registry.hpp",
}


def main() -> int:
    includedir, root, *folders = sys.argv[1:]
    target = os.environ["MESON_INSTALL_DESTDIR_PREFIX"] + "/" + includedir + "/posthorn"
    count = 0
    for folder in folders:
        from_root, _, name = folder.rpartition(":")
        top = os.path.join(from_root or root, name)
        for directory, _, names in os.walk(top):
            for each in sorted(names):
                if each.endswith(SUFFIXES):
                    path = os.path.join(target, name, os.path.relpath(os.path.join(directory, each), top))
                    os.makedirs(os.path.dirname(path), exist_ok=True)
                    shutil.copy(os.path.join(directory, each), path)
                    os.chmod(path, 0o644)
                    count += 1
    for before, now in MOVED.items():
        path = os.path.join(target, before)
        with open(path, "w", encoding="utf-8") as header:
            header.write(f'// Its name is "{now}"; this one is kept for programs that know no other.\n'
                         f'#pragma once\n\n#include "{now}"\n')
        os.chmod(path, 0o644)
    if "MESON_INSTALL_QUIET" not in os.environ:
        print(f"Installed {count} headers to {target}")
    return 0 if count else 1


if __name__ == "__main__":
    sys.exit(main())
