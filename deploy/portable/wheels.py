"""Makes the wheel of the SDK, and the platform wheel with the programs.

Neither depends on the other, because pip would ask a registry for that name.
"""
import shutil
import subprocess
import sys
import tomllib
from pathlib import Path

from . import programs
from .build_host import GLIBC, MACHINE, TREE

SDK = TREE / "sdk/python"


def write_fields(file: Path, fields: dict[str, str]) -> None:
    file.write_text("".join(f"{name}: {value}\n" for name, value in fields.items()), "utf-8")


def pack_sdk(scratch: Path, output: Path) -> None:
    # setuptools writes beside the sources, so it gets a copy.
    shutil.copytree(SDK, scratch, ignore=shutil.ignore_patterns(".*", "build", "*.egg-info"))
    subprocess.run([sys.executable, "-m", "build", "--wheel", "--no-isolation", "--outdir", output], cwd=scratch, check=True)


def pack_server(server: Path, scratch: Path, output: Path) -> None:
    project = tomllib.loads((SDK / "pyproject.toml").read_text("utf-8"))["project"]
    shutil.copytree(server, scratch / "posthorn_server")
    shutil.copyfile(Path(__file__).with_name("posthorn_server.py"), scratch / "posthorn_server/__init__.py")
    records = scratch / f"posthorn_server-{project['version']}.dist-info"
    records.mkdir()
    write_fields(records / "METADATA", {
        "Metadata-Version": "2.1",
        "Name": "posthorn-server",
        "Version": project["version"],
        "Summary": "The native programs for posthorn-sdk",
        "License": "BSD-3-Clause, and those in posthorn_server/licenses/README.txt",
        "Requires-Python": project["requires-python"],
    })
    write_fields(records / "WHEEL", {
        "Wheel-Version": "1.0",
        "Generator": "posthorn",
        "Root-Is-Purelib": "false",
        "Tag": f"py3-none-manylinux_{GLIBC.replace('.', '_')}_{MACHINE}",
    })
    commands = "".join(f"{name} = posthorn_server:{name}\n" for name in programs.NAMES)
    (records / "entry_points.txt").write_text(f"[console_scripts]\n{commands}", "utf-8")
    subprocess.run([sys.executable, "-m", "wheel", "pack", "--dest-dir", output, scratch], check=True)
