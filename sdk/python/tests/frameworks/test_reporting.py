"""The recipes for logs and for Sentry. They change the whole process, so each has its own."""

import json

import pytest

from .projects import running, write_project

LOGGING = """
    import logging, sys, logs, posthorn
    from posthorn.testing import TestNode
    logs.handler.setStream(sys.stdout)
    log = logging.getLogger("shop")

    def pack() -> None:
        log.info("packing")

    @posthorn.workflow("order")
    async def order(w) -> None:
        log.info("begun")
        try:
            await w.sleep(1)
            w.logger.info("slept")
            await w.step(pack)
        finally:
            log.info("ended")

    with TestNode([order], cached_runs=0) as node:
        node.call(order, "1")
"""

SENTRY = """
    import asyncio, json, threading, posthorn, sentry_sdk
    from sentry_sdk.integrations.logging import ignore_logger
    from reporting import sentry

    events = []

    class InProcess(sentry_sdk.Transport):
        def capture_envelope(self, envelope):
            events.extend(filter(None, [envelope.get_event()]))

    sentry_sdk.init("http://key@127.0.0.1:9/1", transport=InProcess, auto_enabling_integrations=False)
    ignore_logger("posthorn.worker")
    sentry_sdk.set_tag("region", "north")
    in_threads, on_loop = threading.Barrier(2), asyncio.Barrier(2)

    @posthorn.actor("cart", attempts=1)
    class Cart:
        def blocking(self) -> None:
            sentry_sdk.set_user({"id": posthorn.turn().id})
            in_threads.wait(60)
            raise ValueError(posthorn.turn().id)

        async def awaiting(self) -> None:
            sentry_sdk.set_user({"id": posthorn.turn().id})
            await on_loop.wait()
            raise ValueError(posthorn.turn().id)

        def anonymous(self) -> None:
            raise ValueError(posthorn.turn().id)

    def charge(id: str) -> None:
        sentry_sdk.set_user({"id": id})
        raise ValueError(id)

    @posthorn.workflow("order")
    async def order(w) -> None:
        await asyncio.wait([step := w.with_options(attempts=1).step(charge, w.id)])
        step.exception()

    async def main():
        async with posthorn.Worker("carts", [Cart, order], hooks=[sentry]), posthorn.AsyncClient() as client:
            for name, ids in ("blocking", "ab"), ("awaiting", "cd"), ("anonymous", "e"):
                await asyncio.gather(*(client.call(f"cart/{id}", name) for id in ids), return_exceptions=True)
            await client.call(order, "f")

    asyncio.run(main())
    print(json.dumps([[one["exception"]["values"][-1]["value"], one.get("user"), one["tags"]] for one in events]))
"""


def test_each_log_line_of_a_run_appears_once(tmp_path):
    write_project(tmp_path, {"main.py": LOGGING})
    with running(tmp_path, "main.py") as program:
        lines = program.communicate(timeout=60)[0].splitlines()
    assert [line for line in lines if not line.startswith("INFO:posthorn.worker")] == [
        "INFO:shop:begun",
        "INFO:posthorn.workflow:order/1: slept",
        "INFO:shop:packing",
        "INFO:shop:ended",
    ]


def test_sentry_gives_each_error_its_own_user(real_node, tmp_path):
    pytest.importorskip("sentry_sdk")
    write_project(tmp_path, {"main.py": SENTRY})
    with running(tmp_path, "main.py", POSTHORN_URL=real_node.url) as program:
        events = json.loads(program.communicate(timeout=60)[0])
    actors = {id: f"cart/{id}" for id in "abcde"} | {"f": "order/f"}
    assert sorted(events, key=str) == [
        [id, None if id == "e" else {"id": id}, {"region": "north", "actor": actor}] for id, actor in actors.items()
    ]
