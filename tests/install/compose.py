#!/usr/bin/env python3
"""Runs the services of deploy/compose/ without a container engine.

usage: compose.py ROOT PACKAGES_DIR     as root

ROOT is a Debian system with python3, python3-venv and python3-websockets. It stays unchanged.
PACKAGES_DIR contains the archive and the wheel.

The test moves into namespaces of its own, so no process, mount or network outlives it. Each service runs as PID 1,
with its own network, host name and read-only root. An unknown key in a service is an error.
"""
import base64
import contextlib
import http.client
import json
import os
import re
import secrets
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import yaml

DEPLOY = Path(__file__).resolve().parents[2] / "deploy"
PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
SUBNET = "10.89.0"
SECRETS = {"compose.yaml": ("ADMIN_PASSWORD", "WORKER_PASSWORD"), "cluster.yaml": ("ADMIN_PASSWORD", "CLUSTER_SECRET")}
# Every service must have these values, and Container applies them.
CONFINEMENT = {"read_only": True, "tmpfs": ["/tmp"], "cap_drop": ["ALL"], "security_opt": ["no-new-privileges:true"]}
KEYS = {*CONFINEMENT, "image", "build", "pull_policy", "hostname", "entrypoint", "command", "environment", "ports",
        "volumes", "depends_on", "healthcheck", "restart", "stop_grace_period"}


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


@contextlib.contextmanager
def fails_with(text):
    try:
        yield
    except AssertionError as error:
        assert text in str(error), f"expected a failure with {text!r}, got: {error}"
    else:
        raise AssertionError(f"expected a failure with {text!r}")


def seconds(duration):
    return int(duration.removesuffix("s"))


def new_secret():
    """Returns a value that a shell or a URL would change unless it is quoted."""
    return f"-{secrets.token_hex(16)} $x'\"\\n@/%s*"


def interpolate(value, variables):
    """Replaces $$ and ${NAME:?message} as Compose does. Other forms are errors, because they allow a missing secret."""
    def replace(found):
        if found[0] == "$$":
            return "$"
        assert found[1], f"{value!r} contains a variable that is not required"
        assert variables.get(found[1]), f"{found[1]} is missing: {found[2]}"
        return variables[found[1]]

    if isinstance(value, dict):
        return {key: interpolate(each, variables) for key, each in value.items()}
    if isinstance(value, list):
        return [interpolate(each, variables) for each in value]
    return re.sub(r"\$\$|\$\{(\w+):\?([^}]+)\}|\$", replace, value) if isinstance(value, str) else value


def read_compose(file):
    return yaml.safe_load((DEPLOY / "compose" / file).read_text(encoding="utf-8"))


def check_service(service, volumes):
    """Checks the properties that running the service does not show."""
    equal(set(service) - KEYS, set(), "unknown keys")
    equal({key: service.get(key) for key in CONFINEMENT}, CONFINEMENT, "confinement")
    equal(service.get("pull_policy"), "build" if "build" in service else "never", "pull_policy")
    equal(service.get("restart"), "no" if service["healthcheck"].get("disable") else "unless-stopped", "restart")
    for port in service.get("ports", ()):
        assert port.startswith("127.0.0.1:"), f"{port} is open to other machines"
    for volume in service.get("volumes", ()):
        assert volume.partition(":")[0] in volumes, f"{volume} is not declared"
    for name, value in service["environment"].items():
        assert not name.endswith(("PASSWORD", "SECRET")) or re.fullmatch(r"\$\{\w+:\?.+\}", value), f"{name} is built in"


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


class Project:
    """The services of one Compose file. Leaving its block removes them, or prints their logs after a failure."""

    def __init__(self, file, scratch, images):
        self.file, self.images, self.folder = file, images, Path(tempfile.mkdtemp(dir=scratch))
        self.variables, self.services, self.containers = {}, {}, {}
        self.configure(**{name: new_secret() for name in SECRETS[file]})

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        if failure:
            for name, container in self.containers.items():
                print(f"--- log of {name}\n{container.log()}", file=sys.stderr)
        else:
            self.down()

    def __getitem__(self, name):
        return self.containers[name]

    def configure(self, **variables):
        self.variables.update(variables)
        self.services = interpolate(read_compose(self.file), self.variables)["services"]

    def write_hosts(self):
        """A service's name resolves only while it has a container, as in an engine's DNS."""
        lines = "".join(f"{each.address} {name}\n" for name, each in self.containers.items())
        # The file is overwritten at a fixed size, so that a reader never finds it empty.
        with open(os.open(self.folder / "hosts", os.O_WRONLY | os.O_CREAT, 0o644), "w", encoding="ascii") as hosts:
            hosts.write(f"127.0.0.1 localhost\n{lines}".ljust(512, "\n"))

    def start(self, name, host):
        for other, wanted in self.services[name].get("depends_on", {}).items():
            self[other].wait_for(wanted["condition"])
        self.write_hosts()
        self.containers[name] = Container(self, name, f"{SUBNET}.{host}")
        self.write_hosts()

    def remove(self, name, number=signal.SIGTERM):
        self[name].stop(number)
        run("ip", "link", "delete", "dev", self.containers.pop(name).id)
        self.write_hosts()

    def up(self, *hosts):
        """Starts the services in the file's order. `hosts` are the last bytes of their addresses."""
        for name, host in zip(self.services, hosts, strict=True):
            self.start(name, host)
        for container in self.containers.values():
            if not container.service["healthcheck"].get("disable"):
                container.wait_for("service_healthy")

    def down(self):
        for name in reversed(list(self.containers)):
            self.remove(name)

    def connection(self, port):
        """Returns a connection to the target of a published port."""
        (target,) = [(each.address, int(mapping.split(":")[2])) for each in self.containers.values()
                     for mapping in each.service.get("ports", ()) if mapping.startswith(f"127.0.0.1:{port}:")]
        return contextlib.closing(http.client.HTTPConnection(*target, timeout=60))

    def request(self, port, method, path, body=None, login=None):
        token = base64.b64encode((login or f"admin:{self.variables['ADMIN_PASSWORD']}").encode()).decode()
        with self.connection(port) as client:
            client.request(method, path, body and json.dumps(body),
                           {"Authorization": f"Basic {token}", "Content-Type": "application/json"})
            response = client.getresponse()
            return response.status, json.loads(response.read() or "null")

    def check_amqp(self, port):
        with self.connection(port) as client:
            client.send(b"AMQP\0\0\x09\x01")
            with client.sock.makefile("rb") as stream:
                equal(stream.read(11)[7:], b"\0\x0a\0\x0a", f"connection.start on port {port}")


def test_files():
    for file in SECRETS:
        document = read_compose(file)
        for service in document["services"].values():
            check_service(service, document["volumes"])
    node = read_compose("compose.yaml")["services"]["node"]
    for text, change in {"unknown keys": {"privileged": True}, "confinement": {"read_only": False},
                         "pull_policy": {"pull_policy": "missing"}, "restart": {"restart": "no"},
                         "is open": {"ports": ["5672:5672"]}, "not declared": {"volumes": ["other:/data"]},
                         "is built in": {"environment": {"PASSWORD": "${PASSWORD:-admin}"}}}.items():
        with fails_with(text):
            check_service(node | change, ["data"])
    print("ok: the files have secure defaults, and their check can fail")


def test_missing_secrets(scratch, images):
    for file, names in SECRETS.items():
        for name in names:
            with fails_with(f"{name} is missing: set it"):
                interpolate(read_compose(file), {other: "set" for other in names if other != name})
    # A node must also refuse to start if a tool ignores that a variable is required.
    for variable, text in (("CLUSTER_SECRET", "is empty"), ("POSTHORN_ACCESS_DEFAULT_PASSWORD", "password")):
        with Project("cluster.yaml", scratch, images) as project:
            project.services["mq1"]["environment"][variable] = ""
            project.start("mq1", 2)
            assert project["mq1"].process.wait(30) != 0 and text in project["mq1"].log(), f"an empty {variable} was not refused"
    print("ok: a missing password or secret is refused")


def test_node_and_worker(project):
    def add():
        return project.request(15672, "POST", "/actors/counter/a/add", {"amount": 5})

    def node_name():
        return project.request(15672, "GET", "/api/overview")[1]["node"]

    project.up(2, 3, 4)
    project.check_amqp(5672)
    equal(add(), (200, 5), "the first call")
    name = node_name()
    users = {user["name"]: user["tags"] for user in project.request(15672, "GET", "/api/users")[1]}
    equal(users, {"admin": ["administrator"], "worker": []}, "the users")
    equal(project.request(15672, "GET", "/api/overview", login="guest:guest")[0], 401, "a login as guest")

    project.remove("node", signal.SIGKILL)
    project.start("node", 5)
    project["node"].wait_for("service_healthy")
    project["worker"].wait_for("service_healthy")
    equal(add(), (200, 10), "a call after the worker has reconnected")

    project.down()
    project.configure(WORKER_PASSWORD=new_secret())
    project.up(4, 2, 3)
    equal(add(), (200, 15), "a call after a restart with a new password for the worker")
    equal(node_name(), name, "the node's name")
    equal(project["node"].execute("posthorn", "actors", "state", "counter/a").stdout.split()[-1:], ['{"total":15}'], "the state")
    for service in ("worker", "node"):
        project[service].stop()
        assert not project[service].is_healthy(), f"the stopped {service} is healthy"
    print("ok: the worker replies, and its state survives a crash and a restart")


def wait_for_cluster(project):
    def is_complete():
        return all("3 of 3 running" in node.execute("posthorn", "cluster", "status").stdout for node in project.containers.values())

    def is_ready():
        return all(project.request(port, "GET", "/api/health/checks/ready-to-serve-clients")[0] == 200
                   for port in (15701, 15702, 15703))

    wait_until(is_complete, "each node reports three running members")
    wait_until(is_ready, "each node is ready")


def test_cluster(project):
    queue = "/api/queues/%2F/orders"

    def publish(port, text):
        message = {"routing_key": "orders", "payload": text, "payload_encoding": "string", "properties": {}}
        equal(project.request(port, "POST", "/api/exchanges/%2F/amq.default/publish", message), (200, {"routed": True}), text)

    def wait_for_messages(port, expected):
        def has_them():
            status, found = project.request(port, "POST", f"{queue}/get", {"count": 9, "ackmode": "ack_requeue_true", "encoding": "auto"})
            return status == 200 and sorted(each["payload"] for each in found) == expected
        wait_until(has_them, f"port {port} returns {expected}")

    project.up(2, 3, 4)
    wait_for_cluster(project)
    for port in (5701, 5702, 5703):
        project.check_amqp(port)
    equal(project.request(15701, "PUT", queue, {"durable": True, "arguments": {"x-queue-type": "quorum"}})[0], 201, "the declaration")
    publish(15701, "first")
    equal(project.request(15701, "GET", queue)[1]["leader"], "mq1", "the queue's leader")
    project.remove("mq1", signal.SIGKILL)
    wait_for_messages(15702, ["first"])
    publish(15702, "second")
    project.start("mq1", 5)
    wait_for_cluster(project)
    print("ok: three nodes form a cluster, and a message survives the loss of its leader")

    # In the first restart, each node gets the former address of another member.
    for hosts, variables in (((3, 4, 5), {}), ((12, 13, 14), {"CLUSTER_SECRET": new_secret()})):
        project.down()
        project.configure(**variables)
        project.up(*hosts)
        wait_for_cluster(project)
        wait_for_messages(15701, ["first", "second"])
    print("ok: the cluster returns after a full stop, with other addresses and with a new secret")


def run_tests(root, archive, wheel, scratch):
    os.umask(0o022)
    run("ip", "link", "add", "name", "br0", "up", "address", "02:42:00:00:00:01", "type", "bridge")
    run("ip", "address", "add", f"{SUBNET}.1/24", "dev", "br0")
    test_files()
    build = read_compose("compose.yaml")["services"]["worker"]["build"]
    context = shutil.copytree(DEPLOY / "compose" / build["context"], scratch / "context", ignore=shutil.ignore_patterns("*.whl"))
    shutil.copy(wheel, context)
    node = Image(root, scratch / "node", DEPLOY / "Containerfile")
    node.unpack(archive)
    worker = Image(root, scratch / "worker", context / build["dockerfile"])
    worker.build()
    images = {"posthorn": node, build["context"]: worker}
    test_missing_secrets(scratch, images)
    with Project("compose.yaml", scratch, images) as project:
        test_node_and_worker(project)
    with Project("cluster.yaml", scratch, images) as project:
        test_cluster(project)


def only_file(folder, pattern):
    found = list(folder.glob(pattern))
    if len(found) != 1:
        sys.exit(f"{folder} contains {len(found)} files named {pattern}: expected one")
    return found[0]


def main():
    if sys.argv[1:2] == ["--inside"] and os.getpid() == 1:
        run_tests(*map(Path, sys.argv[2:]))
        return 0
    if len(sys.argv) != 3 or os.geteuid() != 0:
        sys.exit(__doc__)
    root, packages = (Path(each).resolve() for each in sys.argv[1:])
    only_file(root, "usr/bin/python3")
    files = [only_file(packages, pattern) for pattern in ("posthorn-*-linux-*.tar.gz", "posthorn-*-py3-none-any.whl")]
    with tempfile.TemporaryDirectory(prefix="posthorn-compose.") as scratch:
        return subprocess.run(["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", sys.executable, "-u",
                               __file__, "--inside", root, *files, scratch], env={"PATH": PATH}, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
