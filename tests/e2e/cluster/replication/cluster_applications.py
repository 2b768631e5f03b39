"""HTTP for applications on three nodes, of which one is a posthornd without the kinds: docs/services/applications.md."""
from applications import (WITHIN, add_user, call, check_runs_are_managed, check_trace_reaches_the_actor, count_of, refused, reply_at,
                          request, theatre_nodes)
from cluster_shards import NO_SPREAD
from harness import equal, poll, require
from recorded_replies import erased
from replicas import wait_whole


def theatre_and_broker(t):
    group = theatre_nodes(t, 3, NO_SPREAD)
    group[2].binary = t.suite.posthornd
    group.start()
    wait_whole(group)
    add_user(group[2], "app", "^(counter|booking|nothing)/")
    poll("all shards are served", lambda: sum(one["shards_led"] for kind in group[2].api("GET", "actors/kinds") for one in kind["nodes"]) == 7, WITHIN)
    return group


def repeated(node, path, body, key):
    """Repeats the request as an application should, until the cluster can answer it."""
    return poll(f"{path} is answered", lambda: (got := call(node, path, body, key)).status not in (429, 503, 504) and got, WITHIN, 0.1)


def test_every_node_takes_calls_and_describes_all_kinds(t):
    mq1, _, broker = group = theatre_and_broker(t)
    for name in "abcdefgh":
        equal([call(node, f"counter/{name}/Add").body["count"] for node in group], [1, 2, 3])
        equal([call(node, f"counter/{name}/Add", key="k").body["count"] for node in group], [4, 4, 4])
    equal([request(node, "POST", "/api/actors/send", {"name": "counter/z", "type": "Add"}, "guest:guest", {"Idempotency-Key": "k"}).status
           for node in group], [204] * 3)
    equal(count_of(broker, "z"), 1)
    text = "x" * (1 << 20)
    require(call(broker, "counter/large/Add", {"details": [{"text": text}]}).body["details"][0]["text"] == text, "a large call is forwarded")
    refused(call(broker, "counter/a/Add", {"details": [{"text": 1}]}), 400, "'details[0].text'")
    refused(call(broker, "counter/a%20b/Add"), 400, "must not contain")
    refused(call(broker, "nothing/a/Add"), 404, "no kind")
    refused(call(broker, "narrow/a/Add"), 403, "no write permission")
    check_trace_reaches_the_actor(broker)

    document = request(broker, "GET", "/actors/openapi.json").body
    equal(document, request(mq1, "GET", "/actors/openapi.json").body)
    for path, reply in (("booking/{id}/Book", "booking.Ticket"), ("counter/{id}/Look", "counter.Count")):
        equal(document["paths"]["/actors/" + path]["post"]["responses"]["200"]["content"]["application/json"]["schema"],
              {"$ref": "#/components/schemas/" + reply})
    equal([path for path in document["paths"] if "posthorn." in path], ["/actors/booking/{id}/posthorn.start"])
    check_runs_are_managed(broker)
    poll("the replies to calls without a key are erased", lambda: erased(group, "counter") >= 24, WITHIN)


def test_a_repeated_key_counts_once_across_kills_of_the_leaders(t):
    mq1, mq2, broker = group = theatre_and_broker(t)
    names = "abcdefgh"
    url = call(broker, "counter/late/Await?wait=0").headers["Location"]
    timed_out = call(broker, "counter/later/Await?wait=1").headers["Location"]
    poll("the call is stored", lambda: request(broker, "GET", timed_out).status == 202, WITHIN)
    for number, victim in enumerate((mq1, mq2), 1):
        equal({repeated(broker, f"counter/{name}/Add", None, f"k{number}").body["count"] for name in names}, {number})
        victim.kill()
        for earlier in range(1, number + 1):
            equal({repeated(broker, f"counter/{name}/Add", None, f"k{earlier}").body["count"] for name in names}, {earlier})
        require(victim.name in request(broker, "GET", "/actors/openapi.json").headers["Warning"], "no warning names the missing node")
        group.start()
        wait_whole(group)
    equal({repeated(broker, f"counter/{name}/Look", None, None).body["count"] for name in names}, {2})
    for name, location in (("late", url), ("later", timed_out)):
        equal(repeated(broker, f"counter/{name}/Release", None, "release").status, 204)
        equal(reply_at(mq1, location)[:2], (200, {"count": 0}))
    mq1.kill()
    mq2.kill()
    got = call(broker, "counter/a/Add", key="k3")
    equal((got.status, got.headers["Retry-After"]), (503, "1"))
