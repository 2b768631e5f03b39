"""Reads a Compose file, and starts and stops its services together."""
import base64
import contextlib
import http.client
import json
import os
import re
import secrets
import signal
import sys
import tempfile
from pathlib import Path

import yaml

from compose_container import Container, equal, run

DEPLOY = Path(__file__).resolve().parents[2] / "deploy"
SUBNET = "10.89.0"
SECRETS = {"compose.yaml": ("ADMIN_PASSWORD", "WORKER_PASSWORD"), "cluster.yaml": ("ADMIN_PASSWORD", "CLUSTER_SECRET")}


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
