#!/usr/bin/env python3
"""An operator's script from the time of a release: it uses the commands and HTTP routes of that release.

usage: released_script.py COMMIT PREFIX            every answer has to hold what answers_of_COMMIT.json has of it
       released_script.py COMMIT PREFIX --record   writes that file anew; PREFIX has the programs of that commit
       released_script.py --self-test              a lost field, another type and another status have to be found

The script also asks for the help of each command, reads each route that can be read, and tries each route as a user without rights.
Of an answer, the exit code or status is kept, and the names and types of all fields of its JSON, or the options in its help.
A later release may add to them.
"""
import base64
import contextlib
import http.client
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
import urllib.parse

import released_surface

HERE = os.path.dirname(os.path.abspath(__file__))
RECORDINGS = 3  # Some fields depend on timing, so --record keeps only those of all its runs.
DELAYING = {"exchanges": [{"name": "later", "vhost": "/", "type": "x-delayed-message", "durable": True, "auto_delete": False,
                           "internal": False, "arguments": {"x-delayed-type": "direct"}}]}
GRANT = {"configure": ".*", "write": ".*", "read": ".*"}
POLICY = {"pattern": "^kept", "definition": {"max-length": 1000}, "apply-to": "queues", "priority": 1}

# A line is a command, or a method with a path and perhaps a body.
WHILE_IT_RUNS = [
    "bench --uri {amqp} --count 20 --consumers 0 --keep --name kept --size 100",
    "bench --uri {amqp} --count 20 --histogram --exchange topic --keys 2 --queues 2",
    "bench declare --uri {amqp} --queues 5",
    "status", "list queues", "list queues --vhost / --policies", "list queues --streams",
    "alarms raise memory", "alarms list", "alarms clear memory",
    "users add anna first --tags monitoring", "users password anna second", "users tags anna management", "users list",
    "vhosts add shop --description Orders --default-queue-type quorum", "vhosts list",
    "permissions set --vhost shop anna .* .* .*", "permissions list",
    "permissions set-topic --vhost shop anna amq.topic ^a ^b", "permissions list-topic",
    'policies set short ^kept {{"max-length":100}} --apply-to queues --priority 2', "policies list",
    'policies set --operator bound ^kept {{"max-length":200}}', "policies list --operator",
    "limits set --vhost shop max-queues 10", "limits set --user anna max-channels 5", "limits list",
    "definitions export {folder}/all.json", "definitions export --vhost /", "definitions import {folder}/all.json",
    "connections close --user anna maintenance", "connections close --vhost shop maintenance",
    "actors tree --depth 1", "actors show /vhosts", "actors restart /journal", "actors kill /journal", "actors events --count 5",
    "actors show /nobody", "actors kill nobody", "users delete nobody", "nonsense",
    ("POST", "/api/definitions", DELAYING), "delayed list later", "delayed cancel later --all", "delayed cancel later 7",
    "backup {folder}/data {folder}/copy --rate 0", "verify {folder}/data",
    *(("GET", path) for path in (
        "/healthz", "/metrics", "/api/overview", "/api/whoami", "/api/queues", "/api/queues/%2F", "/api/queues/%2F/kept-0",
        "/api/queues/%2F/nothing", "/api/alarms", "/api/users", "/api/users/anna", "/api/users/anna/permissions", "/api/vhosts",
        "/api/vhosts/shop", "/api/vhosts/shop/permissions", "/api/permissions", "/api/topic-permissions", "/api/policies",
        "/api/policies/%2F", "/api/policies/%2F/short", "/api/operator-policies", "/api/operator-policies/%2F", "/api/vhost-limits",
        "/api/vhost-limits/shop", "/api/user-limits", "/api/user-limits/anna", "/api/definitions", "/api/definitions/%2F",
        "/api/actors?path=/&depth=1&children_max=100", "/api/actors/show?path=/vhosts", "/api/actors/events?count=20",
        "/api/delayed/%2F/later?limit=5")),
    "limits clear --vhost shop max-queues", "limits clear --user anna max-channels", "policies clear short",
    "policies clear bound --operator", "permissions clear-topic --vhost shop anna amq.topic", "permissions clear --vhost shop anna",
    "vhosts delete shop", "users delete anna",
    ("PUT", "/api/users/bert", {"password": "third", "tags": "management"}), ("PUT", "/api/vhosts/mail", {}),
    ("PUT", "/api/permissions/mail/bert", GRANT),
    ("PUT", "/api/topic-permissions/mail/bert", {"exchange": "amq.topic", "write": "^a", "read": "^b"}),
    ("PUT", "/api/policies/mail/one", POLICY), ("PUT", "/api/operator-policies/mail/two", POLICY),
    ("PUT", "/api/vhost-limits/mail/max-queues", {"value": 3}), ("PUT", "/api/user-limits/bert/max-connections", {"value": 3}),
    ("POST", "/api/definitions/mail", {"queues": [{"name": "in", "durable": True, "auto_delete": False, "arguments": {}}]}),
    *(("POST", path) for path in ("/api/alarms/disk/raise", "/api/alarms/disk/clear", "/api/actors/restart?path=/vhosts/mail",
                                  "/api/actors/kill?path=/nobody")),
    *(("DELETE", path) for path in (
        "/api/delayed/%2F/later", "/api/delayed/%2F/later/7", "/api/connections/username/bert", "/api/connections/vhost/mail",
        "/api/user-limits/bert/max-connections", "/api/vhost-limits/mail/max-queues", "/api/operator-policies/mail/two",
        "/api/policies/mail/one", "/api/topic-permissions/mail/bert", "/api/permissions/mail/bert", "/api/vhosts/mail",
        "/api/users/bert")),
]
AFTERWARDS = ["verify {folder}/data", "verify {folder}/copy", "status"]


def fields_of(value, path=""):
    """Yields `path: type` for all that a JSON value holds. The entries of a list share a path; null says nothing."""
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from fields_of(inner, f"{path}.{name}")
    elif isinstance(value, list):
        for inner in value:
            yield from fields_of(inner, path + "[]")
    elif value is not None:
        yield f"{path}: {'bool' if isinstance(value, bool) else 'text' if isinstance(value, str) else 'number'}"


def kept_of(status, text):
    if text.startswith("# "):
        found = {line.split()[2] for line in text.splitlines() if line.startswith("# TYPE ")}
    elif "\nUsage: " in text or text.startswith("posthornd: "):
        found = set(re.findall(r"(?<![\w-])--[a-z][a-z0-9-]*", text))
        # A command that is gone prints the help of its parent, whose usage has one word less.
        found.update(f"words:{len(usage.split())}" for usage in re.findall(r"^Usage: ([a-z -]+)", text, re.MULTILINE))
    else:
        found = set()
        while text.startswith(("{", "[")):  # Some commands print several values.
            value, end = json.JSONDecoder().raw_decode(text)
            found.update(fields_of(value))
            text = text[end:].lstrip()
    return " ".join([str(status), *sorted(each.replace(" ", "") for each in found)])


def request(port, method, path, body=None, login="guest:guest"):
    client = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    try:
        client.request(method, path, None if body is None else json.dumps(body),
                       {"Authorization": "Basic " + base64.b64encode(login.encode()).decode(), "Content-Type": "application/json"})
        answer = client.getresponse()
        return answer.status, answer.read().decode(errors="replace")
    finally:
        client.close()


def wait_until(node, what, holds):
    deadline = time.monotonic() + 30
    while node.poll() is None and time.monotonic() < deadline:
        try:
            if holds():
                return
        except OSError:
            pass
        time.sleep(0.02)  # between two polls
    sys.exit(f"timed out waiting until {what}")


def running_since(port, path):
    """Returns when the actor has started, or None if it is not running."""
    status, text = request(port, "GET", f"/api/actors/show?path={path}")
    actor = json.loads(text) if status == 200 else {}
    return actor["since"] if actor.get("state") == "running" else None


@contextlib.contextmanager
def taking_effect(step, port, node):
    """A restart or kill is answered before it happens. A kill that meets a stopping actor would not count as a failure."""
    wait_until(node, "the node is healthy", lambda: request(port, "GET", "/healthz")[0] == 200)
    ending = re.fullmatch(r"(?:actors |/api/actors/)(?:restart|kill)(?: |\?path=)(/\S+)", step if isinstance(step, str) else step[1])
    before = ending and running_since(port, ending[1])
    yield
    if before:
        wait_until(node, f"{ending[1]} runs again", lambda: running_since(port, ending[1]) not in (None, before))


def free_ports():
    with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as other:
        return one.getsockname()[1], other.getsockname()[1]


def answers_of(prefix, folder, further):
    amqp, port = free_ports()
    given = {"amqp": f"amqp://guest:guest@127.0.0.1:{amqp}", "folder": folder}

    def answer_to(step):
        if isinstance(step, tuple):
            user = "".join(f" as {login}" for login in step[3:])
            return f"{step[0]} {urllib.parse.unquote(step[1])}{user}", kept_of(*request(port, *step))
        done = subprocess.run([f"{prefix}/bin/posthorn", "--url", f"http://127.0.0.1:{port}", "--json",
                               *(word.format(**given) for word in step.split())], capture_output=True, text=True, timeout=60, check=False)
        return step, kept_of(done.returncode, done.stdout)

    answers = {}
    with subprocess.Popen([f"{prefix}/bin/posthornd", "--data-dir", f"{folder}/data", "--amqp", f"127.0.0.1:{amqp}", "--http",
                           f"127.0.0.1:{port}", "--log-level", "error", "--node-name", "mq"],
                          stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as node:
        try:
            for step in WHILE_IT_RUNS + further:
                with taking_effect(step, port, node):
                    answers.update([answer_to(step)])
        finally:
            node.terminate()
    done = subprocess.run([f"{prefix}/bin/posthornd", "--help-all"], capture_output=True, text=True, timeout=60, check=False)
    answers["posthornd --help-all"] = kept_of(done.returncode, done.stdout)
    answers["posthornd after SIGTERM"] = str(node.returncode)
    answers.update((f"afterwards: {name}", kept) for name, kept in map(answer_to, AFTERWARDS))
    return answers


def differences(released, present):
    for step, kept in released.items():
        (status, *fields), (status_now, *fields_now) = kept.split(), present[step].split()
        if status != status_now:
            yield f"{step}: ends with {status_now}, and ended with {status}"
        elif lost := sorted(set(fields) - set(fields_now)):
            yield f"{step}: lacks {', '.join(lost)}"


def common_to(runs):
    """The status of the first run, and the fields that all runs have."""
    return {step: " ".join(word for at, word in enumerate(kept.split()) if not at or all(word in each[step].split() for each in runs))
            for step, kept in runs[0].items()}


def main(arguments):
    if arguments == ["--self-test"]:
        released = {"step": kept_of(200, '[{"name": "a", "count": 1}]')}
        found = [len(list(differences(released, {"step": kept_of(*answer)}))) for answer in (
            (200, '[{"name": "b", "count": 2, "more": true}]'), (200, '[{"name": "a"}]'), (200, '[{"name": "a", "count": "1"}]'),
            (404, '[{"name": "a", "count": 1}]'))]
        return found != [0, 1, 1, 1]
    if len(arguments) < 2 or arguments[2:] not in ([], ["--record"]):
        sys.exit(__doc__)
    commit, prefix = arguments[:2]
    file = os.path.join(HERE, f"answers_of_{commit}.json")

    def play(commands):
        with tempfile.TemporaryDirectory(prefix="posthorn-released-") as folder:
            return answers_of(prefix, folder, [*released_surface.steps(commit), *commands])

    if arguments[2:]:
        answers = common_to([play(list(released_surface.help_commands(prefix))) for _ in range(RECORDINGS)])
        with open(file, "w", encoding="utf-8") as out:
            print(json.dumps(answers, indent=1), file=out)
        return 0
    with open(file, encoding="utf-8") as kept:
        released = json.load(kept)
    found = list(differences(released, play([step for step in released if step.endswith("--help")])))
    print(*found, f"{len(released) - len(found)} of {len(released)} answers hold all that they held at {commit}", sep="\n")
    return bool(found)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
