#!/usr/bin/env python3
"""The management API, asked what RabbitMQ has been asked: every answer is compared with the recorded one. See README.md."""
import argparse
import collections
import contextlib
import json
import lzma
import os
import re
import sys
import tempfile

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "..", "e2e")]

import harness  # noqa: E402
import proofs  # noqa: E402
import shape  # noqa: E402
import story  # noqa: E402

MENDED = "check: take what is no fault any more out of faults.json"
ACROSS = "check: the broker is the front of two nodes; across.json says what that changes"
RECORDED = os.path.join(HERE, "..", "recorded", "rabbitmq-4.3.6-management.jsonl.xz")


class known:
    """Differences that are known, with their reasons: those that are meant, and faults that nobody has mended yet.

    `about` says which of them: "requests", "commands" or "definitions".
    """

    def __init__(self, about, across=False):
        self.about, self.entries = about, []
        for name, is_fault in [("intended.json", False), ("faults.json", True)] + ([("across.json", False)] if across else []):
            with open(os.path.join(HERE, name), encoding="utf-8") as file:
                self.entries += [{**entry, "is_fault": is_fault} for entry in json.load(file)[about]]
        self.used = set()

    def excuses(self, request, place, recorded, here):
        """Whether an entry allows it: all of its expressions have to match the whole of what they are about."""
        told = {"request": request, "place": place, "recorded": recorded, "here": here}
        for entry in self.entries:
            if all(matches(entry[name], value) for name, value in told.items() if name in entry):
                self.used.add(entry["name"])
                return True
        return False

    def left_over(self, are_mended=False):
        """Tells what is still a fault. Entries that nothing has shown are mistakes in the tables: they are printed and returned.

        Faults among them go out of their table if they `are_mended`.
        """
        for entry in self.entries:
            if entry["name"] in self.used and entry["is_fault"]:
                print(f"still a fault: {entry['name']}")
        if are_mended:
            self.entries = [entry for entry in self.entries if entry["name"] in self.used or not entry["is_fault"]]
            take_out(self.about, {entry["name"] for entry in self.entries})
        left = [entry["name"] for entry in self.entries if entry["name"] not in self.used]
        for name in left:
            print(f"{name!r} was never seen: take it out of its table")
        return left


def take_out(about, kept):
    """Writes the table of faults again, with these alone of one kind."""
    path = os.path.join(HERE, "faults.json")
    with open(path, encoding="utf-8") as file:
        faults = json.load(file)
    faults[about] = [entry for entry in faults[about] if entry["name"] in kept]
    with open(path, "w", encoding="utf-8") as file:
        file.write(json.dumps(faults, indent=2, ensure_ascii=False) + "\n")


def matches(pattern, value):
    if pattern is None or value is None:
        return pattern is value
    return re.fullmatch(pattern, str(value), re.DOTALL) is not None


@contextlib.contextmanager
def broker(options):
    """AMQP's port and HTTP's of the broker to be asked: one that runs, or a Posthorn that is started here."""
    if options.port:
        yield options.port, options.http
        return
    with tempfile.TemporaryDirectory(prefix="posthorn-management-") as directory:
        node = harness.node(options.posthornd, directory)
        try:
            node.start(60)
            yield node.port, node.http_port
        finally:
            node.stop()


def merged(first, second):
    """One answer of two to the same request: the types of both; values that chance has changed are left out."""
    if "shape" not in first or first["status"] != second["status"]:
        return first if first.get("status") != 500 else second  # a defect that shows now and then
    kinds = {path: sorted({*first["shape"].get(path, []), *second["shape"].get(path, [])})
             for path in {**first["shape"], **second["shape"]}}
    answer = {**first, "shape": kinds}
    if first["values"] != second["values"]:
        answer["values"] = without_chance(first["values"], second["values"])
    return answer


def without_chance(first, second):
    if isinstance(first, dict) and isinstance(second, dict):
        return {name: without_chance(each, second[name]) for name, each in first.items()
                if name in second and (each == second[name] or isinstance(each, (dict, list)))}
    if isinstance(first, list) and isinstance(second, list) and len(first) == len(second):
        left, right = (sorted(each, key=shape.name_of) for each in (first, second))
        ordered = [*map(shape.name_of, first)] == [*map(shape.name_of, second)]
        return [without_chance(*pair) for pair in zip(first, second)] if ordered else \
            {"in any order": [without_chance(*pair) for pair in zip(left, right)]}
    return first if first == second else {}


def record(options):
    steps, rounds = story.read(), []
    for _ in range(2):
        rounds.append(story.player(options.port, options.http, 60).play(steps))
    late = [(steps[index], answer["until"]) for index, answer in enumerate(rounds[0]) if answer.get("until")]
    for step, missing in late:
        print(f"{story.title(step)}: {missing}")
    for step, *answers in zip(steps, *rounds):
        if answers[0].get("status") != answers[1].get("status") and 500 not in [each["status"] for each in answers]:
            print(f"{story.title(step)}: {' and then '.join(str(each.get('status')) for each in answers)}")
            late.append(step)
    if late:
        print("nothing is written")
        return 1
    with lzma.open(options.file, "wt", encoding="utf-8", preset=9) as file:
        for step, *answers in zip(steps, *rounds):
            file.write(json.dumps([story.title(step), merged(*answers)], ensure_ascii=False, sort_keys=True) + "\n")
    print(f"{len(steps)} answers, {os.path.getsize(options.file)} octets")
    return 0


def recorded_answers(path):
    with lzma.open(path, "rt", encoding="utf-8") as file:
        return [json.loads(line) for line in file]


def compare(rows, answers, table):
    """All differences that nobody knew: (request, place, recorded, here)."""
    return [(title, *difference) for (title, recorded), here in zip(rows, answers)
            for difference in shape.differences(recorded, here) if not table.excuses(title, *difference)]


def report(found, count):
    """What differs, each with a few of the requests whose answers show it; fields that are missing in the same answers stand together."""
    kinds, missing = collections.defaultdict(list), collections.defaultdict(list)
    for title, *difference in found:
        kinds[tuple(difference)].append(title)
    for (place, recorded, here), titles in list(kinds.items()):
        if place.startswith("field ") and here is None:
            missing[tuple(titles)].append(f"{place.removeprefix('field ')} ({recorded})")
            del kinds[place, recorded, here]
    lines = [(f"{place}: RabbitMQ {cut(recorded)}, here {cut(here)}", titles) for (place, recorded, here), titles in kinds.items()]
    for line, titles in lines + [("missing here: " + ", ".join(fields), titles) for titles, fields in missing.items()]:
        print(line)
        for title in titles[:4]:
            print(f"    {title[:200]}")
        if len(titles) > 4:
            print(f"    and {len(titles) - 4} more")
    differing = len({title for title, *_ in found})
    print(f"{count} requests, {len(found)} differences of {len(kinds) + len(missing)} kinds in {differing} answers")


def cut(value, size=300):
    value = str(value)
    return value if len(value) <= size else value[:size] + "…"


def check(options):
    steps, rows = story.read(), recorded_answers(options.file)
    if [story.title(step) for step in steps] != [title for title, _ in rows]:
        print("the story is another than the recorded one: record it again")
        return 1
    table = known("requests", options.across)
    with broker(options) as ports:
        answers = story.player(*ports, 10).play(steps)
    found = compare(rows, answers, table)
    left = table.left_over(options.mended)
    report(found, len([step for step in steps if step[0] != "*"]))
    return 1 if found or left else 0


def prove(options):
    failed = proofs.main(recorded_answers(options.file), known("requests"))
    print(f"{failed} of the proofs failed" if failed else "whatever was wrong was seen")
    return 1 if failed else 0


def show(options):
    """What the recording has for requests that contain a text."""
    for title, answer in recorded_answers(options.file):
        if options.text in title:
            print(title)
            print(json.dumps(answer, ensure_ascii=False, indent=1, sort_keys=True))
    return 0


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("command", choices=["check", "record", "selftest", "show"])
    parser.add_argument("text", nargs="?", default="", help="show: a part of the request")
    parser.add_argument("--posthornd", help="start this one")
    parser.add_argument("--port", type=int, help="AMQP's port of a broker that runs on loopback")
    parser.add_argument("--http", type=int, default=15672, help="the port of its management API (15672)")
    parser.add_argument("--file", default=RECORDED)
    parser.add_argument("--mended", action="store_true", help=MENDED)
    parser.add_argument("--across", action="store_true", help=ACROSS)
    options = parser.parse_args()
    if options.command in ("check", "record") and not (options.port or options.posthornd):
        parser.error("--port or --posthornd is needed")
    return {"check": check, "record": record, "selftest": prove, "show": show}[options.command](options)


if __name__ == "__main__":
    sys.exit(main())
