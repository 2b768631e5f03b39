"""The interface between workers or clients and their connections. All calls are made on one event loop."""

from typing import Protocol

from ..errors import PosthornError
from .items import Item
from .silence import Silence


class Receiver(Protocol):
    def receive(self, item: Item) -> None:
        """The first item of each connection is `welcome`."""

    def lost(self, error: PosthornError, is_final: bool) -> None:
        """The connection has ended, or could not be made. Another one follows unless `is_final`."""


class Transport(Protocol):
    """Carries the items of one worker or one client, over one connection after another."""

    silence: Silence
    """Belongs to the connection that has delivered the last `welcome`."""

    def open(self, hello: Item, receiver: Receiver) -> None:
        """Starts to connect. Each connection begins with `hello`, to which the transport adds the login."""

    def send(self, item: Item) -> None:
        """Is called only between `welcome` and `lost`. Raises `TooLargeError` if the item fits no frame."""

    async def close(self) -> None:
        """Sends what is queued, and disconnects. The receiver is not called again."""
