"""Workers on a real node: signals, kills and TLS."""

import asyncio
import signal
import subprocess
import textwrap
from concurrent.futures import ThreadPoolExecutor

import pytest

import posthorn
from real_node import until

PROGRAM = """
    import os, posthorn, threading

    @posthorn.actor(os.environ["KIND"], timeout=600)
    class Counter:
        count: int = 0

        def add(self) -> int:
            self.count += 1
            return self.count

        def hold(self) -> int:
            print("holding")
            os.read(0, 1)
            return self.add()

        def fail(self) -> None:
            raise ValueError("sold out")

        def die(self) -> None:
            os._exit(7)

    # Forks start faster than new interpreters. Each ends with the test, which closes its input.
    for _ in range(int(os.environ.get("RESTARTS", 0))):
        if os.fork() == 0:
            threading.Thread(target=lambda: os.read(0, 1) or os._exit(0), daemon=True).start()
            break
        print(os.waitstatus_to_exitcode(os.wait()[1]))

    posthorn.serve(os.environ["KIND"], [Counter], drain_timeout=int(os.environ.get("DRAIN", 600)))
"""


def counter(name):
    @posthorn.actor(name)
    class Counter:
        count: int = 0

        def add(self) -> int:
            self.count += 1
            return self.count

    return Counter


@pytest.fixture
def call(real_node):
    """Starts a call as soon as the node knows its kind."""

    def start(kind, type):
        real_node.wait_for_kind(kind)
        return pool.submit(client.call, f"{kind}/a", type)

    with ThreadPoolExecutor() as pool, posthorn.Client(url=real_node.url, connect_timeout=60) as client:
        yield start


def test_the_node_shows_the_stack_trace_of_a_failing_message(real_node):
    with real_node.spawn(PROGRAM, KIND="failing"):
        real_node.wait_for_kind("failing")
        assert real_node.http("/api/actors/send", {"name": "failing/a", "type": "fail"})[0] == 204
        path = "/api/actors/failure?name=failing/a"
        until(lambda: "ValueError: sold out | at <string>:18 in fail" in str(real_node.http(path)))


def test_sigterm_lets_a_running_handler_finish(real_node, call):
    with real_node.spawn(PROGRAM, KIND="drained") as worker:
        reply = call("drained", "hold")
        assert worker.stdout.readline() == "holding\n"
        worker.terminate()
        until(lambda: "'state': 'draining'" in str(real_node.http("/api/workers")))
        worker.stdin.close()
        assert (reply.result(), worker.wait(60)) == (1, 0)


def test_the_programs_own_handler_of_sigterm_runs_after_the_drain(real_node, call):
    own = "import os, signal; signal.signal(signal.SIGTERM, lambda number, _: os._exit(number))\n"
    with real_node.spawn(own + textwrap.dedent(PROGRAM), KIND="beside") as worker:
        reply = call("beside", "hold")
        assert worker.stdout.readline() == "holding\n"
        worker.terminate()
        until(lambda: "'state': 'draining'" in str(real_node.http("/api/workers")))
        worker.stdin.close()
        assert (reply.result(), worker.wait(60)) == (1, signal.SIGTERM)


@pytest.mark.parametrize(("number", "code"), [(signal.SIGKILL, -signal.SIGKILL), (signal.SIGINT, 0)])
def test_the_turn_of_a_killed_or_stuck_worker_moves_to_the_next(real_node, call, number, code):
    with real_node.spawn(PROGRAM, KIND=number.name, DRAIN="0") as worker:
        reply = call(number.name, "hold")
        assert worker.stdout.readline() == "holding\n"
        worker.send_signal(number)
        assert worker.wait(60) == code
    with real_node.spawn(PROGRAM, KIND=number.name) as worker:
        worker.stdin.close()
        assert reply.result() == 1


def test_a_signal_for_a_forked_child_ends_only_that_child(real_node, call):
    source = """
        import multiprocessing, time, posthorn

        def idle(pipe):
            pipe.send("ready")
            time.sleep(120)

        @posthorn.actor("forking", timeout=600)
        class Forking:
            def fork(self) -> int:
                ours, theirs = multiprocessing.Pipe()
                child = multiprocessing.get_context("fork").Process(target=idle, args=[theirs])
                child.start()
                ours.recv()
                child.terminate()
                child.join()
                return child.exitcode

        posthorn.serve("forking", [Forking])
    """
    with real_node.spawn(source):
        for _ in range(2):
            assert call("forking", "fork").result() == -signal.SIGTERM


def test_a_poison_message_costs_four_workers(real_node, call):
    with real_node.spawn(PROGRAM, KIND="poisoned", RESTARTS="4") as workers:
        assert isinstance(call("poisoned", "die").exception(), posthorn.RejectedError)
        assert [workers.stdout.readline() for _ in range(4)] == ["7\n"] * 4
        assert call("poisoned", "add").result() == 1


def test_each_call_counts_once_across_a_kill_of_the_node(real_node):
    kind, replies = counter("exact"), []

    def restart():
        until(lambda: len(replies) > 100)
        real_node.kill()
        real_node.start()

    async def keep_calling(client, restarted):
        while not restarted.done():
            replies.append(await client.call(kind.add, "a"))

    async def main():
        async with (
            posthorn.Worker("exact", [kind], url=real_node.url),
            posthorn.AsyncClient(url=real_node.url, connect_timeout=60) as client,
        ):
            restarted = asyncio.create_task(asyncio.to_thread(restart))
            await asyncio.gather(restarted, *(keep_calling(client, restarted) for _ in range(16)))

    asyncio.run(main())
    assert sorted(replies) == list(range(1, len(replies) + 1))


def test_a_worker_reports_its_cache(real_node):
    @posthorn.workflow("sleeper")
    async def sleeper(w):
        await w.sleep(3600)

    async def main():
        worker = posthorn.Worker("cached", [sleeper], url=real_node.url)
        async with worker, posthorn.AsyncClient(url=real_node.url, connect_timeout=60) as client:
            assert (worker.cached_runs, worker.cached_bytes) == (0, 0)
            await client.start(sleeper, "a")
            await asyncio.to_thread(until, lambda: worker.cached_runs == 1 and worker.cached_bytes > 0)

    asyncio.run(main())


def test_serve_tries_each_url_raises_a_refusal_and_restores_the_signals(real_node):
    before = signal.getsignal(signal.SIGINT)
    with pytest.raises(posthorn.RefusedError):
        posthorn.serve("refused", [counter("refused")], url=[f"{real_node.url}/wrong", real_node.url], password="wrong")
    assert signal.getsignal(signal.SIGINT) is before


def test_tls_verifies_the_node(real_node, tmp_path, monkeypatch, caplog):
    key, certificate = str(tmp_path / "key.pem"), str(tmp_path / "node.pem")
    request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=node"
    files = ["-addext", "subjectAltName=IP:127.0.0.1", "-keyout", key, "-out", certificate]
    subprocess.run([*request.split(), *files], check=True, capture_output=True)
    real_node.kill()
    real_node.start("--tls-key", key, "--tls-certificate", certificate)
    kind, url = counter("secure"), real_node.url.replace("ws", "wss")

    def trust_after_a_failure():
        until(lambda: "CERTIFICATE_VERIFY_FAILED" in caplog.text)
        monkeypatch.setenv("POSTHORN_CA", certificate)

    async def main():
        trusting = asyncio.create_task(asyncio.to_thread(trust_after_a_failure))
        async with (
            posthorn.Worker("secure", [kind], url=url, connect_timeout=60),
            posthorn.AsyncClient(url=url, connect_timeout=60) as client,
        ):
            await trusting
            assert await client.call(kind.add, "a") == 1

    asyncio.run(main())
