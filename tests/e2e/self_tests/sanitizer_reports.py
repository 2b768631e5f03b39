"""A run with --sanitized has instrumented nodes, and notices their reports."""
import os
import pathlib
import shutil
import subprocess

import sanitizer
from harness import require, run_program

USE_AFTER_FREE = "int main() { int* p = new int{1}; delete p; return *p; }"


def test_a_report_is_found(t):
    scratch = pathlib.Path(t.directory, "scratch")
    scratch.mkdir()
    run_program(shutil.which("clang++") or "c++", "-fsanitize=address", "-xc++", "-o", scratch / "faulty", "-", input=USE_AFTER_FREE)
    require(not sanitizer.reports(scratch), "there is a report before the fault")
    subprocess.run([scratch / "faulty"], env={**os.environ, **sanitizer.environment(scratch)}, check=False)
    require("heap-use-after-free" in sanitizer.reports(scratch), "the fault is not reported")


def test_the_nodes_are_instrumented(t):
    for program in (t.suite.posthornd, t.suite.options.faulty_node):
        done = subprocess.run([program, "--version"], env={"ASAN_OPTIONS": "help=1"}, capture_output=True, text=True, check=True)
        require("AddressSanitizer" in done.stderr, f"{program} was built without AddressSanitizer")
