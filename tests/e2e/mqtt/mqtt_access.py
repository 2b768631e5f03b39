"""MQTT logins, virtual hosts and permissions."""
import contextlib
import urllib.parse

import amqp_raw
from harness import equal, poll, require
from mqtt_raw import VERSIONS, tcp, will_of
from mqtt_stage import own_stage, stage
from transport import authority, client_context, tls_options, tls_socket

ANN = {"user": "ann", "password": "ann's secret"}
IN_TEAM = {"user": "team:guest", "password": "guest"}
KEEP_OPEN = ("--mqtt-disconnect-on-unauthorized", "false")


def permit(s, user="ann", vhost="%2F", status=204, **patterns):
    s.api("PUT", f"permissions/{vhost}/{user}", {"configure": ".*", "write": ".*", "read": ".*", **patterns}, status)


def add_user(s, user="ann", vhost="%2F"):
    s.api("PUT", f"users/{user}", {"password": ANN["password"], "tags": ""}, 201)
    permit(s, user, vhost, 201)


def permit_topics(s, read, write):
    s.api("PUT", "topic-permissions/%2F/ann", {"exchange": "amq.topic", "read": read, "write": write}, 201)


def vhost_of(s, client):
    return poll("the connection is listed", lambda: [each["vhost"] for each in s.api("GET", "connections")
                                                     if each["client_properties"].get("client_id") == client.id])[0]


def test_passwords_are_checked_and_anonymous_logins_can_be_forbidden(t):
    s = own_stage(t, "--mqtt-allow-anonymous", "false")
    add_user(s)
    equal([s.refusal(version, **ANN) for version in VERSIONS], [0, 0, 0])
    victim = s.connect(**ANN)
    for login in ({}, {"user": "ann"}, {"user": "ann", "password": "wrong secret"}, {"user": "nobody", "password": "x"}):
        equal([s.refusal(version, victim.id, **login) for version in VERSIONS], [4, 4, 0x86], str(login))
    victim.ping()
    require(" secret" not in s.node.log_tail(1000), "a password is in the log")


def test_anonymous_and_guest_logins_work_only_from_loopback(t):
    def through_proxy(node):
        sock = tcp(node.ports["mqtt"])
        sock.sendall(b"PROXY TCP4 192.0.2.7 192.0.2.1 4000 1883\r\n")
        return sock
    s = own_stage(t, "--amqp-proxy-trusted", "127.0.0.1", listeners=["mqtt"])
    s.transport = through_proxy
    add_user(s)
    equal(s.refusal(**ANN), 0)
    for login in ({}, {"user": "guest", "password": "guest"}):
        require(s.refusal(**login) in (0x86, 0x87), f"{login} was admitted")


def test_virtual_hosts_share_no_sessions_messages_or_wills(t):
    s = own_stage(t)
    s.api("PUT", "vhosts/team", {}, 201)
    add_user(s)
    equal(s.refusal(**ANN | {"user": "team:ann"}), 0x87, "without permissions")
    require(s.refusal(**ANN | {"user": "missing:ann"}) in (0x86, 0x87), "a missing virtual host")
    outside = s.persistent().subscribe("#")
    inside = s.resume(outside, is_present=False, **IN_TEAM).subscribe("#")
    publisher = s.persistent(will=will_of("t"), **IN_TEAM)
    publisher.publish("t", "private", 2, retain=True)
    publisher.drop()
    inside.expect("private", "gone")
    outside.subscribe("t").silent()
    s.api("DELETE", "vhosts/team", status=204)
    inside.wait_gone()
    s.api("PUT", "vhosts/team", {}, 201)
    s.resume(inside, is_present=False, **IN_TEAM).subscribe("#").silent(0.5)


def test_the_virtual_host_comes_from_the_name_the_certificate_the_port_or_the_setting(t):
    root = authority(t.directory)
    s = own_stage(t, *tls_options(root.issue("node"), "peer", root.certificate), "--mqtt-ssl-cert-login", "true",
                  "--mqtt-vhost", "setting", listeners=["mqtts"])
    for name in ("setting", "port", "certificate", "team"):
        s.api("PUT", f"vhosts/{name}", {}, 201)
    context, port = client_context(root, root.issue("guest")), s.node.ports["mqtts"]
    s.transport = lambda _: tls_socket(port, context)
    equal(vhost_of(s, s.connect()), "setting")
    s.api("PUT", "global-parameters/mqtt_port_to_vhost_mapping", {"value": {str(port): "port"}}, 201)
    equal(vhost_of(s, s.connect()), "port")
    s.api("PUT", "global-parameters/mqtt_default_vhosts", {"value": {"CN=guest": "certificate"}}, 201)
    equal(vhost_of(s, s.connect()), "certificate")
    equal(vhost_of(s, s.connect(**IN_TEAM)), "team")


def test_a_certificate_names_the_user_and_the_client_id(t):
    root = authority(t.directory)
    s = own_stage(t, *tls_options(root.issue("node"), "peer", root.certificate), "--mqtt-ssl-cert-login", "true",
                  "--mqtt-ssl-cert-client-id-from", "san_dns", "--mqtt-allow-anonymous", "false")
    add_user(s)

    def code_for(name, client_id):
        context = client_context(root, name and root.issue(name, names="DNS:sensor"))
        return stage(t, s.nodes, transport=lambda node: tls_socket(node.port, context)).refusal(5, client_id)
    equal(code_for("ann", "sensor"), 0)
    equal(code_for("ann", "another"), 0x85)
    equal(code_for("nobody", "sensor"), 0x86)
    require(code_for(None, "sensor") in (0x85, 0x86), "a client without a certificate was admitted")


def test_a_forbidden_publish_or_subscription_closes_the_connection(t):
    s = own_stage(t)
    add_user(s)
    permit(s, write="^mqtt-", read="^mqtt-")
    witness = s.connect().subscribe("#")
    for version, qos in ((4, 1), (5, 0), (5, 2)):
        client = s.persistent(version, **ANN)
        client.start_publish("t", "forbidden", qos, retain=True)
        client.closed_with(0x87)
        require(all(each.code == 0x87 for each in client.inbox), "the publish was acknowledged")
    client = s.connect(**ANN)
    with contextlib.suppress(ConnectionError):
        equal(client.try_subscribe({"t": 0}), [0x87])
    client.closed_with(0x87)
    equal([s.refusal(version, will=will_of("t"), **ANN) for version in (4, 5)], [5, 0x87], "a forbidden will")
    witness.subscribe("t").silent()


def test_subscribing_needs_all_permissions_on_the_subscriptions_queue(t):
    s = own_stage(t, *KEEP_OPEN)
    add_user(s)
    for permission in ("configure", "write", "read"):
        permit(s, **{permission: "^(amq.topic|mqtt-subscription-ownqos0|mqtt-share-own-.*)$"})
        equal(s.connect(5, "own", **ANN).try_subscribe({"a": 0, "b": 1, "$share/own/c": 0, "$share/other/c": 0}), [0, 0x87, 0, 0x87], permission)
        equal(s.connect(4, "other", **ANN).try_subscribe({"a": 0}), [0x80])


def test_topic_permissions_expand_the_client_id_literally(t):
    s = own_stage(t, *KEEP_OPEN)
    add_user(s)
    permit_topics(s, read=r"^to\.{client_id}\.", write=r"^from\.{username}\.{client_id}$")
    device = s.connect(5, "d1", **ANN)
    equal(device.try_subscribe({"to/d1/#": 1, "to/d2/#": 1, "to/+/x": 1, "#": 0, "$share/g/to/d2/x": 1}), [1, 0x87, 0x87, 0x87, 0x87])
    equal([device.try_publish(each, "x") for each in ("from/ann/d1", "from/ann/d2", "from.ann.d1")], [0x10, 0x87, 0x87])
    equal([s.refusal(5, "d3", will=will_of(each), **ANN) for each in ("from/ann/d3", "from/ann/d1")], [0, 0x87])
    equal(s.connect(5, "d.", **ANN).try_publish("from/ann/d1", "x"), 0x87, "a client id that is a regular expression")


def test_topic_permissions_see_all_of_a_long_topic(t):
    s = own_stage(t, *KEEP_OPEN)
    add_user(s)
    permit_topics(s, read="^x*$", write="^x*$")
    client = s.connect(**ANN)
    equal([client.try_publish("x" * 300 + end, "") for end in ("", "/y")], [0x10, 0x87])
    equal(client.try_subscribe({"x" * 300: 0, "x" * 300 + "/y": 0}), [0, 0x87])


def test_subscriptions_are_checked_again_at_resumption(t):
    s = own_stage(t)
    add_user(s)
    client = s.persistent(**ANN).subscribe("private")
    client.disconnect()
    s.connect().publish("private", "kept")
    permit_topics(s, read="^public$", write="")
    equal(s.refusal(5, client.id, clean=False, session_expiry=600, **ANN), 0x87)
    s.api("DELETE", "topic-permissions/%2F/ann", status=204)
    s.resume(client, **ANN).expect("kept")
    s.persistent(client_id=client.id, clean=True, **ANN).silent()


def test_a_stored_session_needs_the_permission_for_its_queue(t):
    s = own_stage(t)
    add_user(s)
    permit(s, configure="^mqtt-subscription-ann")
    owner = s.persistent().subscribe("t")
    equal([s.refusal(5, owner.id, clean=clean, **ANN) for clean in (True, False)], [0x87, 0x87])
    owner.publish("t", "still connected and subscribed")
    owner.expect("still connected and subscribed")


def test_connected_clients_lose_access_with_their_permission_or_their_user(t):
    s = own_stage(t)
    add_user(s)
    subscribers, idle = [s.connect(**ANN).subscribe("t", 0), s.persistent(**ANN).subscribe("t")], s.connect(**ANN)
    permit(s, read="^$")
    for each in subscribers:
        each.closed_with(0x87)
    idle.ping()
    s.api("DELETE", "users/ann", status=204)
    require(idle.wait_gone() in ([0x87], [0x98]), "the client learns why it is closed")


def test_amqp_clients_cannot_reach_the_built_in_actors(t):
    s = own_stage(t)
    s.persistent(will=will_of("t")).subscribe("t", 2).publish("t", "private", 2, retain=True)
    for name in ("amq.mqtt/x", "amq.mqtt.subscribers", "amq.mqtt.dead"):
        for attempt in (lambda c: c.bind(name, "amq.topic", "#"), lambda c: c.count(name), lambda c: c.consume(name),
                        lambda c: c.call("queue.purge", queue=name), lambda c: c.queue(name, durable=True)):
            try:
                attempt(s.node.connect().channel())
                raise AssertionError(f"{name} can be reached")
            except amqp_raw.closed as close:
                require(close.code in (403, 404), close.text)
        channel = s.node.connect().channel()
        channel.publish("", name, "{}", mandatory=True)
        channel.publish("", "nowhere", "{}", mandatory=True, headers={"CC": [name]})
        equal([channel.wait("basic.return").reply_code for _ in range(2)], [312, 312])
        message = {"properties": {}, "routing_key": name, "payload": "{}", "payload_encoding": "string"}
        equal(s.api("POST", "exchanges/%2F/amq.default/publish", message)["routed"], False)
        s.api("GET", "queues/%2F/" + urllib.parse.quote(name, safe=""), status=404)
