"""Makes the npm package of the SDK, and the platform package in which sdk/typescript/src/binaries.ts finds the programs.

Neither depends on the other, because npm would ask a registry for that name.
"""
import json
import shutil
from pathlib import Path

from .archives import write_tar
from .build_host import GLIBC, NPM_CPU
from .typescript import SDK, compile_sdk

PLATFORM_PACKAGE = f"@posthorn/linux-{NPM_CPU}"


def pack(folder: Path, manifest: dict[str, object], output: Path) -> None:
    (folder / "package.json").write_text(json.dumps(manifest, indent=2) + "\n", "utf-8")
    name = str(manifest["name"]).removeprefix("@").replace("/", "-")
    write_tar(folder, "package", output / f"{name}-{manifest['version']}.tgz")


def pack_sdk(scratch: Path, output: Path) -> None:
    folder = scratch / "package"
    shutil.copytree(compile_sdk(scratch), folder / "dist")
    for name in ("LICENSE", "README.md"):
        shutil.copy(SDK / name, folder)
    manifest = json.loads((SDK / "package.json").read_bytes())
    del manifest["scripts"], manifest["devDependencies"]
    (folder / manifest["bin"]["posthorn"]).chmod(0o755)
    pack(folder, manifest, output)


def pack_server(server: Path, scratch: Path, output: Path) -> None:
    shutil.copytree(server, scratch)
    pack(scratch, {
        "name": PLATFORM_PACKAGE,
        "version": json.loads((SDK / "package.json").read_bytes())["version"],
        "description": f"The native programs of the package posthorn, for glibc {GLIBC} or newer",
        "license": "SEE LICENSE IN licenses/README.txt",
        "os": ["linux"],
        "cpu": [NPM_CPU],
        "libc": ["glibc"],
        # Yarn would otherwise keep the programs in a zip file.
        "preferUnplugged": True,
    }, output)
