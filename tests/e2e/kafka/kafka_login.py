"""Logins, permissions and virtual hosts of Kafka clients."""
import base64
import hashlib
import hmac
import pathlib
import struct
import sys

from cluster_harness import cluster
from harness import equal, library, poll, require, run_program
from kafka_admin import SET, alter, describe, grow, topics_of, with_kafkajs_admin
from kafka_batches import records_of
from kafka_raw import client as raw_client
from kafka_stage import current_python, one_node
from transport import authority, client_context, tls_options, tls_socket, v1

SCRAM = {"POSTHORN_ACCESS_SCRAM": "true"}
MECHANISMS = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]
PASSWORD = "correct-horse"


def permit(s, configure=".*", write=".*", read=".*", user="anna", vhost="%2F", status=204):
    s.api("PUT", f"permissions/{vhost}/{user}", {"configure": configure, "write": write, "read": read}, status)


def add_user(s, user="anna", vhost="%2F"):
    s.api("PUT", f"users/{user}", {"password": PASSWORD, "tags": ""}, 201)
    permit(s, user=user, vhost=vhost, status=201)


class scram:
    """Asks for a challenge of SCRAM-SHA-256."""

    def __init__(self, client, user):
        equal(client.call("SaslHandshake", mechanism="SCRAM-SHA-256").error, 0)
        self.client, self.first = client, f"n={user},r=mine"
        self.challenge = client.call("SaslAuthenticate", token=f"n,,{self.first}").token.decode()
        self.fields = dict(each.split("=", 1) for each in self.challenge.split(","))

    def prove(self, password=PASSWORD, nonce=None, header="biws"):
        """Returns the error code, and checks the server's signature."""
        salted = hashlib.pbkdf2_hmac("sha256", password.encode(), base64.b64decode(self.fields["s"]), int(self.fields["i"]))
        key, server_key = (hmac.digest(salted, each, "sha256") for each in (b"Client Key", b"Server Key"))
        final = f"c={header},r={nonce or self.fields['r']}"
        transcript = f"{self.first},{self.challenge},{final}".encode()
        proof = bytes(a ^ b for a, b in zip(key, hmac.digest(hashlib.sha256(key).digest(), transcript, "sha256")))
        response = self.client.call("SaslAuthenticate", token=f"{final},p={base64.b64encode(proof).decode()}")
        equal(response.token, b"" if response.error else b"v=" + base64.b64encode(hmac.digest(server_key, transcript, "sha256")))
        return response.error


def shop(t):
    """Only a client that has logged in as shop:anna sees the topic `orders`."""
    s = one_node(t, environment=SCRAM)
    s.api("PUT", "vhosts/shop", {}, 201)
    add_user(s, vhost="shop")
    s.api("PUT", "exchanges/shop/orders", {"type": "x-partitioned", "durable": True}, 201)
    return s


LOGINS = """
import sys, confluent_kafka, kafka
address, password, *mechanisms = sys.argv[1:]
for each in mechanisms:
    print(*confluent_kafka.Producer({"bootstrap.servers": address, "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": each,
                                     "sasl.username": "shop:anna", "sasl.password": password}).list_topics(timeout=30).topics)
    print(*kafka.KafkaConsumer(bootstrap_servers=address, security_protocol="SASL_PLAINTEXT", sasl_mechanism=each,
                               sasl_plain_username="shop:anna", sasl_plain_password=password).topics())
"""


def test_older_python_clients_log_in(t):
    """[kafka 25]"""
    library("confluent_kafka")
    library("kafka")
    equal(run_program(sys.executable, "-c", LOGINS, shop(t).bootstrap, PASSWORD, *MECHANISMS), ["orders"] * 6)


def test_current_python_clients_log_in(t):
    """[kafka 25]"""
    equal(run_program(current_python(), "-c", LOGINS, shop(t).bootstrap, PASSWORD, *MECHANISMS), ["orders"] * 6)


def test_kafkajs_logs_in(t):
    """[kafka 25]"""
    s = shop(t)
    for each in MECHANISMS:
        sasl = {"mechanism": each, "username": "shop:anna", "password": PASSWORD}
        equal(with_kafkajs_admin(s, "console.log(...await admin.listTopics())", sasl=sasl), ["orders"])


def test_wrong_logins_are_refused(t):
    """[kafka 25] [kafka 26]"""
    s = one_node(t, environment=SCRAM)
    add_user(s)
    offered = s.connect().call("SaslHandshake", mechanism="GSSAPI")
    equal((offered.error, offered.mechanisms), (33, MECHANISMS))
    equal(s.connect().call("SaslAuthenticate", token=f"\0anna\0{PASSWORD}").error, 34)
    for mechanism, tokens in (("PLAIN", ("", PASSWORD, "\0anna\0", "\0anna\0wrong", f"guest\0anna\0{PASSWORD}", f"\0none:anna\0{PASSWORD}")),
                              ("SCRAM-SHA-512", ("", "n,,n=anna", "p=tls-unique,,n=anna,r=x", "n,a=guest,n=anna,r=x", "n,,n=a=b,r=x"))):
        for token in tokens:
            client = s.connect()
            client.call("SaslHandshake", mechanism=mechanism)
            equal(client.call("SaslAuthenticate", token=token).error, 58, repr(token))
            client.wait_closed()
    earlier = scram(s.connect(), "anna")
    equal(earlier.prove(), 0)
    equal(earlier.client.call("SaslHandshake", mechanism="PLAIN").error, 34)
    for wrong in ({"password": "wrong"}, {"nonce": earlier.fields["r"]}, {"header": "eSws"}):
        equal(scram(s.connect(), "anna").prove(**wrong), 58, str(wrong))
    unknown, again = (scram(s.connect(), "nobody") for _ in range(2))
    equal((unknown.fields["s"], len(unknown.challenge), unknown.prove()), (again.fields["s"], len(earlier.challenge), 58))
    again.client.send("Metadata").wait_closed()
    require(PASSWORD not in pathlib.Path(s.node.log_path).read_text(encoding="utf-8"), "the log has no password")


def test_tokens_have_no_headers_after_handshake_0(t):
    """[kafka 25]"""
    s = shop(t)
    right, wrong = s.connect(), s.connect()
    for client, password in ((right, PASSWORD), (wrong, "wrong")):
        equal(client.call("SaslHandshake", 0, mechanism="PLAIN").error, 0)
        token = f"\0shop:anna\0{password}".encode()
        client.write(struct.pack(">i", len(token)) + token)
    equal((right.read_frame(), topics_of(right)), (b"", {"orders": 1}))
    wrong.wait_closed()


def test_scram_verifiers_follow_the_password(t):
    s = one_node(t)
    add_user(s)
    offered = s.connect().call("SaslHandshake", mechanism="SCRAM-SHA-256")
    equal((offered.error, offered.mechanisms), (33, ["PLAIN"]))
    s.node.kill()
    s.node.environment.update(SCRAM)
    s.node.start()
    equal(scram(s.connect(), "anna").prove(), 58, "a password from before the setting")
    s.api("PUT", "users/anna", {"password": PASSWORD, "hashing_algorithm": "argon2id"}, 204)
    s.api("PUT", "users/anna", {"tags": "management"}, 204)
    add_user(s, "a%2Cb%3D")
    s.node.kill()
    s.node.start()
    equal([scram(s.connect(), user).prove() for user in ("anna", "a=2Cb=3D")], [0, 0])
    exported, begun = s.api("GET", "definitions"), scram(s.connect(), "anna")
    s.api("PUT", "users/anna", {"password_hash": s.api("GET", "users/guest")["password_hash"]}, 204)
    equal((begun.prove(), scram(s.connect(), "anna").prove()), (58, 58), "the old password")
    equal(s.api("POST", "definitions?report=true", exported)["warnings"], [])
    equal(scram(s.connect(), "anna").prove(), 0)
    damaged = [{**each, "posthorn_scram": "AAAA"} for each in exported["users"] if each["name"] == "anna"]
    require("SCRAM" in s.api("POST", "definitions?report=true", {"users": damaged})["warnings"][0], "the import warns")
    equal((scram(s.connect(), "anna").prove(), s.connect().login("anna", PASSWORD).error), (58, 0))


def test_scram_salts_do_not_reveal_which_users_exist(t):
    group = cluster(t, 2, ("--scram", "true"), listeners=("kafka",))

    def salts(node):
        return [scram(raw_client(node.ports["kafka"]), user).fields["s"] for user in ("guest", "nobody", "stranger")]
    before = poll("the nodes agree", lambda: (found := salts(group[0])) == salts(group[1]) and found)
    equal(len(set(before)), 3)
    group[1].kill()
    group[1].start()
    equal(salts(group[1]), before)


def test_guest_logs_in_from_loopback_only(t):
    """[kafka 25]"""
    s = one_node(t, "--amqp-proxy-trusted", "127.0.0.1", environment=SCRAM)

    def proxied(address):
        client = s.connect()
        client.write(v1(address))
        return client
    for address, code in (("127.0.0.1", 0), ("192.0.2.1", 58)):
        equal((proxied(address).login("guest", "guest").error, scram(proxied(address), "guest").prove("guest")), (code, code))
    equal(topics_of(proxied("127.0.0.1")), {})
    proxied("192.0.2.1").send("Metadata").wait_closed()


def test_logins_over_tls(t):
    """[kafka 25]"""
    root = authority(t.directory)
    s = one_node(t, *tls_options(root.issue("node"), "peer", root.certificate), listeners=("kafka", "kafkas"), environment=SCRAM)
    for name, user in (("a", "anna"), ("b", "bert")):
        s.produce(s.topic(name), [name.encode()])
        add_user(s, user)
        permit(s, "", "", f"^{name}$", user)
    port = s.node.ports["kafkas"]
    with raw_client(tls_socket(port, client_context(root, root.issue("bert")))) as client:
        equal(topics_of(client), {"b": 1})
    with raw_client(tls_socket(port, client_context(root, root.issue("nobody")))) as client:
        client.send("Metadata").wait_closed()
    options = ("security.protocol=SASL_SSL", f"ssl.ca.location={root.certificate}", "sasl.mechanism=SCRAM-SHA-512",
               "sasl.username=anna", f"sasl.password={PASSWORD}")
    equal(run_program("kcat", "-b", f"127.0.0.1:{port}", *(f"-X{each}" for each in options), "-C", "-t", "a", "-c", "1"), ["a"])


def test_changed_permissions_apply_to_an_open_connection(t):
    """[kafka 25] [kafka 26]"""
    s = one_node(t)
    add_user(s)
    s.commit("g", s.topic("t"), 0)
    client = s.connect()
    equal(client.login("anna", PASSWORD).error, 0)
    topic_id = client.metadata("t").id

    def errors():
        return [alter(client, "t", (SET, "flush.ms", "1")), client.produce("t", [b"x"]).error, client.fetch("t", 0).error,
                describe(client, "t").error, client.commit("g", "t", 0).error]
    equal(errors(), [0] * 5)
    for patterns, expected in ((("^t$", "", ""), [0, 29, 29, 0, 30]), (("", "^t$", ""), [29, 0, 29, 0, 30]),
                               (("", "", "^(t|group:g)$"), [29, 29, 0, 0, 0]), (("", "", "^group:g$"), [29] * 5)):
        permit(s, *patterns)
        equal(errors(), expected, str(patterns))
    for name in ("t", "missing"):
        equal([client.create_topic(name).error, client.delete_topic(name).error, grow(client, name, 2), client.metadata(name, True).error], [29] * 4)
    by_id = client.call("DeleteTopics", topics=[{"name": None, "id": topic_id}]).topics[0]
    equal((by_id.error, by_id.name, topics_of(client), client.call("DescribeLogDirs", topics=None).directories[0].topics), (29, None, {}, []))
    permit(s)
    client.send_fetch("t", 2, max_wait_ms=30000, min_bytes=1)
    permit(s, read="")
    s.produce("t", [b"secret"])
    equal(client.receive().topics[0].partitions[0].error, 29, "a fetch that was waiting")
    s.api("DELETE", "users/anna", status=204)
    client.wait_closed()


def test_virtual_hosts_stay_apart(t):
    """[kafka 25]"""
    s = shop(t)
    s.produce(s.topic("orders", 2), [b"root"])
    s.commit("g", "orders", 1)
    equal(s.connect().login("anna", PASSWORD).error, 58, "no permissions in /")
    anna = s.connect()
    equal(anna.login("shop:anna", PASSWORD).error, 0)
    equal((topics_of(anna), anna.produce("orders", [b"shop"]).base_offset), ({"orders": 1}, 0))
    equal([each.value for each in records_of(anna.fetch("orders", 0).records)], [b"shop"])
    equal(anna.fetch(s.connect().metadata("orders").id, 0).error, 100)
    equal(anna.call("FindCoordinator", 3, key="g").error, 0)
    found = anna.committed("g", "orders")
    equal((found.error, found.offset), (0, -1))
    s.api("DELETE", "vhosts/shop", status=204)
    anna.wait_closed()
    s.api("PUT", "vhosts/shop", {}, 201)
    s.node.kill()
    s.node.start()
    equal((s.api("GET", "queues/shop"), s.values("orders"), s.committed("g", "orders")), ([], [b"root"], 1))
