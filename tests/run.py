#!/usr/bin/python3
"""Runs the smoke, end-to-end, cluster, suite and browser tests against an installed Posthorn. See tests/runner/README.md."""
import sys

sys.dont_write_bytecode = True  # The tree stays as it was.
from runner.main import main  # noqa: E402

if __name__ == "__main__":
    sys.exit(main())
