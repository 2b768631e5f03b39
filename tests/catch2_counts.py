#!/usr/bin/env python3
"""Prints "PASSED FAILED": the test cases in the XML reports of Catch2 programs. Then a line for each skip and failure.

A report that is missing its end comes from a program that died: one more failure. So is a call without reports.
"""
import html
import os
import re
import sys


def counts(text):
    found = re.search(r'<OverallResultsCases successes="(\d+)" failures="(\d+)" expectedFailures="(\d+)"', text)
    if found is None:
        return text.count("</TestCase>"), 1
    successes, failures, expected = map(int, found.groups())
    return successes + expected, failures


reports = [open(path, encoding="utf-8", errors="replace").read() if os.path.exists(path) else "" for path in sys.argv[1:]]
results = [counts(text) for text in reports] or [(0, 1)]
print(sum(passed for passed, _ in results), sum(failed for _, failed in results))
for reason in re.findall(r"<Skip\b[^>]*>(.*?)</Skip>", "".join(reports), re.DOTALL):
    print("skipped", *reason.split())
for path, text, (_, failed) in zip(sys.argv[1:], reports, results):
    cases = re.findall(r'<TestCase name="([^"]*)"(.*?)(?=<TestCase |\Z)', text, re.DOTALL) if failed else []
    names = [html.unescape(name) for name, body in cases if '<OverallResult success="true"' not in body]
    for name in names[:20] or ["the program did not finish"] * min(failed, 1):
        print("FAILED", os.path.basename(path).split(".")[0] + ":", *name.split())
