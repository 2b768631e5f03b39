"""Collects what AddressSanitizer and UndefinedBehaviorSanitizer report in the processes of one test."""
import pathlib

PREFIX = "sanitizer"


def environment(directory):
    """Each process writes its report to a file in the directory, so a test that expects a node to end cannot hide it."""
    log = f"log_path={directory}/{PREFIX}"
    return {"ASAN_OPTIONS": f"{log}:strict_string_checks=1", "UBSAN_OPTIONS": f"{log}:print_stacktrace=1"}


def reports(directory):
    return "".join(each.read_text(encoding="utf-8", errors="replace") for each in sorted(pathlib.Path(directory).glob(f"{PREFIX}.*")))
