"""MQTT on three nodes. Consecutive clients connect to different nodes."""
import itertools
import resource
import time

import mqtt_connections
import mqtt_delivery
import mqtt_durability
import mqtt_interop
import mqtt_owners
import mqtt_retained
import mqtt_sessions
import mqtt_wills
from cluster_harness import cluster
from harness import equal, poll, require, skip
from mqtt_access import ANN, add_user
from mqtt_exactly_once import run_through
from mqtt_raw import connect_frame, subscribe_frame, will_of
from mqtt_stage import scenarios_of, stage
from older_release import upgrade
from replicas import wait_whole


def three_nodes(t, down_after=2, **arguments):
    """Returns a cluster whose Raft groups for MQTT exist, and a stage on it."""
    group = cluster(t, 3, ["--password-hash", "sha256", "--threads-io", "3"], down_after=down_after, **arguments)
    s = stage(t, group.nodes)
    for _ in group:
        s.persistent().subscribe("unused").disconnect()
    wait_whole(group)
    return group, s


def play_scenarios(t, *modules):
    group, _ = three_nodes(t, down_after=None)
    failures = []
    for test in itertools.chain(*map(scenarios_of, modules)):
        try:
            test(t, nodes=group.nodes)
        except AssertionError as error:
            failures.append(error)
    if failures:
        raise AssertionError("\n".join(map(str, failures))) from failures[0]


def test_delivery_between_nodes(t):
    """[mqtt 1] [mqtt 13] [mqtt 14] [mqtt 15]"""
    play_scenarios(t, mqtt_delivery, mqtt_interop)


def test_sessions_and_shares_move_between_nodes(t):
    """[mqtt 7] [mqtt 16]"""
    play_scenarios(t, mqtt_sessions, mqtt_durability)


def test_takeovers_and_wills_between_nodes(t):
    """[mqtt 8] [mqtt 9] [mqtt 10]"""
    play_scenarios(t, mqtt_connections, mqtt_wills)


def test_a_session_belongs_to_its_user_on_every_node(t):
    group, s = three_nodes(t, down_after=None)
    add_user(s)
    for _ in group:
        poll("the node knows the user", lambda: s.refusal(**ANN) == 0)
    mqtt_owners.keeps_connections(s)
    mqtt_owners.keeps_stored_sessions(s)


def test_a_will_on_a_slow_link_precedes_the_new_connections_messages(t):
    """[mqtt 9] The device's node has fast links to both others, so its messages could overtake a will between those."""
    group, s = three_nodes(t, down_after=None, relayed=True)
    for near in group:
        far = [each for each in group if each is not near]
        topic = s.topic(near.name)
        witnesses = [connect(node=node).subscribe(topic) for node in far for connect in (s.connect, s.persistent)]
        group.relays.delay(*far, 0.05)
        for retain, will_delay in itertools.product((False, True), (0, 600)):
            previous = s.connect(node=near, session_expiry=will_delay, will=will_of(topic, retain=retain, will_delay=will_delay))
            s.connect(node=near, client_id=previous.id).publish(topic, "back")
            for each in witnesses:
                each.expect("gone", "back")
        group.relays.delay(*far, 0)


def test_retained_messages_on_every_node(t):
    """[mqtt 11] [mqtt 12]"""
    play_scenarios(t, mqtt_retained)


def survive_lost_nodes(t, survive, rounds):
    """Each round loses another node, which stays down until the survivors have been checked."""
    group, _ = three_nodes(t)
    for victim in itertools.islice(itertools.cycle(t.random.sample(group.nodes, 3)), t.rounds(rounds)):
        group.start()
        wait_whole(group)
        s = stage(t, sorted(group.nodes, key=lambda each: each is not victim))
        survive(s, victim.kill)
        s.close()


def test_sessions_and_retained_messages_survive_their_node(t):
    """[mqtt 4] [mqtt 7] [mqtt 11]"""
    survive_lost_nodes(t, mqtt_durability.survive_sessions, 1)


def test_wills_fire_once_when_their_node_dies(t):
    """[mqtt 10]"""
    def survive(s, outage):
        bystander = s.connect(node=s.nodes[1], will=will_of(s.root, "still connected"))
        witness = mqtt_durability.survive_wills(s, outage)
        s.node.start()
        s.persistent(node=s.node)
        witness.silent(1.5)
        bystander.disconnect()
    survive_lost_nodes(t, survive, 1)


def test_one_cut_link_publishes_no_will(t):
    """[mqtt 10]"""
    group, s = three_nodes(t, relayed=True)
    witnesses = [s.connect(node=node, will=will_of(s.root)).subscribe(s.root) for node in group]
    for pair in itertools.combinations(group, 2):
        group.relays.cut(*pair)
        for each in witnesses:
            each.silent(2)
        group.relays.mend()
        wait_whole(group)
    for each in witnesses:
        each.ping()


def test_any_node_is_killed_at_each_qos_2_step(t):
    """[mqtt 6]"""
    survive_lost_nodes(t, mqtt_durability.survive_each_qos_2_step, 3)


def kills(t, group):
    """Every fourth victim stays down until messages flow without it."""
    victims = itertools.chain.from_iterable(t.random.sample(group.nodes, 3) for _ in itertools.count())
    for number, victim in zip(range(t.rounds(3)), victims):
        victim.kill()
        if number % 4 == 0:
            yield
        victim.start(60)
        yield


def test_qos_2_under_kill_9_loses_and_doubles_nothing(t):
    """[mqtt 6] The long form is --rounds 100."""
    group, s = three_nodes(t)
    run_through(s, kills(t, group))


def test_qos_2_to_a_shared_subscription_under_kills(t):
    """[mqtt 6] [mqtt 16] A lost connection's messages return to the group later, so newer ones may overtake them."""
    group, s = three_nodes(t)
    run_through(s, kills(t, group), f"$share/g/{s.root}", is_ordered=False)


def test_a_restarted_node_routes_to_existing_subscribers_at_once(t):
    """[mqtt 5]"""
    (first, second, third), s = three_nodes(t)
    third.kill()
    first.wait_down(third)
    offline, live = s.persistent(node=first).subscribe(s.root), s.connect(node=second).subscribe(s.root)
    offline.disconnect()
    third.start()
    equal(s.connect(node=third).try_publish(s.root, "x"), 0)
    live.expect("x")
    s.resume(offline).expect("x")


def test_a_minority_serves_only_clean_sessions_and_the_newest_duplicate_survives(t):
    """[mqtt 8]"""
    group, s = three_nodes(t, relayed=True)
    alone, other = group[0], group[1]
    older, listener = s.connect(node=other), s.connect(node=alone).subscribe(s.root, 0)
    group.relays.isolate(alone)
    for each in group.nodes[1:]:
        alone.wait_down(each)
    equal(stage(t, [alone]).refusal(clean=False, session_expiry=60), 0x88)
    newer = s.connect(client_id=older.id, node=alone, will=will_of(s.root))
    newer.publish(s.root, "local", 0)
    listener.expect("local")
    group.relays.mend()
    older.closed_with(0x8E)
    wait_whole(group)
    s.connect(node=other).publish(s.root, "remote")
    listener.expect("remote")
    newer.ping()
    newer.drop()
    listener.expect("gone")


def test_a_reconnect_storm_writes_no_cluster_metadata(t):
    """[mqtt 20] One client in fifty is persistent. The long form, --rounds 100, has 10,000 clients and checks the time."""
    count, file_limit = 100 * t.rounds(6), resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    if file_limit < count + 100:
        raise skip(f"{count} clients exceed the limit of {file_limit} open files")
    resource.setrlimit(resource.RLIMIT_NOFILE, (file_limit, file_limit))
    group, s = three_nodes(t, down_after=None)

    def storm():
        s.close()
        since, clients = time.monotonic(), []
        for n in range(count):
            clients.append(s.raw(4, t.random.choice(s.nodes)))
            clients[n].send(connect_frame(4, f"device{n}", clean=n % 50 != 0) + subscribe_frame(4, {s.topic(n): 1, s.root: 0}))
        for each in clients:
            equal((each.wait("connack").code, each.wait("suback").payload), (0, b"\1\0"))
        return clients, time.monotonic() - since

    def metadata_index():
        return max(each["schema_index"] or 0 for node in group for each in node.api("GET", "cluster")["nodes"])
    storm()
    wait_whole(group)
    poll("leaders and replicas are spread", lambda: not group[0].api("GET", "cluster")["spreading"], 60)
    before = metadata_index()
    clients, seconds = storm()
    s.connect().publish(s.root, "to all", 0)
    equal({each.take().payload for each in clients}, {b"to all"})
    equal(metadata_index(), before, "the index of the metadata log")
    t.note(f"{count} clients reconnected and subscribed in {seconds:.1f} s")
    require(count != 10_000 or seconds < 10, "the storm took more than 10 s")


def test_mqtt_through_an_upgrade(t, older):
    one, _, three = group = cluster(t, down_after=2, start=False)
    older.start_mixed(group, three)
    s = stage(t, group.nodes)
    for source, target in ((one, three), (three, one)):
        reader = s.persistent(node=target).subscribe(f"from/{source}", 1)
        s.connect(node=source).publish(f"from/{source}", "mixed", 1, retain=True)
        equal(reader.take().payload, b"mixed")
    add_user(s)
    device = s.persistent(node=three).subscribe("door", 1)
    device.disconnect()
    s.resume(device, node=one).disconnect()
    s.resume(device, node=three).disconnect()
    upgrade(t, group, three)
    s.resume(device).disconnect()
    mqtt_owners.require_refused(s, device.id, **ANN)
    reader = s.persistent(node=three).subscribe("news", 1)
    s.connect(node=one).publish("news", "first", 1)
    equal(reader.take().payload, b"first")
    equal(reader.subscribe(f"from/{three}", 1).take().payload, b"mixed", "the message that the older node has retained")
