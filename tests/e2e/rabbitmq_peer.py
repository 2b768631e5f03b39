"""A real RabbitMQ 4 for tests, with the management, shovel and federation plugins. It listens on loopback only.

    rabbit = rabbitmq_peer.shared(t)    # One for the whole run: stay inside your virtual hosts.
    rabbit = rabbitmq_peer.own(t)       # One for this test. A start costs about 10 s of CPU time.
    vhost = rabbit.vhost(t)
    rabbit.connect(vhost=vhost); rabbit.api("GET", f"queues/{vhost}"); rabbit.uri(vhost); rabbit.url

The program is $POSTHORN_RABBITMQ_SERVER, or the one that bootstrap.sh installs. With `--rabbitmq AMQP_PORT,HTTP_PORT`, `shared`
returns a broker that is already running.
"""
import base64
import contextlib
import http.client
import json
import os
import pathlib
import secrets
import select
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import urllib.parse

import harness
from harness import free_port, poll, require, skip

PLUGINS = "rabbitmq_management,rabbitmq_shovel,rabbitmq_shovel_management,rabbitmq_federation,rabbitmq_federation_management"
READY_WITHIN = 300.0


def request(http_port, method, path, body=None, status=None, user="guest:guest"):
    """Requests /api/PATH of either broker, and returns the response's JSON. Without `status`, any success is accepted."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", http_port, timeout=60)) as client:
        client.request(method, "/api/" + path, None if body is None else json.dumps(body),
                       {"Authorization": "Basic " + base64.b64encode(user.encode()).decode(), "Content-Type": "application/json"})
        response = client.getresponse()
        text = response.read().decode()
    require(response.status == status if status else response.status < 300, f"{method} {path}: {response.status} {text}")
    return json.loads(text) if text else None


class rabbitmq(harness.peer):
    def __init__(self, port, http_port):
        super().__init__(port)
        self.http_port, self.url = http_port, f"http://guest:guest@127.0.0.1:{http_port}"

    def api(self, method, path, body=None, status=None, user="guest:guest"):
        return request(self.http_port, method, path, body, status, user)

    def is_ready(self):
        with contextlib.suppress(OSError, AssertionError):  # The overview fails until the node has reported its first statistics.
            return is_listening(self.port) and bool(self.api("GET", "overview"))
        return False

    def uri(self, vhost="/"):
        return f"amqp://guest:guest@127.0.0.1:{self.port}/{urllib.parse.quote(vhost, safe='')}"

    def vhost(self, t):
        """Creates a virtual host that is deleted with the test, and returns its name."""
        name = f"test-{secrets.token_hex(4)}"
        self.api("PUT", f"vhosts/{name}", {})
        t.on_exit(lambda: self.api("DELETE", f"vhosts/{name}"))
        self.api("PUT", f"permissions/{name}/guest", {"configure": ".*", "write": ".*", "read": ".*"})
        return name


def server_program():
    cache = pathlib.Path(os.environ.get("XDG_CACHE_HOME") or pathlib.Path.home() / ".cache")
    program = pathlib.Path(os.environ.get("POSTHORN_RABBITMQ_SERVER") or cache / "posthorn/rabbitmq/bin/rabbitmq-server")
    if not program.is_file():
        raise skip(f"needs RabbitMQ 4 at {program}: ./bootstrap.sh test e2e installs it if micromamba is on the PATH")
    return program


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def start(owner_pid):
    """Starts an empty broker. It ends with the process `owner_pid`, or when its `process` is terminated."""
    program, made = server_program(), rabbitmq(free_port(), free_port())
    directory = pathlib.Path(tempfile.mkdtemp(prefix="posthorn-rabbitmq-"))
    (directory / "plugins").write_text(f"[{PLUGINS}].\n", encoding="ascii")
    (directory / "rabbitmq.conf").write_text(
        f"listeners.tcp.1 = 127.0.0.1:{made.port}\nmanagement.tcp.ip = 127.0.0.1\nmanagement.tcp.port = {made.http_port}\n"
        "distribution.listener.interface = 127.0.0.1\n", encoding="ascii")
    environment = {
        "PATH": f"{program.parent}:{os.environ['PATH']}", "HOME": directory, "LANG": "C.UTF-8",
        "ERL_EPMD_ADDRESS": "127.0.0.1", "ERL_EPMD_PORT": str(free_port()), "ERL_FLAGS": "-kernel inet_dist_use_interface {127,0,0,1}",
        "RABBITMQ_NODENAME": f"peer{made.port}@localhost", "RABBITMQ_DIST_PORT": str(free_port()),
        "RABBITMQ_CONFIG_FILE": directory / "rabbitmq.conf", "RABBITMQ_ENABLED_PLUGINS_FILE": directory / "plugins",
        "RABBITMQ_CONF_ENV_FILE": directory / "none", "RABBITMQ_ADVANCED_CONFIG_FILE": directory / "none.config",
        "RABBITMQ_MNESIA_BASE": directory / "data", "RABBITMQ_LOG_BASE": directory / "log"}
    with open(directory / "output", "a+", encoding="utf-8", errors="replace") as output:
        made.process = subprocess.Popen([sys.executable, "-B", __file__, str(owner_pid), program, directory], env=environment,
                                        stdin=subprocess.DEVNULL, stdout=output, stderr=output, start_new_session=True)
        try:
            poll("RabbitMQ is ready", lambda: made.process.poll() is not None or made.is_ready(), READY_WITHIN, 0.2)
            output.seek(0)
            require(made.process.poll() is None, f"RabbitMQ did not start:\n{output.read()[-3000:]}")
        except BaseException:
            stop(made)
            raise
    return made


def stop(started):
    started.process.terminate()
    started.process.wait()


def own(t):
    made = start(os.getpid())
    t.on_exit(lambda: stop(made))
    return made


def shared(t):
    def start_for_the_run(path):
        made = start(os.getppid())  # Each test is a child of the runner.
        pathlib.Path(path).write_text(f"{made.port},{made.http_port}", encoding="ascii")
    ports = t.suite.options.rabbitmq or pathlib.Path(t.suite.build_once("rabbitmq", start_for_the_run)).read_text(encoding="ascii")
    return rabbitmq(*map(int, ports.split(",")))


def _supervise(owner_pid, program, directory):
    """Runs in a session of its own, so that it outlives the first test and cleans up even if the owner is killed."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    children = []
    try:
        owner = os.pidfd_open(owner_pid)
        # Erlang would otherwise start epmd as a daemon, which never ends.
        children.append(subprocess.Popen(["epmd"], start_new_session=True))
        poll("epmd listens", lambda: is_listening(int(os.environ["ERL_EPMD_PORT"])), 60)
        children.append(subprocess.Popen([program], cwd=directory, start_new_session=True))
        select.select([owner, os.pidfd_open(children[-1].pid)], [], [])
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        for each in reversed(children):
            os.killpg(each.pid, signal.SIGKILL)
            each.wait()
        shutil.rmtree(directory, ignore_errors=True)


if __name__ == "__main__":
    _supervise(int(sys.argv[1]), sys.argv[2], sys.argv[3])
