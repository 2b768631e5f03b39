"""RabbitMQ's verbs for clusters, typed as its manual and its users' scripts have them."""
import json
import os
import pathlib
import signal
import subprocess

from cluster_commands import add_administrator, close_of, founder, logs, names, says
from cluster_groups import NAMES, replicated_on, shown
from cluster_harness import cluster
from cluster_management import fill, formed
from flow import declare
from harness import equal, free_port, poll
from machines import apart, machine

CLASSIC = "rabbitmqctl stop_app; rabbitmqctl reset; rabbitmqctl join_cluster rabbit@node1; rabbitmqctl start_app"


def shell(t, script, **variables):
    """Runs a script with the links that have the tools' names on its PATH. It ends at the first command that fails."""
    path = os.path.join(t.suite.prefix, "lib/posthorn/rabbitmq")
    return subprocess.run(["/bin/sh", "-ec", script], capture_output=True, text=True, timeout=150, check=False,
                          env={"PATH": path, **variables})


def typed(t, node, script, code=0, *parts, **variables):  # pylint: disable=keyword-arg-before-vararg
    return says(shell(t, script, POSTHORN_URL=f"http://127.0.0.1:{node.http_port}", **variables), code, *parts)


def takes_clients(node):
    try:
        node.connect().close()
    except ConnectionRefusedError:
        return False
    return True


def former_stores(node):
    return sorted(each for each in os.listdir(node.data_dir) if each.startswith("former-store"))


class named_hosts(cluster):
    """The machines node1 to node3. Each has a node with the default name and ports, which knows of no other."""

    member_type = machine

    def __init__(self, t):
        super().__init__(t, 0, start=False, down_after=2)
        for number in (1, 2, 3):
            node = self.add()
            node.plug_in(number)
            node.listed, node.name, node.http_port = [], None, 15672
            node.address = node.listen = "*:25672"
            node.command_prefix = ["unshare", "--uts", "sh", "-c", f'hostname node{number} && exec "$@"', "sh"]
        hosts = pathlib.Path(self.directory, "hosts")
        hosts.write_text("127.0.0.1 localhost\n" + "".join(f"192.0.2.{n} node{n}\n" for n in (1, 2, 3)), encoding="ascii")
        self[0].run("mount", "--bind", str(hosts), "/etc/hosts")
        for node in self:
            node.spawn()
        for node in self:
            node.wait_ready()


def test_the_classic_scripts_pass_verbatim_on_three_machines(t):
    def work():
        node1, node2, node3 = named_hosts(t)
        everybody = [f"posthorn@node{n}" for n in (1, 2, 3)]

        def on(node, script, *parts):
            return says(node.call(shell, t, script), 0, *parts)

        def running(node):
            return sorted(json.loads(on(node, "rabbitmqctl cluster_status --formatter json"))["running_nodes"])

        on(node1, "rabbitmqctl stop_app; rabbitmqctl reset; rabbitmqctl start_app")
        on(node1, "rabbitmqadmin declare queue name=orders durable=true; rabbitmqadmin publish routing_key=orders payload=first")
        on(node2, "rabbitmqadmin declare queue name=old durable=true")
        on(node2, CLASSIC, "only the former store has the queue 'old'", "has joined")
        on(node3, "rabbitmqctl stop_app; rabbitmqctl join_cluster --ram rabbit@node1; rabbitmqctl start_app", "warning: --ram", "has joined")
        on(node1, "rabbitmqctl await_online_nodes 3; rabbitmqctl cluster_status", "3 of 3 running", *everybody)
        equal((running(node3), names(node2, "queues")), (everybody, ["orders"]))
        on(node3, "rabbitmqadmin get queue=orders", "first")
        on(node2, "rabbitmqctl join_cluster --disc rabbit@node1", "already")
        poll("all vote", lambda: all(each["votes"] for each in node1.api("GET", "cluster")["nodes"]), 30)
        on(node3, "rabbitmqctl -n rabbit@node3 stop_app")
        on(node2, "rabbitmqctl forget_cluster_node rabbit@node3", "posthorn@node3 is forgotten")
        equal(names(node1, "cluster"), everybody[:2])
        on(node3, CLASSIC, "has joined")
        on(node2, CLASSIC, "has joined")
        on(node1, "rabbitmqctl await_online_nodes 3")
        equal((names(node1, "cluster"), running(node2)), (everybody, everybody))
    apart(t, work)


def test_a_stopped_node_serves_nobody_and_starts_with_all_that_it_had(t):
    node = cluster(t, 1)[0]
    declare("orders", node)
    fill(node.connect().channel(), "orders", 5)
    node.api("PUT", "users/watcher", {"password": "word", "tags": "monitoring"}, 201)
    typed(t, node, "rabbitmqctl start_app", 0, "mq1 runs")
    typed(t, node, "rabbitmqctl reset", 64, "stop_app first")
    typed(t, node, "rabbitmqctl force_reset", 64, "stop_app first")
    typed(t, node, "rabbitmqctl -n rabbit@mq2 stop_app", 70, "is 'mq1', not 'rabbit@mq2'", "--url")
    client = node.connect()
    typed(t, node, "rabbitmqctl -n mq1 stop_app; rabbitmqctl stop_app", 0, "mq1 is stopped")
    equal((close_of(client).code, takes_clients(node), node.http_get("/healthz")[0]), (320, False, 503))
    typed(t, node, "rabbitmqctl list_queues", 64, "start_app starts it")
    typed(t, node, "rabbitmq-diagnostics check_running", 69, "is stopped")
    typed(t, node, "rabbitmqctl --node=hare@mq1 reset", 70, ", not 'hare@mq1'")
    for path in ("app/start", "app/reset", "app/reset?force=true", "cluster/join"):
        for user in ("guest:wrong", "nobody:word", "watcher:word"):
            node.api("POST", path, status=401, user=user)
    node.api("POST", "app/reset", {"force": True}, 400)
    node.api("POST", "cluster/join", {"node": 5}, 400)
    equal((node.http_get("/api/app")[0], node.api("GET", "app", user="watcher:word")), (401, {"name": "mq1", "running": False}))
    logs(node, "order of user 'watcher' from 127.0.0.1: POST /api/app/reset: 401")
    says(node.posthorn("verify", node.data_dir), 0)
    node.process.send_signal(signal.SIGHUP)
    logs(node, "start_app reloads the settings")
    says(node.posthorn("start_app"), 0, "mq1 runs")
    equal((node.connect().channel().count("orders")[0], former_stores(node)), (5, []))
    says(node.posthorn("-q", "stop_app"), 0)
    equal(node.terminate()[0], 0)
    node.start()
    equal(node.connect().channel().count("orders")[0], 5)


def test_start_app_refuses_settings_that_would_end_the_program(t):
    file = pathlib.Path(t.directory, "posthorn.toml")
    file.write_text("", encoding="ascii")
    node = cluster(t, 1, options=["--config", str(file)])[0]
    typed(t, node, "rabbitmqctl stop_app")
    file.write_text("[amqp]\nhartbeat = 5\n", encoding="ascii")
    typed(t, node, "rabbitmqctl start_app", 70, "hartbeat")
    file.write_text("", encoding="ascii")
    typed(t, node, "rabbitmqctl start_app")


def test_reset_takes_a_member_out_and_its_replicated_queues_go_on(t):
    mq1, mq2, mq3 = formed(t, one_replica=".*")
    replicated_on(mq3, "tasks")
    fill(mq1.connect().channel(), "tasks", 20)
    declare("single", mq3)
    boss = {"POSTHORN_USER": "boss", "POSTHORN_PASSWORD": "word"}
    add_administrator(mq3, "boss")
    typed(t, mq3, "rabbitmqctl stop_app")
    mq1.wait_down(mq3)
    equal(mq1.connect().channel().count("tasks")[0], 20)
    typed(t, mq3, f"rabbitmqctl join_cluster {mq1.address}; rabbitmqctl start_app", 0, "already a member of that cluster")
    mq1.wait_up(mq3)
    typed(t, mq3, "rabbitmqctl stop_app; rabbitmqctl reset; rabbitmqctl reset", 0, "the queue 'single'", "former-store-1", **boss)
    equal((names(mq1, "cluster"), takes_clients(mq3), former_stores(mq3)), (["mq1", "mq2"], False, ["former-store-1"]))
    poll("only the replicated queue is left", lambda: names(mq2, "queues") == ["tasks"])
    equal(mq2.connect().channel().count("tasks")[0], 20)
    says(mq3.posthorn("verify", os.path.join(mq3.data_dir, "former-store-1")), 0)
    typed(t, mq3, f"rabbitmqctl join_cluster {mq2.address}", 0, "at start_app", **boss)
    mq3.listed = []
    mq3.restart()
    poll("tasks has three replicas again", lambda: shown(mq1, "tasks")["online"] == NAMES, 30)
    equal((mq3.connect().channel().count("tasks")[0], former_stores(mq3)), (20, ["former-store-1"]))


def test_one_of_two_hands_its_replicas_over_and_without_the_other_needs_force_reset(t):
    group = cluster(t, 0, start=False)
    mq1, mq2 = founder(group), founder(group)
    typed(t, mq2, f"rabbitmqctl join_cluster {mq1.address}", 0, "has joined")
    group.wait_formed()
    declare("tasks", mq2, **{"x-queue-type": "quorum"})
    fill(mq2.connect().channel(), "tasks", 20)
    typed(t, mq2, "rabbitmqctl stop_app; rabbitmqctl reset", 0, "former-store-2")
    equal((names(mq1, "cluster"), mq1.connect().channel().count("tasks")[0]), (["mq1"], 20))
    typed(t, mq2, f"rabbitmqctl join_cluster {mq1.address}; rabbitmqctl start_app", 0, "has joined")
    group.wait_formed()
    add_administrator(mq2, "boss")
    typed(t, mq2, "rabbitmqctl stop_app")
    mq1.kill()
    typed(t, mq2, "rabbitmqctl reset", 70, "keeps its store", "force_reset")
    equal(former_stores(mq2), ["former-store-1", "former-store-2"])
    typed(t, mq2, "rabbitmqctl force_reset; rabbitmqctl start_app", 0, "forget_cluster_node mq2", "former-store-3")
    equal((names(mq2, "cluster"), names(mq2, "users")), (["mq2"], ["guest"]))


def test_join_cluster_says_what_to_do(t):
    group, foreign = cluster(t, 2), cluster(t, 1, label="foreign")
    twin, alone = founder(group, "mq2"), group.add()
    alone.is_clustered = False
    alone.start()
    typed(t, alone, f"rabbitmqctl stop_app; rabbitmqctl join_cluster {group[0].address}", 70, "--cluster HOST:PORT", "--cluster-secret-file")
    declare("mine", twin)
    typed(t, twin, "rabbitmqctl stop_app")
    for node, words in ((f"rabbit@127.0.0.1:{free_port()}", "with this port in --cluster"), (foreign[0].address, "a different secret"),
                        ("rabbit@", "HOST:PORT"), (group[1].address, "--node-name"), (group[0].address, "run reset first")):
        typed(t, twin, f"rabbitmqctl join_cluster {node}", 70, words)
    typed(t, twin, "rabbitmqctl join_cluster", 64, "NODE")
    typed(t, twin, "rabbitmqctl join_cluster --ram --disc rabbit@127.0.0.1", 64, "--ram")
    equal(former_stores(twin), [])
    # Only the cluster knows that the name is taken. The store that was reset stays aside.
    typed(t, twin, f"rabbitmqctl reset; rabbitmqctl join_cluster {group[0].address}; rabbitmqctl start_app", 70, "could not join")
    equal((names(twin, "queues"), names(twin, "cluster")), ([], ["mq2"]))
    typed(t, group[1], f"rabbitmqctl stop_app; rabbitmqctl join_cluster {twin.address}", 70, "--node-name")
    typed(t, group[1], "rabbitmqctl start_app")
    typed(t, group[0], f"rabbitmqctl stop_app; rabbitmqctl join_cluster {twin.address}", 70, "in another cluster: run reset")


def test_a_lead_is_transferred_and_nodes_are_awaited(t):
    mq1, _, mq3 = formed(t)
    replicated_on(mq1, "tasks")
    typed(t, mq1, "rabbitmq-queues transfer_leadership -p / tasks rabbit@mq2", 0, "mq2 leads tasks")
    poll("mq2 leads", lambda: shown(mq3, "tasks")["leader"] == "mq2")
    typed(t, mq3, "rabbitmq-queues quorum_status tasks", 0, "leader", *NAMES)
    typed(t, mq1, "rabbitmq-queues transfer_leadership tasks rabbit@mq4", 70, "name one of 'mq1', 'mq2', 'mq3'")
    typed(t, mq1, "rabbitmq-queues transfer_leadership none mq2", 65, "no queue 'none'")
    typed(t, mq1, "rabbitmqctl forget_cluster_node rabbit@mq3", 70, "is running: stop it first")
    typed(t, mq1, "rabbitmq-upgrade await_online_quorum_plus_one; rabbitmq-queues check_if_node_is_quorum_critical", 0,
          "mq1 can be stopped safely")
    typed(t, mq3, "rabbitmqctl stop_app")
    mq1.wait_down(mq3)
    typed(t, mq1, "rabbitmq-queues check_if_node_is_quorum_critical", 69, "no majority without this node")
    typed(t, mq1, "rabbitmq-upgrade await_online_quorum_plus_one -t 1", 69, "after 1 s", "no majority without this node")
    typed(t, mq1, "rabbitmqctl --timeout 1 await_online_nodes 3", 69, "2 nodes are running, expected 3")
    mq3.api("POST", "app/start", status=202)
    typed(t, mq1, "rabbitmqctl await_online_nodes 3", 0, "3 nodes are running")


def test_replicas_grow_shrink_and_are_spread(t):
    group = formed(t)
    mq1 = group[0]
    replicated_on(mq1, "tasks")
    fill(mq1.connect().channel(), "tasks", 20)
    mq4 = group.add()
    group.start()

    def members():
        return sorted(each["Node Name"] for each in mq1.api("GET", "queues/quorum/%2F/tasks/status"))

    typed(t, mq1, "rabbitmq-queues grow rabbit@mq4 even; rabbitmq-queues grow mq4 all --queue-pattern '^other'", 0, "replicas of 0 of")
    equal(members(), NAMES)
    typed(t, mq1, "rabbitmq-queues grow rabbit@mq4 all --vhost-pattern / --queue-pattern ^ta", 0, "mq4 has replicas of 1 of")
    equal(members(), [*NAMES, "mq4"])
    typed(t, mq4, "rabbitmq-queues shrink rabbit@mq1 --errors-only", 0, "mq1 has replicas of 0 of")
    equal(members(), ["mq2", "mq3", "mq4"])
    typed(t, mq4, "rabbitmq-queues add_member -p / tasks rabbit@mq1; rabbitmq-queues delete_member --vhost / tasks rabbit@mq2")
    equal((members(), mq4.connect().channel().count("tasks")[0]), (["mq1", "mq3", "mq4"], 20))
    typed(t, mq1, "rabbitmq-queues grow mq2 odd", 64, "all")
    typed(t, mq1, "rabbitmq-queues delete_member '' mq3", 64, "the name is empty")
    typed(t, mq1, "rabbitmq-queues add_member none mq2", 65, "no queue 'none'")
    typed(t, mq1, "rabbitmq-queues grow mq2 all --queue-pattern '('", 70, "queue_pattern is invalid")
    typed(t, mq1, "rabbitmq-queues rebalance all; rabbitmq-queues rebalance quorum --queue-pattern ^w", 0, "mq4 leads", "patterns are ignored")


def test_drain_closes_the_clients_and_moves_the_leads_until_revive(t):
    mq1, mq2, _ = formed(t)
    replicated_on(mq1, "tasks")

    def maintenance():
        return json.loads(typed(t, mq2, "rabbitmqctl cluster_status --formatter json"))["maintenance_status"]

    client = mq1.connect()
    typed(t, mq1, "rabbitmq-upgrade drain", 0, "mq1 is drained")
    equal((close_of(client).code, mq1.http_get("/api/health/checks/is-in-service")[0]), (320, 503))
    poll("another node leads", lambda: shown(mq2, "tasks")["leader"] in ("mq2", "mq3"))
    equal(maintenance(), {"mq1": "under maintenance", "mq2": "not under maintenance", "mq3": "not under maintenance"})
    typed(t, mq2, "rabbitmq-upgrade -n rabbit@mq9 revive", 70, "no member is named")
    typed(t, mq2, "rabbitmq-upgrade -n rabbit@mq1 revive", 0, "mq1 is in service")
    equal((maintenance()["mq1"], mq1.connect().channel().count("tasks")[0]), ("not under maintenance", 0))


def test_orders_that_end_the_management_port_are_answered_first(t):
    """The answer and the end of the port come from different threads, which are held up at random here."""
    node = cluster(t, 1, start=False)[0]
    node.environment["LD_PRELOAD"] = t.suite.jitter()
    node.start()
    for _ in range(t.rounds(30)):
        typed(t, node, "rabbitmqctl stop_app; rabbitmqctl start_app", 0, "mq1 runs")
