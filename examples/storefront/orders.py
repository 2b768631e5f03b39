"""The orders of the shop: a workflow that takes an article from the stock, and waits for the payment."""

import argparse
from dataclasses import dataclass
from datetime import timedelta

import posthorn


@posthorn.remote_actor("stock")
class Stock:
    """The actor in stock.cpp. `posthorn types --py` can write this class."""

    def add(self, count: int) -> None: ...

    def take(self, count: int) -> None: ...


@dataclass
class Payment:
    reference: str


@dataclass
class Receipt:
    sku: str
    count: int
    payment: str


paid = posthorn.Signal("paid", Payment)


@posthorn.workflow("order")
async def order(w: posthorn.WorkflowContext, sku: str, count: int) -> Receipt:
    await w.with_options(undo=posthorn.message(Stock.add, count)).call(Stock.take, sku, count)
    payment = await w.signal(paid, timeout=timedelta(hours=1))
    if payment is None:
        raise posthorn.Reject("the order was not paid in time")
    return Receipt(sku, count, payment.reference)


if __name__ == "__main__":
    argparse.ArgumentParser(description=__doc__, epilog="POSTHORN_URL names the node.").parse_args()
    posthorn.serve("orders", [order])
