"""Topics and consumer groups in the management API, the metrics and the command line."""
import json
import pathlib
import re
import struct
import time
import urllib.request
from urllib.parse import quote

from harness import equal, poll, require
from kafka_batches import record
from kafka_raw import DEADLINE
from kafka_stage import one_node
from kafka_transactional import FENCED, TIMEOUT_MAX, producer, settled
from management import door

TOPIC, GROUP = "topics/%2F/orders", "consumer-groups/%2F/billing"
RESET = GROUP + "/reset-offsets"


def columns(rows, *names):
    return [tuple(each[name] for name in names) if len(names) > 1 else each[names[0]] for each in rows]


def get(node, path):
    """Returns the body and the warnings of a response."""
    asked = urllib.request.Request(f"http://127.0.0.1:{node.http_port}{path}", headers={"Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q="})
    with urllib.request.urlopen(asked, timeout=DEADLINE) as answer:
        return answer.read().decode(), answer.headers.get_all("Warning", [])


def lag_series(node, name="lag", path="/metrics/detailed?family=kafka_group_metrics"):
    found = re.findall(rf'^posthorn_kafka_group_{name}{{vhost="/",group="(.*)",topic="(.*)"}} (\S+)$', get(node, path)[0], re.MULTILINE)
    return [(group, topic, float(value)) for group, topic, value in found]


def fill(s, factor=-1):
    """Creates three partitions that end at 10, 20 and 30, with timestamps of 1,000 times the offset. The group has committed 4, 20 and 7."""
    s.topic("orders", 3, factor=factor)
    for partition, committed in enumerate((4, 20, 7)):
        s.produce("orders", [record(b"v%d" % i, b"k%d" % i, timestamp=1000 * i) for i in range(10 * partition + 10)], partition)
        s.commit("billing", "orders", committed, partition)
    return s


def offsets(s, group="billing"):
    return [s.committed(group, "orders", partition) for partition in range(3)]


def join(s, group, assignment):
    member = s.at_coordinator(group)
    joined = member.call("JoinGroup", 3, group_id=group, session_timeout_ms=600000, rebalance_timeout_ms=600000, protocol_type="consumer",
                         protocols=[{"name": "range", "metadata": b""}])
    equal(member.call("SyncGroup", 2, group_id=group, generation_id=joined.generation_id, member_id=joined.member_id,
                      assignments=[{"member_id": joined.member_id, "assignment": assignment}]).error, 0)
    return joined.member_id


def test_topics_are_created_changed_and_deleted(t):
    s = one_node(t)
    equal((s.api("GET", "topics"), s.api("GET", "consumer-groups")), ([], []))
    s.api("PUT", TOPIC + "?only=change", {}, 404)
    wanted = {"partition_count": 2, "config": {"retention.ms": 600000, "segment.ms": "700000"}}
    for query, status in (("", 201), ("", 204), ("?only=create", 409), ("?only=x", 400)):
        s.api("PUT", TOPIC + query, wanted, status)
    for wrong in ({"partition_count": 1}, {"partition_count": 10001}, {"partitions": 3}, {"replication_factor": 2}, {"config": []},
                  {"config": {"retention.ms": []}}, {"config": {"x" * 300: 1}}, {"partition_count": 5, "config": {"retention.ms": "soon"}}):
        s.api("PUT", TOPIC, wrong, 400)
    for name in ("a%20b", "amq.groups", "x" * 300):
        s.api("PUT", "topics/%2F/" + name, {}, 400)
    s.api("PUT", TOPIC, {"partition_count": 3, "config": {"segment.ms": None, "retention.bytes": 1 << 40}}, 204)
    s.produce("orders", [b"x" * 1000] * 2, 2)
    poll("the records are counted", lambda: columns(s.api("GET", "topics"), "name", "records") == [("orders", 2)])
    shown = s.api("GET", TOPIC)
    equal(shown["config"], {"retention.ms": "600000", "retention.bytes": str(1 << 40)})
    node = s.api("GET", "overview")["node"]
    equal(columns(shown["partitions"], "state", "leader", "end_offset"), [("running", node, end) for end in (0, 0, 2)])
    require(2000 < shown["bytes"] == shown["partitions"][2]["bytes"] < 3000, shown)
    s.api("DELETE", "topics/%2F/amq.topic", None, 404)
    s.api("DELETE", TOPIC, None, 204)
    s.api("GET", TOPIC, None, 404)
    equal(s.api("GET", "queues"), [])


def test_lag_is_the_end_minus_the_committed_offset(t):
    """[kafka 26]"""
    began = time.time()
    s = fill(one_node(t))
    shown = s.api("GET", GROUP)
    equal(columns(shown["partitions"], "committed_offset", "end_offset", "lag"), [(4, 10, 6), (20, 20, 0), (7, 30, 23)])
    ages = columns(shown["partitions"], "lag_ms")
    # The records' own timestamps are from 1970, and must not count.
    require(ages[1] == 0 < ages[0] <= shown["lag_ms"] == max(ages) <= (time.time() - began) * 1000, ages)
    require(ages[0] / 1000 <= lag_series(s.node, "lag_seconds")[0][2] <= time.time() - began, "the metric has the same age")
    s.produce("orders", [b"more"], 1)
    odd = 'z/"ö %'
    s.commit(odd, "orders", 2**63 - 1)
    equal(columns(s.api("GET", "consumer-groups"), "name", "lag"), [("billing", 30), (odd, 0)])
    equal(s.api("GET", "consumer-groups/%2F/" + quote(odd, safe=""))["lag_ms"], 0)
    equal(sorted(lag_series(s.node, path="/metrics/per-object")), [("billing", "orders", 30), ('z/\\"ö %', "orders", 0)])
    for path in ("/metrics", "/metrics/detailed?family=queue_metrics", "/metrics/detailed?family=kafka_group_metrics&vhost=other"):
        equal(lag_series(s.node, path=path), [], path)
    s.api("DELETE", TOPIC, None, 204)
    equal(lag_series(s.node), [])


def test_offsets_are_reset(t):
    s = fill(one_node(t))
    for wrong in ({}, {"to": "first"}, {"to": "latest", "offset": 1}, {"offset": -1}, {"time": "noon"}, {"offset": 1, "partition": 0},
                  {"offset": 1, "topic": "none"}, {"offset": 1, "topic": "orders", "partition": 3}, {"offset": 1, "topics": ["orders"]}):
        s.api("POST", RESET, wrong, 400)
    s.api("POST", RESET + "?dry-run", {"offset": 1}, 400)
    s.api("POST", "consumer-groups/%2F/none/reset-offsets", {"offset": 1, "topic": "orders"}, 404)
    equal(columns(s.api("POST", RESET + "?plan", {"offset": 15})["partitions"], "previous_offset", "committed_offset", "lag"),
          [(4, 10, 0), (20, 15, 5), (7, 15, 15)])
    equal(offsets(s), [4, 20, 7])
    s.connect().call("DeleteRecords", topics=[{"name": "orders", "partitions": [{"index": 0, "offset": 6}]}], timeout_ms=30000)
    equal(s.api("GET", GROUP)["lag"], 29, "the lag of an offset before the log's start")
    for body, expected in (({"to": "latest"}, [10, 20, 30]), ({"to": "earliest"}, [6, 0, 0]), ({"time": 11500}, [10, 12, 12]),
                           ({"offset": 3, "topic": "orders", "partition": 1}, [10, 3, 12]), ({"to": "latest", "topic": s.topic("new")}, [10, 3, 12])):
        s.api("POST", RESET, body)
        equal(offsets(s), expected, body)
    equal(s.committed("billing", "new"), 0)
    s.api("DELETE", GROUP, None, 204)
    s.api("DELETE", GROUP, None, 404)
    equal(offsets(s), [-1] * 3)


def test_a_group_with_members_shows_them_and_keeps_its_offsets(t):
    s = fill(one_node(t))
    assignment = struct.pack(">hih6siiii", 0, 1, 6, b"orders", 2, 1, 99, -1)
    member = join(s, "billing", assignment)
    shown = s.api("GET", GROUP)
    equal((shown["state"], columns(shown["members"], "id", "client_id")), ("Stable", [(member, "test")]))
    equal(columns(shown["partitions"], "member"), [None, member, None])
    s.api("POST", RESET, {"to": "latest"}, 409)
    s.api("DELETE", GROUP, None, 409)
    equal(offsets(s), [4, 20, 7])
    for group, assigned, expected in (("fresh", assignment, [(None, 20, None)]), ("broken", assignment[:9], [])):
        join(s, group, assigned)
        equal(columns(s.api("GET", "consumer-groups/%2F/" + group)["partitions"], "committed_offset", "end_offset", "lag"), expected)
    require(("Kafka", "test") in columns(s.api("GET", "connections"), "protocol", "client_id"), "the member's connection is listed")
    s.api("GET", "health/checks/protocol-listener/kafka")


def test_permissions_are_those_of_kafka_clients(t):
    s = fill(one_node(t))
    s.api("PUT", "users/anna", {"password": "anna", "tags": "management"}, 201)
    anna = door(s.node, "anna:anna")
    equal((anna.ask("GET", "topics"), anna.ask("GET", "consumer-groups")), ([], []))
    s.api("PUT", "permissions/%2F/anna", {"configure": "^own$", "write": "", "read": "^orders$"}, 201)
    equal(anna.ask("GET", "consumer-groups"), [])
    for method, path, body in (("GET", GROUP, None), ("DELETE", GROUP, None), ("POST", RESET, {"offset": 0}), ("DELETE", TOPIC, None),
                               ("PUT", TOPIC, {"partition_count": 4}), ("PUT", TOPIC, {"config": {"retention.ms": 1}}), ("PUT", TOPIC + "2", {})):
        anna.ask(method, path, body, 401)
    anna.ask("PUT", "topics/%2F/own", {}, 201)
    for read, status, expected in (("^group:billing$", 401, [4, 20, 7]), ("^(group:billing|orders)$", 200, [0, 0, 0])):
        s.api("PUT", "permissions/%2F/anna", {"configure": "", "write": "", "read": read}, 204)
        equal(columns(anna.ask("GET", "consumer-groups"), "name"), ["billing"])
        anna.ask("POST", RESET, {"offset": 0}, status)
        equal(offsets(s), expected)
    s.api("PUT", "users/watch", {"password": "watch", "tags": "monitoring"}, 201)
    equal(door(s.node, "watch:watch").ask("GET", GROUP)["lag"], 60)
    door(s.node, "watch:watch").ask("DELETE", GROUP, None, 401)


def test_a_transaction_is_shown_and_aborted_with_permission(t):
    s, path = fill(one_node(t)), "transactions/%2F/a%2F1"
    producer(s, "idle")
    p = producer(s, "a/1").write("orders", [b"x"], 0, 2)
    equal(columns(s.api("GET", "transactions"), "name", "protocol", "state", "participants", "producer_id", "timeout_ms"),
          [("a/1", "kafka", "open", ["orders-0", "orders-2"], str(p.identity["producer_id"]), TIMEOUT_MAX)])
    equal(columns(s.api("GET", TOPIC)["partitions"], "stable_offset", "end_offset"), [(10, 11), (20, 20), (30, 31)])
    s.api("PUT", "users/anna", {"password": "anna", "tags": "management"}, 201)
    s.api("PUT", "permissions/%2F/anna", {"configure": "", "write": "", "read": ""}, 201)
    anna = door(s.node, "anna:anna")
    for right, names, status in ((None, [], 404), ("write", ["a/1"], 401), ("configure", ["a/1"], 204)):
        s.api("PUT", "permissions/%2F/anna", {each: "^transaction:a" if each == right else "" for each in ("configure", "write", "read")}, 204)
        equal(columns(anna.ask("GET", "transactions"), "name"), names)
        anna.ask("DELETE", path, None, status)
    equal((len(settled(s, "orders")), p.end(True)), (10, FENCED))
    poll("the transaction has ended", lambda: not s.api("GET", "transactions/%2F"), DEADLINE)
    s.api("GET", path, None, 404)
    s.commit("reader", "orders", 10)
    equal(columns([s.api("GET", "consumer-groups/%2F/reader")], "lag", "lag_ms"), [(2, 0)], "an aborted record and its marker have no age")


def test_coordinators_are_hidden(t):
    s = fill(one_node(t))
    for path in ("queues", "exchanges", "bindings", "streams", "topics", "definitions", "flow", "cluster"):
        require("amq.groups" not in json.dumps(s.api("GET", path)), path)
    require("amq.groups" not in get(s.node, "/metrics/per-object")[0], "the metrics")
    totals = s.api("GET", "overview")["object_totals"]
    equal((totals["queues"], totals["exchanges"]), (3, len(s.api("GET", "exchanges"))))
    equal(re.findall(r"^(?:posthorn|rabbitmq)_queues (\d+)", get(s.node, "/metrics")[0], re.MULTILINE), ["3", "3"])
    require("\nposthorn_stream_messages 60\n" in get(s.node, "/metrics")[0], "the alert for backlogs can subtract the records")
    queue = "queues/%2F/amq.groups-0"
    for path in (queue, queue + "/messages", "streams/%2F/amq.groups-0", "exchanges/%2F/amq.groups", "topics/%2F/amq.groups"):
        s.api("GET", path, None, 404)
    s.api("DELETE", queue, None, 404)
    s.api("POST", queue + "/delete", {"erase": True}, 404)


def test_queue_routes_browse_a_partition_and_remove_nothing(t):
    s = fill(one_node(t))
    queue, stream = "queues/%2F/orders-0", "streams/%2F/orders-0"
    s.produce("orders", [record(None, b"gone")])
    for method, path, body in (("DELETE", "", None), ("DELETE", "/contents", None), ("POST", "/empty", {}), ("POST", "/park", {}),
                               ("POST", "/delete", {"erase": True}), ("POST", "/move", {"queue": "orders-1"})):
        reason = s.api(method, queue + path, body, 400)["reason"]
        require("partition of the topic 'orders'" in reason, reason)
    s.api("POST", queue + "/get", {"count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"}, 400)
    equal(columns(s.api("GET", queue + "/messages"), "routing_key"), [f"k{i}" for i in range(10)] + ["gone"])
    equal(columns(s.api("GET", queue + "/messages?filter=v7")["messages"], "routing_key"), ["k7"])
    for query, expected in (("offset=9", [(9, "v9"), (10, "")]), ("time=2500&count=1", [(3, "v3")]), ("offset=99", [])):
        equal(columns(s.api("GET", f"{stream}/messages?{query}"), "offset", "payload"), expected, query)
    equal(columns([s.api("GET", stream)], "topic", "next_offset"), [("orders", 11)])


def test_a_damaged_partition_shows_its_problem(t):
    s = fill(one_node(t))
    s.node.terminate()
    largest = max(pathlib.Path(t.directory).rglob("*.seg"), key=lambda each: each.stat().st_size)
    largest.write_bytes(largest.read_bytes().replace(b"v29", b"V29"))
    s.node.start()
    s.leader("orders", 2)
    require("damaged" in s.api("GET", "streams/%2F/orders-2/messages", None, 500)["reason"], "browsing says why it fails")
    [problem] = [each for each in s.api("GET", "problems") if each["code"] == "partition"]
    equal(columns(s.api("GET", TOPIC)["partitions"], "problem"), [None, None, problem["reason"]])


def test_the_command_line(t):
    s = fill(one_node(t))

    def run(line, shows="", code=0):
        done = t.posthorn("--url", f"http://127.0.0.1:{s.node.http_port}", *line.split(" "))
        equal(done.returncode, code, f"{line}: {done.stderr}")
        require(shows in " ".join((done.stdout + done.stderr).split()), f"{line}: {done.stdout}{done.stderr}")

    run("topics create --config retention.ms=600000 --config segment.ms=700000 audit --partitions 2")
    run("topics create audit", "already exists", 1)
    run("topics create other --config retention.ms", "KEY=VALUE", 2)
    run("topics alter audit --partitions 4 --unset segment.ms")
    equal(columns([s.api("GET", "topics/%2F/audit")], "partition_count", "config"), [(4, {"retention.ms": "600000"})])
    run("topics show audit", "retention.ms=600000")
    run("topics delete audit")
    run("topics alter audit --partitions 5", "no topic 'audit'", 1)
    run("list topics", "FEEDS / orders running 3 60")
    s.api("PUT", "queues/%2F/copy", {"durable": True}, 201)
    run("topics add-feed amq.topic copy", "no topic", 1)
    run("topics add-feed orders copy --from 5")
    poll("the feed has caught up", lambda: s.api("GET", "queues/%2F/copy")["messages"] == 45 and
         columns(s.api("GET", TOPIC)["feeds"], "destination", "lag") == [("copy", 0)], DEADLINE)
    run("topics add-feed orders copy --type Order")
    equal(columns(s.api("GET", TOPIC)["feeds"], "arguments"), [{"x-type": "Order"}])
    run("topics remove-feed orders copy")
    run("topics remove-feed orders copy", "has no feed", 1)
    run("list consumer-groups", "/ billing Empty 0 29")
    run("consumer-groups show billing", "orders 2 7 30 23")
    for wrong in ("", "--to-earliest --to-latest", "--to-time noon", "--to-latest --partition 1"):
        run("consumer-groups reset-offsets billing " + wrong, code=2)
    for flags, expected in (("--to-latest --plan", [4, 20, 7]), ("--to-earliest", [0, 0, 0]), ("--to-time 10min", [10, 20, 30]),
                            ("--to-offset 0 --topic orders --partition 0", [0, 20, 30])):
        run("consumer-groups reset-offsets billing " + flags, "NEW OFFSET")
        equal(offsets(s), expected, flags)
    run("consumer-groups delete billing", "Erase 3 committed offsets of the consumer group 'billing' for good?", 1)
    run("consumer-groups delete billing --yes")
    run("consumer-groups list", "there are no consumer groups")
    run("transactions list", "there are no unfinished transactions")
    run("transactions show ", "must not be empty", 2)
    run("transactions abort tx", "no unfinished transaction 'tx'", 1)
    p = producer(s).write("orders", [b"x"], 1)
    run("transactions list", "/ tx kafka open")
    run("transactions show tx", "PARTICIPANTS orders-1")
    run("transactions abort tx")
    equal(p.end(True), FENCED)
