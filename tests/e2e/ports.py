"""Ports for the servers of tests, which stay free until they are used, and while their server is down.

A port that the kernel chooses may be given to any outgoing connection a moment later. So these lie outside of the kernel's
range, and a process takes them in blocks, each of which it locks against other test runs for as long as it lives.
"""
import errno
import os
import random
import socket
import threading

BLOCK = 32
CANDIDATES = [*range(16384, 25600, BLOCK), *range(26112, 65536, BLOCK)]  # The manual's examples use 15672 and 25701 and up.

_guard, _locks, _unused = threading.Lock(), [], []
os.register_at_fork(after_in_child=_unused.clear)


def _lock(first):
    lock = socket.socket(socket.AF_UNIX)
    try:
        lock.bind(f"\0posthorn-test-ports-{first}")
    except OSError:
        lock.close()
        return None
    return lock


def port_range(count):
    """At least so many consecutive ports that no other test takes while this process lives."""
    with open("/proc/sys/net/ipv4/ip_local_port_range", encoding="ascii") as setting:
        low, high = map(int, setting.read().split())
    outside = [first for first in CANDIDATES if first + BLOCK <= low or first > high] or CANDIDATES
    for first in random.SystemRandom().sample(outside, len(outside)):
        blocks = range(first, first + count, BLOCK)
        locks = [_lock(each) if each in outside else None for each in blocks]
        if all(locks):
            _locks.extend(locks)
            return range(first, blocks[-1] + BLOCK)
        for each in filter(None, locks):
            each.close()
    raise AssertionError("other test runs have taken all ports")


def free_port(host="127.0.0.1"):
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    with _guard, socket.socket(family) as probe:
        while True:
            if not _unused:
                _unused.extend(port_range(BLOCK))
            port = _unused.pop()
            try:
                probe.bind((host, port))
                return port
            except OSError as error:
                if error.errno != errno.EADDRINUSE:
                    raise
