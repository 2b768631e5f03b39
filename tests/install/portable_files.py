"""Checks the checksums, licences and manifests of the built packages. Each check must also find a planted fault.

usage: portable_files.py PACKAGES
"""
import fnmatch
import hashlib
import io
import json
import pathlib
import re
import sys
import tarfile
import zipfile

COMPILED_IN = ("actor-framework", "raft", "libboost1", "libcli11", "libtomlplusplus", "libxxhash", "preact", "@preact/signals")


def unpack(packages, pattern):
    """Returns the regular files of a package, by their paths below its top folder."""
    names = fnmatch.filter(packages, pattern)
    assert len(names) == 1, f"exactly one package must match {pattern}: {names}"
    packed = io.BytesIO(packages[names[0]])
    if pattern.endswith(".whl"):
        with zipfile.ZipFile(packed) as wheel:
            return {name.partition("/")[2]: wheel.read(name) for name in wheel.namelist()}
    with tarfile.open(fileobj=packed) as tar:
        return {each.name.partition("/")[2]: tar.extractfile(each).read() for each in tar if each.isfile()}


def wrong_checksums(files):
    actual = {f"{hashlib.sha256(content).hexdigest()}  {name}" for name, content in files.items() if name != "SHA256SUMS"}
    return actual ^ set(files["SHA256SUMS"].decode().splitlines())


def missing_licences(files):
    rows = [line.split() for line in files["licenses/README.txt"].decode().partition("SOURCE\n")[2].splitlines()]
    licensed = [part for part, licence, *_ in rows if files.get(f"licenses/{licence}")]
    parts = [*COMPILED_IN, *(name.rpartition("/")[2] for name in files if name.startswith("lib/"))]
    texts = b"\n".join(files[name] for name in fnmatch.filter(files, "licenses/*.txt")).decode(errors="replace")
    named = {"posthorn.txt", *re.findall(r"common-licenses/[\w.-]*\w", texts)}
    return ([part for part in parts if not any(each.startswith(part) for each in licensed)] +
            [name for name in named if not files.get(f"licenses/{name}")])


def install_hooks(files):
    return [*json.loads(files.get("package.json", "{}")).get("scripts", ()), *(name for name in files if name.endswith((".gyp", ".pth")))]


def dependencies_on_our_names(files: dict[str, bytes]) -> list[str]:
    manifest = json.loads(files.get("package.json", b"{}"))
    names = [name for field, value in manifest.items() if "dependencies" in field.lower() for name in value]
    names += re.findall(r"(?m)^Requires-Dist: (.*)", files.get("METADATA", b"").decode())
    return [name for name in names if "posthorn" in name.lower()]


def require_none(find, files, *faults):
    assert not find(files), f"{find.__name__}: {find(files)}"
    for fault in faults:
        assert find(files | fault), f"{find.__name__} does not find {fault}"


def main(folder):
    packages = {file.name: file.read_bytes() for file in pathlib.Path(folder).iterdir()}
    archive, compose, npm, npm_server, wheel, wheel_server = (unpack(packages, pattern) for pattern in (
        "*-linux-*.tar.gz", "*-compose.tar.gz", "posthorn-[0-9]*.tgz", "posthorn-linux-*.tgz", "posthorn_sdk-*.whl", "*-manylinux_2_*.whl"))

    def differences_from_archive(files):
        return [name for name in archive if name.startswith(("bin/", "lib/", "licenses/")) and files.get(name) != archive[name]]

    require_none(wrong_checksums, packages, {"unlisted.deb": b""}, {max(packages): b"changed"})
    require_none(missing_licences, archive, {"lib/libnew.so": b""}, {"licenses/raft.txt": b""}, {"licenses/common-licenses/LGPL-3": b""})
    for files in (npm_server, wheel_server):
        require_none(differences_from_archive, files, {"bin/posthornd": b""})
    for files in (npm, npm_server, wheel, wheel_server):
        require_none(dependencies_on_our_names, files, {"METADATA": b"Requires-Dist: posthorn-sdk"},
                     {"package.json": b'{"peerDependencies": {"@posthorn/linux-x64": "*"}}'})
        require_none(install_hooks, files, {"package.json": b'{"scripts": {"postinstall": "true"}}'}, {"start.pth": b""})
    for files in (compose, npm, wheel):
        assert fnmatch.filter(files, "*LICENSE"), f"there is no licence among {list(files)}"
    assert len(fnmatch.filter(packages, "*.whl")) == 2, f"only the SDK and the programs have a wheel: {list(packages)}"


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]) if len(sys.argv) == 2 else __doc__)
