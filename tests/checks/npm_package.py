#!/usr/bin/env python3
"""Checks the lock file of sdk/typescript: its version is the product's, and what users install is portable and freely licensed.

usage: npm_package.py [--self-test]
"""
import json
import re
import sys
from collections.abc import Iterator, Mapping

from history import ROOT

LICENCES = ("Apache-2.0", "BSD-2-Clause", "BSD-3-Clause", "ISC", "MIT")


def errors_of(packages: Mapping[str, Mapping[str, object]], version: str) -> Iterator[str]:
    if packages[""].get("version") != version:
        yield f"the version of the package is not {version}"
    for path, package in packages.items():
        name = path or "the package"
        if "resolved" in package:
            yield f"{name} names a registry"
        if package.get("dev"):
            continue
        if package.get("license") not in LICENCES:
            yield f"{name} has the licence {package.get('license')}"
        if package.keys() & {"hasInstallScript", "os", "cpu"}:
            yield f"{name} has native code or an install script"


def self_test() -> list[str]:
    right = {"version": "1.0.0", "license": "MIT"}
    faults: list[dict[str, object]] = [{}, {"version": "1.0.1"}, {"license": "GPL-3.0"}, {"resolved": "x"}, {"os": []}, {"hasInstallScript": True}]
    return [f"wrong result for {fault}" for fault in faults if len(list(errors_of({"": {**right, **fault}}, "1.0.0"))) != len(fault)]


def check() -> list[str]:
    version = re.findall(r"\bversion: '([\d.]+)'", (ROOT / "meson.build").read_text(encoding="utf-8"))[0]
    lock = json.loads((ROOT / "sdk/typescript/package-lock.json").read_bytes())
    return list(errors_of(lock["packages"], version))


if __name__ == "__main__":
    sys.exit("\n".join(self_test() if "--self-test" in sys.argv else check()) or 0)
