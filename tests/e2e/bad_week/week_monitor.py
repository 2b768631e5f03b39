"""Watches a cluster through the bad week: its memory, its problems, and everything that a client waits for."""
import collections
import contextlib
import http.client
import threading
import time
import traceback

from applications import request
from harness import equal, poll, require

MEMORY_LIMIT = 256 << 20
STANDSTILL = 30.0  # A longer wait needs a problem that names its cause.
PATIENCE = 600.0
LOST = (OSError, http.client.HTTPException)


def unexplained(waits, explained_at, now):
    """`waits` has the start of each wait. Returns those that have lasted too long since a problem last named a cause."""
    return sorted(what for what, since in waits.items() if now - max(since, explained_at) > STANDSTILL)


def test_a_long_wait_needs_a_recent_problem(_):
    waits = {"old": 0, "new": 20}
    equal([unexplained(waits, explained_at, 45) for explained_at in (0, 14, 16)], [["old"], ["old"], []])


class Over(Exception):
    """It ends a thread of the load."""


class Monitor:
    """The first failure of any thread ends the next `until` of all others."""

    def __init__(self, t, group):
        self.group, self.over, self.failures = group, threading.Event(), []
        self.waits, self.listed, self.seen = {}, {}, collections.Counter()
        self.causes, self.explained_at = (), 0.0  # `causes` are the codes of the problems that the current fault may bring.
        self.is_upgraded, self.memory_peak, self.longest_wait = False, 0, (0.0, "")
        t.on_exit(self.over.set)
        self.repeat(self._check, 0.25)
        for node in group:
            self.repeat(lambda node=node: self._read_problems(node), 1)

    def repeat(self, work, pause, until=None):
        """Calls `work` on a new thread, until the event is set or the test ends."""
        def run():
            try:
                while not (until or self.over).wait(pause) and not self.over.is_set():
                    work()
            except Over:
                pass
            except Exception:
                self.failures.append(traceback.format_exc())
        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        return thread

    def until(self, what, condition, timeout=PATIENCE, interval=0.1):
        def holds():
            if threading.current_thread() is threading.main_thread():
                require(not self.failures, "".join(self.failures[:1]))
            elif self.over.is_set():
                raise Over
            return condition()
        try:
            return poll(what, holds, timeout, interval)
        except AssertionError as error:
            raise AssertionError(f"{error}\nlisted problems: {self.problems()}") from None

    def hold(self, seconds):
        """Lets a fault last."""
        end = time.monotonic() + seconds
        self.until("the time passes", lambda: time.monotonic() > end, interval=0.02)

    def begin(self, what):
        self.waits[what] = time.monotonic()

    def end(self, what):
        seconds = time.monotonic() - self.waits.pop(what, time.monotonic())
        self.longest_wait = max(self.longest_wait, (seconds, what))

    @contextlib.contextmanager
    def waiting_for(self, what):
        self.begin(what)
        yield
        self.end(what)

    def problems(self):
        return [each for found in list(self.listed.values()) for each in found]

    def await_problem(self, *codes):
        self.until(f"a problem is one of {codes}", lambda: any(each["code"] in codes for each in self.problems()), 120)

    def await_calm(self):
        """Returns when all waits that have begun by now have ended, and no node lists a problem."""
        now = time.monotonic()
        self.until("the open waits end", lambda: all(since > now for since in list(self.waits.values())))
        self.listed.clear()
        self.until("no problem remains", lambda: len(self.listed) == len(self.group) and not self.problems(), 180)

    def _read_problems(self, node):
        try:
            status, found, _ = request(node, "GET", "/api/problems", user="guest:guest")
        except LOST:
            status = None
        if status != 200:
            self.listed.pop(node, None)
            return
        self.listed[node] = found
        self.seen.update({each["code"] for each in found})
        if any(each["code"] in self.causes for each in found):
            self.explained_at = time.monotonic()

    def _check(self):
        stuck = unexplained(dict(self.waits), self.explained_at, time.monotonic())
        require(not stuck, f"no problem has named a cause for {STANDSTILL:g} s, while these wait: {stuck[:10]}")
        for node in self.group if self.is_upgraded else ():
            try:
                used = node.rss_anon()
            except (OSError, AssertionError):  # Its process has ended.
                continue
            self.memory_peak = max(self.memory_peak, used)
            require(used < MEMORY_LIMIT, f"{node} uses {used >> 20} MiB, and its limit is {MEMORY_LIMIT >> 20}")
