"""Operators see and steer replicated queues through any node, whoever leads them."""
import contextlib
import re
from concurrent import futures

from behaviours_stage import confirming
from cluster_management import columns, declare_on, fetched, fill, formed, metric
from cluster_harness import member
from harness import equal, poll, require
from pairs import own_problems

QUORUM = {"x-queue-type": "quorum"}
NAMES = ["mq1", "mq2", "mq3"]
CRITICAL = "health/checks/node-is-quorum-critical"


def shown(node, queue):
    return node.api("GET", "queues/%2F/" + queue)


def replicated_on(node, queue, arguments=None):
    declare_on(node, queue, arguments or QUORUM)
    node.connect().channel().count(queue)
    poll(f"{queue} has three replicas", lambda: shown(node, queue)["online"] == NAMES)
    hand_to(node, queue, node)


def hand_to(node, queue, asked):
    asked.api("POST", "cluster/transfer", {"queue": queue, "to": node.name}, 204)
    asked.connect().channel().count(queue)  # The new leader answers this.


def wait_lengths(node, **expected):
    poll(f"{node} shows {expected}", lambda: dict(columns(node, "queues", "name", "messages")) == expected)


def test_figures_follow_the_leader(t):
    mq1, mq2, mq3 = group = formed(t)
    replicated_on(mq1, "work")
    channel = mq3.connect().channel()
    fill(channel, "work", 5)
    channel.call("basic.qos", prefetch_count=2)
    channel.consume("work")
    channel.deliveries(2)
    for leader in (mq2, mq3, mq1):
        hand_to(leader, "work", mq3)
        for node in group:
            node.connect().channel().count("work")
            equal(columns(node, "queues", "node", "leader", "members", "messages_ready", "messages_unacknowledged", "consumers"),
                  [(leader.name, leader.name, NAMES, 3, 2, 1)])
            equal(node.api("GET", "overview")["queue_totals"]["messages"], 5)
            equal(node.api("GET", "vhosts/%2F")["messages"], 5)
            equal([metric(node, each) for each in ("posthorn_queues", "posthorn_messages_ready", "posthorn_cluster_groups_led")],
                  [1, 3, 1] if node is leader else [0, 0, 0])
    channel.call("channel.close")
    poll("all are ready again", lambda: columns(mq2, "queues", "messages_ready") == [(5,)])
    channel = mq3.connect().channel()
    channel.call("queue.purge", queue="work")
    hand_to(mq3, "work", mq3)
    wait_lengths(mq2, work=0)


def test_a_lead_is_handed_over_or_the_answer_says_why_not(t):
    mq1, mq2, mq3 = formed(t, one_replica=".*")
    replicated_on(mq1, "work")
    declare_on(mq1, "plain")
    declare_on(mq1, "single", {**QUORUM, "x-quorum-initial-group-size": 1})
    mq3.connect().channel().count("single")
    number = shown(mq1, "work")["group"]
    for words, leader in ((["work"], "mq2"), (["--group", str(number)], "mq3")):
        done = mq1.posthorn("cluster", "transfer", *words, "--to", leader)
        require(done.returncode == 0 and f"{leader} leads" in done.stdout, done.stderr)
        line = rf"(?m)^{number} +{leader} +\d+ +1 +mq1, mq2, mq3$"
        poll("the status has it", lambda line=line: re.search(line, mq2.posthorn("cluster", "status").stdout))
    equal(columns(mq1, "queues/quorum/%2F/work/status", "Node Name", "Raft State"),
          [("mq1", "follower"), ("mq2", "follower"), ("mq3", "leader")])
    for body, status, words in (({"to": "mq2"}, 400, "either"), ({"queue": "work"}, 400, "'to'"),
                                ({"queue": "work", "to": "mq9"}, 400, "'mq1'"), ({"queue": "none", "to": "mq2"}, 404, "no queue"),
                                ({"queue": "plain", "to": "mq2"}, 400, "ha-mode"), ({"queue": "single", "to": "mq2"}, 409, "'mq1'"),
                                ({"group": "1", "to": "mq2"}, 400, "a group number"), ({"group": 9999, "to": "mq2"}, 404, "no group")):
        reason = mq3.api("POST", "cluster/transfer", body, status)["reason"]
        require(words in reason, reason)
    equal(mq1.posthorn("cluster", "transfer", "--to", "mq2").returncode, 2)
    mq1.api("PUT", "users/watcher", {"password": "watcher", "tags": "monitoring"}, 201)
    mq1.api("POST", "cluster/transfer", {"queue": "work", "to": "mq1"}, 401, user="watcher:watcher")
    require("alone" in member.api(t.node(), "POST", "cluster/transfer", {"group": 1, "to": "mq1"}, 409)["reason"], "a node alone")


def test_a_hand_over_waits_for_a_slow_successor_but_not_for_ever(t):
    mq1, mq2, mq3 = formed(t, down_after=60)
    replicated_on(mq1, "work")

    def order(to, status):
        return mq3.api("POST", "cluster/transfer", {"queue": "work", "to": to.name}, status)
    mq2.freeze()
    require("try again" in order(mq2, 503)["reason"], "the last refusal is passed on")
    with futures.ThreadPoolExecutor(1) as pool:
        moved = pool.submit(order, mq2, 204)
        is_answered = futures.wait([moved], 2).done
        mq2.thaw()
        moved.result()
    require(not is_answered, "the answer waits until the successor leads")
    poll("it leads", lambda: shown(mq2, "work")["leader"] == "mq2")

    mq1.terminate()
    poll("it is missed", lambda: [each["running"] for each in mq3.api("GET", "nodes")] == [False, True, True])
    with futures.ThreadPoolExecutor(1) as pool:
        pool.submit(order, mq1, 503).result(10)  # Nobody waits for a node that is down.


def test_a_restarted_node_does_not_use_a_trash_id_again(t):
    """The entries are at the queue's leader, so the restarted node cannot learn their ids from its own."""
    mq1, mq2, _ = group = formed(t, one_replica=".*")
    replicated_on(mq1, "work")

    def trash_id(queue):
        fill(mq1.connect().channel(), queue, 1)
        return mq1.api("POST", f"queues/%2F/{queue}/empty", {})["id"]
    before = [trash_id("work") for _ in range(20)]
    hand_to(mq2, "work", mq1)
    mq1.kill()
    group.start()
    mq1.connect().channel().queue("other", durable=True)
    require(trash_id("other") > max(before), "the new id is higher than all earlier ones")


def test_messages_are_seen_moved_and_brought_back_under_another_leader(t):
    mq1, mq2, mq3 = formed(t)
    replicated_on(mq2, "work")
    replicated_on(mq2, "other")
    channel = mq1.connect().channel()
    fill(channel, "work", 5)
    places = [each["place"] for each in mq1.api("GET", "queues/%2F/work/messages")]
    equal(fetched(mq1, f"/api/messages/%2F/work/{places[2]}/body")[0], "2")
    moved = mq1.api("POST", "queues/%2F/work/move", {"queue": "other", "count": 2})
    wait_lengths(mq1, work=3, other=2)
    emptied = mq1.api("POST", "queues/%2F/work/empty", {})
    for queue in ("work", "other"):
        hand_to(mq3, queue, mq1)
    equal(columns(mq1, "bin", "id", "node", "messages"), [(emptied["id"], "mq3", 3), (moved["id"], "mq3", 2)])
    wait_lengths(mq1, work=0, other=2)
    equal([mq1.api("POST", f"bin/{each['id']}/undo")["sent"] for each in (emptied, moved)], [3, 2])
    wait_lengths(mq1, work=5, other=0)
    hand_to(mq2, "work", mq1)
    equal(mq1.api("GET", "bin"), [])
    got = mq1.api("POST", "queues/%2F/work/get", {"count": 4, "ackmode": "ack_requeue_false", "encoding": "auto"})
    equal([each["payload"] for each in got], ["2", "3", "4", "0"])
    mq1.api("POST", "exchanges/%2F/amq.default/publish",
            {"properties": {}, "routing_key": "other", "payload": "x", "payload_encoding": "string"})
    wait_lengths(mq1, work=1, other=1)
    mq1.api("DELETE", "queues/%2F/other/contents", status=204)

    refused = mq1.api("POST", "queues/%2F/work/delete", {}, 400)["reason"]
    require("--erase" in refused, refused)
    wait_lengths(mq1, work=1, other=0)
    mq1.api("POST", "queues/%2F/work/empty", {})
    equal(mq1.api("POST", "queues/%2F/work/delete", {"erase": True})["state"], "done")
    wait_lengths(mq1, other=0)
    poll("its entry has left the bin", lambda: mq1.api("GET", "bin") == [])


def test_streams_and_problems_are_told_by_the_leader(t):
    mq1, mq2, mq3 = formed(t)
    replicated_on(mq2, "log", {"x-queue-type": "stream"})
    replicated_on(mq2, "dead")
    declare_on(mq2, "brief", {**QUORUM, "x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
    channel = mq1.connect().channel()
    fill(channel, "log", 3)
    fill(channel, "brief", 2)
    for queue in ("log", "dead"):
        hand_to(mq3, queue, mq1)
    fill(channel, "log", 1)
    equal(columns(mq1, "streams", "name", "node", "next_offset"), [("log", "mq3", 4)])
    equal(columns(mq1, "streams/%2F/log/messages?offset=2", "offset", "payload"), [(2, "2"), (3, "0")])
    poll("one node tells of the dead letters", lambda: columns(mq1, "problems", "code", "path", "count") == [("dead_letters", "dead", 2)])


def test_an_auto_delete_queue_goes_with_the_node_of_its_last_consumer(t):
    mq1, mq2, _ = formed(t)
    mirrored = {"vhost": "/", "name": "ha", "pattern": "", "definition": {"ha-mode": "exactly", "ha-params": 2}}
    equal(mq1.api("POST", "definitions?report=true", {"policies": [mirrored]})["warnings"],
          ["policy 'ha' in vhost '/': ha-params is rounded up to 3: a majority needs an odd number of replicas"])
    channel = mq1.connect().channel()
    for queue in ("used", "unused"):
        channel.queue(queue, durable=True, auto_delete=True)
        poll(f"{queue} has three replicas", lambda queue=queue: shown(mq1, queue).get("online") == NAMES)
    channel.consume("used")
    confirming(channel).publish("", "used", b"transient")
    channel.publish("", "unused", b"transient")
    channel.confirm()
    mq1.kill()
    wait_lengths(mq2, unused=1)


def test_failed_deliveries_count_on_and_a_new_leader_adds_none(t):
    mq1, mq2, mq3 = formed(t)
    replicated_on(mq1, "work")
    channel = mq3.connect().channel()
    fill(channel, "work", 1)
    hand_to(mq2, "work", mq3)  # It has no consumer, so its first delivery is noted.
    channel.consume("work")
    message = channel.deliveries(1)[0]
    for failures, leader in enumerate((mq1, mq3, mq2), 1):
        fill(mq3.connect().channel(), "work", 1)
        channel.deliveries(1)
        hand_to(leader, "work", mq3)
        channel.send("basic.reject", delivery_tag=message.delivery_tag, requeue=True)
        message = channel.deliveries(1)[0]
        equal(message.properties["headers"]["x-delivery-count"].value, failures)


def test_missing_replicas_are_a_problem_and_a_forgotten_node_loses_no_replicated_queue(t):
    mq1, mq2, mq3 = group = formed(t, down_after=2, one_replica=".*")
    replicated_on(mq3, "work")
    declare_on(mq3, "plain")
    fill(mq1.connect().channel(), "work", 2)

    def is_none_critical():
        with contextlib.suppress(AssertionError):
            return all(node.api("GET", CRITICAL) for node in group)
        return False
    poll("all nodes know that the replicas are in sync", is_none_critical)
    refused = mq3.api("POST", "cluster/leave", status=409)["reason"]
    require("'plain'" in refused and "'work'" not in refused, refused)
    mq3.api("DELETE", "queues/%2F/plain", status=204)

    mq3.terminate()
    poll("a replica is missed", lambda: columns(mq1, "problems", "code") == [("node_down",), ("few_replicas",)])
    fill(mq1.connect().channel(), "work", 1)

    def replicas_at(node):
        return [(each["node"], each["running"], each["lag"] != 0) for each in node.api("GET", "cluster")["groups"][0]["replicas"]]
    for node in (mq1, mq2):
        poll("it lags", lambda node=node: replicas_at(node) == [("mq1", True, False), ("mq2", True, False), ("mq3", False, True)])
        equal([each["name"] for each in node.api("GET", CRITICAL, status=503)["queues"]], ["work"])
    equal(columns(mq1, "queues", "state", "messages", "online"), [("running", 3, ["mq1", "mq2"])])
    equal(metric(mq1, "posthorn_cluster_groups_short_of_replicas"), 1)
    require(mq1.posthorn("cluster", "transfer", "work", "--to", "mq3").returncode != 0, "a node that is down leads nothing")

    mq2.terminate()
    poll("the leader is missed", lambda: ("no_leader",) in columns(mq1, "problems", "code"))
    equal((columns(mq1, "queues", "state", "leader"), metric(mq1, "posthorn_cluster_groups_without_leader")), ([("down", None)], 1))
    require("no leader" in mq1.api("GET", "queues/%2F/work/messages", status=503)["reason"], "a look says why it shows nothing")

    mq2.start()
    group.wait_formed()
    mq1.api("DELETE", "cluster/nodes/mq3", status=204)
    poll("nothing is wrong for a cluster of two", lambda: not own_problems(mq1.api("GET", "problems")))
    equal(mq1.connect().channel().count("work"), (3, 0))


def test_a_group_without_queues_needs_no_leader(t):
    mq1, _, mq3 = formed(t)
    declare_on(mq3, "single", {**QUORUM, "x-quorum-initial-group-size": 1})
    mq3.api("DELETE", "queues/%2F/single", status=204)
    poll("its group stays", lambda: [each["leader"] for each in mq1.api("GET", "cluster")["groups"]] == ["mq3"])
    mq3.terminate()
    poll("only the node is missed", lambda: (mq1.api("GET", "cluster")["groups"], columns(mq1, "problems", "code")) == ([], [("node_down",)]))


def test_nodes_leave_one_by_one_and_the_last_has_all_replicated_queues(t):
    mq1, mq2, mq3 = group = formed(t)
    replicated_on(mq3, "work")
    declare_on(mq3, "single", {**QUORUM, "x-quorum-initial-group-size": 1})
    channel = mq1.connect().channel()
    for leaving, staying in ((mq3, [mq1, mq2]), (mq2, [mq1])):
        for queue in ("work", "single"):
            fill(channel, queue, 1)
        done = leaving.posthorn("cluster", "leave")
        require(done.returncode == 0, done.stderr)
        group.wait_formed(staying)
    equal([channel.count(queue) for queue in ("work", "single")], [(2, 0)] * 2)
    require("'single', 'work'" in mq1.api("POST", "cluster/leave", status=409)["reason"], "nobody is left to take them")


def test_an_alarm_stops_all_publishers_until_its_node_is_stopped(t):
    mq1, _, mq3 = formed(t)
    replicated_on(mq3, "work")
    mq3.api("POST", "alarms/disk/raise", status=204)
    poll("the alarm holds everywhere", lambda: "another node is low on disk" in mq1.log())
    channel = confirming(mq1.connect().channel())
    channel.publish("", "work", b"waits")
    poll("the publisher waits", lambda: ("blocked",) in columns(mq1, "connections", "state"))
    mq3.terminate()
    channel.confirm()
