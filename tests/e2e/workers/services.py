"""Stored services and their releases on a standalone node: docs/operating/workers.md."""
import json

import stored
from cluster_harness import cluster
from harness import equal, poll, require
from turn_ledger import ledger_node
from worker_client import actor, body, caller, connection, manifest, worker, workflow

STOCK = actor("stock", "add")


def standalone(t, label="alone"):
    node = cluster(t, 1, start=False, label=label)[0]
    node.is_clustered = False
    node.start()
    return node


def shop(release="1", kinds=(STOCK,), service="shop"):
    return manifest(service, *kinds, release=release, shards=3)


def serve(t, node, served=None):
    """Each actor counts its messages, and replies with the count and the release."""
    served = served or shop()

    def count(_actor, state, _message):
        number = (state or {"count": 0})["count"] + 1
        return {"state": {"count": number}, "reply": [number, served["release"]]}
    return worker(t, node, served).serve(count)


def stop(node, one):
    one.close()
    poll("the worker is gone", lambda: one.welcome["worker"] not in [each["id"] for each in node.api("GET", "workers")])


def register(t, node, served):
    stop(node, worker(t, node, served))


def require_refused(t, node, served, words):
    answer = connection(t, node).hello(manifest=body(served))
    require(answer["t"] == "error" and answer["retry"] is False and words in answer["text"], f"{words}: {answer}")


def releases(node):
    found = node.api("GET", "services/shop")
    return found["current"], [each["name"] for each in found["releases"]]


def send_error(client, to, message_type="add"):
    return client.call("send", to=to, type=message_type, body=b"{}").get("error")


def test_an_invalid_manifest_is_refused_with_its_reason(t):
    node = standalone(t)
    for kind, words in [
            (actor("amq.mqtt", "add"), "reserved"), (actor("clients", "add"), "reserved"), (actor("a/b", "add"), "name of a kind"),
            (actor("..", "add"), "must not start"), (actor("k"), "no handlers"), (actor("k", "posthorn.cancel"), "reserved"),
            (actor("k", "0x12"), "reserved"), (actor("k", "add", queries=["add"]), "both a message and a query"),
            (workflow("w", "progress"), "reserved"), (workflow("w", "start"), "reserved"), (workflow("w", maps=["m"]), "only an actor"),
            ({**STOCK, "format": "xml"}, "must be 'json'"), ({**STOCK, "version": -1}, "whole number"),
            ({**STOCK, "format": "capnp"}, "lacks its 'state'"), ({**STOCK, "options": {"keepEvents": True}}, "does not apply"),
            ({**STOCK, "type": "activity"}, "one message, 'call'"), ({**actor("k", "call", maps=["m"]), "type": "activity"}, "only an actor"),
            ({**STOCK, "indexes": ["i" * 33]}, "1 to 32"), ({**STOCK, "options": {"timeot": 1}}, "did you mean 'timeout'"),
            ({**STOCK, "options": {"attempts": 0}}, "from 1 to"), ({**STOCK, "options": {"retryMax": 1}}, "must not exceed"),
            ({**STOCK, "options": {"shardBy": "/"}}, "no id contains"), ({**STOCK, "options": {"retention": 1}}, "only a workflow"),
            ({**STOCK, "subscriptions": [{"exchange": "amq.topic", "pattern": "a.*", "message": "add"}]}, "{id}"),
            ({**STOCK, "subscriptions": [{"topic": "t", "message": "take"}]}, "not one of its messages"),
            ({**STOCK, "messages": {"add": {"schema": {"title": "x" * 600_000}}}}, "bytes"),
            ({**STOCK, "messages": {"add": {"schema": {"a": json.loads("[" * 50 + "]" * 50)}}}}, "48 levels")]:
        require_refused(t, node, shop(kinds=[kind]), words)
    require_refused(t, node, shop(kinds=[STOCK, STOCK]), "twice")
    require_refused(t, node, shop(""), "name of a release")
    equal(node.api("GET", "services"), [])


def test_a_release_that_contradicts_the_stored_ones_is_refused(t):
    node = standalone(t)
    register(t, node, shop())
    require_refused(t, node, shop("1", [actor("stock", "take")]), "another manifest")
    require_refused(t, node, shop("2", [workflow("stock")]), "stored as an actor")
    require_refused(t, node, shop("2", [{**STOCK, "options": {"shardBy": "."}}]), "sharded by the whole id")
    require_refused(t, node, shop(service="mall"), "belongs to the service 'shop'")
    equal(releases(node), ("1", ["1"]))


def test_the_workers_of_a_release_may_differ_in_the_defaults_of_their_schemas(t):
    def with_field(**field):
        return shop(kinds=[{**STOCK, "messages": {"add": {"schema": {"anyOf": [{"properties": {"at": field}}]}}}}])

    node = standalone(t)
    register(t, node, with_field(type="number", default=1))
    register(t, node, with_field(type="number", default=2))
    require_refused(t, node, with_field(type="string", default=1), "another manifest")
    equal(releases(node), ("1", ["1"]))


def test_json_workers_and_cpp_programs_share_no_kind(t):
    (name, _), = stored.each_store(t, formats="17")
    require_refused(t, t.node(name), shop(kinds=[actor("plain", "add")]), "C++ program")
    node = standalone(t)
    register(t, node, shop(kinds=[actor("first", "add")]))
    node.terminate()
    node.binary = ledger_node(t)
    node.spawn()
    poll("the program is refused", lambda: "was registered by workers" in node.log())


def test_a_deploy_and_a_rollback_survive_a_crash(t):
    node = standalone(t)
    client = caller(t, node)
    serve(t, node)
    equal(client.request("stock/a", "add"), [1, "1"])
    second = shop("2", [actor("stock", "add", "take")])
    serve(t, node, second)
    serve(t, node)
    equal(client.request("stock/a", "take"), [2, "2"])
    equal(node.posthorn("services", "use", "shop", "1").returncode, 0)
    client.tell("stock/a", "take")
    equal(client.request("stock/a", "add"), [3, "1"], "a type of another release is set aside")
    equal(client.call("request", to="stock/a", type="burn", body=b"{}", within=0)["type"], "posthorn.error", "no release has the type")
    node.restart()
    client = caller(t, node)
    client.tell("stock/b", "add")
    serve(t, node, second)
    require('posthorn_service_release{service="shop",release="1"} 1' in node.http_get("/metrics")[1], "no metric")
    equal(node.posthorn("services", "use", "shop", "2").returncode, 0)
    equal([client.request(name, "add") for name in ("stock/a", "stock/b")], [[5, "2"], [2, "2"]])


def test_crashes_of_the_node_use_up_no_attempt(t):
    node, served = standalone(t), shop(kinds=[{**STOCK, "options": {"attempts": 1}}])
    register(t, node, served)
    caller(t, node).tell("stock/a", "add")
    for number in range(3):
        node.restart()
        waiting = worker(t, node, served)
        while (task := waiting.expect("task"))["actor"] != "stock/a":
            pass
        equal(task["messages"][0].get("attempts", 0), 0)
        caller(t, node).tell(f"stock/{number}", "add")  # Its commit includes all earlier writes.


def test_new_options_reach_an_actor_that_is_awake(t):
    node = standalone(t)
    client = caller(t, node)
    register(t, node, shop("1", [{**STOCK, "options": {"maxLength": 1}}]))
    poll("the mailbox is full", lambda: send_error(client, "stock/a"), interval=0)
    register(t, node, shop("2"))
    equal(send_error(client, "stock/a"), None)


def test_a_deploy_builds_indexes_for_existing_actors(t):
    node = standalone(t)
    client = caller(t, node)
    serve(t, node)
    client.request("stock/a", "add")

    def find(value):
        return client.call("find", kind="stock", index="level", value=value, count=10)

    for version, value in enumerate(["low", "high"]):
        indexing = worker(t, node, shop(value, [{**STOCK, "indexes": ["level"], "version": version}]))
        task = indexing.expect("task")
        equal((task["do"], task["actor"]), ("index", "stock/a"))
        if version > 0:
            node.api("GET", "actors/search?kind=stock&index=level&value=low", status=503)
        indexing.result(task, indexes={"level": value}, state=task["state"], version=version)
        equal(poll("the index is complete", lambda value=value: find(value).get("names")), ["stock/a"])


def test_old_releases_go_unless_a_worker_or_a_kind_needs_them(t):
    node = standalone(t)
    register(t, node, shop("dropped-kind", [STOCK, actor("cart", "add")]))
    serve(t, node, shop("running"))
    for number in range(13):
        register(t, node, shop(str(number)))
    equal(releases(node), ("12", ["dropped-kind", "running", *map(str, range(3, 13))]))
    equal(send_error(caller(t, node), "cart/a"), None)


def delete_and_register_again(t, node, between):
    client, first = caller(t, node), serve(t, node)
    before, _ = client.request("stock/a", "add")
    require("has workers" in node.api("DELETE", "services/shop", status=409)["reason"], "no reason")
    stop(node, first)
    client.tell("stock/a", "add")
    poll("the service is deleted", lambda: node.posthorn("services", "delete", "shop").returncode == 0)
    between()
    client = caller(t, node)
    equal([send_error(client, name) for name in ("stock/a", "stock/new")], ["not_found"] * 2)
    equal(node.api("GET", "services"), [])
    require_refused(t, node, shop(kinds=[workflow("stock")]), "stored as an actor")
    serve(t, node, shop("2", service="mall"))
    equal(client.request("stock/a", "add"), [before + 2, "2"])


def test_a_deleted_service_keeps_its_states_and_messages(t):
    delete_and_register_again(t, standalone(t), lambda: None)
    node = standalone(t, "crashing")
    delete_and_register_again(t, node, node.restart)


def test_a_reminder_of_a_deleted_service_fires_when_its_kind_returns(t):
    node = standalone(t)
    client, first = caller(t, node), worker(t, node, shop())
    call = client.start("request", to="stock/a", type="add", body=b"{}", within=0)
    first.result(first.expect("task"), state=b"{}", effects=[{"do": "remind", "name": "r", "type": "add", "body": b"[7]", "after": 300}])
    client.reply(call)
    stop(node, first)
    equal(node.posthorn("services", "delete", "shop").returncode, 0)
    node.restart()
    equal(worker(t, node, shop()).expect("task")["messages"][0]["body"], b"[7]")


def test_an_import_creates_a_service_and_undoes_no_deploy(t):
    old, new = standalone(t), standalone(t, "new")
    for release in "12":
        register(t, old, shop(release))
    equal(old.posthorn("services", "use", "shop", "1").returncode, 0)
    services = old.api("GET", "definitions")["posthorn_services"]
    report = new.api("POST", "definitions?report=objects", {"posthorn_services": [*services, {"name": "broken"}]})
    equal((report["objects"], len(report["left_out"])), ([{"kind": "service", "name": "shop", "outcome": "created"}], 1))
    equal(new.api("GET", "definitions")["posthorn_services"], services)
    client = caller(t, new)
    client.tell("stock/a", "add")
    serve(t, new, shop("3"))
    report = new.api("POST", "definitions?report=true", {"posthorn_services": services})
    require("keeps its releases" in report["warnings"][0], report)
    equal(client.request("stock/a", "add"), [2, "3"])
