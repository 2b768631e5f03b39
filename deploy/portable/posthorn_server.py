"""The commands of the wheel posthorn-server. Each replaces the Python process with a native program."""
import os
import signal
import sys


def _execute(name: str) -> None:
    program = os.path.join(os.path.dirname(__file__), "bin", name)
    # Python ignores these signals, and the program would inherit that.
    for number in (signal.SIGPIPE, signal.SIGXFSZ):
        signal.signal(number, signal.SIG_DFL)
    try:
        os.execv(program, [program, *sys.argv[1:]])
    except OSError as error:
        sys.exit(f"cannot run {program}: {error.strerror}. Start a node in a container or on another host, and set POSTHORN_URL.")


def posthorn() -> None:
    _execute("posthorn")


def posthornd() -> None:
    _execute("posthornd")
