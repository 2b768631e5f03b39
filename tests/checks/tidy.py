#!/usr/bin/env python3
"""Runs clang-tidy, with the checks of .clang-tidy, on all C++ that is new or has changed.

usage: tidy.py [--all | --since COMMIT] BUILD_DIR     BUILD_DIR was built by clang++
       tidy.py --self-test                            planted faults have to be found

A file has changed if code_changes.py says so, by default since the commit in .ci/tidy-base. If such a run passes on a clean tree, it
writes HEAD there. In a file that is older than the linters, only findings on changed lines count. A header is read through a source
that includes it.

Most of clang-tidy's time goes into the headers of libraries, so the sources of one target are concatenated and read as one. A source
that seems to shadow a name is then read again alone. Clean results are cached by content, flags and configuration.

The exit code is 77 if this clang-tidy or this build cannot be used.
"""
import argparse
import concurrent.futures
import difflib
import json
import os
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Callable, Collection, Iterable
from typing import NamedTuple

from code_changes import SUFFIXES, changed_code
from history import FIRST_LINTED_COMMIT, ROOT, TIDY_BASE, Repository, report, scratch_repository
from result_cache import ResultCache

SKIPPED = 77
CONFIGURATION = ROOT / ".clang-tidy"
UNIT_SIZE_MAX = 30
DIAGNOSTIC = re.compile(r"^(\S[^:\n]*):(\d+):\d+: (error|warning|note): (.*)$", re.MULTILINE)
INCLUDE = re.compile(r'^#include ["<](.*\.hpp)[">]', re.MULTILINE)

# The files to check, each with the lines on which findings count; None stands for all lines.
Selection = dict[str, frozenset[int] | None]


class Command(NamedTuple):
    """How the sources of one target are compiled."""
    directory: str
    flags: tuple[str, ...]

    def precompiled_header(self) -> str | None:
        return self.flags[self.flags.index("-include-pch") + 1] if "-include-pch" in self.flags else None

    def without_precompiled_header(self) -> "Command":
        return Command(self.directory, tuple(flag for flag in self.flags if flag not in ("-include-pch", self.precompiled_header())))


class Finding(NamedTuple):
    path: str
    line: int
    text: str
    note_path: str = ""  # the file that its first note points to

    def is_compile_error(self) -> bool:
        return self.text.endswith("[clang-diagnostic-error]")

    def is_shadowing(self) -> bool:
        return self.text.endswith("[clang-diagnostic-shadow]")


def flags_of(command: str) -> tuple[str, ...]:
    """A compiler's arguments without input and outputs. Warnings other than -Wshadow are left to the build."""
    words = iter(shlex.split(command))
    flags = []
    for word in words:
        if word in ("-o", "-c", "-MQ", "-MF"):
            next(words)
        elif word not in ("-MD", "-Werror", "-Wno-shadow", "-fcolor-diagnostics") and os.path.basename(word) != "ccache":
            flags.append(word)
    return tuple(flags)


def commands(repository: Repository, build_dir: pathlib.Path) -> dict[str, Command]:
    """How each of our sources is compiled. A source that is part of several targets is taken from the first."""
    ours = {path for path in repository.files() if path.endswith(".cpp")}
    found: dict[str, Command] = {}
    for entry in json.loads((build_dir / "compile_commands.json").read_text(encoding="utf-8")):
        file = pathlib.Path(entry["directory"], entry["file"])
        parts = [str(file)]
        if re.search(r"-unity\d+\.cpp$", file.name) and file.is_file():
            parts = re.findall(r"^#include\s*<(.*)>", file.read_text(encoding="utf-8"), re.MULTILINE)
        command = Command(entry["directory"], flags_of(entry["command"]))
        # A target that is not built by default has no precompiled header yet.
        if not pathlib.Path(command.directory, command.precompiled_header() or "").is_file():
            command = command.without_precompiled_header()
        for part in parts:
            path = os.path.relpath(os.path.realpath(os.path.join(entry["directory"], part)), repository.root)
            if path in ours:
                found.setdefault(path, command)
    return found


def borrowed_commands(sources: Iterable[str], compiled: dict[str, Command]) -> dict[str, Command]:
    """Fuzzers have a build of their own. They are read with the flags of a unit test of the highest layer."""
    tests = [command.without_precompiled_header() for path, command in compiled.items() if path.startswith("tests/node/")]
    return {path: tests[0] for path in sources if tests and path.startswith("tests/fuzz/") and path.endswith(".cpp")}


def changed_lines(old: str, new: str) -> frozenset[int]:
    matcher = difflib.SequenceMatcher(None, old.split("\n"), new.split("\n"), autojunk=False)
    return frozenset(line + 1 for kind, _, _, start, end in matcher.get_opcodes() if kind != "equal" for line in range(start, end))


def select(repository: Repository, since: str, unlinted: set[str]) -> Selection:
    changed = changed_code(repository, since)
    texts = repository.read(None, list(changed))
    return {path: changed_lines(old, texts[path]) if path in unlinted else None for path, old in changed.items()}


def readers(selected: Iterable[str], texts: dict[str, str], compiled: Collection[str]) -> dict[str, str]:
    """Maps each file to the source through which it is read: itself, the source of its name, or the nearest that includes it."""
    included_by: dict[str, set[str]] = {}
    for path, text in texts.items():
        for name in INCLUDE.findall(text):
            beside = os.path.normpath(os.path.join(os.path.dirname(path), name))
            included_by.setdefault(beside if beside in texts else name, set()).add(path)
    found = {}
    for path in selected:
        level, seen = {path}, {path}
        while level and level.isdisjoint(compiled):
            level = {includer for each in level for includer in included_by.get(each, ())} - seen
            seen |= level
        if level:
            own = path.removesuffix(".hpp") + ".cpp"
            found[path] = own if own in level and own in compiled else min(level.intersection(compiled))
    return found


def run_clang_tidy(root: pathlib.Path, sources: list[str], texts: dict[str, str], command: Command) -> list[Finding]:
    """Reads the sources as one file. An #include of each would hide them from the checks that only look at the main file."""
    places = [(source, line + 1) for source in sources for line in range(texts[source].count("\n") + 1)]
    folders = [f"-iquote{folder}" for folder in sorted({(root / source).parent for source in sources})]
    with tempfile.TemporaryDirectory(prefix="posthorn-tidy.") as scratch:
        unit = pathlib.Path(scratch, "unit.cpp").resolve()
        unit.write_text("".join(texts[source] + "\n" for source in sources), encoding="utf-8")
        entry = {"directory": command.directory, "file": str(unit), "arguments": [*command.flags, *folders, "-c", str(unit)]}
        pathlib.Path(scratch, "compile_commands.json").write_text(json.dumps([entry]), encoding="utf-8")
        done = subprocess.run(["clang-tidy", "-p", scratch, "--quiet", f"--config-file={CONFIGURATION}", str(unit)],
                              capture_output=True, text=True, errors="replace", check=False)
    findings: list[Finding] = []
    for name, number, kind, text in DIAGNOSTIC.findall(done.stdout):
        file = os.path.realpath(os.path.join(command.directory, name))
        path, line = places[min(int(number), len(places)) - 1] if file == str(unit) else (os.path.relpath(file, root), int(number))
        if kind != "note":
            findings.append(Finding(path, line, text.replace(",-warnings-as-errors]", "]")))
        elif findings and not findings[-1].note_path:
            findings[-1] = findings[-1]._replace(note_path=path)
    # A crash, or an error without a place, such as a precompiled header that is out of date.
    if done.returncode not in (0, 1) or (done.returncode == 1 and not findings) or re.search(r"^error: ", done.stdout, re.MULTILINE):
        findings.append(Finding(sources[0], 1, f"clang-tidy failed:\n{(done.stdout + done.stderr)[-2000:]} [clang-diagnostic-error]"))
    return findings


def check(repository: Repository, selection: Selection, compiled: dict[str, Command], cache: ResultCache,
          show: Callable[[str], None]) -> dict[str, list[Finding]]:
    """Returns the findings of each file that had to be read."""
    texts = repository.read(None, [path for path in repository.files() if path.endswith(SUFFIXES)])
    reader = readers(selection, texts, compiled)
    for path in sorted(selection.keys() - reader.keys()):
        show(f"{path}: not read, because this build does not compile it")
    inputs = {path: repr((path, texts[path], sorted(selection[path] or ()), selection[path] is None, compiled[source].flags))
              for path, source in reader.items()}
    pending = [path for path in sorted(reader) if not cache.is_clean(inputs[path])]

    def read(sources: list[str]) -> dict[str, list[Finding]]:
        findings = run_clang_tidy(repository.root, sources, texts, compiled[sources[0]])
        # Concatenated sources see each other's names. These may clash, and they shadow nothing.
        if len(sources) > 1 and any(each.is_compile_error() for each in findings):
            return read(sources[:len(sources) // 2]) | read(sources[len(sources) // 2:])
        findings = [each for each in findings if not (each.is_shadowing() and each.note_path in set(sources) - {each.path})]
        results = {}
        for path in (each for each in pending if reader[each] in sources):
            lines = selection[path]
            results[path] = [each for each in findings
                             if each.is_compile_error() or (each.path == path and (lines is None or each.line in lines))]
            if not results[path]:
                cache.mark_clean(inputs[path])
        return results

    targets: dict[tuple[Command, str], list[str]] = {}
    for source in sorted({reader[path] for path in pending}):
        # Each fuzzer defines the same entry point.
        targets.setdefault((compiled[source], source if source.startswith("tests/fuzz/") else ""), []).append(source)
    units = [sources[at:at + UNIT_SIZE_MAX] for sources in targets.values() for at in range(0, len(sources), UNIT_SIZE_MAX)]
    results: dict[str, list[Finding]] = {}
    with concurrent.futures.ThreadPoolExecutor(int(os.environ.get("JOBS") or len(os.sched_getaffinity(0)))) as pool:
        for each in pool.map(read, sorted(units, key=len, reverse=True)):
            results.update(each)
        suspects = {reader[path] for path, findings in results.items()
                    if [reader[path]] not in units and any(each.is_shadowing() and each.note_path != path for each in findings)}
        for each in pool.map(read, [[source] for source in sorted(suspects)]):
            results.update(each)
    return results


def base_commit(repository: Repository) -> str:
    """The last commit that passed. If HEAD does not contain it, as after a rebase, an earlier version of the file applies."""
    file = repository.root / TIDY_BASE
    current = file.read_text(encoding="utf-8") if file.is_file() else ""
    earlier = repository.git("log", "--patch", "--format=", "--no-color", "--", TIDY_BASE)
    commits: list[str] = re.findall(r"^\+?([0-9a-f]{12,})$", f"{current}\n{earlier}", re.MULTILINE)
    return next(filter(repository.is_ancestor, commits), FIRST_LINTED_COMMIT)


def clean_commit(repository: Repository) -> str | None:
    """HEAD, or None if the working tree differs from it in more than the base commit."""
    return None if repository.git("status", "--porcelain", "--", ".", f":!{TIDY_BASE}") else repository.git("rev-parse", "HEAD")


def check_since_base(repository: Repository, passes: Callable[[Selection], bool], max_files: int, show: Callable[[str], None]) -> bool:
    """Checks the changes since the base commit, and advances that commit if they pass."""
    base, head = base_commit(repository), clean_commit(repository)
    selection = select(repository, base, repository.unlinted_files())
    show(f"the code of {len(selection)} files has changed since {base[:12]}")
    if len(selection) > max_files:
        show(f"this run reads at most {max_files} files: run ./bootstrap.sh test tidy on a clean tree, and commit {TIDY_BASE}")
        return False
    if not passes(selection):
        return False
    if selection and head and head == clean_commit(repository):
        (repository.root / TIDY_BASE).write_text(f"{head}\n", encoding="utf-8")
        show(f"{repository.root / TIDY_BASE} now names {head[:12]}; commit that file")
    return True


def base_cases() -> list[tuple[str, object, object]]:
    with scratch_repository() as repository:
        def run(passes: bool, max_files: int = 1) -> tuple[bool, str]:
            return check_since_base(repository, lambda _: passes, max_files, lambda _: None), base_commit(repository)

        first = repository.commit({"a.cpp": "int a = 1;\n"})
        repository.write({TIDY_BASE: f"{first}\n", "a.cpp": "int a = 2;\n"})
        uncommitted = run(True)
        repository.commit({})
        last = repository.commit({TIDY_BASE: "0123456789ab\n"})
        return [("a pass with uncommitted changes", uncommitted, (True, first)), ("an unknown base", base_commit(repository), first),
                ("a failure", run(False), (False, first)), ("too many files", run(True, 0), (False, first)),
                ("a pass", run(True), (True, last))]


def self_test() -> int:
    moved = ("struct text { text(); text(text&&) noexcept; int size(); };\n"
             "int NAME(text a) {\n  text b = std::move(a);\n  return a.size();\n}\n")
    prelude = "#pragma once\nnamespace std { template <class T> T&& move(T& value) { return static_cast<T&&>(value); } }\n"

    def faulty(name: str) -> str:
        return f'#include "prelude.hpp"\nnamespace {name} {{\n{moved.replace("NAME", name)}}}\n'

    with scratch_repository() as repository, tempfile.TemporaryDirectory() as folder:
        base = repository.commit({"prelude.hpp": prelude, "old.cpp": faulty("old"), "renamed.cpp": faulty("before")})
        repository.write({
            "old.cpp": faulty("old") + "int hides(int a) { { int a = 1; return a; } }\n", "renamed.cpp": faulty("after"),
            "a_global.cpp": "int count;\n", "clean.cpp": '#include "header.hpp"\nint twice(int count) { return 2 * count; }\n',
            "a_header.hpp": "extern int total;\n", "a_user.cpp": '#include "a_header.hpp"\n',
            "b.cpp": "int f(int total) { return total; }\n",
            "other/clash.cpp": "static int one;\n", "other/clash_too.cpp": "static int one;\n",
            "header.hpp": faulty("header"), "new.cpp": faulty("fresh"), "other/broken.cpp": "int broken = missing;\n"})
        compiled = {path: Command(str(repository.root), ("clang++", "-std=c++20", "-Wshadow", f"-DFOLDERS={path.count('/')}"))
                    for path in repository.files() if path.endswith(".cpp")}
        cache = ResultCache("tidy", "", pathlib.Path(folder))

        def lines() -> dict[str, list[int]]:
            results = check(repository, select(repository, base, {"old.cpp"}), compiled, cache, print)
            return {path: sorted({each.line for each in findings}) for path, findings in results.items()}

        faults = {"header.hpp": [6], "new.cpp": [6], "old.cpp": [9], "other/broken.cpp": [1]}
        clean = ("a_global.cpp", "a_header.hpp", "a_user.cpp", "b.cpp", "clean.cpp", "other/clash.cpp", "other/clash_too.cpp")
        first = lines()
        repository.write({"clean.cpp": faulty("spoiled") + '#include "header.hpp"\n'})
        return report([("the first run", first, faults | {path: [] for path in clean}),
                       ("with cached results", lines(), faults | {"clean.cpp": [6]}), *base_cases()])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build_dir", nargs="?", type=pathlib.Path)
    parser.add_argument("--all", action="store_true", help="all files that are not older than the linters")
    parser.add_argument("--since", metavar="COMMIT")
    parser.add_argument("--max-files", type=int, default=sys.maxsize, metavar="N", help="fail if more have changed since the base commit")
    parser.add_argument("--self-test", action="store_true")
    options = parser.parse_args()
    if options.self_test:
        return self_test()
    if options.build_dir is None:
        parser.error("which build directory?")
    repository = Repository()
    version = re.findall(r"version \S+", subprocess.run(["clang-tidy", "--version"], capture_output=True, text=True, check=True).stdout)
    compiled = commands(repository, options.build_dir)
    if not compiled:
        parser.error(f"{options.build_dir} compiles none of our sources")
    if not version[0].startswith("version 14.") or not any("clang" in command.flags[0] for command in compiled.values()):
        print("skipped: this needs clang-tidy 14 and a build by clang++; other versions report other findings")
        return SKIPPED
    if not repository.is_ancestor(FIRST_LINTED_COMMIT):
        print("skipped: without the git history, nothing says which files have changed")
        return SKIPPED
    cache = ResultCache("tidy", version[0] + CONFIGURATION.read_text(encoding="utf-8"))

    def passes(selection: Selection) -> bool:
        results = check(repository, selection, borrowed_commands(selection, compiled) | compiled, cache, print)
        findings = sorted({each for found in results.values() for each in found})
        for each in findings:
            print(f"{each.path}:{each.line}: {each.text}")
        print(f"{len(results)} files were read, with {len(findings)} findings")
        return not findings

    if options.all:
        is_clean = passes({path: None for path in set(repository.files()) - repository.unlinted_files() if path.endswith(SUFFIXES)})
    elif options.since:
        is_clean = passes(select(repository, options.since, repository.unlinted_files()))
    else:
        is_clean = check_since_base(repository, passes, options.max_files, print)
    return 0 if is_clean else 1


if __name__ == "__main__":
    sys.exit(main())
