"""An operator drains nodes, spreads leads and replicas, and chooses replicas by hand. cluster_scaling.py does so under load."""
import collections
import json
import time

from amqp_raw import closed
from behaviours_stage import confirming
from cluster_harness import cluster, member
from cluster_management import declare_on, fill, metric
from cluster_turns import audit, ledger_nodes, runner_of
from harness import equal, poll, require
from replicas import QUORUM, WITHIN, declare, leader_of, wait_whole
from turn_ledger import load

READY, IN_SERVICE = "/api/health/checks/ready-to-serve-clients", "/api/health/checks/is-in-service"
SOON = ["--cluster-spread-after", "500ms"]


def formed(t, count=3, options=(), **arguments):
    return cluster(t, count, options=["--password-hash", "sha256", *options], **arguments)


def command(node, *words):
    done = member.posthorn(node, "cluster", *words, timeout=2 * WITHIN)
    equal(done.returncode, 0, f"cluster {' '.join(words)} at {node}: {done.stdout}{done.stderr}")
    return done.stdout + done.stderr


def groups_at(node):
    return [each for each in node.api("GET", "cluster")["groups"] if each["queues"]]


def leads_at(node):
    return collections.Counter(each["leader"] for each in groups_at(node))


def holders(group):
    """Names the nodes of a group's replicas; one that has no vote yet stands in brackets."""
    return [each["node"] if each["votes"] else f"({each['node']})" for each in group["replicas"]]


def wait_for(what, look, expected):
    try:
        poll(what, lambda: look() == expected, WITHIN, 0.05)
    except AssertionError as error:
        raise AssertionError(f"{error}: {look()}, and not {expected}") from None


def wait_spread(node):
    poll("the spreading is over", lambda: not node.api("GET", "cluster")["spreading"], WITHIN, 0.1)


def refusal_of_client(node):
    try:
        node.connect().close()
    except closed as refusal:
        return str(refusal)
    return ""


def test_a_drained_node_leads_nothing_and_gets_nothing_new(t):
    group = formed(t, one_replica=".*")
    drained = group.leader()
    other, third = (each for each in group if each is not drained)
    declare(group, "tasks", drained)
    channel = drained.connect().channel()
    require("is drained" in command(other, "drain", drained.name), "the command says what it has done")
    equal(drained.api("GET", f"cluster/nodes/{drained}/drain"),
          {"node": drained.name, "being_drained": True, "leads": 0, "leads_without_heir": 0})
    equal([(node.http_get(READY)[0], node.http_get(IN_SERVICE)[0], node.healthy()) for node in (drained, other)],
          [(503, 503, True), (200, 200, True)])
    poll("the schema has another leader", lambda: other.api("GET", "cluster")["leader"] in (other.name, third.name))
    for nodes in (third.api("GET", "cluster")["nodes"], third.api("GET", "nodes")):
        equal([each["name"] for each in nodes if each["being_drained"]], [drained.name])
    require("running, being drained" in command(third, "status"), "the status shows it")
    equal(metric(third, f'posthorn_cluster_member_drained{{member="{drained}"}}'), 1)

    channel.queue("plain", durable=True)
    channel.queue("new", durable=True, arguments=QUORUM)
    for queue in ("plain", "new", "tasks"):
        fill(channel, queue, 1)
        require(other.api("GET", f"queues/%2F/{queue}")["node"] != drained.name, f"{queue} is on the drained node")
    wait_whole(group)
    require("resume" in other.api("POST", "cluster/transfer", {"queue": "tasks", "to": drained.name}, 409)["reason"], "a transfer")
    victim = leader_of(group, "tasks", other)
    survivor = third if victim is other else other
    victim.kill()
    wait_for("the node that is not drained leads all", lambda: set(leads_at(survivor)), {survivor.name})
    fill(channel, "tasks", 1)

    command(drained, "resume")
    equal(drained.http_get(READY)[0], 200)
    command(drained, "drain")
    drained.restart()
    poll("a start has ended the drain", lambda: drained.http_get(READY)[0] == 200)


def test_a_drain_says_what_it_cannot_do_and_may_send_clients_away(t):
    mq1, mq2, mq3 = formed(t, down_after=2)
    declare_on(mq1, "single", {**QUORUM, "x-quorum-initial-group-size": 1})
    channel = mq1.connect().channel()
    fill(channel, "single", 1)
    require("keeps 1 group" in command(mq1, "drain"), "the command names what stays")
    fill(channel, "single", 1)
    equal(refusal_of_client(mq1), "")
    command(mq2, "drain", "mq1", "--close-clients")
    try:
        poll("the client is closed", lambda: not channel.count("single"))
    except closed as why:
        require("320" in str(why) and "drained" in str(why), str(why))
    require("320" in refusal_of_client(mq1), "a new client is sent away, too")
    command(mq2, "resume", "mq1")
    equal(mq1.connect().channel().count("single"), (2, 0))

    require("'mq1'" in mq2.api("POST", "cluster/nodes/mq9/drain", status=404)["reason"], "the names that there are")
    mq1.api("PUT", "users/watcher", {"password": "watcher", "tags": "monitoring"}, 201)
    mq2.api("GET", "cluster/nodes/mq1/drain", user="watcher:watcher")
    for method, path in (("POST", "nodes/mq1/drain"), ("DELETE", "nodes/mq1/drain"), ("POST", "rebalance")):
        mq2.api(method, "cluster/" + path, status=401, user="watcher:watcher")

    mq2.kill()
    mq3.freeze()
    since = time.monotonic()
    poll("a node without a majority is not ready", lambda: mq1.http_get(READY)[0] == 503)
    t.note(f"not ready {time.monotonic() - since:.1f} s after the majority fell silent, with down_after = 2 s")
    require("majority" in mq1.http_get(IN_SERVICE)[1] and mq1.healthy(), "it is out of service, and alive")
    require("majority" in mq1.api("POST", "cluster/rebalance", status=503)["reason"], "nothing is spread")
    require(mq1.posthorn("cluster", "drain", "mq2").returncode != 0, "a node that is down is not drained")
    mq3.thaw()
    poll("it is ready again", lambda: mq1.http_get(READY)[0] == 200, WITHIN)


def test_a_node_alone_is_drained(t):
    node = t.node()
    channel = node.connect().channel()
    equal(json.loads(command(node, "drain", "--json"))["being_drained"], True)
    equal((node.http_get(READY)[0], member.api(node, "GET", "nodes")[0]["being_drained"]), (503, True))
    channel.queue("tasks", durable=True)
    fill(channel, "tasks", 1)
    require("nothing to rebalance" in command(node, "rebalance"), "a node alone has no groups")
    command(node, "resume")
    equal(node.http_get(READY)[0], 200)


def test_leads_return_by_themselves_but_not_from_where_an_operator_put_them(t):
    mq1, mq2, mq3 = group = formed(t, options=SOON)
    for number, node in enumerate([*group, *group]):
        declare_on(node, f"q{number}", QUORUM)
    even = {"mq1": 2, "mq2": 2, "mq3": 2}
    wait_whole(group)
    for stop, go_on in ((lambda: command(mq3, "drain"), lambda: command(mq3, "resume")), (mq3.kill, mq3.start)):
        stop()
        wait_for("two nodes share the leads", lambda: leads_at(mq1), {"mq1": 3, "mq2": 3})
        go_on()
        since = time.monotonic()
        wait_for("three nodes share the leads", lambda: leads_at(mq1), even)
    t.note(f"even again {time.monotonic() - since:.1f} s after the start, with spread_after = 0.5 s")
    wait_spread(mq1)

    for number in range(6):
        mq2.api("POST", "cluster/transfer", {"queue": f"q{number}", "to": "mq1"}, 204)
    terms = metric(mq1, "posthorn_cluster_group_terms")
    mq3.restart()
    poll("the restart is a change", lambda: mq1.api("GET", "cluster")["spreading"])
    wait_spread(mq1)
    equal((leads_at(mq1), metric(mq1, "posthorn_cluster_group_terms")), ({"mq1": 6}, terms))
    require("mq3 leads 2 of the 6 groups" in command(mq2, "rebalance"), "an operator may ask")
    equal((leads_at(mq1), metric(mq1, "posthorn_cluster_group_terms")), (even, terms + 4), "no lead moves twice")


def test_leads_are_weighed_and_stay_if_spreading_is_off(t):
    mq1, _, mq3 = group = formed(t, options=[*SOON, "--cluster-spread", "false", "--cluster-groups-per-node", "1"])
    for number in range(8):
        declare_on(mq1, f"heavy{number}", QUORUM)
    for node in group[1:]:
        declare_on(node, f"light-{node}", QUORUM)
    declare_on(mq1, "light-mq1", {**QUORUM, "x-quorum-initial-group-size": 5})
    wait_whole(group)
    command(mq3, "drain")
    command(mq3, "resume")
    equal((mq1.api("GET", "cluster")["spreading"], leads_at(mq1)["mq3"]), (False, 0))
    mq1.api("POST", "rebalance/queues", {}, 204)
    wait_spread(mq1)
    heavy = leader_of(group, "heavy0").name
    equal((leads_at(mq1)[heavy], sorted(leads_at(mq1).values())), (1, [1, 1, 2]), "eight queues have a node to themselves")

    busy = next(queue for queue in ("light-mq1", "light-mq2", "light-mq3") if leads_at(mq1)[leader_of(group, queue).name] == 2)
    channel = confirming(mq1.connect().channel())
    for _ in range(20):
        channel.publish("", busy, bytes(100 << 10))
        channel.confirm()
    poll("the traffic is weighed", lambda: command(mq1, "rebalance") and leads_at(mq1)[leader_of(group, busy).name] == 1, WITHIN)


def test_durable_actors_are_drained_only_to_a_node_that_can_run_them(t):
    mq1, mq2, mq3 = group = ledger_nodes(t, 2, brokers=1)
    group.start()
    wait_whole(group)
    busy = load(t, group)
    busy.go_on(group)
    first = runner_of(group, "first")
    second = mq2 if first is mq1 else mq1
    command(mq3, "drain", first.name)
    busy.go_on(group)
    equal(runner_of(group, "first"), second)
    require(f"{second} keeps" in command(mq3, "drain", second.name), "the node without the kinds is no heir")
    busy.go_on(group)
    command(mq3, "resume", first.name)
    poll("the node in service runs them", lambda: runner_of(group, "first") is first, WITHIN)
    audit(t, busy)
    equal(busy.book.refused, set(), "refused numbers")


def test_replicas_keep_to_zones_and_those_of_a_forgotten_node_are_made_elsewhere(t):
    group = formed(t, 0, SOON, start=False)
    mq1, _, _, mq4 = (group.add(options=["--cluster-zone", zone]) for zone in "aabc")
    for node in group:
        node.listed = mq4.listed
    group.start()
    equal([each["zone"] for each in mq1.api("GET", "cluster")["nodes"]], list("aabc"))
    channel = mq1.connect().channel()
    for queue in ("one", "two"):
        channel.queue(queue, durable=True, arguments=QUORUM)
        fill(channel, queue, 50)
    wait_for("each zone has a replica", lambda: [holders(each)[1:] for each in groups_at(mq1)], [["mq3", "mq4"]] * 2)
    require("moves to" in mq1.log(), "the groups were founded as the zones want, so the test shows nothing")
    mq4.terminate()
    mq1.wait_down(mq4)
    command(mq1, "forget", "mq4")
    wait_for("the replicas are made anew", lambda: [holders(each) for each in groups_at(mq1)], [["mq1", "mq2", "mq3"]] * 2)
    mq1.kill()
    equal([group[1].connect().channel().count(queue) for queue in ("one", "two")], [(50, 0)] * 2)


def test_replicas_are_added_and_removed_by_hand(t):
    mq1, mq2, mq3 = group = formed(t, options=["--cluster-groups-per-node", "1"], one_replica=".*")
    declare(group, "tasks", mq1)
    channel = mq2.connect().channel()
    fill(channel, "tasks", 20)
    mq4 = group.add()
    group.start()

    def change(method, path, body, *expected, queue="tasks"):
        mq3.api(method, "queues/quorum/" + path, body, 204)
        number = mq3.api("GET", f"queues/%2F/{queue}")["group"]
        wait_for(path, lambda: [holders(each) for each in groups_at(mq3) if each["id"] == number], [list(expected)])

    change("POST", "%2F/tasks/replicas/add", {"node": "mq4"}, "mq1", "mq2", "mq3", "mq4")
    change("DELETE", "%2F/tasks/replicas/delete", {"node": "mq1"}, "mq2", "mq3", "mq4")
    change("POST", "replicas/on/mq1/grow", {"vhost_pattern": ".*", "queue_pattern": ".*", "strategy": "even"}, "mq2", "mq3", "mq4")
    change("DELETE", "replicas/on/mq2/shrink", None, "mq3", "mq4")
    change("DELETE", "replicas/on/mq3/shrink", None, "mq4")
    require("mq4; chosen by hand" in command(mq1, "status"), "the status says why")
    for method, verb, body, status, words in (("DELETE", "delete", {"node": "mq4"}, 409, "only replica"), ("POST", "add", {}, 400, "'node'"),
                                              ("POST", "add", {"node": "mq9"}, 400, "'mq1'")):
        require(words in mq1.api(method, f"queues/quorum/%2F/tasks/replicas/{verb}", body, status)["reason"], words)
    for body in ({"strategy": "odd"}, {"queue_pattern": "("}, {"vhost_pattern": 1}):
        mq1.api("POST", "queues/quorum/replicas/on/mq1/grow", body, 400)
    mq1.api("POST", "queues/quorum/%2F/none/replicas/add", {"node": "mq1"}, 404)
    declare_on(mq1, "plain")
    require("one replica" in mq1.api("POST", "queues/quorum/%2F/plain/replicas/add", {"node": "mq2"}, 400)["reason"], "a classic queue")

    declare_on(mq1, "later", QUORUM)
    wait_for("a new queue has three replicas", lambda: len(mq1.api("GET", "queues/%2F/later")["members"]), 3)
    mq4.restart()
    equal(mq4.connect().channel().count("tasks"), (20, 0))
    change("POST", "replicas/on/mq1/grow", {"queue_pattern": "^tasks$"}, "mq1", "mq4")
    command(mq2, "rebalance", "--reset")
    equal([(len(each["replicas"]), each["chosen"]) for each in groups_at(mq2)], [(3, [])] * 2)
    equal(channel.count("tasks"), (20, 0))


def test_a_busy_node_sends_new_clients_to_a_better_one(t):
    mq1, mq2, mq3 = formed(t, options=["--cluster-busy-above", "2"])
    command(mq3, "drain")
    clients = [mq1.connect() for _ in range(3)]
    poll("the node is busy", lambda: mq1.http_get(READY)[0] == 503)
    equal((mq1.http_get(IN_SERVICE)[0], mq2.http_get(READY)[0]), (200, 200))
    refusal = refusal_of_client(mq1)
    require("320" in refusal and "'mq2'" in refusal, refusal)
    clients[0].channel().queue("tasks", durable=True)
    clients.append(mq2.connect())
    poll("it takes clients again", lambda: mq1.http_get(READY)[0] == 200)
    clients.append(mq1.connect())
    poll("the node is busy again", lambda: mq1.http_get(READY)[0] == 503)
    mq2.terminate()
    poll("no better node is left", lambda: mq1.http_get(READY)[0] == 200)
    equal(refusal_of_client(mq1), "")
