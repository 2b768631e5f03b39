"""`posthorn migrate` moves a real RabbitMQ, with the commands of docs/broker/migrating.md.

`--rounds N` is the number of queues. With it, the test migrates a whole RabbitMQ of its own, with a backlog of 2,000 messages for
each queue, and kills Posthorn on the way.
"""
import collections
import contextlib
import functools
import json
import os
import pathlib
import re
import shlex
import subprocess
import threading

import rabbitmq_peer
from harness import equal, free_port, poll, require
from ledger import ledger
from publisher import amqp_adapter, publisher
from subjects import ROOT
from transport import authority, tls_options

PASSWORD = "s3cret:/@%?#"
EVERYTHING = {"configure": ".*", "write": ".*", "read": ".*"}
PATIENCE = 120


class site:
    """One virtual host of either broker, as its clients see it."""

    def __init__(self, broker, vhost, **login):
        self.connect = functools.partial(broker.connect, vhost=vhost, **login)
        self.api = functools.partial(rabbitmq_peer.request, broker.http_port)

    @contextlib.contextmanager
    def channel(self):
        with self.connect() as connection:
            channel = connection.channel()
            channel.call("confirm.select")
            yield channel
            if channel.published:
                channel.confirm(timeout=PATIENCE)

    def ready(self, *queues):
        with self.channel() as channel:
            return sum(channel.count(each)[0] for each in queues)


class operator:
    """Runs commands against a node, and fails if one prints the source's password."""

    def __init__(self, t, node, password=PASSWORD):
        self.t, self.environment = t, {"POSTHORN_URL": f"http://127.0.0.1:{node.http_port}", "POSTHORN_FROM_PASSWORD": password}

    def run(self, *words, code=0, says=()):
        done = self.t.posthorn(*words, environment=self.environment, timeout=PATIENCE)
        output = done.stdout + done.stderr
        equal(done.returncode, code, f"the exit code of {words}, which printed\n{output}")
        require("s3cret" not in output, f"the password was printed:\n{output}")
        for each in says:
            require(each in output, f"{each!r} is not in\n{output}")
        return done.stdout

    def status(self):
        return json.loads(self.run("migrate", "status", "--json"))

    def interrupt(self, words, when):
        with subprocess.Popen([self.t.suite.posthorn, *words], env=os.environ | self.environment, stdout=subprocess.DEVNULL) as process:
            try:
                poll(f"{words} is under way", lambda: when() or process.poll() is not None, PATIENCE)
            finally:
                process.kill()


class migration_ledger(ledger):
    """Every confirmed message is delivered from its queue, by either broker. A body is "QUEUE PUBLISHER NUMBER"."""

    def __init__(self):
        super().__init__()
        self.deliveries = []  # (queue, body)

    def fill(self, where, queue, count):
        with where.channel() as channel:
            for number in range(count):
                self.enter(f"{queue} backlog", number)
                channel.publish("", queue, f"{queue} backlog {number}", delivery_mode=2)
        for number in range(count):
            self.answer(f"{queue} backlog", number, True)

    @contextlib.contextmanager
    def publishing(self, where, queues, label):
        writers = {f"{queue} {label}": publisher(amqp_adapter(where, queue), f"{queue} {label} %d".encode().__mod__, window=5, pause=0.05)
                   for queue in queues}
        yield
        for name, writer in writers.items():
            poll("a confirm", lambda writer=writer: writer.confirmed or writer.problem, PATIENCE)
            writer.finish()
            for number in writer.confirmed:
                self.enter(name, number)
                self.answer(name, number, True)

    def judge(self, where, queues):
        """Reads what is left in the queues, and returns the broken rules."""
        with where.channel() as channel:
            for queue in queues:
                count = channel.count(queue)[0]
                channel.consume(queue, no_ack=True)
                self.deliveries += [(queue, each.body.decode()) for each in channel.deliveries(count, PATIENCE)]
        seen = collections.Counter(self.deliveries)
        expected = {(name.split()[0], f"{name} {number}") for name, number in self.messages}
        for each in expected - set(seen):
            self.on_broken("confirmed but lost", each)
        for each in set(seen) - expected:
            self.on_broken("never published to this queue", each)
        self.counts["duplicates"] = len(self.deliveries) - len(seen)
        return dict(self.broken)


class consumer(threading.Thread):
    """Records and acknowledges messages. When it leaves, the broker requeues those that it has not read."""

    def __init__(self, where, queues, book, pause=0.0):
        super().__init__(daemon=True)
        self.connection, self.book, self.pause = where.connect(), book, pause
        self.channel, self.stopping, self.tags, self.problem = self.connection.channel(), threading.Event(), set(), None
        self.channel.call("basic.qos", prefetch_count=10)
        for queue in queues:
            self.channel.consume(queue, queue)
        self.start()

    def run(self):
        try:
            while not self.stopping.wait(self.pause):
                with contextlib.suppress(TimeoutError):
                    delivery = self.channel.wait("basic.deliver", timeout=0.1)
                    self.book.deliveries.append((delivery.consumer_tag, delivery.body.decode()))
                    self.tags.add(delivery.consumer_tag)
                    self.channel.send("basic.ack", delivery_tag=delivery.delivery_tag)
        except Exception as error:  # `leave` reports it.
            self.problem = error

    def leave(self):
        self.stopping.set()
        self.join()
        require(not self.problem, f"the consumer failed: {self.problem!r}")
        self.connection.close()


def source_user(t, rabbit, vhost):
    name = f"admin-{vhost}"
    rabbit.api("PUT", f"users/{name}", {"password": PASSWORD, "tags": "administrator"})
    t.on_exit(lambda: rabbit.api("DELETE", f"users/{name}"))
    return name


def definitions_of(where, vhost):
    found = where.api("GET", f"definitions/{vhost}")
    return {section: sorted(json.dumps(each, sort_keys=True) for each in found[section])
            for section in ("queues", "exchanges", "bindings", "policies", "parameters")}


def commands_of_the_manual(source):
    page = (ROOT / "docs/broker/migrating.md").read_text(encoding="utf-8").replace("http://admin@rabbit:15672", source)
    return [shlex.split(block) for block in re.findall(r"(?m)^```sh\nposthorn (.*)\n```$", page)]


def test_the_manual_moves_a_running_rabbitmq(t):
    is_long = bool(t.suite.options.rounds)
    rabbit, node = rabbitmq_peer.own(t) if is_long else rabbitmq_peer.shared(t), t.node()
    vhost = rabbit.vhost(t)
    user = source_user(t, rabbit, vhost)
    for each in (vhost, "%2F") if is_long else (vhost,):
        rabbit.api("PUT", f"permissions/{each}/{user}", EVERYTHING)
    old, new = (site(each, vhost, user=user, password=PASSWORD) for each in (rabbit, node))
    old.api("PUT", f"policies/{vhost}/cap", {"pattern": "1$", "definition": {"max-length": 1000000}, "priority": 3})
    book, shell = migration_ledger(), operator(t, node)
    queues = [f"orders.{number}" for number in range(max(t.rounds(8), 8))]
    consumed, published = queues[:len(queues) // 2], queues[::len(queues) // 8]
    with old.channel() as channel:
        for number, queue in enumerate(queues):
            channel.queue(queue, durable=True, arguments={"x-queue-type": "classic" if number % 5 else "quorum"})
            channel.bind(queue, "amq.topic", queue)
            book.fill(old, queue, 2000 if is_long else 200)
    plan, start, again, status, finish = commands_of_the_manual(
        f"http://{user}@127.0.0.1:{rabbit.http_port}" + ("" if is_long else f" --vhost {vhost}"))
    empty, name = new.api("GET", "definitions"), new.api("GET", "cluster-name")

    reader = consumer(old, consumed, book, pause=0.02)
    with book.publishing(old, published, "old"):
        shell.run(*plan, says=[f"To link: {len(queues)} queues"])
        equal(new.api("GET", "definitions"), empty, "the definitions after --plan")
        shell.interrupt(start, lambda: new.api("GET", "queues"))
        shell.run(*start, says=[f"Linked {len(queues)} of"])
        equal(new.api("GET", f"queues/{vhost}/orders.1")["effective_policy_definition"]["max-length"], 1000000)
        equal(new.ready(*queues), 0, "messages that moved without a consumer")

        queues.append("late")
        old.api("PUT", f"queues/{vhost}/late", {"durable": True})
        book.fill(old, "late", 10)
        shell.run(*status, says=["run `posthorn migrate` again"])
        shell.run(*again, says=[f"Linked {len(queues)} of"])
        before = definitions_of(old, vhost)

        poll("the status names the consumer", lambda: f"{user}@127.0.0.1" in shell.run(*status), PATIENCE, 0.5)
        moved = consumer(new, consumed, book, pause=0.001)
        reader.leave()
        poll("each moved consumer receives messages", lambda: moved.tags == set(consumed), PATIENCE)
        shell.run(*finish, code=1, says=[f"of user '{user}'", "--ignore-clients"])

    with book.publishing(new, published, "new"):
        poll("no client is left", lambda: shell.status()["can_finish"], PATIENCE, 0.5)
        shell.interrupt(finish, lambda: new.api("GET", "parameters/shovel"))
    moved.leave()
    if is_long:
        shell.interrupt(finish, lambda: any(each["pending"] for each in new.api("GET", "shovels")))
        node.kill()
        t.note(f"Posthorn was killed with {old.ready(*queues)} messages left")
        node.start()
    with book.publishing(new, published, "last"):
        poll("no client is left", lambda: shell.status()["can_finish"], PATIENCE, 0.5)
        shell.run(*finish, says=["the source's queues are empty"])

    equal(old.ready(*queues), 0, "messages on the source")
    equal(definitions_of(old, vhost), before, "the source's definitions")
    for section in ("policies", "parameters", "bindings"):
        equal(definitions_of(new, vhost)[section], before[section], section)
    equal(new.api("GET", "cluster-name"), name)
    equal(book.judge(new, queues), {}, "broken rules")
    t.note(f"{len(queues)} queues, {book.counts['confirmed']} confirmed, 0 lost, {book.counts['duplicates']} duplicates")


def test_special_queues_and_the_sources_own_links(t):
    rabbit, node = rabbitmq_peer.shared(t), t.node()
    vhost = rabbit.vhost(t)
    user = source_user(t, rabbit, vhost)
    old, new, shell = site(rabbit, vhost), site(node, vhost), operator(t, node)
    new.api("PUT", f"users/{user}", {"password": "another", "tags": "administrator"})
    shell.environment |= {"POSTHORN_USER": user, "POSTHORN_PASSWORD": "another"}
    start = ["migrate", "--from", f"127.0.0.1:{rabbit.http_port}", "--from-user", user, "--vhost", vhost]
    shell.run(*start, code=1, says=[f"rabbitmqctl set_permissions -p '{vhost}'", "Nothing was changed"])
    old.api("PUT", f"permissions/{vhost}/{user}", EVERYTHING)

    odd = "a/b (ü)|%"
    with old.channel() as channel:
        channel.exchange("events", "fanout", durable=True)
        for queue, arguments in {odd: {}, "federated": {}, "own": {}, "log": {"x-queue-type": "stream"}, "short": {"x-max-length": 1},
                                 "single": {"x-single-active-consumer": True, "x-expires": 3600000}}.items():
            channel.queue(queue, durable=True, auto_delete=queue == "own", arguments=arguments)
            channel.bind(queue, "events")
        channel.publish("events", "key", "old", user_id="guest", headers={"CC": ["single"]})
    local = f"amqp:///{vhost}"
    old.api("PUT", f"parameters/shovel/{vhost}/theirs", {"value": {"src-uri": local, "src-queue": "in", "dest-uri": local, "dest-queue": "out"}})
    old.api("PUT", f"policies/{vhost}/spread", {"pattern": "^events", "definition": {"federation-upstream-set": "all"}})
    shell.run(*start, says=["Streams start empty", "exclusive or auto-delete", "would run twice", "length limit", "password_hash"])
    equal(new.api("GET", "shovels"), [])
    equal({each["type"] for each in new.api("GET", "federation-links")}, {"queue"})

    with new.channel() as channel:
        channel.publish("", "short", "new")
        channel.consume("federated", no_ack=True)
        arrived = channel.deliveries(1, PATIENCE)
    finish = ["migrate", "finish", "--settle", "0"]
    shell.run(*finish, "--leave-messages", code=1, says=["shovel 'theirs'"])
    old.api("DELETE", f"parameters/shovel/{vhost}/theirs")
    poll("the statistics have the stream's message", lambda: old.api("GET", f"queues/{vhost}/log").get("messages"), PATIENCE, 0.5)
    poll("no client is left", lambda: not shell.status()["clients"], PATIENCE, 0.5)
    shell.run(*finish, code=1, says=["it is a stream", "auto-delete", "exceed its length limit", "Started the shovel 'theirs'"])
    shell.run(*finish, "--leave-messages", says=["stays on the source"])

    with new.channel() as channel:
        for each in [*arrived, channel.get(odd, True), channel.get("single", True)]:
            equal((each.body, each.exchange, each.routing_key, each.properties["user_id"]), (b"old", "events", "key", "guest"))
        equal(channel.get("short").body, b"new")
    equal((new.ready("single"), old.ready("own"), old.ready("short")), (0, 1, 1))
    equal([each["name"] for each in new.api("GET", "parameters")], ["theirs"])
    equal(definitions_of(new, vhost)["policies"], definitions_of(old, vhost)["policies"])


def test_the_ledger_notices_a_lost_message(t):
    source, node, book = t.node("source"), t.node(), migration_ledger()
    old, shell = site(source, "/"), operator(t, node, "guest")
    old.api("PUT", "queues/%2F/orders", {"durable": True})
    book.fill(old, "orders", 20)
    shell.run("migrate", "--from", f"127.0.0.1:{source.http_port}")
    with old.channel() as channel:
        channel.get("orders", no_ack=True)
        channel.publish("", "orders", "stray")
    poll("no client is left", lambda: shell.status()["can_finish"], PATIENCE)
    shell.run("migrate", "finish", "--settle", "0")
    equal(book.judge(site(node, "/"), ["orders"]),
          {"confirmed but lost": ["('orders', 'orders backlog 0')"], "never published to this queue": ["('orders', 'stray')"]})


def test_tls_mistakes_and_cancelling(t):
    root, https, amqps = authority(t.directory), free_port(), free_port()
    source = t.node("source", options=tls_options(root.issue("node"), "required", root.certificate,
                                                  "--https", f"127.0.0.1:{https}", "--amqps", f"127.0.0.1:{amqps}"))
    node = t.node()
    old, new, shell = site(source, "/"), site(node, "/"), operator(t, node, "")
    old.api("PUT", "users/anna", {"password": PASSWORD, "tags": "administrator"})
    old.api("PUT", "permissions/%2F/anna", EVERYTHING)
    old.api("PUT", "queues/%2F/orders", {"durable": True})
    plain, secure, empty = f"127.0.0.1:{source.http_port}", f"https://anna@127.0.0.1:{https}", new.api("GET", "definitions")
    file = pathlib.Path(t.directory, "password")
    file.write_text(PASSWORD + "\n", encoding="utf-8")
    for words, code, text in (([], 1, "no migration is in progress"),
                              (["finish", "--plan"], 2, "does not accept --plan"),
                              (["--from", f"amqp://anna:s3cret@{plain}"], 2, "invalid --from"),
                              (["--from", f"http://anna:s3cret@{plain}"], 1, "rejects the user 'anna'"),
                              (["--from", f"http://anna@{plain}"], 1, "needs a password"),
                              (["--from", f"127.0.0.1:{free_port()}"], 69, "the source does not answer"),
                              (["--from", plain, "--vhost", "none"], 1, "has no virtual host 'none'"),
                              (["--from", plain, "--from-amqp", f"amqp://127.0.0.1:{free_port()}"], 1, "--from-amqp"),
                              (["--from", plain, "--from-amqp", f"amqp://127.0.0.1:{node.port}"], 1, "the target itself"),
                              (["--from", secure, "--from-password-file", file], 1, "--from-ca")):
        shell.run("migrate", *words, code=code, says=[text])
    equal(new.api("GET", "definitions"), empty)

    certificate, key = root.issue("anna")
    shell.run("migrate", "--from", secure, "--from-password-file", file, "--from-ca", root.certificate,
              "--from-certificate", certificate, "--from-key", key, says=[f"amqps://127.0.0.1:{amqps}", "Linked 1 of 1"])
    shell.run("migrate", "status", "--from-password-file", file, says=["running"])
    source.kill()
    shell.run("migrate", "finish", "--from-password-file", file, code=69)
    shell.run("migrate", "cancel")
    equal((new.api("GET", "policies"), new.api("GET", "parameters"), new.ready("orders")), ([], [], 0))
