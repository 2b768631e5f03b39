"""Tests ask the management API who leads a replicated queue, and move the lead."""
from harness import poll

QUORUM = {"x-queue-type": "quorum"}
WITHIN = 60.0


def leader_of(group, queue, asked=None):
    def named():
        name = (asked or group[0]).api("GET", f"queues/%2F/{queue}").get("leader")
        return next((each for each in group if each.name == name), None)
    return poll(f"{queue} has a leader", named, WITHIN)


def wait_whole(group):
    """Waits until every journal group has a leader, and a replica on each node that votes and answers."""
    names = sorted(each.name for each in group)

    def lacking():
        return [each for each in group[0].api("GET", "cluster")["groups"]
                if not each["leader"] or sorted(replica["node"] for replica in each["replicas"]) != names
                or not all(replica["votes"] and replica["running"] and replica["lag"] is not None for replica in each["replicas"])]
    group.wait_formed(group.nodes, WITHIN)
    try:
        poll("all groups have all their replicas", lambda: not lacking(), WITHIN)
    except AssertionError as error:
        raise AssertionError(f"{error}: {lacking()}") from None


def wait_replicated(node, *queues):
    for queue in queues:
        poll(f"{queue} has three replicas", lambda queue=queue: len(node.api("GET", f"queues/%2F/{queue}").get("online", ())) == 3, WITHIN)


def transfer(queue, to):
    to.api("POST", "cluster/transfer", {"vhost": "/", "queue": queue, "to": to.name}, 204)


def lead_from(group, queue, node):
    wait_whole(group)
    if leader_of(group, queue, node) is not node:
        transfer(queue, node)
    poll(f"{node} leads {queue}", lambda: leader_of(group, queue, node) is node, WITHIN)


def lead_shard_from(group, service, node):
    """Moves the leader of the service's only shard to this node."""
    def shard():
        return node.api("GET", f"actors/shards?name={service}")[0]

    wait_whole(group)
    if shard()["leader"] != node.name:
        node.api("POST", "cluster/transfer", {"group": shard()["id"], "to": node.name}, 204)
    poll(f"{node} leads {service}", lambda: shard()["leader"] == node.name, WITHIN)


def declare(group, queue, node, arguments=None):
    """Makes a replicated queue that this node leads."""
    with node.connect() as connection:
        connection.channel().queue(queue, durable=True, arguments=QUORUM if arguments is None else arguments)
    lead_from(group, queue, node)
    return queue
