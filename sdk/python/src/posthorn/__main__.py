"""The command line: `python -m posthorn COMMAND`."""

import argparse
import sys

from ._check import command as check
from ._dev import command as dev

_COMMANDS = {"dev": dev, "check": check}


def main() -> int:
    parser = argparse.ArgumentParser("python -m posthorn", epilog="The program `posthorn` has all other commands.")
    commands = parser.add_subparsers(dest="command", metavar="COMMAND", required=True)
    for name, command in _COMMANDS.items():
        commands.add_parser(name, help=command.SUMMARY)
    return int(_COMMANDS[parser.parse_args(sys.argv[1:2]).command].main(sys.argv[2:]))


if __name__ == "__main__":
    sys.exit(main())
