"""The Python service of the table of failures.

Each attempt connects to the bank of tests/e2e/workers/attempt_bank.py, and follows its commands.
"""

import os
import signal
import socket
import threading

import posthorn


def visit(port: int, *greeting: object) -> dict[str, str]:
    call = posthorn.attempt()
    with socket.create_connection(("127.0.0.1", port)) as connection, connection.makefile("rw") as bank:
        print(*greeting, sep="\t", file=bank, flush=True)
        for command in map(str.strip, bank):
            if command == "return":
                return {"key": call.key}
            if command == "heartbeat":
                call.heartbeat("half")
            if command == "await_stop":
                stop = threading.Event()
                call.on_abort(stop.set)
                stop.wait()
            if command == "crash":
                os.kill(os.getpid(), signal.SIGKILL)
            if command == "reject":
                raise posthorn.Reject("declined")
            if command == "throw":
                raise RuntimeError("given up")
            print(command, call.key, sep="\t", file=bank, flush=True)
    raise RuntimeError("the bank has closed the connection")


def charge(bank: int) -> dict[str, str]:
    call = posthorn.attempt()
    return visit(bank, "call", call.key, call.attempts, call.progress or "")


@posthorn.activity("charge")
def charge_activity(bank: int) -> dict[str, str]:
    return charge(bank)


@posthorn.workflow("pay")
async def pay(
    w: posthorn.WorkflowContext, *, bank: int, carrier: str, attempts: int, timeout: int, heartbeat: int, undo: bool
) -> dict[str, str]:
    def refund() -> None:
        visit(bank, "undo", posthorn.attempt().step_key if carrier == "step" else "")

    if undo and carrier == "activity":
        w.on_failure(refund)
    steps = w.with_options(
        attempts=attempts,
        timeout=timeout / 1000 or None,
        heartbeat_timeout=heartbeat / 1000 or None,
        undo=refund if undo and carrier == "step" else None,
    )
    try:
        return await (steps.step(charge, bank) if carrier == "step" else steps.activity(charge_activity, bank))
    except posthorn.StepRejectedError as error:
        raise posthorn.Reject(f"the code saw: {error}") from error


posthorn.serve("payments", [pay, charge_activity], release="1", shards=1)
