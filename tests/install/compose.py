#!/usr/bin/env python3
"""Runs the services of deploy/compose/ without a container engine.

usage: compose.py ROOT PACKAGES_DIR     as root

ROOT is a Debian system with ca-certificates, python3, python3-venv, python3-websockets and tzdata. It stays unchanged.
PACKAGES_DIR contains the archive and the wheel.

The test moves into namespaces of its own, so no process, mount or network outlives it. Each service runs as PID 1,
with its own network, host name and read-only root. An unknown key in a service is an error.
"""
import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from pathlib import Path

from compose_container import PATH, Image, equal, run, wait_until
from compose_project import DEPLOY, SECRETS, SUBNET, Project, interpolate, new_secret, read_compose

# Every service must have these values, and Container applies them.
CONFINEMENT = {"read_only": True, "tmpfs": ["/tmp"], "cap_drop": ["ALL"], "security_opt": ["no-new-privileges:true"]}
KEYS = {*CONFINEMENT, "image", "build", "pull_policy", "hostname", "entrypoint", "command", "environment", "ports",
        "volumes", "depends_on", "healthcheck", "restart", "stop_grace_period"}


@contextlib.contextmanager
def fails_with(text):
    try:
        yield
    except AssertionError as error:
        assert text in str(error), f"expected a failure with {text!r}, got: {error}"
    else:
        raise AssertionError(f"expected a failure with {text!r}")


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
        equal(project.request(port + 10000, "GET", "/api/overview", login="guest:guest")[0], 401, "a login as guest")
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
    files = [only_file(packages, pattern) for pattern in ("posthorn-*-linux-*.tar.gz", "posthorn_sdk-*-py3-none-any.whl")]
    with tempfile.TemporaryDirectory(prefix="posthorn-compose.") as scratch:
        return subprocess.run(["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", sys.executable, "-uB",
                               __file__, "--inside", root, *files, scratch], env={"PATH": PATH}, check=False).returncode


if __name__ == "__main__":
    sys.exit(main())
