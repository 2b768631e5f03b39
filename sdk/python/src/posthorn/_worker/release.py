"""Names a release by a hash of the program."""

import ast
import hashlib
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

from .._codec import dump_json

_LOCK_FILES = ("uv.lock", "poetry.lock", "pdm.lock", "Pipfile.lock", "pylock.toml", "requirements.txt")
_LIBRARY_FOLDERS = ("site-packages", "dist-packages")


def release_of(manifest: object, modules: Iterable[str]) -> str:
    """Hashes a manifest, the modules, all that they import from their own source trees, and the nearest lock files.

    Imports are read from the source, so the hash does not depend on what has been loaded so far. Paths and dates are
    left out, so that all copies of a program have the same release.
    """
    roots = dict(found for name in modules for found in _locate(name))
    files = list(roots)
    locks = dict.fromkeys(lock for file in files for lock in _lock_files(file))
    digest = hashlib.sha256(dump_json(_without_defaults(manifest)))
    # The loop also visits the files that it adds.
    for file in files:
        source = file.read_bytes()
        digest.update(b"\0" + source)
        for imported in _imported_files(file, source, dict.fromkeys(roots.values())):
            if imported not in files:
                files.append(imported)
    for lock in locks:
        digest.update(b"\0" + lock.read_bytes())
    return digest.hexdigest()[:12]


def _without_defaults(part: object) -> object:
    """A schema's default may be computed, and so differ in each process."""
    if isinstance(part, dict):
        return {key: _without_defaults(value) for key, value in part.items() if key != "default"}
    return [_without_defaults(value) for value in part] if isinstance(part, list) else part


def _locate(name: str) -> Iterator[tuple[Path, Path]]:
    """Yields the module's file and its top-level package. For a module without a package, both are the file."""
    module = sys.modules.get(name)
    file = Path(getattr(module, "__file__", None) or "").resolve()
    if file.is_file():
        package = getattr(module, "__package__", None)
        top = file.parents[package.count(".")] if package else file
        # An installed tool that runs the program, such as a web server, is not part of it.
        if name != "__main__" or not (top.parent.name in _LIBRARY_FOLDERS or file.suffix != ".py"):
            yield file, top
    elif archive := next((parent for parent in file.parents if parent.is_file()), None):
        yield archive, archive


def _imported_files(file: Path, source: bytes, tops: Iterable[Path]) -> Iterator[Path]:
    for level, names in _imports_in(source):
        if level:
            folders = list(file.parents[level - 1 : level])
        else:
            folders = [top.parent for top in tops if top.name == names[0] or top.parent.name not in _LIBRARY_FOLDERS]
        for folder in folders:
            paths = [folder.joinpath(*names[:count]) for count in range(1, len(names) + 1)]
            packages = [path / "__init__.py" for path in ([folder, *paths] if level else paths)]
            yield from filter(Path.is_file, packages + [path.with_suffix(".py") for path in paths])


def _imports_in(source: bytes) -> Iterator[tuple[int, list[str]]]:
    try:
        tree = ast.parse(source)
    except (SyntaxError, ValueError):
        return
    for node in ast.walk(tree):
        if isinstance(node, ast.Import):
            yield from ((0, alias.name.split(".")) for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            module = node.module.split(".") if node.module else []
            yield from ((node.level, [*module, alias.name]) for alias in node.names)


def _lock_files(file: Path) -> list[Path]:
    found = ([folder / name for name in _LOCK_FILES if (folder / name).is_file()] for folder in file.parents)
    return next(filter(None, found), [])
