"""examples/booking, with its Python worker and its JavaScript caller."""
import base64
import json
import subprocess
import sys
import urllib.request

from client_languages import needed
from examples import node_options, program, running
from harness import equal, poll, require
from ports import free_port
from subjects import ROOT

FOLDER = ROOT / "examples/booking"


def test_a_saga_with_a_python_worker_answers_a_javascript_caller(t):
    needed("node")
    amqp, http = free_port(), free_port()

    def start():
        service = running(t, program(t, "booking"), f"{t.directory}/data", amqp, http)
        service.wait_for("bookings are open")
        return service

    def spawn(*command):
        process = subprocess.Popen([str(word) for word in command], stdout=subprocess.PIPE, text=True)
        t.on_exit(process.kill)
        return process

    def book(*wish):
        return spawn("node", FOLDER / "book.js", *wish, http)

    def answer(caller):
        return caller.communicate(timeout=60)[0].strip()

    def call(path, body=None):
        request = urllib.request.Request(f"http://127.0.0.1:{http}{path}", body,
                                         {"Authorization": "Basic " + base64.b64encode(b"guest:guest").decode()})
        with urllib.request.urlopen(request, timeout=30) as response:
            return json.loads(response.read() or "{}")

    def waits_for_the_card(run):
        return poll(f"run {run} waits for the worker", lambda: f"booking/{run}" in str(call("/api/workflows/booking"))
                    and any(step["kind"] == "call" for step in call(f"/api/workflows/booking/{run}")["steps"]), 30)

    service, first, second = start(), book(1, "A7", 995), book(2, "B1", 300)
    waits_for_the_card(1)
    waits_for_the_card(2)
    call("/actors/booking/2/Cancel", b"{}")
    service.kill()
    start()
    worker = spawn(sys.executable, FOLDER / "pay.py", amqp)
    require(answer(first).startswith("seat A7 is booked, receipt "), "the first caller has no ticket")
    equal(answer(second), "no ticket: the customer has cancelled")
    equal(answer(book(3, "A7", 995)), "no ticket: the seat is taken")
    equal(answer(book(4, "B1", 50000)), "no ticket: the card was declined")
    require(answer(book(5, "B1", 400)).startswith("seat B1 is booked"), "the seat was not released")
    worker.kill()
    equal(sorted(answer(worker).splitlines()), ["charged 300", "charged 400", "charged 995", "refunded 300"])


def test_the_saga_and_its_clients_are_short(t):
    source = (FOLDER / "booking.cpp").read_text(encoding="utf-8")
    saga = source[source.index("posthorn::flow<Ticket>"):source.index("auto seats()")].strip()
    sizes = [len(text.splitlines()) for text in (saga, *((FOLDER / name).read_text(encoding="utf-8") for name in ("pay.py", "book.js")))]
    t.note(f"lines of the saga, the worker and the caller: {sizes}")
    require(sizes[0] <= 30 and max(sizes) < 40, f"they have {sizes} lines")


def test_the_example_checks_the_open_runs_of_a_node_or_an_export(t):
    http = free_port()
    running(t, program(t, "booking"), *node_options(f"{t.directory}/data", http=http)).wait_for("the node is ready")
    url = f"http://127.0.0.1:{http}"
    equal(t.posthorn("--url", url, "workflows", "start", "booking/1", '{"seat": "a1", "cents": 5}').returncode, 0)
    export = t.posthorn("--url", url, "workflows", "export", "--open", "--workflow", "booking").stdout
    for source, text, code, words in ((url, "", 0, "1 passed"), ("-", export, 0, "1 passed"), ("-", "", 1, "incomplete"),
                                      ("-", export.replace("seat/a1", "seat/b2"), 1, "booking/1 would stop"),
                                      (url + "/elsewhere", "", 1, "has failed"), (url.replace("//", "//guest:wrong@"), "", 1, "401"),
                                      (f"{t.directory}/missing", "", 1, "No such file")):
        done = subprocess.run([program(t, "booking"), "--check", source], input=text, capture_output=True, text=True, timeout=60, check=False)
        equal((done.returncode, words in done.stdout), (code, True), done.stdout)
