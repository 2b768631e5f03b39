"""A cluster of an earlier release is upgraded and then encrypted, node by node, under the loads of crowd.py and turn_ledger.py."""
import turn_ledger
from actor_encryption import found_in, key_options
from behaviours_stage import bodies, confirming
from cluster_care import READY, formed
from cluster_scaling import away, is_not_critical, leads_may_move, note_load
from cluster_turns import audit, runner_of
from crowd import crowd, declare_all
from harness import equal, poll
from replicas import WITHIN, wait_whole


def fill_classic_queues(group, body):
    """Each node has a queue, which has one replica until all are upgraded."""
    for node in group:
        with node.connect() as connection:
            channel = confirming(connection.channel())
            channel.queue(f"classic-{node}", durable=True)
            channel.publish("", f"classic-{node}", body, delivery_mode=2)
            channel.confirm(timeout=WITHIN)


def test_queues_streams_and_actors_lose_nothing(t, older):
    group = formed(t, start=False)
    older.found(group, older.ledger_node())
    declare_all(group)
    for kind in ("first", "second"):
        runner_of(group, kind)
    fill_classic_queues(group, "sent to the earlier release")
    queues, actors = leads_may_move(crowd(t, group)), turn_ledger.load(t, group, rate=15)

    def restart_each(options):
        for node in group:
            wait_whole(group)
            actors.go_on(group, 60)
            others = [each for each in group if each is not node]
            poll(f"{node} may stop", lambda node=node: is_not_critical(node), WITHIN)
            with away(queues, node, lambda node=node: equal(node.terminate(WITHIN)[0], 0, f"the exit code of {node}")):
                queues.go_on(others)
                actors.go_on(others, 30)
                node.binary = turn_ledger.ledger_node(t)
                node.options += options
                node.start(WITHIN)
                poll(f"{node} is ready", lambda node=node: node.http_get(READY)[0] == 200, WITHIN)
                wait_whole(group)

    restart_each([])
    restart_each(key_options(t))
    poll("all nodes encrypt", lambda: all(node.api("GET", "vhosts/%2F").get("encrypted") for node in group), WITHIN)
    fill_classic_queues(group, "sent with a key")
    restart_each([])  # New leaders read clear and encrypted records.
    audit(t, actors)
    note_load(t, queues)
    channel, sent = group[0].connect().channel(), ["sent to the earlier release", "sent with a key"]
    for node in group:
        channel.consume(f"classic-{node}")
        equal(bodies(channel.deliveries(2, WITHIN)), [each.encode() for each in sent], f"the classic queue of {node}")
    equal([node for node in group if node.exited()], [], "nodes that have ended")
    group.stop()
    equal(set().union(*(found_in(node, sent) for node in group)), {sent[0]}, "clear bodies on disk")
