"""The limits of one subject, and the end of its open watches and connections."""
import contextlib
import threading
import time
from typing import Any

from event_stream import bearer, exchange
from harness import equal, poll, require
from room_service import EVERYTHING, WITHIN, Item, chat_site, issue, last_item, watch
from worker_client import body, caller, connection

RATE, BURST = 50, 200
COUNT = {"to": "room/a", "type": "count", "body": b"{}"}


def admitted(client: Any, verb: str, **fields: Any) -> Item:
    """Repeats a call while it is overloaded."""
    return dict(poll("the call is admitted", lambda: (reply := client.call(verb, **fields)).get("error") != "overloaded" and reply, WITHIN, 0.1))


def test_a_flood_is_refused_while_another_subject_is_served(t: Any) -> None:
    site = chat_site(t)
    token, calm = site.token("flooder"), site.client(site.token("calm"))
    is_over, errors = threading.Event(), list[str | None]()

    def flood() -> None:
        """It stays below the limit of open calls, so only the rate limit refuses it. It reconnects when the node closes its connection."""
        while not is_over.is_set():
            with contextlib.suppress(OSError, AssertionError), contextlib.closing(site.client(token)) as client:
                while not is_over.is_set():
                    calls = [client.start("request", to="room/flooded", type="count", body=b"{}", within=0) for _ in range(4)]
                    calls += [client.start("request", to="hall/closed", type="count", body=b"{}", within=0) for _ in range(50)]
                    errors.extend(client.reply(each).get("error") for each in calls)

    began, flooder = time.monotonic(), threading.Thread(target=flood, daemon=True)
    flooder.start()
    t.on_exit(is_over.set)
    poll("the flood is refused", lambda: "overloaded" in errors, WITHIN)
    equal([calm.request("room/calm", "say") for _ in range(50)], list(range(1, 51)))
    poll("HTTP refuses the subject too", lambda: exchange(t, site.token_port, "/actors/room/a/count", bearer(token), {}).status == 429, WITHIN)
    is_over.set()
    flooder.join()
    admitted_count = len(errors) - errors.count("overloaded")
    require(BURST - 1 <= admitted_count <= BURST + RATE * (time.monotonic() - began), f"{admitted_count} calls were admitted")
    equal(set(errors), {None, "forbidden", "overloaded"})
    t.note(f"{admitted_count} of {len(errors)} calls were admitted")


def test_a_connection_that_ignores_refusals_is_closed(t: Any) -> None:
    site = chat_site(t)
    token = site.token("flooder")
    client = site.client(token)
    client.send(*({"t": "call", "id": number, "do": "request", "to": "room/a", "type": "hold", "body": b"{}", "within": 0} for number in range(1000)))
    last = last_item(client)
    equal((last["t"], last.get("retry")), ("error", True), str(last))
    poll("the subject may return", lambda: site.hello(site.token_port, token=token)["t"] == "welcome", WITHIN, 0.1)


def test_sizes_are_limited(t: Any) -> None:
    site = chat_site(t)
    token, small, large = site.token("anna"), {"padded": "x" * 250_000}, {"padded": "x" * (256 << 10)}
    for port in (site.node.port, site.token_port):
        client = connection(t, site.node, port)
        require(client.hello(token=token)["frameMax"] <= 256 << 10, "the welcome has the limit of ordinary users")
        client.send({"t": "call", "id": 1, "do": "send", "to": "room/a", "type": "say", "body": body(small)})
        equal(client.expect("reply").get("error"), None)
        with contextlib.suppress(OSError):
            client.send({"t": "call", "id": 2, "do": "send", "to": "room/a", "type": "say", "body": body(large)})
        require(last_item(client).get("t") != "reply", "the large frame was answered")
    for port in (site.node.http_port, site.token_port):
        equal(exchange(t, port, "/actors/room/a/say", bearer(token), small).status, 200)
        with contextlib.suppress(ConnectionError):
            equal(exchange(t, port, "/actors/room/a/say", bearer(token), large).status, 413)
    equal(site.shop.request("room/a", "say", large), 5)


def test_open_calls_are_limited_across_connections(t: Any) -> None:
    site = chat_site(t)
    clients = [site.client(site.token("anna")) for _ in range(2)]
    held = [(each, each.start("request", to="room/a", type="hold", body=b"{}", within=0)) for each in clients for _ in range(32)]
    poll("all calls are open", lambda: sum(each[1] == "hold" for each in site.worker.users) >= 64, WITHIN)
    equal(clients[0].call("request", within=0, **COUNT).get("error"), "overloaded")
    equal(exchange(t, site.token_port, "/actors/room/a/count", bearer(site.token("anna")), {}).status, 429)
    equal(watch(clients[0], "room/a").next(), 0, "watches have their own limit")
    site.client(site.token("ben")).request("room/a", "release")
    equal({each.reply(call).get("body") for each, call in held}, {b"0"})
    equal(clients[0].request("room/a", "count"), 0)

    for _ in range(64):
        clients[1].start("request", to="room/b", type="hold", body=b"{}", within=0)
    poll("the new calls are open", lambda: sum(each[:2] == ("room/b", "hold") for each in site.worker.users) >= 64, WITHIN)
    clients[1].close()
    equal(admitted(clients[0], "request", within=0, **COUNT)["body"], b"0", "a closed connection returns its share")


def test_open_watches_and_reads_are_limited(t: Any) -> None:
    site = chat_site(t)
    token = site.token("anna")
    client, other = site.client(token), site.client(token)
    cursor = client.call("watch", **COUNT)["cursor"]
    reads = [client.start("read", to="room/a", output="log") for _ in range(50)]
    watches = [client.start("watch", after=cursor, **COUNT) for _ in range(50)]
    equal(client.request("room/a", "count"), 0, "calls have their own limit")
    equal(other.call("watch", **COUNT).get("error"), "overloaded")
    equal(exchange(t, site.token_port, "/actors/room/a/watch/count", bearer(token)).status, 429)
    equal(watch(site.client(site.token("ben")), "room/a").next(), 0)
    cancelled = watches.pop()
    client.send({"t": "cancel", "id": cancelled})
    equal(admitted(other, "watch", **COUNT)["body"], b"0")
    site.shop.request("room/a", "say")
    equal([client.reply(call).get("type") for call in reads + watches], ["posthorn.result"] * 99)
    client.request("room/a", "count")
    require(cancelled not in client.replies, "a cancelled watch was answered")


def test_connections_are_limited(t: Any) -> None:
    site = chat_site(t, ("--tokens-max-connections", "40"))
    token = site.token("anna")
    clients = [site.client(token) for _ in range(32)]
    for port in (site.token_port, site.node.port):
        answer = site.hello(port, token=token)
        equal((answer["t"], answer.get("retry")), ("error", True), str(answer))
    equal(site.client(site.token("ben")).request("room/a", "count"), 0)
    clients.pop().close()
    poll("the subject may connect again", lambda: site.hello(site.token_port, token=token)["t"] == "welcome", WITHIN, 0.1)

    def is_accepted(subject: str) -> bool:
        with contextlib.suppress(OSError):
            return bool(connection(t, site.node, site.token_port).hello(token=site.token(subject))["t"] == "welcome")
        return False
    accepted_count = sum(is_accepted(f"guest-{number}") for number in range(12))
    require(0 < accepted_count <= 8, f"the listener has accepted {accepted_count} more connections")
    equal(site.hello(site.node.port, user="guest", password="guest")["t"], "welcome")


def test_open_watches_end_when_the_issuer_loses_the_right(t: Any) -> None:
    site = chat_site(t)
    site.shop.request("room/a", "say")
    token = site.token("anna")
    client = site.client(token)
    watched, streams = watch(client, "room/a"), [exchange(t, site.token_port, f"/actors/room/a/{path}", bearer(token)) for path in ("watch/count", "outputs/log")]
    equal([watched.next(), streams[0].next().data, streams[1].next().data["value"]], [1, 1, 1])
    reading = client.start("read", to="room/b", output="log")
    client.request("room/a", "count")
    site.node.api("PUT", "users/shop", {"password_hash": site.node.api("GET", "users/shop")["password_hash"], "tags": ""}, 204)
    site.node.api("PUT", "permissions/%2F/shop", dict.fromkeys(EVERYTHING, "^hall/"), 204)
    for name in ("room/a", "room/b"):
        caller(t, site.node).request(name, "say")
    equal([watched.take().get("error"), client.reply(reading).get("error")], ["forbidden"] * 2)
    equal([[each.name for each in stream.rest()] for stream in streams], [["failure"]] * 2)


def test_connections_and_streams_end_at_the_expiry(t: Any) -> None:
    site = chat_site(t)
    site.shop.request("room/a", "say")
    made = issue(site.shop, "anna", expiresAfter=2000)
    client, stream = site.client(made["token"]), exchange(t, site.token_port, "/actors/room/a/watch/count", bearer(made["token"]))
    require("tokenExpiresIn" not in client.welcome, "the node offers a renewal")
    last = last_item(client)
    equal((last["t"], last.get("retry")), ("error", True), str(last))
    require(time.time() * 1000 > made["expiresAt"] - 100, "the connection has ended before the expiry")
    equal([each.data for each in stream.rest() if not each.name], [1])
