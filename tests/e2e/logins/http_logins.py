"""OAuth 2 and LDAP users in the management API, the dashboard's sessions and the command line."""
import base64
import http.client
import json
import os
import pathlib
import select
import threading
import time
from socket import SHUT_RDWR
from urllib.parse import parse_qsl, urlencode, urljoin, urlsplit

from harness import equal, poll, require
from live import web_socket
from slapd import PASSWORD, Slapd
from tokens import ALL, Key, Provider, static_flags

ADMIN = "posthorn.tag:administrator " + ALL
OWN = "posthorn.tag:policymaker " + ALL.replace("*/*", "%2F/own*")
FETCH = {"count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"}
MESSAGE = {"routing_key": "", "properties": {}, "payload": "hello", "payload_encoding": "string"}
CHEAP_HASH = ["--password-hash", "sha256"]


class Client:
    """Keeps cookies. Its Host header stays the same when `node` changes, as behind a load balancer."""

    def __init__(self, node, token=None, login=None):
        self.node, self.host, self.cookies = node, f"127.0.0.1:{node.http_port}", {}
        self.authorization = f"Bearer {token}" if token else login and "Basic " + base64.b64encode(login.encode()).decode()

    def cookie(self):
        return "; ".join(f"{name}={value}" for name, value in self.cookies.items())

    def send(self, method, url, body=None):
        """Returns the status, the body and the target of a redirect."""
        parts = urlsplit(urljoin(f"http://{self.host}/api/", url))
        headers = {"Host": parts.netloc, "Origin": f"http://{self.host}", "X-Posthorn": "1", "Cookie": self.cookie(),
                   "Authorization": self.authorization}
        connection = http.client.HTTPConnection("127.0.0.1", self.node.http_port if parts.netloc == self.host else parts.port, timeout=120)
        connection.request(method, parts._replace(scheme="", netloc="").geturl(), body, {name: value for name, value in headers.items() if value})
        response = connection.getresponse()
        text = response.read().decode()
        connection.close()
        for line in response.headers.get_all("Set-Cookie", []):
            require(len(line) <= 4096 and "httponly" in line.lower(), f"a browser keeps the cookie from scripts: {line}")
            self.cookies.update([line.partition(";")[0].split("=", 1)])
        self.cookies = {name: value for name, value in self.cookies.items() if value}
        return response.status, text, urljoin(parts.geturl(), response.headers.get("Location"))

    def ask(self, method, path, body=None, status=200):
        got, text, _ = self.send(method, path, None if body is None else json.dumps(body))
        equal(got, status, f"{method} {path}: {text}")
        return json.loads(text) if text else None

    def sign_in(self, user, password):
        self.ask("POST", "session", {"user": user, "password": password})
        return self

    def follow(self, url, form=None):
        status, text, location = self.send("POST" if form else "GET", url, form and urlencode(form))
        equal(status, 303, f"{url}: {text}")
        return location

    def callback_for(self, user, page="/"):
        """Logs in at the provider, and returns the URL to which it sends the browser back."""
        form = self.follow(self.follow("oauth/login?" + urlencode({"return": page})))
        return self.follow(self.follow(form, {"login": user, "password": "secret"}))

    def require_failure(self, url, expected):
        equal(self.follow(url), f"http://{self.host}/")
        error = self.ask("GET", "session", status=401)["oauth"]["error"]
        require(expected in error, error)
        equal(self.ask("GET", "session", status=401)["oauth"]["error"], "", "the error is shown once")

    def view(self, what, **more):
        """Returns a WebSocket, and the first frame of this view."""
        socket = web_socket(self.node, self.cookie())
        equal(socket.hear()["op"], "hello")
        socket.want(what, **more)
        return socket, json.dumps(socket.hear())


def large_scope(count):
    """Scopes that compress badly."""
    return " ".join([ADMIN, *(f"posthorn.read:*/{os.urandom(50).hex()}" for _ in range(count))])


def require_signed_out(socket):
    # `hear` answers pings for as long as the node sends them.
    deadline = threading.Timer(120, socket.socket.shutdown, [SHUT_RDWR])
    deadline.start()
    socket.socket.settimeout(None)
    while socket.hear() is not None:
        pass
    deadline.cancel()
    equal(socket.closed, 1008)


def token_node(t):
    key = Key()
    return key, t.node(options=static_flags(t, key) + CHEAP_HASH)


def test_a_token_is_a_bearer_token_and_a_password(t):
    key, node = token_node(t)
    token = key.token(scope=large_scope(95))
    require(len(token) > 14_000, "the token is near the limit")
    for client in (Client(node, token), Client(node, login="guest:" + token), Client(node).sign_in("guest", token)):
        equal(client.ask("GET", "whoami"), {"name": "app", "tags": ["administrator"], "is_internal_user": False, "auth_backend": "oauth2"})
        client.ask("POST", "exchanges/%2F/amq.fanout/publish", MESSAGE | {"payload": "x" * 100_000})
    unsigned = key.token({"alg": "none"}, scope=ADMIN).rpartition(".")[0] + "."
    for bad in (key.token(scope=ADMIN, exp=1), key.token(scope=ADMIN, aud="other"), Key().token(scope=ADMIN), unsigned, key.token(), "guest"):
        Client(node, bad).ask("GET", "whoami", status=401)
    Client(node, key.token()).ask("GET", "/actors/openapi.json")
    Client(t.shared_node(), key.token(scope=ADMIN)).ask("GET", "whoami", status=401)
    Client(node).ask("GET", "oauth/login", status=404)
    log = node.log_tail(1000)
    require("user 'app (oauth2)'" in log and "order of user 'guest'" not in log and "expired" in log and token[:30] not in log, log)


def test_an_external_user_is_not_the_local_user_of_its_name(t):
    key, node = token_node(t)
    token = key.token(sub="guest", scope=OWN)
    local, external = Client(node, login="guest:guest"), Client(node, token)
    for path in ("vhosts/hidden", "queues/hidden/payroll", "queues/%2F/other"):
        local.ask("PUT", path, {"durable": True}, 201)
    t.on_exit(node.connect().close)
    for path in ("queues/%2F/own", "exchanges/%2F/own"):
        external.ask("PUT", path, {"durable": True, "type": "fanout"}, 201)
    external.ask("POST", "bindings/%2F/e/own/q/own", {}, 201)
    external.ask("POST", "exchanges/%2F/own/publish", MESSAGE)
    equal(external.ask("POST", "queues/%2F/own/get", FETCH)[0]["payload"], "hello")
    shovel = {"value": {"src-uri": "amqp://", "src-queue": "other", "dest-uri": "amqp://", "dest-queue": "own"}}
    for request in (("DELETE", "queues/%2F/other"), ("POST", "queues/%2F/other/get", FETCH), ("GET", "queues/%2F/other/messages"),
                    ("POST", "exchanges/%2F/amq.fanout/publish", MESSAGE), ("PUT", "users/guest", {"password": "mine"}),
                    ("POST", "queues/%2F/other/send-back", {}), ("GET", "users/guest/permissions"), ("DELETE", "users/guest/sessions"),
                    ("DELETE", "connections/username/guest"), ("PUT", "parameters/shovel/%2F/move", shovel)):
        external.ask(*request, status=401)
    equal([each["name"] for each in external.ask("GET", "vhosts")], ["/"])
    equal(external.ask("GET", "connections"), [])
    page = Client(node).sign_in("", token)
    equal(page.ask("GET", "session")["vhosts"], {"/": True})
    views = [each.view("queues") for each in (Client(node).sign_in("guest", "guest"), page)]
    equal([("own" in frame, "payroll" in frame) for _, frame in views], [(True, True), (True, False)])

    administrator = Client(node, key.token(sub="guest", scope=ADMIN))
    administrator.ask("PUT", "vhosts/new", {}, 201)
    equal(local.ask("GET", "vhosts/new/permissions"), [])
    local.ask("POST", "exchanges/%2F/amq.default/publish", MESSAGE | {"routing_key": "other"})
    local.ask("DELETE", "permissions/%2F/guest", status=204)
    administrator.ask("PUT", "parameters/shovel/%2F/move", shovel, 201)
    poll("the shovel runs without guest's permissions", lambda: external.ask("POST", "queues/%2F/own/get", FETCH), 60)


def test_a_local_user_does_not_own_the_connections_of_an_external_one(t):
    key, node = token_node(t)
    token, local = key.token(sub="guest", scope=OWN), Client(node, login="guest:guest")
    local.ask("PUT", "users/guest", {"tags": "management"}, 204)
    connections = node.connect(), node.connect(password=token)
    equal([each.get("auth_backend") for each in local.ask("GET", "connections")], [None])
    local.ask("DELETE", "connections/username/guest", status=204)
    poll("its own connection closes", lambda: all(each["state"] == "closing" for each in local.ask("GET", "connections")), 60)
    connections[1].channel()
    equal([each["auth_backend"] for each in Client(node, token).ask("GET", "connections")], ["oauth2"])


def test_an_expired_token_ends_its_session_and_its_websocket(t):
    key, node = token_node(t)
    page = Client(node)
    # On a slow machine, a token may expire before it is used.
    for lifetime in (3, 12, 48):
        expiry = int(time.time()) + lifetime
        page.send("POST", "session", json.dumps({"user": "", "password": key.token(scope=ADMIN, exp=expiry)}))
        socket = web_socket(node, page.cookie())
        if socket.status == 101:
            break
    require_signed_out(socket)
    require(time.time() >= expiry, "the session lasts as long as its token")
    page.ask("GET", "whoami", status=401)


def test_the_stored_key_makes_no_cookie_for_an_encrypted_node(t):
    node, file = t.node(options=["--store-key-file", "none", *CHEAP_HASH]), pathlib.Path(t.directory, "master-key")
    file.touch(0o600)
    file.write_text(os.urandom(32).hex(), encoding="ascii")
    node.options += ["--store-key-file", str(file)]
    for status in (401, 200):
        page = Client(node).sign_in("guest", "guest")
        node.terminate(60)
        node.start()
        page.ask("GET", "whoami", status=status)


def test_the_command_line_takes_a_token(t):
    key, node = token_node(t)
    token, file = key.token(scope=ADMIN), pathlib.Path(t.directory, "token")
    Client(node, token).ask("DELETE", "users/guest", status=204)
    file.write_bytes(f"\ufeff{token}\r\n".encode())
    for options, variables, code, text in (
            (["--token-file", file], {"POSTHORN_TOKEN": "other"}, 0, ""), ([], {"POSTHORN_TOKEN": token}, 0, ""),
            ([], {"POSTHORN_TOKEN_FILE": str(file)}, 0, ""), (["--user", "guest"], {"POSTHORN_TOKEN": token}, 1, "the user guest"),
            ([], {"POSTHORN_TOKEN": key.token(exp=1)}, 1, "expired"), ([], {"POSTHORN_TOKEN": "Bearer " + token}, 2, "only the access token"),
            (["--token-file", f"{file}.missing"], {}, 2, "token.missing")):
        done = t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", *options, "users", "list", environment=variables)
        require(done.returncode == code and text in done.stderr and token not in done.stderr, done)


def test_single_sign_on_with_a_client_secret(t):
    provider, secret = Provider(t), pathlib.Path(t.directory, "secret")
    secret.write_text("secret\n", encoding="ascii")
    node = t.node(options=[*provider.flags(), "--http-oauth-client-id", "confidential", "--http-oauth-client-secret-file", str(secret)])
    page, other = Client(node), Client(node)
    callback = page.callback_for("admin", "/queues/%2F/a?b=c")
    other.require_failure(callback, "another browser")
    equal(page.follow(callback), f"http://{page.host}/queues/%2F/a?b=c")
    equal(page.ask("GET", "whoami")["name"], "admin")

    def callback_with(**fields):
        state = dict(parse_qsl(urlsplit(other.follow("oauth/login?return=//example.invalid")).query))["state"]
        return "oauth/callback?" + urlencode({"state": state, **fields})

    code_of_another = dict(parse_qsl(urlsplit(Client(node).callback_for("admin")).query))["code"]
    other.require_failure(callback_with(code=code_of_another), "invalid_grant")
    other.require_failure(callback_with(error="access_denied", error_description="not today"), "not today (access_denied)")
    other.require_failure(other.callback_for("nobody"), "no management tag")
    pending = callback_with(code="any")
    provider.stop()
    for url in (pending, "oauth/login"):
        other.require_failure(url, "not available")
    page.ask("GET", "whoami")


def test_a_provider_that_hangs_blocks_neither_the_api_nor_a_stop(t):
    provider = Provider(t)
    node = t.node(options=[*provider.flags(), "--http-oauth-client-id", "dashboard"])
    client = Client(node, provider.token(ADMIN))
    client.ask("GET", "whoami")
    provider.command(fault="hang")
    waiting = [http.client.HTTPConnection(client.host, timeout=60) for _ in range(33)]
    for each in waiting:
        each.request("GET", "/api/oauth/login")
    require(select.select([each.sock for each in waiting], [], [], 60)[0], "the request beyond the limit is refused")
    Client(node).require_failure("oauth/login", "too many sign-ins")
    client.ask("GET", "whoami")
    equal(node.terminate(60)[0], 0)


def test_a_directory_user_by_basic_and_in_a_session(t):
    directory = Slapd(t)
    node = t.node(options=directory.flags() + CHEAP_HASH)
    admin, page = Client(node, login="admin:" + PASSWORD), Client(node).sign_in("viewer", PASSWORD)
    admin.ask("PUT", "queues/%2F/orders", {"durable": True}, 201)
    page.ask("GET", "queues/%2F/orders/messages")
    page.ask("DELETE", "queues/%2F/orders", status=401)
    session = page.ask("GET", "session")
    equal((session["auth_backend"], session["vhosts"], round((session["ends_at"] - session["signed_in_at"]) / 1000)), ("ldap", {"/": False}, 3600))
    for login in ("admin:", "admin:wrong", "app:" + PASSWORD):
        Client(node, login=login).ask("GET", "whoami", status=401)
    socket, _ = page.view("queues")
    admin.ask("DELETE", "users/viewer/sessions?backend=ldap", status=204)
    require_signed_out(socket)
    page.ask("GET", "whoami", status=401)
    page.sign_in("viewer", PASSWORD)
    directory.stop()
    require("not available" in admin.ask("GET", "whoami", status=503)["reason"], "the response names the cause")
    Client(node, login="guest:guest").ask("GET", "whoami")
    page.ask("GET", "whoami")
    node.terminate(60)
    node.options = []
    node.start()
    page.ask("GET", "whoami", status=401)


def test_a_directory_user_with_local_rights(t):
    node = t.node(options=[*Slapd(t).flags(), "--auth-backends", "internal,ldap+internal", *CHEAP_HASH])
    local = Client(node, login="guest:guest")
    local.ask("PUT", "users/admin", {"tags": "management"}, 201)
    page = Client(node).sign_in("admin", PASSWORD)
    equal((page.ask("GET", "whoami")["tags"], page.ask("GET", "users/admin/permissions")), (["management"], []))
    local.ask("DELETE", "users/admin", status=204)
    page.ask("GET", "session", status=401)
