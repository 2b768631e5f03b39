"""An earlier release that is deployed again takes over without a fallback: docs/operating/workers.md."""
import python_sdk
import typescript_sdk
from cpp_worker import cpp_worker
from harness import equal, poll
from languages import BATON
from service_api import request
from subjects import ROOT


def check_revert(node, running, call, message):
    def current():
        return [(each["current"], each["fell_back_from"]) for each in request(node.http_port, "/api/services")[1]]

    def serving():
        return [each["release"] for each in request(node.http_port, "/api/workers")[1]]

    first = poll("the worker connects", serving, 60)[0]
    for release in ("next", first):
        equal(request(node.http_port, "/actors/" + call.format(release), message)[0], 200)
        equal(running.terminate(), 0)
        running.environment["POSTHORN_RELEASE"] = release
        running.start()
        poll(f"{release} is current", lambda release=release: serving() == [release] and current() == [(release, None)], 50)


def test_in_python(t):
    node = t.node()
    check_revert(node, python_sdk.program(t, node, ROOT / "tests/languages/relay.py"), "py-parent/{}/start", {"language": "py", "baton": BATON})


def test_in_typescript(t):
    node = t.node()
    check_revert(node, typescript_sdk.worker(t, node, ROOT / "tests/languages/relay.mjs"), "ts-parent/{}/start", {"language": "ts", "baton": BATON})


def test_in_cpp(t):
    node = t.node()
    check_revert(node, cpp_worker(t, node), "tally/a/Add", {})
