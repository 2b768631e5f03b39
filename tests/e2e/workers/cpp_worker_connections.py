"""How a C++ worker finds its node and logs in: docs/services/cpp.md."""
import pathlib

from cpp_worker import cpp_worker
from harness import equal, poll, require
from management import door
from ports import free_port
from transport import authority, tls_options
from typescript_sdk import url_of
from worker_client import caller
from worker_connections import ANN, node_with_ann

WITHIN = 60


def worker_at(t, url, **variables):
    return cpp_worker(t, [], environment={"POSTHORN_URL": url, **variables})


def reason_of_exit(worker):
    equal(worker.process.wait(WITHIN), 1, worker.output())
    return worker.output()


def check_large_message(t, node):
    """The message and its reply exceed the buffers of a socket."""
    text = "".join(f"{number:0100}" for number in range(50_000))
    require(caller(t, node).request("tally/a", "Kept", {"text": text})["text"] == text, "the reply differs from the message")


def test_a_worker_trusts_only_its_ca(t):
    folder = pathlib.Path(t.directory).resolve()
    root, other = authority(folder), authority(folder, "other")
    node = t.node(options=tls_options(root.issue("node")), listeners=["workers-tls"])
    url = f"wss://127.0.0.1:{node.ports['workers-tls']}"
    doubting = worker_at(t, url, POSTHORN_CA=other.certificate).wait_for("its certificate is not accepted", WITHIN)
    equal(door(node).ask("GET", "services"), [])
    equal(doubting.terminate(), 0)
    trusting = worker_at(t, url, POSTHORN_CA=root.certificate).serving()
    check_large_message(t, node)
    equal(trusting.terminate(), 0)


def test_a_message_and_its_reply_may_have_5_mb(t):
    node = t.node()
    cpp_worker(t, node).serving()
    check_large_message(t, node)


def test_a_password_file_may_come_from_windows(t):
    node, file = node_with_ann(t), pathlib.Path(t.directory).resolve() / "password"
    file.write_bytes(b"\r\n")
    reason = reason_of_exit(worker_at(t, url_of(node), POSTHORN_PASSWORD_FILE=str(file)))
    require("is empty" in reason, reason)
    for encoding in ("utf-8-sig", "utf-16"):
        file.write_bytes(f"{ANN['password']}\r\n".encode(encoding))
        worker_at(t, url_of(node), POSTHORN_USER="ann", POSTHORN_PASSWORD_FILE=str(file)).serving()
    poll("both are logged in", lambda: [each["user"] for each in door(node).ask("GET", "connections")] == ["ann"] * 2, WITHIN)


def test_an_invalid_url_shows_no_password(t):
    """In the last two, the user and the start of the password look like an address."""
    port = free_port()
    host = f"127.0.0.1:{port}"
    for url in (f"amqp://ann:hunter@{host}", f"ws://ann:hunter@{host}x", f"ws://ann:hunter%@{host}", f"ws://ann:hunter,2@{host}",
                f"ws://{host},hunter@{host}", f"ws://{host}/hunter@{host}"):
        reason = reason_of_exit(worker_at(t, url))
        require("the URL of a node is invalid" in reason and "hunter" not in reason and str(port) not in reason, reason)


def test_a_worker_passes_a_closed_port_and_one_that_accepts_no_workers(t):
    node = t.node()
    closed, http = (f"ws://127.0.0.1:{port}" for port in (free_port(), node.http_port))
    log = worker_at(t, f"{closed}, {http}, {url_of(node)}").serving().output()
    require(f"no connection to {closed}: " in log and f"no connection to {http}: it accepts no workers" in log, log)
    equal(caller(t, node).request("tally/a", "Add")["count"], 1)
