"""Copies the programs with their libraries, so that they run from any folder and need only glibc."""
import re
import shutil
import subprocess
import sys
from pathlib import Path

from .build_host import DebianPackage, owner_of

NAMES = ("posthorn", "posthornd")
LIBRARY_FOLDER = "lib/posthorn"


def libraries_of(program: Path) -> dict[str, Path]:
    """Returns the file that the loader chooses for each library, including the indirect ones."""
    listed = subprocess.check_output(["/usr/bin/ldd", program], text=True, env={"LC_ALL": "C"})
    if "not found" in listed:
        sys.exit(f"{program} needs a library that is missing:\n{listed}")
    return {name: Path(path).resolve() for name, path in re.findall(r"(?m)^\t(\S+) => (.+) \(0x\w+\)$", listed)}


def check_loading(program: Path, expected: dict[str, Path]) -> None:
    for name, path in libraries_of(program).items():
        if path != expected.get(name):
            sys.exit(f"{program} loads {path} instead of {expected.get(name)}")
    subprocess.run([program, "--version"], env={"LD_BIND_NOW": "1"}, stdout=subprocess.DEVNULL, check=True)


def copy_with_libraries(source: Path, target: Path) -> dict[str, DebianPackage]:
    """Returns the package of each copied library. It makes no symlinks, because npm and pip would lose them."""
    (target / "bin").mkdir(parents=True)
    (target / LIBRARY_FOLDER).mkdir(parents=True)
    needed = {name: path for program in NAMES for name, path in libraries_of(source / program).items()}
    owners = {name: owner for name, path in needed.items() if (owner := owner_of(path)).source != "glibc"}
    copies = {name: shutil.copyfile(needed[name], target / LIBRARY_FOLDER / name) for name in owners}
    for name in NAMES:
        program = target / "bin" / name
        # strip runs first, because it can corrupt a file that patchelf 0.14 has changed.
        subprocess.run(["strip", "-o", program, source / name], check=True)
        # Unlike a RUNPATH, an RPATH also applies to indirect libraries, so these stay unchanged. It overrides LD_LIBRARY_PATH.
        subprocess.run(["patchelf", "--force-rpath", "--set-rpath", f"$ORIGIN/../{LIBRARY_FOLDER}", program], check=True)
        check_loading(program, needed | copies)
    return owners
