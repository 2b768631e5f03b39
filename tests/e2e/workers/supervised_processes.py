"""Worker processes under a node's supervision: [[workers.process]] and `posthorn workers run`."""
import contextlib
import json
import os
import pathlib
import re
import signal
import socket
import subprocess
import sys
import tomllib

import python_sdk
from harness import equal, poll, require, skip
from service_api import command, contains, request
from worker_client import caller

IDLE = "echo ready $$; exec sleep 600"
WORKER = """
import os, pathlib, resource, signal, time, posthorn
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))

@posthorn.actor("job")
class Job:
    def ping(self) -> str:
        return os.environ["POSTHORN_PROCESS"]

    def poison(self) -> None:
        os.kill(os.getpid(), signal.SIGSEGV)

    def slow(self) -> str:
        print("the turn has begun")
        while not pathlib.Path("go").exists():
            time.sleep(0.01)
        return "finished"

posthorn.serve("jobs", [Job])
"""


def table(name, words, **keys):
    """A command that is a string runs in a shell."""
    keys = {"name": name, "command": ["sh", "-c", words] if isinstance(words, str) else words, "max_restart_delay": "1 ms", **keys}
    keys.update({f"environment.{variable}": value for variable, value in keys.pop("environment", {}).items()})
    return "[[workers.process]]\n" + "".join(f"{key} = {json.dumps(value)}\n" for key, value in keys.items())


def configure(t, *tables):
    path = pathlib.Path(t.directory, "posthorn.toml")
    path.write_text("".join(tables), encoding="utf-8")
    return str(path)


def node_with(t, *tables, **arguments):
    node = t.node(options=["--config", configure(t, *tables)], **arguments)
    logged(node, "the node is ready")
    return node


def python_worker(t, **keys):
    pathlib.Path(t.directory, "app.py").write_text(WORKER, encoding="utf-8")
    variables = {"PYTHONPATH": str(python_sdk.SDK / "src"), "PYTHONPYCACHEPREFIX": t.directory}
    node = node_with(t, table("jobs", [sys.executable, "app.py"], directory=t.directory, environment=variables, **keys))
    poll("the worker is connected", lambda: request(node.http_port, "/api/workers")[1], 60)
    return node


def log_of(node):
    return pathlib.Path(node.log_path).read_text(encoding="utf-8")


def logged(node, pattern, number=1):
    """Waits for the match with this number, and returns it."""
    return poll(f"match {number} of {pattern} is logged", lambda: re.findall(pattern, log_of(node))[number - 1:], 60)[0]


def pid_of(node, name, life=1):
    return int(logged(node, rf"/processes/{name}: ready (\d+)\n", life))


def is_alive(pid):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return pathlib.Path(f"/proc/{pid}/stat").read_text(encoding="utf-8").rpartition(")")[2].split()[0] not in "ZX"
    return False


def wait_for_end(*pids):
    poll(f"the processes {pids} have ended", lambda: not any(map(is_alive, pids)), 30)


def metric(node, name, label):
    return int(re.search(rf'^posthorn_worker_{name}{{name="{label}"}} (\d+)', node.http_get("/metrics", 30)[1], re.MULTILINE)[1])


def problems(node):
    return json.dumps(request(node.http_port, "/api/problems")[1])


def workers_run(t, node, *words, **variables):
    process = subprocess.Popen([t.suite.posthorn, "workers", "run", "--data-dir", node.data_dir, *words], cwd=t.directory, text=True,
                               stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env={**os.environ, **variables})
    t.on_exit(process.kill)
    return process


def ends_with(process, code, *parts):
    output = process.communicate(timeout=60)[0]
    equal(process.returncode, code, output)
    contains(output, *parts)


def test_a_process_inherits_nothing_and_ends_with_a_killed_node(t):
    node = node_with(t, table("a", IDLE, count=2, directory=t.directory, environment={"OWN": "hush-hush"}),
                     table("script", "trap '' TERM HUP; sleep 600 & echo ready $!; wait"),
                     environment={"POSTHORN_PASSWORD": "of-the-node", "VAULT_TOKEN": "of-the-node"})
    pids = [pid_of(node, name) for name in ("a.1", "a.2", "script.1")]
    second = pathlib.Path(f"/proc/{pids[1]}")
    poll("sleep has only three descriptors", lambda: (second / "cmdline").read_bytes().startswith(b"sleep")
         and sorted(os.listdir(second / "fd")) == ["0", "1", "2"], 30)
    variables = poll("its environment is readable", lambda: (second / "environ").read_text(encoding="utf-8"))
    contains(variables.split("\0"), f"POSTHORN_URL=ws://127.0.0.1:{node.port}", "POSTHORN_PROCESS=a.2", "OWN=hush-hush")
    require("of-the-node" not in variables, variables)
    require((second / "cwd").samefile(t.directory), "the wrong directory")
    shown = command(t, node, "environment")
    require("sleep 600" in shown and "hush-hush" not in shown, shown)
    equal(metric(node, "processes", "a"), 2)
    node.kill()
    wait_for_end(*pids)


def test_an_operator_restarts_kills_and_reconfigures(t):
    node = node_with(t, table("a", IDLE), table("b", IDLE))
    pid_of(node, "b.1")
    for life, words in enumerate((("restart", "/processes/a.1"), ("kill", "/processes/a.1"), ("restart", "/processes")), 1):
        pid = pid_of(node, "a.1", life)
        command(t, node, "actors", *words)
        wait_for_end(pid)
    changed, kept = pid_of(node, "a.1", 4), pid_of(node, "b.1", 2)
    contains(command(t, node, "actors", "tree", "/processes"), "a.1 process", "b.1 process")
    configure(t, table("a", IDLE, count=2), table("b", IDLE))
    node.process.send_signal(signal.SIGHUP)
    added = pid_of(node, "a.1", 5), pid_of(node, "a.2")
    require(not is_alive(changed), "the old process runs beside its successor")
    configure(t, table("b", IDLE))
    node.process.send_signal(signal.SIGHUP)
    wait_for_end(*added)
    require(is_alive(kept), "an unchanged program was restarted")
    equal(metric(node, "process_failures_total", "a"), 0)
    equal(node.terminate(60)[0], 0)


def test_giving_up_is_a_problem_until_a_restart_or_removal(t):
    failing = table("a", f"test -e fixed || exit 3; {IDLE}", directory=t.directory, max_restarts=4)
    node = node_with(t, failing, table("missing", ["no-such-program"], max_restarts=4))
    logged(node, "gave_up", 2)
    contains(problems(node), "given_up", "/processes/a.1", "exited with status 3", "cannot find the program no-such-program")
    equal(metric(node, "process_failures_total", "a"), 5)
    equal(node.http_get("/healthz", 30)[0], 200)
    pathlib.Path(t.directory, "fixed").touch()
    command(t, node, "actors", "restart", "/processes/a.1")
    os.kill(pid_of(node, "a.1"), signal.SIGKILL)
    pid_of(node, "a.1", 2)
    configure(t, failing)
    node.process.send_signal(signal.SIGHUP)
    poll("the problems have ended", lambda: "given_up" not in problems(node), 30)


def test_the_lowest_restart_limit_allows_for_a_poison_message(t):
    node = python_worker(t, max_restarts=4)
    client = caller(t, node)
    client.tell("job/1", "poison")
    logged(node, "failed: the process was ended by SIGSEGV", 4)
    equal(client.request("job/1", "ping"), "jobs.1")
    equal(metric(node, "process_failures_total", "jobs"), 4)


def test_a_turn_ends_before_the_listeners_close(t):
    node = python_worker(t)
    caller(t, node).tell("job/1", "slow")
    logged(node, "the turn has begun")
    node.process.terminate()
    poll("the worker drains", lambda: request(node.http_port, "/api/workers")[1][0]["state"] == "draining", 20)
    pathlib.Path(t.directory, "go").touch()
    equal(node.process.wait(60), 0)
    node.start()
    equal(caller(t, node).request("job/1", "ping"), "jobs.1")
    equal(node.terminate(60)[0], 0)
    equal(log_of(node).count("the turn has begun"), 1)


def test_a_stop_reaches_the_child_of_a_script_and_kills_a_deaf_process(t):
    node = node_with(t, table("deaf", f"trap '' TERM; {IDLE}", stop_timeout="50 ms"),
                     table("script", "(trap 'sleep 0.1; echo drained; exit' TERM; echo ready 0; while :; do sleep 0.1; done); true"))
    deaf = pid_of(node, "deaf.1")
    pid_of(node, "script.1")
    equal(node.terminate(60)[0], 0)
    require(not is_alive(deaf), "the process has outlived its node")
    contains(log_of(node), "script.1: drained", "deaf.1: the process has not stopped after SIGTERM")


def test_output_and_memory_are_bounded(t):
    hostile = r"printf 'a\033[2J\377\0\t\42b\r\n%05000d\nlast' 0; exec sleep 600"
    node = node_with(t, table("text", hostile), table("flood", "seq 100000; exec sleep 600"),
                     table("leak", [sys.executable, "-c", "import time; kept = b'x' * 40_000_000; time.sleep(600)"], max_memory="30 MiB"),
                     environment={"POSTHORN_LOG_FORMAT": "json"})
    logged(node, "exceeded its max_memory of 30 MiB")
    logged(node, "text.1: 0", 2)
    poll("each line is logged or counted",
         lambda: log_of(node).count("flood.1: ") + metric(node, "process_dropped_lines_total", "flood") == 100000, 60, 0.1)
    contains(log_of(node), "flood.1 writes too fast")
    poll("memory is measured", lambda: metric(node, "process_resident_bytes", "text"), 30)
    equal(node.terminate(60)[0], 0)
    messages = [json.loads(line)["message"].partition("/processes/text.1: ")[2] for line in log_of(node).splitlines()]
    equal(list(filter(None, messages)), ['a?[2J\\xFF? "b', "0" * 4096, "0" * 904, "last"])


def test_settings_are_checked_and_printed(t):
    def printed(text):
        return subprocess.run([t.suite.posthornd, "--config", configure(t, text), "--print-config"], capture_output=True, text=True, check=False)

    for text, reason in ((table("a/b", IDLE), "toml:1: workers.process: name"), (table("a", []), "command: expected"),
                         (table("a", ["x", 1]), "command: expected"), (table("a", ["x\0"]), "command: expected"),
                         (table("a", IDLE) * 2, "two processes"), (table("a", IDLE, max_restarts=3), "poison message"),
                         (table("a", IDLE, count=0), "count"), (table("a", IDLE, user="x"), 'unknown key "user"'),
                         (table("a", IDLE, stop_timeout=5), "stop_timeout"), (table("a", IDLE, environment={"A": 1}), "environment"),
                         ("[[workers.process]]\nname = 'a'", "command is missing"), ("[workers.process]\nname = 'a'", "[[workers.process]]"),
                         ("[workers]\nlisten = 'none'\n" + table("a", IDLE), "needs a listener")):
        done = printed(text)
        equal(done.returncode, 78, text)
        contains(done.stderr, reason)
    keys = {"name": "a", "command": ["b", '"\n'], "directory": "/c", "count": 2, "max_memory": "1 GiB", "max_restarts": 7,
            "max_restart_delay": "2 s", "stop_timeout": "1 min"}
    equal(tomllib.loads(printed(printed(table(words=[], **keys)).stdout).stdout)["workers"]["process"], [keys])


def test_a_program_runs_for_as_long_as_its_command(t):
    node = t.node(listeners=["workers"])
    words = ["status", "run", "--help", "--", "[a,b]", "", "%%", "++", "ä b"]
    report = 'printf "<%s>" "$@" "$OWN" "$POSTHORN_USER" "$POSTHORN_ACCESS_DEFAULT_PASSWORD" "$POSTHORN_URL" "$(pwd -P)"; echo; '
    first = workers_run(t, node, "--count", "2", "--stop-timeout", "1min", "--", "sh", "-c", report + IDLE, "sh", *words,
                        OWN="own", POSTHORN_USER="anna", POSTHORN_ACCESS_DEFAULT_PASSWORD="of-the-node")
    pids = pid_of(node, "sh.1"), pid_of(node, "sh.2")
    ends_with(workers_run(t, node, "--", "sh"), 1, "already runs a program named 'sh'")
    ends_with(workers_run(t, node, "--", "./nothing"), 1, "is not an executable file")
    ends_with(workers_run(t, node, "--count", "0", "--", "true"), 1, "count: expected")
    ends_with(workers_run(t, node, "--max-memory", "much", "--", "true"), 2, "--max-memory")
    first.send_signal(signal.SIGINT)
    expected = [*words, "own", "anna", "", f"ws://127.0.0.1:{node.ports['workers']}", os.path.realpath(t.directory)]
    ends_with(first, 0, "".join(f"<{one}>" for one in expected))
    require(not any(map(is_alive, pids)), "the command has ended before its processes")

    killed = workers_run(t, node, "--", "sh", "-c", IDLE)
    pid = pid_of(node, "sh.1", 2)
    killed.kill()
    wait_for_end(pid)
    last = workers_run(t, node, "--", "sh", "-c", IDLE)
    os.kill(pid_of(node, "sh.1", 3), signal.SIGKILL)
    pid_of(node, "sh.1", 4)
    equal(node.terminate(60)[0], 0)
    ends_with(last, 69, "has failed: the process was ended by SIGKILL", "the node has stopped")


def test_neither_http_nor_definitions_can_name_a_program(t):
    node, marker = t.node(), pathlib.Path(t.directory, "marker")
    process = {"name": "a", "command": ["touch", str(marker)]}
    for path in ("/api/workers", "/api/workers/run", "/api/processes", "/api/config/effective"):
        contains((404, 405), request(node.http_port, path, process)[0])
    for definitions in ({"workers": {"process": [process]}}, {"global_parameters": [{"name": "workers.process", "value": [process]}]},
                        {"posthorn_services": [process]}):
        request(node.http_port, "/api/definitions", definitions)
    # An administrator's URL and password do not replace the data directory.
    remote = t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", "--user", "guest", "--password", "guest", "workers", "run", "--",
                        *process["command"], environment={"POSTHORN_NODE_DATA_DIR": t.directory})
    equal(remote.returncode, 69, remote.stderr)
    for _ in range(2):
        equal(request(node.http_port, "/api/actors/show?path=/processes")[0], 404)
        equal(node.terminate(60)[0], 0)
        node.start()
    require(not marker.exists(), "the program has run")


def answer_to_run(token, secret, user=None):
    """Sends a request without a command to the admin socket."""
    with socket.socket(socket.AF_UNIX) as client:
        # The kernel records the user that connects.
        connect = f"import socket; socket.socket(fileno=0).connect({chr(0) + token['socket']!r})"
        subprocess.run([sys.executable, "-Ic", connect], stdin=client, user=user, check=True)
        client.settimeout(30)
        with contextlib.suppress(ConnectionResetError):
            client.sendall(f"!{secret[1:]}{{name = 'a'}}\n".encode())
            return client.recv(1000).decode()
        return ""


def test_a_program_needs_both_the_token_and_the_user_of_the_node(t):
    token = json.loads(pathlib.Path(t.node().data_dir, "admin-token").read_text(encoding="utf-8"))
    contains(answer_to_run(token, token["token"]), "command is missing")
    equal(answer_to_run(token, "0" * 64), "")
    if os.geteuid() != 0:
        raise skip("only root can connect as another user")
    contains(answer_to_run(token, token["token"], user=65534), "only the user that runs the node")
