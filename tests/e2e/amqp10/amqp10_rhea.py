"""Passes the commands of amqp10_stage.py to rhea_driver.js. Each line, in either direction, is one AMQP value in hexadecimal."""
import os
import pathlib
import queue
import subprocess
import threading

from amqp10_raw import WITHIN
from amqp10_wire import decode, encode
from harness import require, skip


class rhea_driver:
    name = "rhea"

    def __init__(self, t):
        if not t.suite.options.node_modules:
            raise skip("no --node-modules given")
        self.process = subprocess.Popen(["node", pathlib.Path(__file__).with_name("rhea_driver.js")], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        text=True, env={**os.environ, "NODE_PATH": os.path.abspath(t.suite.options.node_modules)})
        self.results, self.pending = queue.Queue(), queue.Queue()
        threading.Thread(target=self.read, daemon=True).start()

    def read(self):
        for line in self.process.stdout:
            key, value = decode(bytes.fromhex(line))[0]
            (self.pending if key else self.results).put((key, value))

    def call(self, command, key, **arguments):
        print(encode([command, key, arguments]).hex(), file=self.process.stdin, flush=True)
        return self.results.get(timeout=WITHIN)[1]

    def events(self, timeout):
        require(self.process.poll() is None, "rhea has failed")
        try:
            return [self.pending.get(timeout=timeout)] + [self.pending.get() for _ in range(self.pending.qsize())]
        except queue.Empty:
            return []

    def stop(self):
        self.process.kill()
        self.process.wait()
