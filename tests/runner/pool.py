"""Runs jobs side by side, each in a forked process with its own process group."""
import contextlib
import dataclasses
import json
import os
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Generator, Sequence
from typing import IO, NoReturn

from runner import admission
from runner.cpu_load import load_meter
from runner.job import job, report

POLL_INTERVAL, LOAD_INTERVAL = 0.02, 1.0
CLEANUP_TIME = 20.0  # A job that was told to stop is killed after this time.


class stopped(BaseException):
    """Raised in a job that is over its time limit, or whose run is interrupted. No `except Exception` of a test catches it."""


@dataclasses.dataclass(frozen=True)
class result:
    name: str
    outcomes: dict[str, str]
    output: str
    wall: float
    cpu: float
    reasons: dict[str, str]

    @property
    def outcome(self) -> str:
        seen = set(self.outcomes.values())
        return "FAIL" if "FAIL" in seen else "pass" if "pass" in seen else "skip"


def _raise_stopped(*_: object) -> NoReturn:
    raise stopped("the runner has stopped this test: it is over the time limit, or the run was interrupted")


def _run_in_child(work: job, output: IO[str] | None, answer: IO[str]) -> NoReturn:
    try:
        os.setpgid(0, 0)
        signal.signal(signal.SIGTERM, _raise_stopped)
        os.dup2(os.open(os.devnull, os.O_RDONLY), 0)
        if output:
            os.dup2(output.fileno(), 1)
            os.dup2(output.fileno(), 2)
        json.dump(dataclasses.asdict(work.run()), answer)
        answer.flush()
    except BaseException:  # The parent finds no answer, and counts a failure.
        traceback.print_exc()
    finally:
        try:
            sys.stdout.flush()
            sys.stderr.flush()
        finally:
            os._exit(0)


class _process:
    def __init__(self, work: job, is_captured: bool) -> None:
        self.work, self.since = work, time.monotonic()
        self.stopped_at: float | None = None
        self.answer = tempfile.TemporaryFile("w+", encoding="utf-8")
        self.output = tempfile.TemporaryFile("a+", encoding="utf-8", errors="replace") if is_captured else None
        sys.stdout.flush()
        self.pid = os.fork()
        if not self.pid:
            _run_in_child(work, self.output, self.answer)

    def has_ended(self) -> bool:
        return os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None

    def stop(self) -> None:
        """The first call asks the job to clean up. A call after CLEANUP_TIME kills it."""
        if self.stopped_at is None:
            self.stopped_at = time.monotonic()
            os.kill(self.pid, signal.SIGTERM)
        elif time.monotonic() - self.stopped_at > CLEANUP_TIME:
            os.kill(self.pid, signal.SIGKILL)

    def reap(self) -> result:
        """Also kills what the job has left behind. The group's id cannot be reused before the job is reaped."""
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.killpg(self.pid, signal.SIGKILL)
        _, status, usage = os.wait4(self.pid, 0)
        wall, output, name = time.monotonic() - self.since, "", self.work.name
        if self.output:
            with self.output:
                self.output.seek(0)
                output = self.output.read()
        with self.answer:
            self.answer.seek(0)
            try:
                told = report(**json.load(self.answer))
            except ValueError:
                told = report({name: "FAIL"})
                output += f"FAIL  {name}  {wall:.2f} s: its process ended without a result ({os.waitstatus_to_exitcode(status)})\n"
        return result(name, told.outcomes, output, wall, usage.ru_utime + usage.ru_stime + told.unreaped_cpu, told.reasons)


def _stop_all(running: list[_process]) -> None:
    while not all(each.has_ended() for each in running):
        for each in running:
            each.stop()
        time.sleep(POLL_INTERVAL)
    for each in running:
        each.reap()


def run_jobs(jobs: Sequence[job], jobs_max: int, time_limit: float) -> Generator[result, None, None]:
    """Yields each result as its job ends. With one job at a time, output is not captured and shows progress."""
    waiting, meter = list(jobs), load_meter()
    running: list[_process] = []
    now = admission.machine(len(os.sched_getaffinity(0)), jobs_max, 0.0, False)
    last_start = 0.0
    try:
        while waiting or running:
            while chosen := admission.next_job(waiting, [each.work for each in running], now):
                waiting.remove(chosen)
                running.append(_process(chosen, is_captured=jobs_max > 1))
                now, last_start = dataclasses.replace(now, is_load_current=False), time.monotonic()
            while not any(each.has_ended() for each in running) and time.monotonic() - meter.since < LOAD_INTERVAL:
                time.sleep(POLL_INTERVAL)
            if time.monotonic() - meter.since >= LOAD_INTERVAL:
                now = dataclasses.replace(now, is_load_current=last_start < meter.since + 0.1, load=meter.read())
            for each in list(running):
                if each.has_ended():
                    running.remove(each)
                    yield each.reap()
                elif time.monotonic() - each.since > time_limit:
                    each.stop()
    finally:
        _stop_all(running)
