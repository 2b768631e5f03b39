"""One table of lost replies, failovers and timeouts, for every way to call an actor.

Each test is one fault. It makes one call through each entrance, all at once and at a node that does not lead their actors. Each call
adds 1 to a counter of its own. A cell passes if its caller ends in time, and:

- it has the reply, and the counter is 1; or
- the fault is a timeout, the caller reports that, and the counter is 1 after the worker has answered; or
- the fault has taken the leader away, the entrance has its documented error for that, and the counter is 0 or 1.
"""
import concurrent.futures
import contextlib
import json
import pathlib
import subprocess
from collections.abc import Callable
from typing import Any

import python_sdk
import typescript_sdk
from applications import GUEST, call
from cluster_harness import cluster
from cluster_shards import NO_SPREAD
from harness import equal, poll, skip
from mqtt_raw import gone
from mqtt_stage import stage
from replicas import WITHIN, declare, lead_shard_from
from subjects import ROOT
from worker_client import actor, caller, manifest, results_of, worker

Item = dict[str, Any]
Call = Callable[[], str]  # It returns the count in the reply, TIMEOUT, UNAVAILABLE, or any other error.

REPLY, TIMEOUT, UNAVAILABLE = "1", "timeout", "unavailable"
LONG_SECONDS, SHORT_SECONDS, HTTP_SECONDS_MAX = 45, 3, 20
PROGRAMS = ROOT / "tests" / "languages"
SHOP = manifest("shop", actor("stock", "add", "look", subscriptions=[{"exchange": "amq.topic", "pattern": "add.{id}", "message": "add"}]), shards=1)
FRONT = manifest("front", actor("asker", "go"), shards=1)


def handle(name: str, state: int | None, message: Item) -> Item:
    """`look` is no query, so it follows each `add` that is stored. MQTT has no replies, so that actor publishes its count."""
    if message["type"] == "look":
        return {"reply": state or 0}
    count = (state or 0) + 1
    published = {"do": "publish", "exchange": "amq.topic", "routingKey": "added", "type": "added", "body": b"%d" % count}
    return {"state": count, "reply": {"count": count}, "effects": [published] if name == "stock/mqtt" else []}


def outcome_of(made: concurrent.futures.Future[str]) -> str:
    if not made.done():
        return "no end"
    return repr(made.exception()) if made.exception() else made.result()


class Site:
    """The calls enter at `entry`, `leader` leads their actors, and the worker is connected to `third`."""

    def __init__(self, t: Any, seconds: int) -> None:
        self.t, self.seconds = t, seconds
        self.nodes = cluster(t, 3, NO_SPREAD, relayed=True, down_after=2)
        self.entry, self.leader, self.third = self.nodes
        self.worker, self.front_worker = worker(t, self.third, SHOP), worker(t, self.entry, FRONT)
        lead_shard_from(self.nodes, "front", self.entry)
        lead_shard_from(self.nodes, "shop", self.leader)
        self.witness = caller(t, self.third)
        self.calls: dict[str, concurrent.futures.Future[str]] = {}
        self.held: list[Item] = []
        self.prepared = {name: prepare(self, f"stock/{name}") for name, prepare in ENTRANCES.items()}

    def start_calls(self) -> None:
        threads = concurrent.futures.ThreadPoolExecutor(len(self.prepared))
        self.calls = {name: threads.submit(make_call) for name, make_call in self.prepared.items()}
        threads.shutdown(wait=False)

    def hold_turns(self) -> None:
        """Returns when the worker has the task of each call."""
        def has_all_tasks() -> bool:
            while not self.worker.items.empty():
                if (item := self.worker.receive())["t"] != "abort":
                    equal(item["t"], "task", str(item))
                    self.held.append(item)
            missing = set(self.calls) - {task["actor"].removeprefix("stock/") for task in self.held}
            equal({name: outcome_of(self.calls[name]) for name in missing if self.calls[name].done()}, {}, "the calls that ended without a turn")
            return not missing

        self.start_calls()
        poll("the worker has the task of each call", has_all_tasks, WITHIN)

    def serve(self) -> None:
        for task in self.held:
            self.worker.send(*results_of(task, handle), {"t": "end", "grant": task["grant"]})
        self.worker.serve(handle)

    def counts(self) -> dict[str, int]:
        def count_of(name: str) -> Item | None:
            reply: Item = self.witness.call("request", to=f"stock/{name}", type="look", body=b"{}", within=5000)
            return None if reply.get("error") in ("timeout", "unavailable") else reply
        return {name: int(poll(f"stock/{name} replies", lambda name=name: count_of(name), WITHIN)["body"]) for name in self.calls}

    def lose_replies(self) -> None:
        self.hold_turns()
        self.nodes.relays.cut(self.leader, self.entry)
        self.serve()
        equal(self.counts(), dict.fromkeys(self.calls, 1), "the committed counts")

    def outcomes(self) -> dict[str, str]:
        concurrent.futures.wait(self.calls.values(), self.seconds + 15)
        return {name: outcome_of(one) for name, one in self.calls.items()}

    def check(self, *allowed: tuple[str, int]) -> None:
        """Each cell must have one of these pairs of outcome and count. An entrance that repeats its call is never unavailable."""
        outcomes = self.outcomes()
        cells = {name: (outcomes[name], count) for name, count in self.counts().items()}
        self.t.note(str(cells))
        equal({name: cell for name, cell in cells.items() if cell not in allowed or (name in REPEATING and cell[0] == UNAVAILABLE)}, {},
              f"the cells that are none of {allowed}")


def over_http(site: Site, name: str, key: str | None = None) -> Call:
    def make_call() -> str:
        got = call(site.entry, f"{name}/add?wait={min(site.seconds, HTTP_SECONDS_MAX)}", key=key, user=GUEST)
        return str(got.body["count"]) if got.status == 200 else {503: UNAVAILABLE, 504: TIMEOUT}.get(got.status, str(got[:2]))
    return make_call


def over_amqp(site: Site, name: str) -> Call:
    """The client has no timeout but its own."""
    connection = site.entry.connect()
    site.t.on_exit(connection.close)
    channel = connection.channel()
    channel.call("confirm.select")
    channel.consume(declare(site.nodes, "replies", site.entry))

    def make_call() -> str:
        channel.publish("", name, "{}", type="add", content_type="application/json", reply_to="replies", delivery_mode=2)
        if channel.wait("basic.ack", "basic.nack", timeout=LONG_SECONDS).name == "basic.nack":
            return UNAVAILABLE
        with contextlib.suppress(TimeoutError):
            return str(json.loads(channel.deliveries(1, site.seconds)[0].body)["count"])
        return TIMEOUT
    return make_call


def over_mqtt(site: Site, name: str) -> Call:
    """QoS 2 of a persistent session passes through the session's actor. The client has no timeout but its own."""
    clients = stage(site.t, [site.entry])
    site.t.on_exit(clients.close)
    client = clients.persistent().subscribe("added")

    def make_call() -> str:
        try:
            packet_id = client.start_publish(name.replace("stock/", "add/"), "{}", 2)
            if client.wait("pubrec", packet_id=packet_id, timeout=LONG_SECONDS).code >= 0x80:
                return UNAVAILABLE
            client.ack("pubrel", packet_id)
            with contextlib.suppress(TimeoutError):
                return str(client.wait("publish", timeout=site.seconds).payload.decode())
            return TIMEOUT
        except gone:
            return UNAVAILABLE
    return make_call


def by_ask(site: Site, name: str) -> Call:
    client = caller(site.t, site.entry)

    def make_call() -> str:
        client.tell("asker/1", "go")
        while "answers" not in (task := site.front_worker.expect("task", WITHIN))["messages"][0]:
            ask = {"do": "ask", "to": name, "type": "add", "body": b"{}", "within": 1000 * site.seconds, "id": task["askPrefix"] + "0"}
            site.front_worker.result(task, effects=[ask])
        site.front_worker.result(task)
        answer = task["messages"][0]
        if answer["type"] == "posthorn.result":
            return str(json.loads(answer["body"])["count"])
        return TIMEOUT if answer["type"] == "posthorn.due" else str(answer)
    return make_call


def by_program(site: Site, script: Any, *command: object) -> Call:
    """The program is in tests/languages. `script` has its folder and its environment."""
    script.process = process = subprocess.Popen(  # pylint: disable=consider-using-with
        [*map(str, command), str(site.seconds)], cwd=script.folder, env=script.environment, text=True,
        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    assert process.stdout
    equal(process.stdout.readline() or process.communicate()[1], "ready\n")

    def make_call() -> str:
        printed, logged = process.communicate("\n")
        return printed.strip() if process.returncode == 0 else logged
    return make_call


def by_cpp(site: Site, name: str) -> Call:
    if not site.t.suite.options.examples:
        raise skip("no --examples given")
    program = pathlib.Path(site.t.suite.options.examples).resolve().parent / "tests/languages/caller"
    return by_program(site, typescript_sdk.script(site.t, site.entry, "", start=False), program, "once", name)


def by_typescript(site: Site, name: str) -> Call:
    script = typescript_sdk.script(site.t, site.entry, PROGRAMS / "one_call.mjs", start=False)
    return by_program(site, script, *script.command, name)


def by_python(site: Site, name: str) -> Call:
    script = python_sdk.program(site.t, site.entry, PROGRAMS / "one_call.py", start=False)
    return by_program(site, script, *script.command, name)


ENTRANCES: dict[str, Callable[[Site, str], Call]] = {
    "http": over_http, "http-with-key": lambda site, name: over_http(site, name, "k"), "amqp": over_amqp, "mqtt": over_mqtt,
    "cpp": by_cpp, "typescript": by_typescript, "python": by_python, "ask": by_ask}
REPEATING = ("cpp", "typescript", "python", "ask")  # These repeat a call by themselves.
ONCE, AT_MOST_ONCE = [(REPLY, 1)], [(REPLY, 1), (UNAVAILABLE, 0), (UNAVAILABLE, 1)]


def test_a_reply_is_lost_with_its_leader(t: Any) -> None:
    site = Site(t, LONG_SECONDS)
    site.lose_replies()
    site.leader.kill()
    site.check(*AT_MOST_ONCE)


def test_a_reply_is_lost_on_a_link_that_returns(t: Any) -> None:
    site = Site(t, LONG_SECONDS)
    site.lose_replies()
    site.entry.wait_down(site.leader)
    site.nodes.relays.mend()
    site.check(*AT_MOST_ONCE)


def test_a_request_goes_to_a_leader_that_is_frozen(t: Any) -> None:
    site = Site(t, LONG_SECONDS)
    site.serve()
    site.leader.freeze()
    site.start_calls()
    site.entry.wait_down(site.leader)
    site.leader.thaw()
    site.check(*AT_MOST_ONCE)


def test_the_leader_dies_during_the_turn(t: Any) -> None:
    site = Site(t, LONG_SECONDS)
    site.hold_turns()
    site.leader.kill()
    site.serve()
    site.check(*AT_MOST_ONCE)


def test_the_leadership_moves_during_the_turn(t: Any) -> None:
    site = Site(t, LONG_SECONDS)
    site.hold_turns()
    lead_shard_from(site.nodes, "shop", site.third)
    site.serve()
    site.check(*ONCE)


def test_the_worker_dies_during_the_turn(t: Any) -> None:
    site = Site(t, LONG_SECONDS)
    site.hold_turns()
    site.worker.close()
    worker(t, site.third, SHOP).serve(handle)
    site.check(*ONCE)


def test_the_turn_outlasts_the_timeout(t: Any) -> None:
    site = Site(t, SHORT_SECONDS)
    site.hold_turns()
    equal(site.outcomes(), dict.fromkeys(ENTRANCES, TIMEOUT))
    site.serve()
    site.check((TIMEOUT, 1))
