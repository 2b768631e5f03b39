"""Every node of a cluster shows the same topics and consumer groups, and says what it cannot know."""
import json

from harness import equal, poll, require
from kafka_management import GROUP, RESET, TOPIC, columns, fill, get, lag_series, offsets
from kafka_raw import DEADLINE
from kafka_stage import three_nodes
from kafka_transactional import FENCED, producer


def test_any_node_shows_lag_and_resets_offsets(t):
    """[kafka 26]"""
    s = fill(three_nodes(t))
    lags = [("billing", 29)] + [(f"group{i}", 30 - i) for i in range(6)]
    for group, lag in lags[1:]:
        s.commit(group, "orders", 30 - lag, 2)
    for node in s.nodes:
        # Leaders may still move while the cluster spreads its groups.
        poll("the node lists all groups", lambda at=node: columns(at.api("GET", "consumer-groups"), "name", "lag") == lags, DEADLINE)
        poll("the node shows the leaders", lambda at=node: columns(at.api("GET", TOPIC)["partitions"], "leader", "end_offset") ==
             [(s.leader("orders", i).name, 10 * i + 10) for i in range(3)], DEADLINE)
        equal(columns(node.api("GET", "topics"), "records", "state"), [(60, "running")])
        equal(columns(node.api("GET", "streams/%2F/orders-1/messages?offset=19"), "payload"), ["v19"])
        equal(sum(columns(node.api("GET", "cluster")["nodes"], "queues")), 3)
        equal(sum(columns(node.api("GET", "cluster")["groups"], "coordinators")), 8)
    equal(sorted((group, lag) for node in s.nodes for group, _, lag in lag_series(node)), lags, "each group is reported once")
    for i, node in enumerate(s.nodes):
        node.api("POST", RESET, {"time": 1000 * i})
        equal((offsets(s), node.api("GET", GROUP)["lag"]), ([i] * 3, 60 - 3 * i))
        node.api("DELETE", f"consumer-groups/%2F/group{i}", status=204)
    s.coordinator("billing").kill()
    poll("the survivors show the same", lambda: columns(s.api("GET", "consumer-groups"), "name", "lag") == [("billing", 54)] + lags[4:], DEADLINE)


def test_lag_is_unknown_while_a_partition_is_down(t):
    s = three_nodes(t)
    s.coordinator("billing")
    s.topic("replicated")  # This also waits for the coordinators' replicas.
    fill(s, factor=1)
    lost = s.leader("orders", 2)
    lost.kill()
    node = s.coordinator("billing")
    node.wait_down(lost)
    body, warnings = get(node, "/api/" + GROUP)
    shown = json.loads(body)
    equal((shown["lag"], shown["partitions"][2]["committed_offset"], shown["partitions"][2]["end_offset"]), (None, 7, None))
    require("'orders' is unavailable" in " ".join(warnings), warnings)
    equal(lag_series(node), [])
    node.api("POST", RESET, {"to": "earliest"}, 503)
    equal(offsets(s), [4, 20, 7])
    poll("the topic is down", lambda: node.api("GET", TOPIC)["state"] == "down", DEADLINE)
    node.api("DELETE", "queues/%2F/orders-2", status=400)
    next(each for each in s.running() if each is not node).kill()
    poll("the list says that it is incomplete", lambda: "groups may be missing" in str(get(node, "/api/consumer-groups")[1]), DEADLINE)


def test_any_node_lists_and_aborts_a_transaction(t):
    s = three_nodes(t)
    topic = s.topic()
    p = producer(s).write(topic, [b"x"])
    for node in s.nodes:
        poll("the node lists it once", lambda at=node: columns(at.api("GET", "transactions"), "name", "state") == [("tx", "open")], DEADLINE)
    coordinator = s.coordinator("tx")
    next(each for each in s.nodes if each is not coordinator).api("DELETE", "transactions/%2F/tx", status=204)
    equal(p.end(True), FENCED)
