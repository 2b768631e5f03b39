#!/usr/bin/env python3
"""Checks two rules of ADR 40: the product has one JSON parser, and does not search the text of its own errors.

usage: single_ways.py [--self-test]
"""
import re
import sys

from history import Repository, report
from includes import LAYERS

RULES = {
    r"\bjson::(parse\(|parser\b|stream_parser\b)": "use parse_json or json_value",
    r"(error\(\)|\bfailure|\bwhy|\bcause)(\.|->)text(\.(r?find|starts_with|ends_with)\(| [=!]= )": "branch on the error's code or detail",
}


def broken_rules(line: str) -> list[str]:
    return [advice for pattern, advice in RULES.items() if re.search(pattern, line)]


def main(arguments: list[str]) -> int:
    if arguments == ["--self-test"]:
        counts = {"boost::json::parse(text)": 1, 'if (found.error().text.starts_with("no"))': 1, "why->text == words": 1,
                  "parse_json(text)": 0, 'log("failed: " + why.text)': 0}
        return report([(line, len(broken_rules(line)), count) for line, count in counts.items()])
    repository = Repository()
    paths = [path for path in repository.files() if path.endswith((".cpp", ".hpp")) and path.split("/")[0] in LAYERS]
    findings = [f"{path}:{number}: {advice}" for path, text in repository.read(None, paths).items()
                for number, line in enumerate(text.splitlines(), 1) for advice in broken_rules(line)]
    for each in findings:
        print(each)
    return 1 if findings or not paths else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
