"""Topics in the metadata of a cluster."""
import base64
import http.client
from concurrent.futures import ThreadPoolExecutor

from cluster_harness import cluster
from harness import equal, poll, require
from kafka_admin import SET, alter, grow, settings_of, topics_of
from kafka_login import PASSWORD, SCRAM, add_user, permit, scram
from kafka_settings import ineffective
from kafka_stage import stage, three_nodes
from kafka_topology import TYPE, refusals
from older_release import upgrade

WITHIN = 60


def test_every_node_follows_the_changes_of_a_topic(t):
    """[kafka 18] [kafka 26]"""
    s = three_nodes(t, environment=SCRAM, down_after=2)
    one, two, three = s.nodes
    s.topic("t", 3)
    s.produce(s.topic("again"), [b"old"])
    s.produce("t", [b"kept"], 2)
    s.commit("g", "again", 1)
    for node in s.nodes:
        refusals(node)(406, "", "call", "queue.delete", queue="t-0")
    add_user(s)
    three.terminate(WITHIN)
    s.cluster.wait_formed()
    first, second = s.connect(one), s.connect(two)
    old = first.metadata("again").id
    equal([grow(first, "t", 4), alter(second, "t", (SET, "flush.ms", "7")), first.delete_topic("again").error], [0, 0, 0])
    new = second.create_topic("again", 2).id
    require(new not in (old, bytes(16)), "the id is new")
    s.cluster.start()
    for node in s.nodes:
        client = s.connect(node)
        equal(scram(client, "anna").prove(), 0)
        equal((topics_of(client), settings_of(client, "t"), client.metadata("again").id), ({"t": 4, "again": 2}, {"flush.ms": "7"}, new))
    equal((s.values("t", 2), s.produce("t", [b"new"], 3), s.values("again"), s.committed("g", "again")), ([b"kept"], 0, [], -1))
    two.kill()
    three.kill()
    equal(first.create_topic("minority", timeout_ms=300).error, 7)
    s.cluster.start()


def test_each_node_reports_the_size_of_its_replicas(t):
    s = three_nodes(t)
    for topic in (s.topic("replicated"), s.topic("single", factor=1)):
        s.produce(topic, [bytes(1000)])
    clients = [s.connect(node) for node in s.nodes]

    def sizes(name):
        return [topic.partitions[0].size for client in clients
                for topic in client.call("DescribeLogDirs", topics=None).directories[0].topics if topic.name == name]
    equal([each > 1000 for each in sizes("single")], [True])
    poll("all replicas have the batch", lambda: sizes("replicated") == 3 * sizes("single"), WITHIN)


def test_more_in_sync_replicas_than_a_majority_are_a_problem(t):
    s = three_nodes(t)
    topic = s.topic(configs={"min.insync.replicas": 3})
    poll("the setting is listed", lambda: ineffective(s) == {"min.insync.replicas": 1}, WITHIN)
    equal(alter(s.connect(), topic, (SET, "min.insync.replicas", "2")), 0)
    poll("a majority meets the setting", lambda: not ineffective(s), WITHIN)


def test_a_thawed_node_rejects_an_old_password_by_scram_and_http(t):
    s = three_nodes(t, environment=SCRAM, down_after=2)
    one, _, three = s.nodes
    one.api("PUT", "users/anna", {"password": PASSWORD, "tags": "management"}, 201)
    permit(one, status=201)
    exchange = scram(s.connect(three), "anna")
    web = http.client.HTTPConnection("127.0.0.1", three.http_port, timeout=WITHIN)
    login = {"Authorization": "Basic " + base64.b64encode(f"anna:{PASSWORD}".encode()).decode()}
    web.request("GET", "/api/whoami", headers=login)
    require(b"anna" in web.getresponse().read(), "the password works")
    three.freeze()
    one.wait_down(three)
    with ThreadPoolExecutor() as pool:
        proof = pool.submit(exchange.prove)
        one.api("PUT", "users/anna", {"password": "new", "tags": "management"}, 204)
        web.request("GET", "/api/whoami", headers=login)
        three.thaw()
        equal((proof.result(), web.getresponse().status), (58, 401))
    web.close()
    equal(scram(s.connect(three), "anna").prove("new"), 0)


def test_topics_through_an_upgrade(t, older):
    _, _, three = group = cluster(t, down_after=2, start=False, listeners=["kafka"], environment=SCRAM)
    older.start_mixed(group, three)
    s = stage(t, group)
    add_user(s)
    three.api("PUT", "exchanges/%2F/t", {"type": TYPE, "durable": True}, 201)
    equal((s.produce("t", [b"a"]), scram(s.connect(three), "anna").prove()), (0, 0))
    upgrade(t, group, three)
    equal((s.produce("t", [b"b"]), scram(s.connect(three), "anna").prove()), (1, 0))
