"""Relays before the cluster ports of nodes, which cut the way from one node to another as networks do.

A cut is laid on a direction, from one node to another, whichever of them made the connection. It holds for new connections too.

  reset      connections end at once, and both sides hear of it
  mid-frame  a part of the next bytes still arrives, and then the connection is reset
  swallow    bytes and ends vanish. A connection that has lost some never passes anything that way again
  stall      bytes wait, and arrive when the cut is mended, however late that is

`delay` makes a way long: all that passes it arrives so much later.
"""
import asyncio
import collections
import contextlib
import os
import random
import socket
import struct
import threading

from ports import free_port

KINDS = ("reset", "mid-frame", "swallow", "stall")


def inode_of(source_port, target_port):
    """Asks the kernel for one socket on loopback, as sock_diag(7) says. The table of all sockets is too slow to read."""
    netlink_sock_diag, by_family, is_request, anything = 4, 20, 1, 0xFFFFFFFF
    loopback = socket.inet_aton("127.0.0.1")
    request = (struct.pack("=BBxxI", socket.AF_INET, socket.IPPROTO_TCP, anything)
               + struct.pack(">HH16s16sIII", source_port, target_port, loopback, loopback, 0, anything, anything))
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, netlink_sock_diag) as kernel:
        kernel.send(struct.pack("=IHHII", 16 + len(request), by_family, is_request, 0, 0) + request)
        answer = kernel.recv(4096)
    return struct.unpack_from("=I", answer, 84)[0] if struct.unpack_from("=H", answer, 4)[0] == by_family else None


def owner_of(source_port, target_port, nodes):
    """Finds the node that has made the connection between these ports."""
    name = f"socket:[{inode_of(source_port, target_port)}]"
    for node in nodes:
        if node.process is None:
            continue
        with contextlib.suppress(OSError):
            for number in os.listdir(f"/proc/{node.process.pid}/fd"):
                with contextlib.suppress(OSError):
                    if os.readlink(f"/proc/{node.process.pid}/fd/{number}") == name:
                        return node
    return None


class _end(asyncio.Protocol):
    """The relay's socket towards one node. It passes what that node sends on to the other end."""

    def __init__(self, owner, node):
        self.owner, self.node = owner, node
        self.transport = self.other = None
        self.has_swallowed = self.is_full = self.has_ended = False
        self.waiting = b""
        self.under_way = collections.deque()

    def cut(self):
        return self.owner.cuts.get((self.node, self.other.node))

    def connection_made(self, transport):
        self.transport = transport

    def data_received(self, data):
        self.waiting += data
        self.go_on()

    def connection_lost(self, _):
        self.has_ended = True
        self.go_on()

    def pause_writing(self):
        self.is_full = True

    def resume_writing(self):
        self.is_full = False
        self.other.go_on()

    def go_on(self):
        """Does what the cut, if there is one, allows."""
        if self.other is None:
            return
        cut = self.cut()
        if self.has_ended and self.other.has_ended:
            self.owner.ends -= {self, self.other}
        elif cut == "reset":
            self.reset()
        elif cut == "swallow" or self.has_swallowed:
            if (self.waiting or self.has_ended) and not self.has_swallowed:
                self.has_swallowed = True
                self.owner.hits += 1
            self.waiting = b""
            self.transport.resume_reading()
        elif cut == "stall" or (self.other.is_full and not self.other.has_ended):
            if self.waiting:
                self.owner.hits += cut == "stall"
                self.transport.pause_reading()
        elif cut == "mid-frame" and self.waiting:
            self.hand_over(self.waiting[:self.owner.random.randrange(len(self.waiting))])
            self.reset()
        else:
            self.hand_over(self.waiting)
            self.transport.resume_reading()
            if self.has_ended:
                self.after_delay(self.other.transport.close)

    def hand_over(self, data):
        self.waiting = b""
        if data and not self.other.transport.is_closing():
            self.owner.passed += len(data)
            self.after_delay(lambda: self.other.transport.is_closing() or self.other.transport.write(data))

    def after_delay(self, action):
        delay = self.owner.delays.get(frozenset((self.node, self.other.node)), 0)
        if not delay and not self.under_way:
            action()
            return
        self.under_way.append(action)
        self.owner.loop.call_later(delay, self.arrive)

    def arrive(self):
        self.under_way.popleft()()

    def reset(self):
        self.owner.hits += not self.transport.is_closing()
        for each in (self, self.other):
            if not each.has_ended:
                each.transport.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                each.transport.abort()


class _accepted(_end):
    """The end towards the node that has dialed."""

    def __init__(self, owner, target):
        super().__init__(owner, None)
        self.target, self.task = target, None

    def connection_made(self, transport):
        super().connection_made(transport)
        self.task = self.owner.loop.create_task(self.connect())

    async def connect(self):
        try:
            _, other = await self.owner.loop.create_connection(lambda: _end(self.owner, self.target), "127.0.0.1",
                                                               self.target.cluster_port)
        except OSError:
            self.transport.abort()
            return
        # The search is slow, and a cut makes the nodes dial dozens of times a second. On this thread, it would silence the other links.
        others = [each for each in self.owner.nodes if each is not self.target]
        ports = [self.transport.get_extra_info(name)[1] for name in ("peername", "sockname")]
        self.node = others[0] if len(others) == 1 else await asyncio.to_thread(owner_of, *ports, others)
        self.other, other.other = other, self
        self.owner.ends |= {self, other}
        self.owner.connections += 1
        self.go_on()
        other.go_on()


class relays:
    """All relays of a cluster, on a thread of their own. A call has had its effect when it returns."""

    def __init__(self, seed=None):
        self.nodes, self.servers, self.ends, self.cuts = [], [], set(), {}
        self.delays = {}
        # These count the connections that were made, the bytes that were passed on, and how often a cut has met traffic.
        self.connections = self.passed = self.hits = 0
        self.random = random.Random(seed)
        self.loop = asyncio.new_event_loop()
        self.thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self.thread.start()

    def _run(self, work):
        return asyncio.run_coroutine_threadsafe(work, self.loop).result(30)

    def before(self, node):
        """Returns a new port that leads to the node's cluster port."""
        port = free_port()
        self.nodes.append(node)
        self.servers.append(self._run(self.loop.create_server(lambda: _accepted(self, node), "127.0.0.1", port)))
        return port

    async def _lay(self, cuts, is_reset=lambda _: False):
        self.cuts = cuts
        for each in list(self.ends):
            if is_reset(each):
                each.reset()
            else:
                each.go_on()

    def cut(self, source, target, kind="swallow", one_way=False):
        if kind not in KINDS:
            raise ValueError(f"a cut is one of {KINDS}")
        self._run(self._lay({**self.cuts, (source, target): kind, **({} if one_way else {(target, source): kind})}))

    def delay(self, one, other, seconds):
        """Each direction takes so long from now on; `mend` does not change that."""
        self.delays = {**self.delays, frozenset((one, other)): seconds}

    def isolate(self, node, kind="swallow"):
        for other in self.nodes:
            if other is not node:
                self.cut(node, other, kind)

    def mend(self, reset=True):
        """Ends all cuts. Connections that have lost bytes are reset; without `reset` the nodes have to find them silent."""
        self._run(self._lay({}, lambda end: reset and end.has_swallowed))

    async def _close(self):
        for server in self.servers:
            server.close()
        await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()}, return_exceptions=True)
        await self._lay({}, lambda _: True)

    def close(self):
        self._run(self._close())
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()
        self.loop.close()
