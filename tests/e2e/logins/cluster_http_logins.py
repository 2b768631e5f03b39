"""External users behind a load balancer, and in requests that one node forwards to another."""
from cluster_harness import cluster
from harness import equal, poll, require
from http_logins import CHEAP_HASH, OWN, Client, large_scope, require_signed_out
from slapd import PASSWORD, Slapd
from tokens import Key, Provider, static_flags


def declare_on(owner, other, *queues):
    for name in queues:
        owner.api("PUT", f"queues/%2F/{name}", {"durable": True}, 201)
    poll("the queues are known", lambda: [each["node"] for each in other.api("GET", "queues")] == [owner.name] * len(queues), 60)


def wait_for_status(page, nodes, status):
    for page.node in nodes:
        poll(f"{page.node} responds with {status}", lambda: page.send("GET", "whoami")[0] == status, 60)


def test_sessions_and_rights_hold_on_every_node(t):
    provider = Provider(t)
    one, two, three = cluster(t, options=[*provider.flags(), *Slapd(t).flags(), "--auth-backends", "internal,oauth2,ldap",
                                          "--http-oauth-client-id", "dashboard", *CHEAP_HASH])
    declare_on(three, one, "own", "other")
    token = provider.mint(sub="guest", scope=OWN)
    namesake = Client(one, token)
    namesake.ask("GET", "queues/%2F/own/messages")
    namesake.ask("GET", "queues/%2F/other/messages", status=401)
    for password in ("guest", token):
        t.on_exit(three.connect(password=password).close)
    poll("it sees only its own connection", lambda: [each.get("auth_backend") for each in namesake.ask("GET", "connections")] == ["oauth2"], 60)

    by_provider = Client(one)
    callback = by_provider.callback_for("admin")
    by_provider.node = two
    by_provider.follow(callback)
    large = Client(one).sign_in("", provider.mint(scope=large_scope(70)))
    require(len(large.cookies) > 1, "the session needs several cookies")
    for page in (by_provider, large, Client(one).sign_in("admin", PASSWORD)):
        wait_for_status(page, (three, two, one), 200)
        page.ask("GET", "queues/%2F/other/messages")
        socket, _ = page.view("health", node="*")
        copy, page.node = dict(page.cookies), two
        page.ask("DELETE", "session", status=204)
        require("posthorn" not in page.cookie(), "no cookie is left")
        require_signed_out(socket)
        page.cookies = copy
        wait_for_status(page, (one, two, three), 401)


def test_an_older_member_does_not_take_an_external_user_for_a_local_one(t, older):
    key = Key()
    new, old = group = cluster(t, 2, static_flags(t, key), start=False)
    older.start_mixed(group, old)
    page = Client(new).sign_in("", key.token(sub="guest", scope=OWN))
    local = Client(new).sign_in("guest", "guest")
    declare_on(old, new, "other", "own")
    local.ask("GET", "queues/%2F/other/messages")
    page.ask("GET", "queues/%2F/own/messages")
    page.ask("GET", "queues/%2F/other/messages", status=401)
    equal(len(page.ask("GET", "queues")), 2)
    wait_for_status(local, [old], 200)
    wait_for_status(page, [old], 200)
    page.node, copy = new, dict(page.cookies)
    page.ask("DELETE", "session", status=204)
    page.cookies = copy
    wait_for_status(page, [old], 401)
    page.node = new
    page.ask("GET", "whoami", status=401)
    local.ask("GET", "whoami")
