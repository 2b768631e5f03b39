"""The transport to the simulated nodes."""

from .._client.calls import RETRY_DELAY
from .._wire.items import Item, check_node_version
from .._wire.silence import Silence
from .._wire.transport import Receiver
from ..errors import RefusedError, UnavailableError
from ._network import Network


class PipeTransport:
    """Connects to one simulated node after another."""

    def __init__(self, network: Network, token: str | None = None) -> None:
        self.silence = Silence()
        self._network = network
        self._simulation = network.simulation
        self._hello: Item = {} if token is None else {"token": token}
        self._receiver: Receiver | None = None
        self._connection: Item | None = None
        self._is_welcome = False
        self._is_closed = False

    def open(self, hello: Item, receiver: Receiver) -> None:
        self._hello |= hello
        self._receiver = receiver
        self._connect()

    def send(self, item: Item) -> None:
        if self._connection:
            self._simulation.send({**item, "c": self._connection["c"]})

    async def close(self) -> None:
        self._is_closed = True
        self._disconnect()

    def leave(self, node: int) -> None:
        """Moves to another node if it is connected to this one."""
        if self._connection and self._connection["node"] == node:
            self.lose("the node is isolated")

    def lose(self, reason: str, is_final: bool = False) -> None:
        """Ends the connection, and notifies the receiver."""
        delay = 0 if self._is_welcome else RETRY_DELAY
        self._disconnect()
        if self._receiver:
            self._receiver.lost(RefusedError(reason) if is_final else UnavailableError(reason), is_final)
        if not is_final:
            self._simulation.clock.after(delay, self._connect)

    def _receive(self, item: Item) -> None:
        item = check_node_version(item)
        if item["t"] == "error":
            self.lose(item["text"], not item.get("retry"))
        elif self._receiver:
            self._is_welcome = True
            self._receiver.receive(item)

    def _disconnect(self) -> None:
        if self._connection:
            self.send({"t": "close"})
            del self._network.connections[self._connection["c"]]
        self._connection = None
        self._is_welcome = False

    def _connect(self) -> None:
        if self._is_closed:
            return
        self._connection = self._network.next_connection()
        if self._connection:
            self._network.connections[self._connection["c"]] = self._receive
            self.send(self._hello | self._connection)
        else:
            self._network.on_recovery.append(self._connect)
