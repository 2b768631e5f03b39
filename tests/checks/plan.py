#!/usr/bin/env python3
"""Decides which of the expensive stages CI runs, and records the stages that pass. docs/building.md explains the rules.

usage: plan.py show [OPTIONS]         the plan, if every stage takes its estimated time
       plan.py next [OPTIONS]         the stage to run now; nothing if there is none
       plan.py omitted [OPTIONS]      `deferred STAGE REASON` for a due stage that was not run, `skipped` for the others
       plan.py changed STAGE          the paths that changed since the stage last passed
       plan.py programs SANITIZER     the unit test programs that it has to run; nothing for all of them
       plan.py turn STAGE             a number that changes when a pass of the stage is recorded, and only then
       plan.py clean                  HEAD, if the working tree is clean
       plan.py record STAGE COMMIT    records a pass, if the working tree is still that commit
       plan.py --self-test

options: --elapsed MINUTES    how long the run has taken so far (for `show`: until the stages that always run have ended)
         --warm               the compiler's cache was warm
         --done STAGE...      the expensive stages that were run already
"""
import argparse
import functools
import pathlib
import sys
import tempfile
from collections.abc import Collection, Sequence
from typing import NamedTuple

from code_changes import SUFFIXES, changed_code
from history import Repository, report, scratch_repository
from records import FILE, Records

# In minutes from the start of the run. CI is killed at 90.
LIMIT = 80
TARGET_COLD = 60
TARGET_WARM = 30
NEVER_PASSED = sys.maxsize

# The unit test programs of tests/meson.build, each with the layers that it tests. The benchmarks are compiled along with `actors`.
PROGRAMS = {
    "mailbox": ("base", "mailbox"),
    "access": ("access",),
    "persist": ("persist",),
    "actors": ("actors", "broker", "durable", "bench"),
    "cluster": ("cluster",),
    "gateway": ("net", "gateway", "client", "management"),
    "node": ("posthorn", "node", "cli"),
    "simulator": ("cluster", "simulator", "scenarios"),
}
PROGRAMS_WITHOUT_CAF = {"mailbox", "access", "persist"}


class Stage(NamedTuple):
    name: str
    minutes: int  # on two slow CPUs with an empty cache, after the normal build
    paths: tuple[str, ...] = ()  # any change to a path that starts with one of these makes it due
    code: tuple[str, ...] = ()  # so does a change to the code of the C++ files there
    programs: tuple[str, ...] = ()  # of a sanitizer, which is due when the code or the tests of one of their layers have changed
    schemas: bool = False  # a change to one of the product's schemas makes it due
    is_urgent: bool = False  # when it is due, it runs first, and the next stage may still end at the limit


BUILD_FILES = ("meson.build", "meson_options.txt", "subprojects/")
# The code that writes the store, or what nodes send to each other.
FORMATS = ("persist/", "mailbox/message/", "mailbox/kafka/", "access/access_registry", "access/group_record", "access/recovery_record",
           "durable/workflows/run_history", "cluster/", "gateway/kafka/peer", "gateway/mqtt/peer_", "gateway/mqtt/records",
           "management/peers/")
STAGES = (
    Stage("upgrades", 14, code=FORMATS, schemas=True, is_urgent=True, paths=("tests/stages/upgrades.sh", "tests/e2e/older_release.py")),
    Stage("models", 4, code=("base/", "mailbox/", "tests/mailbox/")),
    Stage("install", 18, code=("posthorn/", "examples/"),
          paths=(*BUILD_FILES, "cmake/", "posthorn/meson.build", "deploy/meson.build", "deploy/install_headers.py",
                 "deploy/moved_headers.txt", "deploy/posthorn.service.in", "docs/cpp.md", "docs/cpp-testing.md",
                 "tests/install/", "cli/templates/cpp/")),
    Stage("fuzz", 22, paths=("tests/fuzz/",),
          code=("base/", "mailbox/message/", "mailbox/kafka/", "access/", "persist/", "net/", "cluster/links/", "cluster/consensus/",
                "cluster/groups/group_frames", "cluster/schema/schema", "gateway/")),
    Stage("package", 34,
          paths=("bootstrap.sh", "debian/", "deploy/Containerfile", "deploy/meson.build", "deploy/package.sh", "deploy/posthorn.spec",
                 "deploy/posthorn.service.in", "deploy/posthorn.toml", "deploy/roots.sh", "deploy/split_debug.py",
                 "tests/install/packages.py", "deploy/compose/", "deploy/portable/", "tests/install/compose", "tests/install/portable",
                 "docs/installing.md", "docs/quickstart-python.md", "docs/quickstart-typescript.md", "sdk/python/pyproject.toml",
                 "sdk/python/src/posthorn/_binaries.py", "sdk/typescript/package", "sdk/typescript/src/binaries.ts")),
    Stage("source", 30,
          paths=(*BUILD_FILES, "CMakeLists.txt", "cmake/", "deploy/posthorn.wrap", "tests/install/from_source.sh",
                 "tests/install/outside/")),
    Stage("asan_system", 24, paths=("tests/runner/sanitized.py", "tests/e2e/sanitizer.py"),
          code=("base/", "mailbox/", "access/", "persist/", "actors/", "net/", "broker/", "durable/", "cluster/", "gateway/",
                "management/", "node/")),
    Stage("tsan", 42, paths=("tests/tsan.supp",), programs=("persist", "actors", "cluster", "gateway")),
    Stage("asan", 52, programs=tuple(PROGRAMS)),
)


class State(NamedTuple):
    """What has happened to a stage since it last passed."""
    stage: Stage
    age: int  # in commits
    reasons: tuple[str, ...] = ()  # the inputs that changed; the stage is due if there are any
    programs: tuple[str, ...] = ()  # those to run, for a sanitizer; empty for all

    def minutes(self) -> int:
        """A sanitizer builds the libraries that its test programs need, and then builds and runs each program."""
        if not self.programs:
            return self.stage.minutes
        libraries = 6 if set(self.programs) <= PROGRAMS_WITHOUT_CAF else 20
        return min(self.stage.minutes, libraries + 6 * len(self.programs))

    def why(self) -> str:
        if self.age == NEVER_PASSED:
            return "no pass is recorded"
        more = f" and {len(self.reasons) - 1} more" if len(self.reasons) > 1 else ""
        return f"passed {self.age} commits ago; " + (f"{self.reasons[0]}{more} changed" if self.reasons else "its inputs are the same")


def programs_for(stage: Stage, path: str) -> set[str]:
    layer = path.removeprefix("tests/").split("/")[0]
    return {program for program in stage.programs if layer in PROGRAMS[program]}


def state_of(stage: Stage, age: int, paths: Collection[str], code: Collection[str]) -> State:
    """`paths` are all changed paths, and `code` the C++ files whose code has changed."""
    by_path = {path for path in paths if path.startswith(stage.paths) and (path in code or not path.endswith(SUFFIXES))}
    if stage.schemas:
        by_path |= {path for path in paths if path.endswith(".capnp") and not path.startswith(("tests/", "examples/", "bench/"))}
    by_code = {path for path in code if path.startswith(stage.code) or programs_for(stage, path)}
    programs = {program for path in by_code for program in programs_for(stage, path)}
    return State(stage, age, tuple(sorted(by_path | by_code)), () if by_path else tuple(sorted(programs)))


def states_of(repository: Repository, records: Records, stages: Sequence[Stage] = STAGES) -> list[State]:
    @functools.cache
    def changes(commit: str) -> tuple[set[str], set[str]]:
        return set(repository.changed_paths(commit)), set(changed_code(repository, commit))

    passes = records.last_passes()
    return [state_of(stage, passes[stage.name].age, *changes(passes[stage.name].commit)) if stage.name in passes
            else State(stage, NEVER_PASSED, (FILE,)) for stage in stages]


def next_stage(states: Sequence[State], done: Collection[str], elapsed: int, warm: bool) -> State | None:
    """The due stage that passed longest ago, among those that end before the target. The run's first may end at the limit.

    A run that has had no stage but a sanitizer then takes one that is not due, in the same order, if it ends before the target.
    """
    target = TARGET_WARM if warm else TARGET_COLD
    had_sanitizer = any(state.stage.programs for state in states if state.stage.name in done)
    had_other = any(not state.stage.programs for state in states if state.stage.name in done)
    is_first = all(state.stage.is_urgent for state in states if state.stage.name in done)
    waiting = [state for state in states if state.stage.name not in done and not (state.stage.programs and had_sanitizer)]
    due = [state for state in waiting if state.reasons and elapsed + state.minutes() <= (LIMIT if is_first else target)]
    rotating = [state for state in waiting if not (state.reasons or state.stage.programs or had_other)
                and elapsed + state.minutes() <= target]
    candidates = [state for state in due if state.stage.is_urgent] or due or rotating
    return max(candidates, key=lambda state: state.age) if candidates else None


def plan(states: Sequence[State], done: Collection[str], elapsed: int, warm: bool) -> list[State]:
    chosen = next_stage(states, done, elapsed, warm)
    return [chosen, *plan(states, [*done, chosen.stage.name], elapsed + chosen.minutes(), warm)] if chosen else []


def describe(verdict: str, state: State) -> str:
    programs = f" (programs: {' '.join(state.programs)})" if state.programs else ""
    return f"{verdict:9}{state.stage.name:12}{state.minutes():3} min  {state.why()}{programs}"


def omission(state: State) -> str:
    if state.reasons:
        return f"deferred {state.stage.name} the stage is due, but does not fit into this run; {state.why()}"
    return f"skipped {state.stage.name} the stage is not due; {state.why()}"


def self_test() -> int:
    # The cases test the rules, so they have estimates of their own.
    minutes = {"upgrades": 8, "asan_system": 20, "models": 4, "install": 10, "fuzz": 12, "package": 14, "source": 16, "tsan": 30, "asan": 32}
    named = {stage.name: stage._replace(minutes=minutes[stage.name]) for stage in STAGES}

    def due(paths: Sequence[str], code: Sequence[str] = ()) -> dict[str, tuple[str, ...]]:
        states = [state_of(stage, 1, [*paths, *code], code) for stage in STAGES]
        return {state.stage.name: state.programs for state in states if state.reasons}

    def chosen(elapsed: int, warm: bool = False, **ages: int) -> list[str]:
        """A negative age is that of a stage that is not due."""
        states = [State(named[name], abs(age), ("input",) if age > 0 else ()) for name, age in ages.items()]
        return [state.stage.name for state in plan(states, [], elapsed, warm)]

    cases: list[tuple[str, object, object]] = [
        ("a page", due(["docs/cluster.md"]), {}),
        ("a comment in C++", due(["mailbox/queue/a.cpp", "tests/fuzz/a_fuzz.cpp"]), {}),
        ("packaging", due(["debian/control"]), {"package": ()}),
        ("code without threads", due([], ["cli/a.cpp"]), {"asan": ("node",)}),
        ("a message between nodes", due(["cluster/queues/traffic.capnp"]), {"upgrades": ()}),
        ("the schema of an example", due(["examples/bank/bank.capnp"]), {}),
        ("the store's format", "upgrades" in due([], ["persist/tables/store_tables.hpp"]), True),
        ("the members' protocol", "upgrades" in due([], ["cluster/consensus/peer_message.hpp"]), True),
        ("code of the node", "asan_system" in due([], ["gateway/stomp/session.cpp"]), True),
        ("upgrades run first, and displace nothing", chosen(TARGET_COLD - 5, upgrades=1, package=5), ["upgrades", "package"]),
        ("a test with threads", due([], ["tests/cluster/a_test.cpp"]), {"tsan": ("cluster",), "asan": ("cluster", "simulator")}),
        ("suppressions select all programs", due(["tests/tsan.supp"], ["broker/a.cpp"])["tsan"], ()),
        ("the longest overdue first", chosen(20, fuzz=1, package=5, install=3), ["package", "install", "fuzz"]),
        ("only the first may pass the target", chosen(TARGET_COLD - 5, fuzz=1, package=5), ["package"]),
        ("one sanitizer", chosen(0, asan=2, tsan=9), ["tsan"]),
        ("the other sanitizer if the first does not fit", chosen(LIMIT - 30, asan=9, tsan=2), ["tsan"]),
        ("what does not fit is deferred", chosen(LIMIT - 15, source=9, package=5, fuzz=3), ["package"]),
        ("one stage in rotation, the oldest", chosen(10, fuzz=-2, source=-7, asan=-9, tsan=1), ["tsan", "source"]),
        ("no rotation after a stage that was due", chosen(10, fuzz=-2, install=1), ["install"]),
        ("no rotation beyond the target", chosen(TARGET_COLD - 5, fuzz=-2), []),
        ("nor beyond that of a warm run", chosen(TARGET_WARM - 5, warm=True, fuzz=-2), []),
    ]
    with scratch_repository() as repository, tempfile.TemporaryDirectory() as cache:
        records = Records(repository, pathlib.Path(cache))

        def asan() -> tuple[int, tuple[str, ...]]:
            state = states_of(repository, records, [named["asan"]])[0]
            return state.age, state.reasons

        first = repository.commit({"cli/a.cpp": "int a = 1;\n"})
        cases.append(("without a record", asan(), (NEVER_PASSED, (FILE,))))
        records.add("asan", first)
        cases.append(("a record leaves the tree clean", records.clean_commit(), first))
        repository.commit({"cli/a.cpp": "int b = 1;  // renamed\n"})
        cases.append(("after a renaming", asan(), (1, ())))
        repository.write({"cli/a.cpp": "int b = 2;\n"})
        cases.append(("an edit does not leave it clean", records.clean_commit(), None))
        repository.commit({})
        repository.commit({"README.md": "text\n"})
        cases.append(("one more commit skips nothing", asan(), (3, ("cli/a.cpp",))))
        records.cached.unlink()
        last = repository.commit({FILE: "asan 0123456789ab\n"})
        cases.append(("an unknown commit gives way to the record before it", asan(), (4, ("cli/a.cpp",))))
        records.add("asan", last)
        repository.git("checkout", "--quiet", FILE)
        cases.append(("a record in the cache alone", asan(), (0, ())))
    return report(cases)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter, usage=argparse.SUPPRESS)
    parser.add_argument("command", nargs="?", default="show",
                        choices=("show", "next", "omitted", "changed", "programs", "turn", "clean", "record"))
    parser.add_argument("stage", nargs="?")
    parser.add_argument("commit", nargs="?")
    parser.add_argument("--elapsed", type=int)
    parser.add_argument("--warm", action="store_true")
    parser.add_argument("--done", nargs="*", default=[])
    parser.add_argument("--self-test", action="store_true")
    options = parser.parse_args()
    if options.self_test:
        return self_test()
    if (options.command in ("changed", "programs", "turn") and not options.stage) or (options.command == "record" and not options.commit):
        parser.error(f"too few arguments for {options.command}")
    repository = Repository()
    records = Records(repository)
    last_pass = records.last_passes().get(options.stage)
    elapsed = options.elapsed if options.elapsed is not None else (TARGET_WARM if options.warm else TARGET_COLD) - 5
    lines: Sequence[str] = []
    if options.command == "clean":
        lines = (records.clean_commit() or "").split()
    elif options.command == "record":
        if records.clean_commit() == options.commit:
            records.add(options.stage, options.commit)
            lines = [f"{FILE} now says that {options.stage} passed at {options.commit[:12]}; commit it"]
    elif options.command == "changed":
        lines = repository.changed_paths(last_pass.commit) if last_pass else repository.files()
    elif options.command == "turn":
        lines = [repository.git("rev-list", "--count", last_pass.commit) if last_pass else "0"]
    elif options.command == "programs":
        states = states_of(repository, records, [stage for stage in STAGES if stage.name == options.stage])
        lines = [program for state in states for program in state.programs]
    elif options.command == "next":
        lines = [state.stage.name for state in plan(states_of(repository, records), options.done, elapsed, options.warm)[:1]]
    elif options.command == "omitted":
        lines = [omission(state) for state in states_of(repository, records) if state.stage.name not in options.done]
    else:
        states = states_of(repository, records)
        chosen = plan(states, options.done, elapsed, options.warm)
        lines = [f"If the stages that always run take {elapsed} minutes:", *(describe("runs", state) for state in chosen),
                 *(describe("deferred" if state.reasons else "not due", state) for state in states if state not in chosen)]
    for line in lines:
        print(line)
    return 0


if __name__ == "__main__":
    sys.exit(main())
