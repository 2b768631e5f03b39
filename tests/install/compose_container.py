"""Runs one service of a Compose file in Linux namespaces, as a container engine would."""
import json
import os
import re
import secrets
import shlex
import signal
import subprocess
import tempfile
import time
from pathlib import Path

PATH = "/usr/sbin:/usr/bin:/sbin:/bin"


def run(*command):
    words = list(map(str, command))
    done = subprocess.run(words, capture_output=True, text=True, stdin=subprocess.DEVNULL, check=False, timeout=300)
    assert done.returncode == 0, f"{shlex.join(words)} exited with {done.returncode}:\n{done.stdout}{done.stderr}"


def wait_until(condition, what, limit=60):
    deadline = time.monotonic() + limit
    while not condition():
        assert time.monotonic() < deadline, f"waited {limit} s until {what}"
        time.sleep(0.2)


def equal(actual, expected, what):
    assert actual == expected, f"{what}: expected {expected!r}, got {actual!r}"


def seconds(duration):
    return int(duration.removesuffix("s"))


class Image:
    """An overlay on ROOT, with the settings of the last stage of a container file."""

    def __init__(self, base, folder, file):
        self.root, self.context, self.variables = folder / "root", file.parent, {"PATH": PATH}
        self.steps = re.findall(r"^([A-Z]+) (.*)$", file.read_text(encoding="utf-8").rpartition("\nFROM ")[2], re.MULTILINE)
        self.settings = dict(self.steps)
        self.owner = tuple(map(int, self.settings["USER"].split(":")))
        # The temporary directory may itself be on an overlay, which cannot hold an upper layer.
        run("mount", "--mkdir", "-t", "tmpfs", "tmpfs", folder)
        for name in ("root", "upper", "work"):
            (folder / name).mkdir()
        run("mount", "-t", "overlay", "-o", f"lowerdir={base},upperdir={folder}/upper,workdir={folder}/work", "overlay", self.root)
        run("mount", "--rbind", "/dev", self.root / "dev")
        (self.root / "etc/hosts").touch()
        (self.root / "etc/nsswitch.conf").write_text("hosts: files\n", encoding="ascii")

    def unpack(self, archive):
        """Installs the archive in place of the Debian package, whose steps tests/install/packages.py runs."""
        target = Path(tempfile.mkdtemp(dir=self.root / "opt"))
        target.chmod(0o755)
        run("tar", "-xf", archive, "--strip-components=1", "-C", target)
        self.variables["PATH"] = f"/opt/{target.name}/bin:{PATH}"
        os.makedirs(f"{self.root}{self.settings['VOLUME']}", exist_ok=True)

    def build(self):
        directory = "/"
        for word, rest in self.steps:
            if word == "RUN":
                # ROOT already contains the Debian packages, and there is no network.
                run("unshare", f"--root={self.root}", f"--wd={directory}", "env", "-i", *map("=".join, self.variables.items()),
                    "sh", "-c", rest.replace("apt-get update && apt-get install", "apt-get install --no-upgrade"))
            elif word == "ENV":
                self.variables.update([rest.split("=", 1)])
            elif word == "WORKDIR":
                directory = rest
                os.makedirs(f"{self.root}{directory}", exist_ok=True)
            elif word == "COPY":
                pattern, target = rest.split()
                sources = list(self.context.glob(pattern))
                assert sources, f"the container file copies {pattern}, but its folder contains {os.listdir(self.context)}"
                run("cp", *sources, f"{self.root}{os.path.join(directory, target)}")
            else:
                assert word in ("USER", "ENTRYPOINT"), f"the test cannot run {word}"


class Container:
    """One run of a service. Only its volumes outlive it."""

    def __init__(self, project, name, address):
        self.name, self.address, self.service = name, address, project.services[name]
        self.image = project.images[self.service.get("image") or self.service["build"]["context"]]
        self.id = secrets.token_hex(6)
        self.folder = project.folder / self.id
        self.root = self.folder / "root"
        self.mount(project)
        self.connect()
        command = self.service.get("entrypoint", json.loads(self.image.settings["ENTRYPOINT"])) + self.service.get("command", [])
        with open(self.folder / "log", "wb") as log:
            self.process = subprocess.Popen(self.confined(command), stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def mount(self, project):
        run("mount", "--mkdir", "--rbind", self.image.root, self.root)
        run("mount", "-o", "remount,bind,ro", self.root)
        run("mount", "-t", "tmpfs", "-o", "noexec", "tmpfs", self.root / "tmp")
        run("mount", "--bind", project.folder / "hosts", self.root / "etc/hosts")
        for volume in self.service.get("volumes", ()):
            name, target = volume.split(":")
            equal(target, self.image.settings["VOLUME"], "the path at which a new volume belongs to the image's user")
            source = project.folder / f"volume-{name}"
            source.mkdir(mode=0o700, exist_ok=True)
            os.chown(source, *self.image.owner)
            run("mount", "--bind", source, f"{self.root}{target}")

    def namespaces(self):
        return [f"--net={self.folder}/net", f"--uts={self.folder}/uts"]

    def connect(self):
        run("touch", self.folder / "net", self.folder / "uts")
        run("unshare", *self.namespaces(), "hostname", self.service.get("hostname", self.id))
        # The hardware address follows the IP address, so no ARP cache becomes stale.
        hardware = "02:42:" + ":".join(f"{int(part):02x}" for part in self.address.split("."))
        run("ip", "link", "add", "name", self.id, "up", "master", "br0", "type", "veth",
            "peer", "name", "eth0", "address", hardware, "netns", self.folder / "net")
        run("nsenter", *self.namespaces(), "sh", "-ec",
            f"ip link set lo up; ip address add {self.address}/24 dev eth0; ip link set eth0 up")

    def confined(self, command):
        user, group = self.image.owner
        return ["nsenter", *self.namespaces(), "unshare", "--pid", "--fork", "--mount-proc", f"--root={self.root}",
                f"--wd={self.image.settings.get('WORKDIR', '/')}",
                "setpriv", f"--reuid={user}", f"--regid={group}", "--clear-groups", "--no-new-privs", "--bounding-set=-all",
                "env", "-i", *map("=".join, (self.image.variables | self.service["environment"]).items()), *command]

    def execute(self, *command, timeout=60):
        return subprocess.run(self.confined(command), capture_output=True, text=True, stdin=subprocess.DEVNULL, check=False,
                              timeout=timeout)

    def log(self):
        return (self.folder / "log").read_text(encoding="utf-8", errors="replace")

    def is_healthy(self):
        check = self.service["healthcheck"]
        equal(check["test"][0], "CMD", "the form of the health check")
        try:
            return self.execute(*check["test"][1:], timeout=seconds(check["timeout"])).returncode == 0
        except subprocess.TimeoutExpired:
            return False

    def wait_for(self, condition):
        if condition == "service_completed_successfully":
            assert self.process.wait(60) == 0, f"{self.name} has failed:\n{self.log()}"
            return
        equal(condition, "service_healthy", "the condition")
        wait_until(lambda: self.process.poll() is not None or self.is_healthy(), f"{self.name} is healthy",
                   seconds(self.service["healthcheck"]["start_period"]))
        assert self.process.poll() is None, f"{self.name} has exited:\n{self.log()}"

    def stop(self, number=signal.SIGTERM):
        """Sends the signal only to the container's PID 1, as an engine does."""
        if self.process.poll() is not None:
            return
        os.kill(int(subprocess.check_output(["ps", "-o", "pid=", "--ppid", str(self.process.pid)])), number)
        code = self.process.wait(seconds(self.service["stop_grace_period"]))
        assert code == 0 or number == signal.SIGKILL, f"{self.name} exited with {code}"
