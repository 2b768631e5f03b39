"""Nodes that have no list find each other through DNS and etcd, and make exactly one cluster."""
import os
import re
import shlex
import shutil
import socket
import socketserver
import subprocess
import threading
import time

from cluster_formation import discard
from cluster_harness import cluster
from cluster_kubernetes import members, received, send, wait_replicated
from directories import etcd, host, lan, logged, program, write
from harness import equal, free_port, poll, require
from machines import apart
from pods import ROOT
from transport import authority


def discovering(t, count, source, *options, label="cluster"):
    """Makes nodes that are not started. `source` may have {name} in it."""
    group = cluster(t, count, options=options, start=False, label=label)
    for each in group:
        each.listed = []
        each.options += ["--cluster-discovery", source.format(name=each.name)]
    return group


def founders(nodes):
    return sum(each.log().count("has founded a cluster") for each in nodes)


def metric(node, name):
    return int(re.search(rf"^posthorn_cluster_discovery_{name} (\d+)$", node.http_get("/metrics", 10)[1], re.M)[1])


def value_of(node):
    return f"http://127.0.0.1:{node.port}?cluster={node.cluster_port}"


def test_the_addresses_of_a_name(t):
    def work():
        net = lan(t)
        for family in ("A", "AAAA"):
            nodes = [net.plug(host, f"{family.lower()}{number}", ["--cluster-discovery", "dns:mq"]) for number in (1, 2, 3)]
            sixes = [f"2001:db8::{each.host.split('.')[3]}" for each in nodes]
            for each, six in zip(nodes, sixes):
                each.address = f"{each.host}:25672" if family == "A" else f"[{six}]:25672"
                if family == "AAAA":
                    each.run("ip", "address", "add", f"{six}/64", "dev", "wire", "nodad")
                each.spawn()
            if family == "A":
                logged(nodes[0], "discovery by dns:mq fails and is retried every second: the name 'mq' is unknown")
                net.names.start()
            net.names.publish({"mq.test": [each.host for each in nodes] + sixes})
            net.wait_formed(nodes)
            equal(founders(nodes), 1)
            logged(nodes[0], "finds " + ", ".join(each.address for each in nodes))
            net.stop()
    apart(t, work)


def test_keys_that_were_put_into_etcd_by_hand(t):
    def work():
        net, registry = lan(t), etcd(t, lan.SERVER, 2379).start()
        nodes = [net.plug(host, f"mq{number}", ["--cluster-discovery", "etcd:http://etcd/mq/nodes"]) for number in (1, 2, 3)]
        net.names.publish({"etcd.test": [lan.SERVER], **{f"{each.name}.test": [each.host] for each in nodes}})
        net.names.start()
        for key, value in (("mq1", "http://mq1:5672"), ("mq2", "http://mq2:5672"), ("note", "ask Carol")):
            subprocess.run([program("etcdctl"), "--endpoints", registry.url, "put", f"/mq/nodes/{key}", value], check=True, capture_output=True,
                           env={"ETCDCTL_API": "3"})
        net.start()
        equal(registry.keys(), {"/mq/nodes/mq1": ("http://mq1:5672", False), "/mq/nodes/mq2": ("http://mq2:5672", False),
                                "/mq/nodes/mq3": ("http://mq3:5672", True), "/mq/nodes/note": ("ask Carol", False)})
        logged(nodes[0], "skips entries without a host and port: '/mq/nodes/note'")
    apart(t, work)


def test_etcd_is_watched_and_told_again_what_it_has_lost(t):
    registry = etcd(t).start()
    (node,) = group = discovering(t, 1, f"etcd:http://127.0.0.1:{free_port()},{registry.url}/mq/nodes/", "--cluster-expected-nodes", "1")
    group.start()
    own = {"/mq/nodes/mq1": (value_of(node), True)}
    equal(registry.keys(), own)
    delays = []
    for number in range(5):
        address, since = f"127.0.0.1:{free_port()}", time.monotonic()
        registry.call("kv/put", key=f"/mq/nodes/other{number}", value="http://" + address.replace(":", ":5672?cluster="))
        logged(node, address)
        delays.append(time.monotonic() - since)
    t.note(f"new keys were seen after {min(delays) * 1000:.0f} to {max(delays) * 1000:.0f} ms")
    require(sorted(delays)[2] < 0.9, "the node is no faster than its looks, which are a second or more apart")
    equal((metric(node, "up"), metric(node, "nodes")), (1, 6))
    registry.stop()
    poll("the metric tells of the failure", lambda: metric(node, "up") == 0)
    require(node.healthy(), "a member needs its source")
    registry.start()
    poll("the key is back", lambda: registry.keys() == own, 30)
    logged(node, "works again")
    equal(node.terminate()[0], 0)
    equal(registry.keys(), {}, "the keys after a stop")


def test_etcd_with_certificates(t):
    root = authority(os.path.join(t.directory, "authority"))
    served, shown = root.issue("etcd"), root.issue("node")
    registry = etcd(t, scheme="https", options=["--cert-file", served[0], "--key-file", served[1], "--client-cert-auth", "--trusted-ca-file",
                                                root.certificate]).start()
    trusting, stranger = group = discovering(t, 2, f"etcd:{registry.url}/mq", "--cluster-expected-nodes", "1")
    trusting.options += ["--cluster-discovery-ca", root.certificate, "--cluster-discovery-certificate", shown[0], "--cluster-discovery-key", shown[1]]
    stranger.spawn()
    group.wait_formed([trusting.spawn()])
    logged(stranger, "its certificate is not accepted")


def test_etcd_with_a_user_and_a_password(t):
    root = authority(os.path.join(t.directory, "authority"))
    served, named, nameless = root.issue("etcd", "/O=etcd"), root.issue("root"), root.issue("node", "/O=posthorn")
    registry = etcd(t, scheme="https", options=["--cert-file", served[0], "--key-file", served[1], "--client-cert-auth", "--trusted-ca-file",
                                                root.certificate, "--bcrypt-cost", "4"]).start()

    def control(*words):
        return subprocess.run([program("etcdctl"), "--endpoints", registry.url, "--cacert", root.certificate, "--cert", named[0], "--key", named[1],
                               *words], check=True, capture_output=True, text=True, env={"ETCDCTL_API": "3"}).stdout
    for words in ("user add root:other", "user grant-role root root", "role add mq", "role grant-permission mq --prefix=true readwrite /mq/",
                  "user add mq:s3cret", "user grant-role mq mq", "auth enable"):
        control(*words.split())
    password = write(os.path.join(t.directory, "password"), "outdated\n")
    node, anonymous, with_name = group = discovering(t, 3, f"etcd:{registry.url}/mq", "--cluster-expected-nodes", "1")
    node.options = ["--cluster-discovery", f"etcd:{registry.url.replace('://', '://mq@')}/mq", "--cluster-expected-nodes", "1",
                    "--cluster-discovery-password-file", password]
    for each, (certificate, key) in ((node, nameless), (anonymous, nameless), (with_name, named)):
        each.options += ["--cluster-discovery-ca", root.certificate, "--cluster-discovery-certificate", certificate, "--cluster-discovery-key", key]
        each.spawn()
    logged(anonymous, "name a user")
    logged(with_name, "use a client certificate without a common name")
    logged(node, "invalid user ID or password")
    write(password, "\ufeffs3cret\r\n")
    group.wait_formed([node])
    # A new password ends the node's token.
    write(password, "changed")
    control("user", "delete", "mq")
    control("user", "add", "mq:changed")
    control("user", "grant-role", "mq", "mq")
    control("del", "/mq/mq1")
    poll("the key is back", lambda: "/mq/mq1" in control("get", "--prefix", "/mq/"), 30)
    require("s3cret" not in node.log(), "the log has the password")


def test_etcd_is_found_behind_a_silent_address_of_its_name(t):
    def work():
        net, silent = lan(t), "192.0.2.253"
        subprocess.run([program("ip"), "address", "add", f"{silent}/24", "dev", "switch"], check=True)
        etcd(t, lan.SERVER, 2379).start()
        node = net.plug(host, "mq1", ["--cluster-discovery", "etcd:http://etcd/mq", "--cluster-expected-nodes", "1"])
        net.names.publish({"etcd.test": [silent, lan.SERVER]})
        net.names.start()
        with socket.create_server((silent, 2379)):
            net.start()
        require("fails and is retried" not in node.log(), node.log())
    apart(t, work)


def test_lists_that_are_partial_and_differ_make_one_cluster(t):
    registry, slowest, rounds = etcd(t).start(), 0.0, t.rounds(2)
    for number in range(rounds):
        count = (5, 3, 4)[number % 3]
        # Each node has a prefix of its own, in which the others turn up one by one.
        group = discovering(t, count, f"etcd:{registry.url}/{number}/{{name}}", "--cluster-expected-nodes", str(count), label=f"round-{number}")
        steps = [(one, other) for one in group for other in group if one is not other or number % 2]
        # In every other round all look before any list grows, so that a slow start hides no partial list.
        for each in [each.spawn() for each in group if not number % 2]:
            logged(each, " finds ")
        for one, other in t.random.sample(steps, len(steps)):
            if one is other:
                one.spawn()
            else:
                registry.call("kv/put", key=f"/{number}/{one.name}/{other.name}", value=value_of(other))
            time.sleep(t.random.choice((0, 0, 0, 0.01, 0.05, 0.2 if rounds <= 2 else 2.5 / count)))
        since = time.monotonic()
        group.wait_formed(group)
        slowest = max(slowest, time.monotonic() - since)
        equal(founders(group), 1, "founders")
        discard(t, group)
    t.note(f"{rounds} clusters of 3 to 5; the slowest stood {slowest:.2f} s after the lists were whole")


def test_of_two_islands_only_a_majority_founds(t):
    registry = etcd(t).start()
    group = discovering(t, 5, "none", "--cluster-expected-nodes", "5")
    few, many = group[:2], group[2:]
    for each in group:
        each.options[-1] = f"etcd:{registry.url}/{'few' if each in few else 'many'}"
        each.spawn()
    founded = group.wait_formed(many)["id"]
    logged(few[0], "2 of 5 nodes are present, and more than half are required")
    equal(founders(few), 0)
    registry.call("kv/put", key="/few/bridge", value=value_of(many[2]))
    equal((group.wait_formed(group)["id"], founders(group)), (founded, 1))


def test_a_source_that_answers_with_garbage_or_not_at_all(t):
    def sent(body, status=b"200 OK"):
        return b"HTTP/1.1 %s\r\nContent-Length: %d\r\n\r\n%s" % (status, len(body), body)
    cases = [(b"\x16\x03\xff" * 100 + b"\r\n\r\n", "its response is not HTTP"), (b"", "it has closed the connection"),
             (sent(b"<html>"), "is not an etcd response"), (sent(b"[" * 100_000), "is not an etcd response"),
             (sent(b"{}")[:-1], "its response is not HTTP"),
             (sent(b'{"message": "no\\nleader"}', b"503 No"), "status 503: no?leader"), (sent(b" " * (5 << 20)), "larger than 4 MiB"),
             (sent(b"in plain text\n", b"400 No"), "status 400: in plain text"), (sent(b'{"error": "denied"}', b"403 No"), "status 403: denied"),
             (sent(b'{"header": {"revision": "7"}, "kvs": [1, {"key": 2}]}'), "has granted no lease"), (None, "")]
    is_asked, is_over = threading.Event(), threading.Event()

    class handler(socketserver.StreamRequestHandler):
        def handle(self):
            head = b"".join(iter(lambda: self.rfile.readline().strip(), b""))
            self.rfile.read(int(re.search(rb"Content-Length: (\d+)", head)[1]))
            if self.server.answer is None:
                is_asked.set()
                is_over.wait()
            else:
                self.wfile.write(self.server.answer)
    urls = []
    for answer, _ in cases:
        listener = socketserver.ThreadingTCPServer(("127.0.0.1", 0), handler)
        listener.answer, listener.daemon_threads, listener.handle_error = answer, True, lambda *_: None
        threading.Thread(target=listener.serve_forever, args=(0.02,), daemon=True).start()
        t.on_exit(lambda one=listener: (is_over.set(), one.shutdown(), one.server_close()))
        urls.append(f"http://127.0.0.1:{listener.server_address[1]}")
    (node,) = group = discovering(t, 1, f"etcd:{','.join(urls[:-1])}/mq", "--cluster-expected-nodes", "1")
    logged(node.spawn(), "fails and is retried")
    for url, (_, said) in zip(urls, cases[:-1]):
        require(re.search(f"{url}: [^;]*{re.escape(said)}", node.log()), f"the log does not say {said!r} of {url}")
    require(not node.healthy() and not node.exited(), "the node neither waits nor lives")
    # A member whose source is silent starts and stops as any other.
    node.kill()
    node.options = []
    group.start()
    node.kill()
    node.options = ["--cluster-discovery", f"etcd:{urls[-1]}/mq"]
    group.start()
    require(is_asked.wait(30), "the source is not asked")
    code, took = node.terminate()
    equal(code, 0)
    t.note(f"with a silent source, the node stopped in {took:.2f} s")


def test_only_a_majority_forgets_and_who_was_forgotten_joins_anew(t):
    registry = etcd(t).start()
    first, second, third = group = discovering(t, 3, f"etcd:{registry.url}/mq", "--cluster-forget-after", "200ms")
    before = group.start()
    send(first, b"kept")
    wait_replicated(group)
    # A member that is down but listed stays, and so does any while there is no majority.
    for each in (second, third):
        registry.call("kv/put", key=f"/mq/{each.name}", value=value_of(each))
    third.terminate()
    second.terminate()
    registry.call("kv/deleterange", key="/mq/mq3")
    for key in range(8):  # Each change makes the node look again.
        registry.call("kv/put", key="/mq/note", value=str(key))
        time.sleep(0.1)  # Nothing is awaited: the looks have to span more than `forget_after`, and forget nobody.
    equal(members(first), ["mq1", "mq2", "mq3"])
    second.start()
    poll("mq3 is forgotten", lambda: members(first) == ["mq1", "mq2"], 30)
    logged(third.spawn(), "is no longer a member of its cluster")
    wait_replicated(group)
    after = group.wait_formed(group)
    equal((after["id"], [each["number"] for each in after["nodes"]]), (before["id"], [each["number"] for each in before["nodes"][:2]] + [3]))
    require(os.path.isdir(os.path.join(third.data_dir, "former-store-1")), "its old store is not kept")
    equal(received(third), [b"kept"])


def test_no_replica_of_a_group_that_stands_still_is_forgotten(t):
    registry = etcd(t).start()
    group = discovering(t, 5, f"etcd:{registry.url}/mq", "--cluster-expected-nodes", "5", "--cluster-forget-after", "200ms")
    group.start()
    send(group[0], b"kept")

    def voters():
        names = [one["node"] for each in group[0].api("GET", "cluster")["groups"] if each["queues"] for one in each["replicas"] if one["votes"]]
        return len(names) == 3 and [each for each in group if each.name in names]
    gone = poll("the queue has three replicas", voters, 30)[1:]
    for each in gone:
        registry.call("kv/put", key=f"/mq/{each.name}", value=value_of(each))  # It stays listed until both have stopped.
        each.terminate()
    for each in gone:
        registry.call("kv/deleterange", key=f"/mq/{each.name}")
    poll("the leader says why it forgets nobody", lambda: any("a replica of a group that has no majority" in each.log() for each in group), 30)
    equal(len(members(group[0])), 5)
    group.start()
    equal(received(group[0]), [b"kept"])


def test_wrong_settings_say_what_to_do(t):
    (node,) = discovering(t, 1, "none")
    for options, said in ((["consul:mq"], '"dns:NAME", "srv:NAME"'), (["dns:"], "write dns:NAME"), (["dns:mq:0"], "write dns:NAME"),
                          (["srv:a/b"], "write srv:NAME"), (["etcd:http://127.0.0.1:1"], "write etcd:URL/PREFIX"),
                          (["etcd:http://carol:s3cret@127.0.0.1:1/mq"], "without a password"),
                          (["etcd:http://carol@127.0.0.1:1/mq"], "must be used together"),
                          (["etcd:http://carol@127.0.0.1:1/mq", "--cluster-discovery-password-file", "/dev/null"], "it is empty"),
                          (["kubernetes:a/b/c"], "write kubernetes:SERVICE"),
                          (["kubernetes:mq"], "not running in a Kubernetes pod"),
                          (["dns:localhost", "--cluster", "none"], "needs cluster.listen"),
                          (["dns:localhost", "--cluster-nodes", "127.0.0.1:1"], "remove one"),
                          (["none", "--cluster-forget-after", "1s"], "needs cluster.discovery"),
                          (["etcd:https://127.0.0.1:1/mq", "--cluster-discovery-ca", node.secret_file], "cannot read a CA certificate")):
        done = subprocess.run(node.command() + ["--cluster-discovery", *options], capture_output=True, text=True, timeout=30, check=False, env={})
        require(done.returncode in (2, 64, 78) and said in done.stderr and "s3cret" not in done.stderr, f"{options}: {done.returncode} {done.stderr}")


def test_the_keys_of_rabbitmq(t):
    for number, (lines, expected) in enumerate((
            ("peer_discovery_backend = rabbit_peer_discovery_classic_config|classic_config.nodes.1 = rabbit@mq1|classic_config.nodes.2 = rabbit@mq2",
             ['nodes = "mq1:25672, mq2:25672"']),
            ("dns.hostname = mq.test|peer_discovery_backend = dns|target_cluster_size_hint = 5", ['discovery = "dns:mq.test"', "expected_nodes = 5"]),
            ("peer_discovery_backend = k8s|k8s.service_name = mq-nodes", ['discovery = "kubernetes:mq-nodes"']),
            ("peer_discovery_backend = etcd|etcd.endpoints.1 = e1:2379|etcd.endpoints.2 = e2:2379|etcd.cluster_name = shop|etcd.ssl_options.cacertfile = /ca"
             "|etcd.username = mq",
             ['discovery = "etcd:https://mq@e1:2379,https://e2:2379/posthorn/rabbitmq/shop"', 'discovery_ca = "/ca"']))):
        ours = os.path.join(t.directory, f"{number}.toml")
        text = "".join(f"cluster_formation.{line}\n" for line in [*lines.split("|"), "node_cleanup.interval = 30"])
        done = t.posthorn("import-config", write(os.path.join(t.directory, "rabbitmq.conf"), text), ours)
        equal((done.returncode, re.findall(r"line \d+: (\S+)", done.stderr)), (0, ["cluster_formation.node_cleanup.interval"]), done.stderr)
        shown = subprocess.run([t.suite.posthornd, "--config", ours, "--print-config"], capture_output=True, text=True, check=True).stdout
        require(all(line in shown for line in [*expected, 'listen = "*:25672"']), shown)


class service(host):
    """Runs the unit with the manual's addition as far as that needs no systemd: its command, variables, credential and notifications."""

    unit, manager = "", None

    def command(self):
        given = [line.split("=", 1) for line in self.unit.splitlines() if re.match(r"\w+=", line)]
        credentials, variables = os.path.join(self.directory, "credentials"), {"POSTHORN_NODE_NAME": self.name, "NOTIFY_SOCKET": self.manager.getsockname()}
        os.makedirs(credentials, exist_ok=True)
        for key, value in given:
            if key == "LoadCredential":
                shutil.copy(self.secret_file, os.path.join(credentials, value.split(":")[0]))
            elif key == "Environment":
                variables.update([value.replace("%d", credentials).split("=", 1)])
        return self.confined(shlex.split(dict(given)["ExecStart"]), variables)

    def notified(self, text):
        """Returns what the node has told its manager, up to this text."""
        told = ""
        while text not in told:
            told += self.manager.recv(4096).decode() + "\n"
        return told


def test_the_unit_of_systemd_with_srv_records(t):
    with open(os.path.join(ROOT, "deploy/posthorn.service.in"), encoding="utf-8") as file, open(os.path.join(ROOT, "docs/operating/discovery.md"), encoding="utf-8") as page:
        unit = file.read().replace("@bindir@", os.path.dirname(t.suite.posthornd)).replace("@sysconfdir@/posthorn", os.path.join(os.path.abspath(ROOT), "deploy"))
        unit, addition = unit.replace("@user@", "DynamicUser=yes"), re.search(r"```ini\n(.*?)```", page.read(), re.S)[1]
    if shutil.which("systemd-analyze"):
        write(os.path.join(t.directory, "posthorn.service.d", "cluster.conf"), addition)
        done = subprocess.run(["systemd-analyze", "verify", "--man=no", write(os.path.join(t.directory, "posthorn.service"), unit)],
                              capture_output=True, text=True, check=False)
        equal((done.returncode, done.stdout + done.stderr), (0, ""), "systemd-analyze verify")
        t.note("systemd-analyze has verified the unit")

    def work():
        net = lan(t)
        nodes = [net.plug(service, f"mq{number}") for number in (1, 2, 3)]
        for each in nodes:
            each.unit, each.manager = unit + addition, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
            each.manager.bind(os.path.join(t.directory, each.name))
            each.manager.settimeout(30)
        net.names.publish({f"{each.name}.test": [each.host] for each in nodes})
        net.names.start(*(f"--srv-host=_posthorn._tcp.example.org,{each.name}.test,25672" for each in nodes))
        told = nodes[0].spawn().notified("STATUS=waiting for the cluster")
        require("EXTEND_TIMEOUT_USEC=" in told and "READY" not in told, told)
        net.start()
        for each in nodes:
            each.notified("READY=1")
        send(nodes[0], b"handed over")
        wait_replicated(nodes)
        code, took = nodes[0].terminate()
        nodes[0].notified("STOPPING=1")
        equal((code, received(nodes[1])), (0, [b"handed over"]))
        t.note(f"the leader stopped in {took:.2f} s")
    apart(t, work)
