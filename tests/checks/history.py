#!/usr/bin/env python3
"""What the checks ask git: which files exist, where they came from, and which ones the linters skip.

usage: history.py PATTERN...                lists the files that match and that the linters check, such as '*.py'
       history.py --digest [SETTING...]     prints a digest of the working tree and the settings
       history.py --self-test
"""
import contextlib
import fnmatch
import hashlib
import os
import pathlib
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence

ROOT = pathlib.Path(__file__).resolve().parents[2]
# The commit that added the linters. They skip the files that existed before it.
FIRST_LINTED_COMMIT = "e58f8d0"
# Names the last commit that passed clang-tidy. tidy.py writes it.
TIDY_BASE = ".ci/tidy-base"
FIND_RENAMES = ("--find-renames", "-l0")


class Repository:
    """A git checkout. Where a method takes a commit or None, None is the working tree."""

    def __init__(self, root: pathlib.Path = ROOT) -> None:
        self.root = root

    def run(self, *arguments: str, stdin: bytes = b"", check: bool = True) -> "subprocess.CompletedProcess[bytes]":
        return subprocess.run(["git", "-C", str(self.root), "-c", "core.quotePath=false", *arguments], input=stdin,
                              stdout=subprocess.PIPE, stderr=None if check else subprocess.DEVNULL, check=check)

    def git(self, *arguments: str) -> str:
        return self.run(*arguments).stdout.decode(errors="replace").rstrip("\n")

    def is_ancestor(self, commit: str) -> bool:
        """Whether HEAD contains the commit. False for an unknown commit, and in an unpacked archive."""
        return self.run("merge-base", "--is-ancestor", commit, "HEAD", check=False).returncode == 0

    def files(self) -> list[str]:
        """The files that git tracks or would track; in an unpacked archive, the files that are there."""
        listed = self.run("ls-files", "--cached", "--others", "--exclude-standard", check=False)
        names = listed.stdout.decode().splitlines()
        if listed.returncode != 0 or not names:
            names = [str(path.relative_to(self.root)) for path in self.root.rglob("*")]
            names = [name for name in names if not name.startswith(("build", "packages/", "subprojects/"))
                     and {"build", "dist", "node_modules"}.isdisjoint(name.split("/"))]
        return sorted({name for name in names if (self.root / name).is_file()})

    def files_at(self, commit: str | None) -> list[str]:
        return self.files() if commit is None else self.git("ls-tree", "-r", "--name-only", commit).splitlines()

    def read(self, commit: str | None, paths: Sequence[str]) -> dict[str, str]:
        """The contents of files, all of which exist at the commit."""
        if commit is None:
            return {path: (self.root / path).read_bytes().decode(errors="replace") for path in paths}
        output = self.run("cat-file", "--batch", stdin="".join(f"{commit}:{path}\n" for path in paths).encode()).stdout
        contents, position = {}, 0
        for path in paths:
            start = output.index(b"\n", position) + 1
            end = start + int(output[position:start].split()[-1])
            contents[path] = output[start:end].decode(errors="replace")
            position = end + 1
        return contents

    def digest(self, settings: Sequence[str] = ()) -> str:
        """Covers the name, mode and content of each file, except the one that a test run writes."""
        files = [(name, (self.root / name).stat().st_mode, hashlib.sha256((self.root / name).read_bytes()).digest())
                 for name in self.files() if name != TIDY_BASE]
        return hashlib.sha256(repr((files, *settings)).encode()).hexdigest()[:16]

    def origins(self, base: str, head: str | None = None) -> dict[str, str]:
        """Maps each file of `head` that existed at `base` to the path it had there.

        Renames are followed commit by commit, so a file is still recognized after it was moved and then rewritten.
        """
        renames = (*FIND_RENAMES, "--diff-filter=R", "--name-status")
        steps = self.git("log", "--reverse", "--topo-order", "--format=%x00", *renames, f"{base}..{head or 'HEAD'}", "--").split("\0")
        if head is None:
            steps.append(self.git("diff", *renames, "HEAD", "--"))
        origin = {path: path for path in self.files_at(base)}
        for step in steps:
            moves = [line.split("\t")[1:] for line in step.splitlines() if line]
            origin.update({new: origin.pop(old) for old, new in moves if old in origin})
        return {path: origin[path] for path in self.files_at(head) if path in origin}

    def unlinted_files(self, first_linted: str = FIRST_LINTED_COMMIT) -> set[str]:
        """The files that are older than the linters, by their present paths. Without that history there are none."""
        return set(self.origins(f"{first_linted}^")) if self.is_ancestor(f"{first_linted}^") else set()


def cache_directory() -> pathlib.Path:
    """Where results are kept between runs. It can be deleted at any time."""
    return pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache", "posthorn")


class ScratchRepository(Repository):
    """A repository for self-tests."""

    def write(self, files: dict[str, str | None]) -> None:
        """Writes these files, and deletes those that map to None."""
        for name, text in files.items():
            path = self.root / name
            if text is None:
                path.unlink()
            else:
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(text, encoding="utf-8")

    def commit(self, files: dict[str, str | None]) -> str:
        self.write(files)
        self.git("add", "--all")
        self.git("-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgSign=false",
                 "commit", "--quiet", "--allow-empty", "--message=test")
        return self.git("rev-parse", "HEAD")


@contextlib.contextmanager
def scratch_repository() -> Iterator[ScratchRepository]:
    with tempfile.TemporaryDirectory(prefix="posthorn-check.") as folder:
        repository = ScratchRepository(pathlib.Path(folder).resolve())
        repository.git("init", "--quiet")
        yield repository


def report(cases: Sequence[tuple[str, object, object]]) -> int:
    """Ends a self-test. Each case is its name, what was found and what was expected."""
    wrong = [case for case in cases if case[1] != case[2]]
    for name, found, expected in wrong:
        print(f"{name}: expected {expected!r}, found {found!r}")
    print(f"{len(cases) - len(wrong)} of {len(cases)} cases are right")
    return 1 if wrong else 0


def self_test() -> int:
    with scratch_repository() as repository:
        repository.commit({"a/old.py": "print('old')\n", "kept.py": "print('kept')\n"})
        first = repository.commit({"new.py": "print('new')\n"})
        repository.commit({"a/old.py": None, "b/moved.py": "print('old')\n"})
        repository.commit({"b/moved.py": "something = 'else'\n", "a/old.py": "another = 'file'\n"})

        def changes_digest(files: dict[str, str | None]) -> bool:
            before = repository.digest()
            repository.write(files)
            return repository.digest() != before

        return report([
            ("old files, moved and rewritten", repository.unlinted_files(first), {"b/moved.py", "kept.py"}),
            ("without history", repository.unlinted_files("0123abc"), set()),
            ("the digest after a new file", changes_digest({"untracked.py": "1"}), True),
            ("after an edit", changes_digest({"untracked.py": "2"}), True),
            ("after a move", changes_digest({"untracked.py": None, "untracked.sh": "2"}), True),
            ("after a pass of clang-tidy", changes_digest({TIDY_BASE: first}), False),
            ("contents", repository.read(first, ["new.py", "kept.py"]), {"new.py": "print('new')\n", "kept.py": "print('kept')\n"}),
        ])


def main() -> int:
    patterns = sys.argv[1:]
    if patterns == ["--self-test"]:
        return self_test()
    if patterns[:1] == ["--digest"]:
        print(Repository().digest(patterns[1:]))
        return 0
    if not patterns or patterns[0].startswith("-"):
        print(__doc__, file=sys.stderr)
        return 2
    repository = Repository()
    skipped = repository.unlinted_files()
    for path in repository.files():
        if path not in skipped and any(fnmatch.fnmatchcase(path, pattern) for pattern in patterns):
            print(path)
    return 0


if __name__ == "__main__":
    sys.exit(main())
