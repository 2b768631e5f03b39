"""Calls between C++, Python and TypeScript: the kinds in tests/languages, and examples/storefront."""
import contextlib
import http.client
import itertools
import json
import pathlib
import shutil
import subprocess
import types

import python_sdk
import typescript_sdk
from harness import equal, poll
from ports import free_port
from service_api import contains, request
from subjects import ROOT

LANGUAGES = ("cpp", "py", "ts")
# A double would round this number.
BATON = {"big": str(-2 ** 63 + 1), "blob": [0, 128, 255], "trail": "start"}
STOREFRONT = ROOT / "examples" / "storefront"


def native(t, node, path, *arguments):
    running = typescript_sdk.script(t, node, "", start=False)
    running.command = [pathlib.Path(t.suite.options.examples).resolve().parent / path, *map(str, arguments)]
    return running.start()


def wait_for_workers(node, count):
    def are_connected():
        with contextlib.suppress(ConnectionError):
            status, workers = request(node.http_port, "/api/workers")
            return status == 200 and len(workers) == count
        return False
    poll(f"{count} workers are connected", are_connected, 60)


def check_all_pairs(t, node, worker_count):
    python_sdk.program(t, node, ROOT / "tests/languages/relay.py")
    typescript_sdk.worker(t, node, ROOT / "tests/languages/relay.mjs")
    wait_for_workers(node, worker_count)

    def post(path, body):
        return request(node.http_port, f"/actors/{path}", body)

    for caller, language in itertools.product(LANGUAGES, repeat=2):
        start = "Trip" if caller == "cpp" else "start"
        status, baton = post(f"{caller}-parent/{language}/{start}", {"language": language, "baton": BATON})
        equal(status, 200, f"{caller} calls {language}: {baton}")
        equal({name: baton[name] for name in BATON}, {**BATON, "trail": f"start {language}-actor {language}-activity {language}-child"})
        status, failure = post(f"{caller}-parent/{language}-0/{start}", {"language": language, "baton": {**BATON, "big": 0}})
        equal(status, 422, f"{language} rejects {caller}: {failure}")
        contains(json.dumps(failure), "no number")
    for language in ("py", "ts"):
        equal(post("cpp-actor/2/Trip", {"language": language, "baton": BATON}), (200, {"trail": f"start {language}-actor"}))
    equal(post("cpp-actor/1/PassOn", {**BATON, "newer": 1})[0], 400, "an unknown field from a client")
    for language in LANGUAGES:
        client = native(t, node, "tests/languages/caller", language, "PassOn" if language == "cpp" else "pass_on")
        equal(client.process.wait(60), 0, client.output())
        equal(client.output(), f"{BATON['big']} 255 start {language}-actor {language}-child\nrejected: no number\n")


def test_each_calls_each_with_cpp_as_a_worker(t):
    node = t.node()
    native(t, node, "tests/languages/relay")
    check_all_pairs(t, node, 3)


def test_each_calls_each_with_cpp_in_the_node(t):
    node = types.SimpleNamespace(port=free_port(), http_port=free_port())
    native(t, node, "tests/languages/relay", "data", node.port, node.http_port)
    check_all_pairs(t, node, 2)


def web_front(t, node, port):
    running = typescript_sdk.script(t, node, "", environment={"PORT": str(port)}, start=False)
    shutil.copy(STOREFRONT / "web.ts", running.folder)
    running.command = ["node", "--import", "posthorn/register", "web.ts"]
    return running


def test_the_storefront_survives_the_end_of_each_process(t):
    node, port = t.node(), free_port()
    workers = [native(t, node, "examples/storefront/stock", "--worker"), python_sdk.program(t, node, STOREFRONT / "orders.py")]
    web = web_front(t, node, port).start().wait_for("the shop is at")
    wait_for_workers(node, 2)

    def shop(line):
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as client:
            client.request(*line.split())
            response = client.getresponse()
            return response.status, json.load(response)

    for line in ("POST /stock/lamp?count=5", "PUT /orders/1?sku=lamp&count=2", "PUT /orders/2?sku=lamp&count=1", "PUT /orders/3?sku=lamp&count=9"):
        equal(shop(line), (200, {}), line)
    contains(shop("GET /orders/3")[1]["error"], "sold out")
    poll("three lamps are taken", lambda: shop("GET /stock/lamp") == (200, {"count": 2}), 30)
    for each in (node, web, *workers):
        each.kill()
        each.start()
    web.wait_for("the shop is at")
    equal(shop("POST /payments/1?reference=card-7")[0], 200)
    equal(shop("GET /orders/1"), (200, {"sku": "lamp", "count": 2, "payment": "card-7"}))
    equal(shop("DELETE /orders/2")[0], 200)
    equal([shop(line)[0] for line in ("GET /orders/2", "GET /orders/9", "POST /stock/lamp?count=-1")], [409, 404, 409])
    equal(shop("GET /stock/lamp"), (200, {"count": 3}))


def test_the_web_front_has_the_right_types(t):
    tools = typescript_sdk.built_sdk() / "node_modules"
    options = "--noEmit --strict --skipLibCheck --module nodenext --target es2022 --types node --typeRoots".split()
    checked = subprocess.run([tools / ".bin/tsc", *options, tools / "@types", "web.ts"], cwd=web_front(t, [], 0).folder,
                             capture_output=True, text=True, check=False)
    equal((checked.returncode, checked.stdout), (0, ""))
