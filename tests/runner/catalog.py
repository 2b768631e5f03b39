"""Turns the kinds, names and filters of the command line into jobs."""
import argparse
import functools
import importlib
from collections.abc import Callable, Iterable, Sequence

import one_suite
import one_test
import pairs
import subjects
from runner import browser, needs, rotation, times
from runner.job import job, report

KINDS = ("smoke", "e2e", "cluster", "suites", "browser")
MODES = ("across", "replicated")
SMOKE = ("clients", "cluster_clients")  # Modules.
# The kind `cluster` repeats tests of one node on several: some always, and a share of others that differs from run to run.
ACROSS_ALWAYS, ACROSS_NEVER, ACROSS_SHARE, ACROSS_MESSAGES = ("behaviours_",), ("pressure.",), 10, 1_000_000
REPLICATED, REPLICATED_SHARE = ("behaviours_consuming.", "behaviours_expiry", "quorum_timing.", "deliveries.", "streams."), 2


class unknown_name(Exception):
    pass


@functools.cache
def _tests_of(module: str) -> dict[str, Callable[..., None]]:
    return {f"{module}.{name[5:]}": value for name, value in vars(importlib.import_module(module)).items()
            if name.startswith("test_") and callable(value)}


def _tests(modules: Iterable[str] = tuple(subjects.MODULES)) -> list[str]:
    return [name for module in modules for name in _tests_of(module)]


def _matches(name: str, parts: Sequence[str]) -> bool:
    return any(name.startswith(part[1:]) or needs.bare(name).startswith(part[1:]) if part.startswith("^") else part in name
               for part in parts)


def _in_mode(mode: str, names: Iterable[str]) -> list[str]:
    return [f"{mode}:{name}" for name in names if not pairs.reason_to_leave_out(name)]


def _share(names: Sequence[str], every: int, turn: int, always: Sequence[str] = ()) -> list[str]:
    return [name for at, name in enumerate(names) if (at + turn) % every == 0 or _matches(name, always)]


def _names_of(kind: str, options: argparse.Namespace, mode: str) -> list[str]:
    if kind == "browser":
        return [] if mode or options.peer else [f"browser.{file}" for file in browser.files()]
    if kind == "suites":
        return [f"{mode}:{name}" if mode else name for name in options.suite or one_suite.SUITES]
    if kind == "smoke":
        names = _tests(SMOKE)
    else:
        names = [name for name in _tests() if name.startswith("cluster_") == (kind == "cluster")]
    if mode:
        return _in_mode(mode, names)
    if kind == "cluster" and options.with_shares and not options.peer:
        across = _in_mode("across", (name for name in _tests() if not name.startswith(ACROSS_NEVER)))
        names += _share(across, ACROSS_SHARE, options.turn, [f"^{each}" for each in ACROSS_ALWAYS])
        names += _share(_in_mode("replicated", (name for name in _tests() if name.startswith(REPLICATED))), REPLICATED_SHARE, options.turn)
    return names


def all_names() -> set[str]:
    """The name of every job, in every mode. Fails if one of the runner's lists names a test that is gone."""
    tests = _tests()
    listed = [*needs.QUIET, *needs.WRITERS, *ACROSS_ALWAYS, *ACROSS_NEVER, *REPLICATED]
    listed += [prefix for each in (*pairs.LEFT_OUT.values(), *(group.tests for group in rotation.GROUPS.values())) for prefix in each]
    for prefix in listed:
        if not any(name.startswith(prefix) for name in tests):
            raise unknown_name(f"a list of the runner names {prefix}, and there is no such test")
    return {*tests, *one_suite.SUITES, *(f"browser.{file}" for file in browser.files()),
            *(name for mode in MODES for name in (*_in_mode(mode, tests), *(f"{mode}:{each}" for each in one_suite.SUITES)))}


def _passes_filters(name: str, options: argparse.Namespace) -> bool:
    if _matches(name, options.skip):
        return False
    if not options.filter or _matches(name, options.filter):
        return True
    # A suite applies the filters to its own tests.
    return needs.bare(name) in one_suite.SUITES and (
        options.what == ["suites"] or any(part.lstrip("^").startswith(needs.bare(name) + ".") for part in options.filter))


def choose(options: argparse.Namespace, resting: Sequence[str]) -> list[str]:
    """`resting` has the prefixes of tests that are left out unless they are named."""
    mode = "across" if options.across else "replicated" if options.replicated else ""
    named = [f"{mode}:{each}" if mode and ":" not in each else each for each in options.what if each not in KINDS]
    if unknown := named and set(named) - all_names():
        raise unknown_name(f"neither a kind nor a test: {', '.join(sorted(unknown))}. --list prints the names")
    names = dict.fromkeys(name for kind in options.what if kind in KINDS for name in _names_of(kind, options, mode))
    wanted = [name for name in names if _passes_filters(name, options) and not needs.bare(name).startswith(tuple(resting))]
    return list(dict.fromkeys(named + _share(wanted, options.share, options.seed, options.always)))


def _run_test(options: argparse.Namespace, name: str, function: Callable[..., None]) -> report:
    outcome, unreaped_cpu = one_test.run(options, name, function)
    return report({name: outcome}, unreaped_cpu)


def job_named(name: str, given: argparse.Namespace, table: dict[str, times.timing]) -> job:
    mode, _, bare = name.rpartition(":")
    options = argparse.Namespace(**vars(given) | {"across": mode == "across", "replicated": mode == "replicated"})
    options.messages = given.messages or (ACROSS_MESSAGES if options.across and not given.across else 5_000_000)
    module, _, rest = bare.partition(".")
    if bare in one_suite.SUITES:
        return needs.job_for(name, "suites", lambda: report(one_suite.run(options, name)), table)
    if module == "browser":
        return needs.job_for(name, "browser", lambda: browser.run_file(options, rest), table)
    kind = "cluster" if module.startswith("cluster_") else "e2e"
    return needs.job_for(name, kind, functools.partial(_run_test, options, name, _tests_of(module)[bare]), table)
