import asyncio
import os
import subprocess
import sys
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor
from datetime import timedelta

import pytest

import posthorn
from posthorn.testing import SimulationError, TestNode
from real_node import PYTHONPATH, until


@posthorn.actor("counter")
class Counter:
    count: int = 0

    @posthorn.subscribe("amq.topic", "add.{id}")
    def add(self, by: int) -> int:
        if by < 0:
            raise posthorn.Reject("negative")
        self.count += by
        posthorn.turn().publish("amq.topic", f"counter.{posthorn.turn().id}", {"count": self.count})
        return self.count

    async def echo(self, text: str) -> str:
        return text

    @posthorn.query
    def read(self) -> int:
        return self.count

    @posthorn.index
    def level(self) -> str:
        return str(self.count)


def one_step(code, **options):
    @posthorn.workflow("job")
    async def job(w):
        return await w.with_options(name="only", **options).step(code)

    return job


def test_a_test_sees_states_published_messages_and_dead_letters(posthorn_node):
    node = posthorn_node([Counter], queues=["inbox"], exchanges={"news": "fanout"})
    counts, news = node.listen("amq.topic", "counter.*"), node.listen("news")
    node.publish("amq.topic", "add.a", {"by": 2})
    node.publish("news", "", "extra")
    node.send("inbox", "hello")
    assert node.dead_letters(Counter) == []
    node.send(Counter.add, "a", by=-1)
    assert [node.state(Counter, id) for id in "ab"] == [Counter(count=2), None]
    assert [node.stored_state(f"counter/{id}") for id in "ab"] == [{"count": 2}, None]
    assert [(one.routing_key, one.body) for one in node.take(counts)] == [("counter.a", {"count": 2})]
    assert node.take(news)[0].body == "extra"
    assert node.take("inbox")[0].type == "hello"
    assert "negative" in node.dead_letters(Counter)[0].headers["x-last-death-text"]
    assert len(node.call(Counter.echo, "a", "x" * 2**20)) == 2**20


@pytest.mark.parametrize(("options", "days"), [({}, 7), ({"key_retention": timedelta(days=30)}, 30)])
def test_a_key_lasts_as_long_as_its_kind_says(posthorn_node, options, days):
    @posthorn.actor("hook", **options)
    class Hook:
        count: int = 0

        def add(self) -> int:
            self.count += 1
            return self.count

    node = posthorn_node([Hook])
    counts = [node.with_options(key="k").call(Hook.add, "a")]
    for pause in (timedelta(days=days, hours=-1), timedelta(hours=2)):
        node.advance(pause)
        counts.append(node.with_options(key="k").call(Hook.add, "a"))
    assert counts == [1, 1, 2]


def test_time_passes_only_while_the_test_waits(posthorn_node):
    job = one_step(lambda: node.sleep(timedelta(hours=25)))
    node = posthorn_node([job, Counter])
    start = node.now
    result = node.submit(node.start(job, "1").result)
    node.advance(timedelta(minutes=1498))
    with pytest.raises(TimeoutError):
        result.result(timeout=60)
    assert node.now - start == timedelta(minutes=1499)
    result.result()
    assert node.now - start == timedelta(minutes=1500)
    node.crash(down_for=30)
    assert node.call(Counter.add, "a", by=1) == 1
    assert node.now - start == timedelta(minutes=1500.5)


@pytest.mark.parametrize("is_async", [False, True])
def test_a_step_can_do_real_io_call_the_node_and_wait_for_the_test_or_its_abort(posthorn_node, is_async):
    go, gone = Future(), Future()

    def in_thread():
        time.sleep(0.005)
        node.call(Counter.add, "a", by=1)
        gone.set_result(node.wait_for(go))
        try:
            node.sleep(3600)
        except posthorn.AbortedError:
            node.call(Counter.add, "a", by=1)

    async def on_loop():
        await asyncio.to_thread(time.sleep, 0.005)
        await node.aio.call(Counter.add, "a", by=1)
        gone.set_result(await node.aio.wait_for(go))
        try:
            await node.aio.sleep(3600)
        except asyncio.CancelledError:
            await node.aio.call(Counter.add, "a", by=1)

    job = one_step(on_loop if is_async else in_thread)
    node = posthorn_node([job, Counter])
    run = node.start(job, "1")
    go.set_result(7)
    assert node.wait_for(gone) == 7
    assert node.query(Counter.read, "a") == 1
    run.cancel()
    assert node.query(Counter.read, "a") == 2


def test_keys_and_random_values_follow_from_the_seed(posthorn_node):
    def key():
        return posthorn.attempt().key

    @posthorn.workflow("job")
    async def job(w):
        return [w.random(), await w.step(key), str(w.uuid())]

    first, same, other = (posthorn_node([job], seed=seed).call(job, "1") for seed in (7, 7, 8))
    assert first == same
    assert len({*first, *other}) == 6


def test_a_run_stays_with_its_release_while_that_has_a_worker(posthorn_node):
    def version(name):
        @posthorn.workflow("job")
        async def job(w):
            await w.sleep(60)
            return name

        return job

    node = posthorn_node([version("old")])
    old = node.start("job", "1")
    node.deploy([version("new")], keep_old=True)
    assert (node.start("job", "2").result(), old.result()) == ("new", "old")


def test_three_nodes_count_each_call_once_through_all_faults(posthorn_node):
    node = posthorn_node([Counter], nodes=3)
    count = 0
    for fault in (node.crash, node.restart, node.pause, node.isolate):
        for victim in (1, 2, 3):
            reply = node.submit(node.call, Counter.add, "a", by=1)
            node.advance(count / 1000)
            fault(victim, down_for=3)
            count += 1
            assert reply.result() == count
            node.advance(4)
    assert node.state(Counter, "a") == Counter(count=12)
    assert node.find(Counter, Counter.level, "12") == ["a"]
    assert node.find(Counter, after="a") == []


def test_the_code_of_a_killed_worker_ends_only_with_the_node():
    ended = []

    def work():
        number = posthorn.attempt().attempts
        try:
            node.sleep(1)
        finally:
            ended.append(number)

    job = one_step(work)
    with TestNode([job]) as node:
        run = node.start(job, "1")
        node.kill_worker()
        run.result()
        assert ended == [1]
    assert ended == [1, 0]
    with pytest.raises(posthorn.ClosedError):
        run.result()


def test_an_async_test_and_other_threads_can_use_the_node(posthorn_node):
    async def test():
        node = posthorn_node([Counter])
        with ThreadPoolExecutor(4) as pool:
            assert sorted(pool.map(lambda _: node.call(Counter.add, "a", by=1), range(20))) == list(range(1, 21))
        node.crash()
        await asyncio.sleep(0)
        assert await node.aio.call(Counter.add, "a", by=1) == 21

    asyncio.run(test())


def test_a_call_that_cannot_end_lists_the_problems(posthorn_node):
    job = one_step(dict)
    node = posthorn_node([job, Counter])
    node.stop_worker()
    with pytest.raises(posthorn.CallTimeoutError, match="no_worker"):
        node.call(Counter.add, "a", by=1)
    with pytest.raises(posthorn.CallTimeoutError, match=r"(?s)600 s of virtual time.*no_worker"):
        node.start(job, "1").result()
    node.start_worker()
    assert node.state(Counter, "a") == Counter(count=1)


@pytest.mark.parametrize("is_async", [False, True])
def test_a_step_that_does_not_end_is_named(posthorn_node, is_async):
    event = asyncio.Event() if is_async else threading.Event()
    job = one_step(event.wait)
    node = posthorn_node([job], patience=0.05)
    with pytest.raises(SimulationError, match=r"step 1 of 'job/1' has not ended.*node\.wait_for"):
        node.start(job, "1")
    with pytest.raises(SimulationError, match="has failed"):
        node.advance(1)
    event.set()


def test_the_mistakes_of_a_test_are_named(posthorn_node):
    @posthorn.actor("clients")
    class Reserved:
        def touch(self) -> None: ...

    async def blocks():
        node.sleep(1)

    with pytest.raises(TypeError, match="no option 'sead'"):
        TestNode([Counter], sead=1)
    with pytest.raises(SimulationError, match="'nodes' must be from 1 to 7"):
        TestNode([Counter], nodes=8)
    with pytest.raises(posthorn.RefusedError):
        TestNode([Reserved])
    job = one_step(blocks, attempts=1)
    node = posthorn_node([job])
    with pytest.raises(posthorn.RejectedError, match=r"node\.aio"):
        node.call(job, "1")
    with pytest.raises(posthorn.NotFoundError):
        node.state(Counter, "1")
    with pytest.raises(ValueError, match="'node' must be from 1 to 1"):
        node.crash(2)
    with pytest.raises(SimulationError, match=r"not a fault point.*commit\.done"):
        node.fail_at("nowhere")


@pytest.mark.parametrize("ending", ["", "os.kill(os.getpid(), 9)"])
def test_a_process_that_ends_without_close_leaves_no_server_and_no_files(tmp_path, ending):
    script = f"""if True:
        import os, posthorn, posthorn.testing
        async def job(w): ...
        node = posthorn.testing.TestNode([posthorn.workflow("job")(job)])
        print(os.listdir(os.environ["TMPDIR"]), flush=True)
        {ending}"""
    variables = {**os.environ, "TMPDIR": str(tmp_path), "PYTHONPATH": PYTHONPATH}
    ended = subprocess.run([sys.executable, "-c", script], env=variables, stdout=subprocess.PIPE, timeout=60)
    assert b"posthorn-test-node" in ended.stdout
    until(lambda: not os.listdir(tmp_path))
