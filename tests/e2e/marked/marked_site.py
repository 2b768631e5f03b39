"""Nodes with a mark in every place that takes a secret, private data or a name."""
import contextlib
import os
import pathlib
import re
import signal
import socket
import threading

import amqp_raw
from clocks import DISTANT_CRON
from event_stream import basic, bearer, exchange
from harness import equal, free_port, poll, require
from management import management_api
from marked_table import ADMINISTRATOR, ANONYMOUS, HOLDER, MARK, UNTAGGED, USERS
from subjects import ROOT
from worker_client import actor, body, manifest, results_of, worker, workflow

PASSWORD = MARK["user-password"]
EVENT_EXCHANGES = ("amq.rabbitmq.event", "posthorn.events")
EXCEPTION = f"Error: cannot connect as shop:{MARK['exception']}\n    at connect ({MARK['stack-frame']}.js:1:1)"
OUTPUTS = {"outputs": {"news": {}}}
SERVICE = manifest("shop", actor("account", "keep", "fail", "echo", "refuse", "forget", queries=["broken"], maps=["cards"],
                                 options={"attempts": 1}, **OUTPUTS), workflow("order", **OUTPUTS))


def handle(_actor, _state, message):
    return {
        "keep": {"state": MARK["state"], "effects": [{"do": "put", "map": "cards", "key": MARK["map-key"], "body": body(1)},
                                                     {"do": "write", "output": "news", "body": body(1)}]},
        "echo": {"state": 1, "reply": MARK["forgotten-reply"]},
        "refuse": {"verdict": "failed", "reason": "Error: not now"},
        "forget": {"effects": [{"do": "forget"}]},
    }.get(message["type"], {"verdict": "failed", "reason": EXCEPTION})


def advance(task):
    """The code of one run throws. Every other run asks an actor that throws, and does not catch the error."""
    if task["actor"] == "order/stopped":
        return {"verdict": "stopped", "reason": EXCEPTION, "entries": []}
    if "event" in task:
        return {"verdict": "failed", "reason": task["event"]["reason"], "entries": []}
    ask = {"e": "started", "step": 1, "kind": "ask", "name": "account/public", "type": "fail", "body": body({})}
    return {"verdict": "waiting", "entries": [ask] * (len(task["history"]) == 1)}


def serve(served):
    with contextlib.suppress(OSError):
        while (task := served.receive(None))["t"] != "closed":
            if task["t"] == "task" and task["do"] == "run":
                served.result(task, **advance(task))
            elif task["t"] == "task":
                served.send(*results_of(task, handle), {"t": "end", "grant": task["grant"]})


def private_file(t, name, text):
    path = pathlib.Path(t.directory, name)
    path.touch(0o600)
    path.write_text(text, encoding="utf-8")
    return str(path)


def closed_address(t):
    """The test owns this port, and does not listen on it. So the node reports errors about its providers."""
    held = socket.socket()
    t.on_exit(held.close)
    held.bind(("127.0.0.1", 0))
    return f"127.0.0.1:{held.getsockname()[1]}"


def settings_file(t):
    down = closed_address(t)
    text = f"""
        access.password_hash = "sha256"
        access.default_user = "{ADMINISTRATOR}"
        access.default_password = "{PASSWORD}"
        access.anonymous_login_user = "absent"
        access.anonymous_login_pass = "{MARK["setting-password"]}"
        stomp.default_user = "absent"
        stomp.default_pass = "{MARK["setting-password"]}"
        store.key_file = "{private_file(t, "master.key", MARK["master-key"].ljust(32).encode().hex())}"
        auth.backends = ["internal", "oauth2", "ldap"]
        auth.ldap.servers = ["ldap://{down}"]
        auth.ldap.user_base = "dc=example"
        auth.ldap.bind_dn = "cn=service,dc=example"
        auth.ldap.bind_password = "{MARK["ldap-password"]}"
        auth.oauth2.issuer = "http://{down}"
        auth.oauth2.resource_server_id = "posthorn"
        http.oauth_client_id = "dashboard"
        http.oauth_client_secret = "{MARK["oauth-secret"]}"
        otlp.endpoint = "http://{down}"
        otlp.headers_file = "{private_file(t, "headers", "Authorization: " + MARK["collector-header"])}"
    """
    manual = (ROOT / "docs/reference/configuration.md").read_text(encoding="utf-8")
    passwords = re.findall(r"^\| `([\w.]+)` .*a non-empty password", manual, re.MULTILINE)
    require(passwords, "the manual lists the settings that take a password")
    equal([key for key in passwords if f" {key} = " not in text], [], "settings with a password and no mark")
    return private_file(t, "posthorn.toml", text)


def standalone(t, defect=""):
    settings, metrics_port = settings_file(t), free_port()
    node = t.node(options=["--config", settings, "--metrics", f"127.0.0.1:{metrics_port}"], faulty=bool(defect),
                  environment={"POSTHORN_FAULT": defect} if defect else {})
    return marked_site(t, [node], settings, metrics_port)


class marked_site:
    """Clients use the first node. Each user but the administrator may write to all actors, and read only its own queue and events."""

    def __init__(self, t, nodes, settings, metrics_port):
        self.t, self.nodes, self.node, self.settings, self.metrics_port = t, nodes, nodes[0], settings, metrics_port
        self.api = management_api(self.node, f"{ADMINISTRATOR}:{PASSWORD}")
        self.api.ask("PUT", "exchanges/%2F/posthorn.events", {"type": "topic", "durable": True}, 201)
        self.headers = {ANONYMOUS: {}, **{user: basic(user, PASSWORD) for user in USERS}}
        self.clients = {user: self.add_user(user) for user in USERS}
        self.plant_in_broker()
        self.plant_in_service()
        self.plant_in_logins()
        self.plant_wrong_line()
        rules = [{"kind": "account", "prefix": "", "handlers": ["fail", "broken"], "outputs": ["news"]},
                 {"kind": "order", "prefix": "", "handlers": ["start", "progress"], "outputs": ["news"], "result": True}]
        self.token = self.api.ask("POST", "tokens", {"subject": "anna", "allow": rules})["token"]
        self.headers[HOLDER] = bearer(self.token)

    def connect(self, user, **arguments):
        client = self.node.connect(user=user, password=PASSWORD, **arguments)
        self.t.on_exit(client.drop)
        return client

    def add_user(self, user):
        """Returns its connection. Its queue gets all events that the node lets it subscribe to."""
        if user != ADMINISTRATOR:
            self.api.ask("PUT", f"users/{user}", {"password": PASSWORD, "tags": "" if user == UNTAGGED else user}, 201)
            self.api.ask("PUT", f"permissions/%2F/{user}", {"configure": "^$", "write": rf"^({user}$|amq\.default$|account/|order/)",
                                                            "read": f"^({'|'.join((user, *EVENT_EXCHANGES))})$"}, 201)
        self.api.ask("PUT", f"queues/%2F/{user}", {"durable": True}, 201)
        client = self.connect(user)
        for number, source in enumerate(EVENT_EXCHANGES, 1):
            with contextlib.suppress(amqp_raw.closed):
                client.channel(number).bind(user, source, "#")
        return client

    def plant_in_broker(self):
        api, other = self.api, MARK["vhost"]
        api.ask("PUT", f"vhosts/{other}", {}, 201)
        api.ask("PUT", f"vhost-limits/{other}/quota-bytes", {"value": 1 << 20}, 204)
        api.ask("PUT", "users/mover", {"password": MARK["link-password"], "tags": ""}, 201)
        api.ask("PUT", "permissions/%2F/mover", {"configure": ".*", "write": ".*", "read": ".*"}, 201)
        # The second user does not exist, so its links report errors.
        works, fails = (f"amqp://{user}:{MARK['link-password']}@127.0.0.1:{self.node.port}" for user in ("mover", "absent"))
        for vhost, queue in (("%2F", "private"), (other, MARK["queue"])):
            api.ask("PUT", f"queues/{vhost}/{queue}", {"durable": True}, 201)
            api.ask("PUT", f"queues/{vhost}/{queue}.log", {"durable": True, "arguments": {"x-queue-type": "stream"}}, 201)
            api.ask("PUT", f"topics/{vhost}/{queue}.topic", {"partition_count": 1}, 201)
            api.ask("POST", f"bindings/{vhost}/e/amq.direct/q/{queue}", {"routing_key": "key"}, 201)
            for key in (queue, f"{queue}.log", "missing"):
                api.ask("POST", f"exchanges/{vhost}/amq.default/publish", {"routing_key": key, "properties": {"delivery_mode": 2},
                                                                           "payload": MARK["message"], "payload_encoding": "string"})
            for name, uri in (("link", works), ("failing", fails)):
                shovel = {"src-uri": [uri], "src-queue": "from", "dest-uri": uri, "dest-queue": "to"}
                api.ask("PUT", f"parameters/shovel/{vhost}/{name}", {"value": shovel}, 201)
            api.ask("PUT", f"parameters/federation-upstream/{vhost}/link", {"value": {"uri": fails}}, 201)
            api.ask("PUT", f"policies/{vhost}/link", {"pattern": f"^{queue}$", "definition": {"federation-upstream": "link"}}, 201)
        self.connect(ADMINISTRATOR, vhost=other).channel().consume(MARK["queue"])
        poll("each link runs or has failed", lambda: [bool(each["state"] == "running" or each["last_error"])
                                                      for each in api.ask("GET", "links")] == [True] * 6, 30)

    def call(self, path, given, status, user=ADMINISTRATOR):
        sent = exchange(self.t, self.node.http_port, "/actors/" + path, {**self.headers[user], "Idempotency-Key": path.rpartition("/")[2]}, given)
        text = sent.text()
        equal(sent.status, status, f"{path}: {text}")
        return text

    def plant_in_service(self):
        served = worker(self.t, self.node, SERVICE, user=ADMINISTRATOR, password=PASSWORD)
        threading.Thread(target=serve, args=[served], daemon=True).start()
        for name in (MARK["actor-id"], "public"):
            self.call(f"account/{name}/keep", {}, 204)
            self.call(f"account/{name}/fail", {"text": MARK["message"]}, 422)
        for name in (MARK["run-id"], "public"):
            self.call(f"order/{name}/start", {"text": MARK["run-input"]}, 422)
        self.call("order/stopped/start?wait=0", {}, 202)
        self.api.ask("POST", f"bindings/%2F/e/amq.direct/q/account%2F{MARK['actor-id']}", {"routing_key": "key"}, 201)
        self.api.ask("PUT", "schedules/nightly", {"cron": DISTANT_CRON, "workflow": "order", "input": {"text": MARK["schedule-input"]}}, 201)

        require(MARK["forgotten-reply"] in self.call("account/forgotten/echo", {}, 200, UNTAGGED), "the reply has its mark")
        self.call("account/forgotten/refuse", {"text": MARK["forgotten-letter"]}, 422)
        poll("the dead letter arrives", self.has_forgotten_letter)
        self.call("account/forgotten/forget", {}, 204)
        with contextlib.suppress(AssertionError):  # The readers report a letter that stays.
            poll("the dead letter is erased", lambda: not self.has_forgotten_letter())

    def has_forgotten_letter(self):
        return MARK["forgotten-letter"] in str(self.api.ask("GET", "queues/%2F/account.dead/messages"))

    def plant_in_logins(self):
        name, password = MARK["refused-login"], MARK["refused-password"]
        for headers in (basic(name, password), bearer(password)):
            require(exchange(self.t, self.node.http_port, "/api/whoami", headers).status in (401, 503), "the login is refused")
        with contextlib.suppress(amqp_raw.closed, amqp_raw.gone):
            self.node.connect(user=name, password=password)

    def plant_wrong_line(self):
        log, name = pathlib.Path(self.node.log_path), os.path.basename(self.settings).encode()
        before = log.read_bytes().count(name)
        with open(self.settings, "a", encoding="utf-8") as file:
            file.write(f'auth.ldap.bind_pasword = "{MARK["wrong-line"]}\n')
        self.node.process.send_signal(signal.SIGHUP)
        poll("the node reports the line", lambda: log.read_bytes().count(name) > before)
