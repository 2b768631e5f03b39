"""Encryption at rest of durable actors, workflows, and the actors of MQTT and links, on one node."""
import contextlib
import os
import pathlib

import actor_markers
from amqp_raw import closed, gone
from applications import GUEST, WITHIN, call
from cluster_harness import cluster, write_secret
from harness import equal, poll, require
from link_stage import posthorn_site
from markers import is_in
from mqtt_raw import will_of
from mqtt_stage import own_stage
from turn_ledger import ledger_node, tell


def key_options(t):
    return ["--store-key-file", write_secret(os.path.join(t.directory, "master"))]


def found_in(node, texts):
    """The node must have ended."""
    stored = b"".join(each.read_bytes() for each in pathlib.Path(node.data_dir).rglob("*") if each.is_file())
    return {text for text in texts if is_in(text, stored)}


class markers(set):
    """Remembers the markers that it has made."""

    def __init__(self, label):
        super().__init__()
        self.label = label

    def __call__(self, feature):
        text = f"{self.label}-{feature.replace(' ', '-')}"
        self.add(text)
        return text


def diary_node(t, options=()):
    node = cluster(t, 1, ["--password-hash", "sha256", *options], actor_markers.ENVIRONMENT, start=False)[0]
    node.binary, node.is_clustered = ledger_node(t), False
    node.start(WITHIN)
    return node


def test_clear_and_encrypted_actors_mix(t):
    node, clear, hidden = diary_node(t), markers("clear"), markers("hidden")
    actor_markers.send(node, clear, "old")
    node.kill()
    equal(found_in(node, clear), set(clear), "the markers in a store without a key")
    node.options += key_options(t)
    node.start(WITHIN)
    actor_markers.send(node, hidden, "new")
    actor_markers.write_diary(node, clear, "twin")
    node.kill()
    equal(found_in(node, hidden), set(), "the markers in an encrypted store")
    node.start(WITHIN)
    for mark, name in ((clear, "old"), (hidden, "new")):
        actor_markers.check(node, mark, name)
        equal(call(node, f"diary/{name}/Diary", {}, mark("idempotency key"), GUEST).status, 409, "another request with a used key")

    def search():
        return node.posthorn("actors", "search", "diary", "index", clear("actor index")).stdout.split()
    equal(search(), ["diary/old", "diary/twin"], "a clear and a hashed index value")
    equal(call(node, "diary/old/Words", {"text": "a turn hashes the index value"}, user=GUEST).status // 100, 2)
    equal(search(), ["diary/old", "diary/twin"], "two hashed index values")


def test_a_message_that_crashes_the_node_is_recognized(t):
    node = diary_node(t, key_options(t))
    node.api("PUT", "queues/%2F/diaries", {"durable": True}, 201)

    def is_dead_lettered():
        if node.exited():
            node.spawn()
        # The node may have crashed before it stored the message.
        with contextlib.suppress(OSError, gone, closed), node.connect() as connection:
            tell(connection.channel(), "diary/a", "Failure", {"text": "hidden-poison", "aborts": True})
        return "the message is dead-lettered" in node.log()
    poll("the message is dead-lettered", is_dead_lettered, 2 * WITHIN, 0.2)
    node.stop()
    require("SIGABRT" in node.log(), "the handler has not crashed")
    equal(found_in(node, ["hidden-poison"]), set())


def test_mqtt_state_goes_with_the_key_of_its_virtual_host(t):
    s = own_stage(t, *key_options(t))
    tenant = {"user": "tenant:guest", "password": "guest"}

    def create_tenant():
        s.api("PUT", "vhosts/tenant", status=201)

    def leave_will(**login):
        client = s.persistent(will=will_of(s.topic("will"), "hidden-will", will_delay=3000), **login)
        client.publish(s.root, "hidden-retained", retain=True)
        client.disconnect(4)  # This code keeps the will.
        return client

    create_tenant()
    kept, shredded = leave_will(), leave_will(**tenant)
    s.api("DELETE", "vhosts/tenant", status=204)
    equal(s.node.terminate(WITHIN)[0], 0)
    equal(found_in(s.node, ["hidden-will", "hidden-retained"]), set())
    s.node.start(WITHIN)
    create_tenant()
    # A clean start ends the earlier session, and publishes its will if that can be read.
    for client, login, retained, wills in ((kept, {}, ["hidden-retained"], ["hidden-will"]), (shredded, tenant, [], [])):
        witness = s.connect(**login).subscribe(s.topic("#"))
        witness.expect(*retained)
        s.persistent(client_id=client.id, clean=True, **login).publish(s.root, "end", retain=True)
        witness.expect(*wills, "end")
    equal(s.queues("amq.mqtt.dead"), [], "requests have failed")


def test_an_exactly_once_link_stores_no_clear_parcel(t):
    source = posthorn_site(t, options=key_options(t))
    destination, sent = source.neighbour(), [f"hidden-parcel-{number}".encode() for number in range(20)]
    source.declare("from", messages=sent)
    destination.declare("to")
    source.shovel(src_queue="from", dest_uri=destination.uri(), dest_queue="to")
    destination.expect("to", sent)
    source.node.kill()
    equal(found_in(source.node, ["hidden-parcel", "amq.link/"]), {"amq.link/"})
