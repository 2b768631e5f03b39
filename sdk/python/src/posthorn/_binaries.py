"""Finds the native programs, which this package does not contain."""

import os
import re
import sys
from importlib.util import find_spec
from pathlib import Path
from typing import Literal

# The commands of the SDKs are also called `posthorn`. They are scripts, or shims that start one.
_SDK_COMMAND = re.compile(rb"#!.*\b(python[\d.]*|pyenv|node)\b", re.DOTALL)


def find_binary(name: Literal["posthornd", "posthorn"]) -> str:
    """Returns the path of a program, by POSTHORND, from posthorn-server or from the PATH.

    Raises `FileNotFoundError` if there is none.
    """
    folders = [Path(folder) for folder in os.get_exec_path() if folder]
    if (wheel := find_spec("posthorn_server")) and wheel.origin:
        folders.insert(0, Path(wheel.origin).with_name("bin"))
    if given := os.environ.get("POSTHORND"):
        server = Path(given).absolute()
        if not _is_program(server):
            raise FileNotFoundError(f"POSTHORND is '{given}', which is not an executable file")
        if name == "posthornd":
            return str(server)
        # The second folder is that of a build directory.
        folders[:0] = [server.parent, server.parent.parent / "cli"]
    for path in (folder / name for folder in folders):
        if _is_program(path) and (name == "posthornd" or not _is_sdk_command(path)):
            return str(path.absolute())
    advice = (
        "install the file posthorn_server-*.whl, or set POSTHORND to the path of posthornd. "
        "If this system has no build,"
        if sys.platform == "linux"
        else "it runs only on Linux, so"
    )
    raise FileNotFoundError(
        f"cannot find the native program {name}: {advice} start a node in a container or on another host, "
        "and run your program with POSTHORN_URL=ws://HOST:5672. See Posthorn's docs/start/installing.md"
    )


def _is_program(path: Path) -> bool:
    return os.access(path, os.X_OK) and path.is_file()


def _is_sdk_command(path: Path) -> bool:
    with path.open("rb") as file:
        return _SDK_COMMAND.match(file.read(4096)) is not None
