#!/usr/bin/python3
"""Runs the tests of this folder, one at a time unless --jobs is given. It takes the options of tests/run.py."""
import os
import sys

sys.dont_write_bytecode = True  # The tree stays as it was.
sys.path.append(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from runner.main import main  # noqa: E402

if __name__ == "__main__":
    sys.exit(main(["e2e", "cluster"], jobs=1, with_repeats=False))
