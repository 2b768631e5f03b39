#!/usr/bin/env python3
"""Checks that docs/reference/metrics.md has a row for each metric in the sources, and for no other.

The sources build some names from parts, so tests/e2e/interop/exported_metrics.py also compares the page with running nodes.

usage: metrics.py [--self-test]
"""
import re
import sys

from history import Repository, report
from includes import LAYERS

PAGE = "docs/reference/metrics.md"
EXPORTS = re.compile(r"metrics_text|(counter|gauge|histogram)_(family|singleton)")
# Labels, bounds or a type may come between a name and its help text.
DEFINITION = re.compile(r'"([a-z][a-z0-9_-]*)",\s*(?:(?:\{[^{}]*\}|bounds|"(?:counter|gauge|histogram)"),\s*)*"[A-Z0-9][^"]*(?:"\s*"[^"]*)*\."')
# CAF's registry and management/local/node_metrics.cpp add these parts.
PREFIX, SUFFIX = "(posthorn|rabbitmq(_global_messages|_auth_attempts)?)_", "(_seconds|_bytes)?(_total)?"


def pattern_of(name: str) -> str:
    if name.startswith(("posthorn_", "rabbitmq_")):
        return name
    return "posthorn_" + name.replace("-", "_") + SUFFIX if "-" in name else PREFIX + name + "(_total)?"


def defined_in(source: str) -> set[str]:
    return {*DEFINITION.findall(source), *re.findall(r'\(\s*"(posthorn_\w+)"', source)} if EXPORTS.search(source) else set()


def findings_in(sources: dict[str, str], page: str) -> list[str]:
    rows = set(re.findall(r"^\| `((?:posthorn|rabbitmq)_\w+)", page, re.MULTILINE))
    unused, out = set(rows), []
    for path, source in sources.items():
        for name in sorted(defined_in(source)):
            matching = set(filter(re.compile(pattern_of(name)).fullmatch, rows))
            unused -= matching
            if not matching:
                out.append(f"{path}: the metric {name} has no row in {PAGE}")
    return out + [f"{PAGE}: no source exports {name}" for name in sorted(unused)]


def self_test() -> int:
    sources = {"posthorn_a": 'metrics_text out; out.gauge("posthorn_a", help, 1);',
               "posthorn_a_b_total": 'counter_family("posthorn", "a-b", {"kind"},\n "Two " "parts.", "1", true)',
               "rabbitmq_a": 'metrics_text out; out.begin(prefix + "a", "gauge", "Help.");'}
    cases = [("a row without a metric", len(findings_in({}, "| `posthorn_a` |")), 1)]
    for name, source in sources.items():
        pages = {f"| `{name}{{kind}}` |": 0, "": 1, f"See `{name}`.": 1, f"| `{name}_max` |": 2}
        cases += [(f"{name} with the page {page!r}", len(findings_in({"a.cpp": source}, page)), count) for page, count in pages.items()]
    return report(cases)


def main(arguments: list[str]) -> int:
    if arguments == ["--self-test"]:
        return self_test()
    repository = Repository()
    paths = [path for path in repository.files() if path.endswith((".cpp", ".hpp")) and path.split("/")[0] in LAYERS]
    findings = findings_in(repository.read(None, paths), repository.read(None, [PAGE])[PAGE])
    for each in findings:
        print(each)
    return 1 if findings or not paths else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
