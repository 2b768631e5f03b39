"""Turns the kinds, names and filters of the command line into jobs."""
import argparse
import functools
import importlib
from collections.abc import Callable, Iterable, Sequence

import older_release
import one_suite
import one_test
import pairs
import subjects
from runner import browser, long_forms, needs, sanitized, times
from runner.job import job, report

DEFAULT_KINDS = ("smoke", "e2e", "cluster", "suites", "browser")
KINDS = (*DEFAULT_KINDS, "upgrades", "java")
MODES = ("across", "replicated")
SMOKE = ("clients", "cluster_clients")  # Modules.
JAVA = "java_clients"  # This module belongs to no other kind.
# The kind `cluster` repeats tests of one node on several.
ACROSS_NEVER, ACROSS_MESSAGES = ("pressure.",), 1_000_000
REPLICATED = ("behaviours_consuming.", "behaviours_expiry", "quorum_timing.", "deliveries.", "streams.")


class unknown_name(Exception):
    pass


@functools.cache
def _tests_of(module: str) -> dict[str, Callable[..., None]]:
    return {f"{module}.{name[5:]}": value for name, value in vars(importlib.import_module(module)).items()
            if name.startswith("test_") and callable(value)}


def _tests(modules: Iterable[str] = tuple(subjects.MODULES), wanted: Callable[[Callable[..., None]], bool] = callable) -> list[str]:
    return [name for module in modules for name, test in _tests_of(module).items() if wanted(test)]


def _matches(name: str, parts: Sequence[str]) -> bool:
    return any(name.startswith(part[1:]) or needs.bare(name).startswith(part[1:]) if part.startswith("^") else part in name
               for part in parts)


def _in_mode(mode: str, names: Iterable[str]) -> list[str]:
    return [f"{mode}:{name}" for name in names if not pairs.reason_to_leave_out(name)]


def _share(names: Sequence[str], every: int, seed: int, always: Sequence[str]) -> list[str]:
    return [name for at, name in enumerate(names) if (at + seed) % every == 0 or _matches(name, always)]


def _names_of(kind: str, options: argparse.Namespace, mode: str) -> list[str]:
    if kind == "browser":
        return [] if mode or options.peer else [f"browser.{file}" for file in browser.files()]
    if kind == "suites":
        return [f"{mode}:{name}" if mode else name for name in options.suite or one_suite.SUITES]
    if kind == "upgrades":
        return [] if mode or options.peer else _tests(wanted=older_release.is_used_by)
    if kind == "java":
        return [] if mode or options.peer else _tests([JAVA])
    tests = _tests([each for each in subjects.MODULES if each != JAVA],
                   lambda test: bool(options.older_node) or not older_release.is_required_by(test))
    names = _tests(SMOKE) if kind == "smoke" else [name for name in tests if name.startswith("cluster_") == (kind == "cluster")]
    if mode:
        return _in_mode(mode, names)
    if kind == "cluster" and options.with_repeats and not options.peer:
        names += _in_mode("across", (name for name in tests if not name.startswith(ACROSS_NEVER)))
        names += _in_mode("replicated", (name for name in tests if name.startswith(REPLICATED)))
    return names


def all_names() -> set[str]:
    """The name of every job, in every mode. Fails if one of the runner's lists names a test that is gone."""
    tests = _tests()
    names = {*tests, *one_suite.SUITES, *(f"browser.{file}" for file in browser.files()),
             *(name for mode in MODES for name in (*_in_mode(mode, tests), *(f"{mode}:{each}" for each in one_suite.SUITES)))}
    prefixes = [*needs.QUIET, *needs.WRITERS, *ACROSS_NEVER, *REPLICATED, *long_forms.SHORT_REPEATS, *sanitized.PREFIXES,
                *(prefix for each in pairs.LEFT_OUT.values() for prefix in each)]
    if gone := {prefix for prefix in prefixes if not any(name.startswith(prefix) for name in names)} | (long_forms.NAMES - names):
        raise unknown_name(f"a list in tests/runner names tests that do not exist: {', '.join(sorted(gone))}")
    return names


def _passes_filters(name: str, options: argparse.Namespace) -> bool:
    if _matches(name, options.skip):
        return False
    if not options.filter or _matches(name, options.filter):
        return True
    # A suite applies the filters to its own tests.
    return needs.bare(name) in one_suite.SUITES and (
        options.what == ["suites"] or any(part.lstrip("^").startswith(needs.bare(name) + ".") for part in options.filter))


def choose(options: argparse.Namespace) -> tuple[list[str], list[str]]:
    """Returns the jobs to run, and the deferred ones. A job that is named is never deferred."""
    mode = "across" if options.across else "replicated" if options.replicated else ""
    named = [f"{mode}:{each}" if mode and ":" not in each else each for each in options.what if each not in KINDS]
    if unknown := named and set(named) - all_names():
        raise unknown_name(f"neither a kind nor a test: {', '.join(sorted(unknown))}. --list prints the names")
    names = dict.fromkeys(name for kind in options.what if kind in KINDS for name in _names_of(kind, options, mode))
    wanted = [name for name in names if _passes_filters(name, options) and sanitized.belongs(name, options.sanitized)]
    defers = options.short and not options.sanitized
    deferred = [name for name in wanted if defers and name not in named and long_forms.is_deferred(needs.bare(name) if mode else name)]
    wanted = [name for name in wanted if name not in deferred]
    return list(dict.fromkeys(named + _share(wanted, options.share, options.seed, options.always))), deferred


def _run_test(options: argparse.Namespace, name: str, function: Callable[..., None]) -> report:
    outcome, reason, unreaped_cpu = one_test.run(options, name, function)
    return report({name: outcome}, unreaped_cpu, {name: reason} if reason else {})


def _run_suite(options: argparse.Namespace, name: str) -> report:
    outcomes, reasons = one_suite.run(options, name)
    return report(outcomes, reasons=reasons)


def job_named(name: str, given: argparse.Namespace, table: dict[str, times.timing]) -> job:
    mode, _, bare = name.rpartition(":")
    options = argparse.Namespace(**vars(given) | {"across": mode == "across", "replicated": mode == "replicated"})
    options.messages = given.messages or (ACROSS_MESSAGES if options.across and not given.across else 5_000_000)
    module, _, rest = bare.partition(".")
    if bare in one_suite.SUITES:
        return needs.job_for(name, "suites", functools.partial(_run_suite, options, name), table)
    if module == "browser":
        return needs.job_for(name, "browser", lambda: browser.run_file(options, rest), table)
    kind = "cluster" if module.startswith("cluster_") else "e2e"
    return needs.job_for(name, kind, functools.partial(_run_test, options, name, _tests_of(module)[bare]), table)
