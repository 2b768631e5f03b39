"""The outside system of attempt_table.py. Each attempt and each compensation connects to it, and follows its commands.

Messages are lines, and their fields are separated by tabs. An attempt begins with `call KEY ATTEMPTS PROGRESS`, and a
compensation with `undo KEY`. That key is empty unless the compensation belongs to a step.

| command | the code |
| --- | --- |
| `charge` | answers `charge KEY`, which is its effect |
| `heartbeat` | reports the progress "half", and answers likewise |
| `await_stop` | answers likewise when it has been asked to stop |
| `return`, `reject`, `throw` | closes the connection, and ends in that way. The result is {"key": KEY} |
| `crash` | kills its process |
"""
import select
import socket

from harness import equal

WITHIN = 30.0


class visit:
    """The connection of one attempt or compensation."""

    def __init__(self, connection: socket.socket) -> None:
        connection.settimeout(WITHIN)
        self.connection, self.input = connection, connection.makefile("r", encoding="utf-8")

    def read(self) -> list[str]:
        return self.input.readline().rstrip("\n").split("\t")

    def ask(self, command: str) -> str:
        """Returns the key in the answer."""
        self.connection.sendall(command.encode() + b"\n")
        answer = self.read()
        equal(answer[0], command, "the answer of the attempt")
        return answer[1]

    def end(self, command: str) -> None:
        self.connection.sendall(command.encode() + b"\n")
        equal(self.read(), [""], f"the attempt ends after {command!r}")
        self.close()

    def close(self) -> None:
        self.input.close()
        self.connection.close()


class bank:
    """Serves one run. Its ledger names the keys a, b, … in the order of their first use."""

    def __init__(self) -> None:
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self.listener.getsockname()[1]
        self.ledger: list[str] = []
        self.keys: list[str] = []
        self.visits: list[visit] = []

    def letter_of(self, key: str) -> str:
        if key not in self.keys:
            self.keys.append(key)
        return chr(ord("a") + self.keys.index(key))

    def accept(self, timeout: float = WITHIN) -> str | None:
        """Adds the next visit to `visits` and to the ledger. Returns "call" or "undo", or None after the timeout."""
        if not select.select([self.listener], [], [], timeout)[0]:
            return None
        self.visits.append(visit(self.listener.accept()[0]))
        role, key, *rest = self.visits[-1].read()
        if role == "call":
            attempts, progress = rest
            self.ledger.append(f"call {self.letter_of(key)}" + f" after={attempts}" * (attempts != "0") + f" from={progress}" * bool(progress))
        else:
            self.ledger.append("undo" if key in ("", *self.keys[:1]) else "undo of another key")
        return role

    def charge(self, attempt: visit) -> None:
        self.ledger.append(f"charge {self.letter_of(attempt.ask('charge'))}")

    def close(self) -> None:
        for each in self.visits:
            each.close()
        self.listener.close()
