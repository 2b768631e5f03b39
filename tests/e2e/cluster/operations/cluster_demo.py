"""What `./bootstrap.sh demo` runs after its build: examples/demo/run.py."""
import base64
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import urllib.error
import urllib.request

from examples import program
from harness import equal, poll, require
from subjects import ROOT

WITHIN = 90


def processes_in(folder):
    """Returns the ids of the processes that write to a file in the folder, or name it in their command line."""
    found = []
    for each in pathlib.Path("/proc").glob("[0-9]*"):
        try:
            if str(folder) in (each / "cmdline").read_text(errors="replace") + os.readlink(each / "fd/1"):
                found.append(int(each.name))
        except OSError:
            continue
    return found


def test_the_six_things_work_and_ctrl_c_leaves_nothing(t):
    temporary, screen = pathlib.Path(t.directory, "temporary"), pathlib.Path(t.directory, "screen")
    temporary.mkdir()
    build = pathlib.Path(program(t, "booking")).parents[2]
    command = [sys.executable, ROOT / "examples/demo/run.py", "--build", build, "--port", str(t.random.randrange(6100, 6300)),
               "--restart-after", "1"]
    with screen.open("wb") as out:
        demo = subprocess.Popen(command, stdout=out, stderr=out, env={**os.environ, "TMPDIR": str(temporary)}, start_new_session=True)
    t.on_exit(demo.kill)

    def shows(words):
        poll(f"the demo prints {words!r}", lambda: demo.poll() is not None or words in screen.read_text("utf-8"), WITHIN)
        require(words in screen.read_text("utf-8"), screen.read_text("utf-8"))
        return screen.read_text("utf-8")

    guide = shows("Ctrl+C stops the demo")
    url = re.search(r"running at (http://127\.0\.0\.1:\d+)", guide)[1]

    def call(path, body=None):
        request = urllib.request.Request(url + path, body, {"Authorization": "Basic " + base64.b64encode(b"guest:guest").decode()})
        try:
            with urllib.request.urlopen(request, timeout=30) as response:
                return json.loads(response.read() or "{}")
        except urllib.error.HTTPError as error:
            return {"status": error.code}

    def wait_state(run, state):
        poll(f"booking/{run} is {state}", lambda: call(f"/api/workflows/booking/{run}").get("state") == state, WITHIN, 0.2)

    poll("invoices pile up", lambda: call("/api/queues/%2F/invoices").get("messages_ready", 0) > 5, WITHIN, 0.2)
    poll("customers fail", lambda: "cannot credit" in str(call("/api/problems")), WITHIN, 0.2)
    require("receipt" in str(call("/api/queues/%2F/invoices/messages")), "a ticket is shown with its fields")
    poll("the exchange counts what workflows publish", lambda: call("/api/exchanges/%2F/tickets").get("message_stats", {}).get("publish_in"), WITHIN)
    require("web shop" in str(call("/api/connections")), "the clients have names")
    wait_state(1, "running")
    equal(call("/api/workflows/booking/1/signal", b'{"type": "Approve", "body": {"by": "me"}}'), {})
    for run, state in ((1, "completed"), (3, "completed"), (7, "failed")):
        wait_state(run, state)

    def reviews():
        return call("/actors/rating/carmen/summary", b"{}").get("reviews", 0)

    poll("the worker counts reviews", reviews, WITHIN, 0.2)
    counted = reviews()
    os.kill(int(re.search(r"worker: kill -9 (\d+)", guide)[1]), signal.SIGKILL)
    shows("The worker starts again")
    poll("the new worker counts on", lambda: reviews() > counted, WITHIN, 0.2)

    os.kill(int(re.search(r"node: kill -9 (\d+)", guide)[1]), signal.SIGKILL)
    shows("mq3 starts again")
    body, path = re.search(r"curl .* -d '(.*)' " + re.escape(url) + r"(\S+)", guide).groups()
    poll("the ticket is booked", lambda: call(path, body.encode()).get("show") == "carmen", WITHIN, 0.2)
    poll("three nodes run", lambda: [each["running"] for each in call("/api/nodes")] == [True] * 3, WITHIN, 0.2)

    equal(len(processes_in(temporary)), 6, "three nodes, their launcher, the worker and the clients")
    os.killpg(demo.pid, signal.SIGINT)
    equal(demo.wait(WITHIN), 0)
    equal((processes_in(temporary), list(temporary.iterdir())), ([], []))
