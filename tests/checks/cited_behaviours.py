#!/usr/bin/env python3
"""Checks that each numbered behaviour of the protocols in COUNTS is in the manual, and that a test cites it.

PAGE lists them below a heading such as "MQTT behaviours", as table rows or list items that begin with the number. An
end-to-end test cites one as [mqtt 7] in its docstring; a unit test or a browser test does so in its name or tags.

usage: cited_behaviours.py [--self-test]
"""
import ast
import re
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

from behaviours import only_skips

ROOT = Path(__file__).resolve().parents[2]
COUNTS = {"mqtt": 24, "stomp": 13, "kafka": 30, "link": 13, "amqp10": 15, "zmtp": 6}
PAGE = "docs/reference/compatibility.md"
NAMES = {"mqtt": "MQTT", "stomp": "STOMP", "kafka": "Kafka", "link": "Link", "amqp10": "AMQP 1.0", "zmtp": "ZeroMQ"}
TESTS = ("tests/e2e/**/*.py", "tests/**/*_test.cpp", "dashboard/tests/browser/*.test.ts")


def listed_in(page: str, protocol: str) -> list[int]:
    section = re.search(rf"^(#+) {re.escape(NAMES[protocol])} behaviours$(.*?)(?=^\1 |\Z)", page, re.MULTILINE | re.DOTALL)
    return [int(row or item) for row, item in re.findall(r"^\| *(\d+) *\||^(\d+)\. ", section[2] if section else "", re.MULTILINE)]


def test_titles(suffix: str, source: str) -> Iterator[str]:
    if suffix != ".py":
        yield from re.findall(r"^\s*(?:TEST_CASE|test)\(([^{]*)", source, re.MULTILINE)
        return
    for each in ast.parse(source).body:
        if isinstance(each, ast.FunctionDef) and each.name.startswith("test_") and not only_skips(each):
            yield ast.get_docstring(each) or ""


def errors_of(protocol: str, count: int, page: str, titles: Iterable[str]) -> Iterator[str]:
    numbers, listed = range(1, count + 1), listed_in(page, protocol)
    cited = {int(number) for title in titles for number in re.findall(rf"\[{protocol} (\d+)\]", title)}
    for number in numbers:
        if listed.count(number) != 1:
            yield f"{PAGE} lists behaviour [{protocol} {number}] {listed.count(number)} times"
        if number not in cited:
            yield f"no test cites [{protocol} {number}]"
    for number in sorted({*listed, *cited} - {*numbers}):
        yield f"there is no behaviour [{protocol} {number}]"


def check() -> Iterator[str]:
    titles = [title for pattern in TESTS for path in ROOT.glob(pattern)
              for title in test_titles(path.suffix, path.read_text(encoding="utf-8"))]
    for protocol, count in COUNTS.items():
        yield from errors_of(protocol, count, (ROOT / PAGE).read_text(encoding="utf-8"), titles)


def self_test() -> Iterator[str]:
    page = "1. a step\n## STOMP behaviours\n1. other\n## MQTT behaviours\n| 1 | first |\n2. second\n## Limits\n| 7 | other |\n"
    test = 'def test_it(t):\n    "[mqtt 1] [mqtt 2]"\n    run()\n'
    cases = [
        ("nothing is wrong", page, ".py", test, 0),
        ("a unit test", page, ".cpp", 'TEST_CASE("it [mqtt 1]",\n  "[mqtt 2]") {}', 0),
        ("a comment in a unit test", page, ".cpp", 'TEST_CASE("it [mqtt 1]") {  // [mqtt 2]\n}', 1),
        ("a behaviour is not listed", page.replace("2. second", ""), ".py", test, 1),
        ("a behaviour is listed twice", page.replace("2. second", "2. a\n2. b"), ".py", test, 1),
        ("another protocol's list", page.replace("MQTT", "Kafka"), ".py", test, 2),
        ("another protocol's number", page, ".py", test.replace("mqtt 2", "stomp 2"), 1),
        ("an unknown number", page, ".py", test.replace("2]", "2] [mqtt 3]"), 1),
        ("a helper function", page, ".py", test.replace("test_it", "helper"), 2),
        ("a test that only skips", page, ".py", test.replace("run()", "raise skip('later')"), 2),
    ]
    for what, text, suffix, source, expected in cases:
        found = list(errors_of("mqtt", 2, text, test_titles(suffix, source)))
        if len(found) != expected:
            yield f"{what}: expected {expected} errors, found {found}"


if __name__ == "__main__":
    sys.exit("\n".join(self_test() if "--self-test" in sys.argv else check()) or 0)
