"""The node of `dev`. It listens on loopback."""

import errno
import json
import os
import socket
from argparse import Namespace
from base64 import b64encode
from contextlib import closing
from http.client import HTTPConnection, HTTPException
from subprocess import DEVNULL
from urllib.parse import quote

from .child import Child

_HOST = "127.0.0.1"
_HEADERS = {"authorization": f"Basic {b64encode(b'guest:guest').decode()}", "content-type": "application/json"}


class DevNode(Child):
    def __init__(self, posthornd: str, options: Namespace) -> None:
        _check_port("--port", options.port)
        _check_port("--http-port", options.http_port)
        self.address = f"{_HOST}:{options.port}"
        self.http_address = f"{_HOST}:{options.http_port}"
        command = [posthornd, "--amqp", self.address, "--http", self.http_address, "--data-dir", options.data_dir]
        # These are variables, so that the user's options can override them.
        environment = {"POSTHORN_LOG_LEVEL": "warning", "POSTHORN_WORKERS_DEBUG": "true", **os.environ}
        super().__init__([*command, *options.node_options], env=environment, stdin=DEVNULL, stdout=DEVNULL)

    def is_in_service(self) -> bool:
        try:
            self._request("health/checks/is-in-service", timeout=1)
        except OSError:
            return False
        return True

    def use_release(self, service: str, release: str) -> None:
        """It asks first, because each change prints a line of the audit log."""
        path = f"services/{quote(service, safe='')}"
        if json.loads(self._request(path))["current"] != release:
            self._request(f"{path}/use", json.dumps({"release": release}))

    def _request(self, path: str, body: str | None = None, timeout: float = 30) -> str:
        # Unlike urllib, this class ignores the proxies in the environment.
        with closing(HTTPConnection(self.http_address, timeout=timeout)) as connection:
            try:
                connection.request("POST" if body else "GET", f"/api/{path}", body, _HEADERS)
                response = connection.getresponse()
                text = response.read().decode(errors="replace")
            except HTTPException as error:
                raise ConnectionError(repr(error)) from error
        if response.status >= 300:
            raise OSError(text)
        return text


def _check_port(option: str, port: int) -> None:
    try:
        socket.create_server((_HOST, port)).close()
    except OSError as error:
        if error.errno != errno.EADDRINUSE:
            raise
        advice = f"stop it, or choose a port with {option} N"
        raise OSError(f"port {port} is in use, perhaps by a broker or another `posthorn dev`: {advice}") from None
