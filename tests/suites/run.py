#!/usr/bin/python3
"""The same as `tests/run.py suites`. See README.md."""
import os
import sys

sys.dont_write_bytecode = True  # The tree stays as it was.
sys.path.append(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from runner.main import main  # noqa: E402

if __name__ == "__main__":
    sys.exit(main(["suites"]))
