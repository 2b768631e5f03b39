"""The places where nodes are listed, and machines that look there: dnsmasq, etcd, and hosts with names and files of their own.

    def work():
        net = lan(t)                               # a cluster as in cluster_harness.py, whose servers are at lan.SERVER
        mq1 = net.plug(host, "mq1", options=["--cluster-discovery", "dns:mq.test"])
        net.names.publish({"mq.test": [mq1.host]})
    apart(t, work)
"""
import base64
import contextlib
import http.client
import json
import os
import shlex
import shutil
import signal
import socket
import subprocess

from cluster_harness import cluster
from harness import free_port, poll, require, skip
from machines import PATH, _run, machine


def program(name):
    if not (found := shutil.which(name, path=PATH)):
        raise skip(f"there is no {name}")
    return found


def write(path, text):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w", encoding="utf-8") as out:
        out.write(text)
    return path


def logged(node, text, timeout=30):
    poll(f"{node} logs {text!r}", lambda: text in node.log(), timeout)


def listens(address, port):
    with socket.socket() as probe:
        return probe.connect_ex((address, port)) == 0


class server:
    """A process that ends with the test."""

    def __init__(self, t, label):
        self.directory, self.process = os.path.join(t.directory, label), None
        os.makedirs(self.directory)
        t.on_exit(self.stop)

    def launch(self, command, address, port):
        path = os.path.join(self.directory, "log")
        with open(path, "ab") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env={"PATH": PATH})
        poll(f"{command[0]} listens", lambda: self.process.poll() is not None or listens(address, port), 30)
        with open(path, encoding="utf-8", errors="replace") as log:
            require(self.process.poll() is None, f"{command[0]} has ended: {log.read()[-2000:]}")

    def stop(self):
        if self.process:
            self.process.kill()
            self.process.wait()


class etcd(server):
    def __init__(self, t, address="127.0.0.1", port=None, options=(), scheme="http"):
        super().__init__(t, f"etcd-{scheme}")
        self.address, self.port, self.options = address, port or free_port(), options
        self.url = f"{scheme}://{address}:{self.port}"

    def start(self):
        """It begins empty each time."""
        data, peers = os.path.join(self.directory, "data"), f"http://127.0.0.1:{free_port()}"
        shutil.rmtree(data, ignore_errors=True)
        self.launch([program("etcd"), "--data-dir", data, "--listen-client-urls", self.url, "--advertise-client-urls", self.url,
                     "--listen-peer-urls", peers, "--initial-advertise-peer-urls", peers, "--initial-cluster", f"default={peers}",
                     "--heartbeat-interval", "20", "--election-timeout", "200", *self.options], self.address, self.port)
        return self

    def call(self, path, **fields):
        with contextlib.closing(http.client.HTTPConnection(self.address, self.port, timeout=30)) as client:
            client.request("POST", "/v3/" + path, json.dumps({name: base64.b64encode(text.encode()).decode() for name, text in fields.items()}))
            answer = client.getresponse()
            body = json.load(answer)
        require(answer.status == 200, f"etcd says {body}")
        return body

    def keys(self):
        """Maps each key to its value, and to whether it has a lease."""
        return {base64.b64decode(one["key"]).decode(): (base64.b64decode(one["value"]).decode(), "lease" in one)
                for one in self.call("kv/range", key="/", range_end="0").get("kvs", ())}


class name_server(server):
    """It knows only what it is told, and asks nobody else."""

    def __init__(self, t):
        super().__init__(t, "dnsmasq")
        self.hosts = write(os.path.join(self.directory, "hosts"), "")

    def start(self, *options):
        self.launch([program("dnsmasq"), "--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--local=/#/", "--bind-interfaces",
                     f"--listen-address={lan.SERVER}", f"--addn-hosts={self.hosts}", *options], lan.SERVER, 53)

    def publish(self, addresses_by_name):
        write(self.hosts, "".join(f"{one} {name}\n" for name, addresses in addresses_by_name.items() for one in addresses))
        if self.process:
            self.process.send_signal(signal.SIGHUP)


class host(machine):
    """A machine with the usual ports, a name, and its own /etc/hosts, /etc/resolv.conf, /run and /var/lib."""

    search = "test"

    def plug_in(self, number):
        self.port, self.http_port, self.cluster_port = 5672, 15672, 25672
        super().plug_in(number)
        self.host_name, self.listen, self.address = self.name, "*:25672", "*:25672"

    def confined(self, command, environment=None, steps=()):
        """Returns a command that runs `command` there, after these further commands, and with no other variables than those given."""
        files = {"/etc/hosts": f"127.0.0.1 localhost\n{self.host} {self.host_name}\n",
                 "/etc/resolv.conf": f"nameserver {lan.SERVER}\nsearch {self.search}\noptions timeout:1 attempts:1\n"}
        script = [["mount", "-t", "tmpfs", "-o", "mode=755", "own", folder] for folder in ("/run", "/var/lib")]
        for path, text in files.items():
            if (target := os.path.realpath(path)).startswith("/run/"):
                script.append(["install", "-D", "/dev/null", target])
            script.append(["mount", "--bind", write(os.path.join(self.directory, os.path.basename(path)), text), target])
        script += [["hostname", self.host_name], *steps, ["exec", *with_only(environment or {}), *command]]
        return ["unshare", "--mount", "--uts", "--propagation", "private", "sh", "-ec", "\n".join(map(shlex.join, script))]

    def command(self):
        return self.confined(super().command())


def with_only(environment):
    return ["env", "-i", *(f"{name}={value}" for name, value in {"PATH": PATH, **environment}.items())]


class lan(cluster):
    """Machines at one switch, which has an address for servers. It is made within machines.apart()."""

    SERVER = "192.0.2.254"

    def __init__(self, t):
        super().__init__(t, 0, start=False)
        _run("ip", "address", "add", f"{self.SERVER}/24", "dev", "switch")
        _run("ip", "link", "set", "dev", "switch", "address", "02:00:00:00:00:fe")  # else it changes as machines come
        self.names = name_server(t)

    def plug(self, kind, name, options=()):
        self.member_type = kind
        made = self.add(name, options)
        made.listed = []
        made.plug_in(len(self))
        return made
