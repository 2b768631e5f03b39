"""Each node of a cluster gets a machine: a network namespace with nftables, and if need be a small disk.

    def work():
        group = site(t)                        # a cluster as in cluster_harness.py
        group.cut([(group[0], group[1])])      # packets from the one to the other are dropped
        group.mend()
    apart(t, work)

All of it happens in namespaces without names, which have no way to the host's network. The kernel takes them away with their
processes, mounts and rules when the caller ends, however it ends. Clients run on the machine of their node, so no cut meets them.
"""
import contextlib
import ctypes
import json
import os
import pickle
import shutil
import signal
import subprocess
import traceback

from cluster_harness import cluster, member
from disk import take_all_space
from harness import require, skip

NEW_MOUNTS, NEW_USERS, NEW_PROCESSES, NEW_NETWORK = 0x20000, 0x10000000, 0x20000000, 0x40000000
SIGNAL_AT_DEATH_OF_PARENT = 1
PATH = os.environ.get("PATH", "") + ":/usr/sbin:/sbin"
_libc = ctypes.CDLL(None, use_errno=True)


def _call(name, *arguments):
    if getattr(_libc, name)(*arguments) != 0:
        raise OSError(ctypes.get_errno(), f"{name}: {os.strerror(ctypes.get_errno())}")


def _run(*command, lines=()):
    require(os.getpid() == 1, "networks and mounts are changed only within apart()")
    done = subprocess.run(command, input="\n".join(lines) + "\n", capture_output=True, text=True, check=False, env={"PATH": PATH})
    if done.returncode != 0:
        raise OSError(f"{' '.join(command)}: {done.stderr.strip()}")
    return done.stdout


def _leave_the_host():
    """Returns in the first process of new namespaces, whose end is the end of all others there."""
    user, group = os.getuid(), os.getgid()
    _call("unshare", NEW_MOUNTS | NEW_PROCESSES | NEW_NETWORK | (NEW_USERS if user else 0))
    for name, text in (("setgroups", "deny"), ("uid_map", f"0 {user} 1"), ("gid_map", f"0 {group} 1")) if user else ():
        with open(f"/proc/self/{name}", "w", encoding="ascii") as out:
            out.write(text)
    _call("prctl", SIGNAL_AT_DEATH_OF_PARENT, signal.SIGKILL)
    if first := os.fork():
        os.waitpid(first, 0)
        os._exit(0)
    _call("prctl", SIGNAL_AT_DEATH_OF_PARENT, signal.SIGKILL)
    _run("mount", "--make-rprivate", "/")
    _run("mount", "-t", "proc", "proc", "/proc")
    _run("ip", "-batch", "-", lines=["link set dev lo up", "link add name switch up type bridge", "link add name trial type veth"])
    _run("nft", "add table ip trial")


def _outcome(t, work):
    try:
        _leave_the_host()
    except OSError as error:
        return skip(f"network namespaces with nftables cannot be made here: {error}")
    try:
        return work()
    except skip as reason:
        return reason
    except Exception:  # Whatever it is, the caller has to hear of it.
        return AssertionError(traceback.format_exc() + "".join(f"--- last lines of {each}\n{each.log_tail()}" for each in t.nodes))


def _unreaped_cpu():
    """The CPU seconds of the other processes of the namespace. They end with it, so no parent learns their times."""
    ticks = 0
    for pid in filter(str.isdigit, os.listdir("/proc")) if os.getpid() == 1 else ():
        with contextlib.suppress(OSError), open(f"/proc/{pid}/stat", "rb") as file:
            ticks += sum(map(int, file.read().rpartition(b")")[2].split()[11:15])) if pid != "1" else 0
    return ticks / os.sysconf("SC_CLK_TCK")


def apart(t, work):
    """Runs `work` in namespaces of its own, and returns what it returns. Its notes and its failure become the caller's."""
    reading, writing = os.pipe()
    if not (child := os.fork()):
        try:
            with open(writing, "wb") as out:
                pickle.dump((_outcome(t, work), t.notes, _unreaped_cpu()), out)
        finally:
            os._exit(0)
    os.close(writing)
    try:
        with open(reading, "rb") as answer:
            outcome, t.notes[:], cpu = pickle.loads(answer.read())
        t.unreaped_cpu += cpu
    finally:
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)
    if isinstance(outcome, Exception):
        raise outcome
    return outcome


@contextlib.contextmanager
def _returning():
    """The thread is back in its network afterwards. Sockets and processes stay where they were made."""
    with open("/proc/thread-self/ns/net", "rb") as before:
        try:
            yield
        finally:
            _call("setns", before.fileno(), NEW_NETWORK)


def _on_its_machine(method):
    def moved(self, *arguments, **named):
        with _returning():
            _call("setns", self.network, NEW_NETWORK)
            return method(self, *arguments, **named)
    return moved


class machine(member):
    spawn, raw, http_get, api, posthorn = map(_on_its_machine, (member.spawn, member.raw, member.http_get, member.api, member.posthorn))

    def plug_in(self, number):
        self.host = f"192.0.2.{number}"
        self.address = self.listen = f"{self.host}:{self.cluster_port}"
        with _returning():
            _call("unshare", NEW_NETWORK)
            self.network = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        _run("ip", "-batch", "-", lines=[f"link add name port{number} type veth peer name wire netns /proc/1/fd/{self.network}",
                                         f"link set dev port{number} master switch up"])
        self.run("ip", "-batch", "-", lines=["link set dev lo up", f"address add {self.host}/24 dev wire", "link set dev wire up"])
        self.run("nft", "-f", "-", lines=["add table ip cuts", "add chain ip cuts arriving { type filter hook input priority 0; }"])

    @_on_its_machine
    def call(self, function, *arguments, **named):
        return function(*arguments, **named)

    def run(self, *command, lines=()):
        return self.call(_run, *command, lines=lines)

    def mount(self, megabytes):
        self.disk = os.path.join(self.directory, "disk")
        self.data_dir = os.path.join(self.disk, "data")
        os.mkdir(self.disk)
        _run("mount", "-t", "tmpfs", "-o", f"size={megabytes}m", "posthorn-e2e", self.disk)

    def leave_free(self, megabytes):
        _run("mount", "--options-mode", "ignore", "-o", f"remount,size={shutil.disk_usage(self.disk).used + (megabytes << 20)}", self.disk)

    def fill_disk(self):
        take_all_space(os.path.join(self.disk, "ballast"))
        require(shutil.disk_usage(self.disk).free < 16 << 20, f"the disk of {self} is not full")

    def free_disk(self):
        os.remove(os.path.join(self.disk, "ballast"))


class site(cluster):
    """Three machines at one switch. With `megabytes`, each has a disk of that size in memory."""

    member_type = machine

    def __init__(self, t, megabytes=0, binary=None, **arguments):
        super().__init__(t, 0, start=False, **arguments)
        self.deaf = set()
        for number in (1, 2, 3):
            self.add(binary=binary).plug_in(number)
        for each in self:
            each.listed = [other.address for other in self]
            if megabytes:
                each.mount(megabytes)
        self.start()

    def cut(self, ways):
        """Each way is a sender and a receiver. The receiver drops the packets, so that the sender gets no error."""
        for receiver in self:
            if senders := ", ".join(one.host for one, other in ways if other is receiver):
                receiver.run("nft", f"add rule ip cuts arriving ip saddr {{ {senders} }} counter drop")
                self.deaf.add(receiver)

    def isolate(self, *nodes):
        self.cut([(one, other) for one in self for other in self if one is not other and (one in nodes or other in nodes)])

    def dropped(self):
        listed = [entry for each in self.deaf for entry in json.loads(each.run("nft", "--json", "list ruleset"))["nftables"]]
        return sum(part["counter"]["packets"] for entry in listed for part in entry.get("rule", {}).get("expr", ()) if "counter" in part)

    def mend(self):
        while self.deaf:
            self.deaf.pop().run("nft", "flush chain ip cuts arriving")
