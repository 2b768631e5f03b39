"""The definitions of shovels and federation: who may set them, how they are imported and upgraded, and x-federation-upstream."""
import json
import pathlib

import rabbitmq_peer
from amqp_raw import typed
from cluster_harness import cluster
from harness import closes, equal, poll, require
from older_release import upgrade

SHOVEL = {"src-uri": "amqp://", "src-queue": "from", "dest-uri": "amqp://", "dest-queue": "to"}
POLICY = {"pattern": "^federated$", "apply-to": "queues", "priority": 0, "definition": {"federation-upstream-set": "all"}}
FILE = {"parameters": [{"vhost": "/", "component": "shovel", "name": "s", "value": SHOVEL}],
        "policies": [{"vhost": "/", "name": "p", **POLICY}], "queues": [{"vhost": "/", "name": "federated", "durable": True}]}
PATH, TYPE, WITHIN = "parameters/shovel/%2F/s", "x-federation-upstream", 60


def ask(node, *request, **more):
    return rabbitmq_peer.request(node.http_port, *request, **more)


def log_of(node):
    return pathlib.Path(node.log_path).read_text(encoding="utf-8")


def activity(node):
    """Returns whether the shovel and the policy of FILE are active."""
    return "inactive" not in ask(node, "GET", PATH), bool(ask(node, "GET", "queues/%2F/federated").get("effective_policy_definition"))


def test_a_link_needs_the_rights_of_its_author(t):
    node = t.node()
    ask(node, "PUT", "vhosts/other", {})
    for name, tag in (("anna", "policymaker"), ("bert", "monitoring")):
        ask(node, "PUT", f"users/{name}", {"password": "word", "tags": tag})
        ask(node, "PUT", f"permissions/%2F/{name}", {"configure": ".*", "write": ".*", "read": ".*"})
    with_file = f"amqps://u:hidden@127.0.0.1:{node.port}?cacertfile={t.directory}/ca.pem"
    for uri, reason in (("amqp:///other", 'may not connect to vhost "other"'), (with_file, "need the tag administrator"),
                        ("amqp://u:hidden@127.0.0.1:x", "dest-uri is not a valid URI")):
        said = ask(node, "PUT", PATH, {"value": {**SHOVEL, "dest-uri": ["amqp://", uri]}}, 400, "anna:word")["reason"]
        require(reason in said and "hidden" not in said, said)
    ask(node, "PUT", "parameters/shovel/other/s", {"value": SHOVEL}, 401, "anna:word")
    ask(node, "PUT", PATH, {"value": {**SHOVEL, "dest-uri": with_file}}, 201)
    ask(node, "PUT", PATH, {"value": SHOVEL}, 204, "anna:word")
    for method in ("GET", "PUT", "DELETE"):
        ask(node, method, PATH, {"value": SHOVEL}, 401, "bert:word")
    node.kill()
    node.start()
    equal(ask(node, "GET", "parameters"), FILE["parameters"])
    equal(ask(node, "GET", "definitions")["parameters"], FILE["parameters"])
    ask(node, "DELETE", PATH, None, 204, "anna:word")
    require(PATH in log_of(node) and "hidden" not in log_of(node), "the log has the requests without the password")


def test_only_administrators_see_passwords_and_a_mask_keeps_one(t):
    node, anna = t.node(), "anna:word"
    ask(node, "PUT", "users/anna", {"password": "word", "tags": "policymaker"})
    ask(node, "PUT", "permissions/%2F/anna", {"configure": ".*", "write": ".*", "read": ".*"})

    def shovel(password, vhost="%2F", **more):
        return {**SHOVEL, "dest-uri": f"amqp://u:{password}@127.0.0.1:{node.port}/{vhost}", **more}
    invalid = {"vhost": "/", "component": "federation-upstream", "name": "u", "value": {"uri": "amqp://u:a/hidden@127.0.0.1"}}
    ask(node, "POST", "definitions", {"parameters": [invalid]})
    ask(node, "PUT", PATH, {"value": shovel("hidden")}, 201)
    equal(ask(node, "GET", PATH, user=anna)["value"], shovel("********"))
    for path in ("parameters", "parameters/shovel", "parameters/federation-upstream/%2F"):
        require("hidden" not in str(ask(node, "GET", path, user=anna)), f"{path} shows the password to a policymaker")
        require("hidden" in str(ask(node, "GET", path)), f"{path} hides the password from an administrator")

    changed = {"reconnect-delay": 7}
    ask(node, "PUT", PATH, {"value": shovel("********", **changed)}, 204, anna)
    for path, value in ((PATH, shovel("********", "other")), (PATH + "2", shovel("********"))):
        said = ask(node, "PUT", path, {"value": value}, 400, anna)["reason"]
        require("write the password itself" in said, said)
    equal([each["value"] for each in ask(node, "GET", "definitions")["parameters"]], [invalid["value"], shovel("hidden", **changed)])


def test_an_imported_link_that_cannot_run_is_kept_and_named(t):
    node = t.node()
    kept = [{**FILE["parameters"][0], "value": {**SHOVEL, "dest-protocol": "mqtt"}}]
    said, = ask(node, "POST", "definitions?report=true", {**FILE, "parameters": kept})["warnings"]
    require("shovel 's' in virtual host '/' will not run: dest-protocol must be" in said, said)
    node.kill()
    node.start()
    equal(activity(node), (False, True))
    equal(ask(node, "GET", "definitions")["parameters"], kept)
    require("shovel 's' is inactive until it is set again" in log_of(node), "the log names it")


def test_a_new_cluster_activates_the_links_of_its_definitions(t):
    """One listed node stays away, so the cluster enables links only after it has waited for that node."""
    file = pathlib.Path(t.directory, "definitions.json")
    file.write_text(json.dumps(FILE), encoding="ascii")
    group = cluster(t, options=["--definitions", str(file)], start=False)
    for each in group[:2]:
        each.spawn()
    group.wait_formed()
    equal(activity(group[1]), (True, True))


def test_links_stay_active_through_an_upgrade(t, older):
    _, _, three = group = cluster(t, down_after=2, start=False)
    older.start_mixed(group, three)
    equal(ask(three, "POST", "definitions?report=true", FILE)["warnings"], [])
    equal(activity(three), (True, True))
    upgrade(t, group, three)
    poll("the links are active", lambda: [activity(each) for each in group] == [(True, True)] * 3, WITHIN)


def check_upstream_exchange(connection):
    def hop(name, vhost):
        return {"cluster-name": name, "vhost": vhost}

    channel = connection.channel()
    channel.exchange("up", TYPE, arguments={"x-max-hops": typed("l", 2), "x-downstream-name": "down", "x-downstream-vhost": "v"})
    for name, arguments, text in (("x", {}, "Argument x-max-hops missing"),
                                  ("x", {"x-max-hops": typed("I", 1)}, "Argument x-max-hops must be of type long"),
                                  ("up", {"x-max-hops": typed("l", 1)}, "inequivalent arg 'x-max-hops' for exchange 'up'…")):
        with closes(406, f"PRECONDITION_FAILED - {text}"):
            connection.channel(2).exchange(name, TYPE, arguments=arguments)
    channel.queue("q", durable=True)
    channel.bind("q", "up")
    channel.call("exchange.bind", destination="up", source="amq.headers", arguments={"k": 1, "x-bound-from": [hop("down", "v")]})
    channel.call("confirm.select")
    for hops, passes in (([], 1), ([hop("down", "v")], 0), ([hop("down", "w")], 1), ([hop("far", "v")], 1),
                         ([hop("far", "v")] * 2, 0), ("no list", 1)):
        for exchange in ("up", "amq.headers"):
            channel.publish(exchange, "any", b"", headers={"k": 1, "x-received-from": hops})
            channel.confirm()
        equal(channel.call("queue.purge", queue="q").message_count, 2 * passes, str(hops))


def test_the_upstream_exchange_limits_hops(t):
    node = t.node()
    with node.connect() as connection:
        check_upstream_exchange(connection)
        channel = connection.channel(2)
        channel.bind("q", "amq.match", **{"x-match": "all-with-x", "x-k": 1, "x-bound-from": []})
        channel.publish("amq.match", "", b"matched", headers={"x-k": 1})
        equal(channel.get("q").body, b"matched")
    equal([each["name"] for each in ask(node, "GET", "overview")["exchange_types"] if "internal_purpose" in each], [TYPE])


def test_rabbitmq_has_the_same_rules(t):
    node, rabbit = t.node(), rabbitmq_peer.shared(t)
    vhost = rabbit.vhost(t)
    with rabbit.connect(vhost=vhost) as connection:
        check_upstream_exchange(connection)
    ask(node, "PUT", f"vhosts/{vhost}", {})
    uri = f"amqp:///{vhost}"
    shovel = {**SHOVEL, "src-uri": uri, "dest-uri": [uri]}
    # Each row has a base, additions that are valid, and additions that are not.
    for path, base, valid, invalid in (
            ("parameters/shovel", shovel, [{"prefetch-count": 0, "delete-after": "never", "publish-properties": {"priority": 1}}],
             [{"src-exchange": "x"}, {"dest-exchange": "x"}, {"ack-mode": "no-ack", "src-delete-after": 1}, {"src-delete-after": -1},
              {"src-uri": "amqp://:1"}, {"dest-address": "a"}, {"src-delete-after-duration": 0}, {"dest-publish-properties": {"a": 1}}]),
            ("parameters/federation-upstream", {"uri": uri}, [{"bind-nowait": True, "channel-use-mode": "single"}],
             [{"queue-type": "stream"}, {"trust-user-id": 1}, {"hops": 1}, {"uri": "amqp:///a/b"}]),
            ("policies", {}, [{"federation-upstream": "a"}, {"federation-upstream-pattern": "^a"}],
             [{"federation-upstream": 1}, {"federation-upstream-pattern": "("}, {"federation-upstream": "a", "federation-upstream-set": "b"}]),
            ("operator-policies", {}, [], [{"federation-upstream": "a"}])):
        for keys in valid + invalid:
            body = {"value": {**base, **keys}} if base else {**POLICY, "definition": keys}
            for broker in (rabbit, node):
                ask(broker, "PUT", f"{path}/{vhost}/n", body, 400 if keys in invalid else None)
    equal(ask(node, "POST", f"definitions/{vhost}?report=true", rabbit.api("GET", f"definitions/{vhost}"))["warnings"], [])
