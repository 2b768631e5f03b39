"""Logins with the tokens of a real OpenID provider: validation, scopes, key rotation and outages."""
import concurrent.futures
import hmac
import json
import pathlib
import time

import amqp_raw
from behaviours_stage import confirming
from harness import closes, equal, poll, require
from management import door
from protocol_logins import TOKEN_PROTOCOLS, WITHIN, is_refused, node_flags, round_trip
from tokens import AUDIENCE, BACKEND_FLAGS, Key, Provider, encoded, openssl, static_flags
from transport import authority


def start(t, *options, **arguments):
    return t.node(options=["--password-hash", "sha256", "--amqp-handshake-timeout", "5m", *options], **arguments)


def read(path):
    return pathlib.Path(path).read_text(encoding="utf-8", errors="replace")


def accepts(node, token):
    try:
        node.connect(user="", password=token).close()
    except amqp_raw.closed as close:
        require(close.code in (320, 403), close.text)
        return False
    return True


def refuses(node, token, reason):
    since = len(read(node.log_path))

    def is_logged():  # The node limits its log lines per second, so one attempt may not be enough.
        require(not accepts(node, token), f"the node accepts a token that it must refuse with {reason!r}")
        return reason in read(node.log_path)[since:]
    poll(f"the log says {reason!r}", is_logged, WITHIN, 0.1)


def await_problem(node, text):
    """Waits until the provider is a listed problem with this text, or for None until it is not listed."""
    def holds():
        listed = json.dumps(door(node).ask("GET", "problems"))
        return text in listed if text else "auth_backend" not in listed
    poll(f"the provider's problem is {text!r}", holds, WITHIN, 0.1)


def test_every_protocol_accepts_only_valid_tokens(t):
    key = Key(alg="RS256")
    provider = Provider(t, key)
    node = start(t, *node_flags(), *provider.flags(), "--log-level", "debug")
    good, now = provider.token(), int(time.time())
    header, claims, signature = good.split(".")
    bad = {"expired": provider.mint(exp=now - 1),
           "not valid yet": provider.mint(nbf=now + 3000),
           "not a signed JWT": f"{encoded({'alg': 'none'})}.{claims}.",
           "signature does not match": provider.mint(Key(alg="RS256")),
           "audience 'billing'": provider.token(audience="billing"),
           "issuer is 'another'": provider.mint(iss="another")}
    as_hmac = f"{encoded({'alg': 'HS256', 'kid': key.kid})}.{claims}"
    odd = {"'none' is not supported": f"{encoded({'alg': 'none', 'kid': key.kid})}.{claims}.{signature}",
           "'HS256' is not supported": f"{as_hmac}.{encoded(hmac.digest(key.public_pem(), as_hmac.encode(), 'sha256'))}",
           "does not match": f"{header}.{provider.mint(sub='admin').split('.')[1]}.{signature}",
           "claim 'exp'": provider.mint(exp=None),
           "'crit'": provider.mint(header={"crit": ["x"], "x": 1})}
    for reason, token in (bad | odd).items():
        refuses(node, token, reason)
    for protocol in TOKEN_PROTOCOLS:
        round_trip(node, protocol, "any", good)
        for reason, token in bad.items():
            require(is_refused(node, protocol, "any", token), f"{protocol} accepts a token: {reason}")
    equal(node.terminate(WITHIN)[0], 0)
    log = read(node.log_path)
    equal([part for token in (good, *bad.values(), *odd.values()) for part in token.split(".") if part and part[:30] in log], [], "in the log")


def test_scopes_limit_names_routing_keys_and_virtual_hosts(t):
    provider = Provider(t)
    node = start(t, *provider.flags(), "--oauth2-additional-scopes-key", "realm_access.roles", "--oauth2-preferred-username-claims", "upn",
                 "--oauth2-scope-aliases", "reader=posthorn.read:team/*")
    door(node).ask("PUT", "vhosts/team", {}, 201)
    token = provider.token("posthorn.configure:team/{sub}-* posthorn.write:team/{sub}-* posthorn.read:team/amq.topic/{vhost}.* "
                           "posthorn.write:team/amq.topic/*.{sub} posthorn.read://q billing.read:*/*")
    with closes(530, "NOT_ALLOWED - access to vhost '/' refused for user 'service'", "connection"):
        node.connect(password=token)
    poll("the invalid scope is logged", lambda: "'read://q' is ignored" in read(node.log_path), WITHIN)
    with node.connect(password=token, vhost="team") as connection:
        channel = confirming(connection.channel())
        channel.queue("service-1", durable=True)
        channel.bind("service-1", "amq.topic", "team.#")
        channel.publish("amq.topic", "team.service", "allowed")
        channel.confirm()
        with closes(403, "ACCESS_REFUSED - write access to topic 'team.other'…"):
            channel.publish("amq.topic", "team.other", "refused")
            channel.confirm()
        with closes(403, "ACCESS_REFUSED - read access to topic '#'…"):
            connection.channel(2).bind("service-1", "amq.topic", "#")
        with closes(403, "ACCESS_REFUSED - configure access to queue 'other-service-1'…"):
            connection.channel(3).queue("other-service-1", durable=True)
        with closes(403, "ACCESS_REFUSED - read access to queue 'service-1'…"):
            connection.channel(4).get("service-1")
    by_role = provider.mint(scope="profile", aud=["account", AUDIENCE], upn="auditor", realm_access={"roles": ["reader"]})
    with node.connect(password=by_role, vhost="team") as connection:
        equal(connection.channel().get("service-1").body, b"allowed")
        with closes(403, "ACCESS_REFUSED - configure access to queue 'q' in vhost 'team' refused for user 'auditor'"):
            connection.channel(2).queue("q", durable=True)


def test_keys_are_cached_rotated_and_withdrawn(t):
    old, new = Key("old"), Key("new")
    provider = Provider(t, old)
    node = start(t, *provider.flags(), "--oauth2-jwks-refresh-interval", "1h")
    before = provider.token()
    equal([accepts(node, before) for _ in range(3)], [True] * 3)
    equal(provider.command()["fetches"], 1)
    provider.publish(new, old)
    after = provider.token()
    equal([accepts(node, after), accepts(node, before), provider.command()["fetches"]], [True, True, 2])

    refreshing = start(t, *provider.flags(), "--oauth2-jwks-refresh-interval", "1s", label="refreshing")
    require(accepts(refreshing, before), "the old key works while it is published")
    provider.publish(new)
    poll("the withdrawn key stops working", lambda: not accepts(refreshing, before), WITHIN, 0.2)
    refuses(refreshing, before, "key 'old' is unknown")
    require(accepts(refreshing, after), "the new key still works")


def test_an_outage_refuses_only_tokens_whose_key_is_not_cached(t):
    provider, new = Provider(t, start=False), Key("new")
    node = start(t, *provider.flags(), "--oauth2-jwks-refresh-interval", "1s")
    cached, uncached = provider.mint(), provider.mint(new)
    await_problem(node, "cannot be reached")
    refuses(node, cached, "cannot be reached")
    round_trip(node, "amqp091", "guest", "guest")
    provider.start()
    await_problem(node, None)
    for status, body, text in ((503, "", "status 503"), (200, "<html>", "not a JSON object"), (200, " " * (2 << 20), "more than 1 MiB")):
        provider.command(fault={"status": status, "body": body})
        await_problem(node, text)
        equal([accepts(node, cached), accepts(node, uncached)], [True, False], text)
    provider.command(fault=None)
    await_problem(node, None)

    def hang():
        poll("a fetch hangs", lambda: provider.command(fault="hang")["delayed"], WITHIN, 0.1)
    hang()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(round_trip, node, "amqp091", "", uncached)
        require(accepts(node, cached), "a cached key works while a fetch hangs")
        node.connect().close()
        require(not waiting.done(), "a login waits for its key")
        provider.command(keys=[new], fault=None)
        waiting.result()
    hang()
    equal(node.terminate(WITHIN)[0], 0, "a hanging fetch does not prevent a stop")


def test_the_certificate_of_the_provider_is_verified(t):
    root = authority(t.directory)
    certificate, key = root.issue("provider", names="IP:127.0.0.1")
    provider = Provider(t, tls={"cert": read(certificate), "key": read(key)})
    trusting = [*provider.flags(), "--oauth2-ca-file", root.certificate]
    require(accepts(start(t, *trusting), provider.mint()), "keys are fetched over HTTPS")
    refuses(start(t, *provider.flags(), label="other-ca"), provider.mint(), "certificate that is not accepted")
    other_name = start(t, *trusting, "--oauth2-jwks-uri", f"https://localhost:{provider.port}/jwks", label="other-name")
    refuses(other_name, provider.mint(), "hostname mismatch")


def test_key_files_verify_every_algorithm(t):
    rsa = Key(alg="RS256").pem
    keys = [Key(kind + bits, kind + bits, None if kind == "ES" else rsa) for kind in ("RS", "PS", "ES") for bits in ("256", "384", "512")]
    flags, folder = static_flags(t, *keys), pathlib.Path(t.directory)
    (folder / "private.pem").write_text(rsa)
    certificate = openssl("req", "-x509", "-key", folder / "private.pem", "-subj", "/CN=signer")
    (folder / "RS256.pem").write_bytes(b"\xef\xbb\xbf" + certificate.replace(b"\n", b"\r\n"))
    (folder / "RS384.pem").write_bytes(openssl("rsa", "-RSAPublicKey_out", given=rsa.encode()))
    node = start(t, *flags)
    equal([key.alg for key in keys if not accepts(node, key.token())], [])

    stranger = Key(None)
    point = openssl("pkey", "-pubout", "-outform", "DER", given=stranger.pem.encode())[-64:]
    own_key = {"kty": "EC", "crv": "P-256", "x": encoded(point[:32]), "y": encoded(point[32:])}
    refuses(node, stranger.token(header={"jwk": own_key}), "matches no known key")
    refuses(node, keys[0].token(iss=None), "issuer")
    any_issuer = start(t, *flags, "--oauth2-issuer", "none", label="any-issuer", start=False).spawn()
    require(any_issuer.process.wait(WITHIN) != 0 and "needs auth.oauth2.issuer" in any_issuer.log_tail(), any_issuer.log_tail())

    wrong = start(t, *BACKEND_FLAGS, "--oauth2-signing-keys", f"a={folder / 'private.pem'}", label="wrong", start=False).spawn()
    require(wrong.process.wait(WITHIN) != 0 and "contains a private key" in wrong.log_tail(), wrong.log_tail())
