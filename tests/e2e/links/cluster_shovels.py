"""Shovels and federation links in clusters: failover, and exactly once between two clusters."""
import collections
import contextlib

from cluster_harness import cluster
from harness import equal
from link_stage import FAST_LOGINS, WITHIN, eventually, numbers, posthorn_site, rabbitmq_site, rejecting, site
from link_traffic import CUTS, traffic
from replicas import QUORUM, wait_whole

MESSAGES_PER_FAULT = 20_000  # In the long form.


def cluster_sites(t, name):
    """Returns a cluster of three, and a site for each of its nodes."""
    group = cluster(t, 3, FAST_LOGINS, down_after=2, relayed=True, label=name)
    sites = [site(t, each) for each in group]
    sites[0].api("PUT", "cluster-name", {"name": name})
    return group, sites


@contextlib.contextmanager
def failure(group, node, kind):
    fail, recover = {"kill": (node.kill, node.spawn), "freeze": (node.freeze, node.thaw),
                     "partition": (lambda: group.relays.isolate(node), group.relays.mend)}[kind]
    fail()
    yield
    recover()
    wait_whole(group)


def runner_and_other(group, sites, name="s"):
    """Returns the node that runs the link, and the site of another node."""
    wait_whole(group)
    runner = sites[0].wait_link(name)["node"]
    return next(each for each in group if each.name == runner), next(each for each in sites if each.node.name != runner)


def test_two_clusters_deliver_once_and_in_order(t):
    """[link 2]"""
    sides = {name: cluster_sites(t, name) for name in ("source", "destination")}
    share, prefetch = (MESSAGES_PER_FAULT, 1000) if t.suite.options.rounds else (500, 100)
    load = traffic(t, sides["source"][1], sides["destination"][1], prefetch=prefetch)
    load.flow(100)
    for group, _ in sides.values():
        wait_whole(group)
    faults = [("kill", "source"), ("kill", "destination"), ("cut", "between"), ("partition", "source"), ("partition", "destination")]
    done = collections.Counter()
    for number in range(t.rounds(len(faults))):
        kind, side = faults[number % len(faults)]
        due = max(3 * prefetch, (number + 1) * share - len(load.publisher.confirmed))
        if kind == "cut":
            load.flow(due)
            load.cut(*CUTS[done["cut between"] % len(CUTS)])
        else:
            group, sites = sides[side]
            busy = [each["node"] for each in sites[0].links() + sites[0].api("GET", "queues/~")]
            victim = t.random.choice([each for name in busy for each in group if each.name == name])
            load.flow(due)
            load.failed = victim
            with failure(group, victim, kind):
                load.flow(3 * prefetch)  # Each link has to go on without that node.
            load.failed = None
        done[f"{kind} {side}"] += 1
        if t.suite.options.rounds:
            print(f"      fault {number + 1}: {kind} {side}, {len(load.publisher.confirmed):,} confirmed", flush=True)
    load.publish(done.total() * share - len(load.publisher.confirmed))
    t.note(f"faults: {dict(done)}")
    equal(load.finish(), {})


def test_one_copy_runs_and_a_deleted_link_stays_deleted(t):
    """[link 3]"""
    (group, sites), there = cluster_sites(t, "here"), posthorn_site(t, "there")
    sites[0].shovel(src_uri=there.uri(), dest_uri=there.uri())

    def connections():
        return {each["name"] for each in there.api("GET", "connections") if each["client_properties"].get("connection_name") == "Shovel s"}
    for kind in ("partition", "freeze"):
        runner, other = runner_and_other(group, sites)
        before = connections()
        with failure(group, runner, kind):
            other.node.wait_down(runner)
            other.wait_link()
            if kind == "partition":
                eventually("connections of the isolated copy", lambda: before & connections(), set())
            there.publish("in", numbers(20))
            there.expect("out", numbers(20))
        eventually("the shovel's connections", lambda: len(connections()), 2)
        there.wait_consumers("in", 1)

    runner, other = runner_and_other(group, sites)
    with failure(group, runner, "kill"):
        other.node.wait_down(runner)
        other.wait_link()
        other.delete_shovel()
        eventually("links and their connections", lambda: (other.links(), connections()), ([], set()))
        there.publish("in", numbers(20))
    other.shovel("later", src_uri=there.uri(), src_queue="other", dest_uri=there.uri())
    for each in sites:
        each.wait_link("later")
        equal(len(each.links()), 1)
    equal((there.counts("in"), there.ready("out")), ((20, 0), 0))


def test_a_link_leaves_a_node_that_is_cut_off_from_its_cluster(t):
    here, (group, sites) = posthorn_site(t), cluster_sites(t, "there")
    sites[0].declare("far", QUORUM)
    uris = [each.uri() for each in sites]
    here.shovel("push", dest_uri=uris, dest_queue="far")
    here.shovel("pull", src_uri=uris, src_queue="far")
    here.wait_link("push")
    wait_whole(group)
    for name, end in (("push", "dest_uri"), ("pull", "src_uri")):
        used = here.wait_link(name)[end]
        with failure(group, next(each.node for each in sites if each.shown() == used), "partition"):
            here.publish("in", numbers(20))
            here.expect("out", numbers(20))


def check_delete_after_across_failover(t, there):
    group, sites = cluster_sites(t, "here")
    sites[0].declare("in", QUORUM, numbers(12))
    sites[0].shovel(dest_uri=there.uri(), src_delete_after=20, src_prefetch_count=5)
    sites[0].wait_link(remaining=8, pending=0)
    sites[0].wait_stored("in", 0)
    runner, other = runner_and_other(group, sites)
    runner.kill()
    other.node.wait_down(runner)
    other.publish("in", numbers(12, 40))
    eventually("shovels", lambda: other.names("parameters/shovel"), [])
    there.expect("out", numbers(20))
    other.wait_ready("in", 20)
    other.expect("in", numbers(20, 40))


def test_delete_after_counts_across_failover(t):
    """[link 8]"""
    check_delete_after_across_failover(t, posthorn_site(t, "there"))


def test_delete_after_counts_across_failover_towards_rabbitmq(t):
    """[link 8]"""
    check_delete_after_across_failover(t, rabbitmq_site(t))


def test_full_queues_on_any_node_lose_nothing(t):
    """[link 7]"""
    group, sites = cluster_sites(t, "here")
    group[0].keep_on_one_node(".*")
    for at, each in enumerate(sites):
        each.declare(f"in{at}", messages=numbers(30))
        sites[at - 1].declare(f"out{at}", rejecting(10) | (QUORUM if at == 0 else {}))
        each.shovel(f"s{at}", src_queue=f"in{at}", dest_queue=f"out{at}")
    for at, each in enumerate(sites):
        eventually(f"out{at} is full", lambda: each.ready(f"out{at}") >= 10, True)
    group.stop()
    for each in group:
        each.spawn()
    group.wait_formed(timeout=WITHIN)
    for at, each in enumerate(sites):
        each.expect(f"out{at}", numbers(30))
        each.wait_stored(f"in{at}", 0)
