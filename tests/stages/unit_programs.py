#!/usr/bin/env python3
"""Prints `TEST TARGET` for each of Meson's tests in a suite that belongs to one of the layers.

usage: unit_programs.py BUILD_DIR SUITE LAYER...
"""
import json
import os
import pathlib
import sys


def main() -> None:
    build_dir, suite, *layers = sys.argv[1:]
    for test in json.loads(pathlib.Path(build_dir, "meson-info", "intro-tests.json").read_text(encoding="utf-8")):
        program = os.path.relpath(os.path.realpath(test["cmd"][0]), os.path.realpath(build_dir))
        if f"posthorn:{suite}" in test["suite"] and os.path.basename(program).removesuffix("_test") in layers:
            print(test["name"], program)


if __name__ == "__main__":
    main()
