"""HAProxy, nginx and keepalived stand in front of three nodes, with the files of deploy/front.

The files are used as they are, on machines that have the names, ports and interface that they name. For another way of balancing,
a test does what their comments tell an operator to do.
"""
import base64
import collections
import contextlib
import http.client
import json
import os
import re
import shutil
import signal
import socket
import struct
import subprocess
import threading
import time
import urllib.parse

import amqp_raw
import replicas
from cluster_harness import cluster
from harness import closes, equal, poll, require, skip
from machines import PATH, apart, machine, site
from ports import free_port
from protocol_listeners import ANNA, GUEST, accepts, with_anna
from subjects import ROOT

FRONT = os.path.join(ROOT, "deploy/front")
PROXY, VIRTUAL = "192.0.2.10", "192.0.2.100"
SOURCES = [f"192.0.2.{number}" for number in range(110, 140)]
LOGIN = {"user": "anna", "password": "a secret"}
ALL = {"mq1", "mq2", "mq3"}


class usual_machine(machine):
    """Its node listens at the usual ports of all its addresses."""

    def command(self):
        self.port, self.http_port, self.amqp_host = 5672, 15672, "*"
        return ["*:15672" if word == "127.0.0.1:15672" else word for word in super().command()]


class data_centre(site):
    """Beside the nodes, it has a machine for the proxy, and one for clients that has many addresses."""

    member_type = usual_machine

    def __init__(self, t):
        super().__init__(t, down_after=2, options=["--amqp-proxy-trusted", PROXY, "--mqtt", "*:1883", "--stomp", "*:61613"])
        self.proxy, self.clients = (machine(None, os.path.join(t.directory, name), name, None) for name in ("proxy", "clients"))
        self.proxy.plug_in(10)
        self.clients.plug_in(20)
        self.clients.run("ip", "-batch", "-", lines=[f"address add {each}/24 dev wire" for each in SOURCES])
        self.place("/etc/hosts", "127.0.0.1 localhost\n" + "".join(f"{each.host} {each.name}\n" for each in self))
        self.proxy.run("mount", "-t", "tmpfs", "run", "/run")
        self[0].api("PUT", "users/anna", {"password": LOGIN["password"], "tags": "monitoring"}, 201)
        self[0].api("PUT", "permissions/%2F/anna", {"configure": ".*", "write": ".*", "read": ".*"}, 201)
        replicas.declare(self, "orders", self[0])

    def written(self, name, text):
        path = os.path.join(self.t.directory, name)
        with open(path, "w", encoding="utf-8") as out:
            out.write(text)
        return path

    def place(self, path, text):
        self.proxy.run("mount", "--bind", self.written(os.path.basename(path), text), path)

    def launch(self, where, *command):
        """The kernel ends the program with the namespaces. Its words go into the log of the first node, which a failure shows."""
        with open(self[0].log_path, "ab") as log:
            return where.call(subprocess.Popen, command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env={"PATH": PATH},
                              start_new_session=True)

    def connect(self, host=PROXY, source=SOURCES[0], **login):
        return self.clients.call(amqp_raw.connection, 5672, host, source=source).open(**{**LOGIN, **login})

    def nodes_of(self, connections):
        """Finds the connections by the addresses of their clients, which a node knows only by the PROXY protocol."""
        wanted = [each.sock.getsockname() for each in connections]
        asked = next(each for each in reversed(self.nodes) if each.is_running())

        def found():
            listed = {(each["peer_host"], each["peer_port"]): each["node"] for each in asked.api("GET", "connections")}
            return all(each in listed for each in wanted) and [listed[each] for each in wanted]
        return poll(f"the nodes know the clients {wanted}", found)

    def chosen(self, sources, host=PROXY):
        """Connects from each of these addresses, and names the nodes that answer."""
        connections = [self.connect(host, each) for each in sources]
        try:
            return self.nodes_of(connections)
        finally:
            for each in connections:
                each.close()

    def wait_among(self, names, host=PROXY):
        """Returns the seconds until new clients get to these nodes and no others."""
        since = time.monotonic()

        def is_so():
            try:
                return set(self.chosen(SOURCES, host)) == names
            except (OSError, amqp_raw.gone, amqp_raw.closed):
                return False
        poll(f"new clients get to {sorted(names)}", is_so, 30, 0.1)
        return time.monotonic() - since

    def ask(self, method, path, body=None, port=15672, login="anna:a secret", **headers):
        client = http.client.HTTPConnection(PROXY, port, timeout=10)
        try:
            self.clients.call(client.request, method, path, body and json.dumps(body),
                              {"Authorization": "Basic " + base64.b64encode(login.encode()).decode(), **headers})
            answer = client.getresponse()
            return answer.status, "" if answer.status == 101 else answer.read().decode(errors="replace")
        finally:
            client.close()

    def wait_listening(self, port):
        """It does not connect, since that would take a turn of the balancer."""
        poll(f"the proxy listens at {port}", lambda: self.proxy.run("ss", "-Hltn", f"( sport = {port} )"))


class lone_machine:
    """One machine has the proxy and a standalone node, and another has the clients."""

    written, connect, ask, wait_listening = data_centre.written, data_centre.connect, data_centre.ask, data_centre.wait_listening

    def __init__(self, t):
        self.t = t
        self.proxy, self.clients = (machine(None, os.path.join(t.directory, name), name, None) for name in ("proxy", "clients"))
        self.proxy.plug_in(10)
        self.clients.plug_in(110)
        self.proxy.run("mount", "-t", "tmpfs", "run", "/run")
        self.node = self.proxy.call(lambda: with_anna(t.node(options=["--amqp-proxy-trusted", "127.0.0.1"]), "monitoring"))

    def launch(self, where, *command):
        return data_centre.launch([self.node], where, *command)


def shipped(name, *changes):
    with open(os.path.join(FRONT, name), encoding="utf-8") as file:
        text = file.read()
    for old, new in changes:
        require(old in text, f"{name} has no {old!r}")
        text = text.replace(old, new, 1)
    return text


def needed(*programs):
    for each in programs:
        if not shutil.which(each, path=PATH):
            raise skip(f"there is no {each}")
    if os.getuid() != 0:
        raise skip("these programs change their user, and so need root")


class balancer:
    """One proxy at a time runs on the proxy's machine."""

    def __init__(self, centre):
        self.centre, self.processes = centre, []

    def stop(self):
        if not self.processes:
            return
        while self.processes:
            process = self.processes.pop()
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        poll("the proxy's ports are free", lambda: not self.centre.proxy.run("ss", "-Hltn", "( not sport = 9090 )"))

    def run(self, *command, port=5672):
        self.processes.append(self.centre.launch(self.centre.proxy, *command))
        self.centre.wait_listening(port)


class haproxy(balancer):
    LEAST = ("    balance leastconn", "")
    WAYS = {"all protocols": [("# bind", "bind")] * 2,
            "least connections": [], "round robin": [LEAST, ("# balance roundrobin", "balance roundrobin")],
            "weights": [LEAST, ("# balance roundrobin", "balance roundrobin"), ("mq1:5672 weight 1", "mq1:5672 weight 5")],
            "source hash": [LEAST, ("# balance source", "balance source")],
            "consistent hash": [LEAST, ("# balance source", "balance source"), ("# hash-type", "hash-type")]}

    def start(self, way):
        self.start_with(shipped("haproxy.cfg", *self.WAYS[way]))

    def start_with(self, text, port=5672):
        self.stop()
        self.run("haproxy", "-db", "-f", self.centre.written("haproxy.cfg", text), port=port)


class nginx(balancer):
    LEAST = ("least_conn;", "")
    WAYS = {"all protocols": [("# listen", "listen")] * 2,
            "least connections": [], "round robin": [LEAST], "weights": [LEAST],
            "source hash": [LEAST, ("# hash $remote_addr;", "hash $remote_addr;")],
            "consistent hash": [LEAST, ("# hash $remote_addr consistent", "hash $remote_addr consistent")]}

    def __init__(self, centre):
        super().__init__(centre)
        for folder in ("/etc/nginx", "/var/lib/nginx", "/var/log/nginx"):
            centre.proxy.run("mount", "-t", "tmpfs", "-o", "mode=755", "nginx", folder)

    def start(self, way):
        self.start_with(shipped("nginx.conf", *self.WAYS[way]), nodes=[("mq1:5672 weight=1", "mq1:5672 weight=5")] * (way == "weights"))
        self.run(os.path.join(FRONT, "nginx-health.sh"))

    def start_with(self, text, port=5672, nodes=()):
        self.stop()
        self.centre.written("/etc/nginx/nginx.conf", text)
        self.centre.written("/etc/nginx/posthorn-nodes.conf", shipped("posthorn-nodes.conf", *nodes))
        self.run("nginx", "-g", "daemon off;", port=port)


def balances(centre, proxy):
    proxy.start("round robin")
    order = centre.chosen(SOURCES[:9])
    equal((set(order), order), (ALL, order[:3] * 3), "round robin")

    proxy.start("weights")
    equal(collections.Counter(centre.chosen(SOURCES[:28])), {"mq1": 20, "mq2": 4, "mq3": 4}, "weights of 5, 1 and 1")

    proxy.start("least connections")
    held = [centre.connect(source=each) for each in SOURCES[:12]]
    homes = centre.nodes_of(held)
    equal(collections.Counter(homes), dict.fromkeys(ALL, 4), "least connections")
    for connection in (each for each, home in zip(held, homes) if home == "mq2"):
        connection.close()
    poll("the proxy has let go of them", lambda: centre.proxy.run("ss", "-Htn", "state", "established", "state", "close-wait",
                                                                  f"( src {PROXY}:5672 )").count("\n") == 8)
    equal(centre.chosen(SOURCES[:3]), ["mq2"] * 3, "the node that has the fewest")

    for way in ("source hash", "consistent hash"):
        proxy.start(way)
        before = centre.chosen(SOURCES)
        equal((set(before), centre.chosen(SOURCES[::-1])), (ALL, before[::-1]), way)
    equal(centre[1].posthorn("cluster", "drain").returncode, 0)
    centre.wait_among(ALL - {"mq2"})
    moved = [one for one, other in zip(before, centre.chosen(SOURCES)) if one != other]
    equal(moved, ["mq2"] * before.count("mq2"), "the clients that a consistent hash moves")
    equal(centre[1].posthorn("cluster", "resume").returncode, 0)


def confirms(connection, channel_id):
    channel = connection.channel(channel_id)
    channel.call("confirm.select")
    channel.publish("", "orders", "an order", delivery_mode=2)
    channel.confirm()


def takes_nodes_out(t, centre, proxy):
    mq1, mq2, _ = centre
    proxy.start("least connections")
    centre.wait_among(ALL)
    held = [centre.connect() for _ in range(6)]
    require("mq1" in centre.nodes_of(held), "no client is at mq1")
    equal(mq1.posthorn("cluster", "drain").returncode, 0)
    seconds = {"drained": centre.wait_among(ALL - {"mq1"})}
    for each in held:
        confirms(each, 1)
        each.close()
    equal(mq1.posthorn("cluster", "resume").returncode, 0)
    centre.wait_among(ALL)

    # The proxy still reaches a node that is cut off from the others, and that node still lets clients in.
    centre.isolate(mq2)
    since = time.monotonic()
    centre[2].wait_down(mq2)
    poll("mq2 gets no clients", lambda: is_passed_over(centre, mq2), 30, 0.1)
    seconds["cut off"] = time.monotonic() - since
    equal(set(centre.chosen(SOURCES)), ALL - {"mq2"})
    centre.mend()
    centre.wait_formed()
    centre.wait_among(ALL)

    mq1.kill()
    for _ in range(6):
        with centre.connect() as connection:
            confirms(connection, 1)
    t.note(", ".join(f"{what}: out after {value:.1f} s" for what, value in seconds.items()))


def is_passed_over(centre, node):
    connections = [centre.connect() for _ in range(6)]
    try:
        return not node.run("ss", "-Htn", "state", "established", f"( src {node.host}:5672 and dst {PROXY} )")
    finally:
        for each in connections:
            each.close()


def serves_http(centre):
    """The API with %2F in a path, the dashboard and its WebSocket pass the proxy, and guest does not."""
    equal(json.loads(centre.ask("GET", "/api/queues/%2F/orders")[1])["name"], "orders")
    message = {"routing_key": "orders", "payload": "by HTTP", "payload_encoding": "string", "properties": {}}
    equal(json.loads(centre.ask("POST", "/api/exchanges/%2F/amq.default/publish", message)[1]), {"routed": True})
    equal(centre.ask("GET", "/", **{"Accept-Encoding": "gzip"})[0], 200)
    upgrade = {"Connection": "Upgrade", "Upgrade": "websocket", "Sec-WebSocket-Version": "13", "Origin": f"http://{PROXY}:15672",
               "Sec-WebSocket-Protocol": "posthorn.live.1", "Sec-WebSocket-Key": base64.b64encode(b"0123456789abcdef").decode()}
    equal(centre.ask("GET", "/live", **upgrade)[0], 101)
    equal(centre.ask("GET", "/api/whoami", login="guest:guest")[0], 401)
    with closes(403, "ACCESS_REFUSED…", "connection"):
        centre.connect(user="guest", password="guest")


def serves_mqtt_and_stomp(centre, proxy):
    proxy.start("all protocols")
    for protocol, port in (("mqtt", 1883), ("stomp", 61613)):
        centre.wait_listening(port)
        equal([centre.clients.call(accepts, port, protocol, login, host=PROXY) for login in (ANNA, GUEST, ())], [True, False, False], protocol)


def in_front(t, proxy_type):
    def work():
        centre = data_centre(t)
        proxy = proxy_type(centre)
        balances(centre, proxy)
        proxy.start("least connections")
        serves_http(centre)
        serves_mqtt_and_stomp(centre, proxy)
        takes_nodes_out(t, centre, proxy)
    needed(proxy_type.__name__, "curl")
    apart(t, work)


def test_haproxy_balances_in_five_ways_names_clients_and_takes_nodes_out(t):
    in_front(t, haproxy)


def beside_a_node(t, proxy_type):
    """The proxy runs on the node's machine, so all its clients reach the node from loopback."""
    def work():
        centre = lone_machine(t)
        proxy = proxy_type(centre)
        if proxy_type is nginx:
            proxy.start_with(shipped("nginx.conf"), nodes=[(f"{name}:5672", f"127.0.0.1:{centre.node.port}") for name in sorted(ALL)])
        else:
            proxy.start_with(re.sub(r"mq\d:5672(.*?)( resolvers dns)?$", rf"127.0.0.1:{centre.node.port}\1", shipped("haproxy.cfg"), flags=re.M))
        centre.wait_listening(15672)
        equal([centre.ask("GET", "/api/whoami", login=login)[0] for login in ("anna:a secret", "guest:guest")], [200, 401])
        centre.connect().close()
        with closes(403, "ACCESS_REFUSED…", "connection"):
            centre.connect(user="guest", password="guest")
    needed(proxy_type.__name__)
    apart(t, work)


def test_haproxy_beside_a_node_does_not_let_guest_in(t):
    beside_a_node(t, haproxy)


def test_nginx_beside_a_node_does_not_let_guest_in(t):
    beside_a_node(t, nginx)


def test_haproxy_follows_a_name_to_its_new_address(t):
    needed("haproxy")
    node, port, addresses, asked = t.node(options=["--amqp-proxy-trusted", "127.0.0.0/8"]), free_port(), ["127.0.0.2"], []
    names = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    names.bind(("127.0.0.1", 0))
    t.on_exit(names.close)

    def answer_queries():
        with contextlib.suppress(OSError):
            while True:
                query, client = names.recvfrom(512)
                question = query[12:query.index(0, 12) + 5]
                is_ipv4 = question[-3] == 1
                record = b"\xc0\x0c" + struct.pack(">HHIH", 1, 1, 1, 4) + socket.inet_aton(addresses[-1])
                names.sendto(query[:2] + struct.pack(">5H", 0x8180, 1, is_ipv4, 0, 0) + question + record * is_ipv4, client)
                asked.append(is_ipv4)
    threading.Thread(target=answer_queries, daemon=True).start()
    text = shipped("haproxy.cfg", ("parse-resolv-conf", f"nameserver test 127.0.0.1:{names.getsockname()[1]}"), ("init-addr libc,none", "init-addr none"),
                   ("bind :5672", f"bind 127.0.0.1:{port}"), ("bind :15672", f"bind 127.0.0.1:{free_port()}"))
    with open(os.path.join(t.directory, "haproxy.cfg"), "w", encoding="utf-8") as out:
        out.write(text.replace(":5672", f":{node.port}"))
    proxy = subprocess.Popen([shutil.which("haproxy", path=PATH), "-db", "-f", out.name], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    t.on_exit(lambda: (proxy.kill(), proxy.wait()))
    poll("HAProxy has the old address", lambda: asked.count(True) >= 3)
    addresses.append("127.0.0.1")

    def is_served():
        with contextlib.suppress(OSError, amqp_raw.gone):
            amqp_raw.connection(port, "127.0.0.1").open().close()
            return True
        return False
    poll("a client reaches the node at its new address", is_served, 30, 0.2)


def test_nginx_balances_in_five_ways_names_clients_and_takes_nodes_out(t):
    in_front(t, nginx)


def test_keepalived_keeps_its_address_with_a_node_that_is_ready(t):
    def holder():
        having = [each for each in centre if VIRTUAL + "/" in each.run("ip", "-brief", "address")]
        return having[0] if len(having) == 1 else None

    def moves(what, fail, mend):
        before = poll("one machine has the address", holder, 30)
        since = time.monotonic()
        fail(before)
        after = poll("another machine has the address", lambda: holder() is not before and holder(), 30)
        poll("a client is served there", lambda: is_served_by(after), 30, 0.1)
        t.note(f"{what}: served again after {time.monotonic() - since:.1f} s")
        mend(before)
        replicas.wait_whole(centre)

    def is_served_by(node):
        try:
            with centre.connect(VIRTUAL) as connection:
                confirms(connection, 1)
                return any(each["peer_port"] == connection.sock.getsockname()[1] and each["node"] == node.name
                           for each in node.api("GET", "connections"))
        except (OSError, amqp_raw.gone):
            return False

    def work():
        nonlocal centre
        centre = data_centre(t)
        settings = centre.written("keepalived.conf", shipped("keepalived.conf"))
        for each in centre:
            each.run("ip", "-batch", "-", lines=["link set dev wire down", "link set dev wire name eth0", "link set dev eth0 up"])
            centre.launch(each, "keepalived", "--dont-fork", "--log-console", "--no-syslog", "--vrrp", "--use-file", settings,
                          "--pid", f"/run/{each.name}.pid", "--vrrp_pid", f"/run/{each.name}-vrrp.pid")
        moves("drained", lambda node: node.posthorn("cluster", "drain"), lambda node: node.posthorn("cluster", "resume"))
        moves("killed", usual_machine.kill, usual_machine.start)
        moves("cut off", centre.isolate, lambda _: centre.mend())

    centre = None
    needed("keepalived", "curl")
    apart(t, work)


def test_consumers_on_three_nodes_are_chosen_in_the_same_ways(t):
    group = cluster(t, 3)
    channels = [each.connect().channel() for each in group]
    channels[0].call("confirm.select")

    def spread(way, senders, weights=(1, 1, 1), held=0, **arguments):
        """Each consumer is on another node, and the first holds some messages before the others come. Gives the bodies that each gets."""
        queue = t.unique("work")
        channels[0].queue(queue, durable=True, arguments={**replicas.QUORUM, "x-dispatch": way, **arguments})
        for channel, weight in zip(channels, weights):
            channel.consume(queue, arguments={"x-weight": weight})
            if channel is channels[0] and held:
                for _ in range(held):
                    channel.publish("", queue, "held")
                channel.deliveries(held)
        for sender in senders:
            channels[0].publish("", queue, sender, headers={"sender": sender})
        got = [[], [], []]

        def have_all_come():
            for channel, bodies in zip(channels, got):
                with contextlib.suppress(TimeoutError):
                    bodies.append(channel.wait("basic.deliver", timeout=0.002).body)
            return sum(map(len, got)) == len(senders)
        poll("all messages are delivered", have_all_come, interval=0)
        return got

    equal(list(map(len, spread("round-robin", SOURCES[:9]))), [3, 3, 3])
    equal(list(map(len, spread("weighted", SOURCES[:28], weights=(5, 1, 1)))), [20, 4, 4])
    equal(list(map(len, spread("smallest-mailbox", SOURCES[:11], held=4))), [1, 5, 5])
    for bodies in spread("hash", SOURCES * 3, **{"x-hash-header": "sender"}):
        equal(set(collections.Counter(bodies).values()), {3}, "how often a consumer has a message of each of its senders")


# Articles on message queues print such files: they speak HTTP to the port of AMQP.
HAPROXY_FOR_HTTP = """frontend mq_front
    bind *:80
    mode http
    default_backend mq_back
backend mq_back
    mode http
    balance roundrobin
    server mq1 mq1:5672 check
    server mq2 mq2:5672 check
    server mq3 mq3:5672 check
"""
NGINX_FOR_HTTP = """events {}
http {
    upstream mq { server mq1:5672; server mq2:5672; server mq3:5672; }
    server { listen 80; location / { proxy_pass http://mq; } }
}
"""
SCRAPING = """global:
  scrape_interval: 1s
scrape_configs:
  - job_name: 'mq'
    basic_auth: {username: 'anna', password: 'a secret'}
    static_configs:
      - targets: ['mq1:5672', 'mq2:5672', 'mq3:5672']
"""


def test_files_that_speak_http_to_the_port_of_amqp_work_as_they_are(t):
    def work():
        centre = data_centre(t)
        centre.launch(centre.proxy, "prometheus", "--config.file", centre.written("prometheus.yml", SCRAPING),
                      "--storage.tsdb.path", os.path.join(t.directory, "tsdb"), "--log.level", "error")
        centre.wait_listening(9090)

        def scraped():
            status, text = centre.ask("GET", "/api/v1/query?" + urllib.parse.urlencode({"query": "posthorn_up and up == 1"}), port=9090)
            return status == 200 and len(json.loads(text)["data"]["result"]) == 3
        logged = [len(each.log()) for each in centre]
        for proxy, text in ((haproxy(centre), HAPROXY_FOR_HTTP), (nginx(centre), NGINX_FOR_HTTP)):
            proxy.start_with(text, 80)
            equal(centre.ask("GET", "/healthz", port=80), (200, "ok\n"))
            equal({json.loads(centre.ask("GET", "/api/overview", port=80)[1])["node"] for _ in range(9)}, ALL)
            with centre.clients.call(socket.create_connection, (PROXY, 80), 10) as client:
                client.sendall(amqp_raw.PROTOCOL_HEADER)
                require(b"400" in client.recv(200), "a proxy for HTTP lets AMQP pass")
            proxy.stop()
        poll("Prometheus has scraped all three", scraped, 60, 0.2)
        for each, since in zip(centre[1:], logged[1:]):
            equal([line for line in each.log()[since:].splitlines() if "connection" in line], [], "what checks leave in the log")

    needed("haproxy", "nginx", "prometheus")
    apart(t, work)
