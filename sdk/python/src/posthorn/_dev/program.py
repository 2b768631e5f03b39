"""The main module of the worker's process. It runs the user's program, and reports to `dev` in lines of JSON."""

import functools
import json
import os
import runpy
import sys

from .._serve import start_observers
from .watching import version_of, watch_imports


def main(pipe: int, is_module: bool, program: str) -> None:
    os.set_inheritable(pipe, False)
    process_id = os.getpid()

    def report(*fields: str) -> None:
        # After a fork, the descriptor may belong to another file.
        if os.getpid() == process_id:
            os.write(pipe, f"{json.dumps(fields)}\n".encode())

    watch_imports(functools.cache(lambda path: report("file", os.path.abspath(path), version_of(path))))
    start_observers.append(functools.partial(report, "service"))
    sys.argv[:] = [program]
    sys.path.insert(0, os.getcwd() if is_module else os.path.dirname(os.path.realpath(program)))
    try:
        if is_module:
            runpy.run_module(program, run_name="__main__", alter_sys=True)
        else:
            runpy.run_path(os.path.abspath(program), run_name="__main__")
    except Exception as error:
        _print_without_own_frames(error)
        sys.exit(1)


def _print_without_own_frames(error: Exception) -> None:
    frames = error.__traceback__ and error.__traceback__.tb_next
    while frames and frames.tb_frame.f_globals is vars(runpy):
        frames = frames.tb_next
    sys.excepthook(type(error), error.with_traceback(frames), frames)


if __name__ == "__main__":
    main(*json.loads(sys.argv[1]))
