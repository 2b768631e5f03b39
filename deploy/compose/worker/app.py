"""The worker serves a durable counter. Replace it with your own service."""

import logging

import posthorn


@posthorn.actor("counter")
class Counter:
    total: int = 0

    def add(self, amount: int) -> int:
        self.total += amount
        return self.total

    @posthorn.query
    def sum(self) -> int:
        return self.total


if __name__ == "__main__":
    logging.basicConfig(level=logging.INFO)
    posthorn.serve("shop", [Counter])
