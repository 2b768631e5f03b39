"""Frames, settings, and the connection to a mock of a node. `POSTHORN_FUZZ_ROUNDS=1000000` is the long form."""

import asyncio
import logging
import os
import random
import ssl
from contextlib import asynccontextmanager
from socket import AF_INET, SOCK_STREAM, create_connection, create_server

import pytest
import websockets

import posthorn
from mock_node import mock_node
from posthorn import RefusedError, TooLargeError, UnavailableError
from posthorn._wire.addresses import open_socket
from posthorn._wire.frames import FrameWriter, parse_frame
from posthorn._wire.settings import first_attempt_of, login_of, urls_of
from posthorn._wire.socket_transport import SocketTransport

WELCOME = {"t": "welcome", "features": ["release-0.5"], "frameMax": 10_000, "bodyMax": 1000, "silenceMax": 0}


def frame_of(*items):
    frames = []
    writer = FrameWriter(frames.append)
    for item in items:
        writer.add(item)
    writer.flush()
    return frames[0]


def random_item(chance):
    bodies = [chance.randbytes(chance.randrange(60)) for _ in range(chance.randint(1, 3))]
    return {"t": "result", "reason": "é" * chance.randrange(30), "b": bodies}


def test_items_keep_their_order_in_frames_within_the_limits():
    chance, frames = random.Random(1), []
    items = [random_item(chance) for _ in range(300)]
    writer = FrameWriter(frames.append)
    writer.frame_max, writer.json_max = 500, 250
    for item in items:
        writer.add({**item, "omitted": None})
    for fields in ({"b": [bytes(500)]}, {"reason": "x" * 250}):
        with pytest.raises(TooLargeError):
            writer.add({"t": "result", **fields})
    writer.flush()
    assert all(len(frame) <= 500 and int.from_bytes(frame[:4]) <= 250 for frame in frames)
    assert [item for frame in frames for item in parse_frame(frame)] == items


def test_a_damaged_frame_is_refused_or_accounts_for_all_its_bytes():
    chance, refused = random.Random(2), 0
    pieces = [b"", b"-", b"1", b"[", b"]", b'"', b"1e9", b"true", b"\xff", b"{}", b"[" * 2000]
    rounds = int(os.environ.get("POSTHORN_FUZZ_ROUNDS", "3000"))
    for _ in range(rounds):
        frame = bytearray(frame_of(*(random_item(chance) for _ in range(chance.randrange(3)))))
        at, size = chance.randrange(len(frame)), len(frame)
        frame[at : at + chance.randrange(5)] = chance.choice(pieces)
        if at >= 4 and chance.random() < 0.7:
            frame[:4] = max(int.from_bytes(frame[:4]) + len(frame) - size, 0).to_bytes(4)
        try:
            items = parse_frame(bytes(frame))
        except ValueError:
            refused += 1
        else:
            bodies = b"".join(body for item in items for body in item.get("b", ()))
            assert bodies == frame[4 + int.from_bytes(frame[:4]) :]
    assert 0 < refused < rounds


def test_urls_get_their_defaults_and_errors_hide_passwords():
    urls = urls_of({"url": "a:1, https://u:p%40@[::1]:2/x?y"})
    assert [url.origin + url.resource for url in urls] == ["ws://a:1/ws", "wss://[::1]:2/x?y"]
    assert urls[1].password == "p@"
    for url in ("amqp://u:secret@a", "ws://u:secret,x@a", "ws://u:secret/@a", "ws://u:1/secret@a", "", []):
        with pytest.raises(ValueError, match="URL") as error:
            urls_of({"url": url})
        assert "secret" not in str(error.value)
    with pytest.raises(ValueError, match="need wss"):
        urls_of({"url": "a:1", "ssl": ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)})


def test_options_go_before_the_url_and_the_environment(monkeypatch, tmp_path):
    def login(url="a:1", **options):
        return asyncio.run(login_of(options, urls_of({"url": url})[0]))

    async def fetch_token():
        return "fetched"

    monkeypatch.setattr(os, "environ", {})
    assert login() == {}
    (tmp_path / "password").write_bytes(b"filed\r\n")
    os.environ.update(POSTHORN_USER="env", POSTHORN_PASSWORD_FILE=str(tmp_path / "password"))
    assert login() == {"user": "env", "password": "filed"}
    (tmp_path / "password").write_bytes("\ufeff größe \r\n \n".encode())
    assert login()["password"] == " größe "
    for wrong in (b"\n", b"one\ntwo\n", b"M\xfcnchen", "one".encode("utf-16")):
        (tmp_path / "password").write_bytes(wrong)
        with pytest.raises(OSError, match="one line of UTF-8"):
            login()
    os.environ["POSTHORN_TOKEN"] = "t"
    assert login() == {"token": "t"}
    assert login("u:p@a:1", password="") == {"user": "u", "password": ""}
    assert login("u:p@a:1", token=fetch_token) == {"token": "fetched"}


class Events(asyncio.Queue):
    def receive(self, item):
        self.put_nowait(item)

    def lost(self, error, is_final):
        self.put_nowait((type(error), str(error), is_final))


@asynccontextmanager
async def connected(*replies, **options):
    """Each connection gets the next reply. Yields the transport, its events, and the frames that the mock gets."""
    events, frames, replies = Events(), asyncio.Queue(), list(replies)

    async def serve(socket):
        frames.put_nowait(parse_frame(await socket.recv()))
        await socket.send(replies.pop(0))
        async for frame in socket:
            frames.put_nowait(parse_frame(frame))

    settings = {"subprotocols": ["posthorn.v1"], "logger": logging.Logger("mock", logging.CRITICAL)}
    async with asyncio.timeout(60), websockets.serve(serve, "127.0.0.1", 0, **settings) as server:
        port = next(iter(server.sockets)).getsockname()[1]
        transport = SocketTransport({"url": f"127.0.0.1:{port}", **options})
        transport.open({"t": "hello"}, events)
        try:
            yield transport, events, frames
        finally:
            await transport.close()


def test_a_transport_reconnects_with_a_new_token_until_it_is_refused(caplog):
    async def main():
        errors = [frame_of({"t": "error", "text": "no", "retry": retry}) for retry in (True, False)]
        async with connected(b"bad", *errors, token=[f"secret{n}" for n in (3, 2, 1)].pop) as (_, events, frames):
            assert "malformed frame" in (await events.get())[1]
            assert await events.get() == (UnavailableError, "no", False)
            assert await events.get() == (RefusedError, "no", True)
            assert [(await frames.get())[0]["token"] for _ in range(3)] == ["secret1", "secret2", "secret3"]

    caplog.set_level(logging.DEBUG)
    asyncio.run(main())
    assert "trying again" in caplog.text and "secret" not in caplog.text and "BINARY" not in caplog.text


@pytest.mark.parametrize("is_worker", [False, True], ids=["client", "worker"])
def test_a_node_older_than_0_5_0_is_refused(is_worker: bool) -> None:
    @posthorn.actor("counter")
    class Counter: ...

    async def main() -> None:
        async with mock_node() as node:
            if is_worker:
                started = asyncio.create_task(posthorn.Worker("shop", [Counter], url=node.url, release="1").start())
            else:
                started = asyncio.create_task(posthorn.AsyncClient(url=node.url).send("audit", "sold"))
            link = await node.accept()
            await link.welcome(features=["workflow-controls", "activities", "capnp-kinds", "deadlines"])
            with pytest.raises(RefusedError, match=r"^the node is older than 0\.5\.0: upgrade posthornd$"):
                await started
            assert await link.items.get() == {"t": "closed"}

    asyncio.run(main())


def test_fragments_are_joined_and_closing_sends_what_is_queued():
    async def main():
        welcome = frame_of(WELCOME)
        async with connected([welcome[:9], welcome[9:]]) as (transport, events, frames):
            assert (await frames.get())[0]["sdk"] == "python"
            assert await events.get() == WELCOME
            transport.send({"t": "a"})
            transport.send({"t": "b"})
            await transport.close()
            assert await frames.get() == [{"t": "a"}, {"t": "b"}]
            assert events.empty()

    asyncio.run(main())


def test_a_connection_sends_heartbeats_and_leaves_a_silent_node():
    async def main():
        async with connected(frame_of(WELCOME | {"silenceMax": 40})) as (_, events, frames):
            await asyncio.gather(events.get(), frames.get())
            assert await frames.get() == []
            assert await events.get() == (UnavailableError, "the node was silent for 40 ms", False)

    asyncio.run(main())


def test_the_first_connection_has_a_time_limit():
    async def main():
        with create_server(("127.0.0.1", 0)) as silent:
            transport = SocketTransport({"url": f"127.0.0.1:{silent.getsockname()[1]}", "connect_timeout": 0.05})
            transport.open({"t": "hello"}, events := Events())
            error, text, is_final = await asyncio.wait_for(events.get(), 60)
            assert (error, is_final) == (UnavailableError, True) and text.startswith("cannot connect to ws://")

    asyncio.run(main())


def test_a_silent_address_is_passed_and_each_round_begins_at_the_next(monkeypatch):
    loopback = ("127.0.0.1", 0)
    with create_server(loopback, backlog=0) as full, create_server(loopback) as one, create_server(loopback) as two:
        found = [(AF_INET, SOCK_STREAM, 0, "", each.getsockname()) for each in (full, one, two)]
        with create_connection(full.getsockname()):
            monkeypatch.setattr("socket.getaddrinfo", lambda *_, **__: found)
            for first, expected in ((0, one), (5, two)):
                with asyncio.run(open_socket("localhost", 1, first)) as opened:
                    assert opened.getpeername() == expected.getsockname()


def test_spreading_is_an_option(monkeypatch):
    assert first_attempt_of({}) == 0
    monkeypatch.setenv("POSTHORN_SPREAD", "1")
    assert {first_attempt_of({}) % 3 for _ in range(200)} == {0, 1, 2}
    assert first_attempt_of({"spread": False}) == 0
