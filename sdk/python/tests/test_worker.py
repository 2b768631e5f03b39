"""A worker with its real threads, against scripted items."""

import asyncio
import functools
import inspect
import itertools
import json
import os
import sys
import threading
from dataclasses import replace
from types import SimpleNamespace

import pytest

import posthorn
from posthorn._wire.frames import FrameWriter, parse_frame
from posthorn._wire.silence import Silence
from posthorn._worker import threads
from posthorn._worker.dispatcher import Dispatcher
from posthorn._worker.release import release_of


class Script:
    """A transport whose node is the test. Each message of the actor calls one of the test's functions."""

    def __init__(self, **options):
        self.functions = functions = []

        @posthorn.actor("a")
        class Calling:
            turns: int = 0

            def blocking(self, number: int, /):
                self.turns += 1
                return functions[number]()

            async def awaiting(self, number: int, /):
                self.turns += 1
                return await functions[number]()

        self.items = asyncio.Queue()
        self.silence = Silence()
        self.grants = itertools.count()
        self.writer = FrameWriter(lambda frame: self.items.put_nowait(*parse_frame(frame)))
        self.writer.frame_max = 20_000
        self.worker = Dispatcher("s", [Calling], self, {"release": "1", **options})

    def open(self, *_):
        self.worker.receive({"t": "welcome", "bodyMax": 10_000})

    def send(self, item):
        self.writer.add(item)
        self.writer.flush()

    async def close(self):
        self.items.put_nowait({"t": "closed"})

    def begin(self, *functions):
        types = ["awaiting" if inspect.iscoroutinefunction(one) else "blocking" for one in functions]
        messages = [{"type": type, "body": at} for at, type in enumerate(types)]
        bodies = [b"%d" % (len(self.functions) + at) for at in range(len(functions))]
        self.functions += functions
        task = {"t": "task", "do": "turns", "grant": next(self.grants), "actor": "a/1", "now": 0}
        self.worker.receive({**task, "messages": messages, "b": bodies})
        return task["grant"]

    async def results(self, *functions):
        self.begin(*functions)
        items = [await self.items.get()]
        while items[-1]["t"] != "end" and not items[-1].get("end"):
            items.append(await self.items.get())
        return [item for item in items if item["t"] == "result"]

    async def names(self, count):
        return [(await self.items.get())["t"] for _ in range(count)]


def scripted(test, **options):
    async def main():
        script = Script(**options)
        async with asyncio.timeout(60):
            await script.worker.start()
            await test(script)
            await script.worker.close()

    return lambda: asyncio.run(main())


def throw(error):
    raise error


async def await_key():
    return await posthorn.turn().akey()


async def nothing():
    await asyncio.sleep(0)


@scripted
async def test_the_time_of_a_turn_is_that_of_its_start(script):
    clock = [5000]
    script.worker.environment = replace(script.worker.environment, now=lambda: clock[0])
    script.open()

    def take_a_second():
        clock[0] += 1000
        return posthorn.turn().now.timestamp()

    results = await script.results(take_a_second, take_a_second, take_a_second)
    assert [json.loads(one["b"][one["reply"]]) for one in results] == [0, 1, 2]


@scripted
async def test_each_connection_gets_the_warnings(script):
    script.worker.warn("a", "stalled", "stalled_run")
    assert await script.names(1) == ["warning"]
    for _ in range(2):
        script.worker.receive({"t": "welcome", "bodyMax": 10_000})
        assert script.items.get_nowait() == {"t": "warning", "kind": "a", "text": "stalled", "problem": "stalled_run"}


@scripted
async def test_turns_build_on_each_other_across_threads_and_the_loop(script):
    results = await script.results(int, lambda: throw(posthorn.Reject("no")), nothing, int, lambda: 1 / 0, int)
    states = [json.loads(one["b"][one["state"]])["turns"] if "state" in one else one["verdict"] for one in results]
    assert states == [1, "rejected", 2, 3, "failed"]
    assert [one["at"] for one in results] == [0, 1, 2, 3, 4]
    assert results[4]["reason"].startswith(f"ZeroDivisionError: division by zero\n    at {__file__}:")


@scripted
async def test_blocked_handlers_delay_neither_other_actors_nor_earlier_results(script):
    barrier = threading.Barrier(41, timeout=60)
    for _ in range(40):
        script.begin(int, barrier.wait)
    assert [(await script.items.get())["at"] for _ in range(40)] == [0] * 40
    script.begin(barrier.wait)
    assert {(await script.items.get())["verdict"] for _ in range(41)} == {"done"}


@scripted
async def test_a_mistake_fails_only_its_turn(script):
    async def blocks():
        posthorn.turn().key()

    async def exits():
        sys.exit()

    async def is_cancelled():
        raise asyncio.CancelledError

    for function, text in [
        (object, "invalid result: object has no form"),
        (lambda: [posthorn.turn().send("q", "t", "x" * 9000) for _ in range(3)], "accepts at most 20000"),
        (lambda: posthorn.LATER, "only after defer"),
        (lambda: [posthorn.turn().defer()], "cannot also return"),
        (lambda: asyncio.run(await_key()), "use the blocking method"),
        (lambda: throw(StopIteration), "StopIteration"),
        (sys.exit, "SystemExit"),
        (exits, "SystemExit"),
        (is_cancelled, "cancelled"),
        (blocks, "must not block"),
    ]:
        done, failed = await script.results(int, function, int)
        assert (done["verdict"], failed["verdict"], failed["at"]) == ("done", "failed", 1)
        assert text in failed["reason"]
    results = await script.results(int, lambda: "é" * 5000, int)
    assert [one["verdict"] for one in results] == ["done", "rejected", "done"]
    assert "the result has 10002 bytes" in results[1]["reason"]


@scripted
async def test_a_task_ends_after_forget_and_its_turn_is_then_closed(script):
    kept = []
    results = await script.results(lambda: kept.append(posthorn.turn()), lambda: posthorn.turn().forget(), int)
    assert [one.get("effects") for one in results] == [None, [{"do": "forget"}]]
    with pytest.raises(RuntimeError, match="has ended"):
        kept[0].forget()
    with pytest.raises(RuntimeError, match="only in a handler"):
        posthorn.turn()


@scripted
async def test_an_abort_ends_a_read_and_the_task_has_no_further_result(script):
    for function in (await_key, lambda: posthorn.turn().key()):
        grant = script.begin(int, function, int)
        assert await script.names(2) == ["result", "read"]
        script.worker.receive({"t": "abort", "grant": grant})
        assert await script.names(1) == ["end"]


@scripted
async def test_a_task_sends_nothing_on_a_later_connection(script):
    script.begin(await_key)
    assert await script.names(1) == ["read"]
    script.worker.lost(posthorn.UnavailableError("cut"), False)
    script.open()
    assert [one["grant"] for one in await script.results(int)] == [1]
    script.worker.lost(posthorn.RefusedError("revoked"), True)
    with pytest.raises(posthorn.RefusedError):
        await script.worker.wait_closed()
    assert await script.names(1) == ["closed"]


@scripted
async def test_a_worker_finishes_its_tasks_before_it_disconnects(script):
    gate = threading.Event()
    script.begin(gate.wait)
    script.worker.begin_closing()
    assert await script.names(1) == ["drain"]
    gate.set()
    assert await script.names(2) == ["result", "closed"]


@functools.partial(scripted, drain_timeout=0)
async def test_a_worker_leaves_a_stuck_handler_after_the_drain_timeout(script):
    gate = threading.Event()
    script.begin(gate.wait)
    await script.worker.close()
    assert await script.names(2) == ["drain", "closed"]
    gate.set()


def test_no_job_is_lost_while_threads_expire(monkeypatch):
    monkeypatch.setattr(threads, "_IDLE_SECONDS", 0.0001)
    pool, done = threads.ThreadPool("test"), threading.Semaphore(0)
    for count in [1, 2, 5] * 50:
        for _ in range(count):
            pool.submit(done.release)
        assert all(done.acquire(timeout=60) for _ in range(count))


def test_a_release_depends_on_imported_sources_but_not_on_their_place(tmp_path, monkeypatch):
    sources = {
        "app.py": "import json\nfrom shop import stock",
        "shop/__init__.py": "",
        "shop/stock.py": "def late():\n    from .prices import RATE",
        "shop/prices.py": "import app\nRATE = 1",
        "requirements.txt": "",
        "unused.py": "",
    }

    def release(changed):
        folder = tmp_path / str(len(os.listdir(tmp_path)))
        (folder / "shop").mkdir(parents=True)
        for name, text in sources.items():
            (folder / name).write_text(text + "\n#" * (name == changed))
        monkeypatch.setitem(sys.modules, "app", SimpleNamespace(__file__=str(folder / "app.py")))
        return release_of({}, ["app"])

    assert [name for name in sources if release(name) == release(None)] == ["unused.py"]


def test_the_defaults_of_schemas_do_not_change_a_release():
    def release(**schema):
        return release_of({"kinds": [{"messages": {"say": {"schema": {"properties": {"at": schema}}}}}]}, [])

    assert release(type="number", default=1) == release(type="number", default=2) != release(type="string", default=1)
