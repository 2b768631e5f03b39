"""`posthorn cluster join`, `leave` and `start-local`, the settings of a cluster, and whom its port turns away."""
import json
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import urllib.error
import urllib.request

import amqp_raw
from cluster_harness import cluster, write_secret
from flow import declare
from harness import closes, equal, free_port, poll, require
from tls import issue
from transport import authority


def says(done, code, *parts):
    text = done.stdout + done.stderr
    require(done.returncode == code and all(part in text for part in parts), f"expected {code} and {parts}: {done.returncode} {text}")
    return done.stdout


def logs(node, words):
    poll(f"{node} logs {words!r}", lambda: words in node.log(), 30)


def names(node, path, **how):
    answer = node.api("GET", path, **how)
    return sorted(each["name"] for each in (answer["nodes"] if path == "cluster" else answer))


def add_administrator(node, name):
    node.api("PUT", f"users/{name}", {"password": "word", "tags": "administrator"}, 201)
    node.api("PUT", f"permissions/%2F/{name}", {"configure": ".*", "write": ".*", "read": ".*"}, 201)
    return {"user": f"{name}:word"}


def founder(group, name=None):
    """Starts a node that has the group's secret, and founds a cluster of its own."""
    node = group.add(name)
    node.listed = []
    node.start()
    return node


def close_of(connection):
    try:
        while True:
            connection.wait(0, "connection.unblocked", timeout=30)
    except amqp_raw.closed as close:
        return close


def test_a_node_joins_and_has_the_users_and_queues_of_the_cluster(t):
    group = cluster(t, 2)
    declare("orders", group[0])
    boss = add_administrator(group[0], "boss")
    group[0].api("DELETE", "users/guest", status=204, **boss)
    new = founder(group)
    former = os.path.join(new.data_dir, "former-store-1")
    says(new.posthorn("cluster", "join", group[1].address), 0, "has joined", former)
    require(f'POST /api/cluster/join: 202 {{"node":"{group[1].address}"}}' in new.log(), "the audit log has the order")
    says(new.posthorn("verify", former), 0)
    for _ in range(2):
        equal([names(new, path, **boss) for path in ("cluster", "users", "queues")], [["mq1", "mq2", "mq3"], ["boss"], ["orders"]])
        new.restart()


def test_join_refuses_before_it_changes_anything(t):
    group, foreign = cluster(t, 2), cluster(t, 1, label="foreign")
    new = founder(group)
    for address, words in ((foreign[0].address, "a different secret"), (f"127.0.0.1:{free_port()}", "no node listens"),
                           (f"127.0.0.1:{group[0].port}", "--cluster"), (f"127.0.0.1:{group[0].http_port}", "--cluster"),
                           ("rabbit@mq1", "HOST:PORT"), (new.address, "this node itself")):
        says(new.posthorn("cluster", "join", address), 1, words)
    new.api("POST", "cluster/join", {"node": 5}, 400)
    says(group[0].posthorn("cluster", "join", new.address), 1, "in a cluster with other nodes")
    declare("mine", new)
    says(new.posthorn("cluster", "join", group[0].address), 1, "the queue 'mine'")
    equal((new.log().count("the node is ready"), names(group[0], "cluster")), (1, ["mq1", "mq2"]))
    alone = group.add()
    alone.is_clustered = False
    alone.start()
    says(alone.posthorn("cluster", "join", group[0].address), 1, "--cluster HOST:PORT")
    says(alone.posthorn("cluster", "leave"), 1, "no cluster to leave")


def test_a_node_that_the_cluster_refuses_gets_its_store_back(t):
    group = cluster(t, 2, down_after=2)
    twin = founder(group, "mq2")
    add_administrator(twin, "own")
    says(twin.posthorn("cluster", "join", group[1].address), 1, "--node-name")
    says(twin.posthorn("cluster", "join", group[0].address), 1, "could not join")
    equal((names(twin, "users"), names(twin, "cluster")), (["guest", "own"], ["mq2"]))
    group.wait_formed(group[:2])


def test_a_join_without_a_majority_waits_and_can_be_taken_back(t):
    group = cluster(t, 3)
    new = founder(group)
    says(new.posthorn("cluster", "leave"), 0)
    add_administrator(new, "own")
    group[1].kill()
    group[2].kill()
    says(new.posthorn("cluster", "join", group[0].address, "--wait", "1"), 69, "not ready after 1 s")
    logs(new, "the link to 'mq1'")
    new.is_clustered = False
    new.restart()
    equal(names(new, "users"), ["guest", "own"])


def test_a_leader_leaves_keeps_its_users_stays_out_and_can_come_back(t):
    group = cluster(t, 3, one_replica=".*")
    node = group.leader()
    others = [each for each in group if each is not node]
    declare("kept", others[0], node)
    declare("lost", node)
    says(node.posthorn("cluster", "leave"), 1, "the queue 'lost'", "--force")
    boss, login = add_administrator(node, "boss"), ("--user", "boss", "--password", "word")
    node.api("DELETE", "users/guest", status=204, **boss)
    client = node.connect(user="boss", password="word")
    told = json.loads(says(node.posthorn(*login, "--json", "cluster", "leave", "--force"), 0))
    equal(close_of(client).code, 320)
    says(node.posthorn("verify", told["former_store"]), 0)
    poll("the others go on without it", lambda: names(others[0], "queues", **boss) == ["kept"])
    for _ in range(2):
        equal([names(node, path, **boss) for path in ("cluster", "users", "queues")], [[node.name], ["boss"], []])
        equal(names(others[0], "cluster", **boss), [each.name for each in others])
        node.restart()
    says(node.posthorn(*login, "cluster", "join", others[1].address), 0, "former-store-2")
    equal(names(node, "queues", **boss), ["kept"])


def test_a_node_that_hears_it_was_forgotten_keeps_its_users_and_serves_nobody(t):
    mq1, _, cut_off, stopped = group = cluster(t, 4, down_after=1, relayed=True)
    add_administrator(mq1, "boss")
    client = cut_off.connect()
    for node, silence, back in ((stopped, stopped.terminate, stopped.spawn),
                                (cut_off, lambda: group.relays.isolate(cut_off), group.relays.mend)):
        silence()
        mq1.wait_down(node)
        says(mq1.posthorn("cluster", "forget", node.name), 0)
        back()
        logs(node, "was removed from its cluster and serves no clients")
        node.wait_ready()
        node.api("GET", "health/checks/ready-to-serve-clients", status=503)
        equal((node.api("GET", "cluster")["clustered"], names(node, "users")), (False, ["boss", "guest"]))
    equal((close_of(client).code, names(mq1, "cluster")), (320, ["mq1", "mq2"]))


def test_a_change_of_the_store_is_completed_wherever_a_crash_cut_it_off(t):
    node = cluster(t, 1)[0]
    add_administrator(node, "boss")
    declare("old", node)
    says(node.posthorn("cluster", "leave", "--force"), 0)
    node.terminate()
    data = pathlib.Path(node.data_dir)
    former, following = data / "former-store-1", data / "next-store"
    old, content = sorted(os.listdir(former)), (former / "data.mdb").read_bytes()
    renames = [*((data / name, following / "former" / name) for name in old), (following / "former", former),
               *((following / name, data / name) for name in ("data.mdb", "lock.mdb", "recent.log", "cluster-choice"))]
    for done in range(len(renames) + 1):
        following.mkdir()
        for source, target in reversed(renames[done:]):
            target.rename(source)
        node.start()
        equal((names(node, "users"), names(node, "queues"), sorted(os.listdir(former))), (["boss", "guest"], [], old), f"after {done}")
        require((former / "data.mdb").read_bytes() == content, "the former store is as it was")
        node.terminate()


def test_a_node_with_a_wrong_secret_waits_says_why_and_ends_on_a_signal(t):
    group = cluster(t, 1)
    wrong = group.add()
    wrong.secret_file = write_secret(os.path.join(t.directory, "other"))
    wrong.spawn()
    for node in group:
        logs(node, "a different secret")
    status, text = wrong.http_get("/healthz")
    require(status == 503 and "is waiting for its cluster" in text, text)
    equal(wrong.terminate()[0], 0)
    secret = pathlib.Path(group.secret_file).read_text(encoding="ascii").strip()
    pathlib.Path(wrong.secret_file).write_text(f"\ufeff{secret} \r\n\r\n", encoding="utf-8")
    group.start()
    equal(group[0].log().count("a different secret"), 1)
    require(all(secret not in node.log() for node in group), "no log has the secret")


def test_another_cluster_and_a_copied_directory_are_turned_away(t):
    mq1, mq2 = group = cluster(t, 2)
    copy = group.add("mq2")
    mq2.freeze()
    shutil.copytree(mq2.data_dir, copy.data_dir)
    mq2.thaw()
    copy.spawn()
    for node in (mq2, copy):
        logs(node, "copies of one data directory")
    equal([each["incarnation"] for each in group.wait_formed([mq1, mq2])["nodes"]], [1, 1])
    copy.kill()
    mq2.wipe()
    mq2.listed = []
    mq2.start()
    for node in (mq1, mq2):
        logs(node, "belongs to another cluster")


def test_a_member_with_definitions_for_each_start_comes_up_without_a_majority(t):
    file = pathlib.Path(t.directory, "definitions.json")
    file.write_text('{"vhosts": [{"name": "shop"}]}', encoding="ascii")
    group = cluster(t, 3, options=["--definitions", str(file), "--definitions-at", "each_start"])
    group.stop()
    file.write_text('{"vhosts": [{"name": "new"}]}', encoding="ascii")
    group[0].spawn().wait_ready()
    logs(group[0], "access.definitions is skipped")
    equal(names(group[0], "vhosts"), ["/", "shop"])


def test_recovering_from_a_directory_names_its_former_store(t):
    group = cluster(t, 1)
    new = founder(group)
    says(new.posthorn("cluster", "join", group[0].address), 0)
    says(new.posthorn("cluster", "leave"), 0)
    new.terminate()
    former = os.path.join(new.data_dir, "former-store-2")
    says(group[0].posthorn("cluster", "recover", "--from-dir", new.data_dir), 0, f"use --from-dir {former}")


def test_a_thawed_node_rejects_a_password_that_was_changed_meanwhile(t):
    mq1, _, mq3 = cluster(t, options=["--password-hash", "sha256"])
    mq1.api("PUT", "users/app", {"password": "old", "tags": ""}, 201)
    mq1.api("PUT", "permissions/%2F/app", {"configure": ".*", "write": ".*", "read": ".*"}, 201)
    mq3.connect(user="app", password="old").close()
    mq3.freeze()
    mq1.wait_down(mq3)
    mq1.api("PUT", "users/app", {"password": "new", "tags": ""}, 204)
    mq3.thaw()
    with closes(403, "ACCESS_REFUSED…", "connection"):
        mq3.connect(user="app", password="old")
    mq3.connect(user="app", password="new").close()


def test_nodes_know_each_other_by_certificates(t):
    ours, theirs = (authority(os.path.join(t.directory, name), name) for name in ("ours", "theirs"))
    group = cluster(t, 2, start=False)

    def certified(node, signer, trusted):
        certificate, key = issue(signer, node.name)
        node.secret_file, node.listed = None, [each.address for each in group[:2]]
        node.options += ["--cluster-certificate", certificate, "--cluster-key", key, "--cluster-ca", trusted.certificate]
        return node

    mq1, mq2 = (certified(node, ours, ours) for node in group)
    group.start()
    declare("orders", mq1, mq2)
    untrusted, distrusted = "its certificate is not trusted", "it does not trust this node's certificate"
    for node, its_words, our_words in ((certified(group.add(), theirs, ours), distrusted, untrusted),
                                       (certified(group.add(), ours, theirs), untrusted, distrusted),
                                       (group.add(), "give all nodes the same kind", "give all nodes the same kind")):
        logs(node.spawn(), its_words)
        logs(mq1, our_words)
        node.kill()
    without = subprocess.run(["openssl", "s_client", "-quiet", "-connect", mq1.address, "-alpn", "posthorn-certificate"],
                             input="", capture_output=True, text=True, timeout=30, check=False)
    equal(says(without, 1, "certificate required"), "")
    equal(names(mq1, "cluster"), ["mq1", "mq2"])


def test_clients_and_garbage_on_the_port_of_the_cluster_are_told_and_do_no_harm(t):
    mq1, mq2 = group = cluster(t, 2)
    try:
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{mq1.address}/", timeout=10).close()
        raise AssertionError("a browser was served")
    except urllib.error.HTTPError as answer:
        require(answer.code == 400 and b"--http" in answer.read(), answer)
    client = amqp_raw.connection(mq1.cluster_port)
    client.send_raw(amqp_raw.PROTOCOL_HEADER)
    require("--amqp" in close_of(client).text, "an AMQP client hears which port to use")
    without = subprocess.run(["openssl", "s_client", "-quiet", "-connect", mq1.address, "-alpn", "posthorn-secret"],
                             input="", capture_output=True, text=True, timeout=30, check=False)
    equal(says(without, 1, "handshake failure"), "")
    for _ in range(300):
        with socket.create_connection(("127.0.0.1", mq1.cluster_port)) as stranger:
            start = t.random.choice([b"", b"\x16\x03\x01", b"\x16\x03\x01\x00\x40\x01"])
            stranger.sendall(start + t.random.randbytes(t.random.randrange(999)))
    logs(mq1, "an unknown protocol")
    declare("orders", mq1, mq2)
    group.wait_formed()
    require(mq1.log().count("is refused") < 20 and "is down" not in mq1.log(), mq1.log())


def test_wrong_settings_of_a_cluster_say_what_to_do(t):
    group = cluster(t, 1)
    node = group.add()
    node.is_clustered = False

    def run(*options):
        return subprocess.run([*node.command(), *options], capture_output=True, text=True, timeout=30, check=False)

    listen, secret = ("--cluster", node.listen), ("--cluster-secret-file", group.secret_file)
    file = pathlib.Path(t.directory, "file")
    file.write_text("\r\n", encoding="ascii")
    file.chmod(0o600)
    says(run(*listen), 78, "--cluster-secret-file")
    says(run(*listen, "--cluster-secret-file", file), 78, "is empty")
    says(run(*listen, "--cluster-secret-file", f"{file}.missing"), 78, "No such file", "openssl rand")
    says(run(*listen, *secret, "--cluster-ca", file), 78, "not both")
    says(run(*listen, "--cluster-ca", file), 78, "all three")
    says(run(*listen, *secret, "--cluster-nodes", "mq1,mq2"), 78, "list of HOST:PORT")
    says(run(*secret, "--cluster-nodes", node.listen), 78, "needs cluster.listen")
    says(run("--cluster-down-after", "5", "--cluster-keeps-queues", "maybe"), 78, "with a unit", "true or false")
    says(run("--cluster", group[0].listen, *secret), 69, "choose another with --cluster")
    says(run(*listen, *secret, "--cluster-nodes", group[0].address, "--amqp", f"127.0.0.1:{group[0].port}"), 69, "in use")
    says(run(), 69, "belongs to a cluster")
    file.write_text('[cluster]\nlisten = "*:1"\nnodes = ["a:1", "[::1]:2", "a:1"]\nkeeps_queues = false\n', encoding="ascii")
    for _ in range(2):
        file.write_text(says(run("--config", file, "--print-config"), 0, '"a:1, [::1]:2"', "keeps_queues = false"), encoding="utf-8")


class local_cluster:
    """`posthorn cluster start-local` in a process group of its own, as a terminal has it."""

    def __init__(self, t, count, port):
        self.command = [t.suite.posthorn, "cluster", "start-local", "--data-dir", os.path.join(t.directory, "local"), "--port", str(port)]
        self.screen = pathlib.Path(t.directory, "screen")
        with self.screen.open("wb") as out:
            self.process = subprocess.Popen([*self.command, str(count)], stdout=out, stderr=out, start_new_session=True)
        t.on_exit(self.process.kill)
        rows = re.findall(r"^mq\d +amqp://127.0.0.1:(\d+) +\S+ +(\d+)", self.shows("cluster status"), re.M)
        self.ports, self.processes = ([int(row[column]) for row in rows] for column in (0, 1))
        equal(len(rows), count)

    def shows(self, words):
        poll(f"start-local shows {words!r}", lambda: self.process.poll() is not None or words in self.screen.read_text("utf-8"), 30)
        text = self.screen.read_text("utf-8")
        require(words in text, text)
        return text

    def once_more(self, count):
        return subprocess.run([*self.command, str(count)], capture_output=True, text=True, timeout=30, check=False)


def is_closed(port):
    with socket.socket() as trial:
        return trial.connect_ex(("127.0.0.1", port)) != 0


def test_start_local_runs_a_cluster_until_ctrl_c_and_again_on_its_data(t):
    # All three ranges of ports then lie where ports.py and the manual take none.
    first = local_cluster(t, 3, t.random.randrange(5800, 6000))
    with amqp_raw.connection(first.ports[0]).open() as client:
        channel = client.channel()
        channel.queue("orders", durable=True)
        channel.call("confirm.select")
        channel.publish("", "orders", b"kept", delivery_mode=2)
        channel.confirm()
    says(first.once_more(3), 1, "in use")
    os.kill(first.processes[2], signal.SIGKILL)
    first.shows("mq3 | has exited")
    os.killpg(first.process.pid, signal.SIGINT)
    equal(first.process.wait(30), 0)
    equal(len(re.findall(r"^mq[12] \| .* the node has stopped", first.shows("Its data stays"), re.M)), 2)
    says(first.once_more(2), 1, "a cluster of 3 nodes")

    with socket.create_server(("127.0.0.1", first.ports[1])):
        second = local_cluster(t, 4, first.ports[0])
    second.shows("ports are in use")
    with amqp_raw.connection(second.ports[3]).open() as client:
        equal(client.channel().get("orders").body, b"kept")
    second.process.kill()
    poll("no node outlives the command", lambda: all(is_closed(port + 20000) for port in second.ports))
