"""Durable and shared subscriptions, with the frames that Qpid JMS sends, and the recipes of docs/broker/activemq.md."""
from concurrent.futures import ThreadPoolExecutor

from amqp10_addresses import add_ann, consumed, queues_of, selector, send_all, session_of
from amqp10_raw import ends
from harness import equal, poll
from management import door


def durable(topic, *capabilities, **fields):
    return {"address": topic, "durable": 2, "expiry_policy": "never", "distribution_mode": "copy", "capabilities": ["topic", *capabilities], **fields}


def test_a_null_source_returns_the_subscription_after_a_crash(t):
    """[amqp10 14]"""
    node = t.node()
    session_of(node, container_id="shop").receiver(durable("a.>", filter=selector("n = 1")), name="s")
    for number in (1, 2):
        send_all(session_of(node), "topic://a.b", str(number), application={"n": number})
    node.kill()
    node.start()
    one = session_of(node, container_id="shop")
    equal(one.manage("GET", "/queues/amqp10-durable-shop:s")[1]["message_count"], 1)
    for asker, name in ((session_of(node), "s"), (one, "s|2"), (one, "s|global")):
        with ends("detach", "amqp:not-found"):
            asker.receiver(None, name=name)
    found = one.receiver(None, name="s")
    source = found.remote.source
    equal((source.address, source.filter, source.expiry_policy, source.capabilities), ("a.>", selector("n = 1"), "never", ["topic"]))
    equal(consumed(found), ["1"])
    equal((found.detach().error, queues_of(node)), (None, []))


def test_only_an_unused_subscription_is_replaced(t):
    """[amqp10 14]"""
    node = t.node()
    for kind in ("classic", "quorum"):
        door(node).ask("PUT", f"vhosts/{kind}", {"default_queue_type": kind}, 201)
        one, twin = (session_of(node, container_id="shop", hostname=f"vhost:{kind}") for _ in range(2))
        first = one.receiver(durable("a"), name="s")
        equal(one.manage("GET", "/queues/amqp10-durable-shop:s")[1]["type"], kind)
        send_all(one, "topic://a", "old")
        for source in (durable("a"), durable("b"), durable("a", "shared"), None):
            with ends("detach", "amqp:resource-locked"):
                twin.receiver(source, name="s")
        equal(first.flow(1).one().body, "old")
        first.detach(closed=False)
        for source in (durable("b"), durable("b", filter=selector("TRUE"))):
            changed = twin.receiver(source, name="s")
            for topic in "ab":
                send_all(one, "topic://" + topic, topic)
            equal([each.body for each in changed.drain()], ["b"])
            changed.detach(closed=False)


def test_a_shared_subscription_ends_with_its_last_member(t):
    """[amqp10 14]"""
    node = t.node()
    one, two = session_of(node, container_id="one"), session_of(node, container_id="two")
    members = [one.receiver(durable("t", "shared", "global"), name="s|global"), two.receiver(durable("t", "shared", "global"), name="s|global2"),
               one.receiver(durable("t", "shared"), name="s"), one.receiver(durable("t", "shared"), name="s|2"),
               *(each.receiver(durable("t", "shared", "global", durable=0), name="s|global-volatile1") for each in (one, two))]
    names = ["amqp10-durable-one:s", "amqp10-durable-s", "amqp10-shared-s"]
    send_all(one, "topic://t", "1", "2")
    equal([each.flow(1).one().settle().body for each in members], ["1", "2"] * 3)
    with ends("detach", "amqp:resource-locked", "topic or filter"):
        two.receiver(durable("other", "shared", "global"), name="s|global3")
    unsubscriber = session_of(node).receiver(None, name="s|global", desired_capabilities=["shared", "global"])
    equal(unsubscriber.detach().error.condition, "amqp:resource-locked")
    equal(([each.detach().error for each in members[::2]], queues_of(node)), ([None] * 3, names))
    equal(([each.detach().error for each in members[1::2]], queues_of(node)), ([None] * 3, []))


def test_a_member_can_join_while_the_last_one_leaves(t):
    """[amqp10 14]"""
    node = t.node()

    def join_and_leave(durability):
        one = session_of(node)
        publisher = one.sender(f"/topic/t{durability}")
        for _ in range(25):
            member = one.receiver(durable(f"t{durability}", "shared", "global", durable=durability), name="s|global")
            equal((publisher.send("x").kind, member.detach().error), ("accepted", None))
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(join_and_leave, (0, 0, 2, 2)))


def test_similar_names_are_separate_subscriptions(t):
    """[amqp10 14]"""
    node = t.node()
    names = [("a:b", "c"), ("a", "b:c"), ("a", "b|1"), ("a", "b|2"), ("a\n", "ü" * 100 + "1"), ("a\n", "ü" * 100 + "2")]
    for container, name in names:
        one = session_of(node, container_id=container)
        one.receiver(durable("t"), name=name)
        one.end()
    equal(len(queues_of(node)), len(names))


def test_answering_the_brokers_detach_keeps_the_subscription(t):
    node = t.node()
    ann = add_ann(node, ".*", ".*", ".*")
    link = ann.receiver(durable("t"), name="s")
    door(node).ask("PUT", "permissions/%2F/ann", {"configure": ".*", "write": ".*", "read": ""}, 204)
    send_all(ann, "topic://t", "kept")
    equal(link.expect("detach").error.condition, "amqp:unauthorized-access")
    link.post("detach", closed=True)
    send_all(ann, "topic://t", "also kept")
    equal(consumed(session_of(node).receiver(queues_of(node)[0])), ["kept", "also kept"])


def test_a_network_of_brokers_and_a_dead_letter_queue(t):
    east, west = t.node("east"), t.node("west")
    for node, name, other in ((east, "east", west), (west, "west", east)):
        api = door(node)
        api.ask("PUT", "cluster-name", {"name": name}, 204)
        api.ask("PUT", "parameters/federation-upstream/%2F/other", {"value": {"uri": f"amqp://guest:guest@127.0.0.1:{other.port}"}}, 201)
        api.ask("PUT", "policies/%2F/network", {"pattern": r"^(orders|amq\.topic)$", "definition": {"federation-upstream": "other"}}, 201)
    here, there = session_of(east), session_of(west)
    send_all(there, "orders", "lamp")
    equal(here.receiver("orders", credit=1).one().body, "lamp")
    news = here.receiver("topic://news.>", credit=1)
    publisher = there.sender("/topic/news.today")
    poll("the subscription has reached the other site", lambda: publisher.send("extra").kind == "accepted")
    equal(news.one().body, "extra")

    rules = {"dead-letter-exchange": "", "dead-letter-routing-key": "ActiveMQ.DLQ", "delivery-limit": 6}
    door(east).ask("PUT", "policies/%2F/dlq", {"pattern": "^jobs", "definition": rules, "apply-to": "classic_queues"}, 201)
    dead, worker = here.receiver("ActiveMQ.DLQ", credit=1), here.receiver("jobs", credit=10)
    send_all(here, "jobs", "poison")
    for _ in range(7):
        worker.one().settle("modified", delivery_failed=True)
    equal(dead.one().body, "poison")
