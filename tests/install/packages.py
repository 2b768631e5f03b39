#!/usr/bin/env python3
"""Tries Debian packages on a small system without compilers: installed, started, upgraded with its messages, removed, purged.

usage: packages.py ROOT NEWER     as root, in name spaces of its own; tests/stages/install.sh calls it

ROOT is a system with apt, where older ones and amqp-tools are installed; NEWER is a folder. The node runs as the unit says, as
there is no systemd; that of the container as deploy/Containerfile says.
"""
import contextlib
import glob
import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tarfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
TREE = os.path.dirname(os.path.dirname(HERE))
DATA = "/var/lib/posthorn"
PUBLISHED = 100
BROKER = ("--url", "amqp://127.0.0.1")
SYSTEM_DATA = {"ca-certificates": "/etc/ssl/certs/ca-certificates.crt", "tzdata": "/usr/share/zoneinfo/Europe/Berlin"}


class Root:
    """The small system."""
    def __init__(self, path):
        self.path = path

    def run(self, *command, user=None, check=True):
        done = subprocess.run([*self.command(command, user)], capture_output=True, text=True, stdin=subprocess.DEVNULL, check=False,
                              env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND": "noninteractive", "LC_ALL": "C"})
        if check and done.returncode != 0:
            raise AssertionError(f"{shlex.join(command)} ended with {done.returncode}:\n{done.stdout}{done.stderr}")
        return done.stdout if check else done

    def command(self, command, user):
        owner, _, group = (user or "").partition(":")
        as_user = ["setpriv", f"--reuid={owner}", f"--regid={group or owner}", "--clear-groups"] if user else []
        return ["chroot", self.path, *as_user, *command]

    def install(self, folder, *names):
        """Copies packages into the system, and has dpkg install them."""
        for path in glob.glob(os.path.join(folder, "*.deb")):
            if os.path.basename(path).split("_")[0] in names:
                shutil.copy(path, self.inner("/tmp"))
        packed = [f"/tmp/{name}" for name in os.listdir(self.inner("/tmp")) if name.endswith(".deb")]
        assert len(packed) == len(names), f"{folder} has {packed}, not {names}"
        self.run("dpkg", "-i", *packed)
        for path in packed:
            os.remove(self.inner(path))

    def version(self):
        return self.run("dpkg-query", "-W", "-f", "${Version}", "posthorn")

    def inner(self, path):
        return self.path + path

    @contextlib.contextmanager
    def node(self, command, user):
        """A node that runs until the end of the block, and then has to end in time."""
        with open(self.inner("/tmp/log"), "w+", encoding="utf-8") as log, \
                subprocess.Popen(self.command(command, user), stdout=log, stderr=log) as process:
            try:
                deadline = time.monotonic() + 30
                while self.run("posthorn", "health", user=user, check=False).returncode != 0:
                    log.seek(0)
                    assert process.poll() is None and time.monotonic() < deadline, f"the node is not ready:\n{log.read()}"
                    time.sleep(0.05)  # polls, with a deadline
                yield
                process.terminate()
                assert process.wait(10) == 0, "it did not end in time"
            finally:
                process.kill()

    def counts(self):
        return json.loads(self.run("posthorn", "--json", "verify", DATA, user="posthorn"))


def listens_on_loopback_only():
    """These name spaces have no other sockets than the node's."""
    for family, loopback in (("tcp", "0100007F"), ("tcp6", "00000000000000000000000001000000")):
        with open(f"/proc/net/{family}", encoding="ascii") as table:
            listening = [line.split()[1].split(":")[0] for line in table if line.split()[3] == "0A"]
        assert all(each == loopback for each in listening), f"it listens on {listening} ({family})"


def service(root):
    """The command of the unit, and its user."""
    with open(root.inner("/lib/systemd/system/posthorn.service"), encoding="utf-8") as unit:
        text = unit.read()
    return shlex.split(re.search("^ExecStart=(.*)$", text, re.MULTILINE)[1]), re.search("^User=(.*)$", text, re.MULTILINE)[1]


def test_upgrade(root, newer):
    assert root.run("sh", "-c", "command -v cc c++ gcc g++ clang", check=False).stdout == "", "there is a compiler"
    with tarfile.open(os.path.join(TREE, "tests/stores/format-5.tar.gz")) as store:
        store.extractall(root.inner(DATA))
    root.run("chown", "-R", "posthorn:", DATA)
    before = root.counts()
    with root.node(*service(root)):
        listens_on_loopback_only()
        root.run("amqp-declare-queue", *BROKER, "-d", "-q", "new")
        for number in range(PUBLISHED):
            root.run("amqp-publish", *BROKER, "-r", "new", "-p", "-b", str(number))
        older = root.version()
        root.install(newer, "posthorn")  # which restarts the service, where there is one
    assert older < root.version(), f"{older} was to be replaced"
    with root.node(*service(root)):
        assert root.run("amqp-get", *BROKER, "-q", "new") == "0", "the first message is another"
    after = root.counts()
    before["messages"] += PUBLISHED - 1
    before["queues"] += 1
    changed = {name: (before[name], after[name]) for name in ("messages", "queues", "exchanges", "bindings", "actors")
               if before[name] != after[name]}
    assert not changed, f"what should be there, and what is: {changed}"


def test_removal(root):
    root.run("dpkg", "--remove", "posthorn")
    assert os.path.exists(root.inner(f"{DATA}/data.mdb")), "the messages went with the programs"
    assert os.path.exists(root.inner("/etc/posthorn/posthorn.toml")), "the settings went with the programs"
    root.run("dpkg", "--purge", "posthorn")
    left = [path for path in (DATA, "/etc/posthorn", "/usr/share/doc/posthorn") if os.path.exists(root.inner(path))]
    assert not left, f"left behind: {left}"


def require_system_data(root: Root, user: str) -> None:
    for package, file in SYSTEM_DATA.items():
        # The system may have had the package already. dpkg keeps it only if another package depends on it.
        root.run("dpkg", "--purge", package, check=False)
        assert root.run("grep", "-q", ".", file, user=user, check=False).returncode == 0, f"the image lacks {file} of {package}"


def test_dependencies(newer: str) -> None:
    deb, rpm = ("dpkg-deb", "--showformat=${Depends}", "--show"), ("rpm", "--query", "--requires", "--package")
    for command, pattern in ((deb, "posthorn_*.deb"), (deb, "libposthorn0_*.deb"), (rpm, "posthorn-[0-9]*.rpm"), (rpm, "posthorn-libs-*.rpm")):
        [path] = glob.glob(os.path.join(newer, pattern))
        missing = SYSTEM_DATA.keys() - re.split(r"[,\s]+", subprocess.check_output([*command, path], text=True))
        assert not missing, f"{path} does not depend on {missing}"


def test_container(root, newer):
    """The last stage of the file, step by step. There is no container engine here."""
    with open(os.path.join(TREE, "deploy/Containerfile"), encoding="utf-8") as file:
        steps = re.findall(r"^([A-Z]+) (.*)$", file.read().rpartition("\nFROM ")[2], re.MULTILINE)
    said = {}
    for word, rest in steps:
        said[word] = rest
        if word == "COPY":
            pattern, target = re.fullmatch(r"--from=packages /packages/(\S+) (\S+)", rest).groups()
            for path in glob.glob(os.path.join(newer, pattern)):
                shutil.copy(path, root.inner(target))
        elif word == "RUN":
            # What apt would fetch is there since the first test.
            root.run("sh", "-c", rest.replace("apt-get update && ", ""))
    require_system_data(root, said["USER"])
    volume = os.stat(root.inner(said["VOLUME"]))
    assert volume.st_uid != 0, "the volume is not the user's"
    assert said["USER"] == f"{volume.st_uid}:{volume.st_gid}", "USER is not the volume's owner, in numbers"
    health = json.loads(said["HEALTHCHECK"].partition("CMD ")[2])
    with root.node(json.loads(said["ENTRYPOINT"]), said["USER"]):
        root.run(*health, user=said["USER"])
        root.run("amqp-declare-queue", *BROKER, "-d", "-q", "new")
    assert root.run(*health, user=said["USER"], check=False).returncode != 0, "a node that has ended is healthy"


def main():
    root, newer = Root(sys.argv[1]), sys.argv[2]
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    subprocess.run(["mount", "-t", "proc", "proc", root.inner("/proc")], check=True)
    test_upgrade(root, newer)
    test_removal(root)
    test_container(root, newer)
    test_dependencies(newer)
    return 0


if __name__ == "__main__":
    sys.exit(main())
