"""The commit at which each stage last passed.

A record is a line `STAGE COMMIT`. Records come from .ci/passed, from its earlier versions, and from the cache directory, where CI
leaves its own. Only a commit that HEAD contains counts: a record from another branch, or from before a rebase, is ignored.
"""
import pathlib
import re
from typing import NamedTuple

from history import Repository, cache_directory

FILE = ".ci/passed"
RECORD = re.compile(r"^\+?([a-z0-9_]+) +([0-9a-f]{7,40})$", re.MULTILINE)
CACHED_RECORDS_MAX = 200


class Pass(NamedTuple):
    commit: str
    age: int  # in commits


def text_of(path: pathlib.Path) -> str:
    return path.read_text(encoding="utf-8") if path.is_file() else ""


class Records:
    def __init__(self, repository: Repository, cache: pathlib.Path | None = None) -> None:
        self.repository = repository
        self.committed = repository.root / FILE
        self.cached = (cache or cache_directory()) / "passed"

    def last_passes(self) -> dict[str, Pass]:
        def git(*arguments: str) -> str:
            return self.repository.run(*arguments, check=False).stdout.decode()

        commits = git("rev-list", "--topo-order", "HEAD").split()
        by_prefix = {commit[:7]: Pass(commit, age) for age, commit in enumerate(commits)}
        earlier = git("log", "--patch", "--format=", "--no-color", "--", FILE)
        passes: dict[str, Pass] = {}
        for stage, commit in RECORD.findall("\n".join((text_of(self.committed), text_of(self.cached), earlier))):
            found = by_prefix.get(commit[:7])
            if found and found.commit.startswith(commit) and (stage not in passes or found.age < passes[stage].age):
                passes[stage] = found
        return passes

    def clean_commit(self) -> str | None:
        """HEAD, if the working tree differs from it in nothing but the records."""
        status = self.repository.run("status", "--porcelain", "--", ".", f":!{FILE}", check=False)
        return self.repository.git("rev-parse", "HEAD") if status.returncode == 0 and not status.stdout else None

    def add(self, stage: str, commit: str) -> None:
        line = f"{stage} {commit[:12]}"
        lines = text_of(self.committed).splitlines()
        comments = [each for each in lines if each.startswith("#")]
        others = [each for each in lines if RECORD.match(each) and each.split()[0] != stage]
        self.committed.parent.mkdir(exist_ok=True)
        self.committed.write_text("\n".join([*comments, *sorted([*others, line]), ""]), encoding="utf-8")
        self.cached.parent.mkdir(parents=True, exist_ok=True)
        self.cached.write_text("\n".join([*text_of(self.cached).splitlines()[-CACHED_RECORDS_MAX:], line, ""]), encoding="utf-8")
