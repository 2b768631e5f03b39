"""Connections that the node and the command line open (docs/operating/transport.md)."""
import pathlib
import socket
import subprocess
import sys

from harness import equal, free_port, skip
from link_stage import WITHIN, site
from tokens import BACKEND_FLAGS


def with_two_addresses(t):
    """Returns a command prefix under which localhost has two addresses, and these in the resolver's order."""
    hosts = pathlib.Path(t.directory, "hosts")
    hosts.write_text("127.0.0.8 localhost\n127.0.0.9 localhost\n", encoding="ascii")
    prefix = ["unshare", "--map-root-user", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && RESOLV_MULTI=on exec "$@"', str(hosts)]
    lookup = "import socket; print(*(each[4][0] for each in socket.getaddrinfo('localhost', 1, type=socket.SOCK_STREAM)))"
    found = subprocess.run([*prefix, sys.executable, "-c", lookup], capture_output=True, text=True, check=False)
    if found.returncode != 0:
        raise skip("needs a mount namespace")
    return prefix, found.stdout.split()


def test_a_silent_first_address_is_passed_over(t):
    prefix, (first, second) = with_two_addresses(t)
    servers = {}

    def address_for(greeting):
        port = free_port()
        servers[greeting] = socket.create_server((second, port))
        # The kernel ignores connection requests while a listener's backlog is full.
        for each in (servers[greeting], socket.create_server((first, port), backlog=0), socket.create_connection((first, port))):
            t.on_exit(each.close)
        return f"localhost:{port}"

    node = t.node(command_prefix=prefix, options=[*BACKEND_FLAGS, "--oauth2-jwks-uri", f"http://{address_for(b'GET /jwks')}/jwks"])
    site(t, node).shovel(dest_uri=f"amqp://app:secret@{address_for(b'AMQP')}")
    with subprocess.Popen([*prefix, t.suite.posthorn, "status", "--url", f"http://{address_for(b'GET /')}"],
                          stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as command:
        for greeting, server in servers.items():
            server.settimeout(WITHIN)
            with server.accept()[0] as client:
                equal(client.recv(len(greeting), socket.MSG_WAITALL), greeting)
        command.kill()
