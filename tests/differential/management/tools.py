#!/usr/bin/env python3
"""The command lines of RabbitMQ: what they print and how they end, compared with what Posthorn says to the same words."""
import argparse
import json
import lzma
import os
import re
import shlex
import subprocess
import sys

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [HERE, os.path.join(HERE, "..", "..", "e2e")]

import api  # noqa: E402
import shape  # noqa: E402

COMMANDS = os.path.join(HERE, "commands.txt")
RECORDED = os.path.join(HERE, "..", "recorded", "rabbitmq-4.3.6-commands.json.xz")


def commands():
    with open(COMMANDS, encoding="utf-8") as file:
        return [line.strip() for line in file if line.strip() and not line.startswith("#")]


def answers(directory, port, http, environment=None, admin=None):
    """Runs all commands, one after the other; `directory` has the programs, but for `admin`, the real rabbitmqadmin."""
    found = {}
    for line in commands():
        words = [word.replace("$amqp", str(port)) for word in shlex.split(line)]
        is_real = admin and words[0] == "rabbitmqadmin"
        program = [sys.executable, admin, "-H", "127.0.0.1", "-P", str(http)] if is_real else [os.path.join(directory, words[0])]
        done = subprocess.run([*program, *words[1:]], capture_output=True, check=False, timeout=600,
                              env={**os.environ, **(environment or {})})
        out, error = (text.decode("utf-8", "replace").replace(str(http), "$http").replace(str(port), "$amqp") for text in
                      (done.stdout, done.stderr))
        found.setdefault(line, []).append({"code": done.returncode, "out": out, "error": error})
    return found


def differences(line, recorded, here):
    """Places where two answers differ. Only what scripts read is compared: exit codes, lists, versions, and that orders are quiet."""
    if recorded["code"] != here["code"]:
        yield "code", recorded["code"], here["code"]
    elif "json" in line:
        left, right = (shape.parsed(re.sub(r"\$(http|amqp)", "0", each["out"])) for each in (recorded, here))
        yield from shape.differences({"shape": shape.of(left)}, {"shape": shape.of(right)})
        if isinstance(left, list) and isinstance(right, list):
            yield from differing_rows([shape.text(each) for each in left], [shape.text(each) for each in right])
    elif re.match(r"rabbitmqctl -[qs] (?!cluster_status)|rabbitmqadmin |.* -q server_version", line) and recorded["code"] == 0:
        left, right = (each["out"].rstrip("\n").split("\n") for each in (recorded, here))
        if left[0] != right[0] and " -s " not in line:
            yield "first line", left[0], right[0]
            left, right = left[1:], right[1:]
        yield from differing_rows(left, right)


def differing_rows(recorded, here):
    """RabbitMQ's rows come in the order of its own tables."""
    if sorted(recorded) != sorted(here):
        yield "rows", *("\n".join(sorted(each for each in some if each not in others)) for some, others in ((recorded, here), (here, recorded)))


def record(options):
    found = answers(options.tools, options.port, options.http)
    with lzma.open(options.file, "wt", encoding="utf-8", preset=9) as file:
        json.dump(found, file, ensure_ascii=False, indent=1)
    print(f"{len(found)} commands")
    return 0


def recorded_answers(options):
    with lzma.open(options.file, "rt", encoding="utf-8") as file:
        return json.load(file)


def prove(options):
    """The proof that the comparison can fail: another exit code each time, and each row of a list that is compared is lost."""
    codes = rows = unseen = 0
    for line, (said, *_) in recorded_answers(options).items():
        codes += 1
        unseen += not list(differences(line, said, {**said, "code": said["code"] + 1}))
        lines = said["out"].splitlines()
        if re.match(r"rabbitmqctl -q list_\w+ ", line) and "json" not in line and said["code"] == 0:
            for at in range(1, len(lines)):
                rows += 1
                unseen += not list(differences(line, said, {**said, "out": "\n".join(lines[:at] + lines[at + 1:])}))
    print(f"{codes} exit codes were changed and {rows} rows were lost, {unseen} of them unseen")
    return 1 if unseen or rows < 30 else 0


def check(options):
    recorded = recorded_answers(options)
    if list(recorded) != list(dict.fromkeys(commands())):
        print("the commands are others than the recorded ones: record them again")
        return 1
    table = api.known("commands", options.across)
    if options.admin:
        table.entries += api.known("real rabbitmqadmin").entries
    with api.broker(options) as (port, http):
        here = answers(options.tools, port, http, {"POSTHORN_URL": f"http://127.0.0.1:{http}"}, options.admin)
    found = [(line, *each) for line, said in recorded.items() for pair in zip(said, here[line])
             for each in differences(line, *pair) if not table.excuses(line, *each)]
    for line, place, left, right in found:
        print(f"{line}\n    {place}: RabbitMQ {api.cut(left, 500)}\n    {' ' * len(place)}  here     {api.cut(right, 500)}")
    left_over = table.left_over(options.mended)
    print(f"{len(commands())} commands, {len(found)} differences")
    return 1 if found or left_over else 0


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("command", choices=["check", "record", "selftest"])
    parser.add_argument("tools", nargs="?", help="the directory of rabbitmqctl and the others")
    parser.add_argument("--posthornd", help="start this one")
    parser.add_argument("--port", type=int, help="AMQP's port of a broker that runs on loopback")
    parser.add_argument("--http", type=int, default=15672, help="the port of its management API (15672)")
    parser.add_argument("--admin", help="check: RabbitMQ's own rabbitmqadmin runs the lines that name it")
    parser.add_argument("--file", default=RECORDED)
    parser.add_argument("--mended", action="store_true", help=api.MENDED)
    parser.add_argument("--across", action="store_true", help=api.ACROSS)
    options = parser.parse_args()
    return {"check": check, "record": record, "selftest": prove}[options.command](options)


if __name__ == "__main__":
    sys.exit(main())
