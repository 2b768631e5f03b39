"""The permissions of an external user travel with the Kafka requests that a node forwards."""
from harness import equal, poll
from kafka_raw import DEADLINE
from kafka_stage import three_nodes
from tokens import Key, static_flags


def test_forwarded_group_requests_have_the_permissions_of_the_token(t):
    key = Key()
    s = three_nodes(t, "--kafka-single-address", "true", *static_flags(t, key))
    topic = s.topic("orders")
    for group in ("mine", "theirs"):
        s.commit(group, topic, 7)
    token = key.token(sub="guest", scope="posthorn.read:%2F/orders posthorn.read:%2F/group%3Amine")
    for node in s.nodes:
        client = s.connect(node)
        equal(client.login("", token).error, 0)
        poll("the own group is readable", lambda at=client: at.committed("mine", topic).offset == 7, DEADLINE)
        equal(client.committed("theirs", topic).error, 30)
