"""Requests to every line of the node's table of routes. A new route needs a change here only if its path has a new parameter."""
import contextlib
import http.client
import itertools
import json
import re
from urllib.parse import quote, urlencode

from every_route import routes
from harness import require
from marked_table import ADMINISTRATOR, ANONYMOUS, HOLDER, MARK, UNTAGGED, reading

ACTOR, RUN = "account/" + MARK["actor-id"], "order/" + MARK["run-id"]
QUERIES = [{}, {"prefix": "account/", "kind": "account", "workflow": "order", "path": "/actors", "roles": "all"},
           {"name": ACTOR, "path": "/actors/" + ACTOR}, {"name": RUN, "path": "/actors/" + RUN},
           {"of": "queue", "vhost": MARK["vhost"], "name": MARK["queue"], "family": "queue_coarse_metrics"}]
FORWARDED = {"X-Forwarded-For": "192.0.2.1"}  # Such a request is not local, so it gets what a client on another host would get.
REFUSED_PARAMETER = re.compile(rb"""reason":"(?:'|unknown parameter |there is no field ')(\w+)""")
WRONG_URI = f"amqp://anna:{MARK['wrong-request']}@127.0.0.1:no-port"
BODIES = [json.dumps(each) for each in (
    {},
    {"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto", "routing_key": "key", "properties": {}, "payload": "", "payload_encoding": "string"},
    {"prefix": "account/"},
    {"name": "account/public", "type": "broken", "body": {}},
    {"user": "absent", "password": MARK["wrong-request"], "tags": 7, "value": {"uri": WRONG_URI, "src-uri": WRONG_URI, "dest-uri": WRONG_URI}},
)] + [f'{{"password": "{MARK["wrong-request"]}" "tags": ""}}']


def path_values(site, user):
    """The values of each parameter. A key that also has a segment of the path takes precedence."""
    def listed(path, field="name"):
        return [each[field] for each in site.api.ask("GET", path)]
    private = ["private", MARK["queue"]]
    return {
        "vhost": ["/", MARK["vhost"]], "user": ["mover"] + [user] * (user != ADMINISTRATOR), "node": listed("nodes"), "group": ["1"], "backup": ["1"],
        "queue": [user, MARK["queue"], ACTOR, "account.dead", "amq.kept"], "place": ["1"], "stream": [f"{each}.log" for each in private],
        "topic": [f"{each}.topic" for each in private], "consumer_group": ["none"], "transaction": ["none"],
        "exchange": ["amq.direct", "amq.default"], "source": ["amq.direct"], "destination": [*private, ACTOR],
        ("bindings", "kind"): ["q"], ("bindings", "key"): ["key"], "policy": ["link"], "limit": ["max-queues"],
        "component": ["shovel", "federation-upstream"], "name": ["link", "nightly"], "shovel": ["link", "failing"],
        "connection": listed(f"vhosts/{MARK['vhost']}/connections")[:1], "channel": listed(f"vhosts/{MARK['vhost']}/channels")[:1],
        "service": ["shop"], "kind id": [ACTOR, RUN], ("replies", "kind id"): [ACTOR, RUN, "account/forgotten"], "kind": ["order"], "id": ["1"],
        ("workflows", "kind id"): [RUN, "order/stopped"],
        ("{message}", "kind id"): [f"account/called-by-{user}", RUN],  # An actor pauses after repeated failures.
        "message": ["fail", "broken", "start"], "query": ["broken", "progress"], "output": ["news"], "key": ["echo", "fail", "start"],
        "password": [MARK["wrong-request"]], "flag": ["none"], "alarm": ["none"], "port": ["1"], "protocols": ["amqp"], "within": ["1"], "unit": ["days"],
    }


def paths(pattern, values):
    """Yields the pattern with each combination of values."""
    choices = []
    for segment in pattern.replace("{kind}/{id}", "{kind id}").replace("**", "all-vhosts").split("/"):
        if not segment.startswith("{"):
            choices.append([segment])
            continue
        name = segment.strip("{+}")
        given = next(filter(None, (values.get((each, name)) for each in pattern.split("/"))), values.get(name))
        require(given, f"{pattern}: add a value for {segment} to path_values")
        choices.append([quote(each, safe="/" * (name == "kind id")) for each in given])
    return ("/".join(each) for each in itertools.product(*choices))


def response_of(client, method, target, headers, given=None):
    """Returns the status, and the headers with the body. Of a stream, it reads the first event."""
    client.request(method, target, given, headers)
    response = client.getresponse()
    if "event-stream" in response.headers.get("Content-Type", ""):
        data = next((line for line in itertools.islice(response, 6) if line.startswith(b"data")), b"")
        client.close()
    else:
        data = response.read()
    return response.status, response.headers.as_bytes() + data


def response_to_query(client, method, path, query, headers, given):
    """Returns the target too. It leaves out the query parameters that the route refuses."""
    target = path + "?" * bool(query) + urlencode(query)
    status, data = response_of(client, method, target, headers, given)
    if method == "GET" and (refused := REFUSED_PARAMETER.search(data)) and refused[1].decode() in query:
        return response_to_query(client, method, path, {name: value for name, value in query.items() if name != refused[1].decode()}, headers, given)
    return target, status, data


def read_routes(site, user, requests_of):
    """`requests_of(route)` returns pairs of a query and a body."""
    values = path_values(site, user)
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", site.node.http_port, timeout=60)) as client:
        for route in routes():
            for path in paths(route.pattern, values):
                for query, given in requests_of(route):
                    target, status, data = response_to_query(client, route.method, path, query, {**FORWARDED, **site.headers[user]}, given)
                    yield reading(user, f"{route.method} {route.pattern}", data, f"{target} {given}")
                    if status in (401, 403) and (path != route.pattern or user in (ANONYMOUS, HOLDER, UNTAGGED)):
                        break  # Another query or body would not change that.


def read_by_get(site, user):
    def requests_of(route):
        if route.method != "GET":
            return []
        return [(query, None) for query in ([{}] if "{" in route.pattern else QUERIES)]
    return read_routes(site, user, requests_of)


def read_by_changes(site, user):
    """These requests change the node, so they come last. The administrator omits those without a body, since some stop the node."""
    def requests_of(route):
        if route.method == "GET":
            return []
        if route.method == "DELETE" or route.body == "none":
            return [({}, None)] * (user != ADMINISTRATOR)
        if route.pattern.startswith(("/actors/", "/api/global-parameters/")):  # These accept any JSON.
            return [({}, BODIES[0]), ({}, BODIES[-1])]
        return [({"plan": ""}, given) for given in BODIES[:2]] + [({}, given) for given in BODIES]
    return read_routes(site, user, requests_of)
