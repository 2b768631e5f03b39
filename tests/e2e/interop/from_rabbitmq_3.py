"""Definitions, settings and habits of RabbitMQ 3.x keep their meaning."""
import pathlib

from harness import equal, require
from ldap_logins import opens
from link_stage import PASSWORD, two_sites
from migration import operator
import slapd

QUORUM = {"x-queue-type": "quorum"}


def deliveries_until_dropped(where, queue):
    """Returns None if a message survives 30 failed deliveries."""
    where.publish(queue, [b"m"])
    for count in range(30):
        message = where.channel.get(queue, False)
        if message.name != "basic.get-ok":
            return count
        where.channel.send("basic.reject", delivery_tag=message.delivery_tag, requeue=True)
    where.channel.get(queue, True)
    return None


def test_quorum_queues_keep_having_no_delivery_limit(t):
    here, there = two_sites(t)
    here.api("PUT", "policies/~/all", {"pattern": "", "definition": {"max-length": 9}})
    here.api("PUT", "policies/~/limit", {"pattern": "^by-policy", "priority": 1, "definition": {"delivery-limit": 24}})
    for name, version, more, is_exempt in (("old", "3.10.8", {}, True), ("by-policy", "3.13.7", {}, True), ("new", "4.0.5", {}, False),
                                           ("by-argument", "3.10.8", {"x-delivery-limit": 2}, False)):
        report = here.api("POST", "definitions?report=true",
                          {"rabbit_version": version, "queues": [{"vhost": "/", "name": name, "arguments": QUORUM | more}]})
        equal((report["taken"], "delivery limit" in str(report["warnings"])), (1, is_exempt), name)
    here.restart()
    exported, copy = here.api("GET", "definitions/~"), here.neighbour()
    require(not exported["parameters"], "RabbitMQ would reject the export")
    copy.api("POST", "definitions/~", exported)
    shell = operator(t, there.node, "guest")
    shell.run("migrate", "--from", f"127.0.0.1:{here.node.http_port}", "--vhost", "/", says=["no delivery limit"])
    shell.run("migrate", "cancel")
    for where in (here, copy, there):
        where.declare("old", QUORUM)
        shown = where.api("GET", "queues/~/old")
        equal((shown["arguments"], shown["policy"], shown.get("operator_policy")), (QUORUM, "all", None))
        equal([deliveries_until_dropped(where, each) for each in ("old", "by-policy", "by-argument", "new")], [None, 25, 3, 21])
    shell.run("clear_parameter", "-p", "/", "no-default-delivery-limit", "queues")
    equal(deliveries_until_dropped(there, "old"), 21)


def test_migrated_links_outlive_the_migrating_user(t):
    new, old = two_sites(t)
    old.shovel()
    old.wait_link()
    new.add_user("mover", "administrator")
    shell = operator(t, new.node, "guest")
    shell.environment |= {"POSTHORN_USER": "mover", "POSTHORN_PASSWORD": PASSWORD}
    shell.run("migrate", "--from", f"127.0.0.1:{old.node.http_port}")
    old.delete_shovel()
    shell.run("migrate", "finish", "--settle", "0", "--ignore-clients")
    new.api("DELETE", "users/mover")
    new.restart()
    new.publish("in", [b"m"])
    new.expect("out", [b"m"])
    shovel = new.api("GET", "parameters/shovel/~/s")
    new.api("PUT", "parameters/shovel/~/other?owner=node", shovel, 401, new.add_user("maker", "policymaker"))
    new.api("PUT", "parameters/shovel/~/other?owner=maker", shovel, 400)


def converted(t, text, *options, **environment):
    """Returns the path of the new configuration, and the command's warnings."""
    theirs, ours = pathlib.Path(t.directory, "rabbitmq.conf"), pathlib.Path(t.directory, t.unique("posthorn") + ".toml")
    theirs.write_text(text, encoding="utf-8")
    done = t.posthorn("import-config", theirs, ours, *options, environment=environment)
    equal(done.returncode, 0, done.stderr)
    return ours, done.stderr


def test_variables_are_expanded_or_listed(t):
    text = "heartbeat = 30\ndefault_user = admin\ndefault_pass = $(FIRST_HALF)-$(SECOND_HALF)\n"
    file, _ = converted(t, text, FIRST_HALF="a#$(b)", SECOND_HALF="c")
    require(opens(t.node(options=["--config", str(file)]), "admin", "a#$(b)-c"), "the password is not the variables' value")
    file, warnings = converted(t, text, FIRST_HALF="a")
    require("line 3: default_pass" in warnings and "line 2: default_user" in warnings, warnings)
    require("default_" not in file.read_text(encoding="utf-8"), "an administrator has a known password")


def test_ldap_users_log_in_with_their_full_dn(t):
    server = slapd.Slapd(t)
    file, _ = converted(t, f"""auth_backends.1 = ldap
        auth_ldap.servers.1 = 127.0.0.1
        auth_ldap.port = {server.url.rsplit(":", 1)[1]}
        auth_ldap.other_bind.user_dn = {slapd.SERVICE}
        auth_ldap.other_bind.password = '{slapd.SERVICE_PASSWORD}'
        auth_ldap.queries.vhost_access = {{in_group, "{slapd.group_dn("apps")}"}}
        """, "--advanced", "/dev/null")
    node, member = t.node(options=["--config", str(file)]), f"uid=app,{slapd.PEOPLE}"
    equal([opens(node, "app"), opens(node, member, "wrong"), opens(node, slapd.user_dn("nobody")), opens(node, member)],
          [False, False, False, True])
