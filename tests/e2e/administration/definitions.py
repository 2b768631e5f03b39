"""Files of definitions as people have them, and what others read from the node: JSON, metrics and lists with odd names in them."""
import base64
import hashlib
import json
import os
import pathlib
import re
import urllib.parse

from access import order
from amqp_raw import typed
from cluster_harness import cluster
from harness import closes, equal, require
from mqtt_stage import own_stage
from older_release import upgrade
from policies import api

OLD_HASH = base64.b64encode(bytes(range(20))).decode()


def of_policy(definition, pattern="^none$", **more):
    return {"policies": [{"vhost": "/", "name": "p", "pattern": pattern, "apply-to": "queues", "priority": 0,
                          "definition": definition, **more}]}


# These entries are of no use here; beside each stand the words by which the answer names it.
ODD = {
    "a policy with two federation keys": (of_policy({"federation-upstream-set": "all", "federation-upstream": "west"}), "together"),
    "a policy of the sharding plugin": (of_policy({"shards-per-node": 2, "message-ttl": 60000}), "shards-per-node"),
    "a retired locator": (of_policy({"queue-master-locator": "min-masters", "message-ttl": 1}), "queue-master-locator"),
    "a value that is none": (of_policy({"message-ttl": "soon", "max-length": 5}), "message-ttl"),
    "a pattern with a lookbehind": (of_policy({"message-ttl": 60000}, "^(.*(?<!_error))?$"), "lookbehind"),
    "a pattern with a back reference": (of_policy({"message-ttl": 60000}, r"(a)\1"), "backreference"),
    "an odd target": (of_policy({"message-ttl": 60000}, **{"apply-to": "shovels"}), "apply-to"),
    "a user with an MD5 hash": ({"users": [{"name": "old", "tags": "", "password_hash": OLD_HASH,
                                            "hashing_algorithm": "rabbit_password_hashing_md5"}]}, "MD5"),
    "a user without a name": ({"users": [{"tags": ""}]}, "users[0]"),
    "permissions of nobody": ({"permissions": [{"user": "nobody", "vhost": "/", "configure": "", "write": "", "read": ""}]},
                              "nobody"),
    "permissions for nowhere": ({"permissions": [{"user": "guest", "vhost": "nowhere", "configure": "", "write": "",
                                                  "read": ""}]}, "nowhere"),
    "a queue in a virtual host that is not there": ({"bindings": [{"source": "amq.direct", "vhost": "gone", "destination": "q",
                                                                   "destination_type": "queue"}]}, "gone"),
    "an exchange of a type that is not there": ({"exchanges": [{"name": "e", "vhost": "/", "type": "x-jms-topic"}]}, "'e'"),
    "a binding to nothing": ({"bindings": [{"source": "amq.direct", "vhost": "/", "destination": "missing",
                                            "destination_type": "queue", "routing_key": "", "arguments": {}}]}, "missing"),
    "an entry that is none": ({"exchanges": [5]}, "exchanges[0]"),
    "a section that is no list": ({"exchanges": "none"}, "exchanges is not a list"),
    "a misspelled section": ({"exchnages": [{"name": "e"}]}, "did you mean 'exchanges'"),
}


def test_one_entry_spoils_no_file(t):
    """Each file has one thing that cannot be used, and a queue, which is there afterwards."""
    node = t.node()
    ask = api(node)
    for number, (what, (odd, word)) in enumerate(ODD.items()):
        name = f"q{number}"
        file = {"rabbit_version": "3.8.9", "vhosts": [{"name": "/", "metadata": None}], "global_parameters": None,
                "parameters": [{"vhost": "/", "component": "federation-upstream", "name": "west", "value": {"uri": "amqp:///west"}}],
                "queues": [{"vhost": "/", "name": name, "durable": True, "auto_delete": False,
                            "arguments": {"x-queue-version": 2}}], **odd}
        status, _, warnings = ask.ask("POST", "/api/definitions", file)
        equal(status, 204, what)
        require(any(word in each for each in warnings), f"{what}: {warnings}")
        equal(ask.queue(name)["name"], name, what)
        status, answer, _ = ask.ask("POST", "/api/definitions?report=true", file)
        equal(status, 200, what)
        require(any(word in each for each in answer["left_out"] + answer["warnings"]), f"{what}: {answer}")
    with closes(403, "ACCESS_REFUSED - Login was refused…", "connection"):
        node.connect(user="old", password="anything")
    order(t, node, "users", "password", "old", "a.new.word")
    with open(node.log_path, encoding="utf-8") as log:
        require("import of definitions: " in log.read(), "the log names it, too")


INTERN = {"users": [{"name": "intern", "password": "intern", "tags": []}],
          "permissions": [{"user": "intern", "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"}]}
ON_TOPIC = {"user": "intern", "vhost": "/", "exchange": "amq.topic", "write": "^$", "read": "^staff"}
# Each restriction cannot be applied. The error has the words beside it.
LOST_RESTRICTIONS = (({"topic_permissions": [ON_TOPIC | {"read": "(?<!salary)$"}]}, "topic_permissions[0] 'intern'"),
                     ({"topic_permissions": [ON_TOPIC | {"user": "intren"}]}, "there is no user 'intren'"),
                     ({"topic-permissions": [ON_TOPIC]}, "did you mean 'topic_permissions'"),
                     ({"users": [INTERN["users"][0] | {"limits": {"max_channels": 1}}]}, "'max_channels' is not known"))


def test_a_restriction_that_cannot_be_read_fails_the_import(t):
    node, file = t.node(), pathlib.Path(t.directory, "definitions.json")
    for restriction, words in LOST_RESTRICTIONS:
        status, answer, _ = api(node).ask("POST", "/api/definitions", INTERN | restriction)
        require(status == 400 and words in answer["reason"], f"{status}: {answer}")
        file.write_text(json.dumps(INTERN | restriction), encoding="ascii")
        said = order(t, node, "definitions", "import", str(file), code=1)
        require(words in said, said)
        equal(api(node).ask("GET", "/api/users/intern")[0], 404)


def test_an_upgrade_applies_a_skipped_topic_permission(t, older):
    _, _, three = group = cluster(t, down_after=2, start=False)
    older.start_mixed(group, three)
    skipped = ON_TOPIC | {"write": "^own", "read": "(?<!salary)$"}
    equal(api(three).ask("POST", "/api/definitions", INTERN | {"topic_permissions": [skipped]})[0], 204)
    upgrade(t, group, three)
    require("skipped the topic permission of user 'intern'" in three.log(), "the log names the user")
    ask = api(three).ask
    exported = ask("GET", "/api/definitions")[1]
    equal(exported["topic_permissions"], [skipped | {"read": ""}])
    equal(ask("POST", "/api/definitions", exported)[0], 204)
    equal(ask("DELETE", "/api/topic-permissions/%2F/intern")[0], 204)
    equal(ask("GET", "/api/definitions")[1]["topic_permissions"], [])


def test_what_was_not_understood_is_exported_again(t):
    node = t.node()
    ask = api(node)
    file = {"users": [{"name": "old", "tags": [], "limits": {}, "password_hash": OLD_HASH,
                       "hashing_algorithm": "rabbit_password_hashing_md5"}],
            "policies": [{"vhost": "/", "name": "fed", "pattern": "^f", "apply-to": "exchanges", "priority": 1,
                          "definition": {"federation-upstream-set": "all", "alternate-exchange": "a"}},
                         {"vhost": "/", "name": "behind", "pattern": "(?<!_error)$", "apply-to": "all", "priority": 0,
                          "definition": {"max-length": 5}}],
            "parameters": [{"vhost": "/", "component": "federation-upstream", "name": "w", "value": {"uri": "amqp:///w"}}],
            "exchanges": [{"vhost": "/", "name": "jms", "type": "x-jms-topic", "durable": True, "auto_delete": False,
                           "internal": False, "arguments": {}}]}
    equal(ask.ask("POST", "/api/definitions", file)[0], 204)
    node.kill()
    node.start()
    for _ in range(2):
        exported = ask.ask("GET", "/api/definitions")[1]
        for section, entries in file.items():
            for entry in entries:
                equal([each for each in exported[section] if each.get("name") == entry["name"]], [entry], section)
        equal(ask.ask("POST", "/api/definitions", exported)[0], 204)


def test_a_classic_queue_stays_classic_under_another_default_type(t):
    source = t.node()
    with source.connect() as connection:
        channel = connection.channel()
        channel.queue("plain", durable=True)
        channel.queue("ranked", durable=True, arguments={"x-max-priority": 5})
    order(t, source, "update_vhost_metadata", "/", "--default-queue-type", "quorum")
    file = api(source).ask("GET", "/api/definitions")[1]
    file["queues"].append({"vhost": "/", "name": "untyped"})
    target = t.node("target")
    order(t, target, "vhosts", "add", "team", "--default-queue-type", "quorum")
    ask = api(target)
    for vhost, path, body in (("%2F", "", file), ("team", "/team", {"queues": file["queues"]})):
        equal(ask.ask("POST", f"/api/definitions{path}?report=true", body)[1]["left_out"], [])
        equal([ask.queue(name, vhost)["type"] for name in ("plain", "ranked", "untyped")], ["classic", "classic", "quorum"], vhost)


def test_the_queues_of_mqtt_sessions_are_neither_exported_nor_imported(t):
    s = own_stage(t)
    s.persistent().subscribe("a").subscribe("$share/g/b")
    equal(len(s.queues("mqtt-")), 2)
    exported = s.api("GET", "definitions")
    equal((exported["queues"], exported["bindings"]), ([], []))
    names = ("mqtt-subscription-oldqos1", "mqtt-orders")
    file = {"queues": [{"vhost": "/", "name": name} for name in names],
            "bindings": [{"vhost": "/", "source": "amq.topic", "destination": name, "destination_type": "queue"} for name in names]}
    report = s.api("POST", "definitions?report=true", file)
    equal((report["taken"], report["left_out"]), (2, []))
    require(any("MQTT sessions" in each for each in report["warnings"]), report)
    equal([name for name in names if s.queues(name)], ["mqtt-orders"])


def test_a_file_is_read_however_it_was_saved(t):
    node = t.node()
    text = json.dumps({"queues": [{"name": "注文", "vhost": "/"}]}, indent=2, ensure_ascii=False).replace("\n", "\r\n")
    for encoding in ("utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be"):
        path = os.path.join(t.directory, encoding + ".json")
        with open(path, "wb") as out:
            out.write(text.encode(encoding))
        order(t, node, "definitions", "import", path)
        equal(api(node).queue(urllib.parse.quote("注文"))["name"], "注文", encoding)
        with node.connect() as connection:
            connection.channel().call("queue.delete", queue="注文")


def test_what_is_no_json_is_refused_with_place_and_cause(t):
    node = t.node()
    good = '{\n  "queues": [\n    {"name": "q", "vhost": "/"}\n  ]\n}\n'
    for odd, words in ((good.replace("}\n  ]", "},\n  ]"), "line 3, column 32: there is a trailing comma before the closing ]"),
                       (good.replace('"q"', "'q'"), "line 3, column 14: strings and keys need double quotes"),
                       (good.replace("[\n", "[  // ours\n"), "line 2, column 16: JSON has no comments"),
                       (good[:40], "line 3, column 25: it ends unexpectedly"),
                       (good.replace('"queues"', '"queus"'), "did you mean 'queues'?"),
                       ("[]", "not a JSON object")):
        status, answer, _ = api(node).ask("POST", "/api/definitions", raw=odd)
        equal(status, 400, odd)
        require(words in answer["reason"], answer["reason"])
    equal(api(node).ask("GET", "/api/queues")[1], [], "what is refused as a whole changes nothing")


# --- what others read ---

ODD_NAME = "odd\"\\{}\x1b[31m注文"
SAMPLE = re.compile(r'([a-zA-Z_:][a-zA-Z0-9_:]*)(\{.*\})? (\S+)')
LABEL = re.compile(r'([a-zA-Z_][a-zA-Z0-9_]*)="((?:[^"\\\n]|\\["\\n])*)"(?:,|$)')


def read_metrics(text):
    """The samples of a text in Prometheus' format, which is held to every word of that format."""
    require(text.endswith("\n"), "the last line ends")
    helped, types, samples, family = set(), {}, {}, None
    for line in text.splitlines():
        if line.startswith("# HELP "):
            name = line.split(" ", 3)[2]
            require(name not in helped, f"{name} is explained twice")
            helped.add(name)
            continue
        if line.startswith("# TYPE "):
            _, _, family, kind = line.split(" ")
            require(family not in types and family in helped, f"{family} has its help first, and one type")
            require(kind in ("counter", "gauge", "histogram"), line)
            require(kind != "counter" or family.endswith("_total"), f"the name of the counter {family}")
            types[family] = kind
            continue
        found = SAMPLE.fullmatch(line)
        require(found, f"no sample, or one with a time stamp: {line}")
        name, labels, value = found.groups()
        base = re.sub("_(bucket|sum|count)$", "", name) if types[family] == "histogram" else name
        equal(base, family, "a sample stands in its family")
        if labels:
            equal("".join(each.group(0) for each in LABEL.finditer(labels[1:-1])), labels[1:-1], "labels")
        require((name, labels) not in samples, f"twice: {line}")
        samples[name, labels] = float(value)
    return samples


def test_metrics_have_no_time_stamps_and_fit_their_format(t):
    node = t.node()
    with node.connect() as connection:
        connection.channel().queue("q", durable=True)
    status, text = node.home.http_get("/metrics")
    equal(status, 200)
    samples = read_metrics(text)
    equal(samples["posthorn_queues", None], 1)
    equal(samples["posthorn_store_commit_duration_seconds_bucket", '{le="+Inf"}'],
          samples["posthorn_store_commit_duration_seconds_count", None])


def test_octets_that_are_no_utf8_break_nothing_and_come_back(t):
    """A short string is UTF-8, or the node refuses it; the values of arguments are any octets, and names may have any character."""
    node, other = t.node("first"), t.node("second")
    arguments = {"note": typed("S", b"\xff\"\x00"), "raw": typed("x", b"\xfe"), "at": typed("T", 1_700_000_000),
                 "price": typed("D", (2, 1999)), "inner": {"list": [typed("S", b"\x80"), 1]}}
    channel = node.connect().channel()
    channel.queue(ODD_NAME, durable=True, arguments=arguments)
    channel.exchange(ODD_NAME, "headers", durable=True, arguments=arguments)
    channel.bind(ODD_NAME, ODD_NAME, "k", arguments=arguments)
    ask = api(node)
    listed = ask.ask("GET", "/api/queues")[1]
    equal([(each["name"], each["arguments"]["note"]) for each in listed], [(ODD_NAME, '\\xFF"\x00')])
    equal(ask.queue(urllib.parse.quote(ODD_NAME))["name"], ODD_NAME)
    status, answer, _ = ask.ask("GET", "/api/queues/%2F/%FF")
    equal((status, "\\xFF" in answer["detail"]), (404, True))
    read_metrics(node.http_get("/metrics")[1])
    require("\x1b" not in order(t, node, "list", "queues"), "the table does nothing to a terminal")
    json.loads(order(t, node, "--json", "list", "queues"))
    json.loads(order(t, node, "--json", "actors", "tree"))
    path = os.path.join(t.directory, "definitions.json")
    order(t, node, "definitions", "export", path)
    order(t, other, "definitions", "import", path)
    channel = other.connect().channel()
    # What is declared again with the same arguments is the same, and what is exported again, too.
    channel.queue(ODD_NAME, durable=True, arguments=arguments)
    channel.exchange(ODD_NAME, "headers", durable=True, arguments=arguments)
    for section in ("queues", "exchanges", "bindings"):
        equal(api(other).ask("GET", "/api/definitions")[1][section], ask.ask("GET", "/api/definitions")[1][section])


def test_lists_of_queues_are_chosen_and_ordered(t):
    node = t.node()
    channel = node.connect().channel()
    for name, count in (("jobs.mail", 2), ("jobs.print", 0), ("other", 5)):
        channel.queue(name, durable=True)
        for _ in range(count):
            channel.publish("", name, b"x")
    channel.call("confirm.select")
    channel.publish("", "jobs.print", b"x")
    channel.wait("basic.ack")

    def listed(query):
        status, answer, _ = api(node).ask("GET", "/api/queues/%2F?" + query)
        equal(status, 200, answer)
        return answer if isinstance(answer, list) else answer["items"]

    def names(query):
        return [each["name"] for each in listed(query)]
    expression = urllib.parse.quote(r"^JOBS\..*$")
    equal(names(f"page=1&use_regex=true&pagination=false&name={expression}&page_size=100"), ["jobs.mail", "jobs.print"])
    equal(names("page=1&name=OBS.m"), ["jobs.mail"])
    equal(names("page=1&use_regex=true&name=("), [])
    equal(names("sort=messages&sort_reverse=true"), ["other", "jobs.mail", "jobs.print"])
    equal(names("page=2&page_size=1&sort=messages"), ["jobs.mail"])
    equal(listed("columns=name,messages&sort=messages")[0], {"name": "jobs.print", "messages": 1})
    page = api(node).ask("GET", "/api/queues?page=1&name=jobs")[1]
    equal((page["filtered_count"], page["total_count"], page["item_count"]), (2, 3, 2))


def test_a_password_can_have_a_hash_that_rabbitmq_reads(t):
    """Chosen for one user, or for all by a setting."""
    node, other = t.node("first"), t.node("second", options=["--password-hash", "sha256"])
    equal(api(node).ask("PUT", "/api/users/both", {"password": "a.word", "tags": "management",
                                                   "hashing_algorithm": "rabbit_password_hashing_sha256"})[0], 201)
    order(t, other, "users", "add", "both", "a.word", "--tags", "management")
    for each in (node, other):
        user = next(u for u in api(each).ask("GET", "/api/definitions")[1]["users"] if u["name"] == "both")
        equal(user["hashing_algorithm"], "rabbit_password_hashing_sha256")
        octets = base64.b64decode(user["password_hash"])
        equal(octets[4:], hashlib.sha256(octets[:4] + b"a.word").digest(), "salt and digest, as RabbitMQ has them")
        equal(api(each, "both:a.word").ask("GET", "/api/whoami")[0], 200)
    order(t, node, "users", "add", "ours", "a.word")
    user = next(u for u in api(node).ask("GET", "/api/definitions")[1]["users"] if u["name"] == "ours")
    equal(user["hashing_algorithm"], "argon2id")


def test_an_import_locks_nobody_out_and_lists_what_it_left_out(t):
    node = t.node()
    path = os.path.join(t.directory, "definitions.json")
    with open(path, "w", encoding="utf-8") as out:
        json.dump({"users": [{"name": "guest", "tags": "administrator", "password_hash": "(removed)"}],
                   "queues": [{"name": "good", "vhost": "/"}, {"name": "bad", "vhost": "/", "arguments": {"x-max-length": -1}},
                              {"vhost": "/"}]}, out)
    said = order(t, node, "definitions", "import", path).splitlines()
    equal(len([line for line in said if line.startswith("posthorn: skipped: ")]), 2, said)
    require(any("queue 'bad' in virtual host '/': invalid arg 'x-max-length'" in line for line in said), said)
    require(any("except for 2 entries" in line for line in said), said)
    equal(api(node).queue("good")["name"], "good")
