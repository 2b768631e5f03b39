"""Tokens on open connections: their size, expiry and renewal in each protocol, and external users beside local ones."""
import time

import amqp10_raw
import amqp_raw
import kafka_raw
import mqtt_raw
import stomp_clients
import zmtp_wire
from behaviours_stage import confirming
from harness import closes, equal, poll, require
from management import door
from protocol_logins import TOKEN_PROTOCOLS, WITHIN, is_refused, node_flags, port_of, round_trip
from tokens import Key, static_flags

ONLY_KEPT = "posthorn.read:%2F/kept"


def start(t, *options):
    key = Key()
    node = t.node(options=["--password-hash", "sha256", *node_flags(), *static_flags(t, key), *options])
    for queue in ("kept", "lost"):
        door(node).ask("PUT", f"queues/%2F/{queue}", {"durable": True}, 201)
    return node, key


def counted(node, name, *labels):
    lines = node.http_get("/metrics", WITHIN)[1].splitlines()
    return sum(float(each.split()[-1]) for each in lines if each.startswith(f"posthorn_{name}") and all(f'"{one}"' in each for one in labels))


def before_expiry(key, action):
    """Runs `action` with a short-lived token, and again with a longer one if the machine was too slow. Returns at the expiry."""
    for lifetime in (3, 12, 48):
        expiry = int(time.time()) + lifetime
        try:
            made = action(key.token(exp=expiry))
        except (AssertionError, OSError, amqp_raw.closed, amqp_raw.gone):
            if time.time() < expiry:
                raise
        else:
            poll("the token expires", lambda at=expiry: time.time() > at, WITHIN)
            return made
    raise AssertionError("each token expired before the clients had logged in")


def update_secret(connection, token):
    connection.send(0, "connection.update-secret", new_secret=token, reason="a test")
    connection.wait(0, "connection.update-secret-ok", timeout=WITHIN)


def bearer_login(client, token, extension=""):
    equal(client.call("SaslHandshake", mechanism="OAUTHBEARER").error, 0)
    return client.call("SaslAuthenticate", token=f"n,,\1auth=Bearer {token}\1{extension}\1")


def kafka_client(node, token):
    client = kafka_raw.client(port_of(node, "kafka"))
    equal(bearer_login(client, token).error, 0)
    return client


def amqp10_session(node, token):
    return amqp10_raw.connect(node.port, login=("", token)).session()


def test_large_tokens_in_every_protocol(t):
    node, key = start(t)
    large, too_large = key.token(padding="x" * 11_900), key.token(padding="x" * 12_300)
    require(16_000 < len(large) <= 16_384 < len(too_large), "the tokens are near the limit")
    checked = counted(node, "auth_backend_requests_total", "internal")
    for protocol in TOKEN_PROTOCOLS:
        round_trip(node, protocol, "", large)
        require(is_refused(node, protocol, "guest", too_large), protocol)
    node.connect(password=large + "\r\n").close()
    equal(counted(node, "auth_backend_requests_total", "internal"), checked, "password checks")
    log = node.log_tail(1000)
    require("larger than 16384 bytes" in log and large[:30] not in log, log)


def test_zeromq_without_a_password_needs_a_token(t):
    node, _ = start(t)
    for properties in ({}, {"token": Key().token()}):
        opening = zmtp_wire.opening("PUSH", login=(b"guest", b""), queue="kept", **properties)
        zmtp_wire.wire(port_of(node, "zmtp"), opening + zmtp_wire.message(b"early")).fails("400")
    equal(node.connect().channel().count("kept"), (0, 0))


def test_expiry_closes_idle_clients_unless_they_renew(t):
    node, key = start(t)
    fresh, watcher = key.token(), mqtt_raw.client(mqtt_raw.tcp(node.port))
    equal(watcher.connect("watcher"), 0)
    watcher.subscribe("wills")

    def connect_all(token):
        renewed = node.connect(password=token), amqp10_session(node, token), kafka_client(node, token)
        update_secret(renewed[0], fresh)
        equal(renewed[1].manage("PUT", "/auth/tokens", fresh.encode()), (204, None))
        equal(bearer_login(renewed[2], fresh).error, 0)
        channel, shortened = node.connect(password=token).channel(), node.connect(password=fresh).channel()
        channel.consume("kept")
        update_secret(shortened.owner, token)
        devices = [mqtt_raw.client(mqtt_raw.tcp(node.port), version) for version in (4, 5)]
        for each in devices:
            equal(each.connect(f"device{each.version}", user="", password=token, will=mqtt_raw.will_of("wills")), 0)
        return (renewed, (channel, shortened), devices, amqp10_session(node, token).receiver("/queues/kept", 1), kafka_client(node, token),
                stomp_clients.client(node.port, login=("", token)).subscribe("/amq/queue/kept"),
                zmtp_wire.opened(port_of(node, "zmtp"), "PULL", login=(b"", b""), queue="kept", token=token))

    renewed, channels, devices, receiver, kafka, stomp, zmtp = before_expiry(key, connect_all)
    reason = "the token of user 'app' has expired"
    for channel in channels:
        with closes(403, f"ACCESS_REFUSED - {reason}", "connection"):
            channel.wait("basic.deliver", timeout=WITHIN)
    for each in devices:
        each.closed_with(0xA0)
    with amqp10_raw.ends("close", "amqp:unauthorized-access", reason):
        receiver.one()
    with stomp_clients.fails(f"access_refused: {reason}"):
        stomp.one()
    zmtp.fails(reason)
    kafka.wait_closed()
    require(counted(node, "protocol_tokens_expired_total") >= 8, "the closes are counted")
    channel = renewed[0].channel()
    poll("the consumers are gone", lambda: channel.count("kept") == (0, 0), WITHIN)
    equal(renewed[1].manage("GET", "/queues/kept")[0], 200)
    equal(renewed[2].create_topic("later").error, 0)
    watcher.publish("wills", "no will came")
    watcher.expect("no will came")


def test_a_new_token_replaces_the_permissions(t):
    """[amqp 77]"""
    node, key = start(t)
    wide, narrow = key.token(), key.token(scope=ONLY_KEPT)
    channel = confirming(node.connect(password=wide).channel())
    kept, lost = channel.consume("kept"), channel.consume("lost")
    channel.publish("amq.direct", "", b"allowed")
    update_secret(channel.owner, narrow)
    equal(channel.wait("basic.cancel", timeout=WITHIN).consumer_tag, lost)
    node.connect().channel().publish("", "kept", b"still read")
    equal(channel.wait("basic.deliver", timeout=WITHIN).consumer_tag, kept)
    channel.publish("amq.direct", "", b"no longer allowed")
    with closes(403, "ACCESS_REFUSED - write access to exchange 'amq.direct'…"):
        channel.confirm(timeout=WITHIN)
    session = amqp10_session(node, wide)
    receiver = session.receiver("/queues/lost", 1)
    equal(session.manage("PUT", "/auth/tokens", narrow.encode()), (204, None))
    with amqp10_raw.ends("detach", "amqp:unauthorized-access"):
        receiver.one()
    client = kafka_client(node, narrow)
    equal(client.create_topic("orders").error, 29)
    require(3_000_000 < client.login("", wide).session_lifetime_ms <= 3_600_000, "the session lasts as long as the token")
    equal(client.create_topic("orders").error, 0)
    equal(counted(node, "protocol_tokens_renewed_total"), 3)


def test_an_unfit_new_token_closes_the_connection(t):
    node, key = start(t)
    valid = key.token(sub="guest")
    for token, reason in ((key.token(sub="other"), "the new token belongs to another user"),
                          (key.token(sub="guest", scope="posthorn.read:other/*"), "access to vhost '/' refused"),
                          *((each, "the new token was refused") for each in (key.token(sub="guest", exp=1), Key().token(sub="guest"), "guest", ""))):
        connection, session, client = node.connect(password=valid), amqp10_session(node, valid), kafka_client(node, valid)
        with closes(530, f"NOT_ALLOWED - {reason}…", "connection", (10, 70)):
            update_secret(connection, token)
        with amqp10_raw.ends("close", "amqp:unauthorized-access", reason):
            session.manage("PUT", "/auth/tokens", token.encode())
        equal(bearer_login(client, token).error, 58)
        client.wait_closed()


def test_oauthbearer_selects_a_virtual_host(t):
    node, key = start(t)
    door(node).ask("PUT", "vhosts/team", {}, 201)
    token = key.token(scope="posthorn.read:team/*")
    equal([bearer_login(kafka_raw.client(port_of(node, "kafka")), token, each).error for each in ("", "vhost=team\1")], [58, 0])


def test_an_external_user_is_not_its_local_namesake(t):
    node, key = start(t)
    api, token = door(node), key.token(sub="anna", scope="posthorn.write:%2F/amq.direct")
    api.ask("PUT", "users/anna", {"password": "secret", "tags": "impersonator"}, 201)
    api.ask("PUT", "permissions/%2F/anna", dict.fromkeys(("configure", "write", "read"), ".*"), 201)
    for limit in ("max-connections", "max-channels"):
        api.ask("PUT", f"user-limits/anna/{limit}", {"value": 1}, 204)
    external, kafka = node.connect(user="guest", password=token), kafka_client(node, token)
    channel = confirming(external.channel())
    local = node.connect(user="anna", password="secret").channel()
    equal(kafka.create_topic("orders").error, 29)
    with closes(403, "ACCESS_REFUSED - read access to queue 'kept' in vhost '/' refused for user 'anna'"):
        external.channel(2).get("kept")
    with closes(406, "PRECONDITION_FAILED - user_id property set to 'guest' but authenticated user was 'anna'"):
        other = confirming(external.channel(3))
        other.publish("amq.direct", "", b"", user_id="guest")
        other.confirm(timeout=WITHIN)
    api.ask("DELETE", "users/anna", status=204)
    with closes(320, "CONNECTION_FORCED - user 'anna' is deleted", "connection"):
        local.wait("basic.deliver", timeout=WITHIN)
    channel.publish("amq.direct", "", b"", user_id="anna")
    channel.confirm(timeout=WITHIN)
    api.ask("DELETE", "connections/username/anna", status=204)
    kafka.wait_closed()


def test_the_registry_authorizes_a_token(t):
    node, key = start(t, "--auth-backends", "oauth2+internal,internal", "--amqp-proxy-trusted", "127.0.0.1")
    api, token = door(node), key.token(sub="anna")
    require(is_refused(node, "amqp091", "", token), "a token without a local user")
    api.ask("PUT", "users/anna", {"password": "secret", "tags": ""}, 201)
    api.ask("PUT", "permissions/%2F/anna", {"configure": "", "write": "", "read": "^kept$"}, 201)

    def from_afar(password):
        connection = node.raw()
        connection.send_raw(b"PROXY TCP4 192.0.2.1 127.0.0.1 1000 5672\r\n")
        return connection.open(user="", password=password)
    with closes(403, "ACCESS_REFUSED - Login was refused…", "connection"):
        from_afar(key.token(sub="guest"))
    channel = from_afar(token).channel()
    channel.consume("kept")
    with closes(403, "ACCESS_REFUSED - read access to queue 'lost'…"):
        channel.owner.channel(2).get("lost")
    api.ask("DELETE", "users/anna", status=204)
    with closes(320, "CONNECTION_FORCED - user 'anna' is deleted", "connection"):
        channel.wait("basic.deliver", timeout=WITHIN)


def test_a_chain_without_internal_has_no_local_users(t):
    key = Key()
    node = t.node(options=[*node_flags(), *static_flags(t, key), "--auth-backends", "oauth2"])
    round_trip(node, "amqp091", "", key.token())
    require(is_refused(node, "amqp091", "guest", "guest"), "guest is refused")
    equal(mqtt_raw.client(mqtt_raw.tcp(node.port)).connect("anonymous"), 0x86)
    kafka_raw.client(port_of(node, "kafka")).send("Metadata").wait_closed()
