"""The dashboard's way into the node: its files, signing in, and `/live`, with good clients and bad ones."""
import base64
import http.client
import json
import os
import socket
import struct
import time

from harness import equal, poll, require
from management import door
from transport import authority, client_context, tls_options


class browser:
    """Keeps its cookie, and sends what a page of this node sends."""

    def __init__(self, node, tls=None):
        self.host, self.tls = f"127.0.0.1:{node.http_port}", tls
        self.cookie = ""

    def ask(self, method, path, body=None, **headers):
        sent = {"Origin": ("https://" if self.tls else "http://") + self.host, "X-Posthorn": "1", "Cookie": self.cookie}
        sent.update({name.replace("_", "-"): value for name, value in headers.items()})
        client = (http.client.HTTPSConnection(self.host, timeout=30, context=self.tls) if self.tls
                  else http.client.HTTPConnection(self.host, timeout=30))
        client.request(method, path, None if body is None else json.dumps(body),
                       {name: value for name, value in sent.items() if value})
        answer = client.getresponse()
        text = answer.read()
        client.close()
        if answer.headers.get("Set-Cookie"):
            self.cookie = answer.headers["Set-Cookie"].partition(";")[0]
        self.headers = answer.headers
        return answer.status, text

    def sign_in(self, user="guest", password="guest"):
        status, text = self.ask("POST", "/api/session", {"user": user, "password": password})
        equal(status, 200, text)
        return self


class web_socket:
    """A WebSocket that says what it is told to say, also what nobody should (RFC 6455)."""

    def __init__(self, node, cookie="", protocol="posthorn.live.1", origin=None, tls=None):
        self.host = f"127.0.0.1:{node.http_port}"
        self.socket = socket.create_connection(("127.0.0.1", node.http_port), timeout=20)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_hostname="127.0.0.1")
        key = base64.b64encode(os.urandom(16)).decode()
        lines = ["GET /live HTTP/1.1", "Host: " + self.host, "Connection: Upgrade", "Upgrade: websocket",
                 "Sec-WebSocket-Version: 13", "Sec-WebSocket-Key: " + key, "Sec-WebSocket-Protocol: " + protocol,
                 "Origin: " + (f"{'https' if tls else 'http'}://{self.host}" if origin is None else origin), "Cookie: " + cookie]
        self.socket.sendall(("\r\n".join(lines) + "\r\n\r\n").encode())
        self.octets = b""
        while b"\r\n\r\n" not in self.octets:
            more = self.socket.recv(4096)
            require(more, "the node answers")
            self.octets += more
        head, self.octets = self.octets.split(b"\r\n\r\n", 1)
        self.status = int(head.split()[1])
        self.closed = None

    def say(self, message, opcode=1):
        payload = message if isinstance(message, bytes) else json.dumps(message).encode()
        size = struct.pack("!B", 128 | len(payload)) if len(payload) < 126 else struct.pack("!BH", 254, len(payload))
        mask = os.urandom(4)
        self.socket.sendall(bytes([128 | opcode]) + size + mask + bytes(c ^ mask[i % 4] for i, c in enumerate(payload)))

    def take(self, count):
        while len(self.octets) < count:
            more = self.socket.recv(65536)
            if not more:
                raise EOFError
            self.octets += more
        out, self.octets = self.octets[:count], self.octets[count:]
        return out

    def hear(self):
        """The next message: an object, octets, or None at the end, whose code is then in `closed`."""
        while True:
            try:
                opcode, size = self.take(2)
                if size == 126:
                    size, = struct.unpack("!H", self.take(2))
                elif size == 127:
                    size, = struct.unpack("!Q", self.take(8))
                payload = self.take(size)
            except (EOFError, ConnectionError):
                return None
            if opcode & 15 == 8:
                self.closed = struct.unpack("!H", payload[:2])[0] if payload else 1005
                return None
            if opcode & 15 == 9:
                self.say(payload, 10)
            elif opcode & 15 == 1:
                return json.loads(payload)
            elif opcode & 15 == 2:
                return payload

    def want(self, what, number=1, **more):
        self.say({"op": "want", "id": number, "what": what, **more})

    def hear_until(self, what, condition, timeout=10):
        """Gets pictures and says so, until one of them is it."""
        deadline = time.monotonic() + timeout
        while time.monotonic() < deadline:
            message = self.hear()
            require(message is not None, f"the socket ends instead of: {what}")
            if isinstance(message, dict) and "seq" in message:
                self.say({"op": "got", "id": message["id"], "seq": message["seq"]})
            if condition(message):
                return message
        raise AssertionError(f"not within {timeout} s: {what}")


def looking(node, *arguments, **more):
    page = browser(node).sign_in(*arguments)
    made = web_socket(node, page.cookie, **more)
    equal(made.status, 101)
    equal(made.hear()["op"], "hello")
    return made


def test_a_browser_signs_in_and_stays_so_over_a_restart(t):
    node = t.node()
    page = browser(node)
    status, text = page.ask("GET", "/api/session")
    equal((status, json.loads(text)["is_local"]), (401, True))
    equal(page.ask("POST", "/api/session", {"user": "guest", "password": "wrong"})[0], 401)
    page.sign_in()
    equal(page.ask("GET", "/api/whoami")[0], 200)
    equal(page.ask("PUT", "/api/queues/%2F/made", {}, Origin="http://evil.example")[0], 403)
    equal(page.ask("PUT", "/api/queues/%2F/made", {}, X_Posthorn="")[0], 403)
    equal(page.ask("PUT", "/api/queues/%2F/made", {})[0], 201)
    node.terminate()
    node.start()
    equal(page.ask("GET", "/api/whoami")[0], 200, "after the restart")
    kept = page.cookie
    page.cookie = kept[:-4] + ("AAAA" if kept[-4:] != "AAAA" else "BBBB")
    equal(page.ask("GET", "/api/whoami")[0], 401, "with a cookie that was changed")
    page.cookie = kept
    equal(page.ask("DELETE", "/api/users/guest/sessions")[0], 204)
    equal(page.ask("GET", "/api/whoami")[0], 401, "signed out everywhere")


def test_the_first_page_comes_with_its_headers(t):
    node = t.shared_node()
    page = browser(node)
    status, _ = page.ask("GET", "/", Accept_Encoding="gzip")
    equal(status, 200)
    require("default-src 'none'" in page.headers["Content-Security-Policy"], "it says what the page may do")
    equal(page.headers["X-Content-Type-Options"], "nosniff")
    folder = os.path.join(t.directory, "site")
    os.makedirs(folder)
    with open(os.path.join(folder, "index.html"), "w", encoding="ascii") as file:
        file.write("mine")
    own = t.node("folder", options=["--dashboard-dir", folder])
    equal(browser(own).ask("GET", "/queues/a.b"), (200, b"mine"))
    equal(browser(own).ask("GET", "/../data/data.mdb")[1], b"mine")


def test_a_failure_is_seen_where_it_is_and_why(t):
    node = t.node()
    with node.connect() as connection:
        channel = connection.channel()
        channel.queue("orders")
        channel.call("confirm.select")
        channel.publish("", "orders", b"wakes it")
        channel.confirm()
        seen = looking(node)
        seen.want("tree", cells=60000)
        first = seen.hear()
        rows = {row["path"]: (int(number), row) for number, row in first["all"].items()}
        require("/vhosts/%2F/queues" in rows, rows)
        number, group = rows["/vhosts/%2F/queues"]
        equal((group["children"], group["slots"], group["broken"]), (1, 1, 0))
        equal(group["singles"]["0"]["path"], "/vhosts/%2F/queues/orders")
        cells = {}
        while number not in cells:
            frame = seen.hear()
            kind, _, _, of = struct.unpack_from("<IIII", frame)
            equal(kind, 1)
            cells[of] = frame[16:]
        equal((len(cells[number]), cells[number][0] & 7), (1, 2), "one cell, which runs")
        seen.say({"op": "got", "id": 1, "seq": 1})
        door(node).ask("POST", "actors/kill?path=/vhosts/%252F/queues/orders", None, 204)
        since = time.monotonic()

        def is_ember(message):
            if not isinstance(message, bytes) or struct.unpack_from("<IIII", message)[3] != number:
                return False
            octet = message[16]
            return octet & 64 != 0
        seen.hear_until("the cell glows", is_ember, 5)
        t.note(f"seen after {(time.monotonic() - since) * 1000:.0f} ms")
        seen.want("actor", 2, path="/vhosts/%2F/queues/orders")
        shown = seen.hear_until("the actor", lambda m: isinstance(m, dict) and m["id"] == 2)["all"]
        equal((shown["last_failure"]["kind"], shown["restarts"]), ("killed", 1))
        seen.want("actor", 3, path="/vhosts/%2F/queues", slot=0)
        equal(seen.hear_until("the one on the slot", lambda m: isinstance(m, dict) and m["id"] == 3)["all"]["path"], shown["path"])
        seen.want("actor", 4, path="/vhosts/%2F/queues", slot=7)
        equal(seen.hear_until("nobody", lambda m: isinstance(m, dict) and m["id"] == 4)["error"]["status"], 404)


def test_health_and_queues_follow_what_clients_do(t):
    node = t.node()
    with node.connect() as connection:
        channel = connection.channel()
        for name in ("a", "b", "c"):
            channel.queue(name)
        seen = looking(node)
        seen.want("queues", 1, vhost="/", sort="-ready", count=2)
        first = seen.hear_until("queues", lambda m: m["id"] == 1)
        equal((first["total"], first["matching"], len(first["order"])), (3, 3, 2))
        equal(first["all"]["a"]["may"], 7)
        for _ in range(5):
            channel.publish("", "c", b"x")
        update = seen.hear_until("c stands first", lambda m: m.get("order", [""])[0] == "c")
        # The node may sample the queue between two of the publishes.
        while min(update["set"]["c"]["ready"], update["set"]["c"]["published"]) < 5:
            update = seen.hear_until("c has more messages", lambda m: "c" in m.get("set", {}))
        equal((update["set"]["c"]["ready"], update["set"]["c"]["published"]), (5, 5))
        seen.want("health", 2)
        health = seen.hear_until("health", lambda m: m["id"] == 2 and "all" in m)["all"]
        equal((health["published"], health["problems"]), (5, []))
        at_home = looking(node.home)  # Health is each node's own.
        at_home.want("health", 1)
        equal(at_home.hear_until("health", lambda m: m["id"] == 1 and "all" in m)["all"]["ready"], 5)
        seen.want("connections", 3)
        clients = seen.hear_until("connections", lambda m: m["id"] == 3)
        equal([row["user"] for row in clients["all"].values()], ["guest"])
        seen.want("exchanges", 4, vhost="/", filter="topic")
        equal(seen.hear_until("exchanges", lambda m: m["id"] == 4)["order"], ["amq.topic"])
        seen.want("queues", 1, vhost="/", filter="B")
        equal(seen.hear_until("what matches", lambda m: m["id"] == 1 and "all" in m)["order"], ["b"])


def test_a_socket_is_for_pages_of_this_node_alone(t):
    node = t.shared_node()
    cookie = browser(node).sign_in().cookie
    equal(web_socket(node, "").status, 401, "without a user")
    equal(web_socket(node, cookie, origin="http://evil.example").status, 401, "a foreign page cannot be guest")
    equal(web_socket(node, cookie, origin="http://127.0.0.1:1").status, 403, "a page of another local server")
    equal(web_socket(node, cookie, protocol="chat").status, 400)
    equal(browser(node).ask("GET", "/live")[0], 401)
    page = browser(node).sign_in()
    equal(page.ask("GET", "/live")[0], 426)


def test_what_is_no_request_ends_a_socket_and_nothing_else(t):
    node = t.node()
    good = looking(node)
    for message, opcode, code in [(b"{", 1, 1008), (b"[1]", 1, 1008), (b"\xff\xfe", 1, 1007), (b"abc", 2, 1003),
                                  (b"x" * 20000, 1, 1009), (b"", 3, 1002)]:
        bad = looking(node)
        bad.say(message, opcode)
        while bad.hear() is not None:
            pass
        equal(bad.closed, code, f"{message[:9]!r}")
    bad = looking(node)
    bad.socket.sendall(os.urandom(500))
    while bad.hear() is not None:
        pass
    good.want("health")
    require("problems" in good.hear()["all"], "others go on")


def test_there_are_limits_and_each_says_so(t):
    node = t.node()
    seen = looking(node)
    for number in range(64):
        seen.want("actor", number, path="/journal")
    seen.want("actor", 99, path="/journal")
    refused = seen.hear_until("too many wants", lambda m: "error" in m)
    equal((refused["id"], refused["error"]["status"]), (99, 429))
    page = browser(node).sign_in()
    others = [web_socket(node, page.cookie) for _ in range(31)]
    equal({each.status for each in others}, {101})
    equal(web_socket(node, page.cookie).status, 503)
    others[0].socket.close()
    poll("one that went makes room", lambda: web_socket(node, page.cookie).status == 101)


def test_a_plan_names_the_queues_that_the_message_then_reaches(t):
    node = t.node()
    api = door(node)
    for name, kind in [("events", "topic"), ("all", "fanout")]:
        api.ask("PUT", f"exchanges/%2F/{name}", {"type": kind, "durable": True}, 201)
    for name, exchange, key in [("new", "events", "order.new"), ("any", "events", "order.#"), ("rest", "all", "")]:
        api.ask("PUT", f"queues/%2F/{name}", {"durable": True}, 201)
        api.ask("POST", f"bindings/%2F/e/{exchange}/q/{name}", {"routing_key": key}, 201)
    api.ask("POST", "bindings/%2F/e/events/e/all", {"routing_key": "*.new"}, 201)
    for published, (key, reached) in enumerate([("order.new", ["any", "new", "rest"]), ("order.old", ["any"]), ("bill", [])]):
        message = {"properties": {"delivery_mode": 2}, "routing_key": key, "payload": key, "payload_encoding": "string"}
        plan = api.ask("POST", "exchanges/%2F/events/publish?plan", message)
        equal((sorted(plan["queues"]), plan["routed"]), (reached, bool(reached)), key)
        equal({binding["destination"] for binding in plan["bindings"]} - {"all"}, set(reached), key)
        equal(len(api.ask("GET", "queues/%2F/any/messages")), published, "a plan publishes nothing")
        api.ask("POST", "exchanges/%2F/events/publish", message)
        for queue in ("new", "any", "rest"):
            found = api.ask("GET", f"queues/%2F/{queue}/messages?filter=key:{key}")["messages"]
            equal(len(found), int(queue in reached), f"{key} in {queue}")


def test_a_user_sees_what_it_may_and_leaves_when_it_is_gone(t):
    node = t.node()
    door(node).ask("PUT", "users/watcher", {"password": "w", "tags": "management"}, 201)
    door(node).ask("PUT", "vhosts/shop", None, 201)
    door(node).ask("PUT", "permissions/shop/watcher", {"configure": "", "write": "", "read": ".*"}, 201)
    door(node).ask("PUT", "queues/shop/mine", {}, 201)
    door(node).ask("PUT", "queues/%2F/hidden", {}, 201)
    seen = looking(node, "watcher", "w")
    for number, (what, more) in enumerate([("tree", {}), ("health", {}), ("actor", {"path": "/journal"})]):
        seen.want(what, number, **more)
        equal(seen.hear()["error"]["status"], 403, what)
    seen.want("queues", 7)
    shown = seen.hear_until("its queues", lambda m: m["id"] == 7)
    equal((shown["order"], shown["total"]), (["shop/mine"], 1))
    equal(shown["all"]["shop/mine"]["may"], 1)
    door(node).ask("DELETE", "users/watcher", None, 204)
    since = time.monotonic()
    while seen.hear() is not None:
        pass
    equal(seen.closed, 1008)
    require(time.monotonic() - since < 3, "a user that was deleted is put out soon")


def test_a_reader_that_reads_nothing_costs_nothing(t):
    node = t.node()
    with node.connect() as connection:
        channel = connection.channel()
        for number in range(500):
            channel.queue(f"q{number}")
        good = looking(node)
        good.want("queues", count=500)
        equal(len(good.hear_until("all", lambda m: "all" in m)["all"]), 500)

        def work(seconds):
            deadline = time.monotonic() + seconds
            while time.monotonic() < deadline:
                for number in range(100):
                    channel.publish("", f"q{number}", b"x")
                good.hear_until("it goes on", lambda m: "set" in m)
        work(3)
        before = node.rss_anon()
        bad = looking(node)
        for number in range(20):
            bad.want("queues", number, count=500, sort=["name", "ready"][number % 2])
        work(12)
        grown = node.rss_anon() - before
        t.note(f"grew by {grown >> 10} KiB")
        require(grown < 8 << 20, f"a socket that takes nothing costs {grown >> 20} MiB")


def test_the_node_that_nobody_watches_does_nothing_for_it(t):
    node = t.node()

    def spent(step, seconds=6):
        """Milliseconds of CPU that the node takes in a second."""
        def busy():
            with open(f"/proc/{node.process.pid}/stat", encoding="ascii") as stat:
                fields = stat.read().rpartition(")")[2].split()
            return (int(fields[11]) + int(fields[12])) * 1000 / os.sysconf("SC_CLK_TCK")
        since, deadline = busy(), time.monotonic() + seconds
        while time.monotonic() < deadline:
            step()
        return (busy() - since) / seconds

    alone = spent(lambda: time.sleep(0.1))
    seen = looking(node)
    seen.want("tree")
    seen.want("health", 2)
    watched = spent(lambda: seen.hear_until("a picture", lambda m: True))
    seen.socket.close()
    after = spent(lambda: time.sleep(0.1))
    t.note(f"ms of CPU in a second: alone {alone:.1f}, watched {watched:.1f}, after {after:.1f}")
    require(after < alone + 5, "nothing is left when the page is closed")
    require(watched < alone + 30, "looking costs little")


def test_pictures_come_over_tls_too(t):
    root = authority(t.directory)
    node = t.node(options=tls_options(root.issue("node")))
    with node.connect() as connection:
        channel = connection.channel()
        for number in range(300):
            channel.queue(f"q{number}")
        page = browser(node, client_context(root)).sign_in()
        require("; Secure" in page.headers["Set-Cookie"], "the cookie travels with TLS only")
        seen = web_socket(node, page.cookie, tls=client_context(root))
        equal((seen.status, seen.hear()["op"]), (101, "hello"))
        seen.want("queues", count=300)
        equal(len(seen.hear_until("all", lambda m: "all" in m)["all"]), 300, "a picture of many records")
        for _ in range(3):
            channel.publish("", "q7", b"x")
            seen.hear_until("the next one", lambda m: "q7" in str(m.get("set")))


def test_a_stopped_node_lets_go_of_those_who_look(t):
    node = t.node()
    seen = looking(node)
    seen.want("tree")
    seen.hear()
    code, took = node.terminate()
    equal(code, 0)
    require(took < 3, f"it took {took:.1f} s to stop")
    while seen.hear() is not None:
        pass
