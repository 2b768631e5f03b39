"""Describes the system that builds the packages. They run on its architecture, with its glibc or a newer one."""
import platform
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

TREE = Path(__file__).resolve().parents[2]
MACHINE = platform.machine()
NPM_CPU = {"x86_64": "x64", "aarch64": "arm64"}.get(MACHINE, MACHINE)
GLIBC = platform.libc_ver()[1]


class DebianPackage(NamedTuple):
    name: str
    source: str
    source_version: str


def installed_package(pattern: str) -> DebianPackage:
    fields = "${db:Status-Status} ${Package} ${source:Package} ${source:Version}\n"
    for line in subprocess.check_output(["dpkg-query", "--show", "--showformat", fields, pattern], text=True).splitlines():
        status, *package = line.split()
        if status == "installed":
            return DebianPackage(*package)
    sys.exit(f"the package {pattern} is not installed, so its licence is unknown")


def owner_of(file: Path) -> DebianPackage:
    # dpkg lists some files of /usr/lib as files of /lib.
    pattern = "*" + str(file.resolve()).removeprefix("/usr")
    return installed_package(subprocess.check_output(["dpkg-query", "--search", pattern], text=True).partition(": ")[0])
