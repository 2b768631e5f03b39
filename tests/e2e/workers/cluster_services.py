"""Stored services in a cluster, a backup and a standby site: docs/operating/workers.md."""
from applications import GUEST, call, request
from cluster_backup import back_up, found_with
from cluster_harness import cluster
from cluster_shards import NO_SPREAD, SPREAD_SOON, wait_for
from cluster_standby import add_standbys, start_following, wait_followed
from harness import equal, poll, require
from older_release import upgrade
from replicas import WITHIN, wait_whole
from services import STOCK, delete_and_register_again, register, releases, serve, shop, stop
from worker_client import actor, body, caller, connection, manifest, worker

NAMES = [f"stock/{number}" for number in range(12)]
WITH_CART = shop("2", [STOCK, actor("cart", "add")])


def wait_accepted(t, node, served):
    def is_welcome():
        one = connection(t, node)
        answer = one.hello(manifest=body(served))
        one.close()
        require(answer["t"] == "welcome" or answer["retry"], str(answer))
        return answer["t"] == "welcome"
    poll("the node accepts workers", is_welcome, WITHIN, 0.1)


def add_to_all(t, node, names=tuple(NAMES)):
    """Returns the distinct replies. A request is repeated while its shard has no leader."""
    client, key = caller(t, node), t.unique("key")

    def add(name):
        return poll(f"{name} replies", lambda: client.call("request", to=name, type="add", body=b"{}", within=0, key=key).get("body"), WITHIN)
    return {add(name) for name in names}


def leaders(node):
    return [each["leader"] for each in node.api("GET", "actors/shards?name=shop")]


def test_a_deploy_reaches_all_nodes_and_transfers_no_leadership(t):
    one, two, three = group = cluster(t, options=NO_SPREAD)
    wait_accepted(t, one, shop())
    first = serve(t, one)
    equal(add_to_all(t, one), {b'[1,"1"]'})
    second = serve(t, two, WITH_CART)
    poll("all nodes have the release", lambda: all(releases(each) == ("2", ["1", "2"]) for each in group), WITHIN)
    equal((add_to_all(t, three), add_to_all(t, three, ["cart/a"])), ({b'[2,"2"]'}, {b'[1,"2"]'}))
    equal(len(leaders(three)), 3)
    equal([each for each in group if " now, because " in each.log()], [])
    stop(one, first)
    stop(two, second)
    equal(three.posthorn("services", "use", "shop", "1").returncode, 0)
    delete_and_register_again(t, three, lambda: None)


def test_the_first_calls_of_a_new_service_wait_for_its_leaders(t):
    """A call token allows no more after that wait than before it."""
    group = cluster(t)
    allowed = [{"kind": f"kind{number}", "prefix": "own.", "handlers": ["add"]} for number in range(12)]
    holder = {"Authorization": "Bearer " + request(group[0], "POST", "/api/tokens", {"subject": "anna", "allow": allowed}, GUEST).body["token"]}
    for number in range(12):
        node, kind = group[number % 3], f"kind{number}"
        worker(t, node, manifest(f"service{number}", actor(kind, "add"), shards=8))
        if number % 2:
            equal(request(node, "POST", f"/actors/{kind}/other/add?wait=0", user=None, headers=holder).status, 403)
        equal([call(each, f"{kind}/{each.name}/add?wait=0", user=GUEST).status for each in group], [202] * 3)


def test_a_service_moves_from_one_node_to_a_cluster_and_through_a_backup(t):
    one, two, _ = group = cluster(t, options=SPREAD_SOON, start=False)
    one.is_clustered = False
    one.start()
    register(t, one, WITH_CART)
    client = caller(t, one)
    for name in NAMES:
        client.tell(name, "add")
    one.kill()
    one.is_clustered = True
    group.start()
    wait_whole(group)
    wait_for("the shards are spread", lambda: leaders(two), lambda now: set(now) == {each.name for each in group})
    serve(t, two, WITH_CART)
    equal(add_to_all(t, two), {b'[2,"2"]'})
    backup = back_up(t, two)["path"]
    group.stop()
    new = cluster(t, 2, start=False, label="new")
    found_with(t, backup, new)
    wait_accepted(t, new[1], WITH_CART)
    serve(t, new[1], WITH_CART)
    equal((add_to_all(t, new[1]), add_to_all(t, new[1], ["cart/a"])), ({b'[3,"2"]'}, {b'[1,"2"]'}))
    equal(len(leaders(new[1])), 3)


def test_a_promoted_standby_has_the_service(t):
    group = cluster(t, 1)
    far, = add_standbys(group)
    start_following(far)
    wait_accepted(t, group[0], shop())
    serve(t, group[0])
    add_to_all(t, group[0])
    wait_followed(far, far)
    far.api("POST", "cluster/promote?force=true", status=202)
    group[0].kill()
    poll("the standby leads", lambda: far.healthy() and far.posthorn("actors", "send", "stock/x", "add").returncode == 0, WITHIN)
    serve(t, far)
    equal(add_to_all(t, far), {b'[2,"1"]'})


def test_a_service_keeps_its_states_through_an_upgrade(t, older):
    one, _, three = group = cluster(t, down_after=2, start=False)
    older.start_mixed(group, three)
    wait_accepted(t, one, shop())
    serve(t, one)
    equal(add_to_all(t, three), {b'[1,"1"]'})
    upgrade(t, group, three)
    wait_accepted(t, three, shop())
    equal(add_to_all(t, three), {b'[2,"1"]'})
