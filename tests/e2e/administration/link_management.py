"""Shovels and federation links as an operator sees them: routes, commands, metrics and problems."""
import json
import urllib.request

from cluster_commands import says
from cluster_harness import cluster
from cluster_verbs import shell, typed
from harness import equal, poll, require
from management import door
from protocol_management import device, message_for

WAIT = 30
LOCAL = "amqp:///shop"
PASSWORD = "hunter2"
SHOVEL = {"src-uri": LOCAL, "src-queue": "orders", "dest-uri": LOCAL, "dest-queue": "archive"}
EVERYTHING = {"configure": ".*", "write": ".*", "read": ".*"}


def with_shop(node):
    api = door(node)
    api.ask("PUT", "vhosts/shop", {}, 201)
    api.ask("PUT", "exchanges/shop/fed.events", {"type": "topic", "durable": True}, 201)
    api.ask("PUT", "queues/shop/fed.jobs", {"durable": True}, 201)
    api.ask("PUT", "policies/shop/fed", {"pattern": r"^fed\.", "definition": {"federation-upstream-set": "all"}}, 201)
    return api


def await_states(api, running, down=0):
    wanted = ["down"] * down + ["running"] * running
    poll(f"the links are {wanted}", lambda: sorted(each["state"] for each in api.ask("GET", "links")) == wanted, WAIT, 0.1)


def with_links(node):
    """Creates a shovel and an upstream named 'good', and the same named 'bad' with a wrong password."""
    api = with_shop(node)
    for name, uri in (("good", LOCAL), ("bad", f"amqp://nobody:{PASSWORD}@127.0.0.1:{node.port}/shop")):
        api.ask("PUT", f"parameters/shovel/shop/{name}", {"value": {**SHOVEL, "src-uri": [uri], "reconnect-delay": 60}}, 201)
        api.ask("PUT", f"parameters/federation-upstream/shop/{name}",
                {"value": {"uri": uri, "exchange": "amq.topic", "queue": "jobs", "reconnect-delay": 60}}, 201)
    await_states(api, 3, 3)
    return api


def has_fields(entry, **wanted):
    equal({key: entry.get(key) for key in wanted}, wanted)


def restarts(api, link_id, action):
    def running_since():
        return [each["since"] for each in api.ask("GET", "links") if each["id"] == link_id and each["state"] == "running"]
    before = poll("the link runs", running_since, WAIT)
    action()
    poll("the link has started again", lambda: running_since() > before, WAIT, 0.1)


def posthorn(t, node, line, *parts):
    return says(t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", *line.split()), 0, *parts)


def metrics_of(node, path):
    request = urllib.request.Request(f"http://127.0.0.1:{node.http_port}/metrics{path}", headers={"Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q="})
    with urllib.request.urlopen(request, timeout=WAIT) as response:
        return [line for line in response.read().decode().splitlines() if line.startswith("posthorn_link")]


def policymaker(node):
    """Returns the API of a user who has permissions only in '/'."""
    door(node).ask("PUT", "users/ops", {"password": PASSWORD, "tags": "monitoring,policymaker"}, 201)
    door(node).ask("PUT", "permissions/%2F/ops", EVERYTHING, 201)
    return door(node, "ops:" + PASSWORD)


def test_parameters_of_other_vhosts_are_hidden(t):
    node = t.node()
    api, ops = with_shop(node), policymaker(node)
    api.ask("PUT", "parameters/shovel/shop/out", {"value": SHOVEL}, 201)
    equal([ops.ask("GET", "parameters" + path) for path in ("", "/shovel", "/shovel/shop")], [[]] * 3)
    ops.ask("GET", "parameters/shovel/shop/out", None, 404)
    api.ask("PUT", "permissions/shop/ops", EVERYTHING, 201)
    equal(ops.ask("GET", "parameters/shovel/shop/out")["value"], SHOVEL)


def test_only_an_administrators_link_is_guest_on_loopback(t):
    node = t.node()
    api, ops = with_shop(node), policymaker(node)
    source = {"src-uri": "amqp://", "src-queue": "orders", "reconnect-delay": 60}
    ends = [{"dest-uri": uri, "dest-queue": "archive"} for uri in (
        f"amqp://127.0.0.1:{node.port}/shop", f"amqp://guest:guest@localhost:{node.port}/shop", "amqp://guest:guest@/shop")]
    ends.append({"dest-uri": f"amqp://127.0.0.1:{node.port}", "dest-protocol": "amqp10", "dest-address": "/exchanges/amq.topic"})
    for number, end in enumerate(ends):
        ops.ask("PUT", f"parameters/shovel/%2F/refused{number}", {"value": source | end}, 201)
        api.ask("PUT", f"parameters/shovel/%2F/allowed{number}", {"value": source | end}, 201)
    ops.ask("PUT", "parameters/shovel/%2F/own", {"value": source | ends[0] | {"dest-uri": f"amqp://ops:{PASSWORD}@127.0.0.1:{node.port}"}}, 201)
    await_states(api, 5, 4)
    for link in api.ask("GET", "links"):
        equal("only an administrator's link" in json.dumps(link), link["name"].startswith("refused"), link["name"])


def test_status_metrics_and_problems_show_each_link_but_no_password(t):
    node = t.node()
    api = with_links(node)
    for body in "123":
        api.ask("POST", "exchanges/shop/amq.default/publish", message_for("orders", body))
    poll("all are forwarded", lambda: api.ask("GET", "shovels?columns=forwarded,lag")[1] == {"forwarded": 3, "lag": 0}, WAIT)
    bad, good = api.ask("GET", "shovels/shop")
    has_fields(good, name="good", vhost="shop", type="dynamic", state="running", src_uri=LOCAL, src_protocol="amqp091", src_queue="orders",
               dest_queue="archive", remaining="unlimited", blocked_status="running", pending=0, exactly_once=True, last_error=None,
               node=api.ask("GET", "overview")["node"])
    has_fields(bad, state="terminated", reason=bad["last_error"])
    require("ACCESS_REFUSED" in bad["reason"], bad)
    equal(api.ask("GET", "shovels/vhost/shop/bad")["value"]["src-uri"], [f"amqp://127.0.0.1:{node.port}/shop"])
    exchange, queue = api.ask("GET", "federation-links/shop")[2:]
    has_fields(exchange, type="exchange", exchange="fed.events", upstream_exchange="amq.topic", upstream="good", status="running", uri=LOCAL)
    has_fields(queue, type="queue", queue="fed.jobs", upstream_queue="jobs")
    for path in ("federation-links/state/down", "federation-links/shop/state/down"):
        equal([(each["upstream"], each["status"], "ACCESS_REFUSED" in each["error"]) for each in api.ask("GET", path)], [("bad", "error", True)] * 2)
    for path in ("links", "shovels", "federation-links"):
        equal(api.ask("GET", path + "/%2F"), [])
        api.ask("GET", path + "/nowhere", status=404)
    equal(api.ask("GET", "shovels/vhost/shop/missing", status=404)["reason"], "Not Found")
    for path in ("links", "shovels", "shovels/vhost/shop/bad", "federation-links", "problems", "events"):
        require(PASSWORD not in json.dumps(api.ask("GET", path)), f"{path} shows the password")

    equal({(each["code"], each["remedy"]) for each in api.ask("GET", "problems")}, {("link", "posthorn links")})
    for path in ("/healthz", "/api/health/checks/ready-to-serve-clients", "/api/health/checks/is-in-service"):
        equal(node.http_get(path, WAIT)[0], 200, path)
    posthorn(t, node, "status", "posthorn links")

    equal(metrics_of(node, ""), [f'posthorn_links{{state="{state}"}} {count}'
                                 for state, count in (("starting", 0), ("running", 3), ("blocked", 0), ("down", 3))])
    of_bad, of_good = (f'vhost="shop",kind="shovel",name="{each["name"]}",id="{each["id"]}"' for each in (bad, good))
    for path in ("/per-object", "/detailed?family=link_metrics"):
        equal({f"posthorn_link_forwarded_total{{{of_good}}} 3", f"posthorn_link_lag_messages{{{of_good}}} 0",
               f"posthorn_link_failures_total{{{of_bad}}} 1", f'posthorn_link_state{{{of_bad},state="down"}} 1'} - set(metrics_of(node, path)), set())
    for query in ("family=queue_metrics", "family=link_metrics&vhost=/"):
        equal(metrics_of(node, "/detailed?" + query), [])

    device(t, node, "sensor-7").publish("21", qos=1, retain=True)
    for kind in ("amq.link", "amq.mqtt"):
        poll(f"{kind} has an actor", lambda kind=kind: api.ask("GET", f"actors/names?prefix={kind}/"))
    equal(api.ask("GET", "actors/names"), [], "internal actors in the general list")


def test_monitoring_reads_and_a_policymaker_changes_its_own_virtual_hosts(t):
    node = t.node(options=["--password-hash", "sha256"])
    api = with_shop(node)
    api.ask("PUT", "parameters/shovel/shop/move", {"value": SHOVEL}, 201)
    await_states(api, 1)
    users = {}
    for name, tag in (("clerk", "management"), ("watcher", "monitoring"), ("stranger", "policymaker"), ("maker", "policymaker")):
        api.ask("PUT", f"users/{name}", {"password": name, "tags": tag}, 201)
        api.ask("PUT", f"permissions/{'%2F' if name == 'stranger' else 'shop'}/{name}", EVERYTHING, 201)
        users[name] = door(node, f"{name}:{name}")
    equal([len(users[name].ask("GET", "links")) for name in ("watcher", "stranger", "maker")], [1, 0, 1])
    for method, path, statuses in (("GET", "shovels", (401, 200, 401, 401)), ("GET", "shovels/vhost/shop/move", (401, 200, 401, 401)),
                                   ("GET", "links/shop", (401, 200, 404, 200)),
                                   ("DELETE", "shovels/vhost/shop/missing/restart", (401, 401, 401, 404)),
                                   ("DELETE", "shovels/vhost/shop/missing", (401, 401, 401, 204)),
                                   ("DELETE", "shovels/vhost/shop/move/restart", (401, 401, 401, 204)),
                                   ("DELETE", "shovels/vhost/shop/move", (401, 401, 401, 204))):
        for user, status in zip(users.values(), statuses):
            user.ask(method, path, status=status)
    equal(api.ask("GET", "parameters/shovel"), [])
    await_states(api, 0)


def test_commands_list_restart_and_delete_links(t):
    node = t.node()
    api = with_links(node)

    def output(line):
        done = shell(t, line, POSTHORN_URL=f"http://127.0.0.1:{node.http_port}")
        equal(done.returncode, 0, done.stderr)
        require(PASSWORD not in done.stdout, done.stdout)
        return done.stdout

    posthorn(t, node, "links", "queue orders", "exchange fed.events", "running", "ACCESS_REFUSED")
    equal([each["name"] for each in json.loads(posthorn(t, node, "links list --down --json"))], ["bad"] * 3)
    posthorn(t, node, "links --vhost /", "there are no shovels")
    has_fields(json.loads(output("rabbitmqctl -p shop shovel_status --formatter json"))[1], name="good", state="running", source=LOCAL,
               source_queue="orders", destination_queue="archive", termination_reason="")
    equal(output("rabbitmqctl federation_status --only-down -s upstream status"), "bad\terror\n" * 2)
    exchange, queue, shovel = (each["id"] for each in api.ask("GET", "links")[3:])
    restarts(api, shovel, lambda: output("rabbitmqctl restart_shovel -p shop good"))
    restarts(api, exchange, lambda: output(f"rabbitmqctl restart_federation_link {exchange}"))
    restarts(api, queue, lambda: posthorn(t, node, "links restart good"))
    for command in ("restart_shovel", "delete_shovel", "restart_federation_link"):
        typed(t, node, f"rabbitmqctl {command} missing", 69, "missing")
    output("rabbitmqctl delete_shovel -p shop bad && rabbitmqctl clear_parameter -p shop federation-upstream bad")
    output(f"rabbitmqctl set_parameter -p shop shovel second '{json.dumps(SHOVEL)}'")
    equal(sorted(output("rabbitmqctl list_parameters -p shop -s name").split()), ["good", "good", "second"])
    await_states(api, 4)


def test_rabbitmqadmin_declares_lists_and_deletes_links(t):
    node = t.node()
    api = with_shop(node)
    for line in (f"shovels declare_amqp091 --name move --source-uri {LOCAL} --source-queue orders --destination-uri {LOCAL} "
                 "--destination-queue archive --ack-mode on-publish --reconnect-delay 3",
                 f"federation declare_upstream --name up --uri {LOCAL} --exchange-name amq.topic --queue-name jobs --max-hops 2",
                 f"declare parameter component=shovel name=second 'value={json.dumps(SHOVEL)}'"):
        typed(t, node, f"rabbitmqadmin -V shop {line}", 0)
    equal(api.ask("GET", "parameters/shovel/shop/move")["value"], {**SHOVEL, "ack-mode": "on-publish", "reconnect-delay": 3})
    await_states(api, 4)
    for line, text in (("shovels list_all", "second"), ("federation list_all_links", "running"), ("federation list_all_upstreams", '"max-hops":2')):
        typed(t, node, f"rabbitmqadmin {line}", 0, text)
    for line in ("shovels delete --name move", "federation delete_upstream --name up", "parameters clear --component shovel --name second"):
        typed(t, node, f"rabbitmqadmin -V shop {line}", 0)
    await_states(api, 0)


def test_every_member_lists_and_restarts_the_links_of_the_cluster(t):
    group = cluster(t)
    api = with_shop(group[0])
    api.ask("PUT", "parameters/shovel/shop/move", {"value": SHOVEL}, 201)
    equal([each["name"] for each in api.ask("GET", "shovels")], ["move"], "a shovel is listed as soon as it is defined")
    api.ask("PUT", "parameters/federation-upstream/shop/up", {"value": {"uri": LOCAL, "exchange": "amq.topic", "queue": "jobs"}}, 201)
    for member in group:
        await_states(door(member), 3)
    for link in api.ask("GET", "links"):
        other = door(next(member for member in group if member.name != link["node"]))
        path = "shovels/vhost/shop/move" if link["kind"] == "shovel" else f"federation-links/vhost/shop/{link['id']}/{link['node']}"
        restarts(api, link["id"], lambda other=other, path=path: other.ask("DELETE", path + "/restart", status=204))
    equal({each["node"] for each in group[1].api("GET", f"links?node={group[0].name}")}, {group[0].name})
    api.ask("POST", "links/shop/0/restart", status=404)
    group[0].kill()
    group[1].wait_down(group[0])
    done = group[1].posthorn("links")
    require("move" in done.stdout and group[0].name in done.stderr, done)


def test_links_are_listed_beside_a_member_of_an_older_release(t, older):
    new, old = group = cluster(t, 2, start=False)
    older.start_mixed(group, old)
    done = new.posthorn("links", "--json")
    equal((done.stdout, done.stderr), ("[]\n", ""))
    new.api("DELETE", "shovels/vhost/%2F/missing/restart", status=404)
    shovel = {"src-uri": "amqp://", "src-queue": "from", "dest-uri": "amqp://", "dest-queue": "to"}
    old.api("PUT", "parameters/shovel/%2F/s", {"value": shovel}, 201)
    for node in group:
        poll(f"{node} lists the shovel", lambda node=node: [each["state"] for each in node.api("GET", "shovels")] == ["running"], 60)
