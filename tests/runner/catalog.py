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
from runner import browser, long_forms, needs, rotation, sanitized, times
from runner.job import job, report
from runner.options import changed_paths

DEFAULT_KINDS = ("smoke", "e2e", "cluster", "suites", "browser")
KINDS = (*DEFAULT_KINDS, "upgrades")
MODES = ("across", "replicated")
SMOKE = ("clients", "cluster_clients")  # Modules.
# The kind `cluster` repeats tests of one node on several: some always, and a share of others that differs from run to run.
ACROSS_ALWAYS, ACROSS_NEVER, ACROSS_SHARE, ACROSS_MESSAGES = ("behaviours_",), ("pressure.",), 10, 1_000_000
REPLICATED, REPLICATED_SHARE = ("behaviours_consuming.", "behaviours_expiry", "quorum_timing.", "deliveries.", "streams."), 2
SHORT_SHARE = 3  # A short run has this fraction of these repeats.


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


def _share(names: Sequence[str], every: int, turn: int, always: Sequence[str] = ()) -> list[str]:
    return [name for at, name in enumerate(names) if (at + turn) % every == 0 or _matches(name, always)]


def _names_of(kind: str, options: argparse.Namespace, mode: str) -> list[str]:
    if kind == "browser":
        return [] if mode or options.peer else [f"browser.{file}" for file in browser.files()]
    if kind == "suites":
        return [f"{mode}:{name}" if mode else name for name in options.suite or one_suite.SUITES]
    if kind == "upgrades":
        return [] if mode or options.peer else _tests(wanted=older_release.is_used_by)
    tests = _tests(wanted=lambda test: bool(options.older_node) or not older_release.is_required_by(test))
    names = _tests(SMOKE) if kind == "smoke" else [name for name in tests if name.startswith("cluster_") == (kind == "cluster")]
    if mode:
        return _in_mode(mode, names)
    if kind == "cluster" and options.with_shares and not options.peer:
        across = _in_mode("across", (name for name in tests if not name.startswith(ACROSS_NEVER)))
        names += _share(across, ACROSS_SHARE, options.turn, [f"^{each}" for each in ACROSS_ALWAYS])
        names += _share(_in_mode("replicated", (name for name in tests if name.startswith(REPLICATED))), REPLICATED_SHARE, options.turn)
    return names


def all_names() -> set[str]:
    """The name of every job, in every mode. Fails if one of the runner's lists names a test that is gone."""
    tests = _tests()
    listed = [*needs.QUIET, *needs.WRITERS, *ACROSS_ALWAYS, *ACROSS_NEVER, *REPLICATED, *long_forms.PREFIXES, *sanitized.PREFIXES]
    listed += [prefix for each in (*pairs.LEFT_OUT.values(), *(group.tests for group in rotation.GROUPS.values())) for prefix in each]
    for prefix in listed:
        if not any(name.startswith(prefix) for name in (*tests, *one_suite.SUITES, *(f"browser.{file}" for file in browser.files()))):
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


def _deferrals(names: Sequence[str], options: argparse.Namespace) -> dict[str, str]:
    changed, reasons = changed_paths(options), {}
    if options.short:
        table = times.read_table()
        reasons = {name: long_forms.REASON for name in names
                   if long_forms.is_deferred(name, table.get(needs.bare(name), times.timing(0, 0)).cpu, changed)}
        repeats = [name for name in names if name != needs.bare(name) and name not in reasons]
        reasons |= dict.fromkeys(set(repeats) - set(_share(repeats, SHORT_SHARE, options.turn)), "repeats on several nodes, which take turns")
    for group, each in rotation.resting(changed, options.turn).items() if options.changed else ():
        reasons |= {name: f"{group}: their inputs are unchanged, and it is not their turn" for name in names
                    if needs.bare(name).startswith(each.tests)}
    return reasons


def choose(options: argparse.Namespace) -> tuple[list[str], dict[str, str]]:
    """Returns the jobs to run, and the reason for each deferred one. A job that is named is never deferred."""
    mode = "across" if options.across else "replicated" if options.replicated else ""
    named = [f"{mode}:{each}" if mode and ":" not in each else each for each in options.what if each not in KINDS]
    if unknown := named and set(named) - all_names():
        raise unknown_name(f"neither a kind nor a test: {', '.join(sorted(unknown))}. --list prints the names")
    names = dict.fromkeys(name for kind in options.what if kind in KINDS for name in _names_of(kind, options, mode))
    wanted = [name for name in names if _passes_filters(name, options) and sanitized.belongs(name, options.sanitized)]
    deferred = _deferrals([name for name in wanted if name not in named], options)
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
