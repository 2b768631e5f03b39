"""The SDKs of the latest release work with this node, and the histories that any release records replay in this tree's SDKs.

The released SDKs and their tests come from the git history. tests/scenarios/README.md explains the scripts.
"""
import os
import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import python_sdk
from harness import equal, poll, require, skip
from languages import wait_for_workers
from older_release import OlderRelease
from subjects import ROOT
from typescript_sdk import built_sdk, script
from worker_client import caller

# 0.4.0 and 0.5.0. Their histories are stored data, so no release leaves this list.
RELEASES = ("33774bc7", "4b591413")

# These workers serve a release's scenario kinds, and print each step that they run. `count` starts at the number of the deploy.
PYTHON_WORKER = """
import itertools, os, types, posthorn, scenario_kinds
stage = scenario_kinds.Stage()
stage.node = types.SimpleNamespace(kill_worker=None)
stage.outside = types.SimpleNamespace(append=lambda name: os.write(1, f"ran {name}\\n".encode()))
stage.counter = itertools.count(int(os.environ["POSTHORN_RELEASE"]))
posthorn.serve("scenarios", scenario_kinds.kinds_of(stage, "first"))
"""
TYPESCRIPT_WORKER = """
import { serve } from 'posthorn';
import { boxKind, flowKinds, Stage } from './scenario-kinds.js';
const stage = new Stage();
stage.outside.push = name => console.log(`ran ${name}`);
stage.count = process.env.POSTHORN_RELEASE - 1;
await serve('scenarios', [boxKind(stage, false), ...flowKinds(stage, false)]);
"""

# A run announces that it has reached this point, and waits there for the upgrade.
PAUSE = ["inOrder", ["send", "box/paused", [["note", "x"]]], ["signal"]]
CALL = ["call", "box/called", [["note", "n"], ["reply"]]]
# The script and the result of each run.
RUNS = {
    "values": ([["count"], ["version"], ["hours"], ["publish", "p"], PAUSE, ["count"]], "1 1 0 go 2"),
    "steps": ([["step", "a", {"failTimes": 1, "retryMin": 1}], ["try", ["step", "b", {"rejects": True}]], PAUSE, ["step", "new", {}]],
              "a caught go new"),
    "calls": ([CALL, ["try", ["call", "box/a", [["reject", "no"]]]], ["call", "box/b", [["defer"]], 1], PAUSE, CALL], "n caught late go n n"),
    "timers": ([["sleep", 1], ["sleepUntil", 2], ["signal", 1], PAUSE], "slept slept late go"),
    "children": ([["child", "flow/", [["text", "c"]]], ["try", ["child", "flow/failing", [["fail", "no"]]]], PAUSE], "c caught go"),
    "race": ([["any", ["signal"], ["sleep", 1]], ["any", ["sleep", 3_600_000], ["step", "d", {}]], PAUSE], "slept d go"),
    "branches": ([["all", ["inOrder", ["sleep", 1], ["step", "e", {}]], ["inOrder", ["step", "f", {}], ["sleep", 1]]], PAUSE],
                 "slept e f slept go"),
    "continued": ([["sleep", 1], ["continue", [["guard", ["text", "guarded"], ["text", "old"]], PAUSE]]], "guarded go"),
    "updated": ([["update"], PAUSE], "word go"),
}
CANCELLED = [["step", "g", {"undo": True}], ["onCancel", ["step", "clean", {}], PAUSE]]


def run(t: Any, folder: Path, *command: str | Path) -> str:
    done = subprocess.run(command, cwd=folder, env={**os.environ, "POSTHORND": t.suite.posthornd}, capture_output=True, text=True,
                          timeout=300, check=False)
    equal(done.returncode, 0, done.stdout + done.stderr)
    return done.stdout


def released_sdk(t: Any, commit: str, language: str) -> Path:
    if not (ROOT / ".git").exists():
        raise skip("the released SDKs come from the git history")
    tree = Path(t.directory, commit)
    run(t, ROOT, "git", "archive", "-o", f"{tree}.tar", commit, f"sdk/{language}", "tests/scenarios", "tests/e2e/ports.py")
    shutil.unpack_archive(f"{tree}.tar", tree)
    sdk = tree / "sdk" / language
    if language == "typescript":
        (sdk / "node_modules").symlink_to(built_sdk() / "node_modules")
        for project in (".", "tests"):
            run(t, sdk, "node_modules/.bin/tsc", "--noCheck", "-p", project)
    return sdk


def test_python_passes_its_own_tests(t: Any) -> None:
    output = run(t, released_sdk(t, RELEASES[-1], "python"), sys.executable, "-m", "pytest", "-q", "--basetemp=scratch",
                 "tests/test_scenarios.py", "tests/test_real_client.py", "tests/test_real_actors.py")
    require(re.search(r"^\d{3,} passed", output, re.MULTILINE), output)


def test_typescript_passes_its_own_tests(t: Any) -> None:
    output = run(t, released_sdk(t, RELEASES[-1], "typescript"), "node", "--test", "--test-reporter=tap",
                 "build/scenarios.test.js", "build/real-actors.test.js")
    require(re.search(r"^# pass \d{3,}$", output, re.MULTILINE), output)


def python_worker(t: Any, node: Any, released: Path, sdk: Path) -> script:
    worker = script(t, node, "", environment={"PYTHONPATH": f"{sdk}/src:{released}/tests"}, start=False)
    worker.command = [sys.executable, "-c", PYTHON_WORKER]
    return worker


def typescript_worker(t: Any, node: Any, released: Path, sdk: Path) -> script:
    worker = script(t, node, TYPESCRIPT_WORKER, start=False)
    shutil.copy(released / "build/scenario-kinds.js", worker.folder)
    return with_sdk(worker, sdk)


def with_sdk(worker: script, sdk: Path) -> script:
    (worker.folder / "node_modules/posthorn").unlink()
    (worker.folder / "node_modules/posthorn").symlink_to(sdk)
    return worker


def deploy(node: Any, worker: script, number: int) -> script:
    worker.environment["POSTHORN_RELEASE"] = str(number)
    worker.start()
    wait_for_workers(node, number)
    return worker


def start_runs(client: caller) -> None:
    for name, (operations, _) in RUNS.items():
        client.tell(f"flow/{name}", "start", {"script": operations})
    client.tell("flow/cancelled", "start", {"script": CANCELLED})
    equal(client.request("flow/updated", "shout", {"text": "word"}), "WORD")
    poll("all runs pause", lambda: client.request("box/paused", "start", {"script": [["reply"]]}).count("x") == len(RUNS) + 1, 60)


def upgrade_with_open_runs(t: Any, older: OlderRelease | None, language: str, current: Path, worker_for: Callable[..., script]) -> None:
    """With `older`, the node of that release stores the histories."""
    for commit in RELEASES:
        released, node = released_sdk(t, commit, language), t.node(f"node-{commit}", start=False)
        node.binary = older.program if older else t.suite.posthornd
        node.start()
        old_worker = deploy(node, worker_for(t, node, released, released), 1)
        start_runs(caller(t, node))
        equal(node.terminate()[0], 0)

        node.binary = t.suite.posthornd
        node.start()
        worker, client = deploy(node, worker_for(t, node, released, current), 2), caller(t, node)
        equal(old_worker.terminate(), 0)
        for name, (operations, result) in RUNS.items():
            client.tell(f"flow/{name}", "line", {"text": "go"})
            equal(client.request(f"flow/{name}", "start", {"script": operations}), result, name)
        equal(t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", "workflows", "cancel", "flow/cancelled").returncode, 0)
        ran = re.findall(r"^ran (.*)", worker.wait_for("ran -g").output(), re.MULTILINE)
        equal(ran, ["new", "clean", "-g"], "the steps that run after the upgrade")


def test_python_histories_replay(t: Any, older: OlderRelease | None = None) -> None:
    upgrade_with_open_runs(t, older, "python", python_sdk.SDK, python_worker)


def test_typescript_histories_replay(t: Any, older: OlderRelease | None = None) -> None:
    upgrade_with_open_runs(t, older, "typescript", built_sdk(), typescript_worker)
