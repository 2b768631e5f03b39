"""Steps for released_script.py that reach every route and every command of a release."""
import pathlib
import re
import subprocess

ROOT = pathlib.Path(__file__).resolve().parents[2]
NOBODY = "nobody:word"
# One of everything that a path can name.
SETUP = [
    ("PUT", "/api/vhosts/all", {}), ("PUT", "/api/users/nobody", {"password": "word", "tags": ""}),
    ("PUT", "/api/permissions/all/guest", {"configure": ".*", "write": ".*", "read": ".*"}),
    ("PUT", "/api/queues/all/orders", {"durable": True}), ("PUT", "/api/exchanges/all/events", {"type": "topic", "durable": True}),
    ("POST", "/api/bindings/all/e/events/q/orders", {"routing_key": "k"}),
    ("POST", "/api/exchanges/all/events/publish", {"routing_key": "k", "properties": {}, "payload": "1", "payload_encoding": "string"}),
    *(("PUT", f"/api/{kind}/all/cap", {"pattern": ".*", "definition": {"max-length": 9}}) for kind in ("policies", "operator-policies")),
    ("PUT", "/api/global-parameters/motto", {"value": "hello"}),
]
MANIFEST = {"service": "sales", "release": "1", "kinds": [{"name": "sale", "type": "actor", "messages": {"add": {}}, "indexes": ["%paid"]}]}
# These need a kind. It has no worker, and so no actors.
WITH_A_KIND = [
    ("POST", "/api/definitions", {"posthorn_services": [{"name": "sales", "current": "1", "releases": [{"manifest": MANIFEST}]}]}),
    *(("GET", path) for path in ("/api/states/count?kind=sale", "/api/states/list?kind=sale", "/api/services/sales")),
    *(("POST", f"/api/states/{verb}", {"prefix": "sale/"}) for verb in ("export", "migrate", "republish")),
    ("POST", "/api/states/import", {"lines": ["{}"]}),
    ("POST", "/api/tokens", {"subject": "anna", "allow": [{"kind": "sale", "id": "1", "handlers": ["add"]}]}),
]
NAMES = {"vhost": "all", "user": "guest", "queue": "orders", "exchange": "events", "source": "events", "kind": "q",
         "destination": "orders", "key": "k", "policy": "cap", "name": "motto", "node": "mq"}


def steps(commit):
    """The routes come from that commit's table. A route that is gone answers a user without rights with 404 or 405, not with 401."""
    table = subprocess.run(["git", "-C", ROOT, "show", f"{commit}:management/api/routes.cpp"], capture_output=True, text=True,
                           check=True).stdout
    yield from SETUP
    for method, pattern in re.findall(r'^\s*\{"([A-Z]+)",\s*"([^"]+)"', table, re.MULTILINE):
        path = re.sub(r"\{(\w+)\+?\}", lambda name: NAMES.get(name[1], "1"), pattern).replace("**", "x")
        if method == "GET":
            yield (method, path, None, "guest:guest")
        yield (method, path, None, NOBODY)
    yield from WITH_A_KIND


def help_commands(prefix, words=()):
    yield " ".join([*words, "--help"])
    text = subprocess.run([f"{prefix}/bin/posthorn", *words, "--help"], capture_output=True, text=True, check=True).stdout
    for section in re.findall(r"^(?:Common commands|More|Subcommands):\n((?:  .*\n)+)", text, re.MULTILINE):
        for names in re.findall(r"^  ([a-z][\w,-]*)", section, re.MULTILINE):
            for name in names.split(","):
                yield from help_commands(prefix, (*words, name))
