"""`posthorn new --lang ts`, `posthorn dev`, and the quick start that uses them."""
import contextlib
import os
import pathlib
import re
import signal
import socket
import subprocess

from client_languages import needed
from harness import equal, poll, require, run_program
from local_registry import serve_registry
from manual import follow
from ports import free_port
from service_api import contains, request
from subjects import ROOT
from typescript_sdk import SDK, built_sdk, project, script

PAGE = "docs/start/quickstart-typescript.md"
MAIN = SDK / "dist/cli/main.js"


class dev(script):
    """`posthorn dev` in a new project."""

    def __init__(self, t, *options):
        super().__init__(t, [], "", start=False)
        self.folder /= "shop"
        equal(t.posthorn("new", "--lang", "ts", self.folder).returncode, 0)
        self.http_port = free_port()
        self.command = ["node", MAIN, "dev", "--port", str(free_port()), "--http-port", str(self.http_port), *options]

    def save(self, name, text, expected="serving shop"):
        """Replaces the file as an editor does, and returns the output up to the expected text."""
        before = len(self.output())
        (self.folder / ".saved").write_text(text, encoding="utf-8")
        (self.folder / ".saved").rename(self.folder / name)
        poll(f"dev prints {expected!r}", lambda: expected in self.output()[before:], 30)
        return self.output()[before:]

    def add(self):
        return request(self.http_port, "/actors/counter/a/add", {"amount": 1})

    def processes(self):
        found = []
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(OSError):
                found += [pid] if os.path.samefile(f"/proc/{pid}/cwd", self.folder) else []
        return found


def test_the_quick_start(t):
    needed("curl", "npm")
    page = (ROOT / PAGE).read_text(encoding="utf-8")
    shown = re.sub(r"(?s)<!--.*?-->", "", page).partition("\n## ")[2]
    commands = "".join(re.findall(r"(?s)```sh\n(.*?)```", shown)).splitlines()
    require(any(each.startswith("curl") for each in commands[:5]), "curl is not among the first five commands")
    require(re.search(r"(?s)```ts app.ts\n(.*?)```", page)[1].count("\n") <= 25, "the saga has more than 25 lines")
    port = free_port()
    settings = {"registry": f"http://127.0.0.1:{port}", "noproxy": "127.0.0.1", "cache": f"{t.directory}/cache", "omit": "dev",
                "audit": "false", "update_notifier": "false"}
    variables = {f"npm_config_{name}": value for name, value in settings.items()}
    run_program("npm", "pack", "--ignore-scripts", "--pack-destination", t.directory, cwd=built_sdk(), env={**os.environ, **variables})
    follow(t, PAGE, prepare=lambda: serve_registry(port), FOLLOW_SECONDS="240", **variables)
    shop = next(pathlib.Path(t.directory).glob("*/shop"))
    checked = subprocess.run([SDK / "node_modules/.bin/tsc", "--typeRoots", SDK / "node_modules/@types"], cwd=shop, capture_output=True,
                             text=True, check=False)
    equal((checked.returncode, checked.stdout), (0, ""), "the types of the project and the saga")


def test_edits_mistakes_and_their_undoing(t):
    running = dev(t).start().wait_for("serving shop")
    original = (running.folder / "counter.ts").read_text(encoding="utf-8")
    equal(running.add(), (200, 1))
    contains(running.save("counter.ts", original.replace("+= amount", "+= * amount"), "has ended"), "SyntaxError", "counter.ts:8")
    # This handler takes longer than its timeout, as it would at a breakpoint.
    slow = original.replace("state: {", "timeout: 10, state: {").replace("add(", "async add(").replace("+= amount", "+= await step()")
    contains(running.save("counter.ts", "import { step } from './step.js';" + slow, "has ended"), "step.js")
    running.save("step.ts", "export const step = () => new Promise<number>(done => setTimeout(done, 300, 10 * Number(process.env.POSTHORN_DEV)));")
    equal(running.add(), (200, 11))
    (running.folder / "step.ts").unlink()
    running.save("counter.ts", original)
    equal(running.add(), (200, 12))
    first, *_, last = re.findall(r"serving shop, release (\S+)", running.output())
    equal(last, first, "the release after the undo")
    running.save("counter.ts", original.replace("return turn.state.sum", "throw new Error('a bug')"))
    request(running.http_port, "/actors/counter/a/add?wait=0", {"amount": 1})
    running.wait_for("counter.ts:9").process.send_signal(signal.SIGINT)
    running.finish()
    poll("no process is left", lambda: not running.processes())


def test_kill_9_leaves_no_process_even_if_the_worker_hangs(t):
    running = dev(t)
    (running.folder / "app.ts").write_text("import { execSync } from 'node:child_process';"
                                           "execSync('echo it hangs; sleep 600', { stdio: 'inherit' });", encoding="utf-8")
    running.start().wait_for("it hangs")
    require(len(running.processes()) >= 4, "the processes are not found")
    running.kill()
    poll("no process is left", lambda: not running.processes())


def test_a_failed_start_is_explained(t):
    with socket.create_server(("127.0.0.1", free_port())) as taken:
        port = taken.getsockname()[1]
        for options, code, text in ((f"--port {port}", 1, f"port {port} is in use"), ("--port x", 2, "must be a number"), ("--x", 2, "'--x'"),
                                    ("none.ts", 2, "no file 'none.ts'"), ("-- --x", 1, "the node has ended with exit code 64")):
            running = dev(t, *options.split()).start()
            equal(running.process.wait(30), code, options)
            contains(running.output(), text)


def test_other_commands_go_to_the_native_program(t):
    own = project(t)
    (own / "posthorn").write_bytes(MAIN.read_bytes())
    (own / "posthorn").chmod(0o755)
    node = run_program("node", "-p", "process.execPath")[0]
    for variables, word, code, text in (({"PATH": f"{own}:{t.suite.prefix}/bin"}, "--help", 0, "services,workers"),
                                        ({"POSTHORND": t.suite.posthornd}, "nonsense", 2, "nonsense"),
                                        ({"PATH": own}, "--help", 1, "cannot find the native program"),
                                        ({"POSTHORND": own}, "--help", 1, "not an executable file")):
        done = subprocess.run([node, MAIN, word], env=variables, capture_output=True, text=True, timeout=30, check=False)
        equal(done.returncode, code, done.stderr)
        contains(done.stdout + done.stderr, text)
