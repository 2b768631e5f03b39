"""The relays do to connections what the tests of cuts rely on."""
import socket
import types

from harness import equal, poll, require
from relays import relays


def rest(sock):
    """Reads until the connection ends."""
    data = b""
    try:
        while more := sock.recv(65536):
            data += more
    except ConnectionError:
        pass
    return data


class listener(types.SimpleNamespace):
    __hash__ = object.__hash__


def test_each_kind_of_cut_does_what_it_says(t):
    between, server = relays(1), socket.create_server(("127.0.0.1", 0))
    t.on_exit(between.close)
    t.on_exit(server.close)
    here, there = listener(cluster_port=None), listener(cluster_port=server.getsockname()[1])
    between.before(here)
    port = between.before(there)

    def passes(source, target):
        source.sendall(b"!")
        equal(target.recv(100), b"!")

    def cut(kind):
        near, far = socket.create_connection(("127.0.0.1", port), 10), server.accept()[0]
        t.on_exit(near.close)
        t.on_exit(far.close)
        far.settimeout(10)
        passes(near, far)
        hits = between.hits
        between.cut(here, there, kind, one_way=True)
        if kind != "reset":
            passes(far, near)
            near.sendall(b"0123456789")
        poll("the cut meets the bytes", lambda: between.hits > hits)
        between.mend(reset=False)
        return near, far

    equal([rest(each) for each in cut("reset")], [b"", b""])
    require(b"012345678".startswith(rest(cut("mid-frame")[1])), "all has arrived")
    near, far = cut("stall")
    near.close()
    equal(rest(far), b"0123456789")
    near, far = cut("swallow")
    near.sendall(b"later")
    passes(far, near)
    between.mend()
    equal(rest(far), b"")
