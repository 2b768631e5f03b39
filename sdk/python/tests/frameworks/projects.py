"""Writes the manual's recipes into a folder, and runs programs there."""

import os
import subprocess
import sys
import textwrap
from contextlib import contextmanager

from manual_examples import RECIPES
from real_node import PYTHONPATH


def write_project(folder, more_files):
    for name, source in (RECIPES | more_files).items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(textwrap.dedent(source), "utf-8")


@contextmanager
def running(folder, *arguments, **variables):
    """Runs Python with a pipe for its output. It is killed at the end."""
    own = {name: value for name, value in os.environ.items() if not name.upper().startswith(("OTEL_", "SENTRY_"))}
    environment = {**own, "PYTHONPATH": PYTHONPATH, "no_proxy": "*", "NO_PROXY": "*", **variables}
    command = [sys.executable, "-u", *arguments]
    with subprocess.Popen(command, cwd=folder, env=environment, stdout=subprocess.PIPE, text=True) as program:
        try:
            yield program
        finally:
            program.kill()
