"""Definitions, settings and habits of RabbitMQ 3.x keep their meaning."""
from harness import equal, require
from link_stage import two_sites
from migration import operator

QUORUM = {"x-queue-type": "quorum"}


def deliveries_until_dropped(where, queue):
    """Returns None if a message survives 30 failed deliveries."""
    where.publish(queue, [b"m"])
    for count in range(30):
        message = where.channel.get(queue, False)
        if not message:
            return count
        where.channel.send("basic.reject", delivery_tag=message.delivery_tag, requeue=True)
    where.channel.get(queue, True)
    return None


def test_quorum_queues_keep_having_no_delivery_limit(t):
    here, there = two_sites(t)
    here.api("PUT", "policies/~/all", {"pattern": "", "definition": {"max-length": 9}})
    here.api("PUT", "policies/~/limit", {"pattern": "^by-policy", "priority": 1, "definition": {"delivery-limit": 24}})
    for name, version, more, is_exempt in (("old", "3.10.8", {}, True), ("by-policy", "3.13.7", {}, True), ("new", "4.0.5", {}, False),
                                           ("by-argument", "3.10.8", {"x-delivery-limit": 2}, False)):
        report = here.api("POST", "definitions?report=true",
                          {"rabbit_version": version, "queues": [{"vhost": "/", "name": name, "arguments": QUORUM | more}]})
        equal((report["taken"], "delivery limit" in str(report["warnings"])), (1, is_exempt), name)
    here.restart()
    exported, copy = here.api("GET", "definitions/~"), here.neighbour()
    require(not exported["parameters"], "RabbitMQ would reject the export")
    copy.api("POST", "definitions/~", exported)
    shell = operator(t, there.node, "guest")
    shell.run("migrate", "--from", f"127.0.0.1:{here.node.http_port}", "--vhost", "/", says=["no delivery limit"])
    shell.run("migrate", "cancel")
    for where in (here, copy, there):
        where.declare("old", QUORUM)
        shown = where.api("GET", "queues/~/old")
        equal((shown["arguments"], shown["policy"], shown.get("operator_policy")), (QUORUM, "all", None))
        equal([deliveries_until_dropped(where, each) for each in ("old", "by-policy", "by-argument", "new")], [None, 25, 3, 21])
    shell.run("clear_parameter", "-p", "/", "no-default-delivery-limit", "queues")
    equal(deliveries_until_dropped(there, "old"), 21)
