"""A start that takes long: whoever waits for it hears how far it is, and a service manager waits on."""
import os
import re
import socket
import subprocess

from harness import equal, poll, require


def test_a_long_start_says_how_far_it_is_and_asks_for_time(t):
    node = t.node(faulty=True)
    subprocess.run([t.suite.loader(), "fill", str(node.port), "q", "25000", "100", "5000"], check=True, timeout=60,
                   stdout=subprocess.DEVNULL)
    node.terminate()

    path = os.path.join(t.directory, "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(path)
        manager.setblocking(False)
        told = []

        def hear():
            try:
                told.append(manager.recv(4096).decode())
            except BlockingIOError:
                return False
            return True

        node.environment = {"POSTHORN_FAULT": "slow_start", "NOTIFY_SOCKET": path}
        node.spawn()
        seen = []

        def ready():
            while hear():
                pass
            try:
                status, text = node.http_get("/healthz")
            except OSError:
                return False
            if status == 503:
                seen.extend(re.findall(r"\((\d+) of (\d+) records\)", text))
            return status == 200 and "READY=1" in told[-1]

        poll("the node is ready", ready, 30)

    counts = [int(read) for read, _ in seen]
    require(counts and counts == sorted(counts) and counts[-1] > counts[0], f"what /healthz said: {seen}")
    extensions = [each for each in told if "EXTEND_TIMEOUT_USEC=" in each]
    require(len(extensions) >= 2, f"what the service manager heard: {told}")
    parts = [int(re.search(r"STATUS=reading the store: (\d+) %", each).group(1)) for each in extensions]
    require(parts == sorted(parts) and parts[-1] > parts[0], f"what the service manager heard: {told}")
    equal(told[-1], "READY=1\nSTATUS=ready", "the last word of the start")
    with open(node.log_path, encoding="utf-8") as log:
        require("the store is being read" in log.read(), "the log says how far the start is")
