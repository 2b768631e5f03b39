"""The command line of tests/run.py."""
import argparse
import os
import pathlib
import random
import shlex
from collections.abc import Sequence

from runner import TESTS

# These say which jobs run and how many at a time. The others say how a job runs, and are repeated in the command for a rerun.
SELECTING = ("what", "filter", "skip", "suite", "share", "always", "jobs", "times", "list", "update_times",
             "across", "replicated", "with_repeats")
TIME_LIMIT = 900.0


def _add_programs(add) -> None:
    add("--prefix", metavar="DIR", help="has bin/posthornd and bin/posthorn")
    add("--peer", type=int, metavar="PORT", help="test a broker that is already running on loopback instead")
    add("--rabbitmq", metavar="AMQP_PORT,HTTP_PORT", default=os.environ.get("POSTHORN_RABBITMQ"),
        help="a RabbitMQ 4 on loopback for the tests of links (default: $POSTHORN_RABBITMQ, or the run starts one)")
    add("--faulty-node", metavar="PATH", help="posthornd built with fault injection")
    add("--older-node", metavar="PATH", help="the posthornd of an earlier release, for rolling upgrades")
    add("--sanitized", action="store_true", help="the nodes were built with AddressSanitizer: only the share in sanitized.py runs")
    add("--examples", metavar="DIR", help="where the examples were built")
    add("--stored-actors", metavar="PATH", help="the program built from tests/stores/actors.cpp")
    add("--shop", metavar="PATH", help="dashboard_shop, for the browser tests")
    add("--node-modules", metavar="DIR", help="what npm installed from tests/suites/node/package-lock.json")
    add("--java", metavar="DIR", help="the classes and libraries that the stage java has built")
    add("--pika", metavar="ARCHIVE", help="the sources of pika, with its acceptance tests")
    add("--loader", metavar="PATH", help="the load driver (compiled if not given)")
    add("--powercut", metavar="PATH", help="the power cut layer (compiled if not given)")
    add("--powercut-selftest", metavar="PATH", help="its self-test (compiled if not given)")
    add("--clockshift", metavar="PATH", help="the layer that moves clocks (compiled if not given)")


def _add_selection(add) -> None:
    add("--filter", action="append", default=[], metavar="TEXT", help="only tests whose name contains it; ^TEXT: begins with it")
    add("--skip", action="append", default=[], metavar="TEXT", help="leave these out")
    add("--suite", action="append", default=[], metavar="NAME", help="only these of the kind suites")
    add("--share", type=int, default=1, metavar="N", help="only every Nth test; the seed says which")
    add("--always", action="append", default=[], metavar="TEXT", help="these belong to every share")
    add("--list", action="store_true", help="print the names and run nothing")


def _add_form(add) -> None:
    add("--seed", type=int, help="repeats the random choices of an earlier run")
    add("--across", action="store_true", help="clients are on one node of a cluster, and queues on another")
    add("--replicated", action="store_true", help="the node is one of three, which replicate durable queues and streams")
    add("--encrypted", action="store_true", help="give every node of the end-to-end tests a master key")
    add("--jitter", action="store_true", help="delay the threads of every node at random, which exposes races")
    add("--short", action="store_true", help="as in CI: one real case of each kind. Permutations and large amounts are deferred")
    add("--rounds", type=int, default=0, metavar="N", help="rounds of the tests of crashes, power cuts and clusters")
    add("--disk-rounds", type=int, default=0, metavar="N", help="fill and empty small disks N times, on three file systems")
    add("--fire-seconds", type=float, metavar="N", help="how long random actors are killed under load (20; 5 with --short)")
    add("--pressure-seconds", type=float, metavar="N", help="how long a hundred publishers flood the node (12; 6 with --short)")
    add("--messages", type=int, metavar="N", help="messages of the memory test (5,000,000)")
    add("--failure", action="append", default=[], metavar="KIND", help="only these kinds of failure in cluster_rounds and cluster_bad_week")
    add("--exceptions", default=str(TESTS / "suites" / "exceptions"), metavar="FILE", help="the tests of suites that are known to fail")


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description="Runs tests against an installed Posthorn. See tests/runner/README.md.")
    parser.add_argument("what", nargs="*", metavar="KIND|NAME", help="smoke, e2e, cluster, suites, browser (default: these), upgrades, java, or names")
    _add_programs(parser.add_argument_group("programs").add_argument)
    _add_selection(parser.add_argument_group("which tests run").add_argument)
    _add_form(parser.add_argument_group("how they run").add_argument)
    add = parser.add_argument_group("scheduling").add_argument
    add("--jobs", type=int, metavar="N", help="at most N at a time (five per CPU); 1 runs them in the order of their files")
    add("--time-limit", type=float, metavar="SECONDS", help=f"a job fails after this time ({TIME_LIMIT:g}; none for long forms)")
    add("--times", type=pathlib.Path, metavar="FILE", default=os.environ.get("POSTHORN_TEST_TIMES"),
        help="append each job's wall and CPU time to this file (default: $POSTHORN_TEST_TIMES)")
    add("--update-times", type=pathlib.Path, action="append", metavar="FILE", help="merge such a file into the table, and run nothing")
    parser.set_defaults(with_repeats=True)
    return parser


def parse(kinds: Sequence[str], **defaults: object) -> argparse.Namespace:
    parser = _parser()
    parser.set_defaults(**defaults)
    options = parser.parse_intermixed_args()
    options.what = options.what or list(kinds)
    if options.seed is None:
        options.seed = random.SystemRandom().randrange(10**9)
    if options.jobs is None:
        options.jobs = 1 if options.peer else min(5 * len(os.sched_getaffinity(0)), 40)
    if options.share < 1 or options.jobs < 1:
        parser.error("--share and --jobs are 1 or more")
    if options.across + options.replicated + bool(options.peer) > 1:
        parser.error("give only one of --peer, --across and --replicated")
    if options.peer and options.jobs > 1 and options.what != ["suites"]:
        parser.error("with --peer, only suites can run side by side")
    if not (options.prefix or options.peer or options.list or options.update_times):
        parser.error("--prefix is needed")
    return options


def time_limit(options: argparse.Namespace) -> float:
    parser = _parser()
    is_long = any(getattr(options, name) != parser.get_default(name)
                  for name in ("rounds", "disk_rounds", "fire_seconds", "pressure_seconds", "messages"))
    return options.time_limit or (float("inf") if is_long else TIME_LIMIT)


def rerun_command(options: argparse.Namespace, names: Sequence[str]) -> str:
    parser, words = _parser(), [os.path.relpath(TESTS / "run.py"), *names]
    for name, value in vars(options).items():
        if name not in SELECTING and value != parser.get_default(name):
            for each in value if isinstance(value, list) else [value]:
                words += ["--" + name.replace("_", "-"), *([] if each is True else [str(each)])]
    return shlex.join(["/usr/bin/python3", *words])
