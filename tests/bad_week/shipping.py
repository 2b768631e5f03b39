"""The storefront's orders, and a workflow that ships them: see tests/e2e/bad_week. Release 1 also runs on the SDK of 0.5.0.

usage: shipping.py FOLDER    The file `packed` there gets a line for each attempt to pack. The run N ends its worker if `poison-N` exists.
"""
import os
import pathlib
import signal
import sys

import posthorn
from orders import order  # pylint: disable=no-name-in-module  # It is that of examples/storefront.

FOLDER = pathlib.Path(sys.argv[1])
RELEASE = int(os.environ["POSTHORN_RELEASE"])


@posthorn.remote_actor("customer")
class Customer:
    def bill(self, count: int) -> None: ...


def pack(number: int) -> None:
    with (FOLDER / "packed").open("a", encoding="utf-8") as packed:
        packed.write(f"{number} {posthorn.attempt().key}\n")
    if (FOLDER / f"poison-{number}").exists():
        os.kill(os.getpid(), signal.SIGKILL)


def wrap() -> None:
    """Only the runs of even releases take this step."""


@posthorn.workflow("shipment")
async def shipment(w: posthorn.WorkflowContext, number: int, customer: int, count: int) -> None:
    await w.step(pack, number)
    if os.environ.get("IS_BROKEN"):
        raise KeyError("carrier")
    if RELEASE > 1 and w.version("gift wrap", 1) >= 1 and w.run("is wrapped", lambda: RELEASE % 2 == 0):
        await w.step(wrap)
    await w.sleep(2)
    await w.call(Customer.bill, str(customer), count)
    w.send("shipped", "parcel", number)


posthorn.serve("orders", [order, shipment], shards=3, **({"strict": True} if RELEASE > 1 else {}))
