"""An operator's day: the audit log, large imports, pages of long lists, and the command line in shells and terminals."""
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import sys
import urllib.error
import urllib.request

from harness import equal, poll, require, skip
from management import door
from subjects import ROOT


def test_the_audit_log_is_written_at_every_level(t):
    node = t.node(start=False, options=["--log-format", "json"])
    command = ["error" if word == "info" else word for word in node.command()]
    node.command = lambda: command
    node.start()
    api = door(node)
    api.ask("PUT", "users/anna", {"password": "sesame", "tags": "management"}, 201)
    api.ask("POST", "definitions", {"users": [{"name": "ben", "password": "sesame", "tags": ""}]}, 204)
    api.ask("GET", "users")
    door(node, "anna:sesame").ask("POST", "actors/kill?path=/journal", None, 401)
    door(node, "anna:sesame?").ask("DELETE", "users/guest", None, 401)
    api.ask("POST", "session", {"user": "eve\nguest", "password": "sesame"}, 401)
    log = node.log_tail(1000)
    require("sesame" not in log, log)
    lines = [json.loads(line) for line in log.splitlines()]
    equal({(each["log"], each["from"]) for each in lines}, {("audit", "127.0.0.1")})
    equal([(each["user"][:3], each["order"], each["status"]) for each in lines],
          [("gue", "PUT /api/users/anna", "201"), ("gue", "POST /api/definitions", "204"), ("ann", "POST /api/actors/kill?path=/journal", "401"),
           ("ann", "DELETE /api/users/guest", "401"), ("eve", "POST /api/session", "401")])
    equal(json.loads(lines[0]["details"]), {"password": "(not shown)", "tags": "management"})


def queue(name, **more):
    return {"vhost": "/", "name": name, "durable": True, "auto_delete": False, "arguments": {}, **more}


def test_an_import_says_what_became_of_each_object(t):
    node = t.node()
    api = door(node)
    policy = {"vhost": "/", "name": "cap", "pattern": "^x", "definition": {"max-length": 1}}
    api.ask("POST", "definitions", {"queues": [queue("old")], "policies": [policy]}, 204)
    file = pathlib.Path(t.directory, "definitions.json")
    file.write_text(json.dumps({
        "queues": [queue("old"), queue("new"), queue("odd", arguments={"x-queue-type": "none"})], "policies": [{**policy, "priority": 2}],
        "bindings": [{"vhost": "/", "source": "amq.match", "destination": "new", "destination_type": "queue", "routing_key": "",
                      "arguments": {"z": 1, "a": 2}}]}), encoding="utf-8")
    done = t.posthorn("--url", f"http://127.0.0.1:{node.http_port}", "definitions", "import", "--each", file)
    equal([" ".join(line.split()) for line in done.stdout.splitlines()[1:-1]],
          ["changed policy / cap", "unchanged queue / old", "created queue / new", "left_out queue / odd", "created binding / amq.match new"])
    require("skipped: queue 'odd'" in done.stderr, done.stderr)


def on_terminal(node, *words):
    """Returns what a command writes to a terminal of 80 columns."""
    return subprocess.run(["script", "-qec", "stty cols 80 rows 24; " + shlex.join(words), "/dev/null"], stdin=subprocess.DEVNULL, check=True,
                          capture_output=True, encoding="utf-8", timeout=300,
                          env={**os.environ, "TERM": "xterm", "LC_ALL": "C.UTF-8", "POSTHORN_URL": f"http://127.0.0.1:{node.http_port}"}).stdout


def test_a_long_import_shows_its_progress(t):
    node = t.node()
    file = pathlib.Path(t.directory, "definitions.json")
    # Passwords take their time on any machine.
    file.write_text(json.dumps({"users": [{"name": f"u{n}", "password": "secret", "tags": ""} for n in range(50)],
                                "queues": [queue(f"q{n}") for n in range(4100)]}), encoding="utf-8")
    shown = on_terminal(node, t.suite.posthorn, "definitions", "import", str(file))
    require(len(set(re.findall(r"([\d,]+) of 4,150 objects", shown))) > 1 and "imported" in shown, shown)
    equal(door(node).ask("GET", "overview")["object_totals"]["queues"], 4100)
    poll("no import is listed", lambda: door(node).ask("GET", "imports") == [])


def test_top_fits_80_columns(t):
    node = t.node()
    door(node).ask("POST", "definitions", {"queues": [queue(f"orders.{n}." + "long" * n) for n in range(40)]}, 204)
    lines = re.sub(r"\x1b\[[0-9;?]*[A-Za-z]", "", on_terminal(node, t.suite.posthorn, "top", "--count", "1")).splitlines()
    require(max(map(len, lines)) <= 80 and len(lines) <= 24 and sum("orders." in line for line in lines) >= 10, "\n".join(lines))


def test_pages_together_are_the_sorted_list(t):
    node = t.node()
    api = door(node)
    names = [f"q{n}" for n in range(41)]
    api.ask("POST", "definitions", {"queues": [queue(name, arguments={"x-queue-type": t.random.choice(("classic", "quorum"))})
                                               for name in names]}, 204)
    with node.connect() as connection:
        channels = [connection.channel(number) for number in range(1, 10)]
        for channel in channels:
            channel.call("confirm.select")
            for name in t.random.sample(names, t.random.randrange(1, 20)):
                channel.publish("", name, b"1")
                channel.confirm()
        poll("all are counted", lambda: api.ask("GET", "overview")["message_stats"]["publish"] ==
             sum(each["message_stats"]["publish"] for each in api.ask("GET", "queues")))
        for path, field in [*(("queues", each) for each in ("name", "messages", "type", "state", "message_stats.publish")),
                            ("channels", "message_stats.publish"), ("exchanges", "type")]:
            whole = api.ask("GET", path)
            for reverse in (False, True):
                expected = sorted(whole, reverse=reverse, key=lambda one, f=field: one[f] if f in one else one["message_stats"]["publish"])
                query = f"{path}?sort={field}&sort_reverse={str(reverse).lower()}&page_size=4&page="
                pages = [api.ask("GET", query + str(n + 1)) for n in range((len(whole) + 3) // 4)]
                equal([one["name"] for page in pages for one in page["items"]], [one["name"] for one in expected], query)


def test_definitions_behind_a_prefix_come_only_when_they_have_changed(t):
    node = t.node(options=["--http-path-prefix", "/mq/"])

    def ask(tag):
        try:
            with urllib.request.urlopen(urllib.request.Request(f"http://127.0.0.1:{node.http_port}/mq/api/definitions?download=a%0Ab.json", headers={
                    "Authorization": "Basic Z3Vlc3Q6Z3Vlc3Q=", "If-None-Match": tag}), timeout=30) as answer:
                return answer
        except urllib.error.HTTPError as other:
            return other

    first = ask('"other"').headers
    equal((first["Content-Disposition"], ask(first["ETag"]).status), ("attachment; filename=a%0Ab.json", 304))
    door(node).ask("PUT", "queues/%2F/new", {"durable": True}, 201)
    equal(ask(first["ETag"]).status, 200)


# Each line has a command as tutorials and scripts write it, its exit code, and a part of what it says.
TYPED = """
rabbitmqadmin declare queue name=test durable=true auto_delete=false | 0 | queue declared
rabbitmqadmin declare queue name=x max_unacknowledged_deliveries=10 | 1 | "x-delivery-limit":10
rabbitmqadmin declare queue name=x durabel=true | 1 | did you mean 'durable'
rabbitmqadmin declare binding source=amq.topic destination_exchange=amq.fanout routing_key=a | 0 | binding declared
rabbitmqctl set_policy ha-all ^test$ '{"ha-mode":"all"}' | 0 | warning
rabbitmqctl -s list_queues --online name policy | 0 | test\tha-all
rabbitmqctl reset | 64 | give stop_app first
rabbitmqctl stop_app | 0 | is stopped
rabbitmqctl join_cluster rabbit@node1 | 70 | start it with --cluster HOST:PORT
rabbitmqctl start_app | 0 | runs
rabbitmqadmin amqp publish routing_key=test content_type=text/plain | 0 | Message published
rabbitmqadmin get queue=test | 0 | text/plain
rabbitmqadmin amqp consume queue=test | 0 | from standard input
rabbitmqadmin get queue=test | 0 | No items
rabbitmqadmin set_qos prefetch_count=1 | 1 | basic.qos
rabbitmqadmin publish routingkey=test payload=x | 1 | did you mean 'routing_key'
rabbitmqadmin show overview | 0 | object_totals.queues
rabbitmqadmin nodes list | 0 | disc
rabbitmqadmin vhosts declare --name shop | 0 | vhost declared
rabbitmqadmin -V shop queues declare --name bills --type quorum --auto-delete false | 0 | queue declared
rabbitmqadmin -f tsv list queues vhost name type | 0 | shop\tbills\tquorum
rabbitmqadmin -V shop exchanges bind --source amq.topic --destination-type queue --destination bills --routing-key b | 0 | binding declared
rabbitmqadmin -V shop publish message --exchange amq.topic --routing-key b --payload a=b | 0 | Message published
rabbitmqadmin -V shop get messages --queue bills --ack-mode ack_requeue_true | 0 | a=b
rabbitmqadmin -V shop queues delete --name bills --if-empty true | 1 | posthorn queues delete has --if-empty
rabbitmqadmin users declare --name anna --password secret --tags management | 0 | user declared
rabbitmqadmin permissions declare --user anna --configure a --write b --read c | 0 | permission declared
rabbitmqadmin -u anna -p secret queues list | 0 | test
rabbitmqadmin export all.json | 0 | wrote all.json
rabbitmqadmin definitions import --file all.json | 0 | imported
rabbitmqadmin rebalance queues | 0 | nothing to rebalance
rabbitmqadmin show memory_breakdown_in_bytes --node rabbit@localhost | 0 | bytes (
rabbitmqadmin show memory_breakdown_in_bytes --node x | 1 | ', not 'x': use that node's management port
rabbitmqctl import_definitions all.json --skip-if-unchanged | 0 | imported
rabbitmqctl add_user ben HASH --pre-hashed-password | 0 | ben
rabbitmqctl authenticate_user ben hashed | 0 | is correct
rabbitmqctl add_usr x y | 64 | did you mean 'add_user'
rabbitmqctl help add_user | 0 | PASSWORD
rabbitmqctl status --unit mb | 0 | memory
rabbitmqctl environment | 0 | [amqp]
rabbitmqctl set_parameter -p shop shovel x {} | 69 | shovel
rabbitmqctl clear_parameter -p shop shovel x | 69 | parameter
rabbitmqctl close_connection nobody bye | 70 | no connection 'nobody'
rabbitmqctl close_all_connections bye | 0 | closing the connections
rabbitmqctl close_all_connections --global bye | 0 | connections of shop
rabbitmq-diagnostics list_node_auth_attempts | 0 | amqp091
rabbitmq-diagnostics check_if_any_deprecated_features_are_used | 0 | ok
rabbitmq-diagnostics check_for_quorum_queues_without_an_elected_leader --across-all-vhosts .* | 0 | ok
rabbitmq-diagnostics log_tail -N 5 | 64 | journalctl
rabbitmq-queues peek bills 1 | 64 | posthorn messages list
rabbitmq-queues grow rabbit@b all | 70 | no member is named 'rabbit@b'
rabbitmqadmin health_check local_alarms | 0 | ok
rabbitmqadmin alarms raise disk | 0 |
rabbitmq-diagnostics -q check_alarms | 69 | alarm
"""


def test_commands_of_tutorials_run_or_say_which_word_is_right(t):
    node = t.node()

    def run(program, *words):
        return subprocess.run([os.path.join(t.suite.prefix, "lib/posthorn/rabbitmq", program), *words], input="from standard input", text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, cwd=t.directory, timeout=60, check=False,
                              env={"POSTHORN_URL": f"http://127.0.0.1:{node.http_port}"})

    wrong = []
    for line in TYPED.replace("HASH", run("rabbitmqctl", "hash_password", "hashed").stdout.strip()).strip().splitlines():
        command, code, said = (each.strip() for each in line.split("|"))
        done = run(*shlex.split(command))
        if done.returncode != int(code) or said not in done.stdout:
            wrong.append(f"{line}\n    {done.returncode}: {done.stdout}")
    require(not wrong, "\n".join(wrong))


def test_settings_of_a_cluster_are_answered_with_what_to_do(t):
    file = pathlib.Path(t.directory, "posthorn.toml")
    file.write_text('[cluster]\ncluster_name = "shop"\nnodes = "a, b"\n', encoding="utf-8")
    done = subprocess.run([t.suite.posthornd, "--config", file, "--print-config"], capture_output=True, text=True, check=False)
    require(done.returncode == 78 and "set_cluster_name" in done.stderr and "list of HOST:PORT" in done.stderr, done.stderr)


# Each program prints what its shell makes of $TYPED and a tab. Only an interactive zsh completes, so that it gets a terminal.
COMPLETING = {
    "bash": 'source "$SCRIPT"; COMP_WORDS=($TYPED); COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); _posthorn "$COMP_WORDS"; echo "${COMPREPLY[@]}"',
    "fish": "source $SCRIPT; complete -C $TYPED",
    "zsh": r"""cp $SCRIPT _posthorn; zmodload zsh/zpty; zpty z zsh -f -i
        zpty -w z 'fpath+=($PWD); autoload compinit; compinit -u; bindkey -e; f() { print -r "<$BUFFER>$((6*7))" }; zle -N f; bindkey "^G" f; PS1=$((7*7))ready'
        zpty -r z seen '*49ready*'; zpty -wn z $TYPED$'\t\C-g'; zpty -r z seen '*>42*'; print -r ${seen##*<}; zpty -d z"""}


def completes(t, shell):
    if shutil.which(shell) is None:
        raise skip(f"{shell} is not there")
    pathlib.Path(t.directory, "saved.json").touch()
    cases = [("posthorn defi", "definitions"), ("posthorn --json users pass", "password"), ("posthorn definitions import --ea", "--each"),
             ("posthornd --data-d", "--data-dir"), ("posthorn comp", "compact")]
    if shell != "bash":  # there, readline completes files
        cases.append(("posthorn definitions import sav", "saved.json"))
    for typed, expected in cases:
        done = subprocess.run([shell, "-c", COMPLETING[shell]], capture_output=True, text=True, cwd=t.directory, timeout=60, check=False, env={
            "PATH": f"{t.suite.prefix}/bin:{os.environ['PATH']}", "HOME": t.directory, "TERM": "xterm", "TYPED": typed,
            "SCRIPT": str(ROOT / f"deploy/completion.{shell}")})
        require(expected in done.stdout.split(), f"{typed}: {done.stdout!r} {done.stderr}")


def test_bash_completes(t):
    completes(t, "bash")


def test_zsh_completes(t):
    completes(t, "zsh")


def test_fish_completes(t):
    completes(t, "fish")


def test_manual_pages_have_the_help_of_every_command(t):
    if shutil.which("lowdown") is None:
        raise skip("lowdown is not there")
    for program, name, expected in ((t.suite.posthorn, "posthorn.1", "Usage: posthorn bindings delete"),
                                    (t.suite.posthornd, "posthornd.8", "--http-allow-origins")):
        page = pathlib.Path(t.directory, name)
        subprocess.run([sys.executable, ROOT / "deploy/manual_page.py", "lowdown", name, ROOT / "docs/reference/cli.md", page, program], check=True)
        require(expected in page.read_text(encoding="utf-8").replace("\\-", "-"), f"{name} lacks {expected}")
