"""The content of capnp-N.tar.gz, from format 22 on. A C++ worker has run the service of tests/ledger_node/diaries.cpp.

An actor has a state, a map, an index and a reminder, and another has an event. A run has called an activity, and waits for a signal."""
import base64
import json
import os
import subprocess
import urllib.error
import urllib.request
from typing import Any

import content  # noqa: F401  pylint: disable=unused-import
from harness import equal, poll
from worker_client import worker

WITHIN = 60


def http(node: Any, path: str, body: Any = None) -> Any:
    asked = urllib.request.Request(f"http://127.0.0.1:{node.http_port}/{path}", None if body is None else json.dumps(body).encode(),
                                   {"Authorization": "Basic " + base64.b64encode(b"guest:guest").decode(), "Content-Type": "application/json"})

    def attempt() -> list[Any]:
        try:
            with urllib.request.urlopen(asked, timeout=WITHIN) as got:
                return [json.loads(got.read() or "null")]
        except urllib.error.HTTPError as error:
            equal(error.code, 503, f"{path}: {error.read()!r}")  # An index may still be incomplete.
            return []
    return poll(f"{path} is available", attempt, WITHIN)[0]


def write(node: Any, name: str) -> None:
    """The service may run on either side, from the release 45b50b7f on."""
    with node.connect() as connection:
        connection.channel().queue("diaries", durable=True)
    fields = {field: f"{field} {name}" for field in ("state", "index", "map", "reminder", "event", "reply")}
    http(node, f"actors/review/{name}/Words?wait=0", {"text": name})
    equal(http(node, f"actors/diary/{name}/Diary", fields), {"text": fields["reply"]})
    poll("the first reminder fires", lambda: http(node, f"actors/diary/{name}/Show", {})["reminder"], WITHIN)
    poll("the event is recorded", lambda: http(node, f"actors/chronicle/{name}/Show", {})["text"], WITHIN)
    poll("the run waits for its signal", lambda: len(http(node, f"api/workflows/review/{name}")["steps"]) == 3, WITHIN)


def fill(ledger_node: str, node: Any) -> None:
    with subprocess.Popen([ledger_node, "serve", "diaries"], env={**os.environ, "POSTHORN_URL": f"ws://127.0.0.1:{node.port}"}) as process:
        try:
            poll("the worker is connected", lambda: http(node, "api/workers"), WITHIN)
            write(node, "a")
        finally:
            process.terminate()


def check_stored(node: Any, name: str = "a") -> None:
    """This needs the schemas, but no code."""
    inside = http(node, f"api/actors/inside?name=diary/{name}")
    equal(inside["state"]["state"], f"state {name}")
    equal(http(node, f"api/workflows/review/{name}")["input"], {"type": "Words", "body": {"text": name}})


def retire_release(t: Any, node: Any) -> None:
    """The run would otherwise wait a minute for a worker of the stored release."""
    last = worker(t, node, http(node, "api/services/diaries")["releases"][0]["manifest"])
    last.send({"t": "drain"})
    poll("the worker drains", lambda: http(node, "api/workers")[0]["state"] == "draining", WITHIN)
    last.close()


def check(node: Any, name: str = "a") -> None:
    """Ends the run."""
    equal(http(node, f"actors/diary/{name}/Show", {}), {field: f"{field} {name}" for field in ("state", "map", "reminder")})
    equal(http(node, f"actors/chronicle/{name}/Show", {}), {"text": f"event {name}"})
    equal(http(node, f"api/actors/search?kind=diary&index=index&value=index%20{name}"), [f"diary/{name}"])
    http(node, f"api/workflows/review/{name}/signal", {"type": "Effect", "body": {}})
    equal(http(node, f"actors/review/{name}/Words", {"text": name}), {"text": name})
