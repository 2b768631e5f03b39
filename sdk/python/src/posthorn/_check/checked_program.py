"""Under the command `check`, the start of a worker checks its workflows instead, and ends the process."""

import asyncio
import json
import os
import sys
from collections.abc import Iterable

from .._client.client import Client
from .._wire.settings import ConnectionOptions
from ..errors import PosthornError
from .check_runs import check_runs
from .report import DeployReport

CHECK_VARIABLE = "POSTHORN_CHECK"
"""This variable contains a JSON object with the `file` or the `url` to check."""

# These exit codes are unusual, so that a program that ends by itself does not seem to have passed.
PASSED = 90
FAILED = 91

_checks: list[asyncio.Task[DeployReport]] = []


async def check_instead_of_serving(
    service: str, kinds: Iterable[object], connection: ConnectionOptions, strict: bool
) -> None:
    """Never returns. The process ends when all workers that have started together are checked."""

    async def check() -> DeployReport:
        report = await asyncio.to_thread(_report_for, kinds, connection, strict)
        print(f"service {service}\n{report}", flush=True)
        return report

    _checks.append(asyncio.create_task(check()))
    reports = [await one for one in _checks]
    # The program could catch `SystemExit`, and its other threads would keep it alive.
    os._exit(PASSED if all(reports) else FAILED)


def _report_for(kinds: Iterable[object], connection: ConnectionOptions, strict: bool) -> DeployReport:
    request = json.loads(os.environ[CHECK_VARIABLE])
    if (file := request.get("file")) is not None:
        return check_runs(kinds, sys.stdin if file == "-" else file, strict=strict)
    try:
        with Client(**connection) if request.get("url") is None else Client(url=request["url"]) as client:
            return check_runs(kinds, client, strict=strict)
    except (PosthornError, ValueError) as error:
        return DeployReport(failure=str(error))
