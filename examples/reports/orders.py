"""Orders with a list for each customer, and a change feed for reports."""

import argparse
from datetime import UTC, datetime

import posthorn


@posthorn.actor("order", changes="order-changes", changes_tombstones=True)
class Order:
    customer: str = ""
    placed_at: datetime | None = None
    cents: int = 0

    def add(self, customer: str, cents: int) -> None:
        self.customer = customer
        self.placed_at = self.placed_at or datetime.now(UTC)
        self.cents += cents

    def erase(self) -> None:
        posthorn.turn().forget()

    @posthorn.listing
    def of_customer(self) -> posthorn.ListEntry | None:
        if self.placed_at is None:
            return None
        return posthorn.ListEntry(value=self.customer, sort=self.placed_at, row={"cents": self.cents})


if __name__ == "__main__":
    argparse.ArgumentParser(description=__doc__).parse_args()
    posthorn.serve("orders", [Order])
