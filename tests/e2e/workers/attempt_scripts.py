"""Runs the cells of attempt_table.py. Each word in the script of a row is a method of `cell`."""
import contextlib
import dataclasses
import signal
import time
from collections.abc import Sequence
from typing import Any

from applications import GUEST, request
from attempt_bank import WITHIN, bank, visit
from attempt_carriers import AMQP, SILENCE, TOKEN_LIFETIME, column, deployment
from harness import context, equal, poll, require
from typescript_sdk import url_of
from worker_client import body, caller
from worker_connections import ends_with

STOP_TIME = 2 * SILENCE


@dataclasses.dataclass(frozen=True)
class row:
    """`script` and `ledger` are lists with commas. An entry `step python: X` applies only to these carriers and languages, and `cpp_step: X` to one column."""

    name: str
    script: str
    ledger: str
    attempts: int = 1
    timeout: int = 0  # in milliseconds
    heartbeat: int = 0
    undo: bool = False  # The run has a compensation: an `undo` where the language has one, or else `on_failure`.
    only: str = "threads activity amqp step"


def entries_for(of: column, text: str) -> list[str]:
    parts = (entry.rpartition(":") for entry in text.split(","))
    return [entry.strip() for names, _, entry in parts if not names or of.is_one_of(names)]


class cell:
    """One run, with a bank of its own. The words about an attempt mean the newest one that has not ended."""

    def __init__(self, site: deployment, case: row, run_id: str) -> None:
        self.site, self.case, self.run_id = site, case, run_id
        self.bank, self.cleanups = bank(), contextlib.ExitStack()
        self.cleanups.callback(self.bank.close)
        self.running: list[visit] = []
        self.lost_at = 0.0
        self.run: dict[str, Any] = {}
        carrier = "step" if site.column.has_local_steps else site.column.carrier
        self.input = {"bank": self.bank.port, "carrier": carrier, "attempts": case.attempts, "timeout": case.timeout,
                      "heartbeat": case.heartbeat, "undo": case.undo}

    def check(self) -> None:
        word = ""
        with self.cleanups:
            try:
                for word in entries_for(self.site.column, self.case.script):
                    getattr(self, word)()
                word = "the end"
                while self.bank.accept(0):
                    pass
                equal(self.bank.ledger, entries_for(self.site.column, self.case.ledger), "the ledger")
            except (AssertionError, OSError) as error:
                raise AssertionError(f"at {word!r}, with the ledger {self.bank.ledger}: {error!r}") from error

    # --- the run ---

    def post(self, command: str, value: object) -> None:
        answer = request(self.site.node, "POST", f"/api/workflows/pay/{self.run_id}/{command}", value, GUEST)
        require(answer.status < 300, f"{command}: {answer.body}")

    def describe(self) -> dict[str, Any]:
        self.run = request(self.site.node, "GET", f"/api/workflows/pay/{self.run_id}", user=GUEST).body
        return self.run

    def has_ended(self) -> bool:
        return self.describe().get("state") not in (None, "running", "compensating")

    def ends_as(self, state: str) -> None:
        poll(f"the run is {state}", self.has_ended, WITHIN, 0.1)
        equal(self.run["state"], state, str(self.run.get("failure")))

    def start(self) -> None:
        self.post("start", {"input": self.input})

    def cancel(self) -> None:
        self.post("cancel", {})

    def retry(self) -> None:
        self.post("retry", {})

    def completed(self) -> None:
        self.ends_as("completed")
        equal(self.run["result"]["body"], {"key": self.bank.keys[-1]}, "the result")

    def cancelled(self) -> None:
        self.ends_as("cancelled")

    def failed(self) -> None:
        self.ends_as("failed")

    def failed_by_rejection(self) -> None:
        self.failed()
        require("the code saw" in self.run["failure"] and "declined" in self.run["failure"], self.run["failure"])

    def outcome_known(self) -> None:
        equal(self.run["unknown_outcomes"], [], "unknown outcomes")

    def outcome_unknown(self) -> None:
        equal([step["name"] for step in self.run["unknown_outcomes"]], ["till" if self.site.column is AMQP else "charge"], "unknown outcomes")

    def healthy_run_completes(self) -> None:
        cell(self.site, row("healthy", "start, attempt, charge, returns, completed", "call a, charge a"), f"{self.run_id}-healthy").check()

    # --- its attempts and its compensation ---

    def attempt(self) -> None:
        equal(self.bank.accept(), "call", "the next visit")
        self.running.append(self.bank.visits[-1])

    def charge(self) -> None:
        self.bank.charge(self.running[-1])

    def heartbeat(self) -> None:
        self.running[-1].ask("heartbeat")

    def sees_stop(self) -> None:
        self.running[-1].ask("await_stop")

    def returns(self) -> None:
        self.running.pop().end("return")

    def rejects(self) -> None:
        self.running.pop().end("reject")

    def throws(self) -> None:
        self.running.pop().end("throw")

    def undo(self) -> None:
        equal(self.bank.accept(), "undo", "the next visit")
        self.bank.visits[-1].end("return")

    def no_undo_yet(self) -> None:
        poll("the run waits for the attempt", lambda: any(step["late_outcome"] == "pending" for step in self.describe()["steps"]), WITHIN, 0.1)
        equal(self.bank.accept(0.5), None, "a visit while the attempt runs")

    def no_undo_within_stop_time(self) -> None:
        deadline = self.lost_at + STOP_TIME
        role = self.bank.accept(max(0, deadline - time.monotonic() - 0.1))
        require(role is None, f"the {role} came {deadline - time.monotonic():.1f} s before the stop time")

    # --- faults ---

    def crashes(self) -> None:
        self.running.pop().end("crash")
        equal(self.site.carrier.process.wait(WITHIN), -signal.SIGKILL, "the exit code")
        self.site.restart_carrier()

    def kill_process(self) -> None:
        self.running.clear()
        self.site.restart_carrier()

    def cut_connection(self) -> None:
        self.lost_at = time.monotonic()
        self.site.relay.cut(*self.site.ends, "reset")
        self.site.relay.mend()

    def returns_into_a_cut(self) -> None:
        relay, hits = self.site.relay, self.site.relay.hits
        relay.cut(*self.site.ends, "swallow", one_way=True)
        self.returns()
        poll("the relay swallows a frame", lambda: relay.hits > hits, WITHIN)
        relay.mend()

    # --- tokens ---

    def use_short_tokens(self) -> None:
        """A worker reads its token file only if it has started with one."""
        self.cleanups.enter_context(self.site.short_tokens())
        if not self.site.column.is_in_node:
            self.site.restart_carrier(POSTHORN_TOKEN_FILE=str(self.site.token_file))

    def two_tokens_expire(self) -> None:
        equal(self.bank.accept(2 * TOKEN_LIFETIME), None, "a visit while the attempt runs")

    def caller_expires(self) -> None:
        """The first caller starts the run, and a later one joins it."""
        client = caller(self.site.t, self.site.node, token=self.site.token_file.read_text(encoding="ascii").strip())
        client.start("request", to=f"pay/{self.run_id}", type="Order", body=body(self.input), within=0)
        ends_with(client, "has expired")

    # --- three nodes ---

    def leader(self) -> Any:
        def find() -> Any:
            shards = request(self.site.node, "GET", "/api/actors/shards?name=payments", user=GUEST)
            return shards.status == 200 and next((each for each in self.site.nodes for shard in shards.body if each.name == shard["leader"]), None)
        return poll("the service has a leader", find, WITHIN, 0.1)

    def connect(self, to_leader: bool) -> None:
        leader = self.leader()
        self.site.restart_carrier(POSTHORN_URL=url_of(sorted(self.site.nodes, key=lambda each: (each is leader) != to_leader)))

    def connect_to_leader(self) -> None:
        self.connect(to_leader=True)

    def connect_to_follower(self) -> None:
        self.connect(to_leader=False)

    def kill_leader(self) -> None:
        leader = self.leader()
        leader.kill()
        self.site.node = next(each for each in self.site.nodes if each is not leader)
        if self.site.column.is_in_node:
            self.running.clear()

    def any_attempt_returns(self) -> None:
        """The queue of AMQP consumers has a leader of its own, so their attempt may survive the failover, or be repeated."""
        while self.running:
            self.returns()

        def serve() -> bool:
            if self.bank.accept(0.1):
                self.bank.visits[-1].end("return")
                equal(self.bank.ledger.pop(), self.bank.ledger[0], "a repeated attempt")
            return self.has_ended()
        poll("the run ends", serve, WITHIN, 0)


def check_column(t: context, of: column, rows: Sequence[row], node_count: int = 1) -> None:
    """The cells share their processes. After a failure, the next cell gets new ones."""
    site, failures = None, []
    for number, case in enumerate(each for each in rows if of.is_one_of(each.only)):
        if site is None:
            site = deployment(t, of, node_count, f"from-cell-{number}")
            site.start()
        try:
            site.make_whole()
            cell(site, case, str(number)).check()
        except AssertionError as error:
            failures.append(f"the cell {case.name!r} fails {error}\n" + "".join(each.output()[-1500:] for each in site.workers))
            site.stop()
            site = None
    require(not failures, "\n".join(failures))
