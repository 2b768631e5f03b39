#!/usr/bin/env python3
"""Installs libposthorn's headers and schemas, and forwarding headers for the paths that released versions had.

usage: install_headers.py INCLUDEDIR ROOT FOLDER...            as Meson's install script, into PREFIX/INCLUDEDIR/posthorn
       install_headers.py --subproject OUTPUT ROOT FOLDER...   for a project that includes Posthorn's headers from ROOT

Each FOLDER below ROOT is copied under its own name: "actors" gives posthorn/actors/. Written as ROOT:FOLDER, it comes from
another root, and it may be a single file.

An installed path must stay in all later releases. So only these files are installed: the API in posthorn/, CAF, the paths in
ROOT/deploy/released_headers.txt, and the files that any of them includes or imports.

ROOT/deploy/moved_headers.txt lists the moves, as `OLD NEW` on each line. OLD has several lines if it stands for several
headers, and NEW may be the OLD of another line. A schema cannot forward, so it is copied to its old path.

With --subproject, OUTPUT gets the forwarding headers, and links to the schemas under their old and their current paths.
"""
import os
import re
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

SUFFIXES = (".hpp", ".capnp.h", ".capnp")
MOVES = "deploy/moved_headers.txt"
RELEASED = "deploy/released_headers.txt"
PUBLIC = ("posthorn/", "caf/")
REFERENCE = re.compile(r'(?:^\s*#\s*include|\bimport)\s*["<]/?([^">\n]+)[">]', re.MULTILINE)


def read_moves(root: Path) -> dict[str, list[str]]:
    moves: dict[str, list[str]] = {}
    for line in (root / MOVES).read_text(encoding="utf-8").splitlines():
        if line.strip() and not line.startswith("#"):
            old, new = line.split()
            if (root / old).exists():
                sys.exit(f"{MOVES}: {old} is in the tree, so it cannot forward to {new}: remove the line")
            moves.setdefault(old, []).append(new)
    return moves


def current_paths(root: Path, moves: dict[str, list[str]], path: str, via: tuple[str, ...] = ()) -> list[str]:
    """Follows the moves of `path` to files that are in the tree."""
    if (root / path).is_file():
        return [path]
    if path in via or path not in moves:
        sys.exit(f"{MOVES}: {' -> '.join((*via, path))} does not lead to a file: add a line with its new path")
    return list(dict.fromkeys(found for new in moves[path] for found in current_paths(root, moves, new, (*via, path))))


def write_forwarding_header(path: Path, targets: list[str]) -> None:
    text = "// An earlier release had this header. It includes the headers that replace it.\n#pragma once\n\n"
    text += "".join(f'#include "{target}"\n' for target in targets)
    # A new time stamp would make the project compile again.
    if not path.is_file() or path.read_text(encoding="utf-8") != text:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")
        path.chmod(0o644)


def write_forwarding_headers(root: Path, output: Path) -> dict[str, Path]:
    """Returns the schemas that have moved, by their old paths."""
    moves, schemas = read_moves(root), {}
    for old in moves:
        targets = current_paths(root, moves, old)
        if old.endswith(".capnp"):
            schemas[old] = root / targets[0]
            write_forwarding_header(output / f"{old}.h", [f"{targets[0]}.h"])
        else:
            write_forwarding_header(output / old, targets)
    return schemas


def files_in(root: Path, folders: list[str]) -> Iterator[tuple[str, Path]]:
    """Yields each header and schema, with the path by which a program names it."""
    for folder in folders:
        other_root, _, name = folder.rpartition(":")
        top = Path(other_root) if other_root else root
        for path in [top / name, *sorted((top / name).rglob("*"))]:
            if path.name.endswith(SUFFIXES) and path.is_file():
                yield str(path.relative_to(top)), path


def needed(root: Path, files: dict[str, Path]) -> dict[str, Path]:
    """Returns the public and the released files, with all that they include or import."""
    waiting = [name for name in files if name.startswith(PUBLIC)] + (root / RELEASED).read_text(encoding="utf-8").split()
    # The suffix gives the generated header of a moved schema.
    waiting += [new + suffix for targets in read_moves(root).values() for new in targets for suffix in ("", ".h")]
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
    files = needed(root, dict(files_in(root, folders)))
    if not files:
        sys.exit(f"no headers in {root}")
    schemas = write_forwarding_headers(root, target)
    # A build directory that is older than a move still has the header that was generated at the old path.
    files = {name: source for name, source in files.items() if name.removesuffix(".h") not in schemas} | schemas
    for name, source in files.items():
        (target / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source, target / name)
        (target / name).chmod(0o644)
    if "MESON_INSTALL_QUIET" not in os.environ:
        print(f"Installed {len(files)} headers to {target}")
    return 0


def prepare_subproject(output: Path, root: Path, folders: list[str]) -> int:
    schemas = {name: source for name, source in files_in(root, folders) if name.endswith(".capnp")}
    for name, source in (schemas | write_forwarding_headers(root, output)).items():
        (output / name).parent.mkdir(parents=True, exist_ok=True)
        (output / name).unlink(missing_ok=True)
        (output / name).symlink_to(source.resolve())
    return 0


def main() -> int:
    if sys.argv[1] == "--subproject":
        output, root, *folders = sys.argv[2:]
        return prepare_subproject(Path(output), Path(root), folders)
    includedir, root, *folders = sys.argv[1:]
    return install(Path(os.environ["MESON_INSTALL_DESTDIR_PREFIX"] + "/" + includedir + "/posthorn"), Path(root), folders)


if __name__ == "__main__":
    sys.exit(main())
