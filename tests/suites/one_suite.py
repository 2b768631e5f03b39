"""Runs one suite against a node of its own, in the process that tests/run.py has forked for it."""
import importlib
import os
import shutil
import sys
import tempfile
import threading
import time
import traceback

import harness
import pairs
import trios

SUITES = ["celery_workers", "pika_acceptance", "amqplib_suite", "amqplib_programs", "kombu_programs"]


def read_exceptions(path):
    """The tests that are known to fail, and why."""
    reasons = {}
    with open(path, encoding="utf-8") as lines:
        for number, line in enumerate(lines, 1):
            line = line.rstrip("\n")
            if not line or line.startswith("#"):
                continue
            name, separator, reason = line.partition(" -- ")
            if not separator or not reason.strip():
                sys.exit(f"{path}:{number}: a line is `NAME -- REASON`, and the reason may not be missing")
            if name in reasons:
                sys.exit(f"{path}:{number}: {name} stands there twice")
            reasons[name] = reason.strip()
    return reasons


class tally:
    """The results of a suite. Threads report to it; each line is printed whole."""

    def __init__(self, options, exceptions, mode):
        self.options, self.exceptions, self.mode = options, exceptions, mode
        self.outcomes, self.reasons, self.seen = {}, {}, set()
        self.lock = threading.Lock()

    def wanted(self, name):
        def has(parts):
            return any(name.startswith(part[1:]) if part.startswith("^") else part in name for part in parts)
        return (not self.options.filter or has(self.options.filter)) and not has(self.options.skip)

    def report(self, name, outcome, seconds, detail=""):
        with self.lock:
            if name in self.seen:
                outcome, detail = "FAIL", "a test of this name was counted before"
            self.seen.add(name)
            reason = self.exceptions.get(name)
            if reason and outcome == "FAIL":
                outcome, detail = "known", reason
            elif reason and outcome == "pass":
                outcome, detail = "FAIL", "it passes: take it out of the file of exceptions"
            self.outcomes[self.mode + name] = outcome
            if outcome == "skip":
                self.reasons[self.mode + name] = detail or f"the suite {name.partition('.')[0]} skips it"
            brief = f"  ({detail})" if outcome in ("skip", "known") else ""
            print(f"{outcome}  {self.mode}{name}  {seconds:.2f} s{brief}", flush=True)
            if outcome == "FAIL":
                print(detail.rstrip(), flush=True)


class bench:
    """One suite gets this: a broker, a directory that goes with it, and where its results go."""

    def __init__(self, running, suite):
        self.running, self.suite = running, suite
        self.options = running.options
        self.directory = tempfile.mkdtemp(prefix=f"posthorn-{suite}-")
        self.nodes, self.cleanups, self.programs = [], [], []
        self.names = 0
        self.broker = harness.peer(self.options.peer) if self.options.peer else self.node("shared")
        self.port = self.broker.port

    def node(self, label, **arguments):
        if self.options.peer:
            raise harness.skip("needs a node of its own")
        binary = os.path.join(os.path.abspath(self.options.prefix), "bin", "posthornd")
        kind = pairs.pair if self.options.across else trios.trio if self.options.replicated else harness.node
        made = kind(binary, os.path.join(self.directory, label), **arguments)
        self.nodes.append(made)
        made.start()
        return made

    def unique(self, stem):
        """A name nobody else uses, so that tests can share a broker, and a broker can be tested again."""
        self.names += 1
        return f"{stem}-{os.getpid()}-{self.suite}-{self.names}"

    def wanted(self, name):
        return self.running.wanted(f"{self.suite}.{name}")

    def report(self, name, outcome, seconds, detail=""):
        if self.wanted(name):
            self.running.report(f"{self.suite}.{name}", outcome, seconds, detail)

    def on_exit(self, action):
        self.cleanups.append(action)

    def clean(self):
        for action in reversed(self.cleanups):
            try:
                action()
            except Exception:  # noqa: BLE001  what cannot be cleaned up is no result of the broker's
                traceback.print_exc()
        self.cleanups.clear()

    def functions(self, module, prepare=None):
        """Runs the functions test_* of one of our modules, one after the other, and before each of them `prepare`."""
        for name, function in list(vars(module).items()):
            if not name.startswith("test_") or not callable(function) or not self.wanted(name[5:]):
                continue
            since, outcome, detail = time.monotonic(), "pass", ""
            try:
                if prepare:
                    prepare(self)
                function(self)
            except harness.skip as reason:
                outcome, detail = "skip", str(reason)
            except Exception:  # noqa: BLE001  a test may fail in any way; the others still run
                outcome, detail = "FAIL", traceback.format_exc() + "".join(
                    f"--- last lines of {' '.join(each.command)}\n{each.text()}\n" for each in self.programs)
            took = time.monotonic() - since
            self.clean()
            self.programs.clear()
            self.report(name[5:], outcome, took, detail)

    def run(self):
        module = importlib.import_module(self.suite)
        try:
            module.run(self)
            for node in self.nodes:
                node.check()
        except Exception:  # noqa: BLE001  the other suites still run
            self.running.report(f"{self.suite}.run", "FAIL", 0, traceback.format_exc())
        self.clean()
        for node in self.nodes:
            if node is self.broker and node.exited():
                self.running.report(f"{self.suite}.node", "FAIL", 0,
                                    f"the node died with {node.process.returncode}\n{node.log_tail()}")

    def close(self):
        for node in self.nodes:
            node.stop()
        shutil.rmtree(self.directory, ignore_errors=True)


def run(options, job):
    """Returns the outcome of each test, and the reasons of skips. `job` is the suite's name, perhaps after `across:` or `replicated:`."""
    suite = job.rpartition(":")[2]
    known = {} if options.peer else read_exceptions(options.exceptions)
    for name in known:
        harness.require(name.partition(".")[0] in SUITES, f"{options.exceptions} names {name}, and there is no such suite")
    running = tally(options, known, job.removesuffix(suite))
    here = bench(running, suite)
    try:
        here.run()
    finally:
        here.clean()
        here.close()
    for name in sorted(set(known) - running.seen):
        if name.startswith(suite + ".") and not (options.filter or options.skip):
            del known[name]
            running.report(name, "FAIL", 0, "it is in the file of exceptions, and there is no such test")
    return running.outcomes, running.reasons
