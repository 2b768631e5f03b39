"""Several nodes as processes that form one cluster.

    def test_something(t):
        group = cluster(t, 3)                     # started at once, and formed
        mq1, mq2, mq3 = group
        mq1.connect(); mq1.api("GET", "cluster"); mq1.posthorn("cluster", "status")
        mq2.kill(); mq1.wait_down(mq2); mq2.wipe(); mq2.start(); group.wait_formed()
        mq3.freeze(); mq3.thaw(); mq3.terminate(); mq3.restart()

With `relayed=True`, nodes reach each other through relays.py: `group.relays.cut(mq1, mq2, "swallow", one_way=True)`,
`group.relays.isolate(mq1)`, `group.relays.mend()`. The nodes bridge a cut link through a third node only with `bridges=True`.
Durable classic queues are replicated. A test about queues on one node names them with a pattern, as in `one_replica=".*"`.
All ends with the test, and a failure prints the end of every node's log.
"""
import base64
import http.client
import json
import os
import secrets
import shutil
import subprocess
import time

import harness
from harness import equal, free_port, poll, require, skip
from relays import relays

FORMED_WITHIN = 30.0


def write_secret(directory):
    path = os.path.join(directory, "secret")
    os.makedirs(directory, exist_ok=True)
    with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w", encoding="ascii") as out:
        out.write(secrets.token_hex(32) + "\n")
    return path


class member(harness.node):
    """A node of a cluster. `listed`, `secret_file`, `is_clustered` and `options` may be changed for its next start."""

    installed_command = None
    unbridged_programs = ()

    def __init__(self, binary, directory, name, secret_file, **arguments):
        super().__init__(binary, directory, **arguments)
        self.name, self.secret_file = name, secret_file
        self.cluster_port = free_port()
        self.address = self.listen = f"127.0.0.1:{self.cluster_port}"  # Others reach it at `address`, which may be a relay's.
        self.listed, self.is_clustered = [], True

    def __repr__(self):
        return str(self.name)

    def command(self):
        given = {"--node-name": self.name}
        if self.is_clustered:
            given.update({"--cluster": self.listen, "--cluster-advertise": self.address != self.listen and self.address,
                          "--cluster-nodes": ",".join(self.listed), "--cluster-secret-file": self.secret_file,
                          "--cluster-relay": self.binary in self.unbridged_programs and "false"})
        return super().command() + [word for pair in given.items() if pair[1] for word in pair]

    def is_running(self):
        return self.process is not None and not self.exited()

    def wait_ready(self, timeout=FORMED_WITHIN):
        poll(f"{self} answers /healthz", lambda: self.exited() or self.healthy(), timeout, 0.01)
        require(not self.exited(), f"{self} ended with {self.process.returncode} instead of getting ready")

    def restart(self):
        """Kills the node if it runs, starts it, and waits until it is ready."""
        self.stop()
        self.start()

    def wipe(self):
        """Kills the node if it runs, and takes its data directory away."""
        self.stop()
        shutil.rmtree(self.data_dir)

    def log(self):
        with open(self.log_path, encoding="utf-8", errors="replace") as log:
            return log.read()

    def api(self, method, path, body=None, status=200, user="guest:guest"):
        """Asks for /api/PATH, requires the status, and returns the answer's JSON."""
        client = http.client.HTTPConnection("127.0.0.1", self.http_port, timeout=30)
        try:
            client.request(method, "/api/" + path, None if body is None else json.dumps(body),
                           {"Authorization": "Basic " + base64.b64encode(user.encode()).decode()})
            answer = client.getresponse()
            text = answer.read().decode()
        finally:
            client.close()
        equal(answer.status, status, f"{method} {path} at {self}: {text}")
        return json.loads(text) if text else None

    def posthorn(self, *arguments, timeout=60):
        """Runs the command line that lies beside the node's program, or else the installed one, against this node."""
        beside = os.path.join(os.path.dirname(self.binary), "posthorn")
        return subprocess.run([beside if os.path.exists(beside) else self.installed_command, "--url",
                               f"http://127.0.0.1:{self.http_port}", *arguments], capture_output=True, text=True,
                              timeout=timeout, check=False)

    def keep_on_one_node(self, pattern, vhost="%2F"):
        """Sets the policy by which these classic queues are not replicated. Any other policy that matches a queue overrides it."""
        policy = {"pattern": pattern, "apply-to": "classic_queues", "priority": -1, "definition": {"ha-mode": "exactly", "ha-params": 1}}
        self.api("PUT", f"policies/{vhost}/one-replica", policy, 201)

    def sees(self, other):
        return any(each["name"] == other.name and each["running"] for each in self.api("GET", "cluster")["nodes"])

    def wait_down(self, other, timeout=FORMED_WITHIN):
        poll(f"{self} counts {other} as down", lambda: not self.sees(other), timeout)

    def wait_up(self, other, timeout=FORMED_WITHIN):
        poll(f"{self} counts {other} as running", lambda: self.sees(other), timeout)


def disagreement(names, views):
    """Says why these answers of /api/cluster are not those of one calm cluster in which the named nodes run, or nothing."""
    for view in views:
        running = [each for each in view["nodes"] if each["running"]]
        if sorted(each["name"] for each in running) != sorted(names):
            return f"a node counts {[each['name'] for each in running]} as running, and not {names}"
        if view["leader"] not in names:
            return f"a node has the leader {view['leader']}"
        if len(view["nodes"]) in (1, 3, 5) and not all(each["votes"] for each in running):
            return "a node does not vote yet"
    told = {(view["id"], view["leader"], view["term"],
             tuple((each["name"], each["number"], each["incarnation"], each["votes"]) for each in view["nodes"])) for view in views}
    return f"the nodes differ: {told}" if len(told) != 1 else ""


class cluster:
    """Nodes mq1, mq2, … that have each other in their lists. `options`, `environment` and `listeners` go to each."""

    member_type = member

    def __init__(self, t, count=3, options=(), environment=None, down_after=None, relayed=False, start=True, label="cluster", listeners=(),
                 bridges=False, one_replica=None):
        if t.suite.peer:
            raise skip("needs nodes of its own")
        self.t, self.directory, self.nodes = t, os.path.join(t.directory, label), []
        self.options = [*options, *(["--cluster-down-after", f"{round(down_after * 1000)}ms"] if down_after else [])]
        self.environment, self.secret_file = environment, write_secret(self.directory)
        self.listeners, self.bridges, self.one_replica = listeners, bridges, one_replica
        self.relays = relays(t.random.random()) if relayed else None
        if relayed:
            t.on_exit(self.relays.close)
        for _ in range(count):
            self.add()
        for each in self.nodes:
            each.listed = [other.address for other in self.nodes]
        if start:
            self.start()

    def __getitem__(self, index):
        return self.nodes[index]

    def __len__(self):
        return len(self.nodes)

    def add(self, name=None, options=(), binary=None):
        """Makes one more node, whose list has all so far and itself. It is not started."""
        folder = f"mq{len(self.nodes) + 1}"
        made = self.member_type(binary or self.t.suite.posthornd, os.path.join(self.directory, folder), name or folder, self.secret_file,
                                options=[*self.options, *options], environment=self.environment, listeners=self.listeners)
        made.installed_command = os.path.join(os.path.dirname(self.t.suite.posthornd), "posthorn")
        if self.relays:
            made.address = f"127.0.0.1:{self.relays.before(made)}"
            if not self.bridges:
                made.unbridged_programs = (self.t.suite.posthornd, self.t.suite.options.faulty_node)
        self.nodes.append(made)
        self.t.nodes.append(made)
        made.listed = [each.address for each in self.nodes]
        return made

    def start(self):
        """Starts all that do not run, at once, and waits until they are one cluster."""
        for each in self.nodes:
            if not each.is_running():
                each.spawn()
        view = self.wait_formed(self.nodes)
        if self.one_replica:
            self.nodes[0].keep_on_one_node(self.one_replica)
            self.one_replica = None
        return view

    def wait_formed(self, nodes=None, timeout=FORMED_WITHIN):
        """Waits until these nodes (all that run) are ready, see each other and no other, and agree on members and leader."""
        nodes = list(nodes or filter(member.is_running, self.nodes))
        deadline = time.monotonic() + timeout
        for each in nodes:
            each.wait_ready(timeout)
        while True:
            views = [each.api("GET", "cluster") for each in nodes]
            why = disagreement([each.name for each in nodes], views)
            if not why:
                return views[0]
            require(time.monotonic() < deadline, f"no cluster within {timeout:g} s: {why}")
            time.sleep(0.02)

    def leader(self, nodes=None):
        name = self.wait_formed(nodes)["leader"]
        return next(each for each in self.nodes if each.name == name and each.is_running())

    def stop(self):
        for each in self.nodes:
            each.stop()
