#!/usr/bin/env python3
"""Makes the dashboard's files out of its sources, and C++ that brings them into the program.

    dashboard/bundle.py --folder DIR     the files alone, for `posthornd --dashboard-dir DIR`; again after each change with --watch

The libraries come from archives in subprojects/packagecache, which `./bootstrap.sh` puts there. Which ones, and with which
checksums, says package-lock.json.
"""

import argparse
import base64
import dataclasses
import gzip
import hashlib
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tarfile
import time
import urllib.request

SOURCE = pathlib.Path(__file__).resolve().parent
ARCHIVES = SOURCE.parent / "subprojects" / "packagecache"
TYPES = {
    ".css": "text/css; charset=utf-8",
    ".html": "text/html; charset=utf-8",
    ".js": "text/javascript; charset=utf-8",
    ".svg": "image/svg+xml",
    ".txt": "text/plain; charset=utf-8",
}


@dataclasses.dataclass(frozen=True)
class Library:
    """One library as the lock file names it."""

    name: str
    version: str
    integrity: str

    @property
    def archive(self) -> pathlib.Path:
        """Where its archive lies. `npm pack` gives it this name."""
        return ARCHIVES / f"{self.name.replace('@', '').replace('/', '-')}-{self.version}.tgz"

    def is_there(self) -> bool:
        """Whether its archive is there, and is the one that the lock file means."""
        if not self.archive.is_file():
            return False
        kind, _, digest = self.integrity.partition("-")
        found = hashlib.new(kind, self.archive.read_bytes()).digest()
        return base64.b64encode(found).decode() == digest


def libraries() -> list[Library]:
    """What the dashboard is made with, without the tools of who works on it."""
    packages = json.loads((SOURCE / "package-lock.json").read_text("utf-8"))["packages"]
    return [
        Library(path.removeprefix("node_modules/"), package["version"], package["integrity"])
        for path, package in packages.items()
        if path and not package.get("dev")
    ]


def fetch(registry: str, wanted: list[Library]) -> None:
    """Brings the missing archives from a registry of npm, and says which ones did not come."""
    size_max = 16 << 20
    for library in wanted:
        if library.is_there():
            continue
        address = f"{registry.rstrip('/')}/{library.name}/-/{library.name.rpartition('/')[2]}-{library.version}.tgz"
        try:
            with urllib.request.urlopen(address, timeout=30) as answer:
                library.archive.write_bytes(answer.read(size_max))
        except (OSError, ValueError) as failure:
            print(f"{library.name} did not come: {failure}", file=sys.stderr)
            continue
        if not library.is_there():
            library.archive.unlink()
            print(f"{library.name} came with another checksum than package-lock.json has", file=sys.stderr)


def unpack(target: pathlib.Path, wanted: list[Library]) -> None:
    """Unpacks the libraries as a node_modules folder."""
    for library in wanted:
        if not library.is_there():
            sys.exit(f"{library.archive} is missing, or is not what it should be. ./bootstrap.sh fetches it.")
        folder = target / library.name
        shutil.rmtree(folder, ignore_errors=True)
        with tarfile.open(library.archive) as archive:
            for member in archive.getmembers():
                inside = pathlib.PurePosixPath(*pathlib.PurePosixPath(member.name).parts[1:])
                if not member.isfile() or ".." in inside.parts:
                    continue
                content = archive.extractfile(member)
                assert content
                (folder / inside).parent.mkdir(parents=True, exist_ok=True)
                (folder / inside).write_bytes(content.read())


def licences(modules: pathlib.Path) -> str:
    """The licences of the libraries, which have to go with them."""
    return "\n".join(
        f"{library.name} {library.version}\n\n{(modules / library.name / 'LICENSE').read_text('utf-8')}"
        for library in libraries()
    )


def bundle(esbuild: str, modules: pathlib.Path, folder: pathlib.Path) -> None:
    """Makes all files anew in a folder, and `manifest.json` beside it, which says what the first page needs."""
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    report = folder.with_name("report.json")
    command = [
        esbuild,
        "app/start.tsx",
        f"--outdir={folder}",
        f"--metafile={report}",
        "--bundle",
        "--splitting",
        "--minify",
        "--format=esm",
        "--target=es2022,chrome100,firefox100,safari15.4",
        "--charset=utf8",
        "--legal-comments=none",
        "--entry-names=assets/[name]-[hash]",
        "--chunk-names=assets/[name]-[hash]",
        "--log-level=warning",
    ]
    subprocess.run(command, cwd=SOURCE, env={**os.environ, "NODE_PATH": str(modules)}, check=True)
    outputs = json.loads(report.read_text("utf-8"))["outputs"]
    made = {(SOURCE / name).resolve().relative_to(folder.resolve()).as_posix(): about for name, about in outputs.items()}
    start = next(name for name, about in made.items() if about.get("entryPoint") == "app/start.tsx")
    style = next(name for name in made if name.endswith(".css") and name.startswith("assets/start-"))
    # esbuild also writes a style sheet for each lazily loaded module. No page loads these, because the first has all their rules.
    for name, about in made.items():
        if name.endswith(".css") and name != style:
            assert about["inputs"].keys() <= made[style]["inputs"].keys()
            (folder / name).unlink()
    icon = (SOURCE / "icon.svg").read_bytes()
    icon_name = f"assets/icon-{hashlib.sha256(icon).hexdigest()[:8].upper()}.svg"
    (folder / icon_name).write_bytes(icon)
    (folder / "assets" / "licences.txt").write_text(licences(modules), "utf-8")
    page = (SOURCE / "index.html").read_text("utf-8")
    for name, real in (("app/start.js", start), ("app/start.css", style), ("icon.svg", icon_name)):
        assert f'"{name}"' in page
        page = page.replace(f'"{name}"', f'"/{real}"')
    (folder / "index.html").write_text(page, "utf-8")

    first = {"index.html", style, icon_name}
    waiting = [start]
    while waiting:
        name = waiting.pop()
        if name not in first:
            first.add(name)
            imports = made[name]["imports"]
            waiting += [
                (SOURCE / one["path"]).resolve().relative_to(folder.resolve()).as_posix()
                for one in imports
                if one["kind"] == "import-statement"
            ]
    sizes = {path.relative_to(folder).as_posix(): len(pack(path)) for path in files(folder)}
    manifest = {"first": sum(sizes[name] for name in first), "all": sum(sizes.values()), "files": sizes}
    folder.with_name("manifest.json").write_text(json.dumps(manifest, indent=2) + "\n", "utf-8")


def files(folder: pathlib.Path) -> list[pathlib.Path]:
    """All files below a folder, in the order of their paths."""
    return sorted(path for path in folder.rglob("*") if path.is_file())


def pack(path: pathlib.Path) -> bytes:
    """A file as gzip, the same for the same file."""
    return gzip.compress(path.read_bytes(), 9, mtime=0)


def write_source(folder: pathlib.Path, source: pathlib.Path) -> None:
    """Writes the C++ that holds all files of a folder."""
    packed = source.with_name("packed")
    shutil.rmtree(packed, ignore_errors=True)
    packed.mkdir()
    parts: list[str] = []
    rows: list[str] = []
    for index, path in enumerate(files(folder)):
        name = f"posthorn_dashboard_{index}"
        content = packed / f"{index}.gz"
        content.write_bytes(pack(path))
        inside = path.relative_to(folder)
        immutable = inside.parts[0] == "assets" and "-" in inside.stem
        parts.append(
            f'asm(".section .rodata\\n.globl {name}\\n.hidden {name}\\n{name}:\\n.incbin \\"{content.resolve()}\\"\\n.previous\\n");\n'
            f'extern "C" const unsigned char {name}[];\n'
        )
        rows.append(
            f'  {{"/{inside.as_posix()}", "{TYPES[path.suffix]}", {{{name}, {content.stat().st_size}}}, '
            f"{'true' if immutable else 'false'}}},\n"
        )
    source.write_text(
        "// Made by dashboard/bundle.py.\n"
        '#include "dashboard/assets.hpp"\n\n'
        f"{''.join(parts)}\n"
        "std::span<const posthorn::dashboard::asset> posthorn::dashboard::assets() {\n"
        f"  static const asset all[] = {{\n{''.join(rows)}  }};\n"
        "  return all;\n}\n",
        "utf-8",
    )


def check_budget(folder: pathlib.Path, first: int, everything: int) -> None:
    """Ends with an error if the files are larger than so many KiB."""
    manifest = json.loads(folder.with_name("manifest.json").read_text("utf-8"))
    for what, size, limit in (("the first page", manifest["first"], first), ("all of it", manifest["all"], everything)):
        print(f"{what}: {size / 1024:.1f} of {limit} KiB")
        if size > limit * 1024:
            sys.exit(f"{what} is larger than {limit} KiB")


def sources() -> list[pathlib.Path]:
    """The files that the result depends on."""
    found = [SOURCE / name for name in ("bundle.py", "index.html", "icon.svg", "package-lock.json", "tsconfig.json")]
    for folder in ("app", "live", "parts", "pages", "picture", "style"):
        found += [path for path in files(SOURCE / folder) if path.suffix in (".ts", ".tsx", ".css")]
    return found


def watch(esbuild: str, modules: pathlib.Path, folder: pathlib.Path) -> None:
    """Makes the files anew whenever a source has changed."""
    seen = 0.0
    while True:
        newest = max(path.stat().st_mtime for path in sources())
        if newest > seen:
            seen = newest
            try:
                bundle(esbuild, modules, folder)
                print(time.strftime("%H:%M:%S"), "made", folder, flush=True)
            except subprocess.CalledProcessError:
                pass  # esbuild has said why
        time.sleep(0.3)


def main() -> None:
    """Does what the arguments say."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--esbuild", default="esbuild", help="its path")
    parser.add_argument("--folder", type=pathlib.Path, help="where the files go; all else in it is deleted")
    parser.add_argument("--source", type=pathlib.Path, help="the C++ file to write")
    parser.add_argument("--depfile", type=pathlib.Path, help="what the C++ file depends on, for ninja")
    parser.add_argument("--watch", action="store_true", help="go on, and make them anew after each change")
    parser.add_argument("--within", type=int, nargs=2, metavar="KIB",
                        help="fail if the first page, or all, takes more than so much, compressed")
    parser.add_argument("--missing", action="store_true", help="print which libraries are missing, as `npm pack` takes them")
    parser.add_argument("--fetch", metavar="REGISTRY", help="bring the missing libraries from there, without npm")
    options = parser.parse_args()
    if options.fetch:
        fetch(options.fetch, libraries())
        return
    if options.missing:
        print(*(f"{library.name}@{library.version}" for library in libraries() if not library.is_there()))
        return
    if not options.folder:
        parser.error("--folder is missing")
    folder = options.folder.resolve()
    modules = folder.with_name("node_modules")
    unpack(modules, libraries())
    if options.watch:
        watch(options.esbuild, modules, folder)
    bundle(options.esbuild, modules, folder)
    if options.within:
        check_budget(folder, *options.within)
    if options.source:
        write_source(folder, options.source)
    if options.depfile:
        names = " ".join(str(path).replace(" ", "\\ ") for path in sources())
        options.depfile.write_text(f"{options.source}: {names}\n", "utf-8")


if __name__ == "__main__":
    main()
