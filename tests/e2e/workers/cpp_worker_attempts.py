"""Calls and workflow code in a C++ worker that do not end well: docs/services/cpp.md."""
import os
import signal
import socket
import struct
import time

from cpp_worker import cpp_worker
from harness import equal, poll, require
from worker_client import body, caller, decode, encode

WITHIN = 60


class scripted_node:
    """Accepts one connection of a worker, and welcomes it without a limit of silence."""

    def __init__(self, t, features=("release-0.5",)):
        with socket.create_server(("127.0.0.1", 0)) as listener:
            listener.settimeout(WITHIN)
            self.worker = cpp_worker(t, [], environment={"POSTHORN_URL": f"ws://127.0.0.1:{listener.getsockname()[1]}"})
            self.socket = listener.accept()[0]
        t.on_exit(self.socket.close)
        self.socket.settimeout(WITHIN)
        self.input = self.socket.makefile("rb")
        while self.input.readline().strip():
            pass
        self.socket.sendall(b"HTTP/1.1 101 Switching Protocols\r\nSec-WebSocket-Protocol: posthorn.v1\r\n\r\n")
        equal([item["t"] for item in self.receive()], ["hello"])
        self.send({"t": "welcome", "silenceMax": 0, "features": list(features)})
        if features:
            self.worker.serving()

    def send(self, item):
        frame = encode([item])
        require(len(frame) < 126, "the frame needs no extended length")
        self.socket.sendall(bytes([0x82, len(frame)]) + frame)

    def send_call(self, silence_max):
        """The worker lacks the activity, so it answers as soon as it starts the task."""
        self.send({"t": "task", "do": "call", "grant": f"{1:016}", "actor": "none/0", "silenceMax": silence_max})

    def receive(self):
        """Returns the items of the next frame, or None if the worker has closed the connection."""
        if not (head := self.input.read(2)):
            return None
        size = head[1] & 0x7f
        if size >= 126:
            size = int.from_bytes(self.input.read(2 if size == 126 else 8), "big")
        mask = struct.unpack("4B", self.input.read(4))
        return decode(bytes(byte ^ mask[at % 4] for at, byte in enumerate(self.input.read(size))))


def test_a_node_before_0_5_0_is_refused(t):
    node = scripted_node(t, features=())
    node.worker.wait_for("the node is older than 0.5.0: upgrade posthornd")
    require(node.worker.process.wait(WITHIN) != 0, "the worker exits with 0")


def test_a_task_lowers_the_limit_of_silence(t):
    node = scripted_node(t)
    node.send_call(2000)
    equal([item["t"] for item in node.receive()], ["result"])
    equal(node.receive(), None)
    node.worker.wait_for("the node was silent for 2000 ms")


def test_a_frozen_worker_starts_no_call_from_its_socket(t):
    node = scripted_node(t)
    node.worker.process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, node.worker.process.pid, os.WSTOPPED)
    node.send_call(300)
    deadline = time.monotonic() + 0.3
    poll("the task's limit has passed", lambda: time.monotonic() > deadline)
    node.worker.process.send_signal(signal.SIGCONT)
    equal(node.receive(), None)
    node.worker.wait_for("this process was paused")


def test_a_result_that_cannot_be_sent_fails_its_call_at_once(t):
    node = t.node()
    served, client = cpp_worker(t, node, "jobs").serving(), caller(t, node)
    for how, reason in (("large", b"a worker may send at most 16777216"), ("deep", b"nested deeper than 1000 levels")):
        reply = client.call("request", to="job/0", type="Pass", body=body({"how": how}), within=0)
        require(reply["type"] == "posthorn.error" and reason in reply["body"], reply)
        equal(served.output().count(f"job {how}"), 1)


def test_a_worker_exits_when_stuck_calls_take_all_slots_of_an_activity(t):
    """The activity has two slots, and the worker's `stuck_limit` is 500 ms."""
    node = t.node()
    served, client = cpp_worker(t, node, "jobs").serving(), caller(t, node)
    require(b"timed out" in client.call("request", to="stall/0", type="Look", body=b"{}", within=0)["body"], "the call times out")
    stuck_at = time.monotonic() + 1
    poll("the worker serves beside one stuck call", lambda: client.request("job/0", "Pass") is not None and time.monotonic() > stuck_at)
    client.tell("stall/0", "Look")
    equal(served.process.wait(WITHIN), os.EX_SOFTWARE)
    require("the handler of 'stall/0' was aborted" in served.output(), served.output())


def test_workflow_code_that_does_not_yield_stops_its_run(t):
    """It waits 30 s for the timeout, which a workflow in C++ cannot change."""
    node = t.node()
    served, client = cpp_worker(t, node, "jobs").serving(), caller(t, node)
    client.tell("spin/bad", "Pass", {"how": "hang"})
    served.wait_for("hanging")
    client.request("spin/good", "Pass")
    equal(served.process.wait(WITHIN), os.EX_SOFTWARE)
    problem = str(client.request("spin/bad", "posthorn.steps")["problem"])
    require("did not yield within 30000 ms" in problem, problem)
    served.start().serving()
    client.request("spin/later", "Pass")
    require("hanging" not in served.output(), "a worker of the same release has tried again")
