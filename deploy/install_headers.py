#!/usr/bin/env python3
"""Installs libposthorn's headers and schemas, as Meson's install script.

usage: install_headers.py INCLUDEDIR ROOT FOLDER...

Each FOLDER below ROOT is copied into PREFIX/INCLUDEDIR/posthorn under its own name: "actors" gives posthorn/actors/. Written
as ROOT:FOLDER, it comes from another root.

Only these files are installed: the API in posthorn/, CAF, the schemas that a program may import, and the files that any of
them includes or imports.
"""
import os
import re
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

SUFFIXES = (".hpp", ".capnp.h", ".capnp")
# Each prefix of a schema also matches its generated header.
PUBLIC = ("posthorn/", "caf/", "mailbox/envelope.capnp", "durable/lease.capnp")
REFERENCE = re.compile(r'(?:^\s*#\s*include|\bimport)\s*["<]/?([^">\n]+)[">]', re.MULTILINE)


def files_in(root: Path, folders: list[str]) -> Iterator[tuple[str, Path]]:
    """Yields each header and schema, with the path by which a program names it."""
    for folder in folders:
        other_root, _, name = folder.rpartition(":")
        top = Path(other_root) if other_root else root
        for path in sorted((top / name).rglob("*")):
            if path.name.endswith(SUFFIXES) and path.is_file():
                yield str(path.relative_to(top)), path


def needed(files: dict[str, Path]) -> dict[str, Path]:
    """Returns the public files, with all that they include or import."""
    waiting = [name for name in files if name.startswith(PUBLIC)]
    found = {}
    while waiting:
        name = waiting.pop()
        if name in files and name not in found:
            found[name] = files[name]
            for other in REFERENCE.findall(files[name].read_text(encoding="utf-8")):
                beside = os.path.normpath(Path(name).parent / other)
                waiting.append(beside if beside in files else other)
    return found


def install(target: Path, root: Path, folders: list[str]) -> int:
    files = needed(dict(files_in(root, folders)))
    if not files:
        sys.exit(f"no headers in {root}")
    for name, source in files.items():
        (target / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, target / name)
        (target / name).chmod(0o644)
    if "MESON_INSTALL_QUIET" not in os.environ:
        print(f"Installed {len(files)} headers to {target}")
    return 0


def main() -> int:
    includedir, root, *folders = sys.argv[1:]
    return install(Path(os.environ["MESON_INSTALL_DESTDIR_PREFIX"] + "/" + includedir + "/posthorn"), Path(root), folders)


if __name__ == "__main__":
    sys.exit(main())
