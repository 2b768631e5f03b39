"""A foreign page in a browser on this machine cannot be guest: docs/reference/http.md#proxies-and-cors."""
import base64
import http.client
import json
import socket

from applications import theatre
from harness import equal, require
from management import door

BROWSER = {"User-Agent": "Mozilla/5.0 (X11; Linux x86_64)", "Accept-Language": "en"}
REBOUND = {**BROWSER, "Host": "page.example:15672"}
LOCAL = [{**BROWSER, "Host": host} for host in ("localhost:1", "app.localhost", "127.0.0.1:1", "[::1]:1", socket.gethostname(), "mq.example")] + [
    {**BROWSER, "Origin": "https://mq.example"},
    {**BROWSER, "Origin": "http://localhost:3000"},
    {"Host": "alias", "User-Agent": "curl/7.88.1"},
    {"Host": "alias", "User-Agent": "node", "Accept-Language": "*", "Sec-Fetch-Mode": "cors"},
    {"Host": "alias", "User-Agent": "Mozilla/5.0 (Linux) PowerShell/7.4.0"}]
FOREIGN = [{**BROWSER, "Host": host} for host in ("localhost.page.example", "127.0.0.1.page.example", "a.mq.example", "q.example")] + [
    REBOUND,
    {**REBOUND, "User-Agent": "node", "Accept-Language": "*"},
    {"Host": "page.example", "Origin": "http://page.example"},
    {**BROWSER, "Origin": "http://page.example"},
    {**BROWSER, "Origin": "null"}]


def ask(client, path, headers, body=None, method="GET", login="guest:guest"):
    authorization = {"Authorization": "Basic " + base64.b64encode(login.encode()).decode()} if login else {}
    client.request(method, path, body, {**authorization, **headers})
    response = client.getresponse()
    return response.status, response.read().decode()


def check_refused(response, what):
    require(response[0] == 401 and "http.allow_origins" in response[1], f"{what}: {response}")


def test_only_local_pages_and_scripts_are_guest(t):
    node = t.node(options=["--http-allow-origins", "https://mq.example"])
    door(node).ask("PUT", "users/ann", {"password": "secret", "tags": "administrator"}, 201)
    for port in (node.http_port, node.port):
        client = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
        for headers in LOCAL:
            equal(ask(client, "/api/definitions", headers)[0], 200, str(headers))
        for headers in FOREIGN:
            check_refused(ask(client, "/api/definitions", headers), headers)
        equal(ask(client, "/api/definitions", REBOUND, login="ann:secret")[0], 200)


def test_each_way_to_log_in_refuses_a_foreign_page(t):
    node = theatre(t, POSTHORN_HTTP_ALLOW_ORIGINS="*")
    client = http.client.HTTPConnection("127.0.0.1", node.http_port, timeout=30)
    page = {**REBOUND, "Origin": "http://" + REBOUND["Host"], "X-Posthorn": "1"}
    # A proxy sends both calls over one connection, which remembers the first login.
    equal(ask(client, "/actors/counter/a/Add", {}, "{}", "POST")[0], 200)
    check_refused(ask(client, "/actors/counter/a/Add", page, "{}", "POST"), "a call")
    check_refused(ask(client, "/api/users/intruder", page, '{"password": "x", "tags": "administrator"}', "PUT"), "a change")
    check_refused(ask(client, "/api/login", page, "username=guest&password=guest", "POST", login=""), "the form")
    check_refused(ask(client, "/api/session", page, '{"username": "guest", "password": "guest"}', "POST", login=""), "the dashboard")
    check_refused(ask(client, "/api/definitions", {**BROWSER, "Origin": "http://page.example"}), "a read that * allows")
    equal(json.loads(ask(client, "/api/session", REBOUND, login="")[1])["is_local"], False)
