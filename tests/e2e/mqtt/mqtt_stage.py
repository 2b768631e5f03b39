"""The setting of an MQTT test. A *scenario* runs on one node, on a peer, and on a cluster, whose nodes its clients use in turn."""
import itertools
import uuid

from harness import equal, poll
from management import door
from mqtt_raw import client, tcp

UNAVAILABLE = (3, 0x88, 0x89)  # A client tries again after these codes of CONNACK.


class stage:
    """Creates clients, with ids and topics that no other test uses."""

    def __init__(self, t, nodes=None, is_persistent=False, transport=lambda node: tcp(node.port)):
        self.t, self.nodes, self.is_persistent, self.transport = t, list(nodes or [t.shared_node()]), is_persistent, transport
        self.node, self.root = self.nodes[0], "t" + uuid.uuid4().hex[:10]
        self.ids, self.turns, self.clients = itertools.count(), itertools.count(t.random.randrange(6)), []

    def topic(self, *levels):
        return "/".join([self.root, *map(str, levels)])

    def new_id(self):
        return f"{self.root}c{next(self.ids)}"

    def api(self, method, path, body=None, status=200):
        return door(self.node).ask(method, path, body, status)

    def queues(self, prefix):
        return [each["name"] for each in self.api("GET", "queues") if each["name"].startswith(prefix)]

    def metric(self, name):
        """Returns the sum over all nodes and labels."""
        values = [float(line.split()[-1]) for node in self.nodes for line in node.http_get("/metrics", 30)[1].splitlines()
                  if line.startswith((name + " ", name + "{"))]
        return sum(values) if values else None

    def raw(self, version=5, node=None):
        running = [each for each in self.nodes if each.process is None or not each.exited()] or self.nodes
        self.clients.append(client(self.transport(node or running[next(self.turns) % len(running)]), version))
        return self.clients[-1]

    def connect(self, version=5, client_id=None, node=None, **arguments):
        """Connects with a clean session, unless the arguments ask for another."""
        client_id = self.new_id() if client_id is None else client_id

        def attempt():
            made = self.raw(version, node)
            if made.connect(client_id, **arguments) in UNAVAILABLE and len(self.nodes) > 1:
                return made.drop()
            equal(made.connack.code, 0, str(made.connack))
            return made
        return poll("the server admits the client", attempt, 60, 0.1)

    def persistent(self, version=5, **arguments):
        return self.connect(version, **{"clean": False, "session_expiry": 3600, **arguments})

    def client(self, version=5, **arguments):
        """Connects with the kind of session that this run of the scenario tests."""
        return (self.persistent if self.is_persistent else self.connect)(version, **arguments)

    def resume(self, previous, is_present=True, **arguments):
        made = self.persistent(previous.version, client_id=previous.id, **arguments)
        equal(made.connack.session_present, is_present and previous.version != 3, "Session Present")
        return made

    def refusal(self, version=5, client_id=None, **arguments):
        """Returns the code with which the server rejects a CONNECT, or 0."""
        made = self.raw(version)
        if made.connect(self.new_id() if client_id is None else client_id, **arguments):
            equal(made.wait_gone(), [], "a DISCONNECT after the CONNACK")
        made.drop()
        return made.connack.code

    def close(self):
        for each in self.clients:
            each.drop()


def own_stage(t, *options, **arguments):
    """Starts a node with these options."""
    return stage(t, [t.node(options=["--password-hash", "sha256", *options], **arguments)])


def scenario(play, kinds=(False,)):
    """Turns play(stage) into a test, whose keyword arguments go to the stage."""
    def test(t, **arguments):
        for is_persistent in kinds:
            s = stage(t, is_persistent=is_persistent, **arguments)
            try:
                play(s)
            except (AssertionError, OSError) as error:
                raise AssertionError(f"{play.__name__}{', with persistent sessions' * is_persistent}: {error!r}") from error
            finally:
                s.close()
    test.is_scenario = True
    return test


def scenario_for_both_sessions(play):
    return scenario(play, (False, True))


def scenarios_of(module):
    return [each for each in vars(module).values() if hasattr(each, "is_scenario")]
