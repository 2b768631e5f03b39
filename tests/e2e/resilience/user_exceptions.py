"""No exception of a program's C++ code ends its node or worker. The program is tests/run_service/thrower.cpp."""
import itertools
import pathlib

from cpp_worker import cpp_worker
from harness import equal, poll, require
from run_service import greeter
from service_api import request

WITHIN = 60
NOTE_TYPE, EMPTY_NOTE = "0xd161748de1f9d512", bytes.fromhex("00000000 01000000 fcffffff 00000000")
# A workflow that catches the exception sees this type.
EXCEPTIONS = {"standard": "standard", "own": "own", "number": "number", "capnp": "kj", "kj": "kj", "nested": "standard",
              "binary": "standard", "permanent": "standard"}
TURNS = {"turn": "actor", "index": "actor", "blocking_turn": "blocking", "apply": "events"}
STOPPING = ("workflow", "run", "fill", "cleanup")
DESTRUCTORS = ("send", "publish", "on_failure", "run", "on_cancel", "endless")


def thrower(t):
    return str(pathlib.Path(greeter(t)).with_name("thrower"))


def thrower_node(t, *options):
    node = t.node(start=False, options=options)
    node.binary = thrower(t)
    return node


def ask(node, kind, place, exception="", wait=20):
    return request(node.http_port, f"/actors/{kind}/{place}-{exception}/Throw?wait={wait}", {"place": place, "exception": exception})


def not_thrown(process, places):
    log = pathlib.Path(process.log_path).read_text(encoding="utf-8", errors="replace")
    return [each for each in itertools.product(EXCEPTIONS, places) if f"throws {each[0]} in {each[1]}." not in log]


def wait_thrown(process, *places):
    for place in places:
        poll(f"all exceptions in {place}", lambda place=place: not not_thrown(process, [place]), WITHIN)


def wait_shown(node, run, text):
    poll(f"{run} shows '{text}'", lambda: text in str(request(node.http_port, f"/api/workflows/{run}")[1]), WITHIN)


def throw_in_service(node, process):
    for exception, caught in EXCEPTIONS.items():
        for place, kind in TURNS.items():
            equal(ask(node, kind, place, exception)[0], 422, f"{exception} in {place}")
        for place in ("on_error", "migration"):
            equal(ask(node, "actor", place, exception)[0], 200)
        equal(request(node.http_port, f"/actors/actor/migration-{exception}/Peek", {"exception": exception})[0], 422)
        for place, text in (("activity", "failed"), ("caught_flow", caught), ("kept", caught)):
            equal(ask(node, "order", place, exception), (200, {"text": text}), f"{exception} in {place}")
        for place in STOPPING:
            ask(node, "order", place, exception, wait=0)
        wait_shown(node, f"order/cleanup-{exception}", "sleep")
        request(node.http_port, f"/api/workflows/order/cleanup-{exception}/cancel", {})
    wait_thrown(process, *TURNS, *STOPPING, "on_error", "query", "activity")
    for place, exception in itertools.product(STOPPING, EXCEPTIONS):
        wait_shown(node, f"order/{place}-{exception}", "threw an exception")
    for step in DESTRUCTORS:
        ask(node, "guarded", step, wait=0)
        wait_shown(node, f"guarded/{step}-", "'signal'")


def throw_in_next_release(node, process):
    for exception in EXCEPTIONS:
        ask(node, "actor", "migration", exception, wait=0)
    wait_thrown(process, "migration")
    for step in DESTRUCTORS:
        request(node.http_port, f"/actors/guarded/{step}-/Note?wait=0", {})
        wait_shown(node, f"guarded/{step}-", "its history has sleep")
    equal([ask(node, kind, "nowhere")[0] for kind in ("actor", "blocking", "events", "order")], [200] * 4)


def test_a_service_throws_on_its_node(t):
    node = thrower_node(t)
    node.start()
    throw_in_service(node, node)
    equal(node.terminate()[0], 0)
    node.options = [*node.options, "--app-changed=true"]
    node.start()
    throw_in_next_release(node, node)
    equal(node.terminate()[0], 0)


def test_a_service_throws_in_its_worker(t):
    node = t.node()
    for check, is_changed in ((throw_in_service, "false"), (throw_in_next_release, "true")):
        worker = cpp_worker(t, [node], "--worker", f"--app-changed={is_changed}", login="guest:guest", program=thrower(t))
        worker.serving()
        check(node, worker)
        worker.process.terminate()
        equal(worker.process.wait(WITHIN), 0)


def test_callbacks_and_plain_actors_throw(t):
    node = thrower_node(t, "--app-callbacks=true")
    node.start()
    channel = node.connect().channel()
    for queue in ("consumer", "light_consumer"):
        channel.publish("", queue, EMPTY_NOTE, type=NOTE_TYPE)
    numbers = itertools.count()

    def has_seen_enough_actors():
        channel.publish("", f"actor/{next(numbers)}", b'{"place": "turn", "exception": "own"}', type="Throw",
                        content_type="application/json", headers={"traceparent": f"00-{'1' * 32}-{'2' * 16}-01"})
        return not not_thrown(node, ["on_span", "watch"])

    poll("all exceptions in on_span and watch", has_seen_enough_actors, WITHIN)
    wait_thrown(node, "consumer", "light_consumer", "log", "on_event", "plain_actor", "starter")
    equal(ask(node, "actor", "nowhere")[0], 200)
    equal(node.terminate()[0], 0)


def test_hooks_throw(t):
    node = thrower_node(t)
    for exception in EXCEPTIONS:
        for hook in ("make_service", "on_start"):
            node.options = ["--app-hooks", hook, "--app-exception", exception]
            node.spawn()
            require(node.process.wait(WITHIN) > 0, f"{exception} in {hook} gives an exit code, and no signal")
        node.options = ["--app-hooks", "on_ready,on_stop", "--app-exception", exception]
        node.start()
        equal(ask(node, "actor", "nowhere")[0], 200)
        equal(node.terminate()[0], 0)
    equal(not_thrown(node, ["make_service", "on_start", "on_ready", "on_stop"]), [])
