"""The log of workflow code."""

from __future__ import annotations

import asyncio
import logging
from typing import Any

from ..event_loop.loop import WorkflowLoop
from ..replay.execution import Execution

_logger = logging.getLogger("posthorn.workflow")


class ReplayFilter(logging.Filter):
    """Drops the records that workflow code repeats in a replay. On a handler, it covers all loggers.

    Example:
        logging.getLogger().handlers[0].addFilter(posthorn.ReplayFilter())
    """

    def __init__(self) -> None:
        super().__init__()

    def filter(self, record: logging.LogRecord) -> bool:
        loop = asyncio._get_running_loop()
        return not (isinstance(loop, WorkflowLoop) and loop.execution.is_replaying)


class RunLogger(logging.LoggerAdapter[logging.Logger]):
    """Is silent during a replay. Each record starts with the name of the run, and has it as the attribute `run`."""

    def __init__(self, execution: Execution) -> None:
        super().__init__(_logger)
        self._execution = execution

    def isEnabledFor(self, level: int) -> bool:
        return not self._execution.is_replaying and super().isEnabledFor(level)

    def log(self, level: int, msg: object, *args: object, **kwargs: Any) -> None:
        if self.isEnabledFor(level):
            run = self._execution.name
            kwargs.update(extra={**(kwargs.get("extra") or {}), "run": run}, stacklevel=kwargs.get("stacklevel", 1) + 1)
            self.logger.log(level, f"{run.replace('%', '%%') if args else run}: {msg}", *args, **kwargs)
