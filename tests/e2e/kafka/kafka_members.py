"""Members of a consumer group for tests: on a bare socket, and as processes with real clients."""
import json
import pathlib
import signal
import struct
import subprocess
import sys
import urllib.parse

from harness import equal, library, poll, require
from kafka_raw import DEADLINE
from kafka_stage import COORDINATOR_UNAVAILABLE
from management import door
from subjects import HERE

GROUP, TOPIC, PARTITIONS = "readers", "orders", 4
SUBSCRIPTION = struct.pack(">hih", 0, 1, len(TOPIC)) + TOPIC.encode() + struct.pack(">i", 0)
NEVER = 1_800_000  # No test lasts as long as this timeout.


class member:
    """`newest` caps the version of each request."""

    def __init__(self, client, group=GROUP, instance=None, newest=9):
        self.client, self.newest, self.generation = client, newest, -1
        self.names = {"group_id": group, "member_id": "", "group_instance_id": instance}

    @property
    def id(self):
        return self.names["member_id"]

    def send_join(self, **fields):
        self.client.send("JoinGroup", self.newest, **{
            **self.names, "session_timeout_ms": NEVER, "rebalance_timeout_ms": NEVER, "protocol_type": "consumer",
            "protocols": [{"name": "range", "metadata": SUBSCRIPTION}], **fields})
        return self

    def joined(self, error=0):
        response = self.client.receive()
        equal(response.error, error, f"JoinGroup {self.newest}")
        if error in (0, 79):
            self.names["member_id"], self.generation = response.member_id, response.generation_id
        return response

    def enter(self, **fields):
        """Sends the join of a new member, after the round trip for its id if the version has one."""
        if self.newest >= 4 and not self.names["group_instance_id"]:
            self.send_join(**fields).joined(79)
        return self.send_join(**fields)

    def send_sync(self, assignments=(), **fields):
        return self.client.send("SyncGroup", min(self.newest, 5), **self.names, generation_id=self.generation, **fields,
                                assignments=[{"member_id": each.id, "assignment": given} for each, given in assignments])

    def sync(self, assignments=(), **fields):
        return self.send_sync(assignments, **fields).receive()

    def heartbeat(self):
        return self.client.call("Heartbeat", min(self.newest, 4), **self.names, generation_id=self.generation).error

    def wait_rebalance(self):
        equal(poll("a rebalance begins", self.heartbeat, DEADLINE), 27)

    def commit(self, offset, **fields):
        return self.client.commit(self.names["group_id"], TOPIC, offset, **{
            "member_id": self.id, "group_instance_id": self.names["group_instance_id"], "generation_id": self.generation, **fields}).error


def stable_pair(s, instance=None, **arguments):
    """Returns the leader, which is assigned b"a", and a dynamic member, which is assigned b"b"."""
    group = arguments.get("group", GROUP)
    a, b = member(s.at_coordinator(group), instance=instance, **arguments), member(s.at_coordinator(group), **arguments)
    a.enter().joined()
    b.enter()
    a.wait_rebalance()
    listed, followed = a.send_join().joined().members, b.joined()
    equal({each.member_id: each.metadata for each in listed}, {a.id: SUBSCRIPTION, b.id: SUBSCRIPTION})
    equal((followed.leader, followed.protocol_name, followed.members), (a.id, "range", []))
    b.send_sync()
    equal([a.sync([(a, b"a"), (b, b"b")]).assignment, b.client.receive().assignment], [b"a", b"b"])
    return a, b


def require_unchanged(s, pair, among=None):
    node = s.coordinator(pair[0].names["group_id"], among)
    for each, assignment in zip(pair, (b"a", b"b")):
        each.client = s.connect(node)
        equal((each.heartbeat(), each.sync().assignment), (0, assignment))


def first_offset_answer(clients, errors):
    """Asks until one of the nodes answers, and returns that offset. The errors until then are added to the set."""
    def answers():
        found = [each.committed(GROUP, TOPIC) for each in clients]
        errors.update(each.error for each in found if each.error)
        require(errors <= set(COORDINATOR_UNAVAILABLE), f"unexpected errors: {errors}")
        return [each.offset for each in found if not each.error]
    return min(poll("a coordinator answers", answers, DEADLINE, 0.005))


def rebalance_count(node):
    return sum(int(line.split()[1]) for line in node.http_get("/metrics", DEADLINE)[1].splitlines()
               if line.startswith("posthorn_kafka_rebalances_total "))


def kill_coordinators(node):
    """Returns when all have restarted. The node answers before the kill takes effect, and refuses to kill an actor that is not running."""
    api = door(node)

    def wait_running(path, restarts_min):
        def running():
            shown = api.ask("GET", f"actors/show?path={path}")
            return shown if shown["state"] == "running" and shown["restarts"] >= restarts_min else None
        return poll(f"{path} runs after {restarts_min} restarts", running, DEADLINE, 0.005)["restarts"]
    for index in range(8):
        path = urllib.parse.quote(f"/vhosts/%2F/queues/amq.groups-{index}", safe="")
        restarts = wait_running(path, 0)
        api.ask("POST", f"actors/kill?path={path}", None, 204)
        wait_running(path, restarts + 1)


def owners_after(events):
    """Returns each partition's owner, and requires that none ever had two."""
    owners = {}
    for name, event, partitions in events:
        if event == "assigned":
            for each in partitions:
                equal(owners.setdefault(each, name), name, f"the owner of partition {each} in {events}")
        elif event != "read":
            owners = {each: owner for each, owner in owners.items() if owner != name or (event == "revoked" and each not in partitions)}
    return owners


class consumers:
    """Processes that append their events to one file, which gives the events an order."""

    def __init__(self, s, python=sys.executable, settings=None):
        self.s, self.python, self.processes, self.sent = s, python, {}, []
        self.path = pathlib.Path(s.t.directory, "events")
        self.settings = {"bootstrap.servers": s.bootstrap, "group.id": GROUP, "auto.offset.reset": "earliest", "session.timeout.ms": 50000,
                         "heartbeat.interval.ms": 300, "auto.commit.interval.ms": 300, **(settings or {})}

    def start(self, name, settings=None, module="confluent_kafka"):
        library(module)
        command = [self.python, HERE / "interop" / "programs" / "group_consumer.py", name, module, TOPIC,
                   json.dumps({**self.settings, **(settings or {})})]
        with self.path.open("ab") as events, self.path.with_name(f"{name}.log").open("ab") as log:
            process = self.processes[name] = subprocess.Popen(command, stdout=events, stderr=log)
        self.s.t.on_exit(lambda: (process.kill(), process.wait()))

    def stop(self, name):
        self.processes[name].terminate()
        equal(self.processes[name].wait(DEADLINE), 0, self.path.with_name(f"{name}.log").read_text(encoding="utf-8"))

    def freeze(self, name):
        self.processes[name].send_signal(signal.SIGSTOP)
        with self.path.open("a", encoding="utf-8") as events:
            events.write(json.dumps([name, "stopped", []]) + "\n")

    def thaw(self, name):
        self.processes[name].send_signal(signal.SIGCONT)

    def events(self):
        return [json.loads(line) for line in self.path.read_text(encoding="utf-8").split("\n")[:-1]]

    def changes_of(self, name):
        return [each[1:] for each in self.events() if each[0] == name and each[1] != "read"]

    def wait_shared_by(self, *names):
        def is_shared():
            owners = owners_after(self.events())
            return len(owners) == PARTITIONS and set(owners.values()) == set(names)
        poll(f"{names} share all partitions", is_shared, DEADLINE, 0.1)

    def consume_a_round(self):
        """Produces to each partition, waits for the commits, and requires that every record so far was read once."""
        ends = []
        for partition in range(PARTITIONS):
            self.sent.append(f"{len(self.sent):03}")
            ends.append(self.s.produce(TOPIC, [self.sent[-1].encode()], partition) + 1)

        def read():
            return sorted(value for _, event, values in self.events() if event == "read" for value in values)
        poll("all is read and committed", lambda: len(read()) >= len(self.sent) and
             [self.s.committed(GROUP, TOPIC, each) for each in range(PARTITIONS)] == ends, DEADLINE, 0.2)
        equal(read(), self.sent)
