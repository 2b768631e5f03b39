"""One batch of an import, which may be in flight beside others."""

import json
from urllib.parse import unquote_to_bytes

from .._wire.items import Item
from .requests import Requests

_RETRY_DELAY = 250


class ImportBatch:
    """The node works on it from its construction on. `lines` maps the numbers of lines to their JSON."""

    def __init__(self, requests: Requests, arguments: Item, lines: dict[int, str]) -> None:
        self.lines = lines
        self._requests = requests
        self._arguments = arguments
        self._begin(lines)

    async def results(self) -> dict[int, Item]:
        """Returns the result of each line. It repeats those that are `unavailable`, until the client's timeout."""
        channel, lines = self._requests.channel, self.lines
        ends_at = channel.environment.now() + self._requests.timeout
        results: dict[int, Item] = {}
        while True:
            results |= zip(lines, (await self._call.json())["results"], strict=True)
            lines = {number: line for number, line in lines.items() if results[number]["outcome"] == "unavailable"}
            if not lines or channel.environment.now() >= ends_at:
                return results
            await channel.pause(_RETRY_DELAY)
            self._begin(lines)

    def cancel(self) -> None:
        """The node may still import the lines."""
        self._call.cancel()

    def _begin(self, lines: dict[int, str]) -> None:
        arguments = {"lines": [*lines.values()], **self._arguments}
        self._call = self._requests.begin_control("actors.import", "idempotent", arguments)


def actors_in(lines: dict[int, str]) -> set[bytes] | None:
    """Returns `None` if the actor of a line is unknown, because the node may read what Python cannot."""
    try:
        # A name that is not UTF-8 is percent-encoded, and so has several spellings.
        return {unquote_to_bytes(str(json.loads(line)["actor"])) for line in lines.values()}
    except (ValueError, LookupError, TypeError, RecursionError):
        return None
