"""A program around `posthorn::run` (tests/run_service), as a node and as a worker: docs/services/cpp.md."""
import json
import os
import pathlib
import signal
import subprocess

from cpp_worker import cpp_worker
from harness import equal, poll, require, skip
from service_api import command, request
from worker_client import actor, caller, manifest
from worker_client import worker as bare_worker

SECRET = "s3cr3t"
WITH_TOKEN = {"POSTHORN_APP_TOKEN": SECRET}


def greeter(t):
    if not t.suite.options.examples:
        raise skip("no --examples given")
    return str(pathlib.Path(t.suite.options.examples).resolve().parent / "tests/run_service/greeter")


def greeter_node(t, *options, **environment):
    node = t.node(start=False, options=options, environment={**WITH_TOKEN, **environment})
    node.binary = greeter(t)
    return node


def saved(t, name, text):
    path = pathlib.Path(t.directory, name)
    path.write_text(text, encoding="utf-8")
    return str(path)


def check_output(t, words, code, *texts, **environment):
    done = subprocess.run([greeter(t), *words], env={**os.environ, **WITH_TOKEN, **environment}, stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, timeout=60, check=False)
    output = " ".join((done.stdout + done.stderr).split())
    equal((done.returncode, [text for text in texts if text not in output], SECRET in output), (code, [], False), f"{words}: {output}")
    return done.stdout


def greet(node):
    status, reply = request(node.http_port, "/actors/greeter/1/Greet", {})
    equal(status, 200, str(reply))
    return reply


def hooks(node):
    return [line.split()[1] for line in node.log_tail(1000).splitlines() if line.startswith("hook: ")]


def test_help_version_and_printed_settings_have_those_of_the_program(t):
    check_output(t, ["--help"], 0, "--app-word TEXT the greeting (hello)", "POSTHORN_APP_TOKEN a secret", "--app-token-file FILE",
                 "--worker [URL]", "--data-dir", "0: none (17)")
    check_output(t, ["--help-all"], 0, "--worker-threads")
    check_output(t, ["--version"], 0, "greeter 1.2 (Posthorn ")
    printed = check_output(t, ["--print-config", "--app-names", "a,b", "--app-rate", "2"], 0, "heartbeat = 17 # default",
                           "rate = 2.0 # from --app-rate", "token is set in POSTHORN_APP_TOKEN")
    check_output(t, ["--print-config", "--config", saved(t, "printed.toml", printed)], 0, 'names = ["a", "b"]')


def test_each_mistake_is_named_and_no_secret_is_shown(t):
    for words, code, text in ((["--app-times", "256"], 78, "from 0 to 255"), (["--app-pause", "5"], 78, "with a unit"),
                              (["--app-rate", "nan"], 78, "a number"), (["--app-wrod", "x"], 64, "`greeter --help-all`"),
                              (["--app-token", SECRET], 64, "--app-token-file"), (["--app-token-file", t.directory + "/no"], 78, "No such file"),
                              (["--worker", "--data-dir", t.directory], 64, "--data-dir is an option of a node"),
                              (["--worker-threads", "2"], 64, "needs --worker"), (["--worker", "--check", "-"], 64, "either")):
        check_output(t, ["--print-config", *words], code, text)
    for line, text in (('wrod = "x"', ":2: unknown key app.wrod: did you mean app.word?"), ("loud = 3", "true or false"),
                       (f"token = {SECRET}", "invalid TOML"), (f'token = ["{SECRET}"]', "expected a string")):
        check_output(t, ["--print-config", "--config", saved(t, "bad.toml", f"[app]\n{line}\n")], 78, text)
    check_output(t, ["--print-config"], 78, "app.token is required", POSTHORN_APP_TOKEN="")
    check_output(t, ["--print-config"], 78, "both set", POSTHORN_APP_TOKEN_FILE=saved(t, "token", SECRET))
    check_output(t, ["--print-config"], 78, "did you mean POSTHORN_APP_WORD?", POSTHORN_APP_WROD="x")
    check_output(t, ["--worker", "ftp://"], 78, "greeter: the URL of a node is invalid")
    check_output(t, greeter_node(t).command()[1:], 64, "add --worker", POSTHORN_PROCESS="greeter-1")


def test_a_node_takes_settings_from_each_source_and_restarts_with_its_service(t):
    def write_file(pause):
        return saved(t, "greeter.toml", f'[node]\ndata_dir = "{t.directory}/node/data"\n[worker]\nthreads = 1\n'
                                        f'[app]\nword = "file"\ntimes = 2\npause = "{pause}"\nnames = ["a", "b"]\n')
    file = write_file("3 s")
    node = greeter_node(t, "--config", file, "--app-word", "flag", "--app-loud", "--app-token-file", saved(t, "token", SECRET + "2\n"),
                        POSTHORN_APP_WORD="variable", POSTHORN_APP_TIMES="7")
    node.start()
    equal(greet(node), {"text": f"flag 7 1 0.5 3000 2 {SECRET}2", "count": 1})
    require("a node does not use these settings: worker.threads" in node.log_tail(1000), "the unused setting is not in the log")
    listed = t.posthorn("list", "queues", environment={"POSTHORN_CONFIG": file})
    require("exit" in listed.stdout, f"the command line does not find the node by its file: {listed.stderr}")

    write_file("4 s")
    node.process.send_signal(signal.SIGHUP)
    poll("the log names the setting", lambda: "needs a restart key=app.pause" in node.log_tail(), 30)
    command(t, node, "stop_app")
    command(t, node, "start_app")
    poll("the node runs again", node.healthy, 30)
    equal(greet(node), {"text": f"flag 7 1 0.5 4000 2 {SECRET}2", "count": 2})
    equal(node.terminate()[0], 0)
    equal(hooks(node), ["start", "stop"] * 2)
    require(SECRET not in node.log_tail(1000), "the log contains the secret")


def test_the_program_can_fail_or_stop_its_node(t):
    for step, code, texts in (("service", 78, ["greeter: the service is broken"]), ("once", 75, ["too early"]),
                              ("start", 69, ["greeter: on_start has failed: the start is broken", "hook: stop"]),
                              ("exit", 0, ["hook: stop", "the node has stopped"])):
        check_output(t, greeter_node(t, "--app-failure", step).command()[1:], code, *texts)


def test_the_same_program_is_a_worker(t):
    node = t.node()
    file = saved(t, "shared.toml", '[amqp]\nheartbeat = 5\n[app]\nword = "hi"\n[log]\nformat = "json"\n')
    worker = cpp_worker(t, node, "--worker", "--config", file, "--worker-name", "w1", program=greeter(t), environment=WITH_TOKEN).serving()
    equal(greet(node)["text"], f"hi 1 0 0.5 1000 0 {SECRET}")
    equal([each["name"] for each in request(node.http_port, "/api/workers")[1]], ["w1"])
    saved(t, "shared.toml", "")
    worker.process.send_signal(signal.SIGHUP)
    worker.wait_for('"key":"app.word"')
    equal(worker.terminate(), 0)
    equal([json.loads(line)["message"] for line in worker.output().splitlines()][:2],
          ["a worker does not use these settings: amqp.heartbeat", "a worker has no node, so the program's on_start and on_stop do not run"])
    check_output(t, ["--worker", f"ws://guest:{SECRET}@127.0.0.1:{node.port}"], 78, "greeter: ")


def test_the_program_checks_the_stored_states_of_a_node_or_an_export(t):
    node = greeter_node(t)
    node.start()
    greet(node)
    url = f"http://127.0.0.1:{node.http_port}"
    export = t.posthorn("--url", url, "actors", "export", "greeter/").stdout
    check_output(t, ["--check", url], 0, "states: 1 passed, 0 would fail")
    line = json.loads(export)
    for change, code, *texts in (({}, 0, "states: 2 passed, 0 would fail"),
                                 ({"state": {"visits": 1}}, 0, "greeter/2 passed with a warning", "visits"),
                                 ({"state": {"count": "many"}}, 1, "greeter/2 would fail", "states: 1 passed, 1 would fail"),
                                 ({"version": 1}, 1, "greeter/2 would fail"), ({"actor": "waiter/1"}, 1, "the code has no kind 'waiter'")):
        check_output(t, ["--check", saved(t, "states.jsonl", export + json.dumps({**line, "actor": "greeter/2", **change}) + "\n")], code, *texts)
    equal(t.posthorn("--url", url, "actors", "export", "greeter/").stdout, export, "the states after the checks")

    # A worker of another release has stored a state that the program cannot read.
    other = t.node("other")
    newer = {**actor("greeter", "Greet"), "version": 1}
    bare_worker(t, other, manifest("greetings", newer)).serve(lambda *_: {"state": {"count": 1}, "version": 1, "reply": 1})
    caller(t, other).request("greeter/7", "Greet")
    check_output(t, ["--check", f"http://127.0.0.1:{other.http_port}"], 1, "greeter/7 would fail", "states: 0 passed, 1 would fail")
