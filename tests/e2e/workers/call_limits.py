"""Call limits on one node: the HTTP API, the command line, and a backlog in one queue of a C++ activity."""
import json
import time

from applications import GUEST, refused, request
from harness import equal, poll, require
from service_api import command, contains
from turn_ledger import ledger_node, tell


def api(node, method, path, body=None, user=GUEST):
    return request(node, method, "/api/" + path, body, user)


def test_an_operator_sets_pauses_and_exports_a_limit(t):
    node = t.node()

    def limits(*words, code=0):
        return command(t, node, "call-limits", *words, code=code)
    equal(limits("list"), "there are no call limits")
    equal(["was created" in limits("pause", "send mail") for _ in range(2)], [True, False])
    limits("set", "send mail", "--at-once", "5", "--rate", "10/s", "--key-rate", "3/15min", "--lease", "20s")
    limits("set", "send_mail", "--at-once", "9", "--if-missing")
    contains(limits("list"), "send_mail paused 5 at once, 10 in 1 s 3 in 15 min 0 0")
    contains(limits("set", "x", "--rate", "10", code=2), "like 10/s")
    contains(limits("resume", "x", code=1), "there is no call limit 'x'")
    exported = api(node, "GET", "definitions").body["posthorn_limits"]
    equal(exported, [{"name": "send_mail", "at_once": 5, "rate": 10, "period": 1000, "per_key": {"rate": 3, "period": 900_000},
                      "lease": 20_000, "paused": True}])
    limits("delete", "send mail")
    refused(api(node, "GET", "call-limits/send_mail"), 404, "no call limit")
    require(api(node, "POST", "definitions", {"posthorn_limits": exported}).status < 300, "the import failed")
    limits("resume", "send_mail")
    contains(limits("show", "send_mail"), "active 5 at once")

    for body, text in (({"at_once": 0}, "from 1 to"), ({"rate": 1.5}, "whole number"), ({"period": 5}, "needs a 'rate'"), ({"lease": 9}, "from 1000"),
                       ({"per_key": 1}, "object"), ({"per_key": {"burst": 1}}, "no field 'burst'"), ([], "object")):
        refused(api(node, "PUT", "call-limits/x", body), 400, text)
    refused(api(node, "PUT", "call-limits/" + "x" * 201, {}), 400, "cannot be a name")
    equal([api(node, "PUT", "call-limits/x", {}).status for _ in range(2)], [201, 200])
    equal([api(node, "GET", "call-limits?count=1&after=" + after).body["next"] for after in ("", "send_mail")], ["send_mail", None])
    equal(list(request(node, "GET", "/actors/openapi.json", user=GUEST).body["paths"]["/api/call-limits/{name}"]), ["get", "put", "delete"])

    api(node, "PUT", "users/app", {"password": "secret", "tags": ""})
    api(node, "PUT", "permissions/%2F/app", {"configure": "", "write": ".*", "read": r"^posthorn\.limit/x$"})
    equal([each["name"] for each in api(node, "GET", "call-limits", user="app:secret").body["limits"]], ["x"])
    for method, path in (("PUT", "x"), ("DELETE", "x"), ("POST", "x/pause"), ("POST", "x/resume"), ("GET", "send_mail")):
        refused(api(node, method, "call-limits/" + path, user="app:secret"), 403, "refused for user 'app'")


def test_a_backlog_delays_no_other_tenant(t):
    """Each round adds 1,000 calls to the backlog. `--rounds 100` is the long form."""
    node, backlog = t.node(start=False, environment={"LEDGER_SHARDS": "1"}), 1000 * t.rounds(1)
    node.binary = ledger_node(t)
    node.start()
    equal(api(node, "PUT", "call-limits/detour", {"at_once": 5, "paused": True}).status, 201)
    with node.connect() as connection:
        channel = connection.channel()
        channel.queue("answers", durable=True)
        for number in range(backlog + 3):
            tell(channel, "detour/0", "Add", {"number": number}, reply_to="answers", headers={"x-call-limit-key": "large" if number < backlog else "small"})
        poll("all calls wait", lambda: api(node, "GET", "call-limits/detour").body.get("waiting") == backlog + 3, 300, 0.1)
    t.note(f"{backlog} calls wait, and the node has {node.rss_anon() >> 20} MiB")
    node.kill()
    node.start()
    contains(command(t, node, "call-limits", "show", "detour"), f"large 0 {backlog:,} small 0 3")
    equal([(each["count"], each["remedy"]) for each in api(node, "GET", "problems").body if each["code"] == "limit_paused"],
          [(backlog + 3, "posthorn call-limits resume detour")])
    contains(str(node.http_get("/metrics")), f'posthorn_call_limit_waiting{{limit="detour"}} {backlog + 3}')
    with node.connect() as connection:
        channel = connection.channel()
        channel.consume("answers", no_ack=True)

        def answered(count):
            return sorted(int(json.loads(each.body)["number"]) for each in channel.deliveries(count, 300))
        api(node, "PUT", "call-limits/detour", {"rate": 6, "period": 3_600_000, "paused": False})
        equal(answered(6), [0, 1, 2, backlog, backlog + 1, backlog + 2])
        begin = time.monotonic()
        api(node, "PUT", "call-limits/detour", {"at_once": 100})
        equal(answered(backlog - 3), list(range(3, backlog)))
        t.note(f"{backlog / (time.monotonic() - begin):.0f} limited calls per second")
    poll("all permits are free", lambda: api(node, "GET", "call-limits/detour").body["keys"] == [])
