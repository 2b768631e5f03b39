"""The addresses, the login and the certificates of a connection, from options and from the environment."""

import os
import re
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from ssl import SSLContext, create_default_context
from typing import TypedDict
from urllib.parse import unquote, urlsplit

from .._duration import Duration
from .tokens import TokenSource, fetch_token


class ConnectionOptions(TypedDict, total=False):
    """The options of the connection of a worker or a client.

    Attributes:
        url: One or more nodes, which are tried in turn. Default: `POSTHORN_URL`, or `ws://127.0.0.1:5672`.
        spread: Begins at a random URL and address. Default: true if `POSTHORN_SPREAD` is 1.
        user: Default: the user in the URL, `POSTHORN_USER`, or `guest`.
        password: Default: the password in the URL, `POSTHORN_PASSWORD`, the file `POSTHORN_PASSWORD_FILE`, or `guest`.
        token: An OAuth 2 token or a call token, or a function that returns one. It is called for each connection, and
            again before an OAuth 2 token expires. Default: `POSTHORN_TOKEN`, or the file `POSTHORN_TOKEN_FILE`.
        ssl: The context for `wss://`. Default: one with the files `POSTHORN_CA`, `POSTHORN_CERTIFICATE` and
            `POSTHORN_KEY`.
        server_hostname: The name in the node's certificate. Default: the host in the URL.
        name: The name under which the node lists this process. Default: POSTHORN_PROCESS, or the host and process id.
        connect_timeout: How long to try the first connection. Default: 10 s for a client, and no limit for a worker.
    """

    url: str | Sequence[str] | None
    spread: bool | None
    user: str | None
    password: str | None
    token: str | TokenSource | None
    ssl: SSLContext | None
    server_hostname: str | None
    name: str | None
    connect_timeout: Duration | None


@dataclass(frozen=True)
class Url:
    """`origin` has no credentials, so it may be logged."""

    origin: str
    resource: str
    user: str | None
    password: str | None = field(repr=False)

    @property
    def is_secure(self) -> bool:
        return self.origin.startswith("wss:")


def urls_of(options: ConnectionOptions) -> list[Url]:
    given = options.get("url")
    if given is None:
        given = os.environ.get("POSTHORN_URL") or "ws://127.0.0.1:5672"
    urls = [_parse_url(text.strip()) for text in (given.split(",") if isinstance(given, str) else given)]
    if not urls:
        raise ValueError("the list of URLs is empty")
    if (options.get("ssl") or options.get("server_hostname")) and not all(url.is_secure for url in urls):
        raise ValueError("the options 'ssl' and 'server_hostname' need wss:// URLs")
    return urls


def first_attempt_of(options: ConnectionOptions) -> int:
    """Attempt N uses URL N modulo their number. Each round through the URLs begins at the next address of a host."""
    spread = options.get("spread")
    if spread is None:
        spread = os.environ.get("POSTHORN_SPREAD") == "1"
    return int.from_bytes(os.urandom(3)) if spread else 0


def _parse_url(text: str) -> Url:
    with suppress(ValueError):
        url = urlsplit(re.sub("^http", "ws", text) if "://" in text else f"ws://{text}")
        if url.scheme in ("ws", "wss") and url.hostname and url.port != 0 and text.count("@") == url.netloc.count("@"):
            return Url(
                origin=f"{url.scheme}://{url.netloc.rpartition('@')[2]}",
                resource=("/ws" if url.path in ("", "/") else url.path) + (url.query and f"?{url.query}"),
                user=unquote(url.username or "") or None,
                password=unquote(url.password or "") or None,
            )
    # The error does not quote the URL, because any part of a malformed one may be a password.
    raise ValueError("invalid URL: use ws://HOST:PORT or wss://HOST:PORT, and percent-encode a password")


def token_of(options: ConnectionOptions, url: Url) -> str | TokenSource | None:
    """Returns a function if the token can change, and `None` for a login without a token."""
    if options.get("token") is not None or _given_login(options, url) != (None, None):
        return options.get("token")
    path = os.environ.get("POSTHORN_TOKEN_FILE")
    return os.environ.get("POSTHORN_TOKEN") or (partial(_read_secret, path) if path else None)


async def login_of(options: ConnectionOptions, url: Url) -> dict[str, str]:
    """Returns the fields of `hello` that log in. Files are read for each connection, because secrets are rotated."""
    token = token_of(options, url)
    if token is not None:
        return {"token": await fetch_token(token) if callable(token) else token}
    user, password = _given_login(options, url)
    user = user or os.environ.get("POSTHORN_USER") or None
    password = _secret("POSTHORN_PASSWORD") if password is None else password
    if user is None and password is None:
        return {}
    return {"user": user or "guest", "password": "guest" if password is None else password}


def _given_login(options: ConnectionOptions, url: Url) -> tuple[str | None, str | None]:
    password = options.get("password")
    return options.get("user") or url.user, url.password if password is None else password


def tls_of(options: ConnectionOptions, url: Url) -> SSLContext | None:
    if not url.is_secure or options.get("ssl"):
        return options.get("ssl")
    ca, certificate, key = (os.environ.get(f"POSTHORN_{name}") or None for name in ("CA", "CERTIFICATE", "KEY"))
    try:
        context = create_default_context(cafile=ca)
        if certificate or key:
            # Without a password, OpenSSL would ask for that of an encrypted key on the terminal.
            context.load_cert_chain(certificate or "", key, password="")
    except OSError as error:
        raise OSError(f"cannot load POSTHORN_CA, POSTHORN_CERTIFICATE or POSTHORN_KEY: {error}") from None
    return context


def _secret(variable: str) -> str | None:
    path = os.environ.get(f"{variable}_FILE")
    return os.environ.get(variable) or (_read_secret(path) if path else None)


def _read_secret(path: str) -> str:
    """Returns the file's one line, without a byte order mark and the empty lines after it."""
    # An error of the decoder would contain the bytes.
    text = Path(path).read_text("utf-8-sig", "replace")
    found = re.fullmatch(r"([^\x00-\x1f\x7f-\x9f\ufffd]+)(?:\n[ \t\n]*)?", text)
    if not found:
        raise OSError(f"{path} must contain one line of UTF-8, without control characters")
    return found[1]
