"""Both clients against a real node: threads, reconnects, forks and interrupts."""

import asyncio
import gc
import signal
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

import posthorn
from real_node import until

WORKER = """
    import posthorn

    @posthorn.actor("tally")
    class Tally:
        count: int = 0

        def add(self) -> int:
            self.count += 1
            return self.count

        def hang(self) -> None:
            self.count += 1
            posthorn.turn().defer()

        @posthorn.query
        def read(self) -> int:
            return self.count

    posthorn.serve("tallies", [Tally], release="1")
"""


@pytest.fixture(scope="module", autouse=True)
def worker(real_node):
    with real_node.spawn(WORKER):
        real_node.wait_for_kind("tally")
        yield


@pytest.fixture
def client(real_node):
    with posthorn.Client(url=real_node.url, connect_timeout=60) as client:
        yield client


def test_threads_share_a_client_and_each_call_counts_once_through_a_crash(real_node, client):
    def add(number):
        if number == 100:
            real_node.kill()
            real_node.start()
        client.send("tally/sent", "add")
        return client.call("tally/called", "add")

    with ThreadPoolExecutor(16) as pool:
        assert sorted(pool.map(add, range(200))) == list(range(1, 201))
    assert client.call("tally/sent", "add") == 201


def test_closing_ends_open_and_later_calls(client):
    with ThreadPoolExecutor() as pool:
        open_call = pool.submit(client.call, "tally/closed", "hang")
        until(lambda: client.query("tally/closed", "read"))
        client.close()
        assert isinstance(open_call.exception(), posthorn.ClosedError)
    with pytest.raises(posthorn.ClosedError):
        client.query("tally/closed", "read")


def test_a_client_tries_again_after_a_refusal_and_its_thread_ends_with_it(real_node, monkeypatch):
    before = set(threading.enumerate())
    client = posthorn.Client(url=real_node.url, connect_timeout=60)
    monkeypatch.setenv("POSTHORN_PASSWORD", "wrong")
    with pytest.raises(posthorn.RefusedError):
        client.connect()
    monkeypatch.delenv("POSTHORN_PASSWORD")
    assert client.call("tally/again", "add") == 1
    del client
    until(lambda: gc.collect() >= 0 and set(threading.enumerate()) <= before)


def test_a_forked_process_has_its_own_connection_and_keys(real_node):
    source = """
        import logging, os, sys, posthorn
        logging.basicConfig(stream=sys.stdout)
        client = posthorn.Client(connect_timeout=60)
        for closes in (True, False):
            print(client.call("tally/forked", "add"))
            if os.fork() == 0:
                print(client.call("tally/forked", "add"))
                sys.exit(client.close() if closes else 0)
            assert os.wait()[1] == 0
        print(client.call("tally/forked", "add"))
    """
    with real_node.spawn(source) as program:
        assert program.communicate(timeout=60)[0].split() == list("12345")


def test_ctrl_c_ends_a_wait_and_leaves_the_client_usable(real_node, client):
    source = """
        import signal, posthorn
        signal.signal(signal.SIGINT, signal.default_int_handler)
        with posthorn.Client(timeout=None, connect_timeout=60) as client:
            try:
                client.call("tally/interrupted", "hang")
            except KeyboardInterrupt:
                print(client.call("tally/interrupted", "add"))
    """
    with real_node.spawn(source) as program:
        until(lambda: client.query("tally/interrupted", "read"))
        program.send_signal(signal.SIGINT)
        assert (program.communicate(timeout=60)[0], program.returncode) == ("2\n", 0)


def test_the_asyncio_client_keeps_the_order_of_calls_and_belongs_to_one_loop(real_node):
    async def test():
        async with posthorn.AsyncClient(url=real_node.url, connect_timeout=60) as client:
            cancelled, open_call = (asyncio.create_task(client.call("tally/async", "hang")) for _ in range(2))
            assert await asyncio.gather(*(client.call("tally/async", "add") for _ in range(50))) == list(range(3, 53))
            cancelled.cancel()
            with pytest.raises(posthorn.CallTimeoutError):
                await client.with_options(timeout=0.01).call("tally/async", "hang")
            with pytest.raises(RuntimeError, match="another event loop"):
                await asyncio.to_thread(asyncio.run, client.connect())
        assert cancelled.cancelled()
        with pytest.raises(posthorn.ClosedError):
            await open_call

    asyncio.run(test())
