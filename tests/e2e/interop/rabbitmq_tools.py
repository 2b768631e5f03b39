"""RabbitMQ's tools and set-up scripts against Posthorn, and the administrator who can read the data directory."""
import http.client
import http.server
import json
import os
import pathlib
import socket
import stat
import threading
import urllib.request

from cluster_commands import says
from cluster_harness import cluster
from cluster_verbs import shell, typed
from harness import equal, free_port, poll, require
from management import door

NAMED = ["--node-name", "rabbit@mq1"]


def on_its_machine(t, node, script, code=0, *parts, **variables):  # pylint: disable=keyword-arg-before-vararg
    """Runs a script that knows the node's data directory, but neither its port nor a user."""
    return says(shell(t, script, POSTHORN_NODE_DATA_DIR=node.data_dir, **variables), code, *parts)


def token_of(node):
    return json.loads(pathlib.Path(node.data_dir, "admin-token").read_text(encoding="ascii"))


def recording_server(t, port):
    """Listens where no node does, refuses every request, and returns the list of their headers."""
    seen = []

    class handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):  # pylint: disable=invalid-name
            seen.append(f"{self.requestline}\n{self.headers}")
            self.send_error(401)

        def log_message(self, *_):
            pass

    server = http.server.HTTPServer(("127.0.0.1", port), handler)
    threading.Thread(target=server.serve_forever, args=(0.02,), daemon=True).start()
    t.on_exit(lambda: (server.shutdown(), server.server_close()))
    return seen


def test_a_command_for_another_node_is_refused(t):
    node = t.node(options=NAMED)
    api = door(node)
    api.ask("PUT", "queues/%2F/orders", {}, 201)
    for line in ("rabbitmqctl -n rabbit@staging delete_queue orders", "rabbitmqctl purge_queue orders --node=hare@mq1",
                 "rabbitmqctl -n rabbit@staging await_online_nodes 1", "rabbitmqctl list_queues -n hare",
                 "rabbitmqctl -n rabbit@staging wait --timeout 5"):
        require(shell(t, line, POSTHORN_URL=f"http://127.0.0.1:{node.http_port}").returncode != 0, line)
    typed(t, node, "rabbitmq-diagnostics -n rabbit@staging ping", 69, "is 'rabbit@mq1', not 'rabbit@staging'")
    api.ask("GET", "queues/%2F/orders")
    for name in ("rabbit", "rabbit@localhost", "rabbit@mq1", "rabbit@mq1.example.org", "rabbit@" + socket.gethostname()):
        typed(t, node, f"rabbitmqctl -n {name} list_queues", 0, "orders")
    says(t.posthorn("-n", "rabbit@mq1", "verify", node.data_dir), 2, "does not accept --node")
    api.ask("DELETE", "users/guest", status=204)
    typed(t, node, "rabbitmq-diagnostics -n rabbit@mq1 ping", 0, "ok")
    typed(t, node, "rabbitmq-diagnostics -n rabbit@staging ping", 69, ", not 'rabbit@staging'")


def test_options_stand_anywhere_but_not_after_two_dashes(t):
    node = t.node()
    api = door(node)
    typed(t, node, "rabbitmqctl add_vhost shop; rabbitmqctl add_user -- -n --timeout; rabbitmqctl set_user_tags -- -n management")
    equal(door(node, "-n:--timeout").ask("GET", "whoami")["tags"], ["management"])
    typed(t, node, "rabbitmqctl -q -p shop set_permissions -- -n -p -s -l; rabbitmqctl close_all_user_connections -t 5 -- -n bye")
    equal([api.ask("GET", "permissions/shop/-n")[each] for each in ("configure", "write", "read")], ["-p", "-s", "-l"])
    typed(t, node, """rabbitmqctl --vhost shop set_vhost_limits '{"max-queues": 3}'""")
    equal(json.loads(typed(t, node, "rabbitmqctl -q -p shop list_vhost_limits")), {"max-queues": 3})
    equal(json.loads(typed(t, node, "rabbitmq-diagnostics --formatter json status -n rabbit"))["is_under_maintenance"], False)
    typed(t, node, "rabbitmqctl -p shop delete_user guest", 64, "--vhost")
    typed(t, node, """rabbitmqctl set_user_limits guest '{"max-connections": 5}'; rabbitmqctl set_user_limits guest '{"max-channels": 7}'""")
    equal(api.ask("GET", "users/guest")["limits"], {"max-connections": 5, "max-channels": 7})
    node.freeze()
    typed(t, node, "rabbitmqctl list_queues --timeout 1", 69, "no answer within 1000 ms")
    node.kill()
    typed(t, node, "rabbitmqctl await_startup --timeout 1", 69, "no node answers")


def test_the_data_directory_needs_no_user(t):
    node = t.node()
    door(node).ask("PUT", "queues/%2F/orders", {}, 201)
    on_its_machine(t, node, "rabbitmqctl add_vhost shop")
    door(node).ask("GET", "permissions/shop/guest")
    on_its_machine(t, node, """rabbitmqctl delete_user guest; rabbitmq-diagnostics check_local_alarms; rabbitmqctl delete_queue orders
        rabbitmqctl stop_app; rabbitmqctl start_app; rabbitmqctl add_user app secret; rabbitmqctl set_user_tags app administrator""")
    api = door(node, "app:secret")
    equal(([each["name"] for each in api.ask("GET", "users")], api.ask("GET", "queues")), (["app"], []))
    require("user '(data directory)'" in pathlib.Path(node.log_path).read_text(encoding="utf-8"), "the audit log names it")
    says(t.posthorn("--data-dir", node.data_dir, "users", "list"), 0, "app")
    says(t.posthorn("--data-dir", t.directory, "users", "list"), 69, "admin-token")
    settings = pathlib.Path(t.directory, "posthorn.toml")
    settings.write_text(f'[node]\ndata_dir = "{node.data_dir}"\n', encoding="utf-8")
    says(shell(t, "rabbitmqctl list_users", POSTHORN_CONFIG=str(settings)), 0, "app")

    url = {"POSTHORN_URL": f"http://localhost:{node.http_port}"}
    on_its_machine(t, node, "rabbitmqctl list_users", 0, "app", **url)
    on_its_machine(t, node, "rabbitmqctl authenticate_user app wrong", 65, **url)
    on_its_machine(t, node, "rabbitmqctl --user app --password wrong list_users", 70, "does not let the user app in", **url)
    on_its_machine(t, node, "rabbitmqctl list_users", 70, "does not let the user guest in", POSTHORN_PASSWORD="guest", **url)
    api.ask("PUT", "users/(data%20directory)", {"password": "x"}, 400)


def test_the_token_stays_with_its_node(t):
    node = t.node()
    token = token_of(node)
    secret = token["token"]
    for of_directory, of_store, mode in ((0o750, 0o640, 0o640), (0o750, 0o600, 0o600), (0o755, 0o640, 0o600)):
        os.chmod(node.data_dir, of_directory)
        os.chmod(os.path.join(node.data_dir, "data.mdb"), of_store)
        node.terminate()
        require(not os.path.exists(os.path.join(node.data_dir, "admin-token")), "a node that stops removes its token")
        node.start()
        equal(stat.S_IMODE(os.stat(os.path.join(node.data_dir, "admin-token")).st_mode), mode, "those who may read the store")
    token = token_of(node)
    for given, is_served in ((secret, False), (token["token"], True)):
        with socket.socket(socket.AF_UNIX) as client:
            client.settimeout(30)
            client.connect("\0" + token["socket"])
            client.sendall(given.encode() + (b"GET /api/users HTTP/1.0\r\n\r\n" if is_served else b""))
            equal(b" 200 " in client.recv(4096), is_served, "only the token of this start counts")
    secret = token["token"]
    door(node, "(data directory):" + secret).ask("GET", "users", status=401)
    copy = pathlib.Path(t.directory, "copy")
    says(t.posthorn("backup", node.data_dir, str(copy), "--rate", "0"), 0)
    for path in (*copy.iterdir(), pathlib.Path(node.log_path)):
        require(secret.encode() not in path.read_bytes(), f"the token is in {path}")

    other = free_port()
    elsewhere = recording_server(t, other)
    on_its_machine(t, node, "rabbitmqctl list_users", 70, POSTHORN_URL=f"http://127.0.0.1:{other}")
    node.kill()
    successor = recording_server(t, node.http_port)
    on_its_machine(t, node, "rabbitmqctl list_users", 70)
    require(elsewhere and successor and secret not in "".join(elsewhere + successor), f"{elsewhere} {successor}")


def test_the_data_directory_and_node_names_in_a_cluster(t, older=None):
    group = cluster(t, 3, down_after=2, start=False)
    mq1, mq2, mq3 = group
    if older:
        older.start_mixed(group, mq2)
    else:
        group.start()
    mq2.api("PUT", "queues/%2F/far", {"durable": True}, 201)
    mq1.api("PUT", "users/boss", {"password": "x", "tags": "administrator"}, 201)
    on_its_machine(t, mq1, "rabbitmqctl -n rabbit@mq2 delete_user guest")
    equal(json.loads(on_its_machine(t, mq1, "rabbitmqctl cluster_status --formatter json"))["running_nodes"], ["mq1", "mq2", "mq3"])
    says(t.posthorn("--data-dir", mq1.data_dir, "messages", "list", "far"), 0)
    equal(on_its_machine(t, mq1, "rabbitmqctl -s list_queues name; rabbitmqctl -s list_queues --local name"), "far\n")
    on_its_machine(t, mq1, "rabbitmq-diagnostics -n rabbit@mq2 check_local_alarms", 69, "is 'mq1', not 'rabbit@mq2'")
    mq3.kill()
    poll("mq3 counts as down", lambda: shell(t, "rabbitmqctl -n mq3 list_users", POSTHORN_NODE_DATA_DIR=mq1.data_dir).returncode == 69, 30)
    on_its_machine(t, mq1, "rabbitmqctl cluster_status", 0, "Running Nodes\n\nmq1\nmq2\n\nVersions")


def test_commands_of_setup_scripts(t):
    node = t.node()
    api = door(node)
    typed(t, node, f"""rabbitmqctl wait --pid {node.process.pid} --timeout 30; rabbitmqctl node_health_check; rabbitmq-diagnostics -q is_running
        rabbitmqctl enable_feature_flag all; rabbitmq-upgrade post_upgrade; rabbitmq-upgrade await_online_synchronized_mirror
        rabbitmqctl add_user device ''; rabbitmqctl add_user app secret; rabbitmqctl clear_password app
        rabbitmqctl add_vhost shop --description Orders; rabbitmqctl set_permissions_globally app a b c
        rabbitmqctl update_vhost_metadata shop --default-queue-type quorum --tags eu,live
        rabbitmqctl -q export_definitions - | rabbitmqctl import_definitions""")
    equal([api.ask("GET", "users/" + each)["password_hash"] for each in ("device", "app")], ["", ""])
    door(node, "device:").ask("GET", "whoami", status=401)
    equal(sorted((each["vhost"], each["write"]) for each in api.ask("GET", "users/app/permissions")), [("/", "b"), ("shop", "b")])
    equal([api.ask("GET", "vhosts/shop")[each] for each in ("description", "tags", "default_queue_type")], ["Orders", ["eu", "live"], "quorum"])
    typed(t, node, "rabbitmqctl update_vhost_metadata nowhere --description x", 65, "no virtual host")
    typed(t, node, "rabbitmqctl -q list_feature_flags", 0, "\nmaintenance_mode_status\tenabled\n")
    typed(t, node, "rabbitmqctl enable_feature_flag nonsense", 70, "no feature flag")
    typed(t, node, "rabbitmqctl status --unit mb", 0, "\nRabbitMQ version: 4.", "\nListeners\n", " mb\n")
    typed(t, node, "rabbitmqctl cluster_status", 0, "\nRunning Nodes\n\n" + api.ask("GET", "overview")["node"])
    api.ask("POST", "alarms/disk/raise", status=204)
    typed(t, node, "rabbitmq-diagnostics check_running", 0, "ok\npublishers are blocked")
    node.kill()
    typed(t, node, f"rabbitmqctl wait --pid {node.process.pid}", 69, "is not running")
    typed(t, node, "rabbitmq-plugins enable --offline rabbitmq_management rabbitmq_prometheus; rabbitmq-plugins disable rabbitmq_mqtt")
    equal(typed(t, node, "rabbitmq-plugins list -E -m"), "rabbitmq_management\n")
    typed(t, node, "rabbitmq-plugins enable rabbitmq_shovel rabbitmq_federation rabbitmq_top", 70, "does not have rabbitmq_top,")
    for verb in ("enable", "disable"):
        done = t.posthorn("plugins", verb, "rabbitmq_auth_backend_ldap", "rabbitmq_auth_backend_oauth2")
        equal((done.returncode, (done.stdout + done.stderr).count("auth.backends")), (0, 2), verb)
    typed(t, node, "rabbitmq-plugins disable rabbitmq_prometheus", 0, "stays enabled")
    typed(t, node, "rabbitmq-plugins enable rabbitmq_mqtt rabbitmq_web_stomp", 0, "unless web_stomp.listen names")


def test_clients_find_the_realm_and_the_reason_that_they_compare(t):
    node = t.node()
    client = http.client.HTTPConnection("127.0.0.1", node.http_port, timeout=30)
    client.request("GET", "/api/overview")
    equal(client.getresponse().headers["WWW-Authenticate"], 'Basic realm="RabbitMQ Management"')
    client.close()
    for method in ("GET", "DELETE"):
        for path in ("users/absent", "vhosts/absent", "queues/%2F/absent", "exchanges/%2F/absent", "policies/%2F/absent",
                     "permissions/%2F/absent", "parameters/shovel/%2F/absent", "global-parameters/absent"):
            answer = door(node).ask(method, path, status=404)
            equal((answer["error"], answer["reason"], "absent" in answer["detail"]), ("Object Not Found", "Not Found", True), path)


def test_limits_and_operator_policies_are_parameters(t):
    node = t.node()
    api, paul = door(node), door(node, "paul:x")
    api.ask("PUT", "users/paul", {"password": "x", "tags": "policymaker"}, 201)
    api.ask("PUT", "permissions/%2F/paul", {"configure": ".*", "write": ".*", "read": ".*"}, 201)
    limits, policy = "parameters/vhost-limits/%2F/limits", "parameters/operator_policy/%2F/cap"
    api.ask("PUT", limits, {"value": {"max-queues": 3, "max-connections": 4}}, 201)
    api.ask("PUT", limits, {"value": {"max-queues": 5}}, 204)
    api.ask("PUT", limits, {"value": {"max-nonsense": 1, "max-queues": 6}}, 400)
    equal(api.ask("GET", "vhost-limits/%2F")[0]["value"], {"max-queues": 5})
    api.ask("PUT", policy, {"value": {"pattern": "^a", "definition": {"max-length": 9}, "apply-to": "queues"}}, 201)
    equal(api.ask("GET", "operator-policies/%2F/cap")["definition"], {"max-length": 9})
    for path in (limits, policy):
        paul.ask("PUT", path, api.ask("GET", path), 401)
        paul.ask("DELETE", path, status=401)
        api.ask("DELETE", path, status=204)
        api.ask("DELETE", path, status=404)
    equal(api.ask("GET", "parameters"), [])


def test_a_folder_of_definitions_is_read_and_its_links_are_named(t):
    folder = pathlib.Path(t.directory, "definitions.d")
    folder.mkdir()
    links = [{"vhost": "shop", "component": component, "name": name, "value": {"uri": "amqp://anna:hidden@127.0.0.1:no-port"}}
             for component, name in (("shovel", "move"), ("federation-upstream", "west"))]
    (folder / "20-links.json").write_text(json.dumps({"parameters": links}), encoding="ascii")
    (folder / "10-hosts.json").write_text(json.dumps({"vhosts": [{"name": "shop"}]}), encoding="ascii")
    (folder / "README").write_text("Not JSON.", encoding="ascii")
    node = t.node(options=["--definitions", str(folder)])
    equal(len(door(node).ask("GET", "parameters")), 2)
    log = pathlib.Path(node.log_path).read_text(encoding="utf-8")
    said = "\n".join(door(node).ask("POST", "definitions?report=true", {"parameters": links})["warnings"])
    for text in (log, said):
        require(all(f"{each['component']} '{each['name']}' in virtual host 'shop' will not run" in text for each in links), text)
        require("hidden" not in text, text)


def test_a_queue_shows_the_timestamp_of_its_next_message(t):
    group = cluster(t, 2)
    mq1, mq2 = group

    def shows(seconds):
        for node in group:
            poll(f"{node} lists {seconds}", lambda: node.api("GET", "queues")[0]["head_message_timestamp"] == seconds, 30)  # pylint: disable=cell-var-from-loop

    mq1.api("PUT", "queues/%2F/old", {"durable": True}, 201)
    for properties in ({"timestamp": 1700000001}, {"timestamp": 1700000002}, {}):
        mq2.api("POST", "exchanges/%2F/amq.default/publish",
                {"routing_key": "old", "payload": "", "payload_encoding": "string", "properties": {"delivery_mode": 2, **properties}})
    shows(1700000001)
    take = {"count": 1, "ackmode": "ack_requeue_false", "encoding": "auto"}
    mq1.api("POST", "queues/%2F/old/get", take)
    mq1.terminate()
    group.start()
    shows(1700000002)
    series = b'rabbitmq_queue_head_message_timestamp{vhost="/",queue="old"} 1700000002'
    request = urllib.request.Request(f"http://127.0.0.1:{mq1.http_port}/metrics/per-object", headers={"Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q="})
    with urllib.request.urlopen(request, timeout=30) as answer:
        require(series in answer.read(), "the metric has it, too")
    mq1.api("POST", "queues/%2F/old/get", take)
    shows(None)
