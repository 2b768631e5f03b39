"""Federated exchanges in pairs, chains, rings and meshes."""
import itertools

from behaviours_stage import bodies
from harness import equal
from link_stage import eventually, posthorn_site, rabbitmq_site

# An edge leads from an upstream to a downstream.
PAIR, RING, MESH = [(0, 1), (1, 0)], [(0, 1), (1, 2), (2, 0)], list(itertools.permutations(range(3), 2))


def paths_from(path, edges, hops):
    """Yields the path, and each continuation of up to `hops` edges that visits no site twice."""
    yield path
    for upstream, downstream in edges if hops else ():
        if upstream == path[-1] and downstream not in path:
            yield from paths_from((*path, downstream), edges, hops - 1)


def connect(sites, edges, hops):
    for each in sites:
        each.channel.exchange("x", "topic", durable=True)
    for upstream, downstream in edges:
        sites[downstream].upstream(sites[upstream].uri(), max_hops=hops)
    for each in sites:
        each.policy("^x$", federation_upstream_set="all")
    for at, each in enumerate(sites):
        eventually("links", lambda: [link["state"] for link in each.links()], ["running" for _, downstream in edges if downstream == at])


def check_once_per_path(sites, edges, hops):
    """Links keep their order, so a message that still circulates would arrive with one of the later waves."""
    connect(sites, edges, hops)
    for each in sites:
        each.subscribe("out", "x", "k")
    for at, each in enumerate(sites):
        eventually("bound links", lambda: len({one["destination"][:-2] for one in each.link_bindings("x")}), sum(up == at for up, _ in edges))
    paths = [path for at in range(len(sites)) for path in paths_from((at,), edges, hops)]
    for wave in range(len(sites) + 2):
        for at, each in enumerate(sites):
            each.publish("k", [b"wave %d from %d" % (wave, at)], "x")
        for at, each in enumerate(sites):
            expected = [b"wave %d from %d" % (wave, path[0]) for path in paths if path[-1] == at]
            equal(sorted(bodies(each.take("out", len(expected)))), expected, f"messages at site {at}")
    for at, each in enumerate(sites):
        if each.is_posthorn:
            forwarded = (len(sites) + 2) * sum(path[-1] == at for path in paths if len(path) > 1)
            eventually(f"forwarded and pending at site {at}",
                       lambda: [sum(link[field] for link in each.links()) for field in ("forwarded", "pending")], [forwarded, 0])
    for each in sites:
        equal(each.channel.call("queue.delete", queue="out").message_count, 0, "late messages")
    if all(each.is_posthorn for each in sites):  # RabbitMQ leaves bindings behind in a mesh.
        for each in sites:
            each.wait_bound("x")


def three_sites(t):
    return [posthorn_site(t, name) for name in "abc"]


def test_three_sites_in_a_ring_fall_silent(t):
    """[link 4]"""
    check_once_per_path(three_sites(t), RING, 10)


def test_pairs_rings_and_meshes(t):
    """[link 4]"""
    sites = three_sites(t)
    for count, edges, hops in ((2, PAIR, 5), (3, RING, 1), (3, MESH, 1), (3, MESH, 5)):
        check_once_per_path([each.neighbour() for each in sites[:count]], edges, hops)


def test_a_ring_of_virtual_hosts(t):
    """[link 4]"""
    here = posthorn_site(t)
    check_once_per_path([here, here.neighbour(), here.neighbour()], RING, 10)


def test_a_ring_and_a_mesh_with_rabbitmq(t):
    """[link 4]"""
    first, second = posthorn_site(t, "a"), posthorn_site(t, "b")
    for edges in (RING, MESH):
        check_once_per_path([rabbitmq_site(t), first.neighbour(), second.neighbour()], edges, 5)


def test_a_binding_travels_up_to_max_hops(t):
    first = posthorn_site(t)
    sites = [first, *(first.neighbour() for _ in range(3))]
    connect(sites, [(0, 1), (1, 2), (2, 3)], 2)
    sites[3].subscribe("out", "x", "far")
    sites[1].wait_bound("x", "far")
    equal([(hop["vhost"], hop["hops"]) for hop in sites[1].link_bindings("x")[0]["arguments"]["x-bound-from"]],
          [(sites[2].vhost, 1), (sites[3].vhost, 2)])
    sites[1].subscribe("out", "x", "near")
    sites[0].wait_bound("x", "near")
    sites[1].publish("far", [b"m"], "x")
    hops = sites[3].expect("out", [b"m"])[0].properties["headers"]["x-received-from"]
    equal([hop["vhost"] for hop in hops], [sites[2].vhost, sites[1].vhost])
