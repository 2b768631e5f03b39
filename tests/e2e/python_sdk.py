"""Runs programs that import the package in sdk/python."""
import sys

from subjects import ROOT
from typescript_sdk import script

SDK = ROOT / "sdk" / "python"


def program(t, nodes, path, *arguments, environment=None, start=True):
    """Starts a Python file, which ends with the test."""
    running = script(t, nodes, "", environment={"PYTHONPATH": str(SDK / "src"), **(environment or {})}, start=False)
    running.command = [sys.executable, str(path), *map(str, arguments)]
    return running.start() if start else running
