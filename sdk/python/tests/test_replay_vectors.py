"""Plays the vectors of tests/replay/README.md through a worker."""

import asyncio
import copy
import json
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

import posthorn
from scripted_run import ScriptedRun

Plain = dict[str, Any]
Program = list[list[Any]]

VECTORS = {
    vector["name"]: vector
    for file in sorted((Path(__file__).parents[3] / "tests/replay").glob("*.json"))
    for vector in json.loads(file.read_text("utf-8"))
    if vector.get("format", "json") == "json" and "python" in vector.get("languages", ["python"])
}
SIGNALS = {name: posthorn.Signal(name, int) for name in "ab"}
UPDATE = posthorn.Update("u", int, int)
COMPARED = ("e", "step", "kind", "name", "type", "body", "end", "within", "due", "until", "answers", "revision")


class Interpreter:
    def __init__(self, w: posthorn.WorkflowContext) -> None:
        self.w = w
        self.outputs: list[int] = []
        self.started: dict[str, posthorn.Step[Any]] = {}
        self.request: Any = None

    async def run(self, program: Program) -> None:
        for operation in program:
            match operation:
                case ["await", step]:
                    self.take(await self.step(step))
                case ["any", *listed]:
                    steps = [self.step(one) for one in listed]
                    self.outputs.append(steps.index(await self.w.any(*steps)))
                case ["race", *listed]:
                    steps = [self.step(one) for one in listed]
                    done, _ = await asyncio.wait(steps, return_when=asyncio.FIRST_COMPLETED)
                    self.outputs.append(min(map(steps.index, done)))
                case ["finally", branch, to, value]:
                    try:
                        await self.run(branch)
                    finally:
                        self.w.send(to, "a", value)
                case ["all", *branches]:
                    await asyncio.gather(*map(self.run, branches))
                case ["if", value, branch]:
                    await self.run(branch if self.outputs[-1] == value else [])
                case ["start", name, step]:
                    self.started[name] = self.step(step)
                case _:
                    self.apply(operation)

    async def handle(self, program: Program, value: int) -> int:
        await Interpreter(self.w).run(program)
        return value

    def apply(self, operation: list[Any]) -> None:
        match operation:
            case ["send", to, value]:
                self.w.send(to, "a", value)
            case ["reply", value]:
                self.request.reply(value)
            case ["run", name, value]:
                self.outputs.append(self.w.run(name, lambda: value))
            case ["version", name, newest]:
                self.outputs.append(self.w.version(name, newest))
            case ["now"]:
                self.outputs.append(round(self.w.now().timestamp() * 1000))
            case ["onCancel", program]:
                self.w.on_cancel(lambda _: self.run(program))
            case ["onUpdate", "u", program, value]:
                self.w.on_update(UPDATE, lambda _: self.handle(program, value))
            case ["onFailure", name, value]:
                self.w.with_options(name=name).on_failure(str, value)
            case ["continue"]:
                self.w.continue_as_new()
            case _:
                raise RuntimeError("a bug" if operation == ["throw"] else f"unknown operation {operation}")

    def step(self, step: str | list[Any]) -> posthorn.Step[Any]:
        match step:
            case str():
                return self.started[step]
            case ["sleep", time]:
                return self.w.sleep(time / 1000)
            case ["until", date]:
                return self.w.sleep_until(datetime.fromtimestamp(date / 1000, UTC))
            case ["signal", name, *within]:
                return self.w.signal(SIGNALS[name], timeout=within[0] / 1000 if within else None)
            case ["update", "u"]:
                return self.w.update(UPDATE)
            case ["call", name, value]:
                return self.w.activity(name, "a", value)
            case ["function", name, value]:
                return self.w.with_options(name=name).step(abs, value)
        raise RuntimeError(f"unknown step {step}")

    def take(self, value: Any) -> None:
        if isinstance(value, posthorn.UpdateRequest):
            self.request, value = value, value.value
        self.outputs.append(value or 0)


def workflow_of(release: Plain) -> Any:
    @posthorn.workflow("vector", revisions=release.get("revisions"))
    async def interpret(w: posthorn.WorkflowContext) -> list[int]:
        interpreter = Interpreter(w)
        await interpreter.run(release["program"])
        return interpreter.outputs

    return interpret


def check(result: Plain, task: Plain, known: int) -> None:
    assert result["verdict"] == task["verdict"], result.get("reason")
    assert [{name: one[name] for name in COMPARED if name in one} for one in result["entries"]] == task["entries"]
    assert task.get("reason", "") in result.get("reason", "")
    assert result.get("matched", known) == task.get("matched", known)
    assert result.get("since") == task.get("event", {}).get("since")
    if result["verdict"] == "done":
        assert result.get("body") == task.get("body")
    if "notes" in task:
        for note in result.get("notes", ()):
            note["body"].pop("keepsFields", None)
        assert result.get("notes") == task["notes"]


def record(history: list[Plain], task: Plain, result: Plain, is_old_node: bool) -> None:
    """Appends the event and the result, as the node does."""
    if "event" in task:
        history.append(dict(task["event"]))
    for entry in result["entries"]:
        dropped = ["due", "digest", "release", "revision"] if is_old_node else []
        if entry.get("kind") not in ("run", "version"):
            dropped.append("body")
        history.append({name: value for name, value in entry.items() if name not in dropped})
    ends = {entry.get("step", 0): entry for entry in history if entry["e"] == "ended"} | {0: history[0]}
    for note in [] if is_old_node else result.get("notes", []):
        ends[note["step"]]["note"] = note["body"]


def play(scripted_run: Callable[..., ScriptedRun], vector: Plain, always_replays: bool) -> None:
    def worker_of(release: Plain, default: int) -> ScriptedRun:
        run = scripted_run(lambda _: None, workflow_of(release), check_replay=False)
        run.use_release(release.get("release", default))
        return run

    history = copy.deepcopy(vector.get("history", [{"e": "begun", "at": 1000}]))
    history[0]["body"] = {}
    worker, previous = worker_of(vector, 1), None
    for task in vector["tasks"]:
        if "deploy" in task:
            worker, previous = worker_of(task["deploy"], 2), None
        event = {"event": task["event"]} if "event" in task else {}
        last = next(entry["at"] for entry in reversed([*history, *event.values()]) if "at" in entry)
        source = {"history": history} if always_replays or previous is None else {"previous": previous}
        rules = {"rules": vector["rules"]} if "rules" in vector else {}
        result = worker.one(actor="vector/1", now=task.get("now", last), **event, **source, **rules)
        check(result, task, len(history) + len(event))
        record(history, task, result, vector.get("oldNode", False))
        previous = result["grant"]


@pytest.mark.parametrize("name", VECTORS)
def test_vector(scripted_run: Callable[..., ScriptedRun], name: str) -> None:
    play(scripted_run, VECTORS[name], always_replays=False)
    play(scripted_run, VECTORS[name], always_replays=True)


@pytest.mark.parametrize(
    "mistake", [{"verdict": "waiting"}, {"matched": 1}, {"reason": "other"}, {"entries": [{"e": "ended", "step": 1}]}]
)
def test_a_wrong_vector_fails(scripted_run: Callable[..., ScriptedRun], mistake: Plain) -> None:
    right = VECTORS["another name stops a replay"]
    with pytest.raises(AssertionError):
        play(scripted_run, {**right, "tasks": [{**right["tasks"][0], **mistake}]}, always_replays=False)
