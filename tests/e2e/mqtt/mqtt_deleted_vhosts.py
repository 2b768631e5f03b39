"""A virtual host that is created again has no MQTT state of its predecessor, and loses none of its own."""
import signal

from cluster_mqtt import three_nodes
from harness import equal, poll
from mqtt_raw import will_of
from mqtt_stage import own_stage

PLANT = {"user": "plant:guest", "password": "guest"}
KEEP_WILL = 4


def create(s):
    s.api("PUT", "vhosts/plant", {}, 201)


def delete(s):
    s.api("DELETE", "vhosts/plant", status=204)


def retainers(s):
    return s.api("GET", "actors/names?prefix=amq.mqtt/r")


def expect_retained(s, *payloads, node=None):
    """The retained messages arrive in the order of their topics, so the last one proves that no other exists."""
    reader = s.connect(node=node, **PLANT)
    reader.publish("z", "last", retain=True)
    reader.subscribe("#").expect(*payloads, "last")
    reader.disconnect()


def test_a_session_and_its_will_end_with_their_virtual_host(t):
    s = own_stage(t)
    create(s)
    for crashes in (False, True):
        old = s.persistent(will=will_of("status", will_delay=3000), **PLANT).subscribe("status")
        old.disconnect(KEEP_WILL)
        delete(s)
        if crashes:
            s.node.kill()
            s.node.start()
        create(s)
        witness = s.connect(**PLANT).subscribe("status")
        new = s.resume(old, is_present=False, **PLANT)
        new.publish("status", "back")
        witness.expect("back")
        new.disconnect()
        s.resume(new, **PLANT).silent()


def test_retained_messages_stay_deleted_after_a_crash_and_new_ones_stay(t):
    s = own_stage(t)
    create(s)
    for name in "abc":
        s.connect(**PLANT).publish(name, "old", retain=True)
        delete(s)
        s.node.kill()
        s.node.start()
        create(s)
        expect_retained(s)
    s.connect(**PLANT).publish("d", "new", retain=True)
    s.api("PUT", "vhosts/plant", {"description": "changed"}, 204)
    s.node.kill()
    s.node.start()
    expect_retained(s, "new")
    equal(len(retainers(s)), 1)
    delete(s)
    poll("the retained messages are erased", lambda: not retainers(s))


def replace_while_each_node_is_away(t, leave, come_back):
    group, s = three_nodes(t)
    create(s)
    expect_retained(s)
    for index, away in enumerate(group.nodes):
        s.node = group.nodes[index - 1]
        s.connect(node=s.node, **PLANT).publish("a", "old", retain=True)
        leave(away)
        delete(s)
        create(s)
        s.connect(node=s.node, **PLANT).publish("b", "new", retain=True)
        come_back(away)
        group.wait_formed(group.nodes, 60)
        s.node = away
        s.api("PUT", f"vhosts/barrier{index}", {}, 201)
        expect_retained(s, "new", node=away)


def test_a_thawed_node_erases_nothing_of_the_new_virtual_host(t):
    replace_while_each_node_is_away(t, lambda node: node.process.send_signal(signal.SIGSTOP),
                                    lambda node: node.process.send_signal(signal.SIGCONT))


def test_a_crashed_node_brings_back_nothing_of_the_old_virtual_host(t):
    replace_while_each_node_is_away(t, lambda node: node.kill(), lambda node: node.start(60))
