#!/usr/bin/python3
"""Runs the end-to-end tests against an installed Posthorn. See README.md."""
import argparse
import contextlib
import importlib
import importlib.util
import io
import multiprocessing
import os
import random
import shutil
import subprocess
import sys
import tempfile
import time
import traceback

if importlib.util.find_spec("pika") is None and sys.executable != "/usr/bin/python3":
    os.execv("/usr/bin/python3", ["/usr/bin/python3", *sys.argv])  # Debian's, which has its python3-pika
sys.dont_write_bytecode = True  # an installed tree stays as it was
sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import harness  # noqa: E402
import pairs  # noqa: E402
import subjects  # noqa: E402
import trios  # noqa: E402

HERE = os.path.dirname(os.path.abspath(__file__))
TOPICS = list(subjects.MODULES)
# With --jobs, tests that begin so still have the machine to themselves: they load it, and judge what it gets done.
ALONE = ("client_languages.", "pressure.", "transactions.", "streams.", "crash.", "fire.", "bank.", "examples.", "powercut.", "faults.",
         "disk.", "backup.", "memory.", "cluster_cuts.", "cluster_memory.", "cluster_rounds.")
OUTCOMES = ("FAIL", "pass", "skip")


class suite:
    """Everything that lives longer than one test."""

    def __init__(self, options):
        self.options = options
        self.seed = options.seed
        self.node_type = pairs.pair if options.across else trios.trio if options.replicated else harness.node
        self.prefix = os.path.abspath(options.prefix) if options.prefix else ""
        self.posthornd = os.path.join(self.prefix, "bin", "posthornd")
        self.posthorn = os.path.join(self.prefix, "bin", "posthorn")
        self.peer = harness.peer(options.peer) if options.peer else None
        self.directory = tempfile.mkdtemp(prefix="posthorn-e2e-shared-")
        self.shared = None
        self.built = {}
        harness.node.layers = {"LD_PRELOAD": self.jitter()} if options.jitter else {}

    def shared_node(self):
        if self.peer:
            return self.peer
        if self.shared is None or self.shared.exited():
            if self.shared is not None:
                raise AssertionError(f"the shared node died with {self.shared.process.returncode}")
            self.shared = self.node_type(self.posthornd, tempfile.mkdtemp(dir=self.directory))
            self.shared.start()
        return self.shared

    def native(self, name, given, source, *flags):
        """A native helper: the one that the build made, or else compiled here and now."""
        if given:
            return os.path.abspath(given)
        if name not in self.built:
            target = os.path.join(self.directory, name)
            subprocess.run(["c++", "-std=c++20", "-O2", "-pthread", *flags, "-o", target, os.path.join(HERE, source)],
                           check=True)
            self.built[name] = target
        return self.built[name]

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

    def close(self):
        if self.shared is not None:
            self.shared.stop()
        shutil.rmtree(self.directory, ignore_errors=True)


def tests_of(topic):
    module = importlib.import_module(topic)
    for name, value in list(vars(module).items()):
        if name.startswith("test_") and callable(value):
            yield f"{topic}.{name[5:]}", value


def run_one(running, name, function):
    """Runs one test; returns 'pass', 'FAIL' or 'skip'."""
    context = harness.context(running, name)
    since, problem, outcome = time.monotonic(), "", "pass"
    try:
        function(context)
        for each in context.nodes or [running.shared]:
            if isinstance(each, harness.node):
                each.check()
    except KeyboardInterrupt:
        context.close()
        raise
    except harness.skip as reason:
        problem, outcome = str(reason), "skip"
    except Exception:  # a test may fail in any way; the others still run
        problem, outcome = traceback.format_exc(), "FAIL"
    took = time.monotonic() - since
    print(f"{outcome}  {name}  {took:.2f} s{'  (' + problem + ')' if outcome == 'skip' else ''}", flush=True)
    for note in context.notes:
        print(f"      {note}", flush=True)
    if outcome == "FAIL":
        print(problem.rstrip())
        for each in context.nodes or [running.shared]:
            tail = each.log_tail() if each is not None else ""
            if tail:
                print(f"--- last lines of {each.log_path}\n{tail.rstrip()}\n---")
        given = running.options
        more = [" --across" * given.across, " --replicated" * given.replicated, " --jitter" * given.jitter,
                f" --rounds {given.rounds}" * bool(given.rounds), *(f" --failure {kind}" for kind in given.failure)]
        print(f"      replay: --filter {name} --seed {running.seed}{''.join(more)}", flush=True)
    context.close()
    if running.shared is not None and running.shared.exited():
        print(f"FAIL  {name}  left the shared node dead ({running.shared.process.returncode})", flush=True)
        print(running.shared.log_tail())
        running.shared.stop()
        running.shared = None
        outcome = "FAIL"
    return outcome


def work(options, tests, taken, outcomes):
    """Runs the next test that nobody has taken, until there is none. All that a test prints stands together."""
    running = suite(options)
    try:
        while True:
            with taken.get_lock():
                at, taken.value = taken.value, taken.value + 1
            if at >= len(tests):
                return
            with contextlib.redirect_stdout(io.StringIO()) as said:
                outcomes[at] = OUTCOMES.index(run_one(running, *tests[at]))
            with taken.get_lock():
                print(said.getvalue(), end="", flush=True)
    finally:
        running.close()


def run_all(options, tests, jobs):
    """Maps the name of each test to its outcome. A test whose process has died counts as failed."""
    forking = multiprocessing.get_context("fork")
    outcomes = forking.Array("i", len(tests))
    arguments = (options, tests, forking.Value("i", 0), outcomes)
    others = [forking.Process(target=work, args=arguments) for _ in range(jobs - 1)]
    for each in others:
        each.start()
    work(*arguments)
    for each in others:
        each.join()
    return {name: OUTCOMES[outcome] for (name, _), outcome in zip(tests, outcomes)}


def choose(options):
    def has(name, parts):
        return any(name.startswith(part[1:]) if part.startswith("^") else part in name for part in parts)

    tests = [each for topic in TOPICS for each in tests_of(topic)]
    for start in (*ALONE, *(start for starts in pairs.LEFT_OUT.values() for start in starts)):
        harness.require(any(name.startswith(start) for name, _ in tests), f"a list names {start}, and there is no such test")
    tests = [(name, function) for name, function in tests if (not options.filter or has(name, options.filter))
             and not has(name, options.skip) and not ((options.across or options.replicated) and pairs.reason_to_leave_out(name))]
    return [each for at, each in enumerate(tests) if (at + options.seed) % options.share == 0 or has(each[0], options.always)]


def main():
    parser = argparse.ArgumentParser(description="End-to-end tests against an installed Posthorn.")
    parser.add_argument("--prefix", help="where bin/posthornd and bin/posthorn are")
    parser.add_argument("--filter", action="append", default=[], metavar="NAME", help="only tests whose name contains it; ^NAME: begins with it")
    parser.add_argument("--skip", action="append", default=[], metavar="NAME", help="leave these out")
    parser.add_argument("--rounds", type=int, default=0, help="rounds of the tests of crashes, power cuts and clusters")
    parser.add_argument("--disk-rounds", type=int, default=0, metavar="N",
                        help="fill and empty small disks so often, on three file systems")
    parser.add_argument("--fire-seconds", type=float, default=20, metavar="N", help="length of the fire")
    parser.add_argument("--pressure-seconds", type=float, default=12, metavar="N", help="length of the hundred publishers")
    parser.add_argument("--seed", type=int, help="replays the chances of an earlier run")
    parser.add_argument("--messages", type=int, default=5_000_000, help="messages of the memory test")
    parser.add_argument("--faulty-node", metavar="PATH", help="posthornd built with its defects on demand")
    parser.add_argument("--older-node", metavar="PATH", help="the posthornd of an earlier release, for the rolling upgrade")
    parser.add_argument("--powercut", metavar="PATH", help="the power cut layer (compiled here if not given)")
    parser.add_argument("--powercut-selftest", metavar="PATH", help="its self-test (compiled here if not given)")
    parser.add_argument("--clockshift", metavar="PATH", help="the layer that moves clocks (compiled here if not given)")
    parser.add_argument("--examples", metavar="DIR", help="where the examples were built")
    parser.add_argument("--stored-actors", metavar="PATH", help="the durable actors of ../stores")
    parser.add_argument("--node-modules", metavar="DIR", help="a node_modules folder with amqplib")
    parser.add_argument("--loader", metavar="PATH", help="the load driver (compiled here if not given)")
    parser.add_argument("--peer", type=int, metavar="PORT", help="check the tests against a broker that runs already")
    parser.add_argument("--list", action="store_true", help="print the tests' names")
    parser.add_argument("--across", action="store_true", help="clients are on one node of a cluster, and queues on another")
    parser.add_argument("--replicated", action="store_true", help="the node is one of three, which replicate quorum queues and streams")
    parser.add_argument("--jitter", action="store_true", help="the threads of every node are held up at random, which shows races")
    parser.add_argument("--failure", action="append", default=[], metavar="KIND", help="only these kinds of failure in cluster_rounds")
    parser.add_argument("--share", type=int, default=1, metavar="N", help="only every Nth test; the seed says which")
    parser.add_argument("--always", action="append", default=[], metavar="NAME", help="these belong to every share")
    parser.add_argument("--jobs", type=int, default=1, metavar="N", help="tests at a time, of those that mostly wait")
    options = parser.parse_args()
    if options.seed is None:
        options.seed = random.SystemRandom().randrange(10**9)
    if options.share < 1 or options.jobs < 1:
        parser.error("--share and --jobs are 1 or more")
    if options.peer and (options.across or options.jobs > 1):
        parser.error("--peer goes with neither --across nor --jobs")
    if options.replicated and (options.across or options.peer):
        parser.error("--replicated goes with neither --across nor --peer")
    if not options.prefix and not options.peer and not options.list:
        parser.error("--prefix is needed")
    chosen = choose(options)
    if options.list:
        print("\n".join(name for name, _ in chosen))
        return 0
    print(f"seed {options.seed}", flush=True)
    if options.across or options.replicated:
        (pairs if options.across else trios).prove(os.path.join(os.path.abspath(options.prefix), "bin", "posthornd"))
    together = [each for each in chosen if options.jobs > 1 and not each[0].startswith(ALONE)]
    outcomes = run_all(options, together, options.jobs) | run_all(options, [each for each in chosen if each not in together], 1)
    counts = {kind: list(outcomes.values()).count(kind) for kind in OUTCOMES}
    failed = [name for name, outcome in outcomes.items() if outcome == "FAIL"]
    if failed:
        print("failed: " + " ".join(failed))
    print(f"{counts['skip']} skipped")
    print(f"{counts['pass']} passed, {counts['FAIL']} failed")
    return 1 if failed or not counts["pass"] else 0


if __name__ == "__main__":
    sys.exit(main())
