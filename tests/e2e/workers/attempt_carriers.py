"""The columns of attempt_table.py: each carrier in each language, as real processes of tests/attempt_service."""
import contextlib
import dataclasses
import pathlib
import sys
import threading
import time
from collections.abc import Iterator

import python_sdk
import typescript_sdk
from attempt_bank import WITHIN
from cluster_harness import cluster, member
from cpp_worker import cpp_worker
from harness import context, library, poll, skip
from relays import relays
from replicas import wait_whole
from subjects import ROOT
from tokens import Key, static_flags

PROGRAMS = ROOT / "tests" / "attempt_service"
SILENCE, TOKEN_LIFETIME = 2, 4  # in seconds


@dataclasses.dataclass(frozen=True)
class column:
    carrier: str  # threads, activity, amqp or step
    language: str
    has_local_steps: bool = False  # The threads of a node run activities otherwise.

    @property
    def is_in_node(self) -> bool:
        return self.carrier == "threads"

    def is_one_of(self, names: str) -> bool:
        return not {self.carrier, self.language, f"{self.language}_{self.carrier}"}.isdisjoint(names.split())


THREADS, AMQP = column("threads", "cpp"), column("amqp", "pika")
CPP_ACTIVITY, TYPESCRIPT_ACTIVITY, PYTHON_ACTIVITY = (column("activity", each) for each in ("cpp", "typescript", "python"))
CPP_STEP, TYPESCRIPT_STEP, PYTHON_STEP = (column("step", each) for each in ("cpp", "typescript", "python"))
STEP_ON_THREADS = column("threads", "cpp", has_local_steps=True)


def cpp_program(t: context) -> str:
    """The program is in the same build as the one that --faulty-node names."""
    if not t.suite.options.faulty_node:
        raise skip("no --faulty-node given")
    return str(pathlib.Path(t.suite.options.faulty_node).resolve().parents[1] / "tests/attempt_service/payments")


@dataclasses.dataclass(frozen=True)
class endpoint:
    """An end of the relayed connection, in the form that relays.py and `url_of` need."""

    port: int = 0
    cluster_port: int = 0


class deployment:
    """The nodes of a column, and the process that runs its attempts. For threads, that is the node."""

    def __init__(self, t: context, of: column, node_count: int, label: str) -> None:
        self.t, self.column, self.key = t, of, Key()
        self.token_file = pathlib.Path(t.directory).resolve() / "token"
        options = ["--workers-silence-timeout", f"{SILENCE}s", "--password-hash", "sha256", *static_flags(t, self.key)]
        self.nodes = cluster(t, node_count, options, down_after=SILENCE, start=False, label=label)
        for each in self.nodes:
            each.is_clustered = node_count > 1
            each.binary = cpp_program(t) if of.is_in_node else each.binary
        self.node: member = self.nodes[0]  # It gets the test's requests.
        self.workers: list[typescript_sdk.script] = []
        self.relay, self.ends = relays(), (endpoint(), endpoint(cluster_port=self.node.port))
        t.on_exit(self.relay.close)
        self.relay.nodes.append(self.ends[0])
        self.route = list(self.nodes) if node_count > 1 else [endpoint(port=self.relay.before(self.ends[1]))]

    def start(self) -> None:
        if len(self.nodes) > 1:
            self.nodes.start()
        else:
            self.node.start(WITHIN)
        if self.column.is_in_node:
            return
        if self.column is AMQP:
            self.workers.append(cpp_worker(self.t, self.nodes, "--worker", program=cpp_program(self.t)).serving())
        self.workers.append(self.make_carrier())
        poll("the service has a worker", lambda: self.node.api("GET", "workers"), WITHIN, 0.1)

    def make_carrier(self) -> typescript_sdk.script:
        if self.column is AMQP:
            library("pika")
            return cpp_worker(self.t, self.route, PROGRAMS / "till.py", program=sys.executable)
        if self.column.language == "cpp":
            return cpp_worker(self.t, self.route, "--worker", program=cpp_program(self.t))
        if self.column.language == "python":
            return python_sdk.program(self.t, self.route, PROGRAMS / "payments.py")
        return typescript_sdk.script(self.t, self.route, PROGRAMS / "payments.mjs")

    def make_whole(self) -> None:
        """Starts the members that an earlier cell has killed."""
        if len(self.nodes) > 1:
            self.nodes.start()
            wait_whole(self.nodes)

    @property
    def carrier(self) -> member | typescript_sdk.script:
        return self.node if self.column.is_in_node else self.workers[-1]

    def restart_carrier(self, **environment: str) -> None:
        """Kills the process if it runs. The variables apply to this start only."""
        carrier, usual = self.carrier, self.carrier.environment
        carrier.process.kill()
        carrier.process.wait()
        carrier.environment = {**usual, **environment}
        carrier.start()
        carrier.environment = usual

    def renew_token(self) -> None:
        draft = self.token_file.with_suffix(".new")
        draft.write_text(self.key.token(exp=int(time.time()) + TOKEN_LIFETIME), encoding="ascii")
        draft.replace(self.token_file)

    @contextlib.contextmanager
    def short_tokens(self) -> Iterator[None]:
        """Meanwhile `token_file` gets a new token twice a second."""
        ended = threading.Event()

        def issue() -> None:
            while not ended.wait(0.5):
                self.renew_token()

        self.renew_token()
        issuer = threading.Thread(target=issue)
        issuer.start()
        try:
            yield
        finally:
            ended.set()
            issuer.join()

    def stop(self) -> None:
        for each in self.workers:
            each.kill()
        self.nodes.stop()
