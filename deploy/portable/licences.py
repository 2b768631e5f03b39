"""Collects the licences of all code in the programs and their libraries."""
import configparser
import re
import shutil
import tempfile
from pathlib import Path

from dashboard import bundle  # pylint: disable=no-name-in-module  # pylint finds the test named dashboard instead.

from .build_host import TREE, DebianPackage, installed_package

# The programs contain code from the headers or the static libraries of these packages.
COMPILED_IN = ("libboost1.*[0-9]-dev", "libc6-dev", "libcli11-dev", "libfmt-dev", "libgcc-[0-9]*-dev", "libspdlog-dev",
               "libtomlplusplus-dev", "libxxhash-dev")
COMMON_LICENCES = Path("/usr/share/common-licenses")
INTRODUCTION = """\
Posthorn's own licence is in posthorn.txt. The table lists all other code in this package.
Where a licence refers to /usr/share/common-licenses, read the file of that name in common-licenses/.

The shared libraries are unchanged copies of Debian's. Some are under the LGPL, and you may replace any of them.
On Debian, `apt-get source NAME=VERSION` fetches a source. Debian's snapshot archive keeps the older versions.

"""
Row = tuple[str, str, str]


def copy_from_debian(part: str, package: DebianPackage, folder: Path) -> Row:
    name = f"{package.source}.txt"
    shutil.copyfile(f"/usr/share/doc/{package.name}/copyright", folder / name)
    return part, name, f"Debian: {package.source}={package.source_version}"


def copy_from_subproject(wrap: Path, folder: Path) -> Row:
    settings = configparser.ConfigParser(interpolation=None)
    settings.read(wrap, "utf-8")
    source, name = settings["wrap-file"], f"{wrap.stem}.txt"
    shutil.copyfile(wrap.with_name(source["directory"]) / "LICENSE", folder / name)
    return source["directory"], name, source["source_url"]


def copy_from_dashboard(folder: Path) -> list[Row]:
    with tempfile.TemporaryDirectory() as modules:
        bundle.unpack(Path(modules), bundle.libraries())
        (folder / "dashboard.txt").write_text(bundle.licences(Path(modules)), "utf-8")
    return [(each.name, "dashboard.txt", f"npm: {each.name}@{each.version}") for each in bundle.libraries()]


def copy_common_licences(folder: Path) -> None:
    texts = "\n".join(file.read_text("utf-8", "replace") for file in folder.iterdir())
    # raft is under the LGPL 3, which builds on the GPL 3.
    named = {"GPL-3", "LGPL-3", *re.findall(r"common-licenses/([\w.-]*\w)", texts)}
    (folder / COMMON_LICENCES.name).mkdir()
    for file in COMMON_LICENCES.iterdir():
        if file.name in named:
            shutil.copyfile(file, folder / COMMON_LICENCES.name / file.name)


def collect(libraries: dict[str, DebianPackage], folder: Path) -> None:
    folder.mkdir()
    shutil.copyfile(TREE / "LICENSE", folder / "posthorn.txt")
    parts = libraries | {package.name: package for package in map(installed_package, COMPILED_IN)}
    rows = [("PART", "LICENCE", "SOURCE")]
    rows += [copy_from_debian(part, package, folder) for part, package in sorted(parts.items())]
    rows += [copy_from_subproject(wrap, folder) for wrap in sorted(TREE.glob("subprojects/*.wrap"))]
    rows += copy_from_dashboard(folder)
    copy_common_licences(folder)
    table = "".join(f"{part:28} {licence:20} {source}\n" for part, licence, source in rows)
    (folder / "README.txt").write_text(INTRODUCTION + table, "utf-8")
