"""Runs one end-to-end test in the process that tests/run.py has forked for it, and prints its result."""
import fcntl
import os
import shutil
import signal
import subprocess
import tempfile
import threading
import time
import traceback

import cluster_harness
import harness
import older_release
import pairs
import sanitizer
import trios
from subjects import HERE, MODULES

WITH_DEFAULT_HASH = {"administration", "logins", "network", "differential"}  # Folders and modules whose tests depend on how passwords are hashed.


class suite:
    """What a test finds in `t.suite`: the options, the programs, and a directory that all tests of the run share."""

    def __init__(self, options):
        self.options, self.seed, self.directory = options, options.seed, options.directory
        self.node_type = pairs.pair if options.across else trios.trio if options.replicated else harness.node
        self.prefix = os.path.abspath(options.prefix) if options.prefix else ""
        self.posthornd = os.path.join(self.prefix, "bin", "posthornd")
        self.posthorn = os.path.join(self.prefix, "bin", "posthorn")
        self.peer = harness.peer(options.peer) if options.peer else None
        self.shared = None
        self.shared_lock = threading.Lock()  # A test's threads may all ask for the node at once.
        harness.node.layers = {"LD_PRELOAD": self.jitter()} if options.jitter else {}
        if options.encrypted:
            harness.node.layers["POSTHORN_STORE_KEY_FILE"] = os.path.join(self.build_once("master-key", cluster_harness.write_secret), "secret")

    def shared_node(self):
        if self.peer:
            return self.peer
        with self.shared_lock:
            if self.shared is None:
                self.shared = self.node_type(self.posthornd, tempfile.mkdtemp(prefix="shared-", dir=self.directory))
                self.shared.start()
        return self.shared

    def close(self):
        if self.shared:
            self.shared.stop()
            shutil.rmtree(self.shared.directory, ignore_errors=True)

    def build_once(self, name, build):
        """Calls build(path) unless a test of this run has done so, and returns the path."""
        target = os.path.join(self.directory, name)
        with open(target + ".lock", "a", encoding="ascii") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not os.fstat(lock.fileno()).st_size:
                build(target)
                lock.write("built")
        return target

    def native(self, name, given, source, *flags):
        """A native helper: the one that the build made, or else compiled here and now."""
        if given:
            return os.path.abspath(given)
        return self.build_once(name, lambda target: subprocess.run(
            ["c++", "-std=c++20", "-O2", "-pthread", *flags, "-o", target, HERE / source], check=True))

    def loader(self):
        return self.native("loader", self.options.loader, "loader.cpp")

    def powercut(self):
        return self.native("powercut.so", self.options.powercut, "../powercut/powercut.cpp", "-shared", "-fPIC", "-ldl")

    def powercut_selftest(self):
        return self.native("powercut_selftest", self.options.powercut_selftest, "../powercut/selftest.cpp")

    def clockshift(self):
        return self.native("clockshift.so", self.options.clockshift, "../clockshift/clockshift.cpp", "-shared", "-fPIC", "-ldl")

    def jitter(self):
        return self.native("jitter.so", None, "../jitter/jitter.cpp", "-shared", "-fPIC", "-ldl")


def _outcome(t, function):
    try:
        function(t, **older_release.arguments_for(function, t.suite.options.older_node))
        shared = t.suite.shared
        if shared and shared.exited():
            raise AssertionError(f"the test has left its node dead ({shared.process.returncode})")
        for each in t.nodes or [shared]:
            if isinstance(each, harness.node):
                each.check()
    except harness.skip as reason:
        return "skip", str(reason)
    except BaseException:  # Also the runner's time limit, which shows where the test hangs.
        return "FAIL", traceback.format_exc()
    return "pass", ""


def _stop_in_order(nodes):
    """An orderly stop runs the destructors and the check for leaks, which the usual kill would leave out."""
    running = [each.process for each in nodes if each and each.process and not each.exited()]
    for process in running:
        process.send_signal(signal.SIGCONT)
        process.terminate()
    for process in running:
        process.wait(60)


def _sanitized_outcome(t, function):
    os.environ.update(sanitizer.environment(t.directory))
    outcome, problem = _outcome(t, function)
    try:
        _stop_in_order(t.nodes)
        t.clean_up()  # It may still talk to the shared node.
        _stop_in_order([t.suite.shared])
    except subprocess.TimeoutExpired as error:
        outcome, problem = "FAIL", f"{problem}after SIGTERM: {error}\n"
    found = sanitizer.reports(t.directory)
    return ("FAIL", problem + found) if found else (outcome, problem)


def run(options, name, function):
    """Returns 'pass', 'FAIL' or 'skip', the reason of a skip or failure, and the CPU seconds that were used in namespaces."""
    t = harness.context(suite(options), name.rpartition(":")[2])
    module = MODULES[t.name.partition(".")[0]]
    if options.short and WITH_DEFAULT_HASH.isdisjoint((module.stem, module.parent.name)):
        # Argon2 takes a quarter of the CPU time of a typical test.
        harness.node.layers["POSTHORN_ACCESS_PASSWORD_HASH"] = "sha256"
    try:
        since = time.monotonic()
        outcome, problem = (_sanitized_outcome if options.sanitized else _outcome)(t, function)
        print(f"{outcome}  {name}  {time.monotonic() - since:.2f} s" + f"  ({problem})" * (outcome == "skip"))
        for note in t.notes:
            print(f"      {note}")
        if outcome == "FAIL":
            print(problem.rstrip())
            for each in filter(None, [*t.nodes, t.suite.shared]):
                if tail := each.log_tail():
                    print(f"--- last lines of {each.log_path}\n{tail.rstrip()}\n---")
            print(f"      replay: tests/run.py {name} --seed {options.seed}, with the other options of this run")
        return outcome, problem, t.unreaped_cpu
    finally:
        t.close()  # The test's own cleanups still talk to the shared node.
        t.suite.close()
