"""The process `posthornd --test-server`."""

import os
import select
import subprocess
import tempfile
from contextlib import suppress

from .._binaries import find_binary
from .._codec import parse_json
from .._wire.frames import FrameWriter, parse_frame
from .._wire.items import Item
from ..errors import PosthornError

_ANSWER_SECONDS_MAX = 60
_FRAME_MAX = 64 << 20


class SimulationError(PosthornError):
    """The test node cannot go on, because its server has failed or a handler does not end."""


class ServerProcess:
    """The server ends with its pipe, and so also with the test's process."""

    def __init__(self) -> None:
        self._program = find_binary("posthornd")
        self._stderr = tempfile.TemporaryFile()  # noqa: SIM115
        # In its own session, the server does not get Ctrl+C, and so can remove its files.
        self._process = subprocess.Popen(
            [self._program, "--test-server"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._stderr,
            start_new_session=True,
        )
        assert self._process.stdin and self._process.stdout
        self._input, self._output = self._process.stdin, self._process.stdout.fileno()
        self._poll = select.poll()
        self._poll.register(self._output, select.POLLIN)
        self._unsent: list[bytes] = []
        self._writer = FrameWriter(self._unsent.append)
        self._writer.frame_max = _FRAME_MAX

    def add(self, item: Item) -> None:
        """Queues an item for the next `exchange`."""
        self._writer.add(item)

    def exchange(self) -> list[Item]:
        """Sends the queued items, and returns the server's."""
        self._writer.flush()
        answers = []
        while self._unsent:
            # The read that follows has the better explanation.
            with suppress(BrokenPipeError):
                self._input.write(self._unsent.pop(0))
                self._input.flush()
            answers += parse_frame(self._read_frame())
        return answers

    def close(self) -> None:
        with self._stderr, self._process:
            try:
                self._process.communicate(timeout=_ANSWER_SECONDS_MAX)
            finally:
                self._process.kill()

    def _read_frame(self) -> bytes:
        length = self._read(4)
        items = self._read(int.from_bytes(length))
        return length + items + self._read(sum(sum(item.get("b", ())) for item in parse_json(items)))

    def _read(self, size: int) -> bytes:
        data = bytearray()
        while len(data) < size:
            if not self._poll.poll(_ANSWER_SECONDS_MAX * 1000):
                self._process.kill()
                raise SimulationError(f"the test server has not answered for {_ANSWER_SECONDS_MAX} s")
            if not (chunk := os.read(self._output, min(size - len(data), 1 << 16))):
                raise SimulationError(f"the test server {self._program} has failed: {self._why_ended()}")
            data += chunk
        return bytes(data)

    def _why_ended(self) -> str:
        code = self._process.wait()
        self._stderr.seek(0)
        return self._stderr.read()[-4000:].decode(errors="replace").strip() or f"it ended with code {code}"
