"""Finds the files that a program depends on."""

import os
import site
import stat
import sys
import sysconfig
from collections.abc import Callable, Mapping, Sequence
from importlib.machinery import SourceFileLoader
from typing import Any


def version_of(path: str) -> str:
    """Returns a string that changes when the file does. For a folder, only its existence counts."""
    try:
        found = os.stat(path)
    except (OSError, ValueError):
        return "missing"
    return "folder" if stat.S_ISDIR(found.st_mode) else f"{found.st_ino} {found.st_size} {found.st_mtime_ns}"


def watch_imports(watch: Callable[[str], None]) -> None:
    """Calls `watch` before an import reads a file of the user, and for the places where a missing module could be."""
    folders = [sysconfig.get_path("stdlib"), site.getusersitepackages(), *site.getsitepackages()]
    libraries = tuple(os.path.join(folder, "") for folder in folders)
    stats_of_library = SourceFileLoader.path_stats

    def path_stats(self: SourceFileLoader, path: str) -> Mapping[str, Any]:
        if os.fspath(path).startswith(libraries):
            return stats_of_library(self, path)
        watch(path)
        # The bytecode cache overlooks an edit that keeps the size and the second. This error makes the loader skip it.
        raise OSError

    class LastFinder:
        def find_spec(self, name: str, path: Sequence[str] | None = None, target: object = None) -> None:
            last = name.rpartition(".")[2]
            for folder in sys.path if path is None else path:
                for candidate in (last, f"{last}.py", *(["__init__.py"] if path else [])):
                    watch(os.path.join(folder, candidate))

    SourceFileLoader.path_stats = path_stats  # type: ignore[method-assign]
    sys.meta_path.append(LastFinder())
