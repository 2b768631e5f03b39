"""The command line of `dev`."""

import argparse
import os
import sys
from collections.abc import Sequence

from .._binaries import find_binary

SUMMARY = "Run a node, its dashboard and a worker. The worker restarts when a file changes."


def main(words: Sequence[str]) -> int:
    options = _options_in(words)
    try:
        posthornd = find_binary("posthornd")
        # This module needs POSIX, and the other commands do not.
        from .reloading import run

        run(posthornd, options)
    except OSError as error:
        print(f"posthorn dev: {error}", file=sys.stderr)
        return 1
    return 0


def _options_in(words: Sequence[str]) -> argparse.Namespace:
    usage = "%(prog)s [OPTIONS] [FILE] [-- OPTIONS OF posthornd]"
    parser = argparse.ArgumentParser("python -m posthorn dev", usage, SUMMARY)
    add = parser.add_argument
    add("file", nargs="?", default="app.py", metavar="FILE", help="the program that calls serve() (app.py)")
    add("-m", action="store_true", dest="is_module", help="FILE is the name of a module")
    add("--port", type=_port, default=5672, metavar="N", help="the port for workers, clients and AMQP (5672)")
    add("--http-port", type=_port, default=15672, metavar="N", help="the port of the dashboard and HTTP API (15672)")
    add("--data-dir", default=".posthorn", metavar="DIR", help="the node's data; delete it to start anew (.posthorn)")
    end = words.index("--") if "--" in words else len(words)
    options = parser.parse_args(words[:end], argparse.Namespace(node_options=words[end + 1 :]))
    if not options.is_module and not os.path.isfile(options.file):
        parser.error(f"there is no file '{options.file}': name your program, or run `posthorn new --lang python DIR`")
    return options


def _port(text: str) -> int:
    if text.isdecimal() and 0 < int(text) < 65536:
        return int(text)
    raise argparse.ArgumentTypeError(f"must be a number from 1 to 65535, not '{text}'")
