"""An operator who asks any node of a cluster sees and steers one broker."""
import base64
import json
import re
import time
import urllib.request
from urllib.parse import quote

from amqp_raw import closed
from behaviours_stage import confirming
from cluster_actors import programs
from cluster_harness import cluster, member
from harness import closes, equal, poll, require
from pairs import own_problems
from live import looking


def declare_on(node, name, arguments=None):
    node.api("PUT", "queues/%2F/" + name, {"durable": True, "arguments": arguments or {}}, 201)


def fill(channel, queue, count):
    for number in range(count):
        confirming(channel).publish("", queue, b"%d" % number, delivery_mode=2)
    channel.confirm()


def columns(node, path, *names):
    return [tuple(each[name] for name in names) for each in node.api("GET", path)]


def fetched(node, path):
    """Returns the answer's text, and that of its warnings."""
    asked = urllib.request.Request(f"http://127.0.0.1:{node.http_port}{path}",
                                   headers={"Authorization": "Basic " + base64.b64encode(b"guest:guest").decode()})
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(asked, timeout=30) as answer:
        return answer.read().decode(), " ".join(answer.headers.get_all("Warning", []))


def metric(node, series):
    return float(re.search(f"^{re.escape(series)} (.*)", fetched(node, "/metrics")[0], re.MULTILINE)[1])


def formed(t, count=3, **arguments):
    return cluster(t, count, options=["--password-hash", "sha256"], **arguments)


def test_a_node_alone_says_so(t):
    node = t.node()
    view = member.api(node, "GET", "cluster")
    equal((view["clustered"], view["leader"], [each["running"] for each in view["nodes"]]), (False, None, [True]))
    require("standalone" in member.posthorn(node, "cluster", "status").stdout, "the command says it")
    require("alone" in member.api(node, "DELETE", "cluster/nodes/other", status=409)["reason"], "there is nobody to forget")
    require("posthorn_cluster" not in fetched(node, "/metrics")[0], "no metric speaks of a cluster")


def test_every_node_tells_the_same_of_the_members(t):
    mq1, mq2, mq3 = group = formed(t)
    poll("the same text on all", lambda: len({node.posthorn("cluster", "status").stdout for node in group}) == 1)
    require("3 of 3 running" in mq2.posthorn("cluster_status").stdout, "RabbitMQ's word for it")
    equal(json.loads(mq3.posthorn("cluster_status", "--formatter", "json").stdout)["running_nodes"], ["mq1", "mq2", "mq3"])
    equal(json.loads(mq3.posthorn("status", "--formatter", "json").stdout)["pid"], mq3.process.pid)
    for node in group:
        equal(columns(node, "nodes", "name", "running", "os_pid"), [(each.name, True, str(each.process.pid)) for each in group])
    equal(mq1.api("GET", "nodes?sort=name&sort_reverse=true&columns=name&page=2&page_size=2")["items"], [{"name": "mq1"}])
    equal(sorted((each["name"], each["peer_port"]) for each in mq1.api("GET", "nodes/mq2")["cluster_links"]),
          [("mq1", mq1.cluster_port), ("mq3", mq3.cluster_port)])
    require("'mq3'" in mq1.api("GET", "nodes/mq9", status=404)["detail"], "a wrong name gets the right ones")
    equal(len({node.api("GET", "cluster-name")["name"] for node in group} |
              {node.connect().start.server_properties["cluster_name"] for node in group}), 1)
    mq2.api("PUT", "cluster-name", {"name": "shop"}, 204)
    equal([node.api("GET", "overview")["cluster_name"] for node in group], ["shop"] * 3)
    equal({each["node"]: each["port"] for each in mq1.api("GET", "overview")["listeners"] if each["protocol"] == "amqp"},
          {node.name: node.port for node in group})
    equal(sum(metric(node, "posthorn_cluster_leader") for node in group), 1)
    equal(metric(mq1, "posthorn_cluster_members"), 3)
    require(metric(mq1, 'posthorn_cluster_link_sent_bytes_total{peer="mq2"}') > 0, "links are counted")


def test_figures_of_other_nodes_are_fresh_and_count_once(t):
    mq1, _, mq3 = group = formed(t, one_replica=".*")
    mq1.api("PUT", "queues/%2F/far", {"durable": True, "node": "mq2"}, 201)
    mq1.api("PUT", "queues/%2F/nowhere", {"node": "mq9"}, 400)
    declare_on(mq1, "near")
    channel = mq3.connect().channel()
    fill(channel, "near", 1)
    for length in range(2, 22, 2):
        fill(channel, "far", 2)
        equal(columns(mq1, "queues?sort=messages", "name", "node", "messages"), [("near", "mq1", 1), ("far", "mq2", length)])
    require(mq1.api("GET", "queues")[0]["message_stats"]["publish_details"]["rate"] > 0, "rates travel, too")
    for node in group:
        overview = node.api("GET", "overview")
        equal((overview["queue_totals"]["messages"], overview["message_stats"]["publish"], overview["message_stats"]["confirm"]), (21,) * 3)
        equal((overview["object_totals"]["queues"], overview["churn_rates"]["queue_created"]), (2, 2))
        equal(columns(node, "vhosts", "messages"), [(21,)])
        equal(node.api("GET", "exchanges/%2F/amq.default")["message_stats"]["publish_in"], 21)
    for series, expected in (("posthorn_messages_ready", [1, 20, 0]), ("rabbitmq_queue_messages_ready", [1, 20, 0]),
                             ("posthorn_queues", [1, 1, 0]), ("rabbitmq_queues", [1, 1, 0])):
        equal([metric(node, series) for node in group], expected, series)
    equal(['queue="far"' in fetched(node, "/metrics/per-object")[0] for node in group], [False, True, False])
    page = looking(mq1)
    page.want("queues", vhost="/")
    equal(page.hear_until("a picture", lambda told: "all" in told)["all"]["far"]["ready"], 20)
    mq3.api("DELETE", "queues/%2F/far/contents", status=204)
    page.hear_until("the queue is empty", lambda told: told.get("set", {}).get("far", {}).get("ready") == 0)


def test_clients_of_all_nodes_are_listed_and_closed(t):
    mq1, mq2, mq3 = group = formed(t)
    declare_on(mq1, "work", {"x-single-active-consumer": True})
    channels = [node.connect().channel() for node in (mq2, mq3)]
    for channel, tag in zip(channels, ("first", "second")):
        channel.consume("work", tag)
    for node in group:
        for consumers in (node.api("GET", "queues/%2F/work")["consumer_details"], node.api("GET", "consumers")):
            equal(sorted((each["consumer_tag"], each["active"], each["channel_details"]["node"]) for each in consumers),
                  [("first", True, "mq2"), ("second", False, "mq3")])
        equal(columns(node, "channels?sort=node", "node", "consumer_count"), [("mq2", 1), ("mq3", 1)])
    last, = mq1.api("GET", "connections?sort=node&page=2&page_size=1")["items"]
    path = "connections/" + quote(last["name"])
    equal(*({key: value for key, value in each.items() if "_details" not in key} for each in (last, mq3.api("GET", path))))
    mq1.api("PUT", "users/anna", {"password": "anna", "tags": "management"}, 201)
    equal(mq1.api("GET", "connections", user="anna:anna"), [])
    mq1.api("DELETE", path, status=404, user="anna:anna")
    for channel, order in ((channels[1], path), (channels[0], "connections/username/guest")):
        channel.count("work")
        mq1.api("DELETE", order, status=204)
        with closes(320, "CONNECTION_FORCED - Closed via management plugin", "connection"):
            channel.wait("basic.deliver")


def test_messages_are_seen_and_moved_at_their_home(t):
    mq1, mq2, mq3 = formed(t, one_replica=".*")
    declare_on(mq2, "from")
    declare_on(mq3, "to")
    fill(mq1.connect().channel(), "from", 5)
    equal(len(mq1.api("GET", "queues/%2F/from/messages")), 5)
    equal(fetched(mq1, "/api/messages/%2F/from/3/body")[0], "2")
    mq1.api("PUT", "users/watcher", {"password": "watcher", "tags": "monitoring"}, 201)
    mq1.api("GET", "queues/%2F/from/messages", status=401, user="watcher:watcher")
    mq1.api("POST", "queues/%2F/from/empty", {}, 401, user="watcher:watcher")

    def wait_lengths(*expected):
        poll(f"the lengths are {expected}", lambda: columns(mq1, "queues", "messages") == [(each,) for each in expected])

    moved = mq1.api("POST", "queues/%2F/from/move", {"queue": "to", "count": 2})
    wait_lengths(3, 2)
    emptied = mq1.api("POST", "queues/%2F/to/empty", {})
    equal(columns(mq1, "bin", "id", "node", "messages"), [(emptied["id"], "mq3", 2), (moved["id"], "mq2", 2)])
    equal((len(mq1.api("GET", "moves")), mq3.api("GET", f"moves/{moved['id']}")["sent"]), (2, 2))
    equal(mq1.api("POST", f"bin/{emptied['id']}/undo")["sent"], 2)
    require("another node" in mq1.api("POST", f"bin/{moved['id']}/undo")["why"], "copies on another node stay")
    wait_lengths(3, 2)
    # The queue that gets the messages of a deleted one may have another home.
    deleted = mq1.api("POST", "queues/%2F/from/delete", {})
    declare_on(mq3, "from")
    equal(mq1.api("POST", f"bin/{deleted['id']}/undo")["sent"], 3)
    wait_lengths(3, 2)
    mq1.api("POST", f"bin/{deleted['id']}/undo", status=404)


def test_streams_delays_actors_and_problems_of_another_node(t):
    mq1, mq2 = formed(t, 2)
    channel = mq1.connect().channel()
    declare_on(mq2, "log", {"x-queue-type": "stream"})
    fill(channel, "log", 3)
    equal(columns(mq1, "streams", "name", "node", "next_offset"), [("log", "mq2", 3)])
    equal(mq1.api("GET", "queues")[0]["stream"]["next_offset"], 3)
    equal(columns(mq1, "streams/%2F/log/messages?offset=1", "payload"), [("1",), ("2",)])
    mq2.api("PUT", "exchanges/%2F/later", {"type": "x-delayed-message", "durable": True, "arguments": {"x-delayed-type": "direct"}}, 201)
    channel.publish("later", "tomorrow", b"", headers={"x-delay": 86_400_000}, delivery_mode=2)
    channel.confirm()
    require("tomorrow" in fetched(mq1, "/api/delayed/%2F/later")[0], "the delayed message is listed")
    actor = "?path=/vhosts/%252F/queues/log"
    mq1.api("POST", "actors/kill" + actor, status=204)
    poll("the actor at the home has started again", lambda: mq2.api("GET", "actors/show" + actor)["restarts"] == 1)
    declare_on(mq2, "dead")
    declare_on(mq1, "mortal", {"x-max-length": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
    fill(channel, "mortal", 1)
    poll("one problem", lambda: [(each["code"], each["path"], each.get("node")) for each in own_problems(mq1.api("GET", "problems"))]
         == [("dead_letters", "dead", "mq2")])
    equal([metric(node, 'posthorn_problems{code="dead_letters"}') for node in (mq1, mq2)], [0, 1])


def test_durable_actors_of_a_program_are_reached_through_any_node(t):
    home, twin, broker = programs(t, 2, brokers=1)
    home.do("add sink")
    twin.do("add sink")
    for node in (broker, twin):
        poll("the kind's group has its leader", lambda node=node: columns(node, "actors/kinds", "name", "node") == [("sink", "mq1")])
        require(node.api("POST", "actors/ask", {"name": "sink/a", "type": "Show"})["answered"], "the actor answers")
        equal(node.api("GET", "actors/names?prefix=sink/"), ["sink/a"])
        equal(node.api("GET", "actors/inside?name=sink/a")["name"], "sink/a")
    home.end()
    broker.wait_down(home)
    poll("the other program runs the kind", lambda: columns(broker, "actors/kinds", "name", "node") == [("sink", "mq2")])
    require(broker.api("POST", "actors/ask", {"name": "sink/a", "type": "Show"})["answered"], "the actor answers")
    equal(broker.api("GET", "actors/state?name=sink/a")["turns"], 3)


def test_an_alarm_anywhere_blocks_publishers_until_it_or_its_node_is_gone(t):
    mq1, mq2 = formed(t, 2, down_after=2)
    client = mq1.connect()
    channel = confirming(client.channel())
    channel.bind(channel.queue("kept", durable=True).queue, "amq.fanout")  # Without a majority, an unroutable publish is nacked.
    for resource, end in (("memory", lambda: mq2.api("POST", "alarms/memory/clear", status=204)), ("disk", mq2.kill)):
        mq2.api("POST", f"alarms/{resource}/raise", status=204)
        poll("the other node hears of it", lambda: "raised on mq2" in mq1.posthorn("alarms", "list").stdout)
        channel.publish("amq.fanout", "", b"")
        equal(client.wait(0, "connection.blocked").reason, "low on " + resource)
        equal([each["node"] for each in mq1.api("GET", "health/checks/alarms", status=503)["alarms"]], ["mq2"])
        mq1.api("GET", "health/checks/local-alarms")
        equal(columns(mq1, "problems", "code", "node"), [(resource, "mq2")])
        end()
        client.wait(0, "connection.unblocked")
        channel.confirm()


def test_a_limit_counts_the_connections_of_all_nodes(t):
    mq1, mq2 = formed(t, 2)
    mq1.api("PUT", "vhost-limits/%2F/max-connections", {"value": 3}, 204)
    held = [mq1.connect() for _ in range(3)]

    def is_refused():
        try:
            mq2.connect().close()
        except closed as refusal:
            require("limit" in str(refusal), str(refusal))
            return True
        return False

    poll("the other node refuses", is_refused)
    held.pop().close()
    poll("there is room again", lambda: not is_refused())


def test_a_silent_node_is_named_and_holds_up_no_list(t):
    mq1, mq2 = formed(t, 2, down_after=60)
    declare_on(mq2, "far")
    equal(fetched(mq1, "/api/queues")[1], "")
    mq2.freeze()
    for path, reason in (("queues", "does not answer"), ("nodes", "did not reply in time"), ("connections", "does not answer")):
        began = time.monotonic()
        warnings = fetched(mq1, "/api/" + path)[1]
        require(f"'mq2' {reason}" in warnings, f"{path}: {warnings}")
        require(time.monotonic() - began < 5, f"{path} took longer than the command line waits")
    mq2.thaw()
    poll("it answers again", lambda: fetched(mq1, "/api/queues")[1] == "")


def test_a_node_that_is_down_comes_back_or_is_forgotten(t):
    mq1, mq2, mq3 = group = formed(t)
    declare_on(mq3, "far", {"x-queue-type": "quorum", "x-quorum-initial-group-size": 1})
    fill(mq1.connect().channel(), "far", 2)
    checks = ["health/checks/" + each for each in ("node-is-quorum-critical", "reached-target-cluster-size",
                                                   "quorum-queues-without-elected-leaders/all-vhosts/")]
    for path in checks:
        mq1.api("GET", path)
    equal([each["name"] for each in mq3.api("GET", checks[0], status=503)["queues"]], ["far"])
    equal(columns(mq1, "queues/quorum/%2F/far/status", "Node Name"), [("mq3",)])
    require("is running" in mq1.posthorn("cluster", "forget", "mq3", "--force").stderr, "a running node stays")
    equal(columns(mq1, "queues", "state", "messages"), [("running", 2)])

    mq3.terminate()
    mq1.wait_down(mq3)
    poll("the queue is down", lambda: columns(mq1, "queues", "node", "state", "messages", "online") == [("mq3", "down", 0, [])])
    equal((mq1.api("GET", "queues/%2F/far")["state"], mq1.api("GET", "nodes/mq3")["running"]), ("down", False))
    equal(mq1.api("GET", "queues/%2F/far/messages", status=503)["reason"], "the node 'mq3' is down")
    equal(columns(mq1, "problems", "code", "path"), [("node_down", "mq3"), ("no_leader", "cluster")])
    equal(metric(mq1, "rabbitmq_unreachable_cluster_peers_count"), 1)
    for path in checks:
        mq1.api("GET", path, status=503)
    mq1.api("GET", checks[2] + "pattern/other")

    mq2.terminate()
    mq1.wait_down(mq2)
    status = mq1.posthorn("cluster", "status")
    equal((status.returncode, "no majority" in status.stdout, mq1.api("GET", "problems")[0]["code"]), (1, True, "no_majority"))
    mq1.api("DELETE", "cluster/nodes/mq3?force=true", status=503)
    group.start()
    poll("the queue is back", lambda: columns(mq1, "queues", "state", "messages") == [("running", 2)])
    poll("events", lambda: {("node_down", "mq3"), ("no_majority", "cluster"), ("node_up", "mq3"), ("majority_back", "cluster")}
         <= set(columns(mq1, "events", "kind", "path")))

    mq3.terminate()
    group.wait_formed()
    refused = mq1.posthorn("forget_cluster_node", "mq3")
    require(refused.returncode != 0 and "'far'" in refused.stderr and "--force" in refused.stderr, refused.stderr)
    equal(mq1.posthorn("cluster", "forget", "mq3", "--force").returncode, 0)
    poll("the node and its queue are gone", lambda: (columns(mq2, "nodes", "name"), mq2.api("GET", "queues")) == ([("mq1",), ("mq2",)], []))
    poll("nothing is wrong", lambda: mq1.api("GET", "problems") == [])
