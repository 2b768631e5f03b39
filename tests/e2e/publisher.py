"""A thread that publishes numbered, persistent messages to one queue, and enters them and their confirms in a ledger.

    writer = publisher(amqp_adapter(node, "orders"), lambda number: b"%d" % number, window=100)
    poll("the first confirms", lambda: writer.confirmed or writer.problem)
    writer.finish()

An adapter hides the protocol. It has `has_room()`, `send(number, body)`, `exchange()`, `close()` and `is_blocked`.
"""
import math
import socket
import threading
import time

import amqp_raw
from harness import poll, require
from ledger import ledger


class amqp_adapter:
    """Publishes over AMQP 0-9-1 with confirms. It never waits in a write, so it hears of a block with its buffers full."""

    def __init__(self, node, queue):
        self.connection, self.queue = node.connect(), queue
        self.connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4 << 20)
        self.channel = self.connection.channel()
        self.channel.call("confirm.select")
        self.out, self.numbers, self.tag = b"", {}, 0  # `numbers` has the unanswered publishes, by their tags.
        self.is_blocked = False

    def has_room(self):
        return len(self.out) < 1 << 20 and not self.is_blocked

    def send(self, number, body):
        self.tag += 1
        self.numbers[self.tag] = number
        self.out += amqp_raw.publish_frames("", self.queue, body, {"delivery_mode": 2})

    def exchange(self):
        """Writes and reads for up to 20 ms. Returns the answers, each as a number and whether it is confirmed."""
        self._write()
        self._read(0.001 if self.out and not self.is_blocked else 0.02)
        notices, answers, found = self.connection.inbox[0], self.connection.inbox[self.channel.id], []
        while notices:
            notice = notices.popleft()
            require(notice.name in ("connection.blocked", "connection.unblocked"), f"the publisher got {notice}")
            self.is_blocked = notice.name == "connection.blocked"
        while answers:
            answer = answers.popleft()
            require(answer.name in ("basic.ack", "basic.nack"), f"the publisher got {answer}")
            require(answer.multiple or answer.delivery_tag in self.numbers, f"no publish waits for {answer}")
            tags = [tag for tag in self.numbers if tag <= answer.delivery_tag] if answer.multiple else [answer.delivery_tag]
            found += [(self.numbers.pop(tag), answer.name == "basic.ack") for tag in tags]
        return found

    def close(self):
        self.connection.drop()

    def _write(self):
        try:
            if self.out:
                self.out = self.out[self.connection.sock.send(self.out, socket.MSG_DONTWAIT):]
        except (BlockingIOError, TimeoutError):
            pass

    def _read(self, timeout):
        try:
            self.connection.pump(timeout)
            while len(self.connection.buffer) >= 8:
                self.connection.pump(0.001)
        except TimeoutError:
            pass


class publisher(threading.Thread):
    """Publishes the numbers from `first` to below `wanted`, which a test may change. A refusal or an error ends it with a `problem`."""

    def __init__(self, adapter, body_of, window=1, first=0, wanted=math.inf, pause=0.0, clock=time.monotonic):
        super().__init__(daemon=True)
        self.adapter, self.body_of, self.window, self.pause, self.clock = adapter, body_of, window, pause, clock
        self.next, self.wanted = first, wanted
        self.book, self.waiting, self.confirmed = ledger(), set(), set()
        self.problem, self.stopping, self.is_finishing = None, threading.Event(), False
        self.start()

    def run(self):
        try:
            while not self.stopping.is_set() and (self.waiting or not self.is_finishing):
                self._step()
        except Exception as error:  # A thread has nobody to raise to.
            if not self.stopping.is_set():
                self.problem = f"the publisher failed: {error!r}"

    def _step(self):
        while self.next < self.wanted and len(self.waiting) < self.window and self.adapter.has_room():
            self.waiting.add(self.next)
            self.book.enter(None, self.next, self.clock())
            self.adapter.send(self.next, self.body_of(self.next))
            self.next += 1
        answers = self.adapter.exchange()
        for number, is_confirmed in answers:
            self.book.answer(None, number, is_confirmed, self.clock())
            require(is_confirmed and not self.book.broken, f"{number} was refused, or: {dict(self.book.broken)}")
            self.confirmed.add(number)
            self.waiting.discard(number)
        if answers and self.pause:
            self.stopping.wait(self.pause)  # It sets the rate of the load.

    def stop(self):
        """Drops the connection, whatever is unanswered."""
        self.stopping.set()
        self.join(10)
        self.adapter.close()

    def finish(self):
        """Stops when every publish is confirmed, and fails if there was a problem."""
        self.wanted, self.is_finishing = 0, True
        poll("every publish is confirmed", lambda: not self.is_alive(), 30)
        self.adapter.close()
        require(not self.problem, self.problem)
