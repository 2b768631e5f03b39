"""The command line as people and containers use it: output that cannot be written, passwords as editors save them, a first user,
a configuration of RabbitMQ, and commands that have to end when they are told to."""
import contextlib
import json
import os
import pty
import re
import select
import shutil
import signal
import socket
import stat
import subprocess
import termios
import time
import tomllib

from harness import closes, equal, free_port, poll, require, skip
from subjects import ROOT

DOCS = os.path.join(ROOT, "docs")


def url_of(node):
    return f"http://127.0.0.1:{node.http_port}"


def run(t, node, *words, code=0, **arguments):
    done = subprocess.run([t.suite.posthorn, "--url", url_of(node), *words], capture_output=True, timeout=60, check=False,
                          **arguments)
    out, err = (each.decode() if isinstance(each, bytes) else each for each in (done.stdout, done.stderr))
    equal(done.returncode, code, f"posthorn {' '.join(words)}: {out}{err}")
    return out + err


def test_output_that_cannot_be_written_is_an_error(t):
    node = t.node()
    url = ["--url", url_of(node)]
    commands = [[t.suite.posthorn, *url, *words.split()] for words in (
        "status", "--json status", "list queues", "users list", "vhosts list", "permissions list", "alarms list",
        "actors tree", "actors show /", "definitions export", "--help", "--version", "bench --help")]
    commands += [[t.suite.posthorn, "bench", "--uri", f"amqp://127.0.0.1:{node.port}", "--count", "10"],
                 [t.suite.posthornd, "--help"], [t.suite.posthornd, "--version"], [t.suite.posthornd, "--print-config"]]
    for command in commands:
        with open("/dev/full", "wb") as full:
            done = subprocess.run(command, stdout=full, stderr=subprocess.PIPE, timeout=60, check=False)
        require(done.returncode != 0, f"{command} ended with 0")
        require(b"No space left" in done.stderr, f"{command}: {done.stderr}")


def test_an_export_is_for_its_owner_only(t):
    node = t.node()
    path = os.path.join(t.directory, "definitions.json")
    with open(path, "w", encoding="ascii") as before:
        before.write("old")
    os.chmod(path, 0o644)
    run(t, node, "definitions", "export", path)
    equal(stat.S_IMODE(os.stat(path).st_mode), 0o600)
    equal(sorted(os.listdir(t.directory)), ["definitions.json", "node"], "nothing is left beside it")
    with open(path, "rb") as file:
        run(t, node, "definitions", "import", "-", stdin=file)
    run(t, node, "definitions", "export", os.path.join(t.directory, "nowhere/definitions.json"), code=1)
    equal(run(t, node, "definitions", "export", "/dev/full", code=1).count("No space left"), 1)


def test_a_password_is_the_same_however_it_was_saved(t):
    node = t.node()
    files = (b"s3cret", b"s3cret\n", b"s3cret\r\n", b"\xef\xbb\xbfs3cret\r\n", "\ufeffs3cret\r\n".encode("utf-16-le"))
    for number, saved in enumerate(files):
        run(t, node, "users", "add", f"u{number}", "--tags", "administrator monitoring", input=saved)
        run(t, node, "permissions", "set", f"u{number}", ".*", ".*", ".*")
        node.connect(user=f"u{number}", password="s3cret").close()
    for number, saved in enumerate(files):
        path = os.path.join(t.directory, "password.txt")
        with open(path, "wb") as file:
            file.write(saved)
        run(t, node, "--user", f"u{number}", "--password-file", path, "users", "list")
    users = {user["name"]: user["tags"] for user in json.loads(run(t, node, "--json", "users", "list"))}
    equal(users["u0"], ["administrator", "monitoring"])
    for wrong in (b"", b"\r\n", b"a\tb\n"):
        require("password" in run(t, node, "users", "add", "nobody", input=wrong, code=2), "it says why")


class screen:
    """A command on a terminal of its own."""

    def __init__(self, command, environment=None):
        self.process, self.terminal = pty.fork()
        if self.process == 0:
            os.environ.update(environment or {})
            os.execv(command[0], command)
        self.seen = ""

    def wait_for(self, text, timeout=10):
        deadline = time.monotonic() + timeout
        while text not in self.seen:
            require(select.select([self.terminal], [], [], max(0, deadline - time.monotonic()))[0], f"{text}: {self.seen!r}")
            self.seen += os.read(self.terminal, 4096).decode()

    def is_silent(self):
        return not termios.tcgetattr(self.terminal)[3] & termios.ECHO

    def type(self, text):
        os.write(self.terminal, text.encode())

    def end(self):
        with contextlib.suppress(OSError):  # the terminal is gone with the process
            while select.select([self.terminal], [], [], 10)[0]:
                self.seen += os.read(self.terminal, 4096).decode()
            os.kill(self.process, signal.SIGKILL)  # it says nothing, and does not end
        status = os.waitpid(self.process, 0)[1]
        os.close(self.terminal)
        return os.waitstatus_to_exitcode(status)


def test_a_password_is_asked_for_and_not_shown(t):
    node = t.node()
    command = [t.suite.posthorn, "--url", url_of(node)]
    asked = screen([*command, "users", "add", "carol", "--tags", "administrator"])
    for question in ("New password for carol: ", "Repeat the password: "):
        asked.wait_for(question)
        poll("the terminal shows nothing", asked.is_silent)
        asked.type("s3cret\n")
    equal(asked.end(), 0, asked.seen)
    require("s3cret" not in asked.seen, f"it was shown: {asked.seen!r}")
    asked = screen([*command, "--user", "carol", "users", "list"])
    asked.wait_for("Password for carol: ")
    asked.type("s3cret\n")
    equal(asked.end(), 0, asked.seen)
    require("administrator" in asked.seen, asked.seen)


def test_an_interrupted_question_gives_the_terminal_back(t):
    node = t.node()
    shell = screen(["/bin/sh", "-c", f"{t.suite.posthorn} --url {url_of(node)} users add carol; echo ended $?; read x"])
    shell.wait_for("New password for carol: ")
    poll("the terminal shows nothing", shell.is_silent)
    children = subprocess.run(["ps", "-o", "pid=", "--ppid", str(shell.process)], capture_output=True, text=True, check=True)
    os.kill(int(children.stdout.split()[0]), signal.SIGTERM)
    shell.wait_for("ended 143")
    require(not shell.is_silent(), "what is typed is shown again")
    shell.type("\n")
    shell.end()


def commands_in(page):
    with open(os.path.join(DOCS, page), encoding="utf-8") as text:
        return re.findall(r"^ {4}(posthorn .*)$", text.read(), re.MULTILINE)


def test_another_administrator_as_the_manual_says(t):
    node = t.node()
    commands = commands_in("operating/access.md")[:3]
    require(any("users delete guest" in command for command in commands), f"{commands}")
    with open(os.path.join(t.directory, "password.txt"), "w", encoding="ascii") as file:
        file.write("s3cret\n")
    path = os.path.dirname(t.suite.posthorn) + ":" + os.environ["PATH"]
    for command in commands:
        done = subprocess.run(["sh", "-c", command], cwd=t.directory, env={**os.environ, "PATH": path, "POSTHORN_URL": url_of(node)},
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, check=False)
        equal(done.returncode, 0, f"{command}: {done.stderr}")
    node.connect(user="carol", password="s3cret").close()
    with closes(403, "ACCESS_REFUSED…", "connection"):
        node.connect()


def test_a_first_user_by_settings(t):
    secret = os.path.join(t.directory, "password")
    with open(secret, "wb") as file:
        file.write(b"s3cret\r\n")
    ways = {"ours": {"POSTHORN_ACCESS_DEFAULT_USER": "carol", "POSTHORN_ACCESS_DEFAULT_PASSWORD_FILE": secret,
                     "POSTHORN_ACCESS_DEFAULT_VHOST": "team"},
            "rabbitmq": {"RABBITMQ_DEFAULT_USER": "carol", "RABBITMQ_DEFAULT_PASS": "s3cret", "RABBITMQ_DEFAULT_VHOST": "team"}}
    for label, environment in ways.items():
        node = t.node(label=label, environment=environment)
        node.connect(user="carol", password="s3cret", vhost="team").close()
        with closes(403, "ACCESS_REFUSED…", "connection"):
            node.connect()  # nobody has made guest
        run(t, node, "--user", "carol", "--password-file", secret, "users", "password", "carol", "other")
        node.terminate()
        node.start()
        node.connect(user="carol", password="other", vhost="team").close()  # it counts once
        require("s3cret" not in node.log_tail(1000), "the password is in the log")
    node = t.node(label="without", start=False, environment={"POSTHORN_ACCESS_DEFAULT_USER": "carol"})
    node.spawn()
    equal(node.process.wait(10), 78)
    node = t.node(label="no-file", start=False,
                  environment={"POSTHORN_ACCESS_DEFAULT_USER": "carol", "POSTHORN_ACCESS_DEFAULT_PASSWORD_FILE": "/nowhere"})
    node.spawn()
    equal(node.process.wait(10), 78)
    require("/nowhere" in node.log_tail(), node.log_tail())


def test_a_configuration_of_rabbitmq(t):
    theirs, ours = (os.path.join(t.directory, name) for name in ("rabbitmq.conf", "posthorn.toml"))
    with open(theirs, "wb") as file:
        file.write(b"# orders\r\nheartbeat = 17\r\nchannel_max = 99\r\ndefault_user = carol\r\ndefault_pass = s3cret\r\n"
                   b"vm_memory_high_watermark.relative = 0.5\r\ncluster_formation.peer_discovery_backend = dns\r\n")
    done = subprocess.run([t.suite.posthornd, "--config", theirs], capture_output=True, text=True, timeout=10, check=False)
    equal(done.returncode, 78)
    require("posthorn import-config" in done.stderr, done.stderr)
    done = t.posthorn("import-config", theirs, ours)
    equal(done.returncode, 0, done.stderr)
    require("line 7: cluster_formation.peer_discovery_backend" in done.stderr, done.stderr)
    equal(stat.S_IMODE(os.stat(ours).st_mode), 0o600, "it holds a password")
    node = t.node(options=["--config", ours])
    with node.connect(user="carol", password="s3cret") as connection:
        equal((connection.tune.heartbeat, connection.tune.channel_max), (17, 99))


def test_a_store_of_another_user_is_not_tried_for_ever(t):
    if os.geteuid() != 0 or shutil.which("setpriv") is None:
        raise skip("needs root and setpriv")
    node = t.node()
    node.terminate()
    for path in (t.directory, node.directory, node.data_dir):
        os.chmod(path, 0o777)
    node.command_prefix = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]
    if subprocess.run([*node.command_prefix, node.binary, "--version"], capture_output=True, check=False).returncode != 0:
        raise skip("another user cannot run the program where it is installed")
    node.spawn()
    equal(node.process.wait(10), 77)
    require("belongs to root" in node.log_tail(), node.log_tail())
    own = t.node(label="own", start=False, command_prefix=node.command_prefix)
    os.chmod(own.directory, 0o777)
    with open("/proc/sys/net/ipv4/ip_unprivileged_port_start", encoding="ascii") as first:
        if int(first.read()) > 81:
            for own.port, own.http_port in ((81, free_port()), (free_port(), 81)):
                own.spawn()
                equal(own.process.wait(10), 77)


def bench(t, uri, *words):
    return subprocess.Popen([t.suite.posthorn, "bench", "--uri", uri, *words], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def told(process, what, timeout=15):
    """The lines of standard error up to the one that says `what`."""
    seen, deadline = "", time.monotonic() + timeout
    while what not in seen:
        require(select.select([process.stderr], [], [], max(0, deadline - time.monotonic()))[0], f"{what}: {seen!r}")
        seen += os.read(process.stderr.fileno(), 4096).decode()
    return seen


def ends(process, signal_number, within):
    since = time.monotonic()
    process.send_signal(signal_number)
    out, err = process.communicate(timeout=within + 10)
    took = time.monotonic() - since
    require(took < within, f"it took {took:.1f} s to end")
    return out, err


def test_a_load_under_an_alarm_says_why_and_ends_when_told(t):
    node = t.node()
    uri = f"amqp://127.0.0.1:{node.port}"
    for resource, number in (("disk", signal.SIGTERM), ("memory", signal.SIGINT)):
        run(t, node, "alarms", "raise", resource)
        process = bench(t, uri, "--producers", "4", "--size", "100000", "--seconds", "600")
        told(process, resource)
        out, _ = ends(process, number, 6)
        require("published" in out and resource in out, out)
        run(t, node, "alarms", "clear", resource)


def test_a_node_that_takes_connections_and_never_answers(t):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        port = silent.getsockname()[1]
        asking = {words: subprocess.Popen([t.suite.posthorn, "--url", f"http://127.0.0.1:{port}", *words.split()],
                                          stderr=subprocess.PIPE)
                  for words in ("status", "list queues", "users list", "alarms list", "actors tree")}
        taken = [silent.accept()[0] for _ in asking]
        for words, process in asking.items():
            require(b"no answer" in process.communicate(timeout=10)[1], f"{words} says why")
            equal(process.returncode, 69, words)
        for words in ([], ["declare"]):
            process = subprocess.Popen([t.suite.posthorn, "bench", *words, "--uri", f"amqp://127.0.0.1:{port}"],
                                       stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
            taken.append(silent.accept()[0])
            taken[-1].recv(8)
            ends(process, signal.SIGTERM, 6)


def test_commands_end_as_the_first_process_of_a_container(t):
    if subprocess.run(["unshare", "--pid", "--fork", "true"], capture_output=True, check=False).returncode != 0:
        raise skip("no name space of processes can be made here")
    with socket.create_server(("127.0.0.1", 0)) as silent:
        url = f"http://127.0.0.1:{silent.getsockname()[1]}"
        process = subprocess.Popen(["unshare", "--pid", "--fork", t.suite.posthorn, "--url", url, "status"], stderr=subprocess.PIPE)
        taken = silent.accept()[0]
        children = subprocess.run(["ps", "-o", "pid=", "--ppid", str(process.pid)], capture_output=True, text=True, check=True)
        since = time.monotonic()
        os.kill(int(children.stdout.split()[0]), signal.SIGTERM)
        process.communicate(timeout=20)
        require(time.monotonic() - since < 2, "it went on until its own deadline")
        taken.close()


def test_home_and_no_break_spaces_in_settings(t):
    home = os.path.join(t.directory, "home")
    os.makedirs(home)
    path = os.path.join(t.directory, "posthorn.toml")
    with open(path, "w", encoding="utf-8") as out:
        out.write(f'[node]\ndata_dir = "~/posthorn"\n[memory]\nmessages_max = "64\u00a0MiB"\n[amqp]\nlisten = "127.0.0.1:{free_port()}"\n'
                  f'[http]\nlisten = "127.0.0.1:{free_port()}"\n')
    process = subprocess.Popen([t.suite.posthornd, "--config", path], cwd=t.directory, env={**os.environ, "HOME": home},
                               stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
    t.on_exit(process.kill)
    require(b"ready" in process.stdout.readline(), "the node is ready")
    process.terminate()
    equal(process.wait(10), 0)
    equal(os.listdir(home), ["posthorn"])
    require(not os.path.exists(os.path.join(t.directory, "~")), "a directory is called ~")


def test_a_settings_file_with_every_setting(t):
    path = os.path.join(t.directory, "posthorn.toml")
    require(f"posthornd --config {path}" in t.posthorn("init", path).stdout, "it says how to use the file")
    with open(path, encoding="utf-8") as file:
        text = file.read()
    # What the comments say is how it is.
    with open(path, "w", encoding="utf-8") as file:
        file.write(re.sub(r'^# ([a-z_]+ = )', r"\1", text, flags=re.MULTILINE).replace("posthorn@HOST", "posthorn@here"))

    def settings(*arguments):
        done = subprocess.run([t.suite.posthornd, *arguments, "--node-name", "posthorn@here", "--data-dir", "/d", "--print-config"],
                              capture_output=True, text=True, timeout=10, check=False)
        equal((done.returncode, done.stderr), (0, ""))
        return tomllib.loads(done.stdout)

    equal(settings("--config", path), settings(), "defaults")
    refused = t.posthorn("init", path)
    equal((refused.returncode, refused.stderr), (1, f"posthorn: {path} already exists: choose another file name\n"))


def test_health_needs_no_user(t):
    node = t.node()
    asked = ("--url", f"http://127.0.0.1:{node.http_port}", "--password", "wrong", "health")
    done = t.posthorn(*asked)
    equal((done.returncode, done.stdout), (0, "ok\n"))
    node.terminate()
    equal(t.posthorn(*asked).returncode, 69)


def test_a_user_needs_no_option(t):
    if os.path.exists("/var/lib/posthorn"):
        raise skip("there is a store in the usual place")
    home = os.path.join(t.directory, "home")
    os.makedirs(home)
    os.chmod(t.directory, 0o755)
    os.chmod(home, 0o777)
    prefix = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"] if os.geteuid() == 0 else []
    if prefix and subprocess.run([*prefix, t.suite.posthornd, "--version"], capture_output=True, check=False).returncode != 0:
        raise skip("another user cannot run the program where it is installed")
    process = subprocess.Popen([*prefix, t.suite.posthornd], cwd=home, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True,
                               env={"HOME": home, "POSTHORN_AMQP_LISTEN": "127.0.0.1:0", "POSTHORN_HTTP_LISTEN": "127.0.0.1:0"})
    t.on_exit(process.kill)
    said = [process.stdout.readline().strip() for _ in range(5)]
    require("Ctrl+C stops it" in said[0], said)
    equal([line.split()[0] for line in said[1:]], ["AMQP", "HTTP", "Data", "Config"])
    equal(said[3].split()[1], os.path.join(home, ".local/share/posthorn"))
    process.terminate()
    equal(process.wait(10), 0)


def test_definitions_at_the_first_start(t):
    path = os.path.join(t.directory, "definitions.json")

    def write(queue):
        with open(path, "w", encoding="ascii") as out:
            json.dump({"users": [{"name": "carol", "password": "s3cret", "tags": "administrator"}], "vhosts": [{"name": "/"}],
                       "permissions": [{"user": "carol", "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"}],
                       "queues": [{"name": queue, "vhost": "/", "durable": True, "auto_delete": False, "arguments": {}}]}, out)

    write("first")
    node = t.node(environment={"POSTHORN_ACCESS_DEFINITIONS": path})
    with node.connect(user="carol", password="s3cret") as connection:
        connection.channel().queue("first", passive=True)
    with closes(403, "ACCESS_REFUSED…", "connection"):
        node.connect()  # the file has users, so that nobody has made guest
    node.terminate()
    write("second")
    node.start()
    with node.connect(user="carol", password="s3cret") as connection, closes(404, "NOT_FOUND…"):
        connection.channel().queue("second", passive=True)
    node.terminate()
    node.environment["POSTHORN_ACCESS_DEFINITIONS_AT"] = "each_start"
    node.start()
    with node.connect(user="carol", password="s3cret") as connection:
        connection.channel().queue("second", passive=True)


def test_definitions_without_users_or_without_use(t):
    path = os.path.join(t.directory, "definitions.json")
    with open(path, "w", encoding="ascii") as out:
        out.write("{,}")
    node = t.node(start=False, environment={"POSTHORN_ACCESS_DEFINITIONS": path})
    node.spawn()
    equal(node.process.wait(10), 78)
    require(path in node.log_tail(), node.log_tail())
    with open(path, "w", encoding="ascii") as out:
        json.dump({"vhosts": [{"name": "team"}]}, out)
    node.start()  # what was not loaded at the first start is at the next
    node.connect().close()
    require("team" in run(t, node, "vhosts", "list"), "the file was loaded")


def test_dead_letters_are_looked_at_and_sent_back(t):
    node = t.node()
    with node.connect() as connection:
        channel = connection.channel()
        channel.queue("dead", durable=True)
        channel.queue("work", durable=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
        channel.call("confirm.select")
        for number in range(3):
            channel.publish("", "work", f"\x1b[31m{number}", delivery_mode=2, type="job")
        channel.confirm()
        for _ in range(3):
            channel.send("basic.reject", delivery_tag=channel.get("work").delivery_tag, requeue=False)
        poll("three letters are dead", lambda: run(t, node, "messages", "list", "dead").count("died in work: rejected") == 3)
        listed = run(t, node, "messages", "list", "dead", "--count", "1").splitlines()
        require("type job" in listed[0], listed[0])
        require("\x1b" not in "".join(listed) and listed[2].endswith("[31m0"), listed[2])
        equal(run(t, node, "messages", "send-back", "dead", "--count", "2").splitlines()[0], "2 messages sent back to the original queue")
        equal(run(t, node, "messages", "send-back", "dead").splitlines()[0], "1 message sent back to the original queue")
        equal(run(t, node, "messages", "list", "dead"), "no messages at or after this position\n")
        equal(run(t, node, "messages", "send-back", "dead"), "0 messages sent back to the original queue\n")
        equal([channel.get("work").body for _ in range(3)], [b"\x1b[31m%d" % number for number in range(3)])
    require("there is no queue 'nowhere'" in run(t, node, "messages", "list", "nowhere", code=1), "it says what is missing")
