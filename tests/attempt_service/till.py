"""Serves the activity "till" of payments.cpp over AMQP, with a thread for each attempt.

Each attempt connects to the bank of tests/e2e/workers/attempt_bank.py, and follows its commands.
POSTHORN_URL and POSTHORN_TOKEN_FILE have the same meaning as for a worker.
"""
import contextlib
import itertools
import json
import os
import pathlib
import queue
import signal
import socket
import threading
import time
import urllib.parse
from collections.abc import Callable

import pika
from pika import amqp_object, data, spec

TOKEN_FILE = os.environ.get("POSTHORN_TOKEN_FILE")


class UpdateSecret(amqp_object.Method):
    """pika 1.2 lacks this method and its reply."""

    INDEX, NAME, synchronous = 0x000A0046, "Connection.UpdateSecret", False

    def __init__(self, secret: str) -> None:
        self.secret = secret.encode()

    def encode(self) -> list[bytes]:
        pieces = [len(self.secret).to_bytes(4, "big"), self.secret]
        data.encode_short_string(pieces, "renewal")
        return pieces


class UpdateSecretOk(spec.Connection.Unblocked):
    INDEX, NAME = 0x000A0047, "Connection.UpdateSecretOk"


spec.methods[UpdateSecretOk.INDEX] = UpdateSecretOk


def read_secret() -> str:
    return pathlib.Path(TOKEN_FILE).read_text(encoding="ascii").strip() if TOKEN_FILE else "guest"


class consumer:
    """One connection. Only the thread of `serve` uses it directly."""

    def __init__(self, port: int) -> None:
        self.secret, self.is_open = read_secret(), True
        self.answers: dict[str, queue.Queue[tuple[str, bytes]]] = {}
        login = pika.PlainCredentials("guest", self.secret)
        self.connection = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port, credentials=login))
        self.channel = self.connection.channel()
        self.channel.confirm_delivery()
        self.inbox = self.channel.queue_declare("", exclusive=True).method.queue

    def serve(self) -> None:
        self.channel.basic_consume(self.inbox, lambda _, __, answer, body: self.answers[answer.correlation_id].put((answer.type, body)), True)
        self.channel.basic_consume("till", self.on_request)
        try:
            while True:
                self.connection.process_data_events(0.5)
                if (secret := read_secret()) != self.secret:
                    self.secret = secret
                    self.connection._impl._send_method(0, UpdateSecret(secret))  # pylint: disable=protected-access
        finally:
            self.is_open = False

    def on_request(self, _: object, delivery: spec.Basic.Deliver, request: pika.BasicProperties, body: bytes) -> None:
        self.answers[request.correlation_id] = queue.Queue()
        threading.Thread(target=self.attempt, args=(delivery.delivery_tag, request, json.loads(body)["bank"]), daemon=True).start()

    def soon(self, action: Callable[[], object]) -> None:
        with contextlib.suppress(pika.exceptions.ConnectionWrongStateError):
            self.connection.add_callback_threadsafe(action)

    def reply(self, request: pika.BasicProperties, kind: str, body: str, reply_to: str | None = None) -> None:
        properties = pika.BasicProperties(type=kind, correlation_id=request.correlation_id, delivery_mode=2, reply_to=reply_to)
        self.soon(lambda: self.channel.basic_publish("", request.reply_to, body, properties))

    def heartbeat(self, request: pika.BasicProperties, progress: str = "") -> tuple[str, bytes]:
        """Returns the type and the body of the answer. A lost connection counts as a request to stop."""
        self.reply(request, "posthorn.heartbeat", progress, self.inbox)
        while self.is_open:
            with contextlib.suppress(queue.Empty):
                return self.answers[request.correlation_id].get(timeout=0.1)
        return "posthorn.stop", b"null"

    def attempt(self, tag: int, request: pika.BasicProperties, port: int) -> None:
        key, command = request.message_id, "throw"
        progress = json.loads(self.heartbeat(request)[1])
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port)) as connection, connection.makefile("rw") as bank:
            print("call", key, request.headers["x-attempts"], progress or "", sep="\t", file=bank, flush=True)
            while (command := bank.readline().strip() or "throw") not in ("return", "reject", "throw"):
                if command == "heartbeat":
                    self.heartbeat(request, '"half"')
                while command == "await_stop" and self.heartbeat(request)[0] != "posthorn.stop":
                    time.sleep(0.3)
                if command == "crash":
                    os.kill(os.getpid(), signal.SIGKILL)
                print(command, key, sep="\t", file=bank, flush=True)
        if command == "return":
            self.reply(request, "Receipt", json.dumps({"key": key}))
        elif command == "reject":
            self.reply(request, "posthorn.error", '"declined"')
        self.soon(lambda: self.channel.basic_ack(tag) if command in ("return", "reject") else self.channel.basic_reject(tag, requeue=False))


def main() -> None:
    for url in itertools.cycle(os.environ["POSTHORN_URL"].split(",")):
        try:
            consumer(urllib.parse.urlsplit(url).port).serve()
        except pika.exceptions.AMQPError as error:
            print("reconnecting after", repr(error), flush=True)
            time.sleep(0.2)


if __name__ == "__main__":
    main()
