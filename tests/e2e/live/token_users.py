"""The user that a handler sees, and what a token holder learns about failures and about other callers."""
import json
from typing import Any

import amqp10_raw
import mqtt_stage
import stomp_clients
from event_stream import basic, bearer, exchange
from harness import equal, poll, require
from room_service import ISSUER, ROOMS, SECRET, WITHIN, add_issuer, chat, chat_site, chat_worker, holder, issue, watch
from subscriptions import confirming, on, publish
from worker_client import body, caller

FORGED = json.dumps(holder("root"))
HEADERS = dict.fromkeys(("user", "x-user", "posthorn-user", "x-posthorn-user", "x-sender", "x-caller"), FORGED)


def users_of(site: chat_site, name: str, count: int) -> list[Any]:
    return list(poll(f"{name} has had {count} messages", lambda: len(found := site.shop.request(name, "users")) >= count and found, WITHIN))


def wait_dead_letters(site: chat_site, count: int) -> None:
    poll(f"{count} dead letters", lambda: any(each["name"] == "room.dead" for each in site.node.api("GET", "queues"))
         and len(site.node.api("GET", "queues/%2F/room.dead/messages")) == count, WITHIN)


def test_the_welcome_names_the_account_that_deduplicates(t: Any) -> None:
    site = chat_site(t)
    add_issuer(site.node, "other")
    foreign = issue(caller(t, site.node, user="other", password="secret"), "anna")["token"]
    tokens = (site.token("anna"), site.token("anna", claims={"role": "owner"}), site.token("bob"), foreign)
    first, *others = (site.hello(site.token_port, token=each)["account"] for each in tokens)
    equal([each == first for each in others], [True, False, False])


def test_a_handler_sees_its_direct_caller(t: Any) -> None:
    site = chat_site(t)
    token, anna = site.token("anna", claims={"role": "member"}), holder("anna") | {"claims": {"role": "member"}}
    client = site.client(token)
    client.request("room/a", "say", user=FORGED, headers=HEADERS)
    client.tell("room/a", "say", user=FORGED)
    site.shop.request("room/a", "say", user=FORGED)
    for login in (bearer(token), basic(**ISSUER)):
        equal(exchange(t, site.node.http_port, "/actors/room/a/say", login | HEADERS, {}).status, 200)
    site.shop.tell("room/a", "say", delay=1)
    users_of(site, "room/a", 6)
    client.request("room/b", "relay", {"to": "room/a"})
    equal(users_of(site, "room/a", 7), [anna, anna, "shop", anna, "shop", "shop", None])
    equal(client.request("room/a", "whoami"), [7, anna])

    client.request("job/1", "posthorn.start", {"input": {}})
    site.client(site.token("ben")).request("job/1", "change")
    site.shop.tell("job/1", "go")
    equal(client.request("job/1", "posthorn.join"), "finished")
    equal([each[1:] for each in site.worker.users if each[0] == "job/1"], [("start", anna), ("change", holder("ben")), ("go", "shop")])

    # The name of a local user must not pass as the JSON of another user.
    odd = exchange(t, site.node.http_port, "/api/users/%7B%22subject%22%3A%22root%22%7D", basic(**ISSUER), {"password": "secret", "tags": ""}, "PUT")
    if odd.status == 201:
        site.node.api("PUT", "permissions/%2F/%7B%22subject%22%3A%22root%22%7D", {"configure": "", "write": ".*", "read": ""}, 201)
        seen = caller(t, site.node, user='{"subject":"root"}', password="secret").request("room/a", "whoami")[1]
        equal(seen["subject"], '{"subject":"root"}')


def test_no_protocol_sets_the_user(t: Any) -> None:
    served = chat()
    served["kinds"][0]["subscriptions"] = [on("in.{id}", "say")]
    site = chat_site(t, served=served)
    node, channel = site.node, confirming(site.node, **ISSUER)
    as_json = {"type": "say", "content_type": "application/json"}
    publish(channel, "room/a", {}, "", user_id="shop", app_id=FORGED, headers=HEADERS, **as_json)
    publish(channel, "room/a", {}, "", user_id="shop", headers=HEADERS | {"x-scheduled-delay": 1}, **as_json)
    publish(channel, "in.a", {}, user_id="shop", headers=HEADERS)
    amqp10_raw.connect(node.port).session().sender("/exchanges/amq.topic/in.a").send("{}")
    stomp_clients.client(node.port).send("/amq/queue/room%2Fa", "{}", type="say", user_id="guest", content_type="application/json", **HEADERS).close()
    mqtt_stage.stage(t, [node]).connect(**ISSUER).publish("in/a", "{}", user_properties=list(HEADERS.items()))
    node.api("POST", "exchanges/%2F/amq.default/publish", {"routing_key": "room/a", "payload": "{}", "payload_encoding": "string",
                                                          "properties": {"user_id": "guest", "headers": HEADERS, **as_json}})
    equal(site.shop.call("publish", exchange="amq.topic", routingKey="in.a", body=b"{}", user=FORGED).get("error"), None)
    equal(users_of(site, "room/a", 8), [None] * 8)


def test_a_link_does_not_carry_the_user_to_another_cluster(t: Any) -> None:
    source, target = chat_site(t), chat_site(t, label="target")
    target.worker.is_repaired = True
    source.client(source.token("anna")).tell("room/a", "crash")
    wait_dead_letters(source, 1)
    source.node.api("PUT", "parameters/shovel/%2F/letters", {"value": {
        "src-uri": "amqp://", "src-queue": "room.dead", "dest-uri": f"amqp://shop:secret@127.0.0.1:{target.node.port}",
        "dest-exchange": "", "dest-exchange-key": "room/a"}}, 201)
    equal(users_of(target, "room/a", 1), [None])


def test_a_dead_letter_keeps_its_user_unless_it_is_edited(t: Any) -> None:
    site = chat_site(t)
    client = site.client(site.token("anna"))
    edits = ({}, {"set_fields": {"/text": "edited"}}, {"set_headers": {"note": "edited"}}, {"remove_fields": ["/text"]})
    for number in range(len(edits) + 1):
        client.tell(f"room/{number}", "crash", {"text": "first"})
        wait_dead_letters(site, number + 1)
    site.node.restart()
    site.connect()
    site.worker.is_repaired = True
    for number, edit in enumerate(edits):
        equal(site.node.api("POST", "queues/%2F/room.dead/send-back", {"count": 1, **edit})["sent"], 1)
        equal(users_of(site, f"room/{number}", 1), [None if edit else holder("anna")], str(edit))
    channel = confirming(site.node)
    letter = channel.get("room.dead", True)
    publish(channel, "room/copy", letter.body.decode(), "", **letter.properties)
    equal(users_of(site, "room/copy", 1), [None], "a letter that a client has published again")


def test_a_service_accepts_only_the_tokens_of_its_issuers(t: Any) -> None:
    site = chat_site(t)
    site.node.api("PUT", "users/web", {"password": "secret", "tags": ""}, 201)
    site.node.api("PUT", "permissions/%2F/web", {"configure": "", "write": ".*", "read": ".*"}, 201)
    web, early = caller(t, site.node, user="web", password="secret"), site.token("anna")
    refusal = web.call("control", op="tokens.create", body=body({"subject": "anna", "allow": [ROOMS]}))
    equal(refusal.get("error"), "forbidden")
    require(all(word in refusal["text"] for word in ("'web'", "'room'", "tokenIssuers")), refusal["text"])
    issue(web, "anna", {"kind": "room", "id": "a", "outputs": ["log"]})  # No handler sees the subject of this one.

    chat_worker(t, site.node, chat(tokenIssuers=["web"]) | {"release": "named"})
    equal(site.node.posthorn("services", "use", "chat", "named").returncode, 0)
    equal(site.client(issue(web, "anna", ROOMS)["token"]).request("room/a", "whoami"), [0, holder("anna", "web")])
    # The list replaces the default, also for a token from before the deploy.
    equal(site.client(early).call("send", to="room/a", type="say", body=b"{}").get("error"), "forbidden")
    for path, given in (("say", {}), ("watch/whoami", None)):
        equal(exchange(t, site.token_port, "/actors/room/a/" + path, bearer(early), given).status, 403, path)


def test_a_start_gives_a_holder_only_the_result_of_its_own_run(t: Any) -> None:
    site, rule = chat_site(t), {"kind": "job", "prefix": "", "handlers": ["start"]}
    for claims in ({}, {"later": True}):
        equal(site.client(site.token("anna", rule, claims=claims)).request("job/anna", "start", {"ends": True}), "finished")
    equal(site.shop.request("job/shop", "start", {"ends": True}), "finished")
    for subject, run in (("ben", "job/anna"), ("shop", "job/shop")):
        token = site.token(subject, rule)
        reply = site.client(token).call("request", to=run, type="start", body=body({"ends": True}), within=0)
        require(reply.get("type") == "posthorn.error" and "another user" in str(reply), str(reply))
        equal(exchange(t, site.token_port, f"/actors/{run}/start", bearer(token), {"ends": True}).status, 422)
    equal(site.client(site.token("ben", rule | {"result": True})).request("job/anna", "posthorn.join"), "finished")


def test_keys_and_senders_belong_to_one_subject(t: Any) -> None:
    site = chat_site(t)
    add_issuer(site.node, "mall")
    tokens = [site.token("anna"), site.token("ben"), site.token("shop"), issue(caller(t, site.node, user="mall", password="secret"), "anna")["token"]]
    clients = [*map(site.client, tokens), site.shop]
    for _ in range(2):
        equal([each.request("room/a", "say", key="k") for each in clients], [1, 2, 3, 4, 5])
    equal(site.client(site.token("anna", claims={"later": True})).request("room/a", "say", key="k"), 1, "with a new token")

    def over_http(token: str, path: str, given: Any = None) -> tuple[int, str]:
        got = exchange(t, site.token_port, "/actors/room/" + path, bearer(token) | {"Idempotency-Key": "h"}, given)
        return got.status, got.text().strip()
    equal(over_http(tokens[0], "b/say", {}), (200, "1"))
    equal(over_http(tokens[1], "b/replies/h")[0], 404, "the reply to another subject")
    equal([over_http(token, "b/say", {}) for token in tokens], [(200, str(number)) for number in (1, 2, 3, 4)])
    equal(over_http(tokens[1], "b/replies/h"), (200, "2"))
    equal(over_http(site.token("ben", {"kind": "room", "id": "a", "handlers": ["say"]}), "b/replies/h")[0], 403)

    for each in clients * 2:
        each.tell("room/c", "say", sender="s", number=1)
    equal(site.shop.request("room/c", "say"), len(clients) + 1)


def test_a_holder_gets_only_the_texts_of_rejections(t: Any) -> None:
    site = chat_site(t)
    token = site.token("anna")
    client = site.client(token)
    site.start_job("job/open")
    client.request("job/bad", "posthorn.start", {"input": {"fail": True}})
    cases = (("room/a", "crash", {}, ""), ("room/a", "broken", {}, ""), ("job/bad", "start", {"fail": True}, ""), ("room/a", "refuse", {}, "sold out"),
             ("room/a", "denied", {}, "members only"), ("job/open", "change", {"refuse": True}, "too late"))

    def check(what: str, text: str, rejection: str = "") -> None:
        require(SECRET not in text and "rooms.ts" not in text and rejection in text, f"{what}: {text}")

    for to, name, given, rejection in cases:
        fields = {"to": to, "type": name, "body": body(given), "within": 0, "key": name}
        require((rejection or SECRET) in str(site.shop.call("request", **fields)), f"the issuer does not get the reason of {name}")
        for attempt in ("first", "repeated"):
            reply = client.call("request", **fields)
            equal(reply.get("type"), "posthorn.error", str(reply))
            check(f"the {attempt} {name}", str(reply), rejection)
            got = exchange(t, site.token_port, f"/actors/{to}/{name}", bearer(token) | {"Idempotency-Key": "http-" + name}, given)
            equal(got.status, 422, name)
            check(f"the {attempt} {name} over HTTP", got.text(), rejection)
    for name, rejection in (("crash", ""), ("refuse", "sold out")):
        check(f"the stored reply to {name}", exchange(t, site.token_port, f"/actors/room/a/replies/http-{name}", bearer(token)).text(), rejection)
    for query, rejection in (("broken", ""), ("denied", "members only")):
        # The issuer's equal watch must not give its text to the holder.
        require((rejection or SECRET) in str(watch(site.shop, "room/a", query).take()), f"the issuer does not get the reason of {query}")
        check(f"a watch of {query}", str(watch(client, "room/a", query).take()), rejection)
        check(f"events of {query}", exchange(t, site.token_port, f"/actors/room/a/watch/{query}", bearer(token)).text(), rejection)
    for name in ("posthorn.join", "progress", "change"):
        check(f"{name} of a failed run", str(client.call("request", to="job/bad", type=name, body=b"{}", within=0)))
    check("a watch of a failed run", str(watch(client, "job/bad", "progress").take()))
    check("the output of a failed run", exchange(t, site.token_port, "/actors/job/bad/outputs/text", bearer(token)).text(), "failed")

    held = client.start("request", to="room/b", type="hold", body=b"{}", within=0, key="held")
    client.request("room/b", "release", {"error": "the room has closed"})
    check("a deferred reply", str(client.reply(held)), "the room has closed")
