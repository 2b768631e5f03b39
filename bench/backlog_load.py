"""The clients of bench/backlog.py: pipelined sends and calls over AMQP, and single calls over HTTP.

    backlog_load.py HTTP_PORT     calls the kind `probe` until its standard input ends, and prints the times as JSON
"""
import base64
import concurrent.futures
import http.client
import itertools
import json
import select
import struct
import sys
import time
from collections.abc import Iterable, Iterator
from typing import Any

import raw_load

import amqp_raw  # type: ignore[import]  # raw_load.py puts it on the import path.

ID_SIZE = 32
PROBE_RATE, PROBE_ACTORS, PROBE_THREADS = 50, 1000, 128
CALLERS, BATCH, CONFIRM_WINDOW = 64, 100, 2000
LOGIN = {"Authorization": "Basic " + base64.b64encode(b"guest:guest").decode()}
REPLY_TO = "amq.rabbitmq.reply-to"


def call(http_port: int, path: str, seconds_max: float = 30) -> Any:
    """Sends an empty message to KIND/ID/MESSAGE. Returns the reply, or None after any failure."""
    client = http.client.HTTPConnection("127.0.0.1", http_port, timeout=seconds_max)
    try:
        client.request("POST", "/actors/" + path, "{}", LOGIN)
        response = client.getresponse()
        return json.loads(response.read()) if response.status == 200 else None
    except (OSError, http.client.HTTPException):
        return None
    finally:
        client.close()


def frames_around_id(kind: str, message: str, body: object, **properties: object) -> tuple[bytes, bytes]:
    """Returns the bytes of a publish before and after the id of its actor."""
    place = "?" * ID_SIZE
    frames = amqp_raw.publish_frames("", f"{kind}/{place}", json.dumps(body).encode(),
                                     {"type": message, "content_type": "application/json", "delivery_mode": 2, **properties})
    head, tail = frames.split(place.encode())
    return head, tail


def send(port: int, kind: str, message: str, body: object, ids: Iterable[bytes]) -> None:
    """Sends the message to each id, and returns when all are confirmed."""
    head, tail = frames_around_id(kind, message, body)
    remaining = iter(ids)

    def batches() -> Iterator[tuple[bytes, int]]:
        while part := list(itertools.islice(remaining, BATCH)):
            yield head + (tail + head).join(part) + tail, len(part)

    # Without capabilities, an alarm only delays the publisher, and sends it no connection.blocked.
    publisher = raw_load.publisher(port, batches(), CONFIRM_WINDOW, capabilities={})  # type: ignore[no-untyped-call]
    with publisher.sock:
        raw_load.run([publisher])  # type: ignore[no-untyped-call]


def add_to_each(port: int, kind: str, ids: Iterable[bytes]) -> tuple[int, int]:
    """Calls `Add` of each id, with CALLERS open calls. Returns the number of replies and the sum of their counts."""
    head, tail = frames_around_id(kind, "Add", {}, reply_to=REPLY_TO)
    remaining, buffer = iter(ids), b""
    sent = replies = total = 0
    connection = amqp_raw.connection(port).open()
    connection.channel().consume(REPLY_TO, no_ack=True)
    with connection.sock as sock:
        sock.settimeout(raw_load.SILENCE_MAX)
        while True:
            if part := list(itertools.islice(remaining, CALLERS - (sent - replies))):
                sock.sendall(head + (tail + head).join(part) + tail)
                sent += len(part)
            if replies == sent:
                return replies, total
            if not (data := sock.recv(1 << 16)):
                raise raw_load.wrong("the node closed a caller's connection")
            buffer, at = buffer + data, 0
            while len(buffer) >= at + 8:
                frame_type, size = struct.unpack_from(">BxxI", buffer, at)
                if len(buffer) < at + size + 8:
                    break
                if frame_type == amqp_raw.FRAME_BODY:
                    body = buffer[at + 7:at + 7 + size]
                    if not body.startswith(b'{"count":'):
                        raise raw_load.wrong(f"a call to {kind} got the reply {body!r}")
                    total += int(body[9:].strip(b' "}'))
                    replies += 1
                at += size + 8
            buffer = buffer[at:]


def probe(http_port: int) -> None:
    """Prints [due, end, is answered] for each call. Calls are due at a fixed rate, so a stall delays many of them."""
    def timed(number: int, due: float) -> tuple[float, float, bool]:
        is_answered = call(http_port, f"probe/{number % PROBE_ACTORS}/Add") is not None
        return due, time.monotonic(), is_answered

    calls, began = [], time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(PROBE_THREADS) as threads:
        for number in itertools.count():
            due = began + number / PROBE_RATE
            if select.select([sys.stdin], [], [], max(0.0, due - time.monotonic()))[0]:
                break
            calls.append(threads.submit(timed, number, due))
    print(json.dumps([each.result() for each in calls]))


if __name__ == "__main__":
    if len(sys.argv) != 2 or not sys.argv[1].isdigit():
        raise SystemExit(__doc__)
    probe(int(sys.argv[1]))
