"""Watches over the worker protocol, on one node."""
import json
from typing import Any

from applications import add_user
from harness import equal, poll, require
from room_service import ROOMS, WITHIN, chat, chat_site, chat_worker, holder, issue, metric, watch
from worker_client import caller

EVALUATIONS = "posthorn_watch_queries_total"


def test_a_watched_actor_sleeps_and_is_still_watched(t: Any) -> None:
    site = chat_site(t, served=chat(idleAfter=200))
    client = site.client(site.token("anna"))
    before = metric(site.node, "posthorn_durable_actors_awake")
    watched = watch(client, "room/a")
    reading = client.start("read", to="room/b", output="log")
    equal(watched.next(), 0)
    for count in (1, 2):
        site.shop.request("room/a", "say")
        equal(watched.next(), count)
        poll("the actors sleep", lambda: metric(site.node, "posthorn_durable_actors_awake") <= before, WITHIN)
        evaluation_count = metric(site.node, EVALUATIONS)
        # Another actor wakes and falls asleep, so a whole idle period passes.
        site.shop.request("room/other", "say")
        poll("the other actor sleeps", lambda: metric(site.node, "posthorn_durable_actors_awake") <= before, WITHIN)
        equal(metric(site.node, EVALUATIONS), evaluation_count, "evaluations without a change")
    site.shop.request("room/b", "say")
    require(b'"value":1' in client.reply(reading)["body"], "the reader of a sleeping actor gets no value")
    site.shop.request("room/a", "expire")
    equal(watched.next(), 0, "the result of a forgotten actor")


def test_equal_watches_share_an_evaluation(t: Any) -> None:
    site = chat_site(t)
    clients = [site.client(site.token(f"user-{number}")) for number in range(20)]
    watches = [watch(each, "room/a") for each in clients] + [watch(each, "room/a", padding=1) for each in clients]
    equal([each.next() for each in watches], [0] * 20 + [[0, "x"]] * 20)
    for each in clients:
        each.request("room/other", "count")  # Its polls have now arrived.
    before, task_count = metric(site.node, EVALUATIONS), len(site.worker.users)
    for count in range(1, 4):
        site.shop.request("room/a", "say")
        equal([each.next() for each in watches], [count] * 20 + [[count, "x"]] * 20)
    equal(metric(site.node, EVALUATIONS) - before, 6, "evaluations of two inputs after three changes")
    equal(sum(each[:2] == ("room/a", "count") for each in site.worker.users[task_count:]), 6, "queries at the worker")


def test_a_query_that_reads_the_user_is_not_shared_between_users(t: Any) -> None:
    site = chat_site(t)
    users = [holder("anna"), holder("ben"), holder("anna") | {"claims": {"role": "admin"}}, "shop", "guest"]
    clients = [site.client(site.token("anna")), site.client(site.token("ben")), site.client(site.token("anna", claims={"role": "admin"})),
               site.shop, caller(t, site.node)]
    watches = [watch(each, "room/a", "whoami") for each in clients]
    for count in range(3):
        equal([each.next() for each in watches], [[count, user] for user in users])
        site.shop.request("room/a", "say")
    stolen = clients[1].call("watch", **watches[0].fields)
    require(b"anna" not in stolen.get("body", b""), f"the cursor of another user gives {stolen}")


def test_a_watch_gets_only_new_committed_results(t: Any) -> None:
    site = chat_site(t)
    watched = watch(site.shop, "room/a")
    equal(watched.next(), 0)
    for name in ("release", "refuse", "crash", "say"):
        site.shop.call("request", to="room/a", type=name, body=b"{}", within=0)
    equal(watched.take()["body"], b"1")
    for _ in range(5):
        site.shop.request("room/a", "say")
    watched.wait_for(6)

    site.node.restart()
    resumed = caller(t, site.node)
    watched.client, watched.call = resumed, 0
    equal(watched.take().get("stale"), True, "without a worker")
    site.connect()
    equal(watched.next(), 6)


def test_a_reader_fails_when_a_deploy_removes_its_output(t: Any) -> None:
    site = chat_site(t)
    waiting = {}
    for to in ("room/a", "hall/a"):
        site.shop.request(to, "say")
        cursor = json.loads(site.shop.call("read", to=to, output="log")["body"])[-1]["cursor"]
        waiting[to] = site.shop.start("read", to=to, output="log", after=cursor)
    site.shop.request("room/other", "count")  # The polls have now arrived.
    changed = chat() | {"release": "2"}
    room, hall, _ = changed["kinds"]
    room["outputs"]["renamed"] = room["outputs"].pop("log")
    del hall["outputs"]
    chat_worker(t, site.node, changed)
    for to, call in waiting.items():
        equal(site.shop.reply(call).get("error"), "not_found", f"the waiting reader of {to}")
        equal(site.shop.call("read", to=to, output="log").get("error"), "not_found", f"a new reader of {to}")


def test_ordinary_users_need_the_rights_of_the_query(t: Any) -> None:
    site = chat_site(t, served=chat(tokenIssuers=["writer", "reader", "other"]))
    site.shop.request("room/a", "say")
    for name, write, read, errors in (("writer", "^room/", "", [None, None]), ("reader", "", "^room/", ["forbidden", None]),
                                      ("other", "^hall/", "^hall/", ["forbidden", "forbidden"])):
        add_user(site.node, name, write, read)
        client = caller(t, site.node, user=name, password="secret")
        equal([watch(client, "room/a").take().get("error"), client.call("read", to="room/a", output="log").get("error")], errors, name)
        token = issue(client, "anna", ROOMS)["token"]
        equal(watch(site.client(token), "room/a").take().get("error"), errors[0], f"a token of {name}")
    for to, query in (("none/a", "count"), ("room/a", "none"), ("room/a", "say"), ("job/none", "progress")):
        equal(watch(site.shop, to, query).take().get("error"), "not_found", f"{to} {query}")
