"""Every operation against every kind of call token, on the ordinary ports and on the listener for tokens."""
import contextlib
import itertools
import json
import socket
import time
from collections.abc import Iterable
from typing import Any

from cluster_backup import restore
from event_stream import basic, bearer, exchange
from harness import equal, poll, require
from live import browser
from mqtt_raw import connect_frame
from protocol_logins import is_refused
from room_service import EVERYTHING, ISSUER, JOBS, ROOMS, WITHIN, Item, add_issuer, chat, chat_site, issue, last_item
from token_operations import CALLS, MANAGEMENT, OWN_LIST, ROUTES, TARGETS
from worker_client import body, caller

CHAT = {"kind": "room", "handlers": ["say", "count"], "outputs": ["log"]}
RUNS = {"kind": "job", "prefix": ""}
DENIED = ("refused", "forbidden")
WIDEST = (ROOMS, JOBS | {"cancel": True}, OWN_LIST)


def uses(*targets: str, verbs: str = "request send query watch read") -> set[str]:
    return {f"{verb} {to}" for verb in verbs.split() for to in targets}


# Each kind of token has its rules, and the operations that it allows. All others are forbidden.
TABLE: dict[str, tuple[list[Item], set[str]]] = {
    "by id": ([CHAT | {"id": "a"}], uses("room/a")),
    "by prefix": ([CHAT | {"prefix": "team."}], uses("room/team.1")),
    "all ids": ([CHAT | {"prefix": ""}], uses(*TARGETS[:4])),
    "queries": ([{"kind": "room", "id": "a", "handlers": ["count"]}], uses("room/a", verbs="query watch")),
    "outputs": ([{"kind": "room", "id": "a", "outputs": ["log"]}, RUNS | {"outputs": ["text"]}], {"read room/a", "read a run"}),
    "two rules": ([{"kind": "room", "id": "a", "handlers": ["count"]}, {"kind": "hall", "id": "a", "handlers": ["say"]}],
                  uses("room/a", verbs="query watch") | uses("hall/a", verbs="request send")),
    "list": ([OWN_LIST], {"list own", "count own"}),
    "start": ([RUNS | {"handlers": ["start"]}], {"run", "start"}),
    "start and signal": ([RUNS | {"handlers": ["start", "note"]}], {"run", "start", "signal", "start with a signal"}),
    "signals": ([RUNS | {"handlers": ["note", "change", "progress"]}], {"signal", "update", "progress", "watch a run"}),
    "result": ([RUNS | {"result": True}], {"join"}),
    "cancel": ([RUNS | {"cancel": True}], {"cancel"})}


class table_site(chat_site):
    """Each target of the operations exists. An outcome is "allowed", "forbidden", "refused" for a login, or else the response."""

    def __init__(self, t: Any) -> None:
        super().__init__(t, ("--log-level", "debug"))
        self.numbers = itertools.count()
        self.call_ports, self.http_ports = (self.node.port, self.token_port), (self.node.http_port, self.token_port)
        self.node.api("PUT", "queues/%2F/mail", {"durable": True}, 201)
        for to, output in itertools.product(TARGETS, ("log", "short")):
            self.shop.request(to, "say", {"owner": "anna", "output": output})
        self.shop.request("job/done", "start", {"ends": True})
        poll("the list is built", lambda: "error" not in self.shop.call("control", op="actors.list", body=body(OWN_LIST)), WITHIN)

    def new_run(self) -> str:
        run = f"r{next(self.numbers)}"
        self.start_job(f"job/{run}")
        return run

    def calls(self, port: int, **login: Any) -> dict[str, str]:
        run, found = self.new_run(), {}
        with contextlib.closing(caller(self.t, self.node, port, **login)) as client:
            for name, call in CALLS.items():
                fields = {field: value.replace("RUN", run) if field == "to" else value for field, value in call.items() if field != "do"}
                reply = client.call(call["do"], **fields)
                is_done = "error" not in reply and reply.get("type") != "posthorn.error"
                found[name] = "allowed" if is_done else "forbidden" if reply.get("error") == "forbidden" else str(reply)
        return found

    def status(self, port: int, path: str, headers: dict[str, str], given: Any = None) -> str:
        with contextlib.closing(exchange(self.t, port, path, headers, given)) as got:
            return "allowed" if got.status < 300 else {401: "refused", 403: "forbidden"}.get(got.status) or f"{got.status} {got.text()}"

    def routes(self, port: int, headers: dict[str, str], run: str = "done") -> dict[str, str]:
        return {name: self.status(port, path.replace("RUN", run), headers, given) for name, (path, given) in ROUTES.items()}

    def check_refused(self, what: str, token: str) -> None:
        for port in self.call_ports:
            answer = self.hello(port, token=token)
            require(answer["t"] == "error" and answer["text"].startswith("the login was refused") and not answer["retry"], f"{what}: {answer}")
        for port in self.http_ports:
            expect(what, self.routes(port, bearer(token)), otherwise="refused")
            equal(self.status(port, "/actors/room/a/watch/count?access_token=" + token, {}), "refused", what)

    def check_accepted(self, token: str) -> None:
        with contextlib.closing(self.client(token)) as client:
            client.request("room/a", "count")
        equal(self.status(self.token_port, "/actors/room/a/count", bearer(token), {}), "allowed")

    def check_log(self, tokens: Iterable[str]) -> None:
        """A part of a token counts too, because a line of the log may be cut off."""
        logged = self.node.log() + str(self.node.api("GET", "events")) + str(self.node.api("GET", "connections"))
        equal([token for token in tokens if token[4:40] in logged or token[-30:] in logged], [], "tokens in the log")


def expect(what: str, outcomes: dict[str, str], allowed: Iterable[str] = (), otherwise: str = "forbidden") -> None:
    equal({name: outcome for name, outcome in outcomes.items() if outcome != ("allowed" if name in allowed else otherwise)}, {}, what)


def first_byte(port: int, greeting: bytes) -> bytes:
    with socket.create_connection(("127.0.0.1", port), WITHIN) as one, contextlib.suppress(ConnectionError):
        one.sendall(greeting)
        return one.recv(1)
    return b""


def test_a_token_allows_what_it_names_and_nothing_else(t: Any) -> None:
    site, tokens = table_site(t), []
    for kind, (rules, allowed) in TABLE.items():
        for call_port, http_port in zip(site.call_ports, site.http_ports):
            # Each row has its own subject, so that it stays within the rate limit.
            tokens += [site.token(f"subject-{next(site.numbers)}", *rules) for _ in range(2)]
            where = "on the listener for tokens" if call_port == site.token_port else "on the ordinary port"
            expect(f"calls with the token '{kind}' {where}", site.calls(call_port, token=tokens[-1]), allowed)
            expect(f"routes with the token '{kind}' {where}", site.routes(http_port, bearer(tokens[-2]), site.new_run()), allowed)
    handled = {(name, handler) for name, handler, user in site.worker.users if isinstance(user, dict) and not name.startswith("job/")}
    equal(handled - {*itertools.product(TARGETS[:4], ("say", "count")), ("hall/a", "say")}, set(), "handlers that a forbidden call has run")
    site.check_log(tokens)

    # The issuer itself is forbidden nothing, so the tokens have caused each refusal above.
    expect("the issuer's routes", site.routes(site.node.http_port, basic(**ISSUER), site.new_run()), ROUTES)
    equal([name for name, outcome in site.calls(site.node.port, **ISSUER).items() if outcome == "forbidden" and name != "outputs.read"], [])


def test_a_token_is_no_login_for_anything_else(t: Any) -> None:
    site = table_site(t)
    token, page = site.token("anna", *WIDEST), browser(site.node).sign_in(**ISSUER)
    cookie_name, _, session = page.cookie.partition("=")
    for protocol in ("amqp091", "amqp10", "mqtt3", "mqtt5", "stomp"):
        require(not is_refused(site.node, protocol, **ISSUER), f"the issuer cannot use {protocol}")
        users = ("shop", "anna") if protocol == "stomp" else ("shop", "anna", "")  # STOMP takes an empty name for the anonymous user.
        equal([user for user in users if not is_refused(site.node, protocol, user, token)], [], protocol)
    same_site = {"X-Posthorn": "1", "Origin": f"http://127.0.0.1:{site.node.http_port}"}
    for path, given in MANAGEMENT:
        equal(site.status(site.node.http_port, path, {"Cookie": page.cookie, **same_site}, given), "allowed", path)
        for login in (bearer(token), basic("shop", token), basic("", token), {"Cookie": f"{cookie_name}={token}", **same_site}):
            require(site.status(site.node.http_port, path, login, given) in DENIED, f"{path} with {list(login)}")
        require(site.status(site.node.http_port, path + "&?"["?" not in path] + "access_token=" + token, {}, given) in DENIED, path)
    equal(site.status(site.node.http_port, "/actors/openapi.json", bearer(token)), "forbidden")
    equal(page.ask("POST", "/api/session", {"user": "shop", "password": token})[0], 401)
    for port in site.call_ports:
        answer = site.hello(port, token=token, manifest=body(chat()))
        require(answer["t"] == "error" and not answer["retry"], f"a token holder may serve: {answer}")
    equal(len(site.node.api("GET", "workers")), 1)
    site.check_refused("a dashboard session", session)
    site.check_refused("a dashboard session with the prefix of a token", "pht_" + session)
    site.check_log([token, session])


def test_the_listener_for_tokens_accepts_nothing_else(t: Any) -> None:
    site = table_site(t)
    token, cookie = site.token("anna", *WIDEST), {"Cookie": browser(site.node).sign_in(**ISSUER).cookie, "X-Posthorn": "1"}
    for login in ({}, ISSUER, {"user": "guest", "password": "guest"}, ISSUER | {"manifest": body(chat())}):
        equal(site.hello(site.node.port, **login)["t"], "welcome")
        answer = site.hello(site.token_port, **login)
        require(answer["t"] == "error" and not answer["retry"], f"{list(login)}: {answer}")
    equal(site.status(site.node.http_port, "/actors/room/a/watch/count", cookie), "allowed")
    for headers in ({}, basic(**ISSUER), basic("guest", "guest"), cookie):
        expect(f"the login {list(headers)}", site.routes(site.token_port, headers), otherwise="refused")
    for (path, given), headers in itertools.product((*MANAGEMENT, ("/", None), ("/metrics", None), ("/actors/openapi.json", None)), (bearer(token), basic(**ISSUER))):
        outcome = site.status(site.token_port, path, headers, given)
        require(outcome.startswith(("404", "refused")), f"{path}: {outcome}")
    for greeting, acceptance in ((b"AMQP\0\0\x09\x01", b"\x01"), (b"CONNECT\nlogin:shop\npasscode:secret\n\n\0", b"C"),
                                 (connect_frame(4, "device", **ISSUER), b"\x20")):
        equal([first_byte(port, greeting) == acceptance for port in site.call_ports], [True, False], str(greeting))


def test_expired_altered_and_foreign_tokens_are_refused(t: Any) -> None:
    site, other = table_site(t), chat_site(t, label="other")
    brief, token, foreign = issue(site.shop, "anna", expiresAfter=2000), site.token("anna"), other.token("anna")
    equal(other.hello(other.token_port, token=foreign)["t"], "welcome")
    site.check_refused("of another cluster", foreign)

    def altered(at: int) -> str:
        return token[:at] + "AQ"[token[at] == "A"] + token[at + 1:]
    for what, wrong in (("altered", altered(len(token) // 2)), ("cut off", token[:-4]), ("extended", token + "AAAA"), ("empty", "pht_")):
        site.check_refused(what, wrong)
    places = range(4, len(token) - 1)  # The last character of Base64 may have unused bits.
    for at in t.random.sample(places, 24) if t.is_short else places:
        equal(site.hello(site.token_port, token=altered(at))["t"], "error", f"the character {at}")
    site.check_accepted(token)
    poll("the token has expired", lambda: time.time() * 1000 > brief["expiresAt"], WITHIN)
    site.check_refused("expired", brief["token"])
    site.check_log([token, foreign, brief["token"]])


def test_a_token_ends_with_its_issuers_login_and_rights(t: Any) -> None:
    site, tokens = table_site(t), {}
    kept = site.token("anna")
    for name in ("limited", "changed", "deleted", "signed-out", "excluded"):
        add_issuer(site.node, name)
        tokens[name] = issue(caller(t, site.node, user=name, password="secret"), "anna", *WIDEST)["token"]
        site.check_accepted(tokens[name])
    open_clients = {name: site.client(tokens[name]) for name in ("changed", "deleted", "signed-out", "excluded")}
    site.node.api("PUT", "users/changed", {"password": "another", "tags": "administrator"}, 204)
    site.node.api("DELETE", "users/deleted", status=204)
    site.node.api("DELETE", "users/signed-out/sessions", status=204)
    site.node.api("DELETE", "permissions/%2F/excluded", status=204)
    for name in ("changed", "deleted", "signed-out"):
        equal(last_item(open_clients[name]).get("t"), "error", f"the open connection of '{name}'")
        site.check_refused(name, tokens[name])
    equal(open_clients["excluded"].call("send", to="room/a", type="say", body=b"{}").get("error"), "forbidden")
    equal(site.hello(site.token_port, token=tokens["excluded"])["t"], "error")
    require(set(site.routes(site.token_port, bearer(tokens["excluded"])).values()) <= set(DENIED), "it has a right")
    add_issuer(site.node, "deleted")
    site.check_refused("of a former user with the same name and password", tokens["deleted"])

    site.node.api("PUT", "users/limited", {"password_hash": site.node.api("GET", "users/limited")["password_hash"], "tags": ""}, 204)
    site.node.api("PUT", "permissions/%2F/limited", dict.fromkeys(EVERYTHING, "^hall/"), 204)
    expect("calls without the issuer's right", site.calls(site.token_port, token=tokens["limited"]), {"list own", "count own"})
    for token, count in ((tokens["limited"], 0), (site.token("anna", OWN_LIST), 4)):
        page, counted = (json.loads(site.client(token).call("control", op=op, body=body(OWN_LIST))["body"]) for op in ("actors.list", "actors.count"))
        equal((len(page["rows"]), counted["count"]), (count, count), "a list has only actors that the issuer may read")
    expect("routes without the issuer's right", site.routes(site.node.http_port, bearer(tokens["limited"])))
    site.node.api("PUT", "permissions/%2F/limited", EVERYTHING, 204)
    for token in (tokens["limited"], kept):
        site.check_accepted(token)
    site.check_log(tokens.values())


def test_a_token_outlasts_a_restart_but_not_a_restore(t: Any) -> None:
    site, backup = table_site(t), t.directory + "/backup"
    token = site.token("anna")
    equal(t.posthorn("backup", site.node.data_dir, backup).returncode, 0)
    site.node.restart()
    site.connect()
    site.check_accepted(token)
    site.node.wipe()
    restore(t, backup, site.node)
    site.node.start(WITHIN)
    site.connect()
    site.check_refused("from before the restore", token)
    site.check_accepted(site.token("anna"))


def test_a_request_for_a_token_is_checked(t: Any) -> None:
    site, good = chat_site(t), {"subject": "anna", "allow": [ROOMS]}
    wrong_rules = ({"kind": "room"}, ROOMS | {"id": "a"}, {"id": "a"}, ROOMS | {"handlers": "say"}, ROOMS | {"handler": ["say"]},
                   ROOMS | {"prefix": "ann"},
                   {"kind": "job", "prefix": "", "handlers": ["posthorn.terminate"]}, {"kind": "room", "list": "ofOwner"}, "room")
    for wrong in ({"subject": ""}, {"subject": "x" * 256}, {"subject": 7}, {"claims": []}, {"claims": {"a": "x" * 1024}}, {"expiresAfter": 999},
                  {"expiresAfter": 3_600_001}, {"allow": []}, {"allow": [ROOMS] * 33}, {"issuer": "guest"}, *({"allow": [each]} for each in wrong_rules)):
        equal(site.shop.call("control", op="tokens.create", body=body(good | wrong)).get("error"), "invalid", str(wrong)[:200])
    made = site.node.api("POST", "tokens", good | {"subject": "x" * 255, "expiresAfter": 3_600_000})
    require(made["token"].startswith("pht_") and abs(made["expiresAt"] / 1000 - time.time() - 3600) < WITHIN, str(made))
    equal(site.client(made["token"]).request("room/a", "whoami")[1], {"subject": "x" * 255, "via": "token", "issuer": "guest"})
