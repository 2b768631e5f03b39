"""Plays the node for one run. In the test's items, each index of a body is replaced by its parsed JSON."""

import asyncio
import inspect
import itertools
import json
from contextlib import ExitStack, closing
from pathlib import Path

import pytest

import posthorn
from posthorn._wire.items import without_none
from posthorn._wire.silence import Silence
from posthorn._worker.dispatcher import Dispatcher
from posthorn._workflows.tasks.cache import ExecutionCache

BEGUN = {"e": "begun", "at": 1000, "body": {}}


def with_bodies(value, convert):
    if isinstance(value, list):
        return [with_bodies(one, convert) for one in value]
    if not isinstance(value, dict):
        return value
    return {
        name: convert(one) if name in ("body", "note", "progress", "reply", "stepResult") else with_bodies(one, convert)
        for name, one in value.items()
    }


class ScriptedTransport:
    def __init__(self):
        self.sent = asyncio.Queue()
        self.silence = Silence()

    def open(self, hello, receiver):
        self.receiver = receiver
        self.welcome()

    def welcome(self, **fields):
        self.push({"t": "welcome", "bodyMax": 100_000, **fields})

    def send(self, item):
        self.sent.put_nowait(with_bodies(without_none(item), lambda index: json.loads(item["b"][index])))

    async def close(self):
        pass

    def push(self, item):
        bodies = []
        packed = with_bodies(item, lambda value: bodies.append(json.dumps(value).encode()) or len(bodies) - 1)
        self.receiver.receive({**packed, "b": bodies})


class ScriptedRun:
    def __init__(self, code, *others, timeout=None, revisions=None, rules=None, **options):
        async def awaiting(w):
            result = code(w)
            return await result if inspect.isawaitable(result) else result

        flow = posthorn.workflow("flow", timeout=timeout, revisions=revisions)(
            code if inspect.iscoroutinefunction(code) else awaiting
        )
        self.history, self.previous, self.rules = [BEGUN], None, rules
        self._grants, self._transport, self._loop = itertools.count(1), ScriptedTransport(), asyncio.new_event_loop()
        self._worker = Dispatcher(
            "test", [flow, *others], self._transport, {"release": "1", "check_replay": True, **options}
        )
        self._loop.run_until_complete(self._worker.start())
        self.cache = self._worker.shared(ExecutionCache)

    def close(self):
        if not self._loop.is_closed():
            self._loop.run_until_complete(self._worker.close())
            self._loop.close()

    def items(self, answer=None, **fields):
        """Runs a task to its end, and returns its items except for reads and warnings."""
        return self._loop.run_until_complete(asyncio.wait_for(self._run(answer, fields), 60))

    def one(self, answer=None, **fields):
        (item,) = self.items(answer, **fields)
        return item

    def welcome(self, **fields):
        self._transport.welcome(**fields)

    def use_release(self, number):
        """Sets the hash of the release."""
        self._worker.service.release_hash = number
        self.welcome()

    def drop(self, grant):
        self._transport.push({"t": "abort", "grant": grant, "run": "flow/1"})

    def start(self, history=None):
        self.history = list(history or self.history)
        return self._advance(history=self.history)

    def end(self, step, **fields):
        self.history.append({"e": "ended", "step": step, "at": 1000, "end": "done", **fields})
        return self._advance(previous=self.previous, event=self.history[-1])

    def cancel(self):
        """Gives the code a cancellation, which the node does only while an open step asks for it."""
        ended = {one["step"] for one in self.history[1:] if one["e"] == "ended"}
        waits = [one for one in self.history[1:] if one["step"] not in ended]
        step = next(({"step": one["step"]} for one in waits if one["kind"] == "on_cancel"), {})
        assert step or any(one.get("unwinds") for one in waits)
        return self.start([*self.history, {"e": "ended", "at": 1000, "end": "done", "unfinished": True, **step}])

    def history_after(self, *ended):
        self.start()
        for step in ended:
            self.end(step)
        return self.history

    def _advance(self, **fields):
        result = self.one(**fields, **without_none({"rules": self.rules}))
        for note in result.get("notes", ()):
            self.history = [
                {**entry, "note": note["body"]}
                if entry["e"] != "started" and entry.get("step", 0 if entry["e"] == "begun" else None) == note["step"]
                else entry
                for entry in self.history
            ]
        self.history += result["entries"]
        if result["verdict"] == "stopped" and "matched" not in result:
            self.history[-1] = {**self.history[-1], "unfinished": True}
        self.previous = result["grant"]
        return result

    async def _run(self, answer, fields):
        grant, items = str(next(self._grants)), []
        self._transport.push({"t": "task", "do": "run", "grant": grant, "actor": "flow/1", "now": 1000, **fields})
        while not any(item.get("end") or item["t"] == "end" for item in items):
            item = await self._transport.sent.get()
            if item["t"] == "read":
                self._transport.push({"t": "value", "grant": grant, "id": item["id"], **answer(item)})
            elif item["t"] != "warning":
                items.append(item)
        return items


@pytest.fixture
def scripted_run():
    with ExitStack() as runs:
        yield lambda *kinds, **options: runs.enter_context(closing(ScriptedRun(*kinds, **options)))


def named(w, name):
    """Starts a step that returns its name."""
    return w.with_options(name=name).step(lambda: name)


def words(result):
    return [
        f"{one['kind']} {one.get('within', one.get('name'))}" if "kind" in one else f"{one['end']} {one['step']}"
        for one in result["entries"]
    ]


def as_of_0_5(history):
    """Removes what that version has not recorded."""
    begun, *others = history
    note = {name: one for name, one in begun["note"].items() if name != "keepsFields"}
    rest = ({name: one for name, one in entry.items() if name not in ("release", "unfinished")} for entry in others)
    return [{**begun, "note": note}, *rest]


def line_of(file, mark):
    """Returns the position of the line that ends with the comment `mark`."""
    lines = enumerate(Path(file).read_text("utf-8").splitlines(), 1)
    return next(f"{file}:{number}" for number, text in lines if text.endswith(f"# {mark}"))
