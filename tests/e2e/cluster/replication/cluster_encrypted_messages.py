"""Encrypted messages go through failovers, outboxes, repairs and backups of a cluster."""
from behaviours_stage import open_channel
from cluster_backup import back_up, restore
from cluster_damage import refills, wait_sound
from cluster_harness import cluster
from encrypted_messages import (BACKGROUND_START, alter, annotate, files_with, key_options, read, require_annotated, secret_body, send, stop,
                                verify)
from harness import equal, poll, require
from replicas import QUORUM, WITHIN, declare, lead_from

BODIES = [secret_body(number, 40_000 if number % 10 == 0 else 600) for number in range(30)]


def encrypted_cluster(t):
    group = cluster(t, 3, key_options(t), one_replica=".*")
    poll("all nodes encrypt", lambda: all(node.api("GET", "vhosts/%2F")["encrypted"] for node in group), WITHIN)
    return group


def expiring_to(queue):
    return {"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}


def outbox_of(node):
    return next(each["outbox"] for each in node.api("GET", "cluster")["nodes"] if each["name"] == node.name)


def fill_outboxes(t, sender, receiver, vhost="/"):
    """The targets take one message each. The others wait in a node's outbox, and in one between journals."""
    for name, kind, keys in (("classic", {}, {"ha-mode": "exactly", "ha-params": 1}), ("quorum", QUORUM, {})):
        receiver.api("PUT", f"policies/{vhost.replace('/', '%2F')}/full-{name}",
                     {"pattern": f"^target-{name}", "definition": {"max-length": 1, "overflow": "reject-publish", **keys}}, 201)
        open_channel(t, receiver, vhost=vhost).queue(f"target-{name}", durable=True, arguments=kind)
        open_channel(t, sender, vhost=vhost).queue(name, durable=True, arguments=expiring_to(f"target-{name}"))
        send(sender, "", name, BODIES, vhost)
    poll("the outboxes fill", lambda: outbox_of(sender) == 2 * (len(BODIES) - 1), WITHIN)


def test_a_new_leader_decrypts_and_an_altered_replica_is_refilled(t):
    mq1, mq2, mq3 = group = encrypted_cluster(t)
    bodies = [*BODIES, secret_body(30, 777)]
    for name, arguments in (("quorum", QUORUM), ("modified", QUORUM), ("stream", {"x-queue-type": "stream"})):
        send(mq2, "", declare(group, name, mq1, arguments), bodies if name == "quorum" else BODIES)
    annotate(mq1, "modified")
    mq1.kill()
    require((read(mq3, "quorum", 31), read(mq3, "stream", 30)) == (bodies, BODIES), "the new leaders have all messages")
    require_annotated(mq3, "modified")
    mq1.start(WITHIN)
    wait_sound(group)
    # First the start finds it, and then the leader's read or the scrub.
    for environment in ({}, BACKGROUND_START):
        stop(mq2)
        alter(mq2, 777)
        equal(verify(t, mq2.data_dir, group.options)[0], 65, "the exit code of verify")
        before, mq2.environment = refills(mq2), environment
        mq2.start(WITHIN)
        wait_sound(group)
        mq2.posthorn("cluster", "transfer", "quorum", "--to", mq2.name)
        require(read(mq3, "quorum", 31) == bodies, "no consumer notices")
        poll("the replica is refilled", lambda before=before: refills(mq2) > before, WITHIN)
        wait_sound(group)
    lead_from(group, "quorum", mq2)
    require(read(mq3, "quorum", 31) == bodies, "the refilled replica has all messages")
    group.stop()
    equal(files_with(group.directory), [])


def test_outboxes_are_delivered_by_their_node_and_by_its_backup(t):
    mq1, mq2, _ = group = encrypted_cluster(t)
    fill_outboxes(t, mq1, mq2)
    backup, alone = back_up(t, mq1)["path"], t.node("alone", options=group.options, start=False)
    restore(t, backup, alone)
    alone.start(WITHIN)
    for name in ("classic", "quorum"):
        mq1.api("DELETE", f"policies/%2F/full-{name}", status=204)
    for node in (mq2, alone):
        for queue in ("target-classic", "target-quorum"):
            require(read(node, queue, len(BODIES)) == BODIES, f"{queue} has all messages in order")
    group.stop()
    alone.stop()
    equal(files_with(t.directory), [])


def test_an_outbox_with_an_unknown_key_waits_and_is_erased_with_its_virtual_host(t):
    """A crash right after the deletion leaves such an outbox. Here, the key ids are changed instead."""
    mq1, mq2, _ = group = encrypted_cluster(t)
    mq2.api("PUT", "vhosts/gone", {}, 201)
    poll("the virtual host is known", lambda: len(mq1.api("GET", "vhosts")) == 2, WITHIN)
    mq2.keep_on_one_node(".*", "gone")
    fill_outboxes(t, mq1, mq2, "gone")
    stop(mq1)
    alter(mq1, 600, offset=20)
    mq1.start(WITHIN)
    group.wait_formed(timeout=WITHIN)
    poll("the messages are kept", lambda: outbox_of(mq1) >= 2 * (len(BODIES) - 1), WITHIN)
    mq1.api("DELETE", "vhosts/gone", status=204)
    poll("the outboxes are erased", lambda: outbox_of(mq1) == 0, WITHIN)
    stop(mq1)
    equal(verify(t, mq1.data_dir, group.options)[0], 0, "the exit code of verify")
