"""With --replicated, the node of a test is the first of three: its durable queues and streams have three replicas."""
import os
import tempfile
import time

import harness
from cluster_harness import FORMED_WITHIN, member, write_secret
from harness import poll, require
from pairs import pair, without_own_ports


class trio(harness.node):
    """It stands for one node. Ports, process and data directory are those of the first, and all write one log."""

    other_options = ()
    members = pair.members

    def __init__(self, binary, directory, **arguments):
        super().__init__(binary, directory, **arguments)
        secret = write_secret(directory)
        self.front = self.home = member(binary, directory, None, secret, amqp_host=self.amqp_host)
        self.others = [member(binary, os.path.join(directory, name), name, secret) for name in ("second", "third")]
        self.all = [self.front, *self.others]
        for each in self.others:
            each.listed, each.log_path = [self.front.address, each.address], self.log_path

    def spawn(self):
        self.stop()  # The others still run if the first has ended by itself.
        self.front.port, self.front.http_port, self.front.data_dir = self.port, self.http_port, self.data_dir
        self.front.ports = self.ports
        for each in self.all:
            each.options = self.options if each is self.front else [*without_own_ports(self.options), *self.other_options]
            each.binary, each.environment, each.command_prefix = self.binary, self.environment, self.command_prefix
            each.spawn()
        self.process, self.started_at = self.front.process, self.front.started_at
        return self

    def start(self, timeout=FORMED_WITHIN):
        self.spawn()
        for each in (self.front, *self.others):
            each.wait_ready(timeout)
        poll("all three vote", lambda: [each["running"] and each["votes"] for each in self.members()] in ([], [True] * 3), timeout)
        return time.monotonic() - self.started_at

    def check(self):
        for each in self.others if self.front.is_running() else ():
            require(not each.exited(), f"the {each} node has ended with {each.process.returncode}")

    def exited(self):
        return any(each.exited() for each in self.all)

    def send_kill(self):
        # All stand still first, so that no node acts on another's end.
        for each in self.all:
            each.freeze()
        for each in self.all:
            each.process.kill()

    def kill(self):
        self.send_kill()
        self.stop()

    def terminate(self, timeout=10.0):
        codes, times = zip(*[each.terminate(timeout) for each in self.all])
        return max(codes, key=abs), max(times)

    def stop(self):
        for each in self.all:
            each.stop()

    def rss_anon(self):
        return max(each.rss_anon() for each in self.all)

    def log_tail(self, lines=25):
        return super().log_tail(3 * lines)


def prove(posthornd, kind=trio):
    """Shows, without believing what nodes say, that queues are replicated: their messages outlast the first node and its disk."""
    with tempfile.TemporaryDirectory(prefix="posthorn-replicated-") as directory:
        node = kind(posthornd, directory)
        try:
            node.start()
            with node.connect() as connection:
                channel = connection.channel()
                channel.call("confirm.select")
                for name in ("quorum", "stream"):
                    channel.queue(name, durable=True, arguments={"x-queue-type": name})
                    channel.publish("", name, name)
                channel.confirm()
            node.front.wipe()
            _read_both(node.others[0])
        except Exception as error:
            raise AssertionError(f"{error}\n{node.log_tail()}") from error
        finally:
            node.stop()


def _read_both(node):
    with node.connect() as connection:
        channel = connection.channel()
        channel.call("basic.qos", prefetch_count=1)
        channel.consume("quorum")
        channel.consume("stream", arguments={"x-stream-offset": "first"})
        harness.equal({each.body for each in channel.deliveries(2)}, {b"quorum", b"stream"})
