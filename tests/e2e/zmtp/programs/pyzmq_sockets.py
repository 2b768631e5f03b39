"""Operates sockets of pyzmq, by the commands that tests/e2e/zmtp/zmtp_peers.py describes."""
import base64
import sys


def main():
    import zmq  # pylint: disable=import-outside-toplevel  # The test runner imports this file, also without pyzmq.
    context, sockets = zmq.Context(), {}
    for line in sys.stdin:
        verb, name, *words = line.strip().split(",")
        frames, received = list(map(base64.b64decode, words)), []
        if verb == "open":
            sockets[name] = context.socket(getattr(zmq, frames[0].decode()))
            sockets[name].linger = 0
            for each in frames[2:]:
                sockets[name].metadata = each
            sockets[name].connect(frames[1].decode())
        elif verb == "send":
            sockets[name].send_multipart(frames)
        elif verb == "receive":
            received = sockets[name].recv_multipart()
        else:
            getattr(sockets[name], verb)(*frames)
        print(b",".join([b"ok", *map(base64.b64encode, received)]).decode(), flush=True)


if __name__ == "__main__":
    main()
