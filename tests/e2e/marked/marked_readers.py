"""Reads a marked site in all ways but its routes: sockets, files, and the output of programs."""
import contextlib
import http.client
import pathlib
import subprocess
import tarfile

from harness import equal, poll
from live import browser, web_socket
from marked_routes import ACTOR, RUN, response_of
from marked_site import PASSWORD, private_file
from marked_table import ADMINISTRATOR, BACKUP, BUNDLE, HOLDER, LOG, MARK, SCRAPER, reading
from worker_client import body, caller

VIEWS = [{"what": what, **more} for what in ("health", "failures", "kinds", "queues", "streams", "exchanges", "connections")
         for more in ({}, {"vhost": "/"}, {"vhost": MARK["vhost"]})]
VIEWS += [{"what": "tree", "path": path} for path in ("/", "/actors", "/actors/account")] + [{"what": "actor", "path": "/actors/" + ACTOR}]
CALLS = [("request", {"to": to, "type": name, "body": body({}), "within": 20_000})
         for to, names in (("account/public", ("fail", "broken")), ("order/public", ("posthorn.join", "posthorn.steps", "posthorn.history")))
         for name in names]
CALLS += [("watch", {"to": to, "type": name, "body": body({})}) for to, name in (("account/public", "broken"), (RUN, "progress"))]
CALLS += [("find", {"kind": kind, "count": 10}) for kind in ("account", "order")]
CALLS += [("control", {"op": op, "body": body(given)}) for op, given in (
    ("schedules.list", {}), ("schedules.get", {"name": "nightly"}), ("runs.search", {"filter": {"workflow": "order"}}), ("jobs.list", {}),
    ("actors.list", {"kind": "account"}), ("actors.export", {"prefix": "account/"}), ("limits.list", {}))]
WRONG_LINES = ['stomp.default_pass = "{}', "stomp.default_pass = {}", 'stomp.default_pas = "{}"', 'stomp.default_pass = ["{}"]',
               'stomp.default_pass = "{}\\t"', 'stomp.default_pass "{}"', 'stomp.default_pass = “{}”',
               'otlp.endpoint = "htp://anna:{}@127.0.0.1"']


def call_by_amqp(site, user):
    """Leaves an error reply in the user's queue, for the routes that browse it, and returns a direct one."""
    channel = site.clients[user].channel(3)
    channel.consume("amq.rabbitmq.reply-to", no_ack=True)
    for reply_to in (user, "amq.rabbitmq.reply-to"):
        channel.publish("", f"account/{user}", "{}", type="fail", content_type="application/json", reply_to=reply_to, headers={"x-reply-always": True})
    yield reading(user, "a direct reply over AMQP", channel.deliveries(1)[0].body)


def read_queue(site, user):
    """Reads the events and the reply, and puts them back."""
    channel = site.clients[user].channel(4)
    seen = []

    def has_reply():
        while (got := channel.get(user)).name == "basic.get-ok":
            seen.append(got)
        return any(each.properties.get("type") == "posthorn.error" for each in seen)
    poll(f"the reply to {user} arrives", has_reply)
    channel.call("channel.close")
    return [reading(user, f"AMQP, from {each.exchange or 'an actor'}", str((each.routing_key, each.properties)).encode() + each.body) for each in seen]


def read_as_sdk(site, user):
    client = caller(site.t, site.node, **({"token": site.token} if user == HOLDER else {"user": user, "password": PASSWORD}))
    for verb, fields in CALLS:
        yield reading(user, f"an SDK's {verb} {fields.get('type') or fields.get('op', '')}", str(client.call(verb, **fields)).encode(), str(fields))


def read_dashboard(site, user):
    page = browser(site.node)
    yield reading(user, "the dashboard's login", page.ask("POST", "/api/session", {"user": user, "password": PASSWORD})[1])
    live = web_socket(site.node, page.cookie)
    with contextlib.closing(live.socket):
        for number, view in enumerate(VIEWS if live.status == 101 else (), 1):
            live.want(number=number, **view)
            first = live.hear_until(str(view), lambda message, number=number: isinstance(message, dict) and message.get("id") == number)
            live.say({"op": "drop", "id": number})
            yield reading(user, f"the dashboard's view {view['what']}", str(first).encode(), str(view))


def read_metrics_listener(site):
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", site.metrics_port, timeout=60)) as client:
        for path in ("/metrics", "/metrics/per-object", "/api/definitions"):
            yield reading(SCRAPER, path, response_of(client, "GET", path, {})[1])


def read_files(reader, directory):
    return [reading(reader, str(path), path.read_bytes()) for path in pathlib.Path(directory).rglob("*") if path.is_file()]


def read_copies(site):
    """Takes a backup and a support bundle."""
    folder = pathlib.Path(site.t.directory)
    login = ["--url", f"http://127.0.0.1:{site.node.http_port}", "--user", ADMINISTRATOR, "--password-file", private_file(site.t, "password", PASSWORD)]
    backup = [*login, "backup", "--cluster"] if len(site.nodes) > 1 else ["backup", site.node.data_dir]
    for words in ([*backup, str(folder / "backup")], [*login, "support-bundle", str(folder / "bundle.tar.gz")]):
        done = site.t.posthorn(*words)
        equal(done.returncode, 0, done.stderr)
    yield from read_files(BACKUP, folder / "backup")
    with tarfile.open(folder / "bundle.tar.gz") as archive:
        yield from (reading(BUNDLE, each.name, archive.extractfile(each).read()) for each in archive)


def read_disks(site):
    """Stops the nodes, so that they write what they have in memory."""
    for node in site.nodes:
        node.terminate(60)
    for node in site.nodes:
        yield from read_files(BACKUP, node.data_dir)
        yield from (reading(LOG, node.log_path, line) for line in pathlib.Path(node.log_path).read_bytes().splitlines())


def read_configuration_errors(site):
    for line in WRONG_LINES:
        path = private_file(site.t, "wrong.toml", line.format(MARK["wrong-line"]) + "\n")
        done = subprocess.run([site.node.binary, "--config", path, "--print-config"], capture_output=True, timeout=60, check=False)
        equal(done.returncode, 78, line)
        yield reading(LOG, f"the error about {line}", done.stdout + done.stderr)
