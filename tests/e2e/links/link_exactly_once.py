"""Exactly-once links between standalone nodes: kills, cuts, and the parcel that the source reserves."""
import os
import shutil

from behaviours_stage import bodies
from harness import equal, poll, require
from link_stage import WITHIN, eventually, numbers, posthorn_site, quoted, rejecting, two_sites, wire
from link_traffic import CUTS, DUPLICATED, INVENTED, LOST, REORDERED, traffic, violations


def test_kills_and_cuts_at_either_end(t):
    """[link 2]"""
    source, destination = two_sites(t)
    load = traffic(t, [source], [destination])
    for _ in range(t.rounds(1)):
        for victim in (source, destination):
            load.flow(500)
            victim.restart()
        for cut in CUTS:
            load.flow(500)
            load.cut(*cut)
    equal(load.finish(), {})


def test_killed_and_restarted_link_actors(t):
    """[link 3]"""
    source, destination = two_sites(t)
    load = traffic(t, [source], [destination])
    load.flow(300)
    eventually("links", lambda: len(source.links() + destination.links()), 5)
    paths = [(each, quoted(link["path"])) for each in (source, destination) for link in each.links()]
    for action in ("kill", "restart") * t.rounds(1):
        before = sum(each.relays.connections for each in load.wires.values())
        for each, path in paths:
            each.api("POST", f"actors/{action}?path={path}")
        poll("the four remote ends reconnect", lambda: sum(each.relays.connections for each in load.wires.values()) >= before + 4, WITHIN)
        load.flow(300)
    equal(load.finish(), {})
    for queue in source.names("queues"):
        source.wait_consumers(queue, 1)


def test_the_checker_finds_each_violation(_):
    for arrived, expected in (([0, 1, 3], {}), ([0, 1, 3, 2], {}), ([0, 3], {LOST: [1]}), ([0, 1, 2, 2, 3], {DUPLICATED: [2]}),
                              ([1, 0, 3], {REORDERED: [0]}), ([0, 1, 3, 4], {INVENTED: [4]})):
        equal(violations(arrived, {0, 1, 3}, 4), expected, str(arrived))


def test_the_checker_fails_a_link_that_does_not_wait_for_confirms(t):
    source, destination = two_sites(t)
    load = traffic(t, [source], [destination], ["pushed", "pulled"], ack_mode="on-publish")
    load.flow(100)
    for each in load.wires.values():
        each.cut("swallow", "requests")  # One shovel's publishes vanish, and the other's acknowledgements.
    load.publish(500)
    source.wait_stored("pushed", 0)
    poll("both cuts meet traffic", lambda: all(each.relays.hits for each in load.wires.values()), WITHIN)
    for each in load.wires.values():
        each.mend()
    found = load.finish()
    require(LOST in found.get("pushed", {}) and DUPLICATED in found.get("pulled", {}), f"the checker found only {found}")


def stuck_parcel(t, *cut):
    """Publishes 30 messages behind a cut. Returns the sites, the wire, and the size of the parcel that the source has reserved."""
    here, there = two_sites(t)
    between = wire(t, there.node)
    here.declare("in", messages=[b"first"])
    here.shovel(dest_uri=there.uri(between.port), src_prefetch_count=10)
    there.expect("out", [b"first"])
    here.wait_stored("in", 0)
    between.cut(*cut)
    here.publish("in", numbers(30))
    size = poll("the link has taken a parcel", lambda: here.wait_link()["pending"], WITHIN)
    require(size <= 10, f"the parcel has {size} messages")
    here.wait_ready("in", 30 - size)
    return here, there, between, size


def test_a_parcel_stays_reserved_through_a_restart(t):
    """[link 2]"""
    here, there, between, size = stuck_parcel(t, "swallow", "responses")
    there.wait_ready("out", size)
    between.cut("reset")
    here.wait_link(state="terminated")
    equal(here.ready("in"), 30 - size)
    here.restart()
    here.expect("in", numbers(size, 30))
    eventually("unacknowledged messages", lambda: here.api("GET", "queues/~/in")["messages_unacknowledged"], size)
    between.mend()
    here.publish("in", [b"last"])
    there.expect("out", [*numbers(size), b"last"])
    here.wait_stored("in", 0)


def test_deleting_a_link_drains_its_parcel(t):
    here, there, between, size = stuck_parcel(t, "stall")
    here.delete_shovel()
    eventually("links", here.links, [])
    between.mend()
    there.expect("out", numbers(size))
    here.wait_stored("in", 30 - size)
    here.expect("in", numbers(size, 30))


def test_deleting_a_link_requeues_its_parcel_if_the_destination_is_unreachable(t):
    """[link 3]"""
    here, there, between, _ = stuck_parcel(t, "swallow")
    between.cut("reset")
    here.delete_shovel()
    here.wait_ready("in", 30)
    here.declare("synced", messages=[b"m"])
    between.mend()
    here.restart()
    here.shovel("later", src_queue="other")
    here.wait_link("later")
    equal((len(here.links()), there.ready("out")), (1, 0))
    here.expect("in", numbers(30))


def test_deleting_a_blocked_link_requeues_only_what_has_not_arrived(t):
    here, there = two_sites(t)
    here.declare("in", messages=numbers(30))
    there.declare("out", rejecting(4))
    here.shovel(dest_uri=there.uri(), src_prefetch_count=10)
    here.wait_link(blocked_status="blocked")
    here.delete_shovel()
    here.wait_ready("in", 26)
    equal(bodies(there.take("out", 4) + here.take("in", 26)), numbers(30))


def test_a_parcel_with_priorities_and_transient_messages_resumes_after_a_kill(t):
    here, there = two_sites(t)
    here.declare("in", {"x-max-priority": 2})
    for number, body in enumerate(numbers(12)):
        here.publish("in", [body], priority=number // 6, delivery_mode=1 + number % 2)
    there.declare("out", rejecting(4))
    here.shovel(dest_uri=there.uri())
    there.wait_ready("out", 4)
    here.restart()
    there.expect("out", [b"6", b"7", b"8", b"9", b"11", b"1", b"3", b"5"])
    here.wait_stored("in", 0)


def test_links_of_one_name_do_not_share_a_position(t):
    destination = posthorn_site(t, "destination")
    for source in two_sites(t) * 2:
        source.declare("in", messages=numbers(5))
        source.shovel(dest_uri=destination.uri(), src_delete_after=5)
        destination.expect("out", numbers(5))
        eventually("shovels", lambda: source.names("parameters/shovel"), [])


def test_delete_after_counts_across_a_kill(t):
    """[link 8]"""
    here, there = two_sites(t)
    for limit in (20, "queue-length"):
        here.declare("in", messages=numbers(20))
        there.declare("out", rejecting(8))
        here.shovel(dest_uri=there.uri(), src_delete_after=limit, src_prefetch_count=3)
        there.wait_ready("out", 8)
        here.publish("in", numbers(20, 40))
        here.restart()
        there.expect("out", numbers(20))
        eventually("shovels", lambda: here.names("parameters/shovel"), [])
        here.wait_ready("in", 20)
        here.expect("in", numbers(20, 40))


def test_a_restored_end_skips_no_new_message(t):
    """The other end remembers positions that the backup does not have."""
    here, there = two_sites(t)
    sources = {"queue": {}, "stream": {"x-queue-type": "stream"}}
    for name, arguments in sources.items():
        here.declare(name, arguments)
        there.declare(name)
        here.shovel(name, src_queue=name, dest_queue=name, dest_uri=there.uri())
        here.wait_consumers(name, 1)

    def forward(*limits):
        for name in sources:
            here.publish(name, numbers(*limits))
            there.expect(name, numbers(*limits))

    backups = {each: os.path.join(t.directory, f"backup{number}") for number, each in enumerate((here, there))}
    for each, path in backups.items():
        equal(t.posthorn("backup", each.node.data_dir, path).returncode, 0)

    def restore(site):
        site.node.stop()
        shutil.rmtree(site.node.data_dir)
        equal(t.posthorn("restore", backups[site], site.node.data_dir).returncode, 0)
        site.node.start()
        site.api("POST", "activate")

    forward(10)
    restore(here)
    forward(10, 15)
    del sources["stream"]  # Its position is at the destination, so it is copied again from there.
    here.wait_stored("queue", 0)
    restore(there)
    forward(15, 20)
